//! `system.protocol_servers`: where the node listens for clients.

use std::net::SocketAddr;

use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let address = SocketAddr::from(view.config.native());
    let key = system::protocol_servers::Key {
        name: "native".to_owned(),
    };
    let row = system::protocol_servers::Row {
        listen_addresses: vec![address.to_string()],
        protocol: "cql".to_owned(),
        protocol_version: view.node.versions.protocol.to_string(),
    };
    rows.add(system::protocol_servers::insert(&key, &row, view.now))
}
