//! Nodes and maps in the JSON that Cassandra's tools read.

use serde::{Deserialize, Serialize};

/// An entry of a map, as tools read it.
#[derive(Serialize, Deserialize)]
pub struct Pair<T> {
    /// The key of the entry.
    pub key: String,
    /// The value of the entry.
    pub value: T,
}

/// The facts about a node, by the numbers and names that they have in Cassandra's gossip.
pub const APPLICATION_STATES: [(u8, &str); 7] = [
    (0, "STATUS"),
    (1, "LOAD"),
    (2, "SCHEMA"),
    (3, "DC"),
    (4, "RACK"),
    (8, "RPC_ADDRESS"),
    (12, "HOST_ID"),
];

/// A node, as tools read it.
#[derive(Serialize, Deserialize)]
pub struct EndpointState {
    /// The address at which other nodes reach it.
    pub addrs: String,
    /// Its `node_name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Whether the node that responds sees it as up.
    pub is_alive: bool,
    /// The facts that are known about it.
    pub application_state: Vec<ApplicationState>,
}

/// One fact about a node.
#[derive(Serialize, Deserialize)]
pub struct ApplicationState {
    /// The number of the fact in [`APPLICATION_STATES`].
    pub application_state: u8,
    /// The fact as text.
    pub value: String,
}

impl EndpointState {
    /// One of [`APPLICATION_STATES`]; `?` if it is not known.
    #[must_use]
    pub fn state_value(&self, name: &str) -> &str {
        let state_value = self.application_state.iter().find(|state_value| {
            APPLICATION_STATES.contains(&(state_value.application_state, name))
        });
        state_value.map_or("?", |state_value| &state_value.value)
    }
}
