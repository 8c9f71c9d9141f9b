//! Configuration problems, reported all at once, each with its source and a remedy.

use std::fmt;

/// Where a value came from. Later ones win.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Nobody set it.
    Default,
    /// The options file.
    File {
        /// Its path.
        path: String,
        /// Counted from one.
        line: u64,
    },
    /// An environment variable.
    Environment {
        /// The variable's name, with its prefix.
        variable: String,
    },
    /// A flag.
    CommandLine {
        /// With its dashes.
        flag: String,
    },
    /// The REST API, while the node runs; until its options are read again.
    Rest,
    /// An UPDATE of `system.config`; until the options are read again.
    Cql,
}

impl Source {
    /// The prefix of the variables of Cassandra's Docker image.
    pub(crate) const DOCKER_PREFIX: &str = "CASSANDRA_";

    /// Whether it is one of them.
    pub(crate) fn is_docker_variable(&self) -> bool {
        matches!(self, Self::Environment { variable } if variable.starts_with(Self::DOCKER_PREFIX))
    }

    /// The word for it in `system.config`.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::File { .. } => "config",
            Self::Environment { .. } => "env",
            Self::CommandLine { .. } => "cli",
            Self::Rest => "api",
            Self::Cql => "cql",
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("the default"),
            Self::File { path, line } => write!(f, "{path}:{line}"),
            Self::Environment { variable } => write!(f, "the environment variable {variable}"),
            Self::CommandLine { flag } => write!(f, "the flag {flag}"),
            Self::Rest => f.write_str("the REST API"),
            Self::Cql => f.write_str("an UPDATE of system.config"),
        }
    }
}

/// One thing that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The name of the option at fault.
    pub name: String,
    /// The value as given.
    pub value: String,
    /// The file and line, flag or variable that gave the value.
    pub source: Source,
    /// Why it cannot be, or what to do.
    pub hint: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            name,
            value,
            source,
            hint,
        } = self;
        write!(f, "{name} = {} (from {source}): {hint}", quoted(value))
    }
}

fn quoted(value: &str) -> String {
    if value.is_empty() {
        "\"\"".to_owned()
    } else {
        value.to_owned()
    }
}

/// A configuration that no node can run with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The command line cannot be read; the text says why, as the parser words it.
    #[error("{0}")]
    CommandLine(String),
    /// The options file cannot be read.
    #[error("cannot use the options file {path}: {text}")]
    File {
        /// Its path.
        path: String,
        /// The operating system's or the parser's words.
        text: String,
    },
    /// Values that cannot be; at least one.
    #[error("invalid configuration:\n  {}", lines(.0))]
    Values(Vec<Problem>),
}

fn lines(problems: &[Problem]) -> String {
    Vec::from_iter(problems.iter().map(Problem::to_string)).join("\n  ")
}
