//! The automatic snapshot of the replicas that an `ALTER KEYSPACE` takes from this node.
//!
//! It grows with each tablet that leaves, under one tag for all nodes. Like that of a DROP it copies nothing: the ranges are
//! dead, and only their discard waits. Their table still exists, so `restore --undo` never chooses it.

use std::collections::BTreeMap;

use cql_schema::Table;
use cql_types::{TableId, Token, timeuuid_micros};
use node_cluster::{ClusterState, ReplicationChange, Tablet, TabletMap, TokenRanges};
use node_env::ColdSort as _;
use node_storage::Storage;
use system_tables::types::TabletStage;

use crate::catalog::{Catalog, Names, SavedRange, SavedTable, ranges_of_tablets};
use crate::manifest::{Content, Manifest};
use crate::renames::LiveTables;
use crate::store::Snapshots;

/// So much of each range is read for an estimate of its size, and so many ranges of a table.
const SAMPLE_BYTES: u64 = 64 << 10;
const SAMPLES_MAX: usize = 16;

/// A message names so many missing ranges.
const GAPS_NAMED_MAX: usize = 16;

/// Whether a tag is that of such a snapshot. It has only the tablets that have lost a replica.
#[must_use]
pub fn is_of_deleted_replicas(tag: &str) -> bool {
    tag.starts_with(ReplicationChange::TAG_PREFIX)
}

/// Names the tokens that no range of a table has, if there are any.
#[must_use]
pub fn describe_missing_tokens(table: &SavedTable) -> Option<String> {
    let ranges = table.ranges.iter();
    let saved = TokenRanges::from_iter(ranges.map(|one| (Token(one.first), Token(one.last))));
    let gap_from = |first| saved.first_gap(first, Token::MAX);
    let next = |(_, last): &(Token, Token)| gap_from(last.next()?);
    let gaps = Vec::from_iter(std::iter::successors(gap_from(Token::MIN), next));
    gaps.first()?;
    let sizes = gaps
        .iter()
        .map(|(first, last)| u128::from(last.0.abs_diff(first.0)));
    let percent = (sizes.sum::<u128>() * 100).div_ceil(1 << 64);
    let named = gaps.iter().take(GAPS_NAMED_MAX);
    let mut named = Vec::from_iter(named.map(|(first, last)| format!("{} to {}", first.0, last.0)));
    if gaps.len() > named.len() {
        named.push(format!("and {} more", gaps.len() - named.len()));
    }
    Some(format!(
        "The snapshot lacks {percent}% of the tokens of {}, whose rows are not restored: {}.",
        table.full_name(),
        named.join(", ")
    ))
}

/// What this node stores of the tablets whose next stage deletes its replica without a successor.
fn departing_ranges(state: &ClusterState, table: &Table, _: &TabletMap) -> Vec<SavedRange> {
    let departs = |tablet: &Tablet| {
        let stage = tablet.transition.as_ref().map(|one| one.stage);
        stage == Some(TabletStage::UseNew)
            && tablet.pending_replica().is_none()
            && tablet.leaving_replica().map(|one| one.host) == Some(state.local.host_id)
    };
    let moving = state.tablets.transitions_on(state.local.host_id);
    let departing = moving.filter(|(id, _, tablet, _)| *id == table.id && departs(tablet));
    let tablets = departing.map(|(_, first, tablet, _)| (first, tablet));
    ranges_of_tablets(state, table, tablets)
}

/// The snapshots that grow by the step from `before` to `after`, of which only the system tables need be current.
/// `changed` are the tables whose spaces change, and `is_live` says whether a range of one is still in use afterwards.
pub(crate) fn grown_manifests(
    snapshots: &Snapshots,
    (before, after): (&ClusterState, &ClusterState),
    changed: impl Iterator<Item = TableId>,
    is_live: impl Fn(TableId, &SavedRange) -> bool,
    ttl: u32,
) -> Vec<Manifest> {
    let mut names = BTreeMap::<String, Names>::new();
    for table in changed.filter_map(|id| before.schema.table_by_id(id)) {
        if let Some(change) = before.topology.replication_changes.get(&*table.keyspace)
            && table.options.allow_auto_snapshot
        {
            let tag = ReplicationChange::snapshot_tag(change.request, &table.keyspace);
            let name = format!("{}.{}", table.keyspace, table.name);
            names.entry(tag).or_default().0.push(name);
        }
    }
    let manifests = names.into_iter().filter_map(|(tag, names)| {
        let mut catalog = Catalog::of(before, &names, departing_ranges);
        for table in &mut catalog.tables {
            let id = TableId(table.id.uuid());
            table.ranges.retain(|range| !is_live(id, range));
        }
        catalog.tables.retain(|table| !table.ranges.is_empty());
        catalog.tables.first()?;
        if let Some(earlier) = snapshots.get(&tag) {
            let mut earlier = earlier.catalog.clone();
            LiveTables::of_state(before).follow(&mut earlier);
            add_earlier(&mut catalog, &earlier);
        }
        Some(Manifest {
            tag,
            // It expires after its last tablet, however long the change has taken.
            created_at: timeuuid_micros(&after.newest_change())?,
            ttl,
            content: Content::Kept,
            catalog,
            is_encrypted: false,
        })
    });
    manifests.collect()
}

/// Adds the ranges that have left before, unless their table was since truncated or created anew. The newer schema knows all columns.
fn add_earlier(catalog: &mut Catalog, earlier: &Catalog) {
    for old in &earlier.tables {
        let mut tables = catalog.tables.iter_mut();
        match tables.find(|new| new.name == old.name) {
            Some(new) if (new.id, new.truncation) == (old.id, old.truncation) => {
                new.ranges.extend_from_slice(&old.ranges);
                new.ranges.sort_by_key(|range| range.first);
                // A step is applied again if the node stopped before it was durable.
                new.ranges.dedup_by_key(|range| range.first);
            }
            Some(_) => {}
            None => catalog.tables.push(old.clone()),
        }
    }
    catalog.tables.cold_sort_by(|a, b| a.name.cmp(&b.name));
}

/// About the bytes of a table's ranges. The size of their spaces would include the tablets that have stayed. Blocks.
pub(crate) fn estimate_bytes(storage: &Storage, table: &SavedTable) -> u64 {
    let tokens = |range: &SavedRange| u128::from(range.last.abs_diff(range.first)) + 1;
    let step = table.ranges.len().div_ceil(SAMPLES_MAX).max(1);
    let (mut bytes, mut sampled) = (0_u64, 0);
    for range in table.ranges.iter().step_by(step) {
        let stored = range.stored();
        // A range that cannot be read is reported by whoever restores it.
        if let Ok(sample) = storage.sample_range(stored, SAMPLE_BYTES) {
            let found = sample.estimate(stored.first, stored.last);
            bytes = bytes.saturating_add(found.partitions.saturating_mul(found.partition_bytes));
            sampled += tokens(range);
        }
    }
    let all = u128::from(bytes).saturating_mul(table.ranges.iter().map(tokens).sum());
    u64::try_from(all.checked_div(sampled).unwrap_or(0)).unwrap_or(u64::MAX)
}
