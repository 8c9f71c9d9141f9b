//! `messina backup set`, which changes the named settings of the schedule and keeps the others.

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use node_nodetool::remote::{BackupSchedule, BackupSettings};

use crate::arguments::{flag, location, option, text};

/// The arguments that change something.
const CHANGES: [&str; 11] = [
    "location",
    "keep",
    "keep-for",
    "interval",
    "verify-interval",
    "point-in-time",
    "no-point-in-time",
    "take-over",
    "endpoint",
    "region",
    "virtual-hosted",
];

pub(crate) fn command() -> Command {
    Command::new("set")
        .about("Let the nodes back up and archive their writes, or change the named settings")
        .after_help("Each node needs the option backup_credentials_file for S3, or backup_allowed_locations for a directory.\nThe nodes encrypt with the keys of their option backup_encryption_key_file.")
        .args([
            location().help(
                "s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes share; default: as it is",
            ),
            option(
                "keep",
                "DURATION",
                "How far back a restore can go, such as 30d, or `all`; a number N stands for N intervals; at first: all",
            )
            .conflicts_with("keep-for"),
            option("keep-for", "DURATION", "As --keep").hide(true),
            option("interval", "DURATION", "The time between backups, such as 12h; at first: 1d"),
            option(
                "verify-interval",
                "DURATION",
                "The time between verifications, or 0 for none; at first: 7d",
            ),
            flag("no-point-in-time", "Archive no writes, so that only backups can be restored"),
            flag("point-in-time", "Archive writes again").conflicts_with("no-point-in-time"),
            flag("take-over", "Use the location although another cluster or schedule has used it"),
            flag("no-check", "Set it although nodes cannot use the location now"),
            flag("off", "Stop backing up and archiving; the backups stay"),
        ])
}

fn settings_of(schedule: &BackupSchedule) -> BackupSettings {
    BackupSettings {
        location: schedule.location.clone(),
        endpoint: schedule.endpoint.clone(),
        virtual_hosted: schedule.virtual_hosted,
        region: schedule.region.clone(),
        interval: Some(schedule.interval_seconds.to_string()),
        keep: schedule.keep,
        keep_for: schedule.keep_for_seconds.map(|seconds| seconds.to_string()),
        verify_interval: Some(schedule.verify_interval_seconds.unwrap_or(0).to_string()),
        archive_writes: schedule.timeline.is_some(),
        ..BackupSettings::default()
    }
}

/// The count and the age that `--keep` stands for. The node checks the age.
fn retention(keep: &str) -> Result<(Option<u32>, Option<String>), String> {
    if keep == "all" {
        Ok((None, None))
    } else if let Ok(count) = keep.parse::<u32>() {
        Ok((Some(count), None))
    } else if let Some(number) = keep.strip_suffix(['s', 'm', 'h', 'd'])
        && number.trim().parse::<u32>().is_ok()
    {
        Ok((None, Some(keep.to_owned())))
    } else {
        Err(
            "--keep takes a duration such as 12h or 30d, a number of intervals, or `all`"
                .to_owned(),
        )
    }
}

/// The whole schedule after the change; `None` if it is switched off.
pub(crate) fn changed(
    given: &ArgMatches,
    before: Option<&BackupSchedule>,
) -> Result<Option<BackupSettings>, String> {
    let is_named = |name: &str| given.value_source(name) == Some(ValueSource::CommandLine);
    let has_changes = CHANGES.into_iter().any(is_named);
    if given.get_flag("off") {
        return if has_changes {
            Err("--off removes the schedule, so it takes no location and no settings".to_owned())
        } else {
            Ok(None)
        };
    }
    let owned = |name: &str| text(given, name).map(str::to_owned);
    let mut settings = match before {
        Some(_) if !has_changes => {
            return Err("name a setting to change; `messina backup status` prints them".to_owned());
        }
        Some(before) => settings_of(before),
        None if is_named("location") => BackupSettings {
            archive_writes: true,
            ..BackupSettings::default()
        },
        None => {
            return Err("the cluster has no backup schedule yet, so name a location: messina backup set LOCATION".to_owned());
        }
    };
    if let Some(url) = owned("location") {
        if !url.starts_with("s3://") {
            (settings.endpoint, settings.region, settings.virtual_hosted) = (None, None, false);
        }
        settings.location = url;
    }
    if let Some(keep) = text(given, "keep") {
        (settings.keep, settings.keep_for) = retention(keep)?;
    }
    if let Some(age) = owned("keep-for") {
        (settings.keep, settings.keep_for) = (None, Some(age));
    }
    Ok(Some(BackupSettings {
        endpoint: owned("endpoint").or(settings.endpoint),
        virtual_hosted: settings.virtual_hosted || given.get_flag("virtual-hosted"),
        region: owned("region").or(settings.region),
        interval: owned("interval").or(settings.interval),
        verify_interval: owned("verify-interval").or(settings.verify_interval),
        archive_writes: given.get_flag("point-in-time")
            || settings.archive_writes && !given.get_flag("no-point-in-time"),
        take_over: given.get_flag("take-over"),
        no_check: given.get_flag("no-check"),
        ..settings
    }))
}
