//! The client connections of a node.

use node_api::reports::ROWS_MAX;
use serde_json::{Value, json};

use crate::context::MonitorContext;

pub(super) fn report(node: &MonitorContext) -> Value {
    let shards = node.clients.connected.iter().enumerate();
    let mut all =
        shards.flat_map(|(shard, clients)| clients.iter().map(move |client| (shard, client)));
    let listed = Vec::from_iter(all.by_ref().take(ROWS_MAX).map(|(shard, client)| {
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
        })
    }));
    json!({ "total": listed.len() + all.count(), "clients": listed })
}
