//! Checks and queues the repairs that operators ask for.

use std::collections::BTreeSet;

use cql_types::{HostId, TableId, Token};
use node_api::{AdminError, RepairId, RepairRequest, RepairTablets};
use node_cluster::{ClusterFeature, ClusterState, TokenRanges};
use node_env::Published;
use node_repair::{RepairScope, Repairs, TabletChoice};

const fn rejected(why: String) -> AdminError {
    AdminError::Rejected { why }
}

/// Checks and queues a repair.
///
/// # Errors
/// It names something unknown, some node is not upgraded, or too many repairs wait.
pub fn request_repair(
    states: &Published<ClusterState>,
    repairs: &Repairs,
    request: &RepairRequest,
) -> Result<RepairId, AdminError> {
    let state = states.load();
    if !state.feature_enabled(ClusterFeature::Repair) {
        return Err(rejected(
            "the cluster has not enabled the feature repair; upgrade all nodes first".to_owned(),
        ));
    }
    let mut scope = RepairScope::whole(tables(&state, request)?);
    scope.is_incremental = request.is_incremental;
    if !request.ranges.is_empty() {
        scope.ranges = ring_ranges(&request.ranges);
    }
    match &request.tablets {
        RepairTablets::All => {}
        RepairTablets::Local => scope.tablets = TabletChoice::Local,
        RepairTablets::Primary => scope.tablets = TabletChoice::Primary,
        RepairTablets::Owning(tokens) => {
            let maps = scope
                .tables
                .iter()
                .filter_map(|table| state.tablets.get(*table));
            let tablets = maps
                .flat_map(|map| map.ranges())
                .map(|(first, tablet)| (first, tablet.last_token));
            scope.ranges = tablets
                .filter(|(first, last)| tokens.iter().any(|token| (first..=last).contains(&token)))
                .collect();
        }
    }
    let has_work = |scope: &RepairScope| {
        scope
            .tables
            .iter()
            .any(|table| !scope.ranges_of(&state, *table).is_empty())
    };
    let had_work = has_work(&scope);
    scope.hosts = participants(&state, request)?;
    if had_work && !has_work(&scope) {
        return Err(rejected(
            "no tablet has two replicas among these nodes; name at least two replicas".to_owned(),
        ));
    }
    let task = repairs
        .request(scope)
        .map_err(|_| AdminError::Busy("too many repairs are waiting"))?;
    Ok(RepairId {
        number: task.number.unwrap_or_default(),
        task: task.id,
    })
}

/// Base tables first, since their repair writes to their views. The tokens of a table mean nothing to its views.
/// A CDC log stands for its base, whose sessions cover both.
fn tables(state: &ClusterState, request: &RepairRequest) -> Result<Vec<TableId>, AdminError> {
    let keyspace = state
        .schema
        .keyspace(&request.keyspace)
        .ok_or_else(|| AdminError::UnknownKeyspace(request.keyspace.clone()))?;
    let has_tokens =
        !request.ranges.is_empty() || matches!(request.tablets, RepairTablets::Owning(_));
    let mut named = BTreeSet::new();
    for name in &request.tables {
        let table = keyspace
            .table(name)
            .ok_or_else(|| AdminError::UnknownTable {
                keyspace: request.keyspace.clone(),
                table: name.clone(),
            })?;
        named.extend(
            table
                .views()
                .iter()
                .copied()
                .filter(|_| !has_tokens)
                .chain([state.tablets.base_of(table.id)]),
        );
    }
    let tables = || {
        keyspace
            .tables
            .values()
            .filter(|table| !table.is_cdc_log())
            .filter(|table| named.is_empty() || named.contains(&table.id))
    };
    let ordered = [false, true]
        .into_iter()
        .flat_map(|is_view| tables().filter(move |table| table.view.is_some() == is_view));
    Ok(ordered.map(|table| table.id).collect())
}

fn ring_ranges(ranges: &[(Token, Token)]) -> TokenRanges {
    let mut all = TokenRanges::default();
    for &(start, end) in ranges {
        let wraps = start >= end;
        // No partition has the least token, but the first tablet begins with it.
        if wraps || start == Token::MIN {
            all.add(Token::MIN, end);
        }
        if let Some(first) = start.next() {
            all.add(first, if wraps { Token::MAX } else { end });
        }
    }
    all
}

fn participants(
    state: &ClusterState,
    request: &RepairRequest,
) -> Result<Option<BTreeSet<HostId>>, AdminError> {
    let (topology, centers) = (&state.topology, &request.data_centers);
    let find = |names: &[String]| {
        let found = names.iter().map(|name| {
            topology.find_node(name).ok_or_else(|| {
                rejected(format!(
                    "`{name}` is no node of the cluster; `nodetool status` lists them"
                ))
            })
        });
        found.collect::<Result<BTreeSet<_>, _>>()
    };
    let (named, ignored) = (find(&request.hosts)?, find(&request.ignored_hosts)?);
    if let Some(name) = centers.iter().find(|name| {
        topology
            .present()
            .all(|(_, node)| node.data_center != **name)
    }) {
        return Err(rejected(format!(
            "`{name}` is no data center of the cluster; `nodetool status` lists them"
        )));
    }
    let taking_part = topology.present().filter(|(host, node)| {
        (named.is_empty() || named.contains(host))
            && (centers.is_empty() || centers.contains(&node.data_center))
            && !ignored.contains(host)
    });
    Ok((named.len() + ignored.len() + centers.len() > 0)
        .then(|| taking_part.map(|(host, _)| host).collect()))
}
