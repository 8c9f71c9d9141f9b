//! The terms on which a client wants a request done.

use std::time::Duration;

use cql_types::Consistency;

/// How many replicas must answer a request, and how soon.
#[derive(Debug, Clone, Copy)]
pub struct Terms {
    /// The consistency level.
    pub level: Consistency,
    /// That of the statement; without one the node's option counts.
    pub timeout: Option<Duration>,
}

impl From<Consistency> for Terms {
    fn from(level: Consistency) -> Self {
        Self {
            level,
            timeout: None,
        }
    }
}
