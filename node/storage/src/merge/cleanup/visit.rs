//! The clean-up of one partition: first the rows that its tombstones shadow go, then the tombstones themselves.

use cql_mutation::{Deletion, PurgePolicy, RangeTombstones, RowBuf};

use super::page::Due;
use super::walks::Walk;
use crate::error::StorageError;
use crate::layout::cut::Reader;
use crate::layout::key::STATIC_ROW;
use crate::merge::Allowance;
use crate::merge::partition::StoredHead;
use crate::merge::shadow::{ShadowWalk, remaining, shadow_entry, stands_for_nothing};
use crate::merge::sink::Sink;

/// A partition that is looked at.
pub(super) struct Visit {
    pub(super) walk: Walk,
    stored: StoredHead,
    deletion: Option<Deletion>,
    tombstones: RangeTombstones,
    rows: ShadowWalk,
    /// Rows were written, so that in this merge the header, which comes before them, cannot be.
    wrote_rows: bool,
    /// Its allowance.
    share: Allowance,
}

/// How a visit goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visited {
    /// The turn is over.
    Partly,
    /// The share was too small, or rows were written: the partition comes again.
    Again,
    /// Nothing is left that the tombstones shadow.
    Wholly,
}

impl Visit {
    /// Begins, or goes on with `walk`. In a partition without tombstones there is nothing to do.
    pub(super) fn open(
        due: &Due,
        walk: Option<&Walk>,
        share: Allowance,
        reader: &Reader,
    ) -> Result<Option<Self>, StorageError> {
        let mut stored = StoredHead::read(reader, &due.prefix, &mut |_, _, error| Err(error))?;
        let deletion = stored.header()?.deletion;
        let tombstones = std::mem::take(&mut stored.tombstones);
        let ranges = tombstones.iter().map(|range| range.deletion);
        let Some(newest) = ranges.chain(deletion).map(|one| one.timestamp).max() else {
            return Ok(None);
        };
        let walk = walk.cloned().unwrap_or_else(|| Walk {
            space: due.space,
            token: due.token,
            key: due.key.clone(),
            position: due.prefix.rows().0,
            newest,
            disturbed: false,
        });
        let rows = ShadowWalk::new(&due.prefix, deletion, &tombstones).starting_at(&walk.position);
        Ok(Some(Self {
            walk,
            stored,
            deletion,
            tombstones,
            rows,
            wrote_rows: false,
            share,
        }))
    }

    /// Looks at rows under the tombstones until the turn, the share or the partition ends.
    pub(super) fn step(
        &mut self,
        due: &Due,
        sink: &mut Sink,
        slice: &mut Allowance,
    ) -> Result<Visited, StorageError> {
        let mut turn = Allowance::TURN;
        while let Some(row) = self.rows.peek(&sink.reader)? {
            if self.share.is_spent() {
                self.walk.position = row.0.to_vec();
                return Ok(Visited::Again);
            }
            if turn.is_spent() {
                return Ok(Visited::Partly);
            }
            for allowance in [&mut turn, &mut self.share, &mut *slice] {
                allowance.spend(row.1.len());
            }
            self.wrote_rows |=
                shadow_entry(&due.prefix, self.deletion, &self.tombstones, row, sink)?;
            self.rows.take();
        }
        self.walk.position = due.prefix.end();
        Ok(if self.wrote_rows {
            Visited::Again
        } else {
            Visited::Wholly
        })
    }

    /// Drops the tombstones that the policy allows; answers those that stay.
    pub(super) fn purge(
        self,
        due: &Due,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<(Option<Deletion>, RangeTombstones), StorageError> {
        let mut stays = |deletion: &Deletion| {
            // One that came after the walk had begun may cover rows where the walk had been.
            let is_proven = !self.walk.disturbed && deletion.timestamp <= self.walk.newest;
            let goes = is_proven && policy.can_purge_deletion(deletion);
            if goes {
                sink.tally.tombstones_purged += 1;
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
            && stands_for_nothing(row, &due.prefix, STATIC_ROW, &sink.reader)?
        {
            static_row = None;
        }
        self.stored
            .replace(&due.prefix, kept, static_row, &tombstones, sink)?;
        Ok((kept, tombstones))
    }
}
