//! Tries the statements of a restore on a copy of the schema, by the same code that runs them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::{Change, DataCenter, DryRun, Replication, Schema, apply};
use cql_types::{HostId, Uuid};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::ColdFromIter as _;

use crate::error::StepError;
use crate::execute::{parse, schema_change};

/// For each statement, why it would fail. Later ones are tried without it.
pub(crate) fn plan(
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    statements: &[String],
    is_from_scratch: bool,
) -> Vec<Option<String>> {
    let mut nodes = BTreeMap::cold_from_iter([(&*state.local.data_center, 0)]);
    for (_, node) in state.topology.present() {
        *nodes.entry(&node.data_center).or_default() += 1;
    }
    let data_centers = nodes.into_iter().map(|(name, nodes)| DataCenter {
        name: Arc::from(name),
        nodes,
    });
    let mut schema = if is_from_scratch {
        Schema::empty(Uuid::nil())
    } else {
        state.schema.clone()
    };
    let mut trial = DryRun::new(&schema, data_centers.collect());
    let is_finalized = is_from_scratch || state.feature_enabled(ClusterFeature::FINALIZED);
    let mut run = |text: &str| {
        let change = schema_change(&parse(text)?, &schema, &[], is_finalized)?;
        let after = apply(&change, &schema, &mut trial)?.schema;
        if let Change::CreateTable(create) = &change
            && !is_from_scratch
            && let Some(keyspace) = after.keyspace(&create.keyspace)
            && keyspace
                .table(&create.name)
                .is_some_and(|table| table.is_strongly_consistent)
        {
            check_live_nodes(state, down, &keyspace.replication)?;
        }
        schema = after;
        Ok::<_, StepError>(())
    };
    statements
        .iter()
        .map(|text| run(text).err().map(String::from))
        .collect()
}

/// A strongly consistent table is loaded only into a majority of its replicas, so it must be possible to place those on live nodes.
fn check_live_nodes(
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    replication: &Replication,
) -> Result<(), StepError> {
    let factors = match replication {
        Replication::Simple { rf } => vec![(None, *rf)],
        Replication::NetworkTopology { per_dc } => per_dc
            .iter()
            .map(|(name, rf)| (Some(&**name), *rf))
            .collect(),
        Replication::Local | Replication::Everywhere => Vec::new(),
    };
    let (mut all_dead, mut placed, mut placed_live) = (Vec::new(), 0, 0);
    for (data_center, factor) in factors {
        let nodes = state.topology.present().filter(|(_, node)| {
            node.accepts_tablets() && data_center.is_none_or(|name| *name == *node.data_center)
        });
        let (dead, live): (Vec<_>, Vec<_>) = nodes
            .map(|(host, _)| host)
            .partition(|host| down.contains(host));
        placed += (live.len() + dead.len()).min(factor as usize);
        placed_live += live.len().min(factor as usize);
        all_dead.extend(dead);
    }
    if placed > placed_live && 2 * placed_live <= placed {
        return Err(StepError::Permanent(format!(
            "a strongly consistent table needs a majority of its replicas, and these nodes are down: {}; \
             start, replace or remove them, or leave it out with --except",
            state
                .topology
                .format_addresses(all_dead)
                .unwrap_or_default()
        )));
    }
    Ok(())
}
