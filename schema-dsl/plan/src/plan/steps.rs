//! The statements of a plan, and the tasks that they begin.

use std::collections::BTreeMap;
use std::fmt;

use schema_compiler::diff::Risk;

use crate::definition::Table;
use crate::model::Index;
use crate::names::{self, printable, qualified};

/// One statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// CQL, without a semicolon.
    pub statement: String,
    /// What it costs.
    pub risk: Risk,
    /// What else its reader should know.
    pub notes: Vec<String>,
    /// The builds that must have ended before it, whichever run has begun them.
    pub awaits: Vec<Task>,
}

impl Step {
    /// Does it lose data or break applications?
    pub fn is_destructive(&self) -> bool {
        self.risk != Risk::Safe
    }
}

/// What a cluster goes on doing after a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// A table becomes strongly consistent.
    Conversion { keyspace: String, table: String },
    /// The tablets of a keyspace get the replicas of a new replication.
    Move {
        keyspace: String,
        replication: BTreeMap<String, String>,
    },
    /// An index is built.
    Index {
        keyspace: String,
        table: String,
        name: String,
    },
    /// A view is built.
    View { keyspace: String, name: String },
}

impl Task {
    #[doc(hidden)]
    pub fn index(table: &Table, index: &Index) -> Self {
        Self::Index {
            keyspace: table.keyspace.clone(),
            table: table.name.clone(),
            name: index.name.clone(),
        }
    }

    /// Does the schema show its statement's effect at once?
    pub fn is_build(&self) -> bool {
        matches!(self, Self::Index { .. } | Self::View { .. })
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conversion { keyspace, table } => {
                write!(f, "the conversion of {}", qualified(keyspace, table))
            }
            Self::Move { keyspace, .. } => {
                write!(f, "the change of replication of {}", names::cql(keyspace))
            }
            Self::Index { keyspace, name, .. } | Self::View { keyspace, name } => {
                write!(f, "the build of {}", qualified(keyspace, name))
            }
        }
    }
}

/// How much of all tokens the inclusive ranges of a build cover together.
pub fn percent_of_ring(mut ranges: Vec<(i64, i64)>) -> i128 {
    ranges.sort_unstable();
    let (mut covered, mut next) = (0, i128::from(i64::MIN));
    for (first, last) in ranges {
        let end = next.max(i128::from(last) + 1);
        covered += end - next.max(first.into()).min(end);
        next = end;
    }
    (covered * 100) >> 64
}

/// One line of comment, whatever the names in it contain.
pub(super) fn comment(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    writeln!(f, "-- {}", printable(text).replace('\n', "\\n"))
}

pub(super) fn wait(f: &mut fmt::Formatter<'_>, task: &Task) -> fmt::Result {
    comment(f, &format!("WAIT for the end of {task}."))
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for task in &self.awaits {
            wait(f, task)?;
        }
        match &self.risk {
            Risk::Safe => {}
            Risk::Breaks(what) => comment(f, &format!("DESTRUCTIVE: {what}"))?,
            Risk::LosesData(what) => comment(f, &format!("DESTRUCTIVE, LOSES DATA: {what}"))?,
        }
        for note in &self.notes {
            comment(f, note)?;
        }
        writeln!(f, "{};", printable(&self.statement))
    }
}
