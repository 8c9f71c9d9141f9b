//! The command line of `messina restore`.

use std::io::IsTerminal as _;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use node_archive::{LATEST, timelines};
use node_backup_format::BackupId;
use node_backup_format::restore::Wanted;
use node_repository::{Access, Location};
use node_snapshot::{Description, LiveTables};

use crate::arguments::{flag, id, number, option, target_at, text};
use crate::cluster::Cluster;
use crate::dispatch::NodeLocation;
use crate::failure::Outcome;
use crate::latest::Latest;
use crate::location::Target;
use crate::missing_rows::{self, MissingRowsOptions};
use crate::newest_backup::{Chosen, choose_backup};
use crate::restore::{self, Confirm, RestoreOptions};
use crate::restore_choice::{self, Choice, Purpose, Undone};
use crate::restore_request::{Request, State, is_names};
use crate::selection::Selection;
use crate::source::Source;
use crate::undo::Records;
use crate::{listing, location, snapshots};

/// How long a restore waits for a node that is down from the start, unless `--retry-timeout` is given.
const START_SECONDS: u32 = 30;

const NO_SCHEDULE: &str = "This cluster has no backup schedule, because a restore brings none. If it replaces the cluster that took \
                           the backup, set that schedule again with `messina backup set LOCATION --take-over` and its flags.";

const NO_LOCATION: &str = "the cluster has no backup schedule, so name a location with --from, or a snapshot with --at TAG; \
                           `messina backup status` lists the snapshots, and each DROP and TRUNCATE";

/// The source, what `--at latest` stands for, and the statement that is undone.
type Opened = (Source, Option<Latest>, Option<Undone>);

pub(crate) fn command() -> Command {
    Command::new("restore")
        .about("Brings back tables, from a snapshot, a backup or the archived writes")
        .arg_required_else_help(true)
        .args([
            Arg::new("name")
                .value_name("NAME")
                .value_parser(NonEmptyStringValueParser::new())
                .help("KEYSPACE or KEYSPACE.TABLE, or several with commas; default: all"),
            option(
                "at",
                "TIME|ID|TAG",
                "`latest`, a time such as 2027-03-01T14:04:00Z, or a backup or snapshot of `messina backup status`; default: the last state that has the data",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            option(
                "from",
                "LOCATION",
                "A directory, or s3://BUCKET/PREFIX; default: the location of the schedule",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            id().conflicts_with_all(["snapshot", "undo"]).hide(true),
            option(
                "snapshot",
                "TAG",
                "Load the snapshots with this tag from the nodes",
            )
            .hide(true),
            option(
                "undo",
                "NAME",
                "Undo the last DROP or TRUNCATE of KEYSPACE or KEYSPACE.TABLE",
            )
            .conflicts_with_all(["name", "only", "snapshot"])
            .hide(true),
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
            flag("yes", "Do not ask for a confirmation"),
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
                "Restore roles, permissions and service levels despite NAME, --as or --replace",
            )
            .conflicts_with_all(["snapshot", "undo"]),
            flag(
                "no-roles",
                "Restore no roles, permissions or service levels",
            )
            .conflicts_with("roles"),
        ])
        .args(missing_rows::arguments())
        .mut_args(|flag| {
            let rare = ["merge", "no-snapshot", "unencrypted", "roles", "no-roles"];
            let is_hidden = flag.is_hide_set() || rare.contains(&flag.get_id().as_str());
            flag.hide(is_hidden)
        })
}

fn ask(cluster: &Cluster<'_>, question: &str) -> Result<(), String> {
    let (input, mut answer) = (std::io::stdin(), String::new());
    if !input.is_terminal() {
        return Err(format!(
            "{question}\n--replace needs a confirmation, and so do --missing-rows and undoing an old TRUNCATE; run it in a terminal, or add --yes"
        ));
    }
    let prompt = format!("{question} Type `yes` to go on.");
    cluster.progress.note(&prompt);
    let read = input.read_line(&mut answer);
    if read.is_ok() && answer.trim().eq_ignore_ascii_case("yes") {
        Ok(())
    } else {
        Err("the restore was not confirmed".to_owned())
    }
}

fn assume_yes(_: &Cluster<'_>, _: &str) -> Result<(), String> {
    Ok(())
}

fn confirmation(given: &ArgMatches, state: &State<'_>) -> Result<Confirm, String> {
    if !given.get_flag("yes") {
        Ok(ask)
    } else if given.get_flag("replace") || given.get_flag("missing-rows") || *state == State::Last {
        Ok(assume_yes)
    } else {
        Err("--yes confirms --replace or --missing-rows, and needs one of them".to_owned())
    }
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

async fn ask_nodes(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    location: NodeLocation,
    mut wanted: Wanted,
    selection: &Selection,
) -> Result<(Source, Option<Latest>), String> {
    let (latest, losses) = if wanted.is_last || wanted.at == Some(LATEST) {
        wanted.at = Some(LATEST);
        Latest::resolve(cluster, &location, &mut wanted, text(given, "as")).await?
    } else {
        (None, Vec::new())
    };
    let mut source = Source::of_nodes(cluster, location, wanted, selection).await?;
    for loss in losses {
        source.add_loss(&loss);
    }
    Ok((source, latest))
}

/// The command reads a backup of format 1 itself. For format 2 it needs no access, and `is_local` says whether it tries.
async fn open_backup(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    (target, is_local): (&Target, bool),
    state: &State<'_>,
    selection: &Selection,
) -> Result<(Source, Option<Latest>), String> {
    let (id, at) = match *state {
        State::Saved(id, at) => (id, at),
        State::Last => (None, None),
        State::Undo | State::Snapshot(..) => unreachable!("a snapshot has no location"),
    };
    let mut place = target.location.clone();
    let mut wanted = Wanted {
        backup: id.and_then(BackupId::parse),
        is_named: id.is_some(),
        at,
        only: selection.only.clone(),
        except: selection.except.clone(),
        allows_missing_writes: given.get_flag("allow-missing-writes"),
        is_last: *state == State::Last,
        live: LiveTables::default(),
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
                            if let Some(id) = id.as_ref().filter(|_| wanted.is_last)
                                && !timelines(&repository.objects).await?.is_empty()
                            {
                                return Err(format!(
                                    "the location has the backup {id} of `messina backup`, and also archived writes, which may be later; give --at latest or --at {id}"
                                ));
                            }
                            let source =
                                Source::backup(cluster, repository, id.as_deref(), selection);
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
    let reading = ask_nodes(cluster, given, of_nodes, wanted, selection);
    let why = match reading.await {
        Ok(opened) => return Ok(opened),
        Err(why) => why,
    };
    let Some(own) = own_error else {
        return Err(why);
    };
    Err(if location::is_only_for_nodes(target, &own).await {
        why
    } else if text(given, "from").is_some() {
        // The manual gives the location and its credentials only to the nodes, so their error is the one that matters.
        format!(
            "{why}\nOnly if you have saved the backup with `messina backup LOCATION`, the command must read it itself, and cannot: {own}"
        )
    } else {
        format!("{own}\nIn case it has scheduled backups, the cluster was asked too: {why}")
    })
}

/// Finds the source among the cluster's snapshots and the backups of its schedule.
async fn open_own(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    live: &Description,
    state: &State<'_>,
    selection: &mut Selection,
) -> Result<Opened, String> {
    let rename = text(given, "as");
    match state {
        State::Snapshot(tag, why_no_time) => {
            let found = snapshots::by_tag(cluster, &live.members, tag, &selection.only).await;
            let found = found.map_err(|why| match why_no_time {
                Some(other) if tag.contains(':') => {
                    format!("{other}\nIf a snapshot is meant: {why}")
                }
                Some(other) => format!("{why}\nIf a time is meant: {other}"),
                None => why,
            })?;
            return Ok((
                Source::snapshot(cluster, found, selection).await?,
                None,
                None,
            ));
        }
        State::Undo => {
            let records = Records::read(cluster, live, &selection.only).await?;
            let (statement, found) = records.undo(cluster, live, &selection.only, rename).await?;
            let undone = Undone {
                statement,
                is_old: false,
            };
            let source = Source::snapshot(cluster, found, selection).await?;
            return Ok((source, None, Some(undone)));
        }
        State::Last | State::Saved(..) => {}
    }
    let own = cluster.schedule().await?.as_ref().map(listing::location_of);
    let purpose = Purpose {
        rename,
        replaces: given.get_flag("replace"),
        merges: given.get_flag("merge") || given.get_flag("missing-rows"),
    };
    let mut before = None;
    if *state == State::Last {
        let choosing =
            restore_choice::last_with_data(cluster, live, own.as_ref(), selection, &purpose);
        match choosing.await? {
            Choice::Snapshot(undone, source) => return Ok((*source, None, Some(undone))),
            Choice::Before(loss, id, at) => before = Some((loss, id.map(String::from), at)),
            Choice::Latest => {}
        }
    }
    let target = Target {
        location: own.ok_or(NO_LOCATION)?.place,
        uses_instance_credentials: false,
        keys: None,
    };
    let earlier = before
        .as_ref()
        .map(|(_, id, at)| State::Saved(id.as_deref(), *at));
    let state = earlier.as_ref().unwrap_or(state);
    let (mut source, latest) =
        open_backup(cluster, given, (&target, false), state, selection).await?;
    match &before {
        Some((loss, None, _)) => restore_choice::check_is_before(&source, loss)?,
        Some((_, Some(id), _)) => source.add_loss(&format!(
            "writes were not archived, so those after backup {id} are missing"
        )),
        None => {}
    }
    let undone = before.map(|(loss, _, _)| Undone {
        statement: loss.statement,
        is_old: loss.is_old,
    });
    Ok((source, latest, undone))
}

/// Opens the location that the command line names, unless the cluster can choose better.
async fn open_named(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    (request, is_local): (&Request<'_>, bool),
    selection: &Selection,
) -> Result<Option<Opened>, String> {
    let target = target_at(given, request.location.unwrap_or_default())?;
    let Some(url) = request.location else {
        if target.keys.is_some() {
            return Err("--key-file and --key-command need a location; the nodes decrypt their own snapshots and backups".to_owned());
        }
        let is_of_s3 = target.uses_instance_credentials || target.location != Location::default();
        if is_of_s3 && !matches!(request.state, State::Undo | State::Snapshot(_, None)) {
            return Err("the flags for S3 need --from; without it, the nodes use the settings of the schedule".to_owned());
        }
        return Ok(None);
    };
    if text(given, "from").is_none() && selection.only.0.is_empty() && is_names(url) {
        cluster.progress.note(&format!(
            "taking `{url}` for the directory ./{url}; for a keyspace or table of this name, write `--only {url}` instead"
        ));
    }
    // Only this cluster knows when it has dropped a table of its own location.
    if is_local
        && request.state == State::Last
        && target.keys.is_none()
        && !selection.only.0.is_empty()
    {
        let own = cluster.schedule().await?.as_ref().map(listing::location_of);
        let is_it = |own: NodeLocation| {
            own.place.name() == target.location.name()
                && own.place.endpoint == target.location.endpoint
        };
        if own.is_some_and(is_it) {
            return Ok(None);
        }
    }
    let opening = open_backup(
        cluster,
        given,
        (&target, is_local),
        &request.state,
        selection,
    );
    let (source, latest) = opening.await?;
    Ok(Some((source, latest, None)))
}

/// Unless it `is_local`, this process does not touch the location, and the command line must name a location or a snapshot.
pub(crate) async fn run_with(
    cluster: &Cluster<'_>,
    given: &ArgMatches,
    is_local: bool,
    mut selection: Selection,
) -> Result<Outcome, String> {
    let partitions = missing_rows::partitions(given)?;
    let request = Request::read(given, |path| is_local && location::holds_backups(path))?;
    let confirm = confirmation(given, &request.state)?;
    let rename = text(given, "as");
    selection.only.0.extend(request.names.iter().cloned());
    let named = Box::pin(open_named(cluster, given, (&request, is_local), &selection)).await?;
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
    let (source, latest, undone) = match named {
        Some(opened) => opened,
        None => {
            Box::pin(open_own(
                cluster,
                given,
                &live,
                &request.state,
                &mut selection,
            ))
            .await?
        }
    };
    cluster.user_texts.add_catalog(&source.catalog);
    // Release 0.5 has loaded a snapshot of some tablets as a success.
    let is_partial = source.is_partial
        && !given.get_flag("dry-run")
        && !matches!(request.state, State::Undo | State::Snapshot(_, None));
    let outcome = |summary| Outcome {
        summary,
        is_partial,
    };
    if given.get_flag("missing-rows") {
        cluster
            .progress
            .note(&format!("comparing with {}", source.name));
        let options = MissingRowsOptions {
            partitions,
            confirm,
            is_dry_run: given.get_flag("dry-run"),
            is_default_state: request.state == State::Last,
            import_bytes,
            began: live.now,
        };
        return Box::pin(missing_rows::run(cluster, source, &options))
            .await
            .map(outcome);
    }
    let is_of_location = matches!(request.state, State::Last | State::Saved(..));
    let is_whole = is_of_location && selection.only.0.is_empty() && rename.is_none();
    // A replacement goes into a live cluster, whose dropped roles must not come back unasked.
    let omits_roles = given.get_flag("no-roles") || given.get_flag("replace");
    let is_copy = rename.is_some() && !given.get_flag("merge") && !given.get_flag("replace");
    let is_old = undone.as_ref().is_some_and(|one| one.is_old);
    let options = RestoreOptions {
        restores_roles: given.get_flag("roles") || is_whole && !omits_roles,
        grants_on_created: !given.get_flag("no-roles"),
        merges: given.get_flag("merge"),
        replaces: given.get_flag("replace").then_some(confirm),
        confirms_merge: (is_old && !given.get_flag("merge")).then_some(confirm),
        undoes: undone.map(|one| one.statement),
        removes_ttls: is_copy && !request.is_released(given),
        is_default_state: request.state == State::Last,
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
        return Ok(outcome(format!("{summary}\n{NO_SCHEDULE}")));
    }
    Ok(outcome(summary))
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
