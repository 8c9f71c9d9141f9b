//! The numbers that a client is told when a consistency level is not reached.

use std::net::IpAddr;

use cql_types::Consistency;
use thiserror::Error;

/// Too few replicas are alive to reach the consistency level; nothing was sent, so a retry is safe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "Cannot achieve consistency level for cl {level}. Requires {required}, alive {alive}{}",
    under_replication(*.missing_replicas)
)]
pub struct Unavailable {
    /// The requested level.
    pub level: Consistency,
    /// Replicas that must respond.
    pub required: u32,
    /// Replicas that are alive.
    pub alive: u32,
    /// The replicas of the table and the replication factor of its keyspace, if the level fails because these differ.
    pub missing_replicas: Option<(u32, u32)>,
}

fn under_replication(missing_replicas: Option<(u32, u32)>) -> String {
    missing_replicas.map_or_else(String::new, |(replicas, factor)| {
        format!(
            ". The table has {replicas} of the {factor} replicas that its keyspace requires: the others are added once \
             there are enough nodes"
        )
    })
}

/// How many replicas were required, and how they responded.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{received} of the {required} required replicas responded")]
pub struct ResponseCounts {
    /// Replicas that must respond.
    pub required: u32,
    /// Those that succeeded.
    pub received: u32,
    /// Those that reported a failure. The others did not respond in time.
    pub failed: Box<[IpAddr]>,
}
