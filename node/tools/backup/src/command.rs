//! The command lines.

use std::ffi::OsString;
use std::path::Path;
use std::pin::Pin;

use clap::{ArgAction, ArgMatches, Command, value_parser};
use node_nodetool::remote::{ProgressBar, Remote, with_connection_arguments, with_long_flags};
use node_nodetool::{Console, ReadFile};
use node_repository::Access;
use node_snapshot::Names;

use crate::arguments::{flag, id, location, number, option, target, text};
use crate::backup::{self, BackupOptions};
use crate::cluster::Cluster;
use crate::contact::Contact;
use crate::failure::Failure;
use crate::heartbeat::{self, IfUnwritable};
use crate::selection::Selection;
use crate::task::BackupTask;
use crate::{location, maintenance, prune, restore_command, schedule_command};

fn with_common_arguments(command: Command) -> Command {
    with_connection_arguments(command)
        .after_help("For the backups of a schedule, the nodes use their own S3 credentials and keys.\nOtherwise the command takes AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.\nThe manual's reference page \"Backup commands\" has further commands and flags.")
        .args([
            option("only", "NAMES", "KEYSPACE or KEYSPACE.TABLE, separated by commas; default: all").value_delimiter(',').action(ArgAction::Append).hide(true),
            option("except", "NAMES", "Keyspaces, tables, views, indexes or functions to leave out, separated by commas").value_delimiter(',').action(ArgAction::Append),
            option("endpoint", "URL", "The S3 server; default: AWS_ENDPOINT_URL, or Amazon S3").global(true),
            option("region", "REGION", "The region of the bucket; default: that of the credentials, such as AWS_REGION").global(true),
            flag("virtual-hosted", "Put the bucket before the host name of the S3 server, as Alibaba OSS and Tencent COS require").global(true),
            flag("instance-credentials", "Get S3 credentials from the cloud's instance, container or web identity service").global(true),
            option("key-file", "FILE", "The master keys of an encrypted location, one on each line; the first encrypts").global(true),
            option("key-command", "COMMAND", "A shell command that prints such keys").global(true),
            option("retry-timeout", "SECONDS", "How long to wait for a node that is down or makes no progress").value_parser(value_parser!(u32)).default_value("120"),
        ])
}

/// `backup` and `restore`.
#[must_use]
pub fn commands() -> [Command; 2] {
    let [backup, restore] = commands_of_0_5();
    let backup = backup.subcommands(schedule_command::short_commands());
    [backup, restore]
}

fn commands_of_0_5() -> [Command; 2] {
    let [backup, restore] = commands_without_schedule();
    [backup.subcommand(schedule_command::command()), restore]
}

fn commands_without_schedule() -> [Command; 2] {
    let on_location = |name, about| {
        Command::new(name)
            .about(about)
            .arg(location().required(true))
    };
    let backup = on_location("backup", "Saves a running cluster, with schema and roles")
        .subcommand_negates_reqs(true)
        .arg_required_else_help(true)
        .override_usage("messina backup <COMMAND> [OPTIONS]")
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
            on_location(
                "list",
                "Print the backups in a location, and the times that it can restore",
            ),
            on_location("verify", "Read a backup through, and check all its data").arg(id()),
            prune::command(),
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
    let backup = backup.mut_args(|one| one.hide(true));
    let backup = backup.mut_subcommands(|one| one.hide(true));
    [backup, restore_command::command()].map(with_common_arguments)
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
) -> Pin<Box<dyn Future<Output = Result<String, Failure>> + 'a>> {
    Box::pin(run_line(arguments, read_file, console, print))
}

/// `messina backup schedule` without a further command stays a backup into a directory that has this name, and so do `set`, `now`
/// and `status` if that directory holds backups.
fn parse(
    arguments: &[OsString],
    holds_backups: fn(&str) -> bool,
) -> Result<ArgMatches, clap::Error> {
    let parse_with = |commands: [Command; 2]| {
        let parser = Command::new("messina").subcommands(commands);
        parser
            .subcommand_required(true)
            .try_get_matches_from(arguments)
    };
    if let Ok(released) = parse_with(commands_of_0_5())
        && let Some(("backup", given)) = released.subcommand()
        && text(given, "location").is_some_and(|word| is_short_name(word) && holds_backups(word))
    {
        return Ok(released);
    }
    match parse_with(commands()) {
        Err(error) if Path::new(schedule_command::NAME).is_dir() => {
            parse_with(commands_without_schedule()).map_err(|_| error)
        }
        parsed => parsed,
    }
}

fn is_short_name(word: &str) -> bool {
    schedule_command::SHORT_NAMES.contains(&word)
}

async fn run_line(
    arguments: Vec<OsString>,
    read_file: ReadFile<'_>,
    console: Console<'static>,
    print: fn(&str),
) -> Result<String, Failure> {
    let matches = match parse(&with_long_flags(arguments), location::holds_backups) {
        Ok(matches) => matches,
        Err(error) if error.use_stderr() => return Err(error.to_string().into()),
        Err(help) => return Ok(help.to_string()),
    };
    let Some((command, given)) = matches.subcommand() else {
        unreachable!("a command is required")
    };
    let progress = ProgressBar::new(console);
    let is_of_schedule = |name: &str| name == schedule_command::NAME || is_short_name(name);
    if let Some(schedule) = given.subcommand().filter(|(name, _)| is_of_schedule(name)) {
        let (node, contact) = (
            Remote::new(given, read_file)?,
            text(given, "host").unwrap_or_default(),
        );
        let cluster = Cluster::new(
            &node,
            contact,
            progress,
            number(given, "retry-timeout"),
            true,
        );
        return schedule_command::run(&cluster, given, schedule, print).await;
    }
    if command == "restore" {
        let (node, contact) = (
            Remote::new(given, read_file)?,
            text(given, "host").unwrap_or_default(),
        );
        let seconds = number(given, "retry-timeout");
        let cluster = Cluster::new(&node, contact, progress, seconds, true);
        let running = restore_command::run_with(&cluster, given, true, selection_of(given));
        let escape = |text: String| cluster.user_texts.escape(&text);
        let mut outcome = Box::pin(running).await.map_err(escape)?;
        outcome.summary = escape(outcome.summary);
        return outcome.conclude(print);
    }
    Ok(run_backup(given, read_file, progress, print).await?)
}

/// Carries out the arguments of `messina restore` without files or sockets, for the simulator. The nodes must be able to read
/// the location, and `--replace` needs `--yes`. A partial restore is no error, and says so in its last line.
///
/// # Errors
/// As [`run`].
///
/// # Cancel safety
/// Safe; a restore can be resumed.
pub fn restore_through<'a>(
    contact: &'a dyn Contact,
    arguments: &'a [&'a str],
    console: Console<'static>,
) -> Pin<Box<dyn Future<Output = Result<String, String>> + 'a>> {
    Box::pin(async move {
        let parser = with_common_arguments(restore_command::command()).no_binary_name(true);
        let given = parser.try_get_matches_from(arguments.iter().copied());
        let given = given.map_err(|error| error.to_string())?;
        let (progress, seconds) = (ProgressBar::new(console), number(&given, "retry-timeout"));
        let host = text(&given, "host").unwrap_or_default();
        let cluster = Cluster::new(contact, host, progress, seconds, true);
        let running = restore_command::run_with(&cluster, &given, false, selection_of(&given));
        Ok(running.await?.into_text())
    })
}

fn selection_of(given: &ArgMatches) -> Selection {
    let list = |name: &str| {
        let values = given.get_many::<String>(name);
        Vec::from_iter(values.into_iter().flatten().cloned())
    };
    Selection {
        only: Names(list("only")),
        except: list("except"),
    }
}

/// Any word is a valid location, so `messina backup run` takes a backup, which its user hardly expects.
fn warn_of_mistaken_command(cluster: &Cluster<'_>, location: &str) {
    let is_word = !location.is_empty() && location.chars().all(|c| matches!(c, 'a'..='z' | '-'));
    if is_short_name(location) {
        cluster.warn(&format!(
            "./{location} holds backups, so this saves one there; for the command `{location}`, run it in another directory"
        ));
    } else if is_word && !Path::new(location).is_dir() {
        cluster.warn(&format!(
            "`{location}` is not a command, so this saves a backup in the new directory ./{location}; \
             `messina backup --help` lists the commands"
        ));
    }
}

async fn run_backup(
    given: &ArgMatches,
    read_file: ReadFile<'_>,
    progress: ProgressBar,
    print: fn(&str),
) -> Result<String, String> {
    if let Some((command, given)) = given.subcommand() {
        let target = target(given)?;
        if command == "rekey" {
            let keys = target.keys.as_ref();
            let keys = keys.ok_or("rekey needs --key-file or --key-command")?;
            let repository = location::open(&target, Access::Write).await?;
            return maintenance::rekey(&repository, keys, text(given, "retire")).await;
        }
        if command == "prune" {
            return prune::run(given, &target, &progress).await;
        }
        let repository = location::open(&target, Access::Read).await?;
        return match command {
            "list" => maintenance::list(&repository, print).await,
            _ => maintenance::verify(&repository, text(given, "id"), &progress).await,
        };
    }
    let (contact, seconds) = (
        text(given, "host").unwrap_or_default(),
        number(given, "retry-timeout"),
    );
    let (node, selection) = (Remote::new(given, read_file)?, selection_of(given));
    let target = target(given)?;
    let cluster = Cluster::new(&node, contact, progress, seconds, target.keys.is_some());
    let options = BackupOptions {
        selection,
        resumes: given.get_flag("resume"),
        skips_down_nodes: given.get_flag("skip-down-nodes"),
    };
    warn_of_mistaken_command(&cluster, &target.location.url);
    let repository = location::open(&target, Access::Create).await?;
    let task = BackupTask::new(&cluster);
    let backup = Box::pin(backup::run(&cluster, &repository, &options, &task));
    let backup = task.run(backup);
    let saved = heartbeat::alone(&repository, &cluster.progress, IfUnwritable::Fail, backup).await;
    let escape = |text: String| cluster.user_texts.escape(&text);
    saved.map(escape).map_err(escape)
}

#[cfg(test)]
mod tests;
