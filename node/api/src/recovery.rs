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
