//! Scans: the runs of one group after another, merged in either direction.
//!
//! Only the nearest source keeps a long value. The others read theirs again when their turn comes.

mod bounds;
mod source;

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::sync::Arc;

use backend::suggestions::DeleteCounter;
use backend::{Direction, Entry, Error, Merged, ReadOptions, Scan, Visitor};
use bytes::Bytes;
use smallvec::SmallVec;

pub(crate) use self::bounds::Bounds;
use self::source::Source;
use crate::cache::recent_blocks::RecentBlocks;
use crate::table::{Cursor, Kind, Lookup};
use crate::version::Group;
use crate::view::{OnLoss, ThreadView, unknown_kind};

/// A scan of a view. It reads nothing before the first entry is asked for.
pub(crate) struct MergingScan {
    view: Arc<ThreadView>,
    bounds: Bounds,
    options: ReadOptions,
    recent: Option<Arc<RecentBlocks>>,
    /// The error at the end of the bounds, if they were cut short at lost keys.
    loss: Option<Error>,
    /// The group that is being read, from the first entry on.
    group: Option<Arc<Group>>,
    is_done: bool,
    /// The runs of the group that may have keys within the bounds, the newest first.
    sources: Vec<Source>,
    /// The sources that have not ended, the nearest first. For one key, newer ones come first.
    order: SmallVec<usize, 16>,
    /// So many of `order` are on the current key. They move on only when the next one is asked for,
    /// since the value is lent.
    taken: usize,
    /// The current value, if it is not that of the first source.
    merged: Vec<u8>,
    is_merged: bool,
    spare: Vec<u8>,
    deletes: DeleteCounter,
}

impl MergingScan {
    pub(crate) fn new(
        view: Arc<ThreadView>,
        mut bounds: Bounds,
        on_loss: OnLoss,
        options: ReadOptions,
        recent: Option<Arc<RecentBlocks>>,
    ) -> Self {
        let (losses, extractor) = (view.0.version.losses(), view.0.context.hooks.extractor);
        let loss = (on_loss == OnLoss::Fail).then(|| bounds.stop_at_first(losses, extractor));
        Self {
            loss: loss.flatten().map(|loss| loss.error()),
            is_done: bounds.is_empty(),
            view,
            bounds,
            options,
            recent,
            group: None,
            sources: Vec::new(),
            order: SmallVec::new(),
            taken: 0,
            merged: Vec::new(),
            is_merged: false,
            spare: Vec::new(),
            deletes: DeleteCounter::default(),
        }
    }

    /// Goes to the next key that has a value. After the last one, or an error, there is none.
    #[inline]
    fn step(&mut self) -> Result<bool, Error> {
        let found = self.find_next();
        if !matches!(found, Ok(true)) {
            self.end();
            if let (Some(loss), Ok(_)) = (self.loss.take(), &found) {
                return Err(loss);
            }
        } else if self.deletes.is_in_stretch() {
            self.deletes.count_live(&self.view.0.context.suggestions);
        }
        found
    }

    /// Counts the delete that the scan is on, and seeks past those that are known to follow. A shard cannot serve others while its scan passes deletes.
    #[inline(never)]
    fn pass_delete(&mut self) -> Result<(), Error> {
        let mut deletes = std::mem::take(&mut self.deletes);
        let is_long = deletes.count_delete(self.cursor(0).key());
        self.deletes = deletes;
        if is_long && self.options.nonblocking {
            return Err(Error::would_block());
        }
        // A scan that leaves SSTables out does not see the keys that others do.
        if self.deletes.may_skip()
            && self.bounds.sequence_min == 0
            && let Some(last) = self
                .deletes
                .skip(&self.view.0.deleted, self.bounds.direction)
        {
            self.bounds.skip_through(last);
            self.end();
            self.is_done = self.bounds.is_empty();
        }
        Ok(())
    }

    fn end(&mut self) {
        (self.is_done, self.taken, self.group) = (true, 0, None);
        self.order.clear();
        self.sources.clear();
    }

    /// Visits following entries that need no merge, because only the current source has keys there.
    /// The rows of a partition mostly lie like that.
    #[inline]
    fn visit_unmerged(&mut self, visitor: &mut Visitor<'_>) -> Result<ControlFlow<()>, Error> {
        let (Some(group), Direction::Forward, 1, Some(&first)) = (
            &self.group,
            self.bounds.direction,
            self.taken,
            self.order.first(),
        ) else {
            return Ok(ControlFlow::Continue(()));
        };
        let found = match self.order.get(1) {
            None => self.sources.get_mut(first).map(|source| (source, None)),
            Some(&second) => (self.sources.get_disjoint_mut([first, second]).ok())
                .map(|[source, next]| (source, Some(next.key(group, Direction::Forward)))),
        };
        let Some((source, next_key)) = found else {
            unreachable!("the order lists each source once");
        };
        let visited = source.visit_before(next_key, group, &self.bounds, visitor);
        visited.inspect_err(|_| self.end())
    }

    #[inline]
    fn find_next(&mut self) -> Result<bool, Error> {
        loop {
            // While one source covers a stretch alone, each entry costs one comparison with the next.
            let mut is_alone = false;
            let taken = std::mem::take(&mut self.taken);
            for position in (0..taken).rev() {
                is_alone = self.advance(position)? && taken == 1;
            }
            if is_alone {
                self.taken = 1;
            } else if !self.take_nearest()? {
                return Ok(false);
            }
            self.is_merged = false;
            match self.cursor(0).kind() {
                Kind::DELETE => self.pass_delete()?,
                Kind::PUT if is_alone => return Ok(true),
                Kind::PUT => return self.load_value(0).map(|()| true),
                Kind::OPERAND if self.taken == 1 => return Ok(true),
                Kind::OPERAND => return self.merge_operands().map(|()| true),
                kind => return Err(unknown_kind(kind)),
            }
        }
    }

    /// Opens SSTables and groups until the nearest source is on an entry, and takes all on its key.
    fn take_nearest(&mut self) -> Result<bool, Error> {
        loop {
            if self.order.is_empty() {
                if !self.enter_next_group()? {
                    return Ok(false);
                }
            } else if self.source(0).cursor().is_none() {
                self.advance(0)?;
            } else {
                let key = self.cursor(0).key();
                let has_key =
                    |at: &usize| self.source(*at).cursor().is_some_and(|it| it.key() == key);
                self.taken = 1 + (1..self.order.len()).take_while(has_key).count();
                return Ok(true);
            }
        }
    }

    /// Moves the source at `position` of the order on, and sorts it in among those behind it.
    /// Returns whether it is on an entry that comes before all of theirs.
    #[inline]
    fn advance(&mut self, position: usize) -> Result<bool, Error> {
        let (Some(group), Some([moved, behind @ ..])) = (&self.group, self.order.get(position..))
        else {
            unreachable!("a source belongs to a group");
        };
        let moved = *moved;
        let Some(source) = self.sources.get_mut(moved) else {
            unreachable!("the order lists sources");
        };
        if !source.advance(group, &self.bounds, self.options, self.recent.as_ref())? {
            self.order.remove(position);
            return Ok(false);
        }
        let is_open = source.cursor().is_some();
        if position > 0 {
            source.release_long_value();
        }
        let Some(&next) = behind.first() else {
            return Ok(is_open);
        };
        if self.compare_keys(group, moved, next).is_lt() {
            return Ok(is_open);
        }
        let passed = behind.partition_point(|other| self.compare(group, *other, moved).is_lt());
        if let Some(source) = self.sources.get_mut(moved) {
            source.release_long_value();
        }
        if let Some(slots) = self.order.get_mut(position..=position + passed) {
            slots.rotate_left(1);
        }
        Ok(false)
    }

    #[inline]
    fn compare_keys(&self, group: &Group, left: usize, right: usize) -> Ordering {
        let direction = self.bounds.direction;
        let key = |index: usize| self.sources.get(index).map(|it| it.key(group, direction));
        match direction {
            Direction::Forward => key(left).cmp(&key(right)),
            Direction::Reverse => key(right).cmp(&key(left)),
        }
    }

    /// An SSTable that may begin with a key has to be opened before any version of it is taken.
    fn compare(&self, group: &Group, left: usize, right: usize) -> Ordering {
        let rank = |index: usize| {
            (
                self.sources.get(index).and_then(Source::cursor).is_some(),
                index,
            )
        };
        self.compare_keys(group, left, right)
            .then_with(|| rank(left).cmp(&rank(right)))
    }

    fn enter_next_group(&mut self) -> Result<bool, Error> {
        let view = &self.view.0;
        let next = self.bounds.next_group(&view.version, self.group.as_deref());
        let Some(group) = next.filter(|_| !self.is_done) else {
            return Ok(false);
        };
        let extractor = view.context.hooks.extractor;
        let in_partition = extractor.is_some_and(|it| self.bounds.is_within_one_prefix(it));
        let mut lookup = None;
        self.sources.clear();
        for (at, run) in group.runs.iter().enumerate() {
            let positions = run.positions(self.bounds.start(), self.bounds.end());
            match run.sstables.get(positions.clone()).unwrap_or_default() {
                [] => continue,
                [only] if in_partition => {
                    let new = || Lookup::new(self.bounds.start(), extractor);
                    let table = &only.physical.table;
                    if !table.may_contain_prefix(lookup.get_or_insert_with(new), self.options)? {
                        continue;
                    }
                }
                [_, ..] => {}
            }
            self.sources.push(Source::new(at, positions));
        }
        let mut order: SmallVec<_, _> = (0..self.sources.len()).collect();
        order.sort_unstable_by(|left, right| self.compare(group, *left, *right));
        (self.order, self.group) = (order, Some(Arc::clone(group)));
        Ok(true)
    }

    #[inline]
    fn load_value(&mut self, position: usize) -> Result<(), Error> {
        let index = self.order.get(position).copied();
        match index.and_then(|index| self.sources.get_mut(index)) {
            Some(source) => source.load_value(),
            None => unreachable!("the order lists sources"),
        }
    }

    /// Merges the taken versions, down to the first put or delete.
    fn merge_operands(&mut self) -> Result<(), Error> {
        let base = (1..self.taken).find(|position| self.cursor(*position).kind() != Kind::OPERAND);
        if let Some(position) = base {
            self.load_value(position)?;
        }
        let (mut merged, mut spare) = (
            std::mem::take(&mut self.merged),
            std::mem::take(&mut self.spare),
        );
        let mut is_merged = false;
        let newest = self.cursor(0);
        for older in (1..self.taken).map(|position| self.cursor(position)) {
            match older.kind() {
                Kind::DELETE => break,
                Kind::PUT | Kind::OPERAND => {}
                kind => return Err(unknown_kind(kind)),
            }
            let newer = if is_merged { &merged } else { newest.value() };
            let operator = self.view.0.context.merge_operator()?;
            spare.clear();
            if operator.merge(newest.key(), older.value(), newer, &mut spare) == Merged::Written {
                std::mem::swap(&mut merged, &mut spare);
                is_merged = true;
            }
            if older.kind() == Kind::PUT {
                break;
            }
        }
        (self.merged, self.spare, self.is_merged) = (merged, spare, is_merged);
        Ok(())
    }

    #[inline]
    fn source(&self, position: usize) -> &Source {
        match self
            .order
            .get(position)
            .and_then(|index| self.sources.get(*index))
        {
            Some(source) => source,
            None => unreachable!("the order lists sources"),
        }
    }

    #[inline]
    fn cursor(&self, position: usize) -> &Cursor {
        match self.source(position).cursor() {
            Some(cursor) => cursor,
            None => unreachable!("a taken source is on an entry"),
        }
    }
}

impl Drop for MergingScan {
    fn drop(&mut self) {
        if self.deletes.is_in_stretch() {
            self.deletes.end_stretch(&self.view.0.context.suggestions);
        }
    }
}

impl Scan for MergingScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        Ok(self.step()?.then(|| {
            let cursor = self.cursor(0);
            let value = if self.is_merged {
                Bytes::copy_from_slice(&self.merged)
            } else {
                cursor.value_bytes()
            };
            (cursor.key_bytes(), value)
        }))
    }

    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        while self.step()? {
            let cursor = self.cursor(0);
            let value = if self.is_merged {
                &self.merged
            } else {
                cursor.value()
            };
            if visitor(cursor.key(), value).is_break()
                || !self.deletes.is_in_stretch() && self.visit_unmerged(visitor)?.is_break()
            {
                break;
            }
        }
        Ok(())
    }
}
