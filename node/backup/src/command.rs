//! The command lines.

use std::ffi::OsString;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command, value_parser};
use encryption::MasterKeys;
use node_env::{KeySource, RealFiles};
use node_nodetool::remote::{ProgressBar, Remote, with_connection_arguments, with_long_flags};
use node_nodetool::{Console, ReadFile};
use node_repository::{Access, Location};
use node_snapshot::Names;

use crate::backup::{self, BackupOptions};
use crate::cluster::Cluster;
use crate::heartbeat::{self, IfUnwritable};
use crate::location::Target;
use crate::restore::{self, RestoreOptions};
use crate::selection::Selection;
use crate::source::Source;
use crate::task::BackupTask;
use crate::{location, maintenance, snapshots, undo};

/// How long a restore waits for a node that is down from the start, unless `--retry-timeout` is given.
const START_SECONDS: u32 = 30;

fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .value_name(value)
        .value_parser(NonEmptyStringValueParser::new())
        .help(help)
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}

fn location() -> Arg {
    Arg::new("location")
        .value_name("LOCATION")
        .value_parser(NonEmptyStringValueParser::new())
        .help("A directory, or s3://BUCKET/PREFIX")
}

fn with_common_arguments(command: Command) -> Command {
    with_connection_arguments(command)
        .after_help("S3 credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and the region from AWS_REGION.")
        .args([
            option("only", "NAMES", "KEYSPACE or KEYSPACE.TABLE, separated by commas; default: all").value_delimiter(',').action(ArgAction::Append),
            option("except", "NAMES", "Keyspaces, tables, views or indexes to leave out, written as for --only").value_delimiter(',').action(ArgAction::Append),
            option("endpoint", "URL", "The S3 server; default: AWS_ENDPOINT_URL, or Amazon S3").global(true),
            flag("virtual-hosted", "Put the bucket before the host name of the S3 server, as Alibaba OSS and Tencent COS require").global(true),
            flag("instance-credentials", "Get S3 credentials from the cloud's instance, container or web identity service").global(true),
            option("key-file", "FILE", "The master keys of an encrypted location, one on each line; the first encrypts").global(true),
            option("key-command", "COMMAND", "A shell command that prints such keys").global(true),
            option("retry-timeout", "SECONDS", "How long to wait for a node that is down or makes no progress").value_parser(value_parser!(u32)).default_value("120"),
        ])
}

fn prune_command() -> Command {
    Command::new("prune")
        .about("Delete old backups, and the files that only they use")
        .arg(location().required(true))
        .arg(
            option("keep", "COUNT", "How many of the newest stay")
                .value_parser(value_parser!(u32).range(1..))
                .required(true),
        )
        .arg(flag(
            "despite-incomplete",
            "Also after an interrupted backup, which can still be resumed",
        ))
}

/// `backup` and `restore`.
#[must_use]
pub fn commands() -> [Command; 2] {
    let id = || {
        option(
            "id",
            "ID",
            "A backup, as `messina backup list` prints it; default: the newest",
        )
    };
    let on_location = |name, about| {
        Command::new(name)
            .about(about)
            .arg(location().required(true))
    };
    let backup = on_location("backup", "Saves a running cluster, with schema and roles")
        .subcommand_negates_reqs(true)
        .args([
            flag(
                "resume",
                "Finish the interrupted backup, which has the data of the time when it began",
            )
            .conflicts_with_all(["only", "except"]),
            flag(
                "skip-down-nodes",
                "Save the other replicas; writes that only down nodes have are left out",
            ),
        ])
        .subcommands([
            on_location("list", "Print the backups in a location"),
            on_location("verify", "Read a backup through, and check every row").arg(id()),
            prune_command(),
            on_location(
                "rekey",
                "Let the first master key alone open an encrypted location",
            )
            .arg(option(
                "retire",
                "ID",
                "A master key that no longer opens it afterwards",
            )),
        ]);
    let restore = Command::new("restore")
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
        );
    [backup, restore].map(with_common_arguments)
}

fn text<'m>(given: &'m ArgMatches, name: &str) -> Option<&'m str> {
    given.get_one::<String>(name).map(String::as_str)
}

fn number(given: &ArgMatches, name: &str) -> u32 {
    let Some(number) = given.get_one(name) else {
        unreachable!("--{name} is required or has a default")
    };
    *number
}

fn keys(given: &ArgMatches) -> Result<Option<MasterKeys>, String> {
    let (file, command) = (text(given, "key-file"), text(given, "key-command"));
    if file.is_some() && command.is_some() {
        return Err("give either --key-file or --key-command".to_owned());
    }
    let source = KeySource::of(file.map(PathBuf::from), command.map(str::to_owned));
    let keys = source.map(|source| source.read_keys(&RealFiles));
    keys.transpose().map_err(|error| error.to_string())
}

fn target(given: &ArgMatches) -> Result<Target, String> {
    Ok(Target {
        location: Location {
            url: text(given, "location").unwrap_or_default().to_owned(),
            endpoint: text(given, "endpoint").map(str::to_owned),
            is_virtual_hosted: given.get_flag("virtual-hosted"),
            region: None,
        },
        uses_instance_credentials: given.get_flag("instance-credentials"),
        keys: keys(given)?,
    })
}

/// Carries out a command line, the program first, and returns the text to print. Progress goes to `console`, and the
/// results of a command that fails all the same to `print`.
///
/// # Errors
/// For standard error.
///
/// # Cancel safety
/// Safe; a backup or restore can be resumed.
// With the box, the commands are compiled here, and not with every change to the server.
#[inline(never)]
pub fn run<'a>(
    arguments: Vec<OsString>,
    read_file: ReadFile<'a>,
    console: Console<'static>,
    print: fn(&str),
) -> Pin<Box<dyn Future<Output = Result<String, String>> + 'a>> {
    Box::pin(run_command(arguments, read_file, console, print))
}

async fn run_command(
    arguments: Vec<OsString>,
    read_file: ReadFile<'_>,
    console: Console<'static>,
    print: fn(&str),
) -> Result<String, String> {
    let parser = Command::new("messina")
        .subcommands(commands())
        .subcommand_required(true);
    let matches = match parser.try_get_matches_from(with_long_flags(arguments)) {
        Ok(matches) => matches,
        Err(error) if error.use_stderr() => return Err(error.to_string()),
        Err(help) => return Ok(help.to_string()),
    };
    let Some((command, given)) = matches.subcommand() else {
        unreachable!("a command is required")
    };
    let progress = ProgressBar::new(console);
    if let Some((command, given)) = given.subcommand() {
        let target = target(given)?;
        if command == "rekey" {
            let keys = target.keys.as_ref();
            let keys = keys.ok_or("rekey needs --key-file or --key-command")?;
            let repository = location::open(&target, Access::Write).await?;
            return maintenance::rekey(&repository, keys, text(given, "retire")).await;
        }
        let access = if command == "prune" {
            Access::Write
        } else {
            Access::Read
        };
        let repository = location::open(&target, access).await?;
        return match command {
            "list" => maintenance::list(&repository, print).await,
            "verify" => maintenance::verify(&repository, text(given, "id"), &progress).await,
            _ => {
                let prune = maintenance::prune(
                    &repository,
                    number(given, "keep") as usize,
                    given.get_flag("despite-incomplete"),
                );
                heartbeat::alone(&repository, &progress, IfUnwritable::GoOn, prune).await
            }
        };
    }
    let (contact, seconds) = (
        text(given, "host").unwrap_or_default(),
        number(given, "retry-timeout"),
    );
    let (node, target) = (Remote::new(given, read_file)?, target(given)?);
    let stores_no_plaintext = command == "restore" || target.keys.is_some();
    let cluster = Cluster::new(node, contact, progress, seconds, stores_no_plaintext);
    let list = |name| {
        given
            .get_many::<String>(name)
            .into_iter()
            .flatten()
            .cloned()
            .collect()
    };
    let selection = Selection {
        only: Names(list("only")),
        except: list("except"),
    };
    if command == "restore" {
        return run_restore(&cluster, given, &target, selection).await;
    }
    let options = BackupOptions {
        selection,
        resumes: given.get_flag("resume"),
        skips_down_nodes: given.get_flag("skip-down-nodes"),
    };
    let repository = location::open(&target, Access::Create).await?;
    let task = BackupTask::new(&cluster);
    let backup = Box::pin(backup::run(&cluster, &repository, &options, &task));
    let backup = task.run(backup);
    heartbeat::alone(&repository, &cluster.progress, IfUnwritable::Fail, backup).await
}

async fn run_restore(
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
