//! The bodies of the verb `relay`. The field names are wire format.

use std::time::Duration;

use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};

use crate::heartbeat::Heartbeat;

/// What a relay sends to a node twice a second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayUpdate {
    /// The relay's own heartbeat.
    pub heartbeat: Heartbeat,
    /// Only a node that has responded in the last round is told of the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) round: Option<Round>,
}

/// The nodes that have responded in a round.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Round {
    /// The version from which the changes count. Without one, they are all nodes.
    pub(crate) base: Option<u64>,
    pub(crate) version: u64,
    /// A node without a value has not responded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) changes: Vec<(u128, Option<RelayedNode>)>,
    /// How long ago the round began.
    pub(crate) age_ms: u32,
    /// Half of the members have responded, with no newer schema than the relay's.
    pub(crate) has_majority: bool,
    /// The least [`Heartbeat::clean_version`] of the members, which changes too often for each.
    pub(crate) clean_version: Option<i64>,
    /// The nodes that have marked the receiver down although a relay hears it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) missed_by: Vec<u128>,
}

/// What a relay passes on of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RelayedNode {
    /// It has no generation, no clean version, and nothing that concerns its receiver.
    pub(crate) heartbeat: Heartbeat,
    /// By how many microseconds its clock is behind the relay's, if nothing is wrong with it.
    pub(crate) clock_lag: Option<i64>,
}

/// A node's response to a [`RelayUpdate`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayResponse {
    /// A node has none before it has the topology.
    pub heartbeat: Option<Heartbeat>,
    /// The version that it has of this relay.
    pub(crate) version: Option<u64>,
    /// The nodes that it has marked down although a relay hears them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) misses: Vec<u128>,
}

impl RelayResponse {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadBody> {
        body::from_bytes(bytes)
    }
}

impl RelayUpdate {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadBody> {
        body::from_bytes(bytes)
    }

    /// How long ago half of the members had no newer schema than the relay, if they had none.
    #[must_use]
    pub fn majority_age(&self) -> Option<Duration> {
        let round = self.round.as_ref().filter(|round| round.has_majority)?;
        Some(Duration::from_millis(round.age_ms.into()))
    }
}
