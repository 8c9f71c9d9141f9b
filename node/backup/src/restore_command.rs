//! The command line of `messina restore`.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgGroup, ArgMatches, Command};
use node_repository::Access;

use crate::arguments::{flag, id, location, number, option, text};
use crate::cluster::Cluster;
use crate::location::Target;
use crate::restore::{self, RestoreOptions};
use crate::selection::Selection;
use crate::source::Source;
use crate::{location, snapshots, undo};

/// How long a restore waits for a node that is down from the start, unless `--retry-timeout` is given.
const START_SECONDS: u32 = 30;

pub(crate) fn command() -> Command {
    Command::new("restore")
        .about("Loads a backup or a snapshot into a running cluster, or undoes a DROP or TRUNCATE")
        .args([
            location(),
            id().conflicts_with_all(["snapshot", "undo"]),
            option(
                "snapshot",
                "TAG",
                "Load the snapshots with this tag from the nodes",
            ),
            option(
                "undo",
                "NAME",
                "Undo the last DROP or TRUNCATE of KEYSPACE or KEYSPACE.TABLE",
            )
            .conflicts_with("only"),
            option(
                "as",
                "NAME",
                "Another KEYSPACE for one keyspace, or KEYSPACE.TABLE for one table",
            ),
            option(
                "replication",
                "MAP",
                "For the keyspaces that are created, as in CREATE KEYSPACE; default: as saved",
            ),
            flag(
                "merge",
                "Also load into tables that have data; the newer write or deletion wins",
            ),
            flag(
                "no-snapshot",
                "Take no snapshot of the tables with data that the rows are merged into",
            ),
            flag(
                "skip-down-nodes",
                "Do not wait for nodes that are down, but go on without them at once",
            ),
            flag(
                "dry-run",
                "Check and print what would be done, and change nothing",
            ),
            flag(
                "roles",
                "Restore roles, permissions and service levels despite --only or --as",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            flag(
                "no-roles",
                "Restore no roles, permissions or service levels",
            )
            .conflicts_with("roles"),
        ])
        .group(
            ArgGroup::new("source")
                .args(["location", "snapshot", "undo"])
                .required(true),
        )
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    target: &Target,
    mut selection: Selection,
) -> Result<String, String> {
    let (undo, rename) = (text(given, "undo"), text(given, "as"));
    selection.only.0.extend(undo.map(str::to_owned));
    let backup = match text(given, "location") {
        Some(_) => {
            let repository = location::open(target, Access::Read).await?;
            Some(Source::backup(repository, text(given, "id"), &selection).await?)
        }
        None if target.keys.is_some() => {
            return Err("--key-file and --key-command need a location; the nodes decrypt their own snapshots".to_owned());
        }
        None => None,
    };
    let live = cluster.describe(&selection.only).await?;
    if given.get_flag("skip-down-nodes") {
        cluster.give_up_down(&live.members);
    }
    let seconds = match given.value_source("retry-timeout") {
        Some(ValueSource::CommandLine) => number(given, "retry-timeout"),
        Some(_) | None => START_SECONDS,
    };
    let import_bytes =
        restore::import_limit(cluster, &live.members, Duration::from_secs(seconds.into())).await?;
    let mut heading = None;
    let source = match (backup, text(given, "snapshot")) {
        (Some(source), _) => source,
        (None, Some(tag)) => {
            let found = snapshots::by_tag(cluster, &live.members, tag, &selection.only).await?;
            Source::snapshot(found, &selection)?
        }
        (None, None) => {
            let (statement, found) = undo::find(cluster, &live, &selection.only, rename).await?;
            heading = Some(statement);
            Source::snapshot(found, &selection)?
        }
    };
    let is_whole = given.contains_id("location") && selection.only.0.is_empty() && rename.is_none();
    let options = RestoreOptions {
        restores_roles: given.get_flag("roles") || is_whole && !given.get_flag("no-roles"),
        grants_on_created: !given.get_flag("no-roles"),
        merges: given.get_flag("merge"),
        undoes: heading,
        takes_snapshot: !given.get_flag("no-snapshot"),
        is_dry_run: given.get_flag("dry-run"),
        replication: text(given, "replication"),
        rename,
        import_bytes,
    };
    restore::run(cluster, source, &options).await
}
