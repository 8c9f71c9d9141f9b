//! `/messina/backup/schedule`: the backups that the cluster takes by itself.

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api_types::{BackupScheduleRequest, BackupSettings};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use super::storage_service::finished;
use crate::error::ApiError;

const SET: &[Parameter] = &[
    Parameter::required(
        "location",
        "`s3://BUCKET/PREFIX`, or the absolute path of a directory that all nodes share",
    ),
    Parameter::optional(
        "endpoint",
        "the URL of an S3-compatible server; default: Amazon S3",
    ),
    Parameter::optional("virtual_hosted", "`true` to send requests to `BUCKET.HOST`"),
    Parameter::optional(
        "region",
        "the S3 region; default: that of each node's environment",
    ),
    Parameter::optional(
        "interval",
        "the time between backups, such as `12h`; default: `1d`",
    ),
    Parameter::optional(
        "keep",
        "for how many intervals backups are kept; default: all, or those of `keep_for`",
    ),
    Parameter::optional("keep_for", "for how long backups are kept, such as `30d`"),
    Parameter::optional(
        "verify_interval",
        "the time between verifications, or 0 for none; default: `7d`",
    ),
    Parameter::optional(
        "archive_writes",
        "`true` to archive writes for a point-in-time restore",
    ),
    Parameter::optional(
        "take_over",
        "`true` to use a location that another cluster or schedule has used",
    ),
    Parameter::optional(
        "no_check",
        "`true` to set the schedule although nodes cannot use the location now, or although the cluster that takes it over has no tables",
    ),
];
const RESUME: &[Parameter] = &[Parameter::optional(
    "take_over",
    "`true` to take the location from another cluster, which ends a suspension",
)];

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/backup/schedule",
        "the schedule of backups, its running job and how the last ones have ended; `null` if there is none",
        Handler::Sync(|services, _| json(services.admin().snapshots().backup_schedule()?)),
    ),
    Endpoint::post(
        "/messina/backup/schedule",
        "checks that all nodes can use a location, and sets or replaces the whole schedule of backups",
        Handler::LongRunning(|services, arguments| change(services, set(arguments))),
    )
    .with(SET),
    Endpoint::delete(
        "/messina/backup/schedule",
        "removes the schedule of backups; the backups stay",
        Handler::LongRunning(|services, _| change(services, Ok(BackupScheduleRequest::Clear))),
    ),
    Endpoint::post(
        "/messina/backup/schedule/pause",
        "lets no scheduled job begin; writes are still archived",
        Handler::LongRunning(|services, _| change(services, Ok(BackupScheduleRequest::Pause))),
    ),
    Endpoint::post(
        "/messina/backup/schedule/resume",
        "ends a pause of the schedule",
        Handler::LongRunning(|services, arguments| change(services, resume(arguments))),
    )
    .with(RESUME),
    Endpoint::post(
        "/messina/backup/schedule/run",
        "asks for a backup now, and returns before it begins",
        Handler::LongRunning(|services, _| change(services, Ok(BackupScheduleRequest::Run))),
    ),
];

fn set(arguments: &Arguments) -> Result<BackupScheduleRequest, ApiError> {
    // An empty variable of a script must not shorten the retention, or send the data elsewhere.
    if let Some(name) = arguments.first_empty() {
        return Err(ApiError::bad(format!(
            "parameter `{name}` is empty; leave it out for its default"
        )));
    }
    let text = |name: &str| arguments.optional(name).map(str::to_owned);
    let keep = arguments
        .optional("keep")
        .map(|_| arguments.required_as::<u32>("keep"));
    Ok(BackupScheduleRequest::Set(Box::new(BackupSettings {
        location: arguments.required("location")?.to_owned(),
        endpoint: text("endpoint"),
        virtual_hosted: arguments.parsed("virtual_hosted", false)?,
        region: text("region"),
        interval: text("interval"),
        keep: keep.transpose()?,
        keep_for: text("keep_for"),
        verify_interval: text("verify_interval"),
        archive_writes: arguments.parsed("archive_writes", false)?,
        take_over: arguments.parsed("take_over", false)?,
        no_check: arguments.parsed("no_check", false)?,
    })))
}

fn resume(arguments: &Arguments) -> Result<BackupScheduleRequest, ApiError> {
    let take_over = arguments.parsed("take_over", false)?;
    Ok(BackupScheduleRequest::Resume { take_over })
}

fn change(
    services: &Services,
    request: Result<BackupScheduleRequest, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    match request {
        Ok(request) => {
            let done = services.admin().snapshots().change_backup_schedule(request);
            done.map(finished).boxed()
        }
        Err(error) => ready(Err(error)).boxed(),
    }
}
