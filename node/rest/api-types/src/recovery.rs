//! What a recovery of group 0 would start from.

use serde::{Deserialize, Serialize};

/// The members of group 0, as one node finds them now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryStatus {
    /// Whether group 0 takes changes, so that no recovery is needed.
    pub has_quorum: bool,
    /// The host id of the survivor with the newest tables.
    pub founder: String,
    /// All members that are not excluded.
    pub nodes: Vec<RecoveryNode>,
    /// An example of the data that is lost with the missing members, if any may be.
    pub data_loss: Option<String>,
}

/// A member of group 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryNode {
    /// Its host id.
    pub host_id: String,
    /// Its internode address.
    pub address: String,
    /// Its upgrade state; `None` if it does not respond.
    pub state: Option<String>,
    /// Its applied index, likewise.
    pub applied_index: Option<u64>,
}

/// A strongly consistent tablet that has lost its Raft majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostTablet {
    /// Its keyspace.
    pub keyspace: String,
    /// Its table.
    pub table: String,
    /// Its first token.
    pub first_token: i64,
    /// Its last token.
    pub last_token: i64,
    /// The address of the replica with the longest log, from which it goes on.
    pub survivor: String,
}

/// The data that the cluster loses with its dead nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataAtRisk {
    /// The dead nodes that are not yet removed or replaced.
    pub nodes: Vec<DeadNode>,
    /// The tables that may lose acknowledged writes.
    pub tables: Vec<TableAtRisk>,
    /// The token ranges that strongly consistent tables have lost already.
    pub emptied: Vec<EmptiedRange>,
}

/// A member that is dead, or is presumed dead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadNode {
    /// Its host id.
    pub host_id: String,
    /// Its internode address.
    pub address: String,
    /// Its data center.
    pub data_center: String,
    /// Its rack.
    pub rack: String,
    /// The time since which the node that is asked has not heard it, in seconds since the epoch.
    pub silent_since: i64,
    /// The duration of that silence, in seconds.
    pub silent_seconds: u64,
    /// Whether the node that is asked has heard it since its own start. If not, `silent_since` is that start, and the silence
    /// may be much longer.
    pub was_heard: bool,
    /// Whether the node is excluded, and can never return.
    pub is_excluded: bool,
    /// Whether `removenode` has begun.
    pub is_being_removed: bool,
    /// The address of the node that is replacing it.
    pub successor: Option<String>,
}

/// A table that may lose acknowledged writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableAtRisk {
    /// Its keyspace.
    pub keyspace: String,
    /// Its name.
    pub table: String,
    /// The number of its tablets.
    pub tablets: usize,
    /// The number of tablets that lose most of their replicas, in the cluster or in a data center.
    pub tablets_without_quorum: usize,
    /// The consistency levels that the dead replicas of some tablet reach by themselves.
    pub levels: Vec<String>,
    /// The first and last tokens of the ranges that have no other replica, and begin again empty.
    pub ranges_without_replica: Vec<(i64, i64)>,
}

/// Tokens of a strongly consistent table that began again empty, because all their replicas were lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EmptiedRange {
    /// The keyspace.
    pub keyspace: String,
    /// The table.
    pub table: String,
    /// The first token.
    pub first_token: i64,
    /// The last token.
    pub last_token: i64,
    /// The time at which the range began again, in seconds since the epoch.
    pub emptied_at: i64,
}
