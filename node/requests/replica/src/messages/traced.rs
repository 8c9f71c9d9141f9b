//! The verb `traced`: its request is the number of another verb, a u16, little-endian, and the request of that verb.

use node_rpc::Verb;
use serde::{Deserialize, Serialize};

use crate::trace::Step;

/// Wraps the request of another verb.
#[must_use]
pub fn encode(verb: &Verb, request: &[u8]) -> Vec<u8> {
    [&verb.number.to_le_bytes(), request].concat()
}

/// The response to `traced`.
#[derive(Serialize, Deserialize)]
pub struct TracedResponse {
    /// The response to the wrapped verb.
    #[serde(rename = "answer", with = "serde_bytes")]
    pub response: Vec<u8>,
    /// The steps that it took on the replica.
    pub steps: Vec<Step>,
}
