//! When the Raft log is compacted, and how much of it is retained.

use std::collections::VecDeque;

use crate::options::LogRetention;

/// However large a snapshot is, no more bytes stay behind it: the entries are kept in memory.
const TRAILING_BYTES_MAX: usize = 32 << 20;

/// The sizes of the entries that are retained.
#[derive(Debug)]
pub(crate) struct RetainedLog {
    retention: LogRetention,
    /// The index of the last snapshot.
    snapshot: u64,
    /// Index and bytes, ascending.
    entries: VecDeque<(u64, usize)>,
}

impl RetainedLog {
    /// A log that begins after a snapshot.
    pub(crate) fn after(snapshot: u64, retention: LogRetention) -> Self {
        Self {
            retention,
            snapshot,
            entries: VecDeque::new(),
        }
    }

    /// Adds an entry, in the place of what another leader has put there and behind.
    pub(crate) fn push(&mut self, index: u64, bytes: usize) {
        while self.last() >= index && self.entries.pop_back().is_some() {}
        self.entries.push_back((index, bytes));
    }

    /// The last entry.
    pub(crate) fn last(&self) -> u64 {
        let last = self.entries.back();
        last.map_or(self.snapshot, |(index, _)| *index)
    }

    /// The log starts over, behind a snapshot.
    pub(crate) fn restart(&mut self, snapshot: u64) {
        *self = Self::after(snapshot, self.retention);
    }

    /// Takes a snapshot at `applied`, and keeps nothing up to there.
    pub(crate) fn compact_all(&mut self, applied: u64) {
        self.snapshot = applied;
        self.entries.retain(|(index, _)| *index > applied);
    }

    /// Takes a snapshot at `applied` if it is time for one; returns the last entry to discard.
    ///
    /// `offered_bytes` is about the size of the snapshot that a member behind the log would fetch
    /// from this one. As many bytes may stay: one command of a large cluster can exceed the usual
    /// limit, and then a single lost message would cost a snapshot.
    pub(crate) fn compact_if_due(&mut self, applied: u64, offered_bytes: usize) -> Option<u64> {
        let is_applied = |(index, _): &&(u64, usize)| *index <= applied;
        let since = self.entries.iter().rev().filter(is_applied);
        let since = since.take_while(|(index, _)| *index > self.snapshot);
        let bytes: usize = since.map(|(_, bytes)| bytes).sum();
        let snapshot = self.snapshot;
        assert!(
            applied >= snapshot,
            "applied index {applied} is below snapshot index {snapshot}"
        );
        let entries = applied - snapshot;
        if entries < self.retention.snapshot_entries && bytes < self.retention.snapshot_bytes {
            return None;
        }
        self.snapshot = applied;
        let mut end = applied.saturating_sub(self.retention.trailing_entries);
        let bytes_max = offered_bytes.min(TRAILING_BYTES_MAX);
        let (mut bytes, bytes_max) = (0, bytes_max.max(self.retention.trailing_bytes));
        for (index, size) in self.entries.iter().rev().filter(is_applied) {
            bytes += size;
            if bytes > bytes_max {
                end = end.max(*index);
                break;
            }
        }
        self.entries.retain(|(index, _)| *index > end);
        Some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(sizes: &[usize]) -> RetainedLog {
        let mut log = RetainedLog::after(
            10,
            LogRetention {
                snapshot_entries: 4,
                snapshot_bytes: 100,
                trailing_entries: 2,
                trailing_bytes: 50,
            },
        );
        for (index, size) in (11..).zip(sizes) {
            log.push(index, *size);
        }
        log
    }

    #[test]
    fn a_log_of_many_small_entries_is_cut_by_their_number() {
        assert_eq!(log(&[1, 1, 1]).compact_if_due(13, 0), None);
        let mut long = log(&[1, 1, 1, 1]);
        assert_eq!(long.compact_if_due(14, 0), Some(12));
        assert_eq!(long.entries, [(13, 1), (14, 1)]);
        assert_eq!(long.compact_if_due(14, 0), None);
    }

    #[test]
    fn a_log_of_few_large_entries_is_cut_by_their_bytes() {
        assert_eq!(log(&[60, 30]).compact_if_due(12, 0), None);
        let mut large = log(&[60, 45]);
        assert_eq!(large.compact_if_due(12, 0), Some(11));
        assert_eq!(large.entries, [(12, 45)]);
        // One that is larger than all that may stay goes, too.
        assert_eq!(log(&[120]).compact_if_due(11, 0), Some(11));
    }

    #[test]
    fn large_entries_stay_while_they_are_cheaper_than_a_snapshot() {
        let mut large = log(&[120, 120]);
        assert_eq!(large.compact_if_due(12, 300), Some(10));
        assert_eq!(large.entries, [(11, 120), (12, 120)]);
        large.push(13, 200);
        assert_eq!(large.compact_if_due(13, 300), Some(12));
        let mut huge = log(&[TRAILING_BYTES_MAX + 1]);
        assert_eq!(huge.compact_if_due(11, usize::MAX), Some(11));
    }
}
