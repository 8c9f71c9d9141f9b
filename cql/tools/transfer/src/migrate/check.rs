//! `messina copy --check`: what will not carry over to Messina, and how long a copy takes. It only reads.

mod catalog;
mod functions;
mod objects;
mod options;
mod report;
mod roles;
mod sample;
mod settings;
mod size;
mod tables;
mod tools;

use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches};

use crate::error::{Error, counted, say};
use crate::source::Cluster;
use catalog::{Catalog, Scope};
use report::{Level, Report};

/// Something will not carry over. A copy ends with the same status if a part of the schema is refused.
const BLOCKED: u8 = 3;

pub(super) fn flag() -> Arg {
    Arg::new("check")
        .long("check")
        .action(ArgAction::SetTrue)
        .conflicts_with_all([
            "only",
            "replication",
            "state",
            "follow",
            "until-caught-up",
            "retry-timeout",
            "suspend-constraints",
            "to-consistency",
            "max-write-delay",
            "ignore-write-times",
            "reconcile",
            "max-overwrites",
        ])
        .help("Copy nothing; estimate size and time, and report what will not carry over (exit status 3)")
}

/// Whether the command names a target. A check has no default one, which might be any cluster.
pub(super) fn has_target(matches: &ArgMatches) -> Result<bool, Error> {
    let is_given =
        |id: &str| matches.value_source(id) == Some(clap::parser::ValueSource::CommandLine);
    let mut ids = matches.ids().map(clap::Id::as_str);
    match ids.find(|id| id.starts_with("to-") && is_given(id)) {
        Some(id) if !is_given("to") => Err(format!("with --check, --{id} needs --to").into()),
        _ => Ok(is_given("to")),
    }
}

/// Prints the report. `tables` are those whose rows would be copied.
pub(super) async fn run(
    from: &Cluster,
    to: Option<&Cluster>,
    keyspaces: &[String],
    tables: &[(&str, String)],
    matches: &ArgMatches,
) -> Result<ExitCode, Error> {
    let jobs = usize::from(*matches.get_one::<u16>("jobs").expect("it has a default"));
    let scope = Scope {
        from: Catalog::new(from).await?,
        to: match to {
            Some(to) => Some(Catalog::new(to).await?),
            None => None,
        },
        keyspaces,
        tables,
        jobs,
    };
    if scope.to.as_ref().is_some_and(|to| !to.is_messina) {
        return Err("--check knows only what Messina supports, and --to is another database; name a node of Messina, or leave out --to".into());
    }
    let mut report = Report::default();
    clusters(&scope, &mut report);
    report.print("Cluster");
    objects::check(&scope, &mut report).await;
    functions::check(&scope, &mut report).await;
    let sources = tables::check(&scope, &mut report).await;
    report.print("Schema");
    roles::check(&scope, &mut report).await;
    report.print("Roles");
    settings::check(&scope, &mut report).await;
    report.print("Settings");
    tools::check(&scope, &mut report).await;
    report.print("Tools");
    size::estimate(&scope, &sources, &mut report).await;
    report.print("Size and time");
    say(&format!(
        "Findings: {}. Nothing was copied.",
        report.summary()
    ));
    Ok(if report.is_blocked() {
        BLOCKED.into()
    } else {
        ExitCode::SUCCESS
    })
}

fn clusters(scope: &Scope<'_>, report: &mut Report) {
    let from = &scope.from;
    for side in [from].into_iter().chain(&scope.to) {
        let name = side.cluster.name;
        let centers = crate::table::joined(&side.data_centers, ", ", |(name, nodes)| {
            format!("{} in {name}", counted(*nodes as u64, "node"))
        });
        let product = if side.is_messina {
            "Messina".to_owned()
        } else {
            format!("release {}", side.release)
        };
        report.note(format!("The {name} runs {product} on {centers}."));
        for node in &side.silent {
            let text = format!(
                "These nodes of the {name} are down or cannot be reached directly, so their settings and sizes are unknown."
            );
            report.add(Level::NotChecked, &text, node);
        }
    }
    if !from.partitioner.ends_with("Murmur3Partitioner") {
        let text = "The copy needs Murmur3Partitioner. Move the rows with COPY TO and COPY FROM, and expect scans in another order.";
        report.add(Level::Blocked, text, &from.partitioner);
    }
    if !from.is_messina {
        let text = "Look up the statements of your application in docs/guide/compatibility.md. If it has conditional writes, each cluster decides them alone while you write to both.";
        report.add(Level::NotChecked, text, "the application");
    }
}
