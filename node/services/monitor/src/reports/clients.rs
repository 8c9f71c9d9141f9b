//! The client connections of a node.

use std::cmp::Reverse;

use node_api::reports::ROWS_MAX;
use node_env::ColdSort as _;
use serde_json::{Value, json};

use crate::context::MonitorContext;

pub(super) fn report(node: &MonitorContext) -> Value {
    let shards = node.clients.connected.iter().enumerate();
    let all = shards.flat_map(|(shard, clients)| clients.iter().map(move |client| (shard, client)));
    let mut all = Vec::from_iter(all.map(|(shard, client)| (client.memory(), shard, client)));
    // The list may be cut, and must not lack the clients that hold memory.
    all.cold_sort_by_key(|(memory, ..)| Reverse(*memory));
    let listed = Vec::from_iter(all.iter().take(ROWS_MAX).map(|(memory, shard, client)| {
        let option = |name: &str| {
            client
                .options
                .get(name)
                .map(|value| format!("{value:.200}"))
        };
        json!({
            "address": client.address.ip().to_canonical(),
            "port": client.address.port(),
            "shard": shard,
            "role": client.role.as_deref(),
            "driver_name": option("DRIVER_NAME"),
            "driver_version": option("DRIVER_VERSION"),
            "application_name": option("APPLICATION_NAME"),
            "application_version": option("APPLICATION_VERSION"),
            "protocol_version": client.version.map(|version| version.number()),
            "tls": client.encrypted.is_some(),
            "memory_bytes": memory,
        })
    }));
    json!({ "total": all.len(), "clients": listed })
}
