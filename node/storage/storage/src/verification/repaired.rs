//! The key ranges that full repairs have read lately. A scan checks the blocks that it reads, as a verification does.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::time::Duration;

/// Beyond this many ranges, further repairs spare no verification.
const RANGES_MAX: usize = 1 << 16;

/// By its first key, how far each range was read without a gap, and when that began.
#[derive(Default)]
pub(super) struct RepairedRanges(BTreeMap<Vec<u8>, (Vec<u8>, Duration)>);

impl RepairedRanges {
    /// Notes that `keys` were read of the range that begins at `start`.
    pub(super) fn add(&mut self, start: Vec<u8>, keys: Range<Vec<u8>>, now: Duration) {
        if keys.start <= start {
            if self.0.len() < RANGES_MAX {
                self.0.insert(start, (keys.end, now));
            }
        } else if let Some((end, _)) = self.0.get_mut(&start)
            && keys.start <= *end
            && keys.end > *end
        {
            *end = keys.end;
        }
    }

    /// A time since which all keys in `start..end` were read.
    pub(super) fn read_since(&self, start: &[u8], end: &[u8]) -> Option<Duration> {
        let up_to_start = (Bound::Unbounded, Bound::Included(start));
        let (_, first) = self.0.range::<[u8], _>(up_to_start).next_back()?;
        let (mut reached, mut time) = (&first.0, first.1);
        // A file may span several tablets.
        while **reached < *end {
            let next = self.0.get(reached).filter(|next| next.0 > *reached)?;
            (reached, time) = (&next.0, time.min(next.1));
        }
        Some(time)
    }

    pub(super) fn forget_before(&mut self, time: Duration) {
        self.0.retain(|_, (_, began)| *began >= time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_were_read_without_a_gap_count() {
        let mut ranges = RepairedRanges::default();
        let chunks = [
            (10, 10..14),
            (10, 13..20),
            (20, 20..25),
            (20, 26..30),
            (40, 41..50),
        ];
        for (second, (start, keys)) in (1..).zip(chunks) {
            let keys = vec![keys.start]..vec![keys.end];
            ranges.add(vec![start], keys, Duration::from_secs(second));
        }
        let since = |(start, end)| Some(ranges.read_since(&[start], &[end])?.as_secs());
        assert_eq!(
            [(10, 20), (15, 25), (21, 22), (9, 12), (21, 27), (42, 43)].map(since),
            [Some(1), Some(1), Some(3), None, None, None]
        );
    }
}
