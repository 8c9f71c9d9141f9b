//! The repair marks that one replica's side of a session builds on, and those that it leaves.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use cql_types::Seconds;
use node_env::injected_bug;
use node_storage::{RepairChanges, RepairMark, SpaceRange};

use crate::context::RepairContext;
use crate::error::NodeError;
use crate::message::{Mark, Tokens};

/// A range of a session, and where this node stores it: a tablet that was merged lies in several spaces.
pub(crate) type StoredTokens = (Tokens, Vec<SpaceRange>);

#[derive(Default)]
pub(crate) struct SessionMarks {
    /// The session's snapshots have all that was flushed before this sequence number.
    sequence: Cell<Option<u64>>,
    /// The marks of the ranges whose changes may be read.
    found: RefCell<BTreeMap<Tokens, RepairMark>>,
    /// The changes since each of their sequence numbers.
    changes: RefCell<BTreeMap<u64, RepairChanges>>,
}

impl SessionMarks {
    /// Notes how far the engine is, and the marks of `ranges`. The first snapshot must follow.
    pub(crate) fn begin(&self, node: &RepairContext, ranges: &[StoredTokens]) {
        let storage = node.storage.for_repair();
        let sequence = self.sequence.get().or_else(|| storage.sequence());
        self.sequence.set(sequence);
        let mark_of = |stored: &[SpaceRange]| {
            if injected_bug!(node.env.bugs, RepairMarkOfOnePart) {
                let range = *stored.first()?;
                let last = range.first;
                return storage.mark(SpaceRange { last, ..range });
            }
            let mut marks = stored.iter().map(|range| storage.mark(*range));
            let first = marks.next().flatten();
            first.filter(|_| marks.all(|other| other == first))
        };
        let none = RepairMark {
            session: 0,
            sequence: 0,
            full_repair: Seconds::MIN,
        };
        let invented = injected_bug!(node.env.bugs, IgnoreMissingRepairMark).then_some(none);
        let found = ranges.iter().filter_map(|(tokens, stored)| {
            let mark = mark_of(stored).or(invented)?;
            Some((*tokens, mark))
        });
        self.found.replace(found.collect());
    }

    /// The session's snapshots have all that was flushed before this sequence number.
    pub(crate) fn sequence(&self) -> Option<u64> {
        self.sequence.get()
    }

    /// Takes the changes anew, just before a snapshot.
    pub(crate) fn take_changes(
        &self,
        node: &RepairContext,
        stored: impl Fn(Tokens) -> Vec<SpaceRange>,
    ) {
        let (storage, mut changes) = (node.storage.for_repair(), BTreeMap::new());
        let mut by_sequence = BTreeMap::<u64, Vec<SpaceRange>>::new();
        for (tokens, mark) in self.found.borrow().iter() {
            let ranges = by_sequence.entry(mark.sequence).or_default();
            ranges.extend(stored(*tokens));
        }
        for (sequence, ranges) in by_sequence {
            let all = storage.changes_since(sequence);
            changes.extend(all.map(|all| (sequence, all.restricted_to(&ranges))));
        }
        self.changes.replace(changes);
    }

    /// The mark of a range, and what has changed since.
    pub(crate) fn changes_of(&self, tokens: Tokens) -> Option<(RepairMark, RepairChanges)> {
        let mark = *self.found.borrow().get(&tokens)?;
        let changes = self.changes.borrow().get(&mark.sequence).cloned();
        Some((mark, changes?))
    }

    /// For each range its mark, unless it has none or a full repair would cost no more.
    pub(crate) async fn usable(
        &self,
        node: &RepairContext,
        ranges: Vec<StoredTokens>,
        is_urgent: bool,
    ) -> Result<Vec<Option<Mark>>, NodeError> {
        let with_changes =
            |(tokens, stored): StoredTokens| Some((self.changes_of(tokens)?, stored));
        let found = Vec::from_iter(ranges.into_iter().map(with_changes));
        let weigh = move || {
            let usable = found.into_iter().map(|found| {
                let ((mark, changes), stored) = found?;
                let is_cheap = stored.iter().all(|range| changes.is_worth_reading(*range));
                is_cheap.then_some(Mark {
                    session: mark.session,
                    full_repair: mark.full_repair.0,
                })
            });
            Vec::from_iter(usable)
        };
        Ok(node
            .offload(is_urgent, "estimate the changes of tablets", weigh)
            .await?)
    }

    /// Marks a range that the session has compared on all replicas. What it has written must be flushed.
    pub(crate) fn leave(
        &self,
        node: &RepairContext,
        stored: impl Iterator<Item = SpaceRange>,
        mark: Mark,
    ) {
        let storage = node.storage.for_repair();
        // What was flushed during the session may not have been compared.
        let mut sequence = self.sequence.get();
        if injected_bug!(node.env.bugs, RepairMarkAtEnd) {
            sequence = storage.sequence();
        }
        let Some(sequence) = sequence else {
            return;
        };
        let mark = RepairMark {
            session: mark.session,
            sequence,
            full_repair: Seconds(mark.full_repair),
        };
        stored.for_each(|range| storage.set_mark(range, mark));
        node.repairs.has_new_marks.notify_one();
    }
}
