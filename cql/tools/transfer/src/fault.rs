//! What interrupts the reader of a feed, and for how long it begins again from its position.

use std::cell::Cell;
use std::time::Duration;

use clap::{Arg, ArgMatches};
use cql_client::Environment;
use scylla::errors::ExecutionError;

use crate::error::{Error, warn};
use crate::request::ReadError;
use crate::source::Cluster;

/// A node may refuse a request only because it has not yet seen a schema change.
const REFUSALS_MAX: u32 = 3;
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const DOUBLINGS_MAX: u32 = 5;

#[derive(Debug)]
pub(crate) enum Fault {
    /// The table's definition must be read again.
    Altered,
    /// It may pass, as when a node is down.
    Transient(Error),
    /// It would happen again.
    Permanent(Error),
}

impl Fault {
    pub(crate) fn of(cluster: &Cluster, error: &ExecutionError) -> Self {
        cluster.blame_read(ReadError::of(error)).into()
    }

    pub(crate) fn permanent(error: impl Into<Error>) -> Self {
        Self::Permanent(error.into())
    }

    pub(crate) fn into_error(self) -> Error {
        match self {
            Self::Altered => "the nodes do not agree on the table's definition".into(),
            Self::Transient(error) | Self::Permanent(error) => error,
        }
    }
}

impl From<ReadError> for Fault {
    fn from(ReadError { error, is_refusal }: ReadError) -> Self {
        if is_refusal {
            Self::Permanent(error)
        } else {
            Self::Transient(error)
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Transient(error)
    }
}

pub(crate) fn retry_timeout() -> Arg {
    Arg::new("retry-timeout")
        .long("retry-timeout")
        .value_name("SECONDS")
        .value_parser(cql_client::seconds)
        .help("Give up after failing for this long without progress [default: 3600]")
}

pub(crate) fn retry_timeout_of(matches: &ArgMatches) -> Duration {
    matches
        .get_one("retry-timeout")
        .copied()
        .unwrap_or(Duration::from_secs(3_600))
}

/// The faults since the last progress.
#[derive(Clone, Copy, Default)]
struct Streak {
    /// A monotonic time.
    since: Option<Duration>,
    faults: u32,
    refusals: u32,
}

pub(crate) struct Backoff {
    environment: &'static dyn Environment,
    timeout: Duration,
    streak: Cell<Streak>,
}

impl Backoff {
    pub(crate) fn new(environment: &'static dyn Environment, timeout: Duration) -> Self {
        Self {
            environment,
            timeout,
            streak: Cell::default(),
        }
    }

    pub(crate) fn note_progress(&self) {
        self.streak.take();
    }

    /// Waits for the next attempt, or fails if there is none. `subject` begins each message.
    pub(crate) async fn pause(&self, subject: &str, fault: Fault) -> Result<(), Error> {
        let (mut streak, now) = (self.streak.get(), self.environment.monotonic());
        let is_transient = matches!(fault, Fault::Transient(_));
        streak.refusals += u32::from(matches!(fault, Fault::Permanent(_)));
        let message = format!("{subject}: {}", fault.into_error());
        if streak.refusals >= REFUSALS_MAX {
            return Err(message.into());
        }
        if now >= *streak.since.get_or_insert(now) + self.timeout {
            return Err(format!(
                "{message}; gave up after the --retry-timeout of {:?}",
                self.timeout
            )
            .into());
        }
        if is_transient || streak.faults >= DOUBLINGS_MAX {
            warn(&format!("warning: {message}; trying again"));
        }
        tokio::time::sleep(FIRST_PAUSE * (1 << streak.faults.min(DOUBLINGS_MAX))).await;
        streak.faults += 1;
        self.streak.set(streak);
        Ok(())
    }
}
