//! `system_virtual_schema`: the virtual tables themselves.

use std::sync::Arc;

use cql_schema::{KeyspaceKind, Table};
use node_cluster::ColumnPart;
use system_tables::{HomeKind, catalog, system_virtual_schema};

use super::view::{NodeView, Rows, RowsResult};

fn virtual_tables() -> impl Iterator<Item = &'static Arc<Table>> {
    let tables = catalog::tables().iter();
    let tables = tables.filter(|table| table.home() == HomeKind::Virtual);
    tables.map(|table| table.schema())
}

/// Those of which `system_schema` says nothing: drivers take a keyspace from one of the two.
pub(super) fn add_keyspaces(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let keyspaces = view.state.schema.keyspaces();
    for keyspace in keyspaces.filter(|keyspace| keyspace.kind == KeyspaceKind::Virtual) {
        let key = system_virtual_schema::keyspaces::Key {
            keyspace_name: keyspace.name.to_string(),
        };
        let row = system_virtual_schema::keyspaces::Row {};
        rows.add(system_virtual_schema::keyspaces::insert(
            &key, &row, view.now,
        ))?;
    }
    Ok(())
}

pub(super) fn add_tables(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for table in virtual_tables() {
        let key = system_virtual_schema::tables::Key {
            keyspace_name: table.keyspace.to_string(),
        };
        let row = system_virtual_schema::tables::Row {
            table_name: table.name.to_string(),
            comment: table.options.comment.clone(),
        };
        rows.add(system_virtual_schema::tables::insert(&key, &row, view.now))?;
    }
    Ok(())
}

pub(super) fn add_columns(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for table in virtual_tables() {
        let key = system_virtual_schema::columns::Key {
            keyspace_name: table.keyspace.to_string(),
        };
        for column in table.columns() {
            let part = ColumnPart::of(column);
            let row = system_virtual_schema::columns::Row {
                table_name: table.name.to_string(),
                column_name: column.name.to_string(),
                clustering_order: part.order,
                column_name_bytes: column.name.as_bytes().to_vec(),
                kind: part.role,
                position: part.position,
                r#type: column.ty.to_string(),
            };
            rows.add(system_virtual_schema::columns::insert(&key, &row, view.now))?;
        }
    }
    Ok(())
}
