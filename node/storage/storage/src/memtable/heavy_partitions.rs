//! Notices a partition that takes much of a memtable. Only a flush finds large data, and a large memtable may not fill for days.
//!
//! Each MiB of growth is charged to the partition that completes it, in a Misra-Gries summary.

use crate::layout::key::SpaceToken;

const SAMPLE_BYTES: usize = 1 << 20;

/// Half of the default threshold for large partitions.
const HEAVY_SAMPLES: usize = 50;

#[derive(Debug, Default)]
pub(super) struct HeavyPartitions {
    sampled_bytes: usize,
    counts: [(Option<SpaceToken>, usize); 8],
    pub(super) has_one: bool,
}

impl HeavyPartitions {
    /// After a write to `partition`.
    #[inline]
    pub(super) fn charge_growth(&mut self, partition: SpaceToken, memtable_bytes: usize) {
        while memtable_bytes >= self.sampled_bytes + SAMPLE_BYTES {
            self.sampled_bytes += SAMPLE_BYTES;
            self.count_sample(partition);
        }
    }

    #[cold]
    fn count_sample(&mut self, partition: SpaceToken) {
        let slots = self.counts.iter_mut();
        let own_or_free = slots.filter(|(owner, count)| *owner == Some(partition) || *count == 0);
        if let Some((owner, count)) = own_or_free.max_by_key(|(_, count)| *count) {
            (*owner, *count) = (Some(partition), *count + 1);
            self.has_one |= *count >= HEAVY_SAMPLES;
        } else {
            self.counts.iter_mut().for_each(|(_, count)| *count -= 1);
        }
    }
}
