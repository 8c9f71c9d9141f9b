//! The command line of `messina restore`.

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgGroup, ArgMatches, Command};
use node_archive::LATEST;
use node_backup_format::BackupId;
use node_backup_format::restore::{Wanted, parse_time};
use node_repository::Access;

use crate::arguments::{flag, id, location, number, option, text};
use crate::cluster::Cluster;
use crate::dispatch::NodeLocation;
use crate::latest::Latest;
use crate::location::Target;
use crate::newest_backup::{Chosen, choose_backup};
use crate::restore::{self, Confirm, RestoreOptions};
use crate::selection::Selection;
use crate::source::Source;
use crate::{location, snapshots, undo};

/// How long a restore waits for a node that is down from the start, unless `--retry-timeout` is given.
const START_SECONDS: u32 = 30;

const NO_SCHEDULE: &str = "This cluster has no backup schedule, because a restore brings none. If it replaces the cluster that took \
                           the backup, set that schedule again with `messina backup schedule set LOCATION --take-over` and its flags.";

pub(crate) fn command() -> Command {
    Command::new("restore")
        .about("Loads a backup, the state at a time or a snapshot into a running cluster, or undoes a DROP or TRUNCATE")
        .args([
            location(),
            id().conflicts_with_all(["snapshot", "undo"]),
            option(
                "at",
                "TIME",
                "The state at this time, from the archived writes: `latest`, or a time with a zone, as in 2027-03-01T14:04:00Z",
            )
            .conflicts_with_all(["snapshot", "undo"]),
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
                "replace",
                "Discard the rows of tables that have data, and keep a snapshot of them",
            )
            .conflicts_with_all(["merge", "no-snapshot", "undo"]),
            flag("yes", "Do not ask before --replace"),
            flag(
                "no-snapshot",
                "Take no snapshot of the tables with data that the rows are merged into",
            ),
            flag(
                "skip-down-nodes",
                "Do not wait for nodes that are down, but go on without them at once",
            ),
            flag(
                "allow-missing-writes",
                "Go on although the location may lack even QUORUM writes of the tables that a refusal has named",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            flag(
                "unencrypted",
                "Let nodes that have a key read a location that is not encrypted",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            flag(
                "dry-run",
                "Check and print what would be done, and change nothing",
            ),
            flag(
                "roles",
                "Restore roles, permissions and service levels despite --only, --as or --replace",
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

fn ask(cluster: &Cluster<'_>, question: &str) -> Result<(), String> {
    let (input, mut answer) = (std::io::stdin(), String::new());
    if !input.is_terminal() {
        return Err(
            "--replace needs a confirmation; run it in a terminal, or add --yes".to_owned(),
        );
    }
    let prompt = format!("{question} Type `yes` to go on.");
    cluster.progress.note(&prompt);
    let read = input.read_line(&mut answer);
    if read.is_ok() && answer.trim().eq_ignore_ascii_case("yes") {
        Ok(())
    } else {
        Err("the replacement was not confirmed".to_owned())
    }
}

fn assume_yes(_: &Cluster<'_>, _: &str) -> Result<(), String> {
    Ok(())
}

fn parse_at(text: &str) -> Result<i64, String> {
    if text.trim().eq_ignore_ascii_case("latest") {
        return Ok(LATEST);
    }
    parse_time(text).map_err(|why| format!("{why}; `--at latest` takes the last restorable time"))
}

/// Quotes a word for a shell if it needs that.
fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// The flags with which a printed command reaches the same cluster. They have no credentials.
fn address_flags(given: &ArgMatches) -> String {
    let Some(port) = given.get_one::<u16>("port") else {
        unreachable!("the port has a default")
    };
    let host = shell_word(text(given, "host").unwrap_or_default());
    format!("--host {host} --port {port}")
}

/// The command reads a backup of format 1 itself. For format 2 it needs no access, and `is_local` says whether it tries.
async fn open_backup(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    (target, is_local): (&Target, bool),
    selection: &Selection,
) -> Result<(Source, Option<Latest>), String> {
    let (id, mut place) = (text(given, "id"), target.location.clone());
    let mut wanted = Wanted {
        backup: id.and_then(BackupId::parse),
        is_named: id.is_some(),
        at: text(given, "at").map(parse_at).transpose()?,
        only: selection.only.clone(),
        except: selection.except.clone(),
        allows_missing_writes: given.get_flag("allow-missing-writes"),
    };
    let is_unencrypted = given.get_flag("unencrypted");
    if is_unencrypted && target.keys.is_some() {
        return Err("give either --unencrypted or a key".to_owned());
    }
    let is_valid = id.is_none() || wanted.backup.is_some();
    // A key that is given is checked, and a relative path is one of this machine.
    let must_open = target.keys.is_some() || place.check().is_err();
    let mut own_error = None;
    if is_local && (must_open || wanted.at.is_none()) {
        match location::try_open(target, Access::Read).await {
            Ok(repository) => {
                if wanted.at.is_none() {
                    let asked = (selection, text(given, "as").is_some());
                    let chosen = Box::pin(choose_backup(cluster, &repository, id, asked)).await?;
                    match chosen {
                        Chosen::Scheduled(id) => wanted.backup = Some(id),
                        Chosen::OfCommand(id) => {
                            let source = Source::backup(repository, id.as_deref(), selection);
                            return Ok((source.await?, None));
                        }
                    }
                }
                if let Some(path) = &repository.resolved {
                    place.url = path.to_string_lossy().into_owned();
                }
            }
            Err(error) if must_open || !is_valid => return Err(error.message),
            Err(error) => own_error = Some(error),
        }
    }
    if !is_valid {
        return Err("there is no such backup; see `messina backup list`".to_owned());
    }
    place.check()?;
    let of_nodes = NodeLocation {
        place,
        is_unencrypted,
    };
    let mut latest = None;
    if wanted.at == Some(LATEST) {
        let found = Latest::find_time(cluster, &of_nodes, &wanted, text(given, "as")).await?;
        wanted.at = Some(found.time);
        latest = Some(found);
    }
    let why = match Source::of_nodes(cluster, of_nodes, wanted, selection).await {
        Ok(source) => return Ok((source, latest)),
        Err(why) => why,
    };
    match own_error {
        Some(own) if !location::is_only_for_nodes(target, &own).await => Err(format!(
            "{own}\nIn case it has scheduled backups, the cluster was asked too: {why}"
        )),
        Some(_) | None => Err(why),
    }
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    target: &Target,
    selection: Selection,
) -> Result<String, String> {
    run_with(cluster, given, (target, true), selection).await
}

/// Unless it `is_local`, this process does not touch the location.
pub(crate) async fn run_with(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    (target, is_local): (&Target, bool),
    mut selection: Selection,
) -> Result<String, String> {
    let confirm: Confirm = match (given.get_flag("replace"), given.get_flag("yes")) {
        (false, true) => return Err("--yes confirms --replace, and needs it".to_owned()),
        (true, true) => assume_yes,
        (_, false) => ask,
    };
    let (undo, rename) = (text(given, "undo"), text(given, "as"));
    selection.only.0.extend(undo.map(str::to_owned));
    let (backup, latest) = match text(given, "location") {
        Some(_) => {
            let opening = open_backup(cluster, given, (target, is_local), &selection);
            let (source, latest) = Box::pin(opening).await?;
            (Some(source), latest)
        }
        None if target.keys.is_some() => {
            return Err("--key-file and --key-command need a location; the nodes decrypt their own snapshots".to_owned());
        }
        None => (None, None),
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
    // A replacement goes into a live cluster, whose dropped roles must not come back unasked.
    let omits_roles = given.get_flag("no-roles") || given.get_flag("replace");
    let options = RestoreOptions {
        restores_roles: given.get_flag("roles") || is_whole && !omits_roles,
        grants_on_created: !given.get_flag("no-roles"),
        merges: given.get_flag("merge"),
        replaces: given.get_flag("replace").then_some(confirm),
        undoes: heading,
        takes_snapshot: !given.get_flag("no-snapshot"),
        is_dry_run: given.get_flag("dry-run"),
        replication: text(given, "replication"),
        rename,
        import_bytes,
        latest,
        address_flags: address_flags(given),
    };
    let may_replace_cluster = is_whole && !options.is_dry_run && source.scheduled_part().is_some();
    let summary = restore::run(cluster, source, &options).await?;
    // Only a local command has the REST API, which shows the schedule.
    if may_replace_cluster && is_local && matches!(cluster.schedule().await, Ok(None)) {
        return Ok(format!("{summary}\n{NO_SCHEDULE}"));
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_quoted_only_if_a_shell_would_change_it() {
        assert_eq!(
            ["db-1.example.com", "::1", "[::1]", "a'b c"].map(shell_word),
            ["db-1.example.com", "::1", "'[::1]'", r"'a'\''b c'"]
        );
    }
}
