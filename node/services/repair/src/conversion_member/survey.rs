//! Finds the latest write time and the undecided Paxos values of this node's replicas of a table.
//!
//! It reads what was flushed since a repair or a survey has read all rows, so its cost does not depend on the table's size.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::PurgePolicy;
use cql_types::{PartitionKey, Seconds, TableId, Token, WriteTime, length_usize};
use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_cluster::ClusterState;
use node_env::Throttle;
use node_paxos::Ballot;
use node_storage::{ExportCursor, RepairChanges, RepairRead, RepairSnapshot, SpaceRange};

use crate::context::RepairContext;
use crate::error::NodeError;
use crate::local_session::stored_ranges;
use crate::message::Pace;
use crate::newest_writes::{NewestWrite, RangeKey, key_of};
use crate::undecided::{Undecided, undecided_page};

/// What a survey has found.
pub(super) struct Findings {
    /// No write time is later. The first round does not look for it.
    pub(super) newest: WriteTime,
    /// The first and the last token of the range that has that time.
    pub(super) newest_among: (Token, Token),
    /// The partitions with an undecided value.
    pub(super) undecided: Vec<PartitionKey>,
    /// Those of them that had the same value in the survey before.
    pub(super) abandoned: Vec<PartitionKey>,
}

/// What is known of a range.
#[derive(Clone)]
struct Known {
    /// The undecided values hold for all that was flushed before this sequence number of the engine.
    sequence: u64,
    undecided: BTreeSet<(Token, Ballot)>,
    newest: Option<NewestWrite>,
}

/// No space is used again, so what is known of a range cannot outlive its rows.
type Ranges = BTreeMap<RangeKey, Known>;

/// The results of earlier surveys, by the table that is being converted.
#[derive(Default)]
pub(super) struct Surveys(RefCell<BTreeMap<TableId, Ranges>>);

/// The ranges in which this node stores its tablets of some tables and of their CDC logs.
fn own_ranges(state: &ClusterState, tables: &[TableId]) -> Vec<(TableId, SpaceRange)> {
    let logs = tables.iter().filter_map(|table| state.cdc_log(*table));
    let mut found = Vec::new();
    for table in tables.iter().copied().chain(logs) {
        let Some((map, spaces)) = state.tablets.get(table).zip(state.space_assignments(table))
        else {
            continue;
        };
        for (first, tablet) in map.ranges() {
            if tablet.storage_on(state.local.host_id).is_some() {
                let ranges = stored_ranges(spaces, (first.0, tablet.last_token.0));
                found.extend(ranges.map(|range| (table, range)));
            }
        }
    }
    found
}

impl Surveys {
    pub(super) fn retain(&self, is_wanted: impl Fn(TableId) -> bool) {
        self.0.borrow_mut().retain(|table, _| is_wanted(*table));
    }

    /// Flushes the `tables` that are converted with `base`, and reads them.
    pub(super) async fn run(
        &self,
        node: &RepairContext,
        base: TableId,
        tables: &[TableId],
        pace: Pace,
    ) -> Result<Findings, NodeError> {
        let ranges = own_ranges(&node.states.load(), tables);
        let both = ranges
            .iter()
            .flat_map(|(_, range)| [*range, range.companion()]);
        let both = Arc::<[SpaceRange]>::from_iter(both);
        let losses = node.storage.for_repair().lost_ranges();
        if losses
            .iter()
            .any(|lost| both.iter().any(|range| lost.within(*range).is_some()))
        {
            return Err(NodeError::Damaged);
        }
        try_join_all(
            node.shards
                .iter()
                .map(|shard| shard.flush_ranges(Arc::clone(&both))),
        )
        .await?;
        let throttle =
            (pace != Pace::Urgent).then(|| node.env.background.parallel_throttle("conversions"));
        let surveys = stream::iter(ranges)
            .map(|range| self.survey(node, base, range, pace, throttle.as_ref()));
        let mut surveys = surveys.buffer_unordered(node.shards.len());
        let mut all = Findings {
            newest: WriteTime::MIN,
            newest_among: (Token(i64::MIN), Token(i64::MAX)),
            undecided: Vec::new(),
            abandoned: Vec::new(),
        };
        while let Some(found) = surveys.try_next().await? {
            if found.newest > all.newest {
                (all.newest, all.newest_among) = (found.newest, found.newest_among);
            }
            all.undecided.extend(found.undecided);
            all.abandoned.extend(found.abandoned);
        }
        Ok(all)
    }

    async fn survey(
        &self,
        node: &RepairContext,
        base: TableId,
        (table, range): (TableId, SpaceRange),
        pace: Pace,
        throttle: Option<&Throttle>,
    ) -> Result<Findings, NodeError> {
        let (key, storage) = (key_of(range), node.storage.for_repair());
        let known = self
            .0
            .borrow()
            .get(&base)
            .and_then(|all| all.get(&key).cloned());
        // In this order, so that a snapshot has all changes, and the next survey all that it lacks.
        let (sequence, both) = (storage.sequence(), [range, range.companion()]);
        let since = |sequence: Option<u64>| Scan {
            node,
            throttle,
            table,
            changes: (sequence.and_then(|sequence| storage.changes_since(sequence)))
                .map(|all| all.restricted_to(&both)),
            snapshot: storage.snapshot(false).restricted_to(&both),
        };
        let repaired = node.repairs.newest_writes.take(range);
        let mut last = repaired.or_else(|| known.as_ref()?.newest);
        let mut newest = WriteTime::MIN;
        if pace != Pace::First {
            newest = since(last.map(|one| one.sequence))
                .newest_write(range)
                .await?;
            newest = last.map_or(newest, |one| one.time.max(newest));
            last = sequence.map(|sequence| NewestWrite {
                sequence,
                time: newest,
            });
        }
        let scan = since(known.as_ref().map(|known| known.sequence));
        let before = known.map(|known| known.undecided).unwrap_or_default();
        let found = scan
            .undecided(range, before.iter().map(|(token, _)| *token))
            .await?;
        if let Some(sequence) = sequence {
            let undecided = found.iter().map(|one| (one.token, one.ballot)).collect();
            let known = Known {
                sequence,
                undecided,
                newest: last,
            };
            self.0
                .borrow_mut()
                .entry(base)
                .or_default()
                .insert(key, known);
        }
        let abandoned = found
            .iter()
            .filter(|one| before.contains(&(one.token, one.ballot)));
        Ok(Findings {
            newest,
            newest_among: (range.first, range.last),
            abandoned: abandoned.map(|one| one.key.clone()).collect(),
            undecided: found.into_iter().map(|one| one.key).collect(),
        })
    }
}

/// The reads of one range.
struct Scan<'s> {
    node: &'s RepairContext,
    throttle: Option<&'s Throttle>,
    table: TableId,
    snapshot: RepairSnapshot,
    /// All that it must read, if the range is known.
    changes: Option<RepairChanges>,
}

impl Scan<'_> {
    async fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, NodeError> + Send + 'static,
    ) -> Result<T, NodeError> {
        let (env, name) = (&self.node.env, "survey a table");
        let Some(throttle) = self.throttle else {
            return self.node.offload(true, name, work).await?;
        };
        let (output, cpu_time) = env.background.measure(&env.spawn, name, work).await?;
        tokio::time::sleep(throttle.charge_weighted(cpu_time, Default::default())).await;
        output
    }

    fn read(&self, range: SpaceRange, from: ExportCursor) -> RepairRead {
        RepairRead {
            table: self.table,
            range,
            from,
            bytes: length_usize(self.node.chunk_bytes()),
            policy: PurgePolicy {
                gc_before: Seconds::MIN,
                floor: WriteTime::MIN,
                now: Seconds::MIN,
            },
            seed: 0,
        }
    }

    async fn newest_write(&self, range: SpaceRange) -> Result<WriteTime, NodeError> {
        let (mut newest, mut next) = (None, Some(ExportCursor::before(range.first)));
        while let Some(from) = next {
            let (read, snapshot, changes) = (
                self.read(range, from),
                self.snapshot.clone(),
                self.changes.clone(),
            );
            let found;
            (found, next) = self
                .step(move || Ok(snapshot.newest_write(&read, changes.as_ref())?))
                .await?;
            newest = newest.max(found);
        }
        Ok(newest.unwrap_or(WriteTime::MIN))
    }

    /// The undecided values of a range. Those that are older than the changes are among the tokens `known`.
    async fn undecided(
        &self,
        range: SpaceRange,
        known: impl Iterator<Item = Token>,
    ) -> Result<Vec<Undecided>, NodeError> {
        let (mut found, mut next) = (Vec::new(), Some(ExportCursor::before(range.first)));
        let mut tokens = BTreeSet::from_iter(known);
        while let Some(from) = next {
            let (storage, state) = (self.node.storage.clone(), self.node.states.load());
            let (snapshot, changes) = (self.snapshot.clone(), self.changes.clone());
            let (read, mut tokens) = (
                self.read(range.companion(), from),
                std::mem::take(&mut tokens),
            );
            let scan = move || {
                let page = |range, from: &_| {
                    undecided_page(&storage, &snapshot, (&state, read.table), range, from)
                };
                let Some(changes) = changes else {
                    return page(range, &read.from);
                };
                let chunk = changes.read_chunk(&read)?;
                let rows = snapshot.changed_rows(&chunk, &chunk.hashes(None).collect())?;
                tokens.extend(rows.into_iter().map(|(_, row)| row.token));
                let mut found = Vec::new();
                for token in tokens {
                    let (first, last, mut next) = (token, token, Some(ExportCursor::before(token)));
                    while let Some(from) = next {
                        let values;
                        (values, next) = page(
                            SpaceRange {
                                first,
                                last,
                                ..range
                            },
                            &from,
                        )?;
                        found.extend(values);
                    }
                }
                Ok((found, chunk.next))
            };
            let values;
            (values, next) = self.step(scan).await?;
            found.extend(values);
        }
        Ok(found)
    }
}
