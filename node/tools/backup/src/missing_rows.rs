//! `messina restore --missing-rows`.
//!
//! ```text
//! check ─► verify the source ─► load it into staging tables ─► count ─► ask ─► write ─► drop the staging tables
//! ```

use std::cell::{Cell, RefCell};

use clap::{Arg, ArgAction, ArgMatches};
use node_snapshot::{
    Description, MissingRowsStep, Names, RowComparison, RowScan, RowTally, SavedTable, Step,
};

use crate::arguments::{flag, option};
use crate::cluster::Cluster;
use crate::preflight::{check_writable, keyspaces};
use crate::restore::{self, Confirm};
use crate::row_scans::{RowScans, all_tokens};
use crate::source::Source;
use crate::staging;

const UNCHANGED: &str = "No row was written.";

const INCOMPLETE: &str =
    "Some rows may still be missing; fix the cause, and repeat the command to write those.";

pub(crate) fn arguments() -> [Arg; 2] {
    [
        flag(
            "missing-rows",
            "Write back the rows that are gone now, and leave all others alone",
        )
        .conflicts_with_all([
            "as",
            "replace",
            "merge",
            "replication",
            "no-snapshot",
            "roles",
            "no-roles",
        ]),
        option(
            "partition",
            "KEY",
            "With --missing-rows, only this partition, in CQL literals such as \"'ann', 7\"; can be repeated",
        )
        .allow_hyphen_values(true)
        .action(ArgAction::Append),
    ]
}

/// The values of `--partition`.
pub(crate) fn partitions(given: &ArgMatches) -> Result<Vec<String>, String> {
    let values = given.get_many::<String>("partition");
    if values.is_some() && !given.get_flag("missing-rows") {
        return Err("--partition limits --missing-rows, and needs it".to_owned());
    }
    Ok(values.into_iter().flatten().cloned().collect())
}

pub(crate) struct MissingRowsOptions {
    pub(crate) partitions: Vec<String>,
    pub(crate) confirm: Confirm,
    pub(crate) is_dry_run: bool,
    /// Whether the command line leaves the state open.
    pub(crate) is_default_state: bool,
    pub(crate) import_bytes: u64,
    /// The cluster's time at the start, in microseconds. Rows that are deleted later stay deleted.
    pub(crate) began: i64,
}

/// A table that may lack rows.
struct Target<'t> {
    live: &'t SavedTable,
    staging: String,
    was_emptied: bool,
    scans: Vec<RowScan>,
}

/// What a pass over a table has found or done.
struct Outcome {
    tally: RowTally,
    refused: u64,
}

fn counted(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
}

/// `3 rows`, or `3 rows and the static columns of 1 partition`.
fn amount(rows: u64, statics: u64) -> String {
    let rows = counted(rows, "row");
    if statics == 0 {
        return rows;
    }
    let partitions = counted(statics, "partition");
    format!("{rows} and the static columns of {partitions}")
}

fn total(outcomes: &[Outcome]) -> String {
    let tallies = || outcomes.iter().map(|one| &one.tally);
    amount(
        tallies().map(|one| one.rows).sum(),
        tallies().map(|one| one.statics).sum(),
    )
}

impl Outcome {
    const fn has_rows(&self) -> bool {
        self.tally.rows > 0 || self.tally.statics > 0
    }

    /// The line for a table after the count.
    fn findings(&self, name: &str) -> String {
        let tally = &self.tally;
        let mut line = format!(
            "{name}: {} to write back, of {} that were saved",
            amount(tally.rows, tally.statics),
            tally.saved
        );
        if self.refused > 0 {
            line += &format!("; constraints refuse {} more", self.refused);
        }
        if tally.null_statics > 0 {
            line += &format!(
                "; the static columns of {} are null beside other rows and stay so, but a copy with --as has their values",
                counted(tally.null_statics, "partition")
            );
        }
        if tally.expired > 0 {
            line += &format!(
                "; {} more would expire at once by the TTL column, and come back only after `ALTER TABLE {name} TTL NULL`",
                tally.expired
            );
        }
        line
    }
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    mut source: Source,
    options: &MissingRowsOptions,
) -> Result<String, String> {
    let unchanged = |why: String| format!("{why}\nNothing was changed.");
    staging::list_staging(cluster).await.map_err(unchanged)?;
    let live = cluster.describe(&keyspaces(&source)).await?;
    let targets = check(cluster, &mut source, &live, options).await;
    let targets = targets.map_err(unchanged)?;
    let names = Vec::from_iter(targets.iter().map(|one| one.live.full_name())).join(" ");
    let owner = format!("{} {} {names} missing rows", live.cluster, source.name);
    let pin = source.scheduled_part().map(|part| part.pin_for(&owner));
    let mut pinned = None;
    if let Some(pin) = pin
        && pin.hold_pin(cluster).await
    {
        pinned = Some(pin);
    }
    let renewing = async {
        match &pinned {
            Some(pin) => pin.renew_pin(cluster).await,
            None => std::future::pending().await,
        }
    };
    let job = Job {
        cluster,
        live: &live,
        targets: &targets,
        options,
    };
    tokio::select! {
        biased;
        result = Box::pin(job.with_staging(&mut source)) => result,
        never = renewing => match never {},
        never = cluster.announce_restore(&live.members, job.staging_names()) => match never {},
    }
}

/// Refuses what cannot be done, and fits the source to the present tables. The targets are in the order of its tables.
async fn check<'t>(
    cluster: &Cluster<'_>,
    source: &mut Source,
    live: &'t Description,
    options: &MissingRowsOptions,
) -> Result<Vec<Target<'t>>, String> {
    if source.catalog.tables.is_empty() {
        return Err(format!("{} has no such table", source.name));
    }
    if !options.partitions.is_empty() && source.catalog.tables.len() > 1 {
        return Err("--partition needs one table; name it as KEYSPACE.TABLE".to_owned());
    }
    staging::fit_types(&mut source.catalog, &live.catalog)?;
    let mut targets = Vec::new();
    for saved in &mut source.catalog.tables {
        let name = saved.full_name();
        let table = live.catalog.table(&saved.keyspace, &saved.name);
        let table = table.ok_or_else(|| {
            format!("{name} does not exist now; restore it without --missing-rows, or leave it out with --except")
        })?;
        if saved.has_counters() || table.has_counters() {
            return Err(format!(
                "{name} is a counter table, into which no row can be written back; restore it with --as or --replace, or leave it out with --except"
            ));
        }
        check_writable(table)?;
        if table.restore.is_some() {
            return Err(format!(
                "{name} is in an unfinished restore; finish or abandon that first, as `messina nodetool health` describes"
            ));
        }
        let dropped = staging::fit_columns(saved, table).map_err(|why| {
            format!("cannot restore into {name}: {why}; use another name with --as")
        })?;
        for column in dropped {
            cluster.warn(&format!(
                "{name} has dropped the column `{column}` since, so the rows come back without its values; a copy with --as has them"
            ));
        }
        let mut scans = all_tokens(cluster.present(&live.members).len());
        if !options.partitions.is_empty() {
            let step = MissingRowsStep::Partitions(table.id, options.partitions.clone());
            scans = cluster.step(Step::MissingRows(step)).await?;
            scans.sort();
            scans.dedup();
        }
        targets.push(Target {
            live: table,
            staging: staging::staging_name(table, options.began),
            was_emptied: (saved.id, saved.truncation) != (table.id, table.truncation),
            scans,
        });
    }
    if let Some(target) = targets.first().filter(|_| !options.partitions.is_empty()) {
        let mut tokens = Vec::from_iter(target.scans.iter().map(|scan| scan.first));
        tokens.dedup();
        source.keep_tokens(&tokens);
    }
    Ok(targets)
}

/// A restore that has passed its checks.
struct Job<'j> {
    cluster: &'j Cluster<'j>,
    live: &'j Description,
    targets: &'j [Target<'j>],
    options: &'j MissingRowsOptions,
}

impl Job<'_> {
    fn staging_names(&self) -> Names {
        let name = |one: &Target<'_>| format!("{}.{}", one.live.keyspace, one.staging);
        Names(self.targets.iter().map(name).collect())
    }

    /// Drops the staging tables whatever the outcome is.
    async fn with_staging(&self, source: &mut Source) -> Result<String, String> {
        let cluster = self.cluster;
        cluster.progress.note(&format!(
            "loading {} into staging tables, to compare it with the present rows; they need disk space until the command ends",
            source.name
        ));
        let verified = source.verify(cluster, &self.live.members, 0).await;
        verified.map_err(|why| format!("{why}\nNothing was changed."))?;
        let mut result = match self.load_staging(source).await {
            Ok(comparisons) => self.count_and_write(source, &comparisons).await,
            Err(why) => Err(format!("{why}\n{UNCHANGED}")),
        };
        for target in self.targets {
            let dropping = staging::drop_staging(cluster, &target.live.keyspace, &target.staging);
            if let Err(why) = dropping.await {
                let (Ok(text) | Err(text)) = result;
                result = Err(format!("{text}\n{why}"));
            }
        }
        result
    }

    /// Returns what to compare for each target.
    async fn load_staging(&self, source: &mut Source) -> Result<Vec<RowComparison>, String> {
        let cluster = self.cluster;
        let tables = Vec::from_iter(self.targets.iter().map(|one| one.live));
        staging::drop_leftovers(cluster, &tables).await?;
        for (saved, target) in source.catalog.tables.iter_mut().zip(self.targets) {
            staging::create_staging(cluster, target.live, &target.staging).await?;
            saved.name.clone_from(&target.staging);
            saved.dependents.clear();
        }
        restore::load(cluster, source, self.options.import_bytes).await?;
        let loaded = cluster.describe(&self.staging_names()).await?.catalog;
        let comparison = |target: &Target<'_>| {
            let staging = loaded.table(&target.live.keyspace, &target.staging);
            let staging = staging.filter(|table| table.restore.is_some());
            Some(RowComparison {
                staging: staging?.id,
                table: target.live.id,
                version: target.live.version,
                truncation: target.live.truncation,
                was_emptied: target.was_emptied,
                began: self.options.began,
                writes: false,
            })
        };
        let comparisons: Option<Vec<_>> = self.targets.iter().map(comparison).collect();
        comparisons.ok_or_else(|| "a staging table was dropped or altered".to_owned())
    }

    /// Compares one table.
    async fn pass(
        &self,
        target: &Target<'_>,
        comparison: RowComparison,
    ) -> Result<Outcome, String> {
        let name = target.live.full_name();
        let verb = if comparison.writes { "write" } else { "count" };
        let units = format!("parts of {name} to {verb}");
        self.cluster.progress.begin(&units, target.scans.len());
        let scans = RowScans {
            cluster: self.cluster,
            members: &self.live.members,
            comparison,
            name: (comparison.writes || self.options.is_dry_run).then_some(name.as_str()),
            queue: RefCell::new(target.scans.clone()),
            tally: RefCell::default(),
            refused: Cell::new(0),
        };
        let scanned = scans.scan_all().await;
        scanned.map_err(|why| format!("{name}: {why}"))?;
        Ok(Outcome {
            tally: scans.tally.take(),
            refused: scans.refused.get(),
        })
    }

    async fn count_and_write(
        &self,
        source: &Source,
        comparisons: &[RowComparison],
    ) -> Result<String, String> {
        let unchanged = |why: String| format!("{why}\n{UNCHANGED}");
        let (mut found, mut lines) = (Vec::new(), Vec::new());
        for (target, comparison) in self.targets.iter().zip(comparisons) {
            let outcome = self.pass(target, *comparison).await.map_err(unchanged)?;
            lines.push(outcome.findings(&target.live.full_name()));
            found.push(outcome);
        }
        lines.extend(source.missing_tokens.iter().cloned());
        let (name, has_rows) = (&source.name, found.iter().any(Outcome::has_rows));
        if !has_rows && self.options.is_default_state {
            let hint = "That is the last state. To get deleted rows back, give --at a time, a backup or a snapshot from before their deletion.";
            lines.push(hint.to_owned());
        }
        if self.options.is_dry_run {
            return Ok(format!(
                "{}\nDry run of {name}: {} would be written back, unless a unique index refuses some. \
                 No row was written; the rows were counted in staging tables, which are dropped again.",
                lines.join("\n"),
                total(&found)
            ));
        }
        if !has_rows && found.iter().all(|one| one.refused == 0) {
            let lines = lines.join("\n");
            return Ok(format!("{lines}\nNo row of {name} is to be written back."));
        }
        lines
            .iter()
            .for_each(|line| self.cluster.progress.note(line));
        let question = format!("Write back {} from {name}?", total(&found));
        (self.options.confirm)(self.cluster, &question).map_err(unchanged)?;
        let mut done = Vec::new();
        for ((target, comparison), found) in self.targets.iter().zip(comparisons).zip(&found) {
            if found.has_rows() || found.refused > 0 {
                let writing = RowComparison {
                    writes: true,
                    ..*comparison
                };
                let written = self.pass(target, writing).await;
                done.push(written.map_err(|why| format!("{why}\n{INCOMPLETE}"))?);
            }
        }
        conclude(source, &found, &done)
    }
}

/// The summary, which is an error if rows were refused.
fn conclude(source: &Source, found: &[Outcome], done: &[Outcome]) -> Result<String, String> {
    let sum = |all: &[Outcome], of: fn(&Outcome) -> u64| all.iter().map(of).sum::<u64>();
    let mut summary = format!("Wrote back {} from {}.", total(done), source.name);
    let handled: fn(&Outcome) -> u64 = |one| one.tally.rows + one.tally.statics + one.refused;
    let others = sum(found, handled).saturating_sub(sum(done, handled));
    if others > 0 {
        summary += &format!(
            "\nLeft {} alone, because of writes, deletions or expiry while the command ran.",
            counted(others, "row")
        );
    }
    let future = sum(done, |one| one.tally.future);
    if future > 0 {
        summary += &format!(
            "\nWarning: {future} of them have a write time in the future, as their tombstones or the saved rows had. \
             Only a write with a later timestamp changes them."
        );
    }
    summary.extend(source.missing_tokens.iter().map(|line| format!("\n{line}")));
    match sum(done, |one| one.refused) {
        0 => Ok(summary),
        refused => Err(format!(
            "{} could not be written back; each is named above with its cause. Remove the causes, and repeat the command.\n{summary}",
            counted(refused, "row")
        )),
    }
}
