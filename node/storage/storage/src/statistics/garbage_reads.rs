//! The places at which reads have passed much garbage, until the `statistics` thread looks at them.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// The latest so many are kept, so a place that is read often has its turn.
const KEYS_MAX: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Reported {
    /// A key of a row for each read.
    pub(crate) keys: VecDeque<Vec<u8>>,
    /// The garbage that all reads have passed.
    pub(crate) passed: u64,
}

#[derive(Debug, Default)]
pub(crate) struct GarbageReads(Mutex<Reported>);

impl GarbageReads {
    /// Returns whether it is the first since the last [`Self::take`].
    pub(crate) fn add(&self, key: &[u8], passed: u64) -> bool {
        let mut reported = self.0.lock();
        let is_first = reported.keys.is_empty();
        if reported.keys.len() == KEYS_MAX {
            reported.keys.pop_front();
        }
        reported.keys.push_back(key.to_vec());
        reported.passed = reported.passed.saturating_add(passed);
        is_first
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().keys.is_empty()
    }

    pub(crate) fn take(&self) -> Reported {
        std::mem::take(&mut self.0.lock())
    }
}
