//! `system.built_views`, `system.view_build_status_v2` and `system.views_builds_in_progress`: how far materialized views are
//! built.

use cql_schema::Table;
use node_cluster::ViewBuild;
use system_tables::system::{built_views, view_build_status_v2, views_builds_in_progress};
use system_tables::types::ViewBuildStatus;

use super::view::{NodeView, Rows, RowsResult};

/// The materialized views, each with its build unless that is complete.
fn builds(node: &NodeView) -> impl Iterator<Item = (&Table, Option<ViewBuild>)> {
    let views = node.state.views().filter(|view| !view.is_index());
    views.map(|view| (&**view, node.state.view_build(view.id)))
}

pub(super) fn add_built(node: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (view, _) in builds(node).filter(|(_, build)| build.is_none()) {
        let key = built_views::Key {
            keyspace_name: view.keyspace.to_string(),
        };
        let row = built_views::Row {
            view_name: view.name.to_string(),
            status_replicated: true,
        };
        rows.add(built_views::insert(&key, &row, node.now))?;
    }
    Ok(())
}

pub(super) fn add_status(node: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (view, build) in builds(node) {
        let key = view_build_status_v2::Key {
            keyspace_name: view.keyspace.to_string(),
            view_name: view.name.to_string(),
        };
        for (host, _) in node.state.topology.present() {
            let status = match build.as_ref().and_then(|build| build.next_token(host)) {
                Some(_) => ViewBuildStatus::Started,
                None => ViewBuildStatus::Success,
            };
            rows.add(view_build_status_v2::insert(
                &key,
                &view_build_status_v2::Row {
                    host_id: host.0,
                    status,
                },
                node.now,
            ))?;
        }
    }
    Ok(())
}

pub(super) fn add_in_progress(node: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (view, build) in builds(node) {
        let Some(next) = build.and_then(|build| build.next_token(node.state.local.host_id)) else {
            continue;
        };
        let key = views_builds_in_progress::Key {
            keyspace_name: view.keyspace.to_string(),
        };
        let row = views_builds_in_progress::Row {
            view_name: view.name.to_string(),
            generation_number: 0,
            last_token: next.0.checked_sub(1).map(|last| last.to_string()),
        };
        rows.add(views_builds_in_progress::insert(&key, &row, node.now))?;
    }
    Ok(())
}
