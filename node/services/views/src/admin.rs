//! What operators ask about views and global indexes.

use std::net::IpAddr;
use std::sync::Arc;

use cql_schema::{Keyspace, Table};
use node_api::{AdminError, ViewBuildStatus, ViewCheckResult};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Published};

use crate::checks::context::ViewCheckContext;
use crate::checks::tasks::operator_name;

/// The handles that requests about views and their builds use.
pub struct ViewAdmin {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
}

impl node_api::ViewApi for ViewAdmin {
    fn list(&self, keyspace: &str) -> Result<Vec<String>, AdminError> {
        view_names(&self.published.load(), keyspace)
    }

    fn view_build_statuses(
        &self,
        keyspace: &str,
        view: &str,
    ) -> Result<Vec<(IpAddr, ViewBuildStatus)>, AdminError> {
        build_statuses(&self.published.load(), keyspace, view)
    }
}

fn find_keyspace<'s>(state: &'s ClusterState, name: &str) -> Result<&'s Keyspace, AdminError> {
    let found = state.schema.keyspace(name).map(|keyspace| &**keyspace);
    found.ok_or_else(|| AdminError::UnknownKeyspace(name.to_owned()))
}

fn views(keyspace: &Keyspace) -> impl Iterator<Item = &Arc<Table>> {
    keyspace.tables.values().filter(|one| one.view.is_some())
}

/// An index that is named like a materialized view is reached as `<table>.<index>`.
fn view_named<'k>(keyspace: &'k Keyspace, name: &str) -> Option<&'k Arc<Table>> {
    let exact = keyspace.tables.get(name).filter(|one| one.view.is_some());
    exact.or_else(|| views(keyspace).find(|one| operator_name(one) == name))
}

fn find_view<'s>(
    state: &'s ClusterState,
    keyspace: &str,
    name: &str,
) -> Result<&'s Arc<Table>, AdminError> {
    let found = find_keyspace(state, keyspace)?;
    view_named(found, name).ok_or_else(|| AdminError::Rejected {
        why: match found.index(name) {
            Some(_) => format!(
                "index `{name}` is stored with the rows of its table, and has no view of its own"
            ),
            None => format!(
                "materialized view or global index `{name}` does not exist in keyspace `{keyspace}`"
            ),
        },
    })
}

/// The views and global indexes of a keyspace.
fn view_names(state: &ClusterState, keyspace: &str) -> Result<Vec<String>, AdminError> {
    let keyspace = find_keyspace(state, keyspace)?;
    let name_of = |view: &Arc<Table>| {
        let short = operator_name(view);
        let is_its_own = view_named(keyspace, short).is_some_and(|found| found.id == view.id);
        if is_its_own { short } else { &view.name }.to_owned()
    };
    Ok(views(keyspace).map(name_of).collect())
}

/// Begins a view check, or finds the same one pending, and waits for its end.
///
/// # Errors
/// There is no such view, it is still building, or the check has failed or was aborted.
///
/// # Cancel safety
/// The check goes on.
pub async fn check_view(
    node: &ViewCheckContext,
    keyspace: &str,
    name: &str,
    repair: bool,
) -> Result<ViewCheckResult, AdminError> {
    let task = {
        let state = node.published.load();
        let view = find_view(&state, keyspace, name)?;
        if !state.is_view_built(view.id) {
            return Err(AdminError::Rejected {
                why: format!(
                    "{keyspace}.{name} is still being built; see `nodetool viewbuildstatus`"
                ),
            });
        }
        node.view_checks.request(view, repair)?
    };
    task.outcome().await.map_err(|why| AdminError::Failed {
        why: format!("the check of {keyspace}.{name} has not finished: {why}"),
    })?;
    let report = *task.job.report.lock();
    Ok(ViewCheckResult {
        base_rows: report.base_rows,
        view_rows: report.view_rows,
        missing: report.missing,
        surplus: report.surplus,
        different: report.different,
        skipped: report.skipped,
        repaired: report.repaired,
    })
}

/// How far each node has built a view.
fn build_statuses(
    state: &ClusterState,
    keyspace: &str,
    name: &str,
) -> Result<Vec<(IpAddr, ViewBuildStatus)>, AdminError> {
    let view = find_view(state, keyspace, name)?;
    let build = state.view_build(view.id);
    let status = |host| match build.as_ref().and_then(|build| build.next_token(host)) {
        Some(_) => ViewBuildStatus::Started,
        None => ViewBuildStatus::Success,
    };
    let nodes = state.topology.present();
    let mut statuses = Vec::from_iter(
        nodes.filter_map(|(host, node)| Some((node.addresses?.internal, status(host)))),
    );
    statuses.cold_sort_by_key(|(address, _)| *address);
    Ok(statuses)
}
