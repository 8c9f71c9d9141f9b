//! The heartbeat that nodes send each other, directly or through a relay.

use std::time::Duration;

use cql_types::Uuid;
use node_rpc::Generation;
use node_rpc::body::{self, BadBody};
use serde::{Deserialize, Serialize};

use crate::damaged_tablets::DamagedTablets;

/// The time between two heartbeats.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// Where a node is in its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Clients cannot connect yet.
    Starting,
    /// They can.
    Serving,
    /// It was told to stop; other nodes send it nothing new.
    Stopping,
}

/// A node's heartbeat. The field names are wire format; older versions leave fields out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Heartbeat {
    /// It is in [`Phase::Serving`].
    pub serves_clients: bool,
    /// It is in [`Phase::Stopping`].
    pub is_stopping: bool,
    /// The newest generation of its data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<Generation>,
    /// Bytes of its engine's files.
    pub disk_bytes: Option<u64>,
    /// Its disk is full, so it rejects writes that add data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_disk_full: bool,
    /// The version of its schema, in two halves.
    pub schema_version: Option<(u64, u64)>,
    /// It has freed the disk space of all tablets that it has lost up to this version of the topology.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clean_version: Option<i64>,
    /// What it cannot do for its replicas, if anything.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
    /// It counts the receiver as down, so the receiver's requests may not reach it either.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub misses_receiver: bool,
    /// A relay tells it of the receiver, which therefore need not send it heartbeats.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_no_reply: bool,
}

impl Heartbeat {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BadBody> {
        body::from_bytes(bytes)
    }
}

/// What a node that is up cannot do for its replicas. Only the health check reads it, so older versions may ignore it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Impairment {
    /// Its disk is full, or its engine has failed.
    pub rejects_writes: bool,
    /// Its replicas of strongly consistent tablets that are suspended or have failed.
    pub stopped_groups: StoppedGroups,
    /// Its replicas that fail the reads of some rows. Release 0.5 ignores this, and its relays do not pass it on.
    #[serde(skip_serializing_if = "DamagedTablets::is_empty")]
    pub damaged_tablets: DamagedTablets,
}

/// The Raft groups of tablets in which a node takes no part.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoppedGroups {
    /// Their ids, in two halves.
    ids: Vec<(u64, u64)>,
    /// They are too many to list, or not known yet.
    are_all: bool,
}

impl StoppedGroups {
    /// These groups; `None` stands for all.
    #[must_use]
    pub fn new(ids: Option<Vec<Uuid>>) -> Self {
        Self {
            are_all: ids.is_none(),
            ids: ids.iter().flatten().map(Uuid::as_u64_pair).collect(),
        }
    }

    /// Whether a group is among them.
    #[must_use]
    pub fn includes(&self, group: Uuid) -> bool {
        self.are_all || self.ids.contains(&group.as_u64_pair())
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{TableId, Token};

    use super::*;

    /// [`Impairment`] as release 0.5 has it.
    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct OldImpairment {
        rejects_writes: bool,
        stopped_groups: StoppedGroups,
    }

    #[test]
    fn an_older_release_reads_an_impairment_without_its_damaged_tablets() {
        let intact = Impairment {
            rejects_writes: true,
            ..Impairment::default()
        };
        let damaged = Impairment {
            damaged_tablets: DamagedTablets::new(&[(TableId(Uuid::nil()), Token(-1))].into()),
            ..intact.clone()
        };
        let old: OldImpairment = body::from_bytes(&body::to_bytes(&damaged)).unwrap();
        let bytes = body::to_bytes(&old);
        assert_eq!(bytes, body::to_bytes(&intact));
        assert_eq!(body::from_bytes::<Impairment>(&bytes), Ok(intact));
    }

    #[test]
    fn a_heartbeat_has_these_bytes() {
        let heartbeat = Heartbeat {
            serves_clients: true,
            is_stopping: false,
            generation: None,
            disk_bytes: Some(1),
            is_disk_full: false,
            schema_version: Some((2, 3)),
            clean_version: None,
            impairment: None,
            misses_receiver: false,
            needs_no_reply: false,
        };
        assert_eq!(
            body::to_bytes(&heartbeat).escape_ascii().to_string(),
            r"\xa4nserves_clients\xf5kis_stopping\xf4jdisk_bytes\x01nschema_version\x82\x02\x03"
        );
    }
}
