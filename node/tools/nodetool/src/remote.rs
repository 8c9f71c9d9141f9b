//! What other commands share with `nodetool`: its connection flags, client and progress bar.

use std::cell::RefCell;

use bytes::Bytes;
use clap::{Arg, ArgMatches, Command, value_parser};
use cql_types::escape_controls;
use http::Method;
use node_api_types::ViewCheckResult;
pub use node_api_types::{
    BackupCheck, BackupGap, BackupLag, BackupOutcome, BackupRun, BackupSchedule,
    BackupScheduleRequest, BackupSettings, SavedBackup,
};
use node_env::Stopwatch;

use crate::arguments::text;
use crate::client::{Client, SendError, escaped};
pub use crate::login::with_long_flags;
use crate::login::{self, ReadFile};
pub use crate::progress::size;
use crate::progress::{Console, Meter, Sample};
use crate::tls;

const SCHEDULE_PATH: &str = "/messina/backup/schedule";

/// Adds the flags that name a node, the credentials for it, and TLS.
#[must_use]
pub fn with_connection_arguments(command: Command) -> Command {
    command
        // As with other tools of this name, `-h` is the host.
        .disable_help_flag(true)
        .arg(
            Arg::new("help")
                .long("help")
                .action(clap::ArgAction::Help)
                .global(true)
                .help("Print help"),
        )
        .arg(
            Arg::new("host")
                .short('h')
                .long("host")
                .default_value("127.0.0.1")
                .value_parser(without_port)
                .global(true)
                .help("Address of the node's REST API"),
        )
        .arg(
            Arg::new("port")
                .short('p')
                .long("port")
                .default_value("10000")
                .value_parser(value_parser!(u16))
                .global(true)
                .help("Port of the node's REST API"),
        )
        .args(login::arguments())
        .args(tls::arguments())
}

/// An IPv6 address has several colons.
fn without_port(host: &str) -> Result<String, String> {
    match host.split_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() && !name.is_empty() => {
            Err(format!("write --host {name} --port {port}"))
        }
        _ => Ok(host.to_owned()),
    }
}

/// Why a request has failed.
#[derive(Debug)]
pub enum RemoteError {
    /// The node is unreachable, starting or busy, or its operation was interrupted.
    Unavailable(String),
    /// Asking again would not help.
    Refused(String),
}

/// The REST API of the node that a command line names.
pub struct Remote<'m>(Client<'m>);

impl<'m> Remote<'m> {
    /// Reads the flags of [`with_connection_arguments`].
    ///
    /// # Errors
    /// The credentials or certificates are incomplete or cannot be read.
    pub fn new(given: &'m ArgMatches, read_file: ReadFile<'_>) -> Result<Self, String> {
        let Some(port) = given.get_one("port") else {
            unreachable!("the port has a default")
        };
        Ok(Self(Client {
            host: text(given, "host"),
            port: *port,
            credentials: login::credentials(given, read_file)?,
            tls: tls::connector(given, read_file)?,
        }))
    }

    /// Sends a POST request, and waits without a timeout.
    ///
    /// # Errors
    /// What to tell the operator.
    ///
    /// # Cancel safety
    /// The operation may go on.
    pub async fn post(&self, path: &str, body: Bytes) -> Result<Bytes, RemoteError> {
        self.call(Method::POST, path, body).await
    }

    /// The schedule of backups, if the cluster has one.
    ///
    /// # Errors
    /// As [`Remote::post`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn backup_schedule(&self) -> Result<Option<BackupSchedule>, RemoteError> {
        let body = self.call(Method::GET, SCHEDULE_PATH, Bytes::new()).await?;
        Client::parse(&body).map_err(RemoteError::Refused)
    }

    /// Changes the schedule of backups.
    ///
    /// # Errors
    /// As [`Remote::post`].
    ///
    /// # Cancel safety
    /// The change may be made.
    pub async fn change_backup_schedule(
        &self,
        request: &BackupScheduleRequest,
    ) -> Result<(), RemoteError> {
        let (method, rest) = match request {
            BackupScheduleRequest::Set(settings) => (Method::POST, settings_query(settings)),
            BackupScheduleRequest::Clear => (Method::DELETE, String::new()),
            BackupScheduleRequest::Pause => (Method::POST, "/pause".to_owned()),
            BackupScheduleRequest::Resume { take_over } => {
                (Method::POST, format!("/resume?take_over={take_over}"))
            }
            BackupScheduleRequest::Run => (Method::POST, "/run".to_owned()),
        };
        let path = format!("{SCHEDULE_PATH}{rest}");
        self.call(method, &path, Bytes::new()).await.map(drop)
    }

    async fn call(&self, method: Method, path: &str, body: Bytes) -> Result<Bytes, RemoteError> {
        // The caller retries by itself, so the operator is not told to repeat the command.
        let classify = |error: SendError| match error {
            SendError::NoResponse(why) | SendError::Interrupted(why) => {
                RemoteError::Unavailable(why)
            }
            SendError::Refused(why) => RemoteError::Refused(why),
        };
        let response = self.0.send(method, path, body).await.map_err(classify)?;
        let kind = if response.status().is_server_error() {
            RemoteError::Unavailable
        } else {
            RemoteError::Refused
        };
        self.0.body_of(response).map_err(kind)
    }

    /// As `nodetool viewcheck --repair`.
    ///
    /// # Errors
    /// As [`Remote::post`].
    ///
    /// # Cancel safety
    /// The check goes on.
    pub async fn repair_view(
        &self,
        keyspace: &str,
        view: &str,
    ) -> Result<ViewCheckResult, RemoteError> {
        let path = format!(
            "/storage_service/view_check/{}/{}?repair=true",
            escaped(keyspace),
            escaped(view)
        );
        Client::parse(&self.post(&path, Bytes::new()).await?).map_err(RemoteError::Refused)
    }
}

fn settings_query(settings: &BackupSettings) -> String {
    let parameters = [
        ("location", Some(settings.location.clone())),
        ("endpoint", settings.endpoint.clone()),
        ("virtual_hosted", Some(settings.virtual_hosted.to_string())),
        ("region", settings.region.clone()),
        ("interval", settings.interval.clone()),
        ("keep", settings.keep.map(|count| count.to_string())),
        ("keep_for", settings.keep_for.clone()),
        ("verify_interval", settings.verify_interval.clone()),
        ("archive_writes", Some(settings.archive_writes.to_string())),
        ("take_over", Some(settings.take_over.to_string())),
        ("no_check", Some(settings.no_check.to_string())),
    ];
    let given = parameters
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", escaped(&value?))));
    format!("?{}", Vec::from_iter(given).join("&"))
}

/// The progress of concurrent work, in phases.
pub struct ProgressBar {
    state: RefCell<(Meter<'static>, Sample)>,
    started: Stopwatch,
}

impl ProgressBar {
    /// Shows nothing yet.
    #[must_use]
    pub fn new(console: Console<'static>) -> Self {
        Self {
            state: RefCell::new((Meter::new(console), Sample::default())),
            started: Stopwatch::start(),
        }
    }

    /// Writes a line that stays. It stays one line, whatever names it quotes.
    pub fn note(&self, text: &str) {
        self.state.borrow().0.note(&escape_controls(text));
    }

    /// Begins a phase of `total` units.
    pub fn begin(&self, units: &str, total: usize) {
        let total = total as u64;
        self.state.borrow_mut().1 = Sample {
            units: units.to_owned(),
            left: total,
            total,
            ..Sample::default()
        };
        self.advance(0, 0);
    }

    /// Counts finished units, and bytes for the rate.
    pub fn advance(&self, units: usize, bytes: usize) {
        let (meter, sample) = &mut *self.state.borrow_mut();
        sample.left = sample.left.saturating_sub(units as u64);
        sample.streamed_bytes += bytes as u64;
        if sample.left > 0 {
            meter.show(sample.clone(), self.started.elapsed());
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.state.get_mut().0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::without_port;

    #[test]
    fn a_host_with_a_port_gets_the_flags_to_use() {
        let remedy = "write --host 127.0.0.1 --port 24043";
        assert_eq!(without_port("127.0.0.1:24043"), Err(remedy.to_owned()));
        for host in ["::1", "fe80::1", "1:2:3:4:5:6:7:8", "db.example.com"] {
            assert_eq!(without_port(host).as_deref(), Ok(host));
        }
    }
}
