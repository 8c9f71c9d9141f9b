//! The keys that a scan reads, and its direction.

use std::ops::Bound;
use std::sync::Arc;

use backend::{Direction, PrefixExtractor};
use smallvec::SmallVec;

use crate::table::Lookup;
use crate::version::{Group, Loss, Version};

type Key = SmallVec<u8, 64>;

/// The keys from `start` up to, and without, `end`.
pub(crate) struct Bounds {
    start: Key,
    end: Option<Key>,
    pub(super) direction: Direction,
    /// SSTables with a lower sequence number are left out.
    pub(super) sequence_min: u64,
}

impl Bounds {
    pub(crate) fn new(start: Bound<&[u8]>, end: Bound<&[u8]>, direction: Direction) -> Self {
        let successor = |key| {
            let mut key = Key::from(key);
            key.push(0);
            key
        };
        Self {
            start: match start {
                Bound::Included(key) => Key::from(key),
                Bound::Excluded(key) => successor(key),
                Bound::Unbounded => Key::new(),
            },
            end: match end {
                Bound::Included(key) => Some(successor(key)),
                Bound::Excluded(key) => Some(Key::from(key)),
                Bound::Unbounded => None,
            },
            direction,
            sequence_min: 0,
        }
    }

    /// The same keys in the SSTables from a sequence number on.
    pub(crate) fn since(mut self, sequence: u64) -> Self {
        self.sequence_min = sequence;
        self
    }

    #[inline]
    pub(super) fn start(&self) -> &[u8] {
        &self.start
    }

    #[inline]
    pub(super) fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.ends_after(&self.start)
    }

    #[inline]
    pub(super) fn ends_after(&self, key: &[u8]) -> bool {
        self.end().is_none_or(|end| key < end)
    }

    /// Leaves out all keys that the scan comes to up to `key`, and that one.
    pub(super) fn skip_through(&mut self, key: &[u8]) {
        match self.direction {
            Direction::Forward => {
                self.start = Key::from(key);
                self.start.push(0);
            }
            Direction::Reverse => self.end = Some(Key::from(key)),
        }
    }

    /// Cuts the bounds short at the first lost keys that the scan would come to.
    pub(super) fn stop_at_first<'a>(
        &mut self,
        losses: &'a [Loss],
        extractor: Option<PrefixExtractor>,
    ) -> Option<&'a Loss> {
        let touched = losses.iter().filter(|loss| self.meets(loss, extractor));
        match self.direction {
            Direction::Forward => (touched.min_by_key(|loss| &loss.start))
                .inspect(|loss| self.end = Some(Key::from(&loss.start[..]))),
            Direction::Reverse => (touched.max_by_key(|loss| &loss.end))
                .inspect(|loss| self.start = Key::from(&loss.end[..])),
        }
    }

    /// Whether a lost key may lie within the bounds.
    fn meets(&self, loss: &Loss, extractor: Option<PrefixExtractor>) -> bool {
        if self.is_empty() || !self.ends_after(&loss.start) || *loss.end <= *self.start {
            return false;
        }
        let (Some(filter), Some(end)) = (&loss.filter, self.end()) else {
            return true;
        };
        let (first, last) = (self.start().max(&loss.start), end.min(&loss.end));
        !extractor.is_some_and(|extractor| self.is_within_one_prefix(extractor))
            || filter.may_contain_prefix(&Lookup::new(&self.start, extractor), first, last)
    }

    /// The group that the scan comes to after `last`, or at first.
    pub(super) fn next_group<'a>(
        &self,
        version: &'a Version,
        last: Option<&Group>,
    ) -> Option<&'a Arc<Group>> {
        match (self.direction, last.map(|group| &group.range)) {
            (Direction::Forward, None) => Some(version.group_of(&self.start)),
            (Direction::Reverse, None) => Some(version.group_before(self.end())),
            (Direction::Forward, Some(last)) => {
                let next = last.end.as_deref().filter(|next| self.ends_after(next));
                next.map(|next| version.group_of(next))
            }
            (Direction::Reverse, Some(last)) => {
                (*self.start < *last.start).then(|| version.group_before(Some(&last.start)))
            }
        }
    }

    /// Whether all keys within the bounds have the prefix of the start.
    pub(super) fn is_within_one_prefix(&self, extractor: PrefixExtractor) -> bool {
        let prefix = (extractor.prefix_len)(&self.start).and_then(|len| self.start.get(..len));
        let (Some(prefix), Some(end)) = (prefix, self.end()) else {
            return false;
        };
        // The first key behind a prefix is the prefix without its last 0xff bytes, incremented.
        let is_just_behind = end.split_last().is_some_and(|(last, head)| {
            let rest = prefix.strip_prefix(head).and_then(<[u8]>::split_first);
            rest.is_some_and(|(byte, rest)| {
                byte.checked_add(1) == Some(*last) && rest.iter().all(|byte| *byte == 0xff)
            })
        });
        is_just_behind || end.starts_with(prefix)
    }
}
