//! `system.clients`: the connections of all shards, with what their clients said of themselves.

use std::net::IpAddr;
use std::sync::Arc;

use node_query::{ANONYMOUS, ConnectedClient};
use system_tables::types::{ClientType, ConnectionStage};
use system_tables::{system, system_views};

use super::view::{NodeView, Rows, RowsResult};

fn clients(
    view: &NodeView,
) -> impl Iterator<Item = (IpAddr, system::clients::Row, Arc<ConnectedClient>)> {
    let has_logins = view.node.clients.policy.load().authentication.is_on();
    let shards = (0..).zip(view.node.clients.connected.iter());
    shards
        .flat_map(|(shard, clients)| clients.iter().map(move |client| (shard, client)))
        .map(move |(shard_id, client)| {
            let (level, encrypted) = (
                view.state
                    .access
                    .level_of(&client.direct_roles, client.is_control),
                client.encrypted.as_ref(),
            );
            let row = system::clients::Row {
                port: i32::from(client.address.port()),
                client_type: ClientType::Cql,
                client_options: client.options.clone(),
                connection_stage: match client.version {
                    None => ConnectionStage::Establishing,
                    Some(_) if has_logins && client.role.is_none() => {
                        ConnectionStage::Authenticating
                    }
                    Some(_) => ConnectionStage::Ready,
                },
                driver_name: client.options.get("DRIVER_NAME").cloned(),
                driver_version: client.options.get("DRIVER_VERSION").cloned(),
                hostname: None,
                protocol_version: client.version.map(|version| i32::from(version.number())),
                scheduling_group: Some(format!("sl:{}", level.shares_level.name)),
                shard_id,
                ssl_cipher_suite: encrypted.map(|tls| tls.cipher_suite.clone()),
                ssl_enabled: encrypted.is_some(),
                ssl_protocol: encrypted.map(|tls| tls.protocol.to_owned()),
                username: client.role.as_deref().unwrap_or(ANONYMOUS).to_owned(),
            };
            (client.address.ip().to_canonical(), row, client)
        })
}

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    clients(view).try_for_each(|(address, row, _)| {
        rows.add(system::clients::insert(
            &system::clients::Key { address },
            &row,
            view.now,
        ))
    })
}

/// `system_views.clients`.
pub(super) fn add_view(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    clients(view).try_for_each(|(address, row, client)| {
        let row = system_views::clients::Row {
            connection_stage: format!("{:?}", row.connection_stage).to_lowercase(),
            port: row.port,
            client_options: row.client_options,
            driver_name: row.driver_name,
            driver_version: row.driver_version,
            hostname: row.hostname,
            protocol_version: row.protocol_version,
            ssl_cipher_suite: row.ssl_cipher_suite,
            ssl_enabled: row.ssl_enabled,
            ssl_protocol: row.ssl_protocol,
            username: row.username,
            keyspace_name: client.keyspace.as_deref().map(String::from),
            request_count: client.requests.get().cast_signed(),
        };
        rows.add(system_views::clients::insert(
            &system_views::clients::Key { address },
            &row,
            view.now,
        ))
    })
}
