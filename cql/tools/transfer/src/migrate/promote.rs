//! `messina promote`: a standby shuts out its follower, and takes the application's writes.
//!
//! Each step can be repeated, so the same command completes a promotion that was interrupted.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command};
use cql_client::Environment;
use scylla::statement::Consistency;

use super::definitions::unbuilt;
use super::standby::{
    BEHIND, Condition, LACKS_INDEX, Phase, Progress, Standby, StandbyTable, UNCHECKED, shown_time,
};
use crate::error::{Error, counted, say};
use crate::fault::{Backoff, Fault};
use crate::masks::Masks;
use crate::run::to_end;
use crate::source::Cluster;
use crate::table::joined;

/// For so long it waits for the elections that follow a fault.
const PATIENCE: Duration = Duration::from_secs(60);

/// The command line of `messina promote`.
#[must_use]
pub fn command() -> Command {
    Command::new("promote")
        .bin_name("messina promote")
        .about("Let a standby take writes, and shut out its follower for good")
        .args([
            Arg::new("keyspaces")
                .value_name("KEYSPACE")
                .num_args(1..)
                .help("The keyspaces to promote [default: all that are followed]"),
            Arg::new("force")
                .long("force")
                .action(ArgAction::SetTrue)
                .help("Promote the standby even if it is not consistent"),
        ])
        .args(cql_client::args())
}

/// Runs `messina promote`. The first argument is the command's name.
pub fn main(
    environment: &'static dyn Environment,
    args: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    run_to_end(environment, &command().get_matches_from(args))
}

/// It is not generic, so that the command is compiled here and not in the crate that calls [`main`].
fn run_to_end(environment: &'static dyn Environment, matches: &ArgMatches) -> ExitCode {
    to_end(async {
        let options = cql_client::Options::from_matches(matches).map_err(|e| e.to_string())?;
        let session = cql_client::connect(environment, &options).await;
        let cluster = Cluster {
            environment,
            session: session.map_err(|e| e.to_string())?,
            name: "standby",
            consistency: Consistency::Quorum,
            page_rows: 1_000,
            masks: Masks::new(&options, "standby"),
        };
        let standby = Standby::of(&cluster).await?.ok_or(
            "only Messina can be promoted, once its upgrade from 0.5 is finalized; \
             end `messina copy --follow`, and point the application at the cluster",
        )?;
        let keyspaces = Vec::from_iter(
            matches
                .get_many::<String>("keyspaces")
                .into_iter()
                .flatten()
                .cloned(),
        );
        let tables = standby.tables(&keyspaces).await?;
        let has_tables =
            |keyspace: &&String| tables.iter().any(|table| table.keyspace == **keyspace);
        if let Some(keyspace) = keyspaces.iter().find(|keyspace| !has_tables(keyspace)) {
            return Err(format!(
                "no table of {keyspace} follows another cluster; check the name, and --host"
            )
            .into());
        }
        if tables.is_empty() {
            return Err("this cluster is no standby; name the standby with --host".into());
        }
        let chosen =
            |table: &StandbyTable| keyspaces.is_empty() || keyspaces.contains(&table.keyspace);
        let kind = if matches.get_flag("force") {
            Promotion::Forced
        } else {
            Promotion::Unplanned
        };
        promote(&standby, chosen, kind).await?;
        Ok(ExitCode::SUCCESS)
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Promotion {
    /// The source has refused writes since before the follower caught up.
    Planned,
    Unplanned,
    /// Also of a standby that is not consistent.
    Forced,
}

/// Up to which microsecond a table has the source's changes, or why it is no copy.
type Verdict = Result<i64, String>;

/// `None` for a table that does not follow the source.
fn verdicts(tables: &[(StandbyTable, Progress)]) -> Vec<Option<Verdict>> {
    // The ordered tables of a follower are applied together, but only the written ones store the time.
    let mut ordered = BTreeMap::new();
    let is_ordered = |progress: &Progress| progress.is_ordered == Some(true);
    for (table, progress) in tables.iter().filter(|(_, progress)| is_ordered(progress)) {
        let time: &mut Option<i64> = ordered.entry(table.follower).or_default();
        *time = progress.current_at.max(*time);
    }
    let verdict = |(table, progress): &(StandbyTable, Progress)| {
        let shared = ordered
            .get(&table.follower)
            .copied()
            .flatten()
            .filter(|_| is_ordered(progress));
        Some(match (table.phase, progress.current_at) {
            (Phase::Detached, _) => return None,
            (Phase::Promoted, _) => Ok(table.whole_until?),
            (Phase::Stopped, _) => Err(table
                .cause
                .clone()
                .unwrap_or_else(|| "others have written to it".to_owned())),
            // No follower has begun with it, as on the source of a switch that is given up.
            (Phase::Following, _) if progress.progress.is_none() => return None,
            (Phase::Copying, _) | (_, None) => Err("its copy is not whole".to_owned()),
            _ if [Some(UNCHECKED), Some(BEHIND)].contains(&progress.problem.as_deref()) => {
                Err(progress.problem.clone()?)
            }
            (Phase::Following, Some(own)) => Ok(shared.unwrap_or(own)),
        })
    };
    tables.iter().map(verdict).collect()
}

async fn read(
    standby: &Standby<'_>,
    chosen: &impl Fn(&StandbyTable) -> bool,
) -> Result<Vec<(StandbyTable, Progress)>, Fault> {
    let mut tables = Vec::new();
    for table in standby.tables(&[]).await?.into_iter().filter(chosen) {
        let progress = if table.phase.is_followed() {
            standby.progress(&table).await?
        } else {
            Progress::default()
        };
        tables.push((table, progress));
    }
    Ok(tables)
}

/// The tables that lack rows, with the reasons. Those that an application already writes are its own.
fn incomplete(tables: &[(StandbyTable, Progress)]) -> Option<String> {
    let all = tables.iter().zip(verdicts(tables));
    let all = all.filter(|((table, _), _)| table.phase != Phase::Stopped);
    let lines = Vec::from_iter(all.filter_map(|((table, _), verdict)| {
        Some(format!("{}: {}", table.quoted(), verdict?.err()?))
    }));
    (!lines.is_empty()).then(|| lines.join("; "))
}

/// Promotes the chosen tables, and says up to which time they are whole.
pub(super) async fn promote(
    standby: &Standby<'_>,
    chosen: impl Fn(&StandbyTable) -> bool,
    kind: Promotion,
) -> Result<(), Error> {
    let check = |tables: &[(StandbyTable, Progress)]| match incomplete(tables)
        .filter(|_| kind != Promotion::Forced)
    {
        Some(why) => Err(Fault::permanent(format!(
            "the standby is not consistent ({why}); {}give --force to take it as it is",
            if tables
                .iter()
                .any(|(_, progress)| progress.is_closed.is_some())
            {
                ""
            } else {
                "let the follower catch up, or "
            }
        ))),
        None => Ok(()),
    };
    // The promotion of a keyspace's last table drops its positions, so a retry keeps what was read from them.
    let (backoff, mut closed) = (Backoff::new(standby.cluster.environment, PATIENCE), None);
    let tables = loop {
        let attempt = async {
            if closed.is_none() {
                let tables = read(standby, &chosen).await?;
                check(&tables)?;
                for (table, _) in tables.iter().filter(|(table, _)| table.phase.is_followed()) {
                    standby.close(table).await?;
                }
                let tables = read(standby, &chosen).await?;
                check(&tables)?;
                // A table that the follower has added meanwhile is still open.
                let is_open = |(table, progress): &(StandbyTable, Progress)| {
                    table.phase.is_followed() && progress.is_closed.is_none()
                };
                if tables.iter().any(is_open) {
                    return Err(Fault::Altered);
                }
                closed = Some(tables);
            }
            let tables = closed.as_deref().unwrap_or_default();
            for ((table, _), verdict) in tables.iter().zip(verdicts(tables)) {
                let promoted = StandbyTable {
                    phase: Phase::Promoted,
                    whole_until: verdict.and_then(Result::ok),
                    is_read_only: false,
                    ..table.clone()
                };
                if table.phase != Phase::Promoted {
                    // The session of a switch is a follower's, which must name the one that it replaces.
                    let is_planned = kind == Promotion::Planned;
                    let condition = if is_planned {
                        Condition::After(table)
                    } else {
                        Condition::None
                    };
                    standby.set(&promoted, condition).await?;
                }
            }
            Ok(())
        };
        match Box::pin(attempt).await {
            Ok(()) => break closed.unwrap_or_default(),
            Err(fault) => backoff.pause("cannot promote", fault).await?,
        }
    };
    if kind == Promotion::Planned {
        say(&format!(
            "Promoted {}, with every write that the source has acknowledged at QUORUM.",
            counted(tables.len() as u64, "table")
        ));
        return Ok(());
    }
    report(standby.cluster, &tables).await
}

async fn report(cluster: &Cluster, tables: &[(StandbyTable, Progress)]) -> Result<(), Error> {
    let (mut times, mut is_whole) = (Vec::new(), true);
    for ((table, progress), verdict) in tables.iter().zip(verdicts(tables)) {
        let name = table.quoted();
        match verdict {
            Some(Ok(time)) => times.push(time),
            Some(Err(why)) => {
                say(&format!("{name}: NOT WHOLE: {why}"));
                is_whole = false;
            }
            None if table.phase == Phase::Detached => {
                say(&format!("{name}: the source had dropped it"))
            }
            None if table.phase == Phase::Promoted => {
                say(&format!(
                    "{name}: it was not following the source, or not whole, when it was promoted"
                ));
                is_whole = false;
            }
            None => {}
        }
        if progress.problem.as_deref() == Some(LACKS_INDEX) {
            say(&format!(
                "{name}: it may lack a unique index that the source had not built; create that here"
            ));
        }
        if let Some(written) = progress.written.as_ref().filter(|all| !all.is_empty()) {
            say(&format!(
                "{name}: others have written to {}",
                counted(written.len() as u64, "partition")
            ));
        }
    }
    let is_new = tables
        .iter()
        .any(|(table, _)| table.phase != Phase::Promoted);
    let (count, which) = (
        counted(tables.len() as u64, "table"),
        if is_whole {
            "The data is"
        } else {
            "The other tables are"
        },
    );
    say(&if is_new {
        format!("Promoted {count}.")
    } else {
        format!("The standby was already promoted, with {count}.")
    });
    if let Some(time) = times.iter().min() {
        say(&format!(
            "{which} whole up to {} by the source's clock. Later writes to the source may be missing.",
            shown_time(*time)
        ));
    }
    let unordered = tables.iter().filter(|(table, progress)| {
        table.phase == Phase::Following && progress.is_ordered == Some(false)
    });
    let unordered = Vec::from_iter(unordered.map(|(table, _)| table.quoted()));
    if !unordered.is_empty() {
        let (first, rest) = unordered.split_at(unordered.len().min(5));
        let more = if rest.is_empty() {
            String::new()
        } else {
            format!(" and {} more", rest.len())
        };
        say(&format!(
            "These tables may have parts of later batches: {}{more}.",
            joined(first, ", ", String::clone)
        ));
    }
    let mut keyspaces = Vec::from_iter(tables.iter().map(|(table, _)| table.keyspace.clone()));
    keyspaces.dedup();
    for object in unbuilt(cluster, &keyspaces).await? {
        say(&format!("Not built yet: {object}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn only_ordered_tables_of_one_follower_share_their_time() {
        let table = |phase, follower, is_ordered, current_at| {
            let table = StandbyTable {
                id: Uuid::nil(),
                keyspace: "k".to_owned(),
                name: "t".to_owned(),
                phase,
                follower: Uuid::from_u128(follower),
                source: String::new(),
                source_table: Uuid::nil(),
                is_read_only: true,
                whole_until: None,
                cause: None,
            };
            (
                table,
                Progress {
                    current_at,
                    is_ordered: Some(is_ordered),
                    progress: Some(String::new()),
                    ..Progress::default()
                },
            )
        };
        let tables = [
            table(Phase::Following, 1, true, Some(10)),
            table(Phase::Following, 1, true, Some(30)),
            table(Phase::Following, 1, false, Some(5)),
            table(Phase::Following, 2, true, Some(20)),
            table(Phase::Following, 1, true, None),
        ];
        let times = Vec::from_iter(
            verdicts(&tables)
                .into_iter()
                .map(|verdict| verdict.unwrap().ok()),
        );
        assert_eq!(times, [Some(30), Some(30), Some(5), Some(20), None]);
        assert_eq!(incomplete(&tables).unwrap(), "k.t: its copy is not whole");
    }
}
