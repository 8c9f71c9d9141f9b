//! `messina copy`: keyspaces from one cluster to another, over CQL.
//!
//! Writing a row again changes nothing, so progress is saved only now and then, and a run may be killed at any moment.

mod booleans;
mod check;
mod compare;
mod constraints;
mod corrections;
mod definitions;
mod difference;
mod follow;
mod guesses;
mod hazards;
mod lists;
mod masks;
mod pending;
mod pieces;
mod preconditions;
pub mod promote;
mod reconcile;
mod reread;
mod rows;
mod rules;
mod schema;
mod spool;
mod standby;
mod state;
mod statements;
mod switch;
mod writes;

use std::cell::Cell;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use cql_client::Environment;
use cql_types::Uuid;
use scylla::client::SelfIdentity;
use scylla::client::session_builder::SessionBuilder;
use scylla::statement::Consistency;
use tokio::runtime::Builder;

use crate::error::{Error, counted, say};
use crate::fault::{self, Fault};
use crate::masks::Masks;
use crate::run::to_end_on;
use crate::source::{Cluster, Source};
use crate::table::Table;
use compare::Findings;
use constraints::{Afterwards, Constraints};
use follow::context::{Context, Settings};
use masks::MaskCheck;
use reread::Rereader;
use rules::Rules;
use standby::Standby;
use state::State;
use switch::Switch;

/// The rows are equal, but the target refused a part of the schema.
const SCHEMA_INCOMPLETE: u8 = 3;

const LEVELS: [(&str, Consistency); 5] = [
    ("LOCAL_QUORUM", Consistency::LocalQuorum),
    ("QUORUM", Consistency::Quorum),
    ("ALL", Consistency::All),
    ("LOCAL_ONE", Consistency::LocalOne),
    ("ONE", Consistency::One),
];

/// The command line of `messina copy`.
#[must_use]
pub fn command() -> Command {
    let flag = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name(value).help(help)
    };
    let level = |name, help| {
        flag(name, "LEVEL", help)
            .value_parser(LEVELS.map(|(name, _)| name))
            .ignore_case(true)
            .default_value("LOCAL_QUORUM")
    };
    Command::new("copy")
        .bin_name("messina copy")
        .about("Copy keyspaces from a running Cassandra, ScyllaDB or Messina cluster")
        .after_help(
            "Run the same command again to resume.\n\
             Exit status: 0 if all is copied, 1 on a failure or a difference, 2 on a usage error, \
             3 if the rows are copied but a part of the schema was refused.",
        )
        .args([
            Arg::new("keyspaces")
                .value_name("KEYSPACE")
                .num_args(1..)
                .help("The keyspaces to copy [default: all but the system's]"),
            flag("exclude", "KEYSPACE.TABLE", "Neither copy nor compare the rows of these tables, between commas")
                .value_delimiter(',')
                .action(ArgAction::Append),
            check::flag(),
            flag("only", "STEPS", "Run only these steps, between commas")
                .value_delimiter(',')
                .value_parser(["schema", "rows", "compare"])
                .default_value_if("reconcile", "true", "compare"),
            flag("replication", "MAP", "The replication of new keyspaces, as in CQL [default: the source's, fitted to the target]"),
            flag("state", "FILE", "Where progress is saved")
                .value_parser(value_parser!(PathBuf))
                .default_value("messina-copy.json"),
            flag("jobs", "N", "Token ranges to work on at once")
                .value_parser(value_parser!(u16).range(1..=256))
                .default_value("8"),
            flag("page-size", "ROWS", "Rows to read with one request; 4000 with --follow")
                .value_parser(value_parser!(i32).range(1..=100_000))
                .default_value("1000")
                .default_value_if("follow", "true", "4000"),
            level("from-consistency", "The consistency level on the source; QUORUM with --follow")
                .default_value_if("follow", "true", "QUORUM"),
            level("to-consistency", "The consistency level on the target"),
            Arg::new("suspend-constraints")
                .long("suspend-constraints")
                .action(ArgAction::SetTrue)
                .help("Suspend the target's constraints, views and indexes even on tables that have rows"),
            Arg::new("allow-masked")
                .long("allow-masked")
                .action(ArgAction::SetTrue)
                .conflicts_with_all(["check", "reconcile"])
                .help("Skip the check for UNMASK; without that permission, masks replace the values"),
            flag("max-write-delay", "SECONDS", "How long a write may take to reach both clusters; a difference that lasts longer is real")
                .value_parser(value_parser!(u64).range(1..=3_600))
                .default_value("10"),
            Arg::new("ignore-write-times")
                .long("ignore-write-times")
                .action(ArgAction::SetTrue)
                .help("Compare only keys, values and TTLs, as is needed after conditional writes to both clusters"),
            Arg::new("reconcile")
                .long("reconcile")
                .action(ArgAction::SetTrue)
                .conflicts_with_all(["follow"])
                .help("Compare keys, values and TTLs, and make the target equal to the source where they differ"),
            flag("max-overwrites", "ROWS", "In how many rows --reconcile may delete or overwrite data that may be newer [default: 0]")
                .value_parser(value_parser!(u64))
                .requires("reconcile"),
        ])
        .args(follow_args())
        .args(cql_client::prefixed_args("from"))
        .args(cql_client::prefixed_args("to"))
        .mut_arg("from", |from| from.required(true).help("A node of the source"))
        .mut_arg("to", |to| to.help("A node of the target [default: 127.0.0.1]"))
}

fn follow_args() -> [Arg; 5] {
    [
        Arg::new("follow")
            .long("follow")
            .action(ArgAction::SetTrue)
            .help("Keep the target up to date; the source must be Messina, with CDC on each table"),
        Arg::new("standby")
            .long("standby")
            .action(ArgAction::SetTrue)
            .requires("follow")
            .help("Let the target refuse other writers until `messina promote`"),
        Arg::new("switch")
            .long("switch")
            .action(ArgAction::SetTrue)
            .requires("follow")
            .help(
                "Catch up, make the source a standby of the target, promote the target, and exit",
            ),
        Arg::new("until-caught-up")
            .long("until-caught-up")
            .action(ArgAction::SetTrue)
            .requires("follow")
            .help("Apply the changes made so far, compare, and exit, as after SIGUSR1"),
        fault::retry_timeout().requires("follow"),
    ]
}

/// Runs `messina copy`. The first argument is the command's name.
pub fn main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    run_to_end(environment, &command().get_matches_from(args))
}

/// It is not generic, so that the copy is compiled here and not in the crate that calls [`main`].
fn run_to_end(environment: &'static dyn Environment, matches: &ArgMatches) -> ExitCode {
    // A reconciliation sends small requests, for which waking another thread costs more than the work.
    let builder = if matches.get_flag("reconcile") {
        Builder::new_current_thread()
    } else {
        Builder::new_multi_thread()
    };
    to_end_on(builder, run(environment, matches))
}

async fn connect(
    environment: &'static dyn Environment,
    matches: &ArgMatches,
    side: &str,
    follower: Option<Uuid>,
) -> Result<Cluster, Error> {
    let options =
        cql_client::Options::from_prefixed_matches(matches, side).map_err(|e| e.to_string())?;
    let identify = |builder: SessionBuilder| match follower {
        Some(id) => builder.custom_identity(
            SelfIdentity::new()
                .with_application_name(standby::APPLICATION_NAME)
                .with_client_id(id.to_string()),
        ),
        None => builder,
    };
    let session = cql_client::connect_with(environment, &options, identify)
        .await
        .map_err(|e| e.to_string())?;
    let level = matches.get_one::<String>(&format!("{side}-consistency"));
    let level = LEVELS
        .iter()
        .find(|(name, _)| level.is_some_and(|l| l.eq_ignore_ascii_case(name)));
    let name = if side == "from" { "source" } else { "target" };
    Ok(Cluster {
        environment,
        session,
        name,
        consistency: level.expect("clap checks the level").1,
        page_rows: *matches.get_one("page-size").expect("it has a default"),
        // A check reports masks by itself, and keeps no row.
        masks: Masks::new(&options, name)
            .accepting_all(matches.get_flag("allow-masked") || matches.get_flag("check")),
    })
}

/// The keyspace and name of each table that is not excluded.
async fn tables<'a>(
    from: &Cluster,
    keyspaces: &'a [String],
    matches: &ArgMatches,
) -> Result<Vec<(&'a str, String)>, Error> {
    let mut tables = Vec::new();
    for keyspace in keyspaces {
        let names = schema::tables(from, keyspace).await?;
        tables.extend(names.into_iter().map(|name| (keyspace.as_str(), name)));
    }
    for excluded in matches.get_many::<String>("exclude").into_iter().flatten() {
        let count = tables.len();
        tables.retain(|(keyspace, name)| format!("{keyspace}.{name}") != excluded.replace('"', ""));
        if tables.len() == count {
            return Err(format!(
                "--exclude {excluded} names no table that would be copied; write KEYSPACE.TABLE"
            )
            .into());
        }
    }
    Ok(tables)
}

struct Copy<'a> {
    from: &'a Cluster,
    to: &'a Cluster,
    jobs: usize,
    /// `None` unless rows are copied, or a reconciliation may suspend constraints.
    constraints: Option<&'a Constraints<'a>>,
    masks: MaskCheck<'a>,
    compares: bool,
    compares_times: bool,
    max_write_delay: Duration,
    /// `None` unless differences are reconciled.
    max_overwrites: Option<u64>,
}

/// How many tables did not end up equal, by cause.
#[derive(Default)]
struct Unequal {
    failed: u64,
    different: u64,
    undecided: u64,
    /// The rows, of all tables, whose TTLs could not be compared.
    guessed: u64,
}

/// Refuses options of the comparison that would do nothing, or harm.
fn check_comparison(matches: &ArgMatches) -> Result<(), Error> {
    for flag in ["max-write-delay", "ignore-write-times"] {
        if matches.value_source(flag) == Some(ValueSource::CommandLine)
            && !has_step(matches, "compare")
        {
            return Err(format!("--{flag} needs the step `compare`").into());
        }
    }
    if !matches.get_flag("reconcile") {
        return Ok(());
    }
    if has_step(matches, "schema") || has_step(matches, "rows") {
        return Err(
            "--reconcile runs only the step `compare`; copy first, and then run it without --only"
                .into(),
        );
    }
    for flag in ["from-consistency", "to-consistency"] {
        if matches
            .get_one::<String>(flag)
            .is_some_and(|level| level.to_uppercase().ends_with("ONE"))
        {
            return Err(format!("--reconcile would take a stale replica for a difference; set --{flag} to LOCAL_QUORUM or above").into());
        }
    }
    Ok(())
}

fn has_step(matches: &ArgMatches, step: &str) -> bool {
    match matches.get_many::<String>("only") {
        Some(mut only) => only.any(|s| s == step),
        // The application would wait for the comparison.
        None => step != "compare" || !matches.get_flag("switch"),
    }
}

async fn run(
    environment: &'static dyn Environment,
    matches: &ArgMatches,
) -> Result<ExitCode, Error> {
    let has = |step| has_step(matches, step);
    let replication = matches.get_one::<String>("replication");
    if replication.is_some() && !has("schema") {
        return Err("--replication needs the step `schema`".into());
    }
    check_comparison(matches)?;
    let reconciles = matches.get_flag("reconcile");
    let checks = matches.get_flag("check");
    let has_target = !checks || check::has_target(matches)?;
    let (follows, switches) = (matches.get_flag("follow"), matches.get_flag("switch"));
    let follower = follows.then(standby::random_id).transpose()?;
    let from = connect(environment, matches, "from", follower.filter(|_| switches)).await?;
    let to = if has_target {
        Some(connect(environment, matches, "to", follower).await?)
    } else {
        None
    };
    if let Some(to) = &to
        && !from.hosts().await?.is_disjoint(&to.hosts().await?)
    {
        return Err("--from and --to are the same cluster; name the target with --to".into());
    }
    let named: Vec<&String> = matches
        .get_many("keyspaces")
        .into_iter()
        .flatten()
        .collect();
    let keyspaces = schema::keyspaces(&from, &named).await?;
    let tables = tables(&from, &keyspaces, matches).await?;
    let to = match to {
        Some(to) if !checks => to,
        to => return Box::pin(check::run(&from, to.as_ref(), &keyspaces, &tables, matches)).await,
    };
    let mut standby = None;
    if follows {
        standby = Box::pin(Standby::for_keyspaces([&from, &to], &keyspaces)).await?;
    }
    let path: &PathBuf = matches.get_one("state").expect("it has a default");
    let state = (has("rows") || follows || reconciles && matches.get_flag("suspend-constraints"))
        .then(|| match &standby {
            Some(_) => State::open_if_present(path, environment.monotonic()),
            None => State::open(path, environment.monotonic()),
        })
        .transpose()?;
    state
        .iter()
        .try_for_each(|state| state.check_kind(follows))?;
    let copy = Copy {
        from: &from,
        to: &to,
        jobs: usize::from(*matches.get_one::<u16>("jobs").expect("it has a default")),
        constraints: None,
        masks: MaskCheck::new(matches),
        compares: has("compare"),
        compares_times: !reconciles && !matches.get_flag("ignore-write-times"),
        max_write_delay: Duration::from_secs(
            *matches
                .get_one("max-write-delay")
                .expect("it has a default"),
        ),
        max_overwrites: reconciles.then(|| matches.get_one("max-overwrites").copied().unwrap_or(0)),
    };
    if reconciles {
        preconditions::check([&from, &to], &tables, copy.max_write_delay).await?;
    }
    let Some(state) = &state else {
        return run_steps(copy, matches, &keyspaces, tables).await;
    };
    let constraints = Constraints::new(&to, state, matches.get_flag("suspend-constraints")).await?;
    if let Some(follower) = follower {
        let settings = settings(matches, &keyspaces, follower);
        let context = Context::new([&from, &to], standby, &constraints, settings).await?;
        return constraints
            .guard(Box::pin(run_follower(copy, matches, &context)))
            .await;
    }
    let copy = Copy {
        constraints: Some(&constraints),
        ..copy
    };
    constraints
        .guard(Box::pin(run_steps(copy, matches, &keyspaces, tables)))
        .await
}

async fn run_steps(
    copy: Copy<'_>,
    matches: &ArgMatches,
    keyspaces: &[String],
    mut tables: Vec<(&str, String)>,
) -> Result<ExitCode, Error> {
    let has = |step| has_step(matches, step);
    let replication = matches.get_one::<String>("replication").map(String::as_str);
    let mut refused = 0;
    tables.retain(|_| has("rows") || has("compare"));
    if let Some(constraints) = copy.constraints.filter(|_| has("schema")) {
        Box::pin(constraints.resume_dropped()).await?;
    }
    for keyspace in keyspaces.iter().filter(|_| has("schema")) {
        refused += schema::copy(copy.from, copy.to, keyspace, replication).await?;
    }
    finish(&copy, matches, keyspaces, &tables, refused).await
}

fn settings<'a>(matches: &'a ArgMatches, keyspaces: &'a [String], follower: Uuid) -> Settings<'a> {
    let excluded = matches.get_many::<String>("exclude").into_iter().flatten();
    Settings {
        follower,
        keyspaces,
        excluded: excluded.map(|name| name.replace('"', "")).collect(),
        replication: matches.get_one::<String>("replication").map(String::as_str),
        copies_schema: has_step(matches, "schema"),
        copies_rows: has_step(matches, "rows"),
        is_read_only: matches.get_flag("standby") || matches.get_flag("switch"),
        masks: MaskCheck::new(matches),
        jobs: usize::from(*matches.get_one::<u16>("jobs").expect("it has a default")),
        retry_timeout: fault::retry_timeout_of(matches),
    }
}

/// Follows until it is asked to finish, and then compares or switches.
async fn run_follower(
    mut copy: Copy<'_>,
    matches: &ArgMatches,
    context: &Context<'_>,
) -> Result<ExitCode, Error> {
    let keyspaces = context.settings.keyspaces;
    if context.settings.is_read_only && context.standby.is_none() {
        return Err("the target cannot be a standby: it must be Messina, with the upgrade from 0.5 finalized, \
            and no keyspace may use vnodes; without --standby and --switch it follows with a weaker guarantee".into());
    }
    let switch = matches
        .get_flag("switch")
        .then(|| Switch::new(context))
        .transpose()?;
    if let Some(switch) = &switch
        && switch.is_promoting().await?
    {
        return switch.promote().await.map(|()| ExitCode::SUCCESS);
    }
    (context.is_finishing).set(switch.is_some() || matches.get_flag("until-caught-up"));
    let followed = Box::pin(follow::run(context)).await;
    // The target may be needed just because the source has failed.
    let resumed = context.constraints.resume_all().await;
    if let (Err(_), Err(error)) = (&followed, &resumed) {
        say(&error.0);
    }
    let (mut definitions, refused) = (followed?, context.refused.get() + resumed?);
    if !copy.compares && follow::needs_comparison(context) {
        if switch.is_some() {
            return Err("the standby had rows before it was followed; compare it first, with --until-caught-up".into());
        }
        say(
            "The target had rows before it was followed, so only a comparison can tell that it is equal.",
        );
        copy.compares = true;
    }
    // The end of a copy starts the builds of a standby. A comparison waits for them by itself.
    if context.standby.is_some() && (switch.is_some() || !copy.compares) {
        Box::pin(definitions::await_builds(context.to, keyspaces, None)).await?;
    }
    context.constraints.await_rebuilds(keyspaces).await?;
    if let Some(switch) = &switch {
        if refused > 0 {
            return Err("the standby lacks a part of the schema; see above".into());
        }
        definitions = Box::pin(switch.drain(definitions)).await?;
    }
    let mut code = ExitCode::SUCCESS;
    if switch.is_none() || copy.compares {
        let tables = follow::takeover::followed(context, &definitions);
        let tables =
            Vec::from_iter(tables.map(|one| (one.table.keyspace.as_str(), one.table.name.clone())));
        code = Box::pin(finish(&copy, matches, keyspaces, &tables, refused)).await?;
    }
    if copy.compares {
        let noted = Box::pin(follow::note_equal(context, &definitions)).await;
        noted.map_err(Fault::into_error)?;
    }
    if let Some(switch) = &switch {
        Box::pin(switch.reverse()).await?;
        Box::pin(switch.promote()).await?;
    }
    Ok(code)
}

/// Copies and compares the rows, compares the definitions, and sums up. The target has refused so many parts of the schema.
async fn finish(
    copy: &Copy<'_>,
    matches: &ArgMatches,
    keyspaces: &[String],
    tables: &[(&str, String)],
    mut refused: u64,
) -> Result<ExitCode, Error> {
    let Unequal {
        failed,
        different,
        undecided,
        guessed,
    } = copy.tables(tables, &mut refused).await?;
    if guessed > 0 {
        say(&format!(
            "CQL does not show all TTLs of {}, so the clusters may expire them at different times; see above.",
            counted(guessed, "row")
        ));
    }
    let (mut problems, mut equal) = (Vec::new(), "");
    if copy.compares {
        let excluded = matches.get_many::<String>("exclude").into_iter().flatten();
        let excluded = Vec::from_iter(excluded.map(|name| name.replace('"', "")));
        let compared = definitions::compare([copy.from, copy.to], keyspaces, &excluded, refused);
        match Box::pin(compared).await {
            Ok(verdict) if verdict.is_equal => equal = ", with no difference",
            Ok(verdict) if verdict.differences == 0 => {
                equal = ", with equal rows; for the schema, see above";
            }
            Ok(verdict) => problems.push(format!(
                "{} in the schema; correct the target, and compare again",
                counted(verdict.differences, "difference")
            )),
            Err(error) => problems.push(format!("cannot compare the schema {error}")),
        }
    }
    if let Some(constraints) = copy.constraints {
        let built = constraints.await_rebuilds(keyspaces).await;
        problems.extend(built.err().map(|error| error.0));
    }
    if different > 0 {
        problems.push(format!("{} with differences", counted(different, "table")));
    }
    if undecided > 0 {
        problems.push(format!(
            "{} with undecided rows",
            counted(undecided, "table")
        ));
    }
    if failed > 0 {
        problems.push(format!(
            "{} not finished; run the same command again to resume",
            counted(failed, "table")
        ));
    }
    if !problems.is_empty() {
        return Err(problems.join("; ").into());
    }
    match tables.len() {
        0 => say("Done."),
        count => say(&format!("Done: {}{equal}.", counted(count as u64, "table"))),
    }
    if refused > 0 {
        say(&format!(
            "The target refused {} of the schema; see above.",
            counted(refused, "part")
        ));
        return Ok(SCHEMA_INCOMPLETE.into());
    }
    Ok(ExitCode::SUCCESS)
}

async fn reconcile_all(
    tables: Vec<(Rereader<'_>, Findings)>,
    max_overwrites: u64,
    constraints: Option<&Constraints<'_>>,
    unequal: &mut Unequal,
) {
    let overwrites_left = Cell::new(max_overwrites);
    for (rereader, findings) in tables {
        match reconcile::table(&rereader, findings, &overwrites_left, constraints).await {
            Ok(is_equal) => unequal.different += u64::from(!is_equal),
            Err(error) => {
                say(&format!(
                    "{}: FAILED to reconcile: {error}",
                    rereader.from.table.quoted()
                ));
                unequal.failed += 1;
            }
        }
    }
}

impl Copy<'_> {
    /// `None` unless rows are copied.
    fn copying(&self) -> Option<&Constraints<'_>> {
        self.constraints.filter(|_| self.max_overwrites.is_none())
    }

    /// Copies, compares and reconciles. Adds to the refused parts of the schema.
    async fn tables(
        &self,
        tables: &[(&str, String)],
        refused_parts: &mut u64,
    ) -> Result<Unequal, Error> {
        let (mut copied, mut unequal) = (Vec::new(), Unequal::default());
        for (keyspace, name) in tables {
            match self.rows(keyspace, name).await {
                Ok(sides) => copied.push(sides),
                Err(error) => {
                    say(&format!(
                        "{}: FAILED: {error}",
                        cql_client::quote_table(keyspace, name)
                    ));
                    unequal.failed += 1;
                }
            }
        }
        if let Some(constraints) = self.constraints {
            *refused_parts += constraints.resume_all().await?;
        }
        let state = self.copying().map(|constraints| constraints.state);
        let (started, mut to_reconcile) = (self.from.environment.wall_micros(), Vec::new());
        for (from, to, refused) in &copied {
            let mut is_equal = *refused == 0;
            if self.compares {
                let rereader = Rereader::new(
                    [from, to],
                    self.jobs,
                    self.max_write_delay,
                    self.compares_times,
                );
                let reconciles = self.max_overwrites.is_some();
                let compared = compare::table(&rereader, self.jobs, reconciles).await;
                match compared.inspect(|findings| unequal.guessed += findings.guesses.rows()) {
                    Ok(findings) if findings.is_equal() => {}
                    Ok(findings) if reconciles => to_reconcile.push((rereader, findings)),
                    Ok(findings) if findings.different.count == 0 => unequal.undecided += 1,
                    Ok(_) => is_equal = false,
                    Err(error) => {
                        say(&format!(
                            "{}: FAILED to compare: {error}",
                            from.table.quoted()
                        ));
                        unequal.failed += 1;
                    }
                }
            }
            unequal.different += u64::from(!is_equal);
            // The next run copies it again.
            if let Some(state) = state.filter(|_| !is_equal) {
                state.forget(&from.table.quoted())?;
            }
        }
        if let Some(state) = state.filter(|_| unequal.failed == 0) {
            for (from, ..) in &copied {
                state.forget(&from.table.quoted())?;
            }
        }
        if let Some(limit) = self.max_overwrites {
            // The table that is missing may be the one that shows the wrong direction.
            if unequal.failed > 0 {
                return Err(format!(
                    "nothing was changed, because {} could not be compared; remove the cause above, or use --exclude",
                    counted(unequal.failed, "table")
                ).into());
            }
            reconcile::check_direction(&to_reconcile, started, limit)?;
            reconcile_all(to_reconcile, limit, self.constraints, &mut unequal).await;
        }
        Ok(unequal)
    }

    /// Returns both sides of the table, and how many rows the target refused.
    async fn rows(
        &self,
        keyspace: &str,
        name: &str,
    ) -> Result<(Source<'_>, Source<'_>, u64), Error> {
        let table = Table::load(&self.from.session, keyspace, name)
            .await
            .map_err(|e| self.from.blame(&e))?;
        let theirs = Table::load(&self.to.session, keyspace, name)
            .await
            .map_err(|e| self.to.blame(&e))?;
        schema::check_fit(&table, &theirs)?;
        Box::pin(self.masks.run([self.from, self.to], &table)).await?;
        let declared = table
            .declarations(&self.from.session)
            .await
            .map_err(|e| self.from.blame(&e))?;
        let from = Source::with_markers(self.from, table.clone())
            .await?
            .read_only();
        let to = Source::with_markers(self.to, table.clone()).await?;
        let mut refused = 0;
        if let Some(constraints) = self.copying() {
            schema::warn_of_expiry(&table, &declared);
            hazards::warn(&to).await?;
            let copied = Box::pin(async {
                let suspended = constraints.suspend(&table, &declared, Afterwards::Own);
                suspended.await.map_err(Fault::into_error)?;
                let rules = Rules::for_copy([&from, &to], constraints).await?;
                rows::copy(
                    [&from, &to],
                    constraints.state,
                    self.jobs,
                    None,
                    Some(&rules),
                )
                .await
            })
            .await;
            // The other tables may take days. What fails here is tried again after them.
            let resumed = constraints.resume(&table.quoted()).await;
            refused = copied?;
            resumed?;
        }
        constraints::warn_of_missing(self.to, &table, &declared).await?;
        let to = if self.max_overwrites.is_some() {
            to
        } else {
            to.read_only()
        };
        Ok((from, to, refused))
    }
}
