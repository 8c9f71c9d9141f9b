//! Token ranges and their replicas, in the JSON that Cassandra's tools read.

use serde::{Deserialize, Serialize};

/// A tablet, as tools read it: the tokens behind the start, up to the end.
#[derive(Serialize, Deserialize)]
pub struct TokenRange {
    /// The token before the range.
    pub start_token: String,
    /// The last token of the range.
    pub end_token: String,
    /// The addresses at which other nodes reach the replicas.
    pub endpoints: Vec<String>,
    /// The addresses at which clients reach the replicas.
    pub rpc_endpoints: Vec<String>,
    /// Where the replicas are.
    pub endpoint_details: Vec<EndpointDetail>,
    /// The start and the end as numbers. They are not sent, so a client reads zeros.
    #[serde(skip)]
    pub tokens: (i64, i64),
}

/// Where a replica is.
#[derive(Serialize, Deserialize)]
pub struct EndpointDetail {
    /// The address of its node.
    pub host: String,
    /// The data center of its node.
    pub datacenter: String,
    /// The rack of its node.
    pub rack: String,
}
