//! The commands that need a running cluster: `plan`, `apply`, and `import` of live keyspaces.

mod apply;
mod connection;
mod progress;

use std::io;
use std::time::Duration;

use clap::ArgMatches;

use crate::console::{Console, Outcome};
use crate::definition::Schema;
use crate::diagnostic::{Severity, has_errors};
use crate::plan::Live;
use crate::source::Sources;
use crate::{codes, compile, import, plan};
use connection::{Connection, Error};

/// What to do with the difference between a cluster and the files.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// Print it; with `check`, any difference is a finding.
    Plan { check: bool },
    Apply {
        allow_destructive: bool,
        /// The time limit for what goes on in the background, if it is given.
        wait: Option<Duration>,
    },
}

/// `plan` and `apply`.
pub(crate) fn synchronize(
    paths: &[std::path::PathBuf],
    action: Action,
    flags: &ArgMatches,
    console: &mut Console<'_>,
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(paths);
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    for refused in diagnostics
        .iter_mut()
        .filter(|one| one.code == codes::S0221)
    {
        refused.severity = Severity::Error;
    }
    let mut wanted = Schema::default();
    if !has_errors(&diagnostics) {
        let found;
        (wanted, found) = plan::wanted(&model);
        diagnostics.extend(found);
    }
    console.report(&sources, &diagnostics)?;
    if has_errors(&diagnostics) {
        return Ok(Outcome::Found);
    }
    if model.keyspaces.is_empty() {
        console
            .error("the files declare no keyspace; write `keyspace shop { replication = 3 }`")?;
        return Ok(Outcome::Found);
    }
    connected(flags, console, async |connection, console| {
        let server = connection.server().await?;
        let (plan, version) = connection.plan(&wanted, &server).await?;
        let refusals = plan.diagnostics(&sources);
        match action {
            Action::Plan { check } => {
                write!(console.out, "{plan}")?;
                console.report(&sources, &refusals)?;
                progress::warn_of_violations(connection, &wanted, &[], &server, console).await?;
                let is_fine = plan.is_empty() || (!check && plan.is_possible());
                Ok(if is_fine {
                    Outcome::Fine
                } else {
                    Outcome::Found
                })
            }
            Action::Apply {
                allow_destructive,
                wait,
            } => {
                if let Some(refusal) = apply::refusal(&plan, allow_destructive) {
                    write!(console.out, "{plan}")?;
                    console.report(&sources, &refusals)?;
                    console.error(refusal)?;
                    return Ok(Outcome::Found);
                }
                console.report(&sources, &refusals)?;
                let run = apply::Run::new(connection, &wanted, server, wait);
                run.apply(plan, version, console).await
            }
        }
    })
}

/// Prints the keyspaces of these names as one file; without names, all that applications have made.
pub(crate) fn import(
    names: &[String],
    flags: &ArgMatches,
    console: &mut Console<'_>,
) -> io::Result<Outcome> {
    connected(flags, console, async |connection, console| {
        let mut known = connection.keyspaces().await?;
        known.retain(|name| !plan::is_system_keyspace(name));
        if known.is_empty() {
            console.error("the cluster has no keyspace of an application")?;
            return Ok(Outcome::Found);
        }
        if let Some(unknown) = names.iter().find(|name| !known.contains(name)) {
            console.error(&format!(
                "no application has a keyspace `{unknown}`; the cluster has `{}`",
                known.join("`, `")
            ))?;
            return Ok(Outcome::Found);
        }
        known.retain(|name| names.is_empty() || names.contains(name));
        let mut texts = Vec::new();
        let (mut sources, mut diagnostics) = (Sources::new(), Vec::new());
        for name in &known {
            let (Live { mut schema, .. }, found) = connection
                .describe(std::slice::from_ref(name), &mut sources)
                .await?;
            diagnostics.extend(found);
            import::simplify(&mut schema);
            texts.push(import::write(&schema));
        }
        let text = texts.join("\n");
        console.out.write_all(text.as_bytes())?;
        console.report(&sources, &diagnostics)?;
        // A cluster can have what the language refuses, such as a custom type.
        let mut output = Sources::new();
        output.add("(output)", text);
        let (_, found) = compile(&output);
        console.report(&output, &found)?;
        Ok(Outcome::of(&[diagnostics, found].concat()))
    })
}

/// Connects as the flags say, and reports what fails.
fn connected(
    flags: &ArgMatches,
    console: &mut Console<'_>,
    work: impl AsyncFnOnce(&Connection, &mut Console<'_>) -> Result<Outcome, Error>,
) -> io::Result<Outcome> {
    let Some(environment) = console.environment else {
        console.error("this program reads only files; to reach a cluster, give the same arguments to `messina schema`")?;
        return Ok(Outcome::Impossible);
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime
        .block_on(async { work(&Connection::open(environment, flags).await?, console).await });
    // A name lookup that has timed out must not keep the process.
    runtime.shutdown_background();
    match result {
        Ok(outcome) => Ok(outcome),
        Err(Error::Output(error)) => Err(error),
        Err(error) => {
            console.error(&error.to_string())?;
            Ok(Outcome::Impossible)
        }
    }
}
