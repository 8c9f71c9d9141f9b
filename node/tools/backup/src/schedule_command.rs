//! The command lines for the schedule: `messina backup set`, `now` and `status`, and those of `messina backup schedule`.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, value_parser};
use node_nodetool::remote::{BackupScheduleRequest, BackupSettings};

use crate::arguments::{flag, location, option, text};
use crate::cluster::{Cluster, down};
use crate::failure::Failure;
use crate::{schedule_run, schedule_status, set_command, status};

pub(crate) const NAME: &str = "schedule";

/// The commands directly below `messina backup`. In release 0.5, each of these words named a directory.
pub(crate) const SHORT_NAMES: [&str; 3] = ["set", "now", "status"];

/// The flags of `messina backup` that mean nothing to a schedule, and why.
const REFUSED: [(&[&str], &str); 3] = [
    (
        &["key-file", "key-command"],
        "the nodes encrypt with the keys of their option backup_encryption_key_file",
    ),
    (
        &["instance-credentials"],
        "the nodes have the option backup_instance_credentials",
    ),
    (
        &["only", "except", "resume", "skip-down-nodes"],
        "a scheduled backup has all tables, and goes on by itself after a failure",
    ),
];

fn replace_command() -> Command {
    Command::new("set")
        .about(
            "Check that all nodes can write to a location, and set or replace the whole schedule",
        )
        .args([
            location().required(true).help(
                "s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes share",
            ),
            option(
                "interval",
                "DURATION",
                "The time between backups, such as 12h; default: 1d",
            ),
            option(
                "keep",
                "COUNT",
                "How many backups stay; N stands for N intervals, so extra backups shorten nothing; default: all, or those of --keep-for",
            )
            .value_parser(value_parser!(u32).range(1..)),
            option(
                "keep-for",
                "DURATION",
                "For how long backups stay, such as 30d",
            ),
            option(
                "verify-interval",
                "DURATION",
                "The time between verifications, or 0 for none; default: 7d",
            ),
            flag(
                "point-in-time",
                "Also archive all writes, so that any time since the oldest backup can be restored",
            ),
            flag(
                "take-over",
                "Use the location although another cluster or schedule has used it",
            ),
            flag(
                "no-check",
                "Set the schedule although nodes cannot use the location now, or the cluster that takes it over has no tables",
            ),
        ])
}

fn run_command(name: &'static str) -> Command {
    Command::new(name)
        .about("Take a backup now, and follow it; exit with 1 if it fails, and with 2 if it has a warning")
        .arg(flag("no-wait", "Return before the backup begins"))
}

pub(crate) fn short_commands() -> [Command; 3] {
    let status = Command::new("status")
        .about("Print the schedule, and list the backups, snapshots, DROPs and TRUNCATEs")
        .arg(
            Arg::new("name")
                .value_name("NAME")
                .help("KEYSPACE or KEYSPACE.TABLE; default: all"),
        );
    // A command's own flag takes the place of a global one, so these keep the help from offering what `check_flags` refuses.
    let values = |names: [&'static str; 2]| names.map(|name| option(name, "VALUE", "").hide(true));
    let of_location = |command: Command| {
        command
            .args(values(["endpoint", "region"]))
            .arg(flag("virtual-hosted", "").hide(true))
    };
    let (now, status) = (of_location(run_command("now")), of_location(status));
    [set_command::command(), now, status].map(|command| {
        command
            .args(values(["key-file", "key-command"]))
            .arg(flag("instance-credentials", "").hide(true))
    })
}

pub(crate) fn command() -> Command {
    Command::new(NAME)
        .hide(true)
        .about("Let the nodes take backups by themselves")
        .after_help("The nodes use their own S3 credentials and keys. For a backup into a directory of this name, write ./schedule.")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands([
            replace_command(),
            Command::new("show").about("Print the schedule, its running job, and how the last ones have ended"),
            run_command("run"),
            Command::new("pause").about("Let no further job begin; writes are still archived"),
            Command::new("resume")
                .about("End a pause")
                .arg(flag("take-over", "Also end a suspension, if no other cluster uses the location")),
            Command::new("clear").about("Remove the schedule; the backups stay"),
        ])
}

/// `backup` has the flags of that command, and the global ones from anywhere on the line.
fn check_flags(backup: &ArgMatches, is_setting: bool) -> Result<(), String> {
    let of_location: (&[&str], &str) = (
        &["endpoint", "region", "virtual-hosted"],
        "only `set` takes a location",
    );
    let refused = REFUSED
        .into_iter()
        .chain((!is_setting).then_some(of_location));
    for (names, why) in refused {
        for name in names {
            if backup.value_source(name) == Some(ValueSource::CommandLine) {
                return Err(format!("--{name} does not apply here: {why}"));
            }
        }
    }
    Ok(())
}

fn settings(given: &ArgMatches) -> BackupSettings {
    let owned = |name: &str| text(given, name).map(str::to_owned);
    BackupSettings {
        location: owned("location").unwrap_or_default(),
        endpoint: owned("endpoint"),
        virtual_hosted: given.get_flag("virtual-hosted"),
        region: owned("region"),
        interval: owned("interval"),
        keep: given.get_one::<u32>("keep").copied(),
        keep_for: owned("keep-for"),
        verify_interval: owned("verify-interval"),
        archive_writes: given.get_flag("point-in-time"),
        take_over: given.get_flag("take-over"),
        no_check: given.get_flag("no-check"),
    }
}

/// Replaces the whole schedule, and describes the new one.
async fn set(cluster: &Cluster<'_>, settings: BackupSettings) -> Result<String, String> {
    let before = cluster.schedule().await?;
    if !settings.no_check {
        for address in down(&cluster.catch_up().await?) {
            cluster.warn(&format!(
                "node {address} is down, so it is not known whether it can use the location"
            ));
        }
    }
    let stops_archiving =
        !settings.archive_writes && before.is_some_and(|before| before.timeline.is_some());
    let request = BackupScheduleRequest::Set(Box::new(settings));
    cluster.change_schedule(&request).await?;
    if stops_archiving {
        cluster.warn("writes are no longer archived; to archive them again, repeat the command with --point-in-time");
    }
    cluster.catch_up().await?;
    Ok(schedule_status::describe(
        cluster.schedule().await?.as_ref(),
    ))
}

/// `backup` is the matches of that command, and `command` is `schedule` or one of [`SHORT_NAMES`].
pub(crate) async fn run(
    cluster: &Cluster<'_>,
    backup: &ArgMatches,
    (command, given): (&str, &ArgMatches),
    print: fn(&str),
) -> Result<String, Failure> {
    let is_short = command != NAME;
    let (mut command, given) = given.subcommand().unwrap_or((command, given));
    check_flags(backup, command == "set")?;
    if is_short && command == "set" {
        // The settings that stay must not be those of a node that lags.
        cluster.catch_up().await?;
        match set_command::changed(given, cluster.schedule().await?.as_ref())? {
            Some(settings) => return Ok(set(cluster, settings).await?),
            None => command = "clear",
        }
    }
    let (request, done) = match command {
        "set" => return Ok(set(cluster, settings(given)).await?),
        "status" => return Ok(Box::pin(status::run(cluster, text(given, "name"), print)).await?),
        "show" => {
            // An operator also looks at a cluster that has no majority, so this waits for none.
            return Ok(schedule_status::describe(
                cluster.schedule().await?.as_ref(),
            ));
        }
        "run" | "now" if !given.get_flag("no-wait") => {
            return schedule_run::run(cluster, print).await;
        }
        "run" | "now" => (
            BackupScheduleRequest::Run,
            "A backup begins as soon as no job runs.",
        ),
        "pause" => (
            BackupScheduleRequest::Pause,
            "The schedule is paused. A running job goes on.",
        ),
        "resume" => {
            let take_over = given.get_flag("take-over");
            (
                BackupScheduleRequest::Resume { take_over },
                "The schedule is resumed.",
            )
        }
        "clear" => (
            BackupScheduleRequest::Clear,
            "The cluster has no backup schedule now. Any backups stay in their location.",
        ),
        other => unreachable!("`{other}` is no command of the schedule"),
    };
    cluster.change_schedule(&request).await?;
    cluster.catch_up().await?;
    Ok(done.to_owned())
}
