//! The levels of the loggers, which an operator can change even while the node starts.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::Serialize;

/// The levels of the node's loggers, changed while it runs.
pub trait LogLevels: Send + Sync + 'static {
    /// Every logger and its level.
    fn levels(&self) -> BTreeMap<String, LogLevel>;

    /// Changes some loggers at once.
    ///
    /// # Errors
    /// [`UnknownLogger`]; nothing is changed then.
    fn set(&self, which: Loggers<'_>, level: LogLevel) -> Result<(), UnknownLogger>;
}

/// Which loggers to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loggers<'a> {
    /// All of them, and the level of those that come later.
    All,
    /// One.
    One(&'a str),
}

/// There is no logger of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown logger `{name}`")]
pub struct UnknownLogger {
    /// The name that nobody knows.
    pub name: String,
}

/// How much is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    /// Something failed, and somebody should look at it.
    Error,
    /// And what may fail soon.
    Warn,
    /// And what an operator wants to know.
    Info,
    /// And what someone who looks for a mistake wants to know.
    Debug,
    /// And every step.
    Trace,
}

impl FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "error" => Ok(Self::Error),
            "warn" => Ok(Self::Warn),
            "info" => Ok(Self::Info),
            "debug" => Ok(Self::Debug),
            "trace" => Ok(Self::Trace),
            other => Err(format!(
                "invalid log level `{other}`; expected error, warn, info, debug or trace"
            )),
        }
    }
}
