//! The latest warnings and errors of the log, for the console.

use std::collections::VecDeque;
use std::fmt::{self, Write as _};
use std::time::UNIX_EPOCH;

use parking_lot::Mutex;
use serde::Serialize;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::redaction::redact;

const WARNINGS_MAX: usize = 200;
const MESSAGE_BYTES_MAX: usize = 1 << 10;

static WARNINGS: Mutex<VecDeque<Warning>> = Mutex::new(VecDeque::new());

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Warning {
    /// Milliseconds since the epoch.
    pub(crate) time: u64,
    /// `WARN` or `ERROR`.
    pub(crate) level: &'static str,
    /// As `nodetool setlogginglevel` takes it.
    pub(crate) logger: &'static str,
    /// With the fields of the event.
    pub(crate) message: String,
    /// The same for a bug report.
    #[serde(skip)]
    pub(crate) redacted: String,
    /// The module and the line that logged it.
    #[serde(skip)]
    pub(crate) source: String,
}

/// Newest first.
pub(crate) fn warnings() -> Vec<Warning> {
    WARNINGS.lock().iter().cloned().collect()
}

/// The layer of the log that keeps the latest warnings and errors.
pub struct RecentWarnings;

impl<S: Subscriber> Layer<S> for RecentWarnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        if *metadata.level() > Level::WARN {
            return;
        }
        let mut text = Truncated::default();
        // The macros put the message before the fields.
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            _ = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        // The wall clock, as in the log line.
        let time = UNIX_EPOCH.elapsed().unwrap_or_default();
        let warning = Warning {
            time: u64::try_from(time.as_millis()).unwrap_or(u64::MAX),
            level: metadata.level().as_str(),
            logger: metadata.target().split("::").next().unwrap_or_default(),
            message: text.kept,
            redacted: redact(event),
            source: format!(
                "{}:{}",
                metadata.module_path().unwrap_or_default(),
                metadata.line().unwrap_or_default()
            ),
        };
        let mut warnings = WARNINGS.lock();
        warnings.truncate(WARNINGS_MAX - 1);
        warnings.push_front(warning);
    }
}

#[derive(Default)]
struct Truncated {
    kept: String,
    is_cut: bool,
}

impl fmt::Write for Truncated {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if !self.is_cut {
            let (fits, rest) =
                text.split_at(text.floor_char_boundary(MESSAGE_BYTES_MAX - self.kept.len()));
            self.kept.push_str(fits);
            self.is_cut = !rest.is_empty();
            self.kept.extend(self.is_cut.then_some('…'));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;
    use crate::LOGGER;

    #[test]
    fn the_latest_warnings_are_kept_and_truncated() {
        tracing::subscriber::with_default(
            tracing_subscriber::registry().with(RecentWarnings),
            || {
                for number in 0..300 {
                    tracing::warn!(target: LOGGER, number, "slow");
                }
                tracing::error!(target: LOGGER, more = 1, "x{}", "é".repeat(MESSAGE_BYTES_MAX));
                tracing::info!(target: LOGGER, "fine");
            },
        );
        let all = warnings();
        assert_eq!(all.len(), WARNINGS_MAX);
        assert_eq!((all[0].level, all[0].logger), ("ERROR", "messina"));
        assert_eq!(all[0].message, format!("x{}…", "é".repeat(511)));
        assert_eq!(
            (all[1].level, &*all[1].message),
            ("WARN", "slow number=299")
        );
    }
}
