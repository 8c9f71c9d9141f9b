//! Tombstone GC of one partition: first the rows that its tombstones shadow go, then the tombstones themselves.

use cql_mutation::{Deletion, PurgePolicy, RangeTombstones, RowBuf};

use super::index::DuePartition;
use crate::error::StorageError;
use crate::flush::WorkBudget;
use crate::flush::gc_cursor::GcCursor;
use crate::flush::partition::StoredHead;
use crate::flush::shadow::{ShadowWalk, is_empty_head, remaining, shadow_entry};
use crate::flush::sink::Sink;
use crate::layout::key::STATIC_ROW;
use crate::layout::long_keys::Reader;

/// A partition that is looked at.
pub(super) struct PartitionGc {
    pub(super) cursor: GcCursor,
    stored: StoredHead,
    deletion: Option<Deletion>,
    tombstones: RangeTombstones,
    rows: ShadowWalk,
    /// Rows were written, so that in this merge the header, which comes before them, cannot be.
    wrote_rows: bool,
    /// Its budget.
    share: WorkBudget,
}

/// How a visit goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GcProgress {
    /// The step is over.
    Pending,
    /// The share was too small, or rows were written: the partition comes again.
    Again,
    /// Nothing is left that the tombstones shadow.
    Complete,
}

impl PartitionGc {
    /// Begins, or goes on with `cursor`. In a partition without tombstones there is nothing to do.
    pub(super) fn open(
        due: &DuePartition,
        cursor: Option<&GcCursor>,
        share: WorkBudget,
        reader: &Reader,
    ) -> Result<Option<Self>, StorageError> {
        let mut stored = StoredHead::read(reader, &due.prefix, &mut |_, _, error| Err(error))?;
        let deletion = stored.header()?.deletion;
        let tombstones = std::mem::take(&mut stored.tombstones);
        let ranges = tombstones.iter().map(|range| range.deletion);
        let Some(newest) = ranges.chain(deletion).map(|one| one.timestamp).max() else {
            return Ok(None);
        };
        let cursor = cursor.cloned().unwrap_or_else(|| GcCursor {
            space: due.space,
            token: due.token,
            key: due.key.clone(),
            position: due.prefix.rows().0,
            newest,
            disturbed: false,
        });
        let rows =
            ShadowWalk::new(&due.prefix, deletion, &tombstones).starting_at(&cursor.position);
        Ok(Some(Self {
            cursor,
            stored,
            deletion,
            tombstones,
            rows,
            wrote_rows: false,
            share,
        }))
    }

    /// Looks at rows under the tombstones until the step, the share or the partition ends.
    pub(super) fn step(
        &mut self,
        due: &DuePartition,
        sink: &mut Sink,
        batch: &mut WorkBudget,
    ) -> Result<GcProgress, StorageError> {
        let mut step_budget = WorkBudget::STEP;
        while let Some(row) = self.rows.peek(&sink.reader)? {
            if self.share.is_spent() {
                self.cursor.position = row.0.to_vec();
                return Ok(GcProgress::Again);
            }
            if step_budget.is_spent() {
                return Ok(GcProgress::Pending);
            }
            for budget in [&mut step_budget, &mut self.share, &mut *batch] {
                budget.spend(row.1.len());
            }
            self.wrote_rows |=
                shadow_entry(&due.prefix, self.deletion, &self.tombstones, row, sink)?;
            self.rows.take();
        }
        self.cursor.position = due.prefix.end();
        Ok(if self.wrote_rows {
            GcProgress::Again
        } else {
            GcProgress::Complete
        })
    }

    /// Drops the tombstones that the policy allows; answers those that stay.
    pub(super) fn purge(
        self,
        due: &DuePartition,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<(Option<Deletion>, RangeTombstones), StorageError> {
        let mut stays = |deletion: &Deletion| {
            // One that came after the walk had begun may cover rows where the walk had been.
            let is_proven = !self.cursor.disturbed && deletion.timestamp <= self.cursor.newest;
            let goes = is_proven && policy.can_purge_deletion(deletion);
            if goes {
                sink.stats.tombstones_purged += 1;
                sink.purged(due.space, deletion.timestamp);
            }
            !goes
        };
        let kept = self.deletion.filter(&mut stays);
        let mut tombstones = self.tombstones;
        tombstones.retain(|range| stays(&range.deletion));
        let static_row = self.stored.header()?.static_row;
        let static_row = static_row.and_then(|row| remaining(row, self.deletion));
        let mut static_row = static_row.as_ref().map(RowBuf::as_ref);
        if let Some(row) = static_row
            && is_empty_head(row, &due.prefix, STATIC_ROW, &sink.reader)?
        {
            static_row = None;
        }
        self.stored
            .replace(&due.prefix, kept, static_row, &tombstones, sink)?;
        Ok((kept, tombstones))
    }
}
