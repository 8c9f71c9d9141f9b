//! The entries that a loss hides, and that a merge deletes on its way.
//!
//! No deletion reaches them, so they would be back once the operator has accepted the loss. A put ends the hidden version of
//! its own key. That leaves the other parts of a large row, and the other pieces of a list of long keys.

use std::collections::VecDeque;
use std::ops::Range;

use crate::engine::panic_safe::catch_panic;
use crate::error::StorageError;
use crate::layout::long_keys::{CUT_KEY_BYTES, engine_keys};
use crate::losses::SinceLoss;

pub(super) struct HiddenEntries {
    stored: SinceLoss,
    /// Keys of the engine, ascending. Each range starts at a hidden entry.
    ranges: VecDeque<Range<Vec<u8>>>,
    /// The list of long keys that was searched last.
    list: Vec<u8>,
}

impl HiddenEntries {
    /// `None` if nothing is lost.
    pub(super) fn new(stored: &SinceLoss) -> Option<Self> {
        stored.has_losses().then(|| Self {
            stored: stored.clone(),
            ranges: VecDeque::new(),
            list: Vec::new(),
        })
    }

    /// Adds those of `start..end`, which the merge has not reached. Ranges must ascend.
    pub(super) fn add(&mut self, start: &[u8], end: &[u8]) -> Result<(), StorageError> {
        let keys = self.narrowed(engine_keys(start, end))?;
        self.ranges.extend(keys);
        Ok(())
    }

    /// The engine's key of the next entry that is due before `key` is written, or before the merge ends.
    ///
    /// For a long key, these include all hidden pieces of its list.
    pub(super) fn next_up_to(
        &mut self,
        key: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        if !self.is_due(key)
            && let Some(cut) = key.and_then(|key| key.get(..CUT_KEY_BYTES))
            && self.list != cut
        {
            self.list = cut.to_vec();
            self.search_next(engine_keys(cut, cut))?;
        }
        if self.is_due(key)
            && let Some(Range { start, end }) = self.ranges.pop_front()
        {
            self.search_next([&start[..], &[0]].concat()..end)?;
            return Ok(Some(start));
        }
        Ok(None)
    }

    fn is_due(&self, key: Option<&[u8]>) -> bool {
        self.ranges.front().is_some_and(|keys| {
            // A piece stands where its list begins.
            let first = keys.start.get(..CUT_KEY_BYTES).unwrap_or(&keys.start);
            key.is_none_or(|key| first <= key)
        })
    }

    fn search_next(&mut self, keys: Range<Vec<u8>>) -> Result<(), StorageError> {
        if let Some(keys) = self.narrowed(keys)? {
            self.ranges.push_front(keys);
        }
        Ok(())
    }

    /// The keys from the first hidden one on, if there is one.
    fn narrowed(&self, keys: Range<Vec<u8>>) -> Result<Option<Range<Vec<u8>>>, StorageError> {
        let first =
            match catch_panic(|| self.stored.first_hidden(&keys)).map_err(StorageError::from) {
                // No read returns what lies in damage that the engine cannot isolate.
                Err(error) if error.is_damage() => None,
                found => found?,
            };
        Ok(first.map(|first| first.to_vec()..keys.end))
    }
}
