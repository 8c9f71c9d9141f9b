//! Estimates the partitions of a table on this node. They are spread evenly over its tablets, so a few of them stand for all.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cql_types::{Space, TableId, Token};
use node_cluster::{ClusterState, Completeness};
use node_storage::{Estimate, Sample, SpaceRange, Storage, StorageError};

/// Bytes that are read for all tables together, and for each of their spaces at least.
const READ_MAX: u64 = 32 << 20;
const TABLE_READ_MIN: u64 = 16 << 10;

/// The last token before a tablet, and its own.
type Bounds = (Token, Token);

pub(crate) fn tokens((start, last): Bounds) -> RangeInclusive<Token> {
    start.next().unwrap_or(start)..=last
}

/// The tablets of a table that this node has all data of.
pub(crate) fn held_tablets(state: &ClusterState, table: TableId) -> Vec<Bounds> {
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
pub(crate) fn samples(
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

pub(crate) fn estimate(samples: &[SpaceSample], tablet: &RangeInclusive<Token>) -> Estimate {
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

/// The bytes that may be read of each of so many tables.
pub(crate) fn read_budget(tables: usize) -> u64 {
    (READ_MAX / tables.max(1) as u64).max(TABLE_READ_MIN)
}
