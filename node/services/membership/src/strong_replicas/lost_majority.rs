//! Recovers the strongly consistent tablets that have lost their Raft majority to removed nodes.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, Token};
use node_api::{AdminError, LostTablet};
use node_cluster::{ClusterFeature, ClusterState, Tablet};
use node_env::Deadline;
use node_strong::LogEnd;
use node_topology::{TabletRecovery, survivors};

use super::context::StrongReplicaContext;
use crate::errors::from_group0_error;

/// How long group 0 has for a read barrier, and a replica to say where its log ends.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The tablets that need a recovery, each with its first token.
pub fn lost_tablets(state: &ClusterState) -> impl Iterator<Item = (&Arc<Table>, Token, &Tablet)> {
    let has_exclusions = state.topology.nodes.values().any(|node| node.is_excluded);
    let tables = state
        .tablets
        .strongly_consistent()
        .filter(move |_| has_exclusions);
    let maps = tables.filter_map(|id| state.schema.table_by_id(id).zip(state.tablets.get(id)));
    let tablets = maps.flat_map(|(table, map)| {
        map.ranges()
            .map(move |(first, tablet)| (table, first, tablet))
    });
    tablets.filter(|(_, _, tablet)| !survivors(state, tablet).is_empty())
}

/// The survivor that has all committed writes of the others.
async fn best_survivor(
    node: &StrongReplicaContext,
    state: &ClusterState,
    table: &Arc<Table>,
    tablet: &Tablet,
) -> Result<TabletRecovery, AdminError> {
    let (mut ends, last_token) = (Vec::new(), tablet.last_token);
    let refuse = |host: HostId, why: &str| AdminError::Failed {
        why: format!(
            "node {} has a replica of {}.{}, and {why}. Nothing was changed",
            state.topology.format_addresses([host]).unwrap_or_default(),
            table.keyspace,
            table.name
        ),
    };
    for host in survivors(state, tablet)
        .into_iter()
        .map(|replica| replica.host)
    {
        let deadline = Deadline::after(RESPONSE_TIMEOUT);
        let end = node
            .strong
            .log_end(state, table, last_token, host, deadline)
            .await;
        let end = end.map_err(|why| {
            refuse(
                host,
                &format!("{why}; start or restart that node, or remove it too"),
            )
        })?;
        ends.push((end, host));
    }
    // Release 0.4 takes a split that it has not applied for an empty log. Only a replica that has applied it is surely better.
    let is_unsure = |(end, host): &&(LogEnd, HostId)| {
        let peer = state.topology.nodes.get(host);
        end.index == 0
            && peer.is_some_and(|peer| !peer.supports(ClusterFeature::RecoverableTabletLogs))
    };
    let has_own_log = |(end, _): &(LogEnd, HostId)| end.index > 0 && end.ancestor.is_none();
    if ends.len() > 1
        && !ends.iter().any(has_own_log)
        && let Some((_, host)) = ends.iter().find(is_unsure)
    {
        return Err(refuse(
            *host,
            "its release cannot say which writes it has of a tablet that was just split; upgrade that node",
        ));
    }
    let Some((_, survivor)) = ends
        .into_iter()
        .max_by_key(|(end, host)| (end.rank(), *host))
    else {
        unreachable!("a tablet that can be recovered has a survivor")
    };
    Ok(TabletRecovery {
        table: table.id,
        last_token,
        survivor,
    })
}

/// Lists the tablets that have lost their Raft majority to removed nodes; with `force`, each goes on from its best replica.
///
/// # Errors
/// A survivor does not respond, or group 0 has no quorum.
///
/// # Cancel safety
/// Some tablets may be recovered; the next call does the rest.
pub async fn recover_tablets(
    node: StrongReplicaContext,
    force: bool,
) -> Result<Vec<LostTablet>, AdminError> {
    let barrier = node.group0.read_barrier(RESPONSE_TIMEOUT).await;
    barrier.map_err(|error| AdminError::Failed {
        why: format!("nothing was changed; if most nodes are gone for good, run `messina nodetool recover` first: {error}"),
    })?;
    let (state, mut left, mut report) = (node.published.load(), Vec::new(), Vec::new());
    let lost = Vec::from_iter(lost_tablets(&state));
    for (table, first, tablet) in lost {
        let recovery = best_survivor(&node, &state, table, tablet).await?;
        report.push(LostTablet {
            keyspace: table.keyspace.to_string(),
            table: table.name.to_string(),
            first_token: first.0,
            last_token: tablet.last_token.0,
            survivor: state
                .topology
                .format_addresses([recovery.survivor])
                .unwrap_or_default(),
        });
        left.push(recovery);
    }
    drop(state);
    // In the order of their tokens: a tablet that was split off is recovered before any replica gives up the log of its parent.
    while force && !left.is_empty() {
        node.group0
            .recover_tablets(left.clone())
            .await
            .map_err(from_group0_error)?;
        let (state, before) = (node.published.load(), left.len());
        left.retain(|recovery| recovery.check(&state).is_some());
        if left.len() == before {
            return Err(AdminError::Failed {
                why: format!("{before} tablets were not recovered; try again"),
            });
        }
    }
    Ok(report)
}
