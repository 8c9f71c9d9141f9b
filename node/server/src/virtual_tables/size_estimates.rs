//! `system.size_estimates`: about how much data there is in the tablets that this node holds.
//!
//! As in Cassandra, one node of each data center lists a range, so the estimates of its nodes add up.
//! The partitions of a table are spread evenly over its tablets, so a few of them stand for all.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cql_schema::KeyspaceKind;
use cql_types::{HostId, Space, TableId, Token};
use node_cluster::{ClusterState, Completeness};
use node_storage::{Estimate, Sample, SpaceRange, Storage, StorageError};
use system_tables::system::size_estimates::{Key, Row, TABLE, insert};

use super::view::{NodeView, Rows, RowsResult};

/// Bytes that are read for all tables together, and for each of their spaces at least.
const READ_MAX: u64 = 32 << 20;
const TABLE_READ_MIN: u64 = 16 << 10;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (state, storage) = (&view.state, &view.node.storage);
    let keyspaces = || {
        let all = state.schema.keyspaces();
        all.filter(|keyspace| keyspace.kind == KeyspaceKind::User)
    };
    let tables: usize = keyspaces().map(|keyspace| keyspace.tables.size()).sum();
    let table_max = (READ_MAX / tables.max(1) as u64).max(TABLE_READ_MIN);
    for keyspace in keyspaces() {
        let key = Key {
            keyspace_name: keyspace.name.to_string(),
        };
        // Nobody looks at the data of other keyspaces.
        if !rows.want(&TABLE.key(&key)?) {
            continue;
        }
        for table in keyspace.tables.values().filter(|table| !table.is_index()) {
            let samples = samples(state, storage, table.id, table_max)?;
            let held = held_tablets(state, table.id).into_iter();
            for (start, last) in held.filter(|(_, last)| is_primary(state, table.id, *last)) {
                let estimate = estimate(&samples, &tokens((start, last)));
                let row = Row {
                    table_name: table.name.to_string(),
                    range_start: start.0.to_string(),
                    range_end: last.0.to_string(),
                    mean_partition_size: estimate.partition_bytes.cast_signed(),
                    // An estimate may be beyond what the column holds.
                    partitions_count: i64::try_from(estimate.partitions).unwrap_or(i64::MAX),
                };
                rows.add(insert(&key, &row, view.now))?;
            }
        }
    }
    Ok(())
}

/// The last token before a tablet, and its own.
type Bounds = (Token, Token);

fn tokens((start, last): Bounds) -> RangeInclusive<Token> {
    start.next().unwrap_or(start)..=last
}

/// The tablets of a table that this node has all data of.
fn held_tablets(state: &ClusterState, table: TableId) -> Vec<Bounds> {
    let tablets = state
        .tablets
        .get(table)
        .into_iter()
        .flat_map(|map| map.tablets());
    let mut before = Token::MIN;
    let held = tablets.filter_map(|tablet| {
        let start = std::mem::replace(&mut before, tablet.last_token);
        let (_, completeness) = tablet.storage_on(state.local.host_id)?;
        (completeness == Completeness::Complete).then_some((start, tablet.last_token))
    });
    held.collect()
}

/// Whether this node lists a tablet. The replicas in a data center take turns, so that each has tablets to list.
fn is_primary(state: &ClusterState, table: TableId, last: Token) -> bool {
    let Some((map, tablet)) = state
        .tablets
        .get(table)
        .and_then(|map| Some((map, map.tablet(last)?)))
    else {
        return false;
    };
    let is_here = |host: &HostId| {
        let node = state.topology.nodes.get(host);
        *host == state.local.host_id
            || node.is_some_and(|node| {
                !node.is_excluded && node.data_center == state.local.data_center
            })
    };
    let hosts = tablet
        .replica_sets()
        .read
        .iter()
        .map(|replica| replica.host);
    let hosts = BTreeSet::from_iter(hosts.filter(is_here));
    hosts.iter().nth(map.index(last) % hosts.len().max(1)) == Some(&state.local.host_id)
}

/// The tokens that two ranges share.
fn overlap(
    one: &RangeInclusive<Token>,
    other: &RangeInclusive<Token>,
) -> Option<RangeInclusive<Token>> {
    let shared = *one.start().max(other.start())..=*one.end().min(other.end());
    (!shared.is_empty()).then_some(shared)
}

/// The ranges that this node holds of one space, ascending, and a sample that stands for them.
type SpaceSample = (Vec<RangeInclusive<Token>>, Sample);

/// A sample of each space of a table. A space may cover tokens that the node does not hold, and a tablet several spaces.
fn samples(
    state: &ClusterState,
    storage: &Storage,
    table: TableId,
    bytes_max: u64,
) -> Result<Vec<SpaceSample>, StorageError> {
    let tablets = Vec::from_iter(held_tablets(state, table).into_iter().map(tokens));
    let assignments = state
        .space_assignments(table)
        .into_iter()
        .flat_map(|all| all.iter());
    let mut spaces = BTreeMap::<Space, Vec<_>>::new();
    for assigned in assignments.filter(|assigned| !assigned.is_pending) {
        let held = tablets
            .iter()
            .filter_map(|tablet| overlap(tablet, &(assigned.first..=assigned.last)));
        spaces.entry(assigned.space).or_default().extend(held);
    }
    let space_max = (bytes_max / spaces.len().max(1) as u64).max(TABLE_READ_MIN);
    let mut samples = Vec::new();
    for (space, held) in spaces {
        if let (Some(first), Some(last)) = (held.first(), held.last()) {
            let range = SpaceRange {
                space,
                first: *first.start(),
                last: *last.end(),
            };
            let sample = storage.sample_range(range, space_max)?.within(&held);
            samples.push((held, sample));
        }
    }
    Ok(samples)
}

fn estimate(samples: &[SpaceSample], tablet: &RangeInclusive<Token>) -> Estimate {
    let (mut partitions, mut bytes) = (0_u128, 0_u128);
    for (held, sample) in samples {
        let from = held.partition_point(|range| range.end() < tablet.start());
        for range in held
            .iter()
            .skip(from)
            .map_while(|range| overlap(range, tablet))
        {
            let part = sample.estimate(*range.start(), *range.end());
            partitions += u128::from(part.partitions);
            bytes = bytes
                .saturating_add(u128::from(part.partitions) * u128::from(part.partition_bytes));
        }
    }
    Estimate {
        partitions: u64::try_from(partitions).unwrap_or(u64::MAX),
        partition_bytes: u64::try_from(bytes.checked_div(partitions).unwrap_or(0))
            .unwrap_or(u64::MAX),
    }
}
