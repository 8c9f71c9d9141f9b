//! A slice: as much of the clean-up as one merge does before others get their turn.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use backend::Direction;
use cql_types::{Seconds, Space, WriteTime};

use super::page::Due;
use super::visit::{Visit, Visited};
use super::walks::Walk;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::store_keys::{StoreKey, encode_cleanup};
use crate::merge::partition::cleanup_due;
use crate::merge::sink::Sink;
use crate::merge::{Allowance, FloorRule, MergeContext, Step};
use crate::purge::rules::{SpaceRules, key_bounds};
use crate::space::SpaceRange;

/// Dead spaces that one slice forgets.
const SPACES_MAX: usize = 1024;

/// Tombstones that should be gone and have to stay are looked at again after so many seconds, and then after twice as
/// long each time: the replay floor rises with the next flush, but it may also wait for somebody who knows the table.
const RETRY_S: u32 = 60;

/// After so many seconds partitions with damaged blocks are tried again.
const RETRY_DAMAGED_S: u32 = 24 * 60 * 60;

/// Partitions get at least so much of a slice, however many are due.
const SHARE_MIN: Allowance = Allowance {
    rows: 1_024,
    bytes: 1 << 20,
};

/// A slice under way.
pub(super) struct Slice {
    rules: Arc<SpaceRules>,
    pub(super) now: Seconds,
    pub(super) sink: Sink,
    left: Allowance,
    /// The allowance of each partition.
    share: Allowance,
    visit: Option<(Due, Visit)>,
    /// How far walks will be when the slice is installed.
    walks: Vec<(PartitionPrefix, Option<Walk>)>,
    /// Dead spaces of which nothing is left.
    forgotten: BTreeSet<Space>,
    /// Something that is due needs another slice.
    pub(super) again: bool,
}

impl Slice {
    pub(super) fn new(context: &MergeContext) -> Self {
        Self {
            rules: context.spaces.rules(),
            now: context.clock.purge_seconds(),
            sink: Sink::new(context),
            left: Allowance::SLICE,
            share: SHARE_MIN,
            visit: None,
            walks: Vec::new(),
            forgotten: BTreeSet::new(),
            again: false,
        }
    }

    /// Divides the slice among so many partitions.
    pub(super) fn share_among(&mut self, partitions: usize) {
        let part = |of: usize, min: usize| (of / partitions.max(1)).max(min);
        self.share = Allowance {
            rows: part(self.left.rows, SHARE_MIN.rows),
            bytes: part(self.left.bytes, SHARE_MIN.bytes),
        };
    }

    /// Removes the marks of dead spaces of which nothing is left. They come first in key order.
    pub(super) fn forget_reclaimed(&mut self, context: &MergeContext) -> Result<(), StorageError> {
        if context.engine.stats().pending_discards > 0 {
            return Ok(());
        }
        let rules = Arc::clone(&self.rules);
        for range in rules.dead_ranges() {
            let (start, end) = key_bounds(range);
            let reader = &self.sink.reader;
            if range == SpaceRange::whole(range.space)
                && !context.floors.is_pinned(range.space)
                && reader
                    .scan(start, end, Direction::Forward)?
                    .next()?
                    .is_none()
            {
                if self.forgotten.len() == SPACES_MAX {
                    self.again = true;
                    break;
                }
                self.forgotten.insert(range.space);
            }
        }
        let gone = rules
            .dead_ranges()
            .filter(|range| self.forgotten.contains(&range.space));
        let marks: BTreeSet<Vec<u8>> = gone.map(|range| StoreKey::Dead(range).encode()).collect();
        for mark in marks {
            self.sink.delete(&mark)?;
        }
        Ok(())
    }

    /// Removes entries of the index that name no partition.
    pub(super) fn drop_damaged(&mut self, entries: Vec<Vec<u8>>) {
        for entry in entries {
            tracing::error!(
                ?entry,
                "an entry of the clean-up index is damaged; it is removed, and tombstones of its partition stay until the next one there"
            );
            self.sink.delete_index(entry);
        }
    }

    /// Goes on with the partition under way, begins the next one of the page, or installs what was done.
    pub(super) fn step(
        &mut self,
        context: &mut MergeContext,
        page: &mut VecDeque<Due>,
    ) -> Result<Step, StorageError> {
        let (due, visited) = match self.visit.take() {
            Some((due, visit)) => {
                let visited = self.go_on(context, &due, visit);
                (due, visited)
            }
            None => match page.pop_front() {
                Some(due) if !self.left.is_spent() => {
                    let opened = self.open(context, &due);
                    (due, opened)
                }
                later => {
                    later.into_iter().for_each(|due| page.push_front(due));
                    self.finish(context)?;
                    return Ok(Step::Finished);
                }
            },
        };
        match visited {
            Ok(Next::Visit(visit)) => self.visit = Some((due, *visit)),
            Ok(Next::Again(walk)) => {
                self.again = true;
                self.walks.push((due.prefix, Some(walk)));
            }
            Ok(Next::At(time)) => self.put_off(due, time),
            Err(error) if error.is_damage() => {
                let (space, token, key) = (due.space, due.token, &due.key);
                tracing::error!(%space, ?token, ?key, error = %error, "tombstones of a partition stay, since it cannot be read whole");
                context.counters.damaged.add(1);
                self.put_off(due, Some(self.now.after(RETRY_DAMAGED_S)));
            }
            Err(error) => return Err(error),
        }
        Ok(Step::More)
    }

    fn open(&mut self, context: &MergeContext, due: &Due) -> Result<Next, StorageError> {
        self.left.spend(0);
        if self.rules.is_dead(due.space, due.token) {
            return Ok(Next::At(None));
        }
        let walk = context.cleanup.walks.get(&due.prefix);
        let visit = Visit::open(due, walk, self.share, &self.sink.reader)?;
        Ok(visit.map_or(Next::At(None), |visit| Next::Visit(Box::new(visit))))
    }

    fn go_on(
        &mut self,
        context: &MergeContext,
        due: &Due,
        mut visit: Visit,
    ) -> Result<Next, StorageError> {
        Ok(match visit.step(due, &mut self.sink, &mut self.left)? {
            Visited::Partly => Next::Visit(Box::new(visit)),
            Visited::Again => Next::Again(visit.walk),
            Visited::Wholly => {
                let floor = match context.floor_rule {
                    FloorRule::Respected => context.floors.floor(due.space),
                    FloorRule::Ignored => WriteTime::MAX,
                };
                let policy = self.rules.policy(due.space, self.now, floor);
                let (deletion, tombstones) = visit.purge(due, &policy, &mut self.sink)?;
                let grace = self.rules.gc_grace_s(due.space);
                let next = cleanup_due(deletion, &tombstones, grace);
                Next::At(next.map(|time| match self.now.0.saturating_sub(time.0) {
                    late if late >= 0 => {
                        Seconds(self.now.0.saturating_add(late)).max(self.now.after(RETRY_S))
                    }
                    _ => time,
                }))
            }
        })
    }

    /// The partition is done with until that second, or for good.
    fn put_off(&mut self, due: Due, next: Option<Seconds>) {
        for entry in due.entries {
            self.sink.delete_index(entry);
        }
        if let Some(next) = next {
            self.sink.put_index(encode_cleanup(next, &due.prefix));
        }
        self.walks.push((due.prefix, None));
    }

    fn finish(&mut self, context: &mut MergeContext) -> Result<(), StorageError> {
        let looked_at = (Allowance::SLICE.rows - self.left.rows) as u64;
        // A slice may have looked at more than flushes have brought since the last one.
        context.cleanup.merged_rows = context.cleanup.merged_rows.saturating_sub(looked_at);
        context.counters.cleanup_rows.add(looked_at);
        if context.floor_rule == FloorRule::Respected
            && self
                .sink
                .purged_too_much(|space| context.floors.floor(space))
        {
            // Older writes have just arrived. The next slice knows of them, and nothing of this one has happened.
            self.again = true;
            return Ok(());
        }
        self.sink.finish(context)?;
        for (partition, walk) in std::mem::take(&mut self.walks) {
            context.cleanup.walks.set(partition, walk);
        }
        if !self.forgotten.is_empty() {
            tracing::debug!(spaces = ?self.forgotten, "nothing is left of dead spaces; they are forgotten");
            context.spaces.forget_dead(&self.forgotten);
        }
        Ok(())
    }
}

/// The next step of a partition.
enum Next {
    /// The visit goes on.
    Visit(Box<Visit>),
    /// Another visit, in another slice.
    Again(Walk),
    /// It is due again at a second, or not at all.
    At(Option<Seconds>),
}
