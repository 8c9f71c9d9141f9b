//! The request with which a node asks to join.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cql_types::WriteTime;
use node_cluster::{ClusterFeature, LocalNode, NodeAddresses};
use serde::{Deserialize, Serialize};

/// How a joining node describes itself. The field names are wire format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// The cluster that it wants to join.
    pub cluster_name: String,
    /// Its data center.
    pub data_center: String,
    /// Its rack.
    pub rack: String,
    /// Its release version.
    pub release: String,
    /// The cluster features that it supports.
    pub features: BTreeSet<String>,
    /// Its shard count.
    pub shards: i32,
    /// How many upper bits of a token do not count for the shard.
    pub ignore_msb: u8,
    /// Its address for other nodes.
    pub internal: IpAddr,
    /// Its address for clients.
    pub clients: IpAddr,
    /// Its port for clients.
    pub native_port: u16,
    /// Its clock, in µs.
    pub clock: i64,
    /// How many tokens it asks for; an earlier release names none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub num_tokens: Option<u32>,
    /// The tokens that it asks for instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_token: Option<String>,
    /// The host id or address of the node that it replaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace: Option<String>,
    /// Those of other dead nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_nodes: Vec<String>,
    /// Whether it wants to be told what its request waits for. Earlier releases neither ask nor answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub asks_why: bool,
    /// Its `node_name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl JoinRequest {
    /// The request of this node, at `now` by its clock.
    #[must_use]
    pub fn new(local: &LocalNode, release: &str, features: &[&str], now: WriteTime) -> Self {
        Self {
            cluster_name: local.cluster_name.clone(),
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
            release: release.to_owned(),
            features: features.iter().map(|name| (*name).to_owned()).collect(),
            shards: local.shards.cast_signed(),
            ignore_msb: local.ignore_msb,
            internal: local.listen_address,
            clients: local.rpc_address,
            native_port: local.native_port,
            clock: now.0,
            num_tokens: features
                .contains(&ClusterFeature::TabletMigration.name())
                .then_some(local.join.num_tokens),
            initial_token: local.join.initial_token.clone(),
            replace: local.join.replace.clone(),
            ignore_nodes: local.join.ignore_nodes.clone(),
            asks_why: false,
            name: local.join.name.clone(),
        }
    }

    /// Whether it asks for something that an earlier release would ignore.
    #[must_use]
    pub fn needs_migration(&self) -> bool {
        self.replace.is_some() || self.initial_token.is_some() || self.num_tokens == Some(0)
    }

    pub(crate) fn addresses(&self) -> NodeAddresses {
        NodeAddresses {
            internal: self.internal,
            clients: self.clients,
            native_port: self.native_port,
        }
    }
}
