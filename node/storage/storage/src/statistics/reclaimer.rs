//! Decides when compacting more pays for the space that it gives back.

use std::time::Duration;

use super::erasure::Erasure;
use super::histogram::ExpiryHistogram;

/// Less is worth no compaction.
pub(crate) const PURGEABLE_MIN_BYTES: u64 = 256 << 10;

/// With one byte in so many purgeable, it runs at once: it rewrites three bytes for each that it frees.
const URGENT_SHARE: u64 = 4;

/// With one in so many, it runs as often as [`PATIENT_BYTES_PER_S`] allows.
pub(crate) const PATIENT_SHARE: u64 = 32;
const PATIENT_BYTES_PER_S: u64 = 256 << 10;
const PATIENT_PAUSE_MIN_S: u64 = 300;

/// With one byte in so many about to expire, ordinary compactions are to keep up with it.
const STEADY_SHARE: u64 = 8;

/// Whether a compaction frees so much that it runs at once. Both sizes are on disk.
pub(crate) const fn is_urgent(freed_bytes: u64, disk_bytes: u64) -> bool {
    freed_bytes >= disk_bytes / URGENT_SHARE
}

/// How long after the last one a compaction that frees little may rewrite so many bytes.
pub(crate) fn patient_pause_s(disk_bytes: u64) -> u64 {
    PATIENT_PAUSE_MIN_S.max(disk_bytes / PATIENT_BYTES_PER_S)
}

/// Whether so much is about to expire that the engine should minimize space amplification. Both sizes are on disk.
pub(crate) fn is_expiring_steadily(soon_bytes: u64, disk_bytes: u64) -> bool {
    soon_bytes >= PURGEABLE_MIN_BYTES.max(disk_bytes / STEADY_SHARE)
}

/// Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Reclaimer {
    pub(crate) stored: ExpiryHistogram,
    pub(crate) erasure: Erasure,
    /// A deadline needs a major compaction.
    pub(crate) is_past_deadline: bool,
    /// `stored` or `erasure` differs from what is saved.
    pub(crate) is_unsaved: bool,
    /// A table was dropped, and the engine does not reclaim it by itself.
    pub(crate) has_dropped: bool,
    /// The next compaction is to be a major one.
    pub(crate) is_due: bool,
    /// The engine minimizes space amplification, so a small share of expired data goes without a major compaction.
    pub(crate) is_incremental: bool,
    /// What the running compaction has removed, which counts only if it succeeds.
    removed: ExpiryHistogram,
    major: Option<Major>,
    last_major_ended: Duration,
    /// Ordinary compactions get at least half of the time.
    paused_until: Duration,
}

/// A major compaction in progress, and what it will remove.
#[derive(Debug)]
struct Major {
    began: Duration,
    purgeable: ExpiryHistogram,
    has_dropped: bool,
}

impl Reclaimer {
    pub(crate) fn new(stored: ExpiryHistogram, erasure: Erasure, now: Duration) -> Self {
        Self {
            stored,
            erasure,
            last_major_ended: now,
            ..Self::default()
        }
    }

    pub(crate) fn ingested(&mut self, added: &ExpiryHistogram, replaced: &ExpiryHistogram) {
        self.stored.add_all(added);
        self.stored.subtract_all(replaced);
        self.is_unsaved |= !added.is_empty() || !replaced.is_empty();
    }

    pub(crate) fn filtered(&mut self, removed: &ExpiryHistogram) {
        self.removed.add_all(removed);
    }

    pub(crate) fn begin_major(&mut self, purgeable: ExpiryHistogram, now: Duration) {
        self.major = Some(Major {
            began: now,
            purgeable,
            has_dropped: std::mem::take(&mut self.has_dropped),
        });
    }

    pub(crate) fn end_compaction(&mut self, has_succeeded: bool, now: Duration) {
        let mut removed = std::mem::take(&mut self.removed);
        if let Some(major) = self.major.take() {
            // Also what was only estimated to be there, or it would cause one compaction after another.
            removed = major.purgeable;
            self.has_dropped |= major.has_dropped && !has_succeeded;
            self.is_unsaved |= !self.erasure.pending.is_empty();
            self.erasure.end_major(has_succeeded);
            self.is_past_deadline &= !has_succeeded;
            (self.is_due, self.last_major_ended) = (false, now);
            self.paused_until = now + now.saturating_sub(major.began);
            if !has_succeeded {
                self.paused_until += Duration::from_secs(PATIENT_PAUSE_MIN_S);
            }
        }
        if has_succeeded {
            self.stored.subtract_all(&removed);
            self.is_unsaved |= !removed.is_empty();
        }
    }

    /// If a major compaction pays now, about how many bytes it will write. All sizes are on disk.
    pub(crate) fn output_if_due(
        &self,
        purgeable_bytes: u64,
        disk_bytes: u64,
        now: Duration,
    ) -> Option<u64> {
        let reaches = |share| purgeable_bytes >= PURGEABLE_MIN_BYTES.max(disk_bytes / share);
        let has_waited = !self.is_incremental
            && now.saturating_sub(self.last_major_ended).as_secs() >= patient_pause_s(disk_bytes);
        let pays = self.is_past_deadline
            || reaches(URGENT_SHARE)
            || has_waited && (self.has_dropped || reaches(PATIENT_SHARE));
        (pays && now >= self.paused_until).then(|| disk_bytes.saturating_sub(purgeable_bytes))
    }

    /// Whether time alone can make a compaction due.
    pub(crate) fn may_become_due(&self) -> bool {
        self.is_past_deadline
            || self.has_dropped
            || self.is_incremental
            || self.stored.total_bytes() >= PURGEABLE_MIN_BYTES
    }

    pub(crate) const fn is_major_running(&self) -> bool {
        self.major.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_less_there_is_to_gain_the_longer_it_waits() {
        let mut reclaimer = Reclaimer::default();
        let output_mib = |reclaimer: &Reclaimer, purgeable_mib: u64, second| {
            reclaimer
                .output_if_due(purgeable_mib << 20, 1 << 30, Duration::from_secs(second))
                .map(|bytes| bytes >> 20)
        };
        assert_eq!(output_mib(&reclaimer, 256, 0), Some(768));
        assert_eq!(output_mib(&reclaimer, 32, 4_095), None);
        assert_eq!(output_mib(&reclaimer, 32, 4_096), Some(992));
        assert_eq!(output_mib(&reclaimer, 31, 1_000_000), None);
        reclaimer.has_dropped = true;
        for (has_succeeded, output) in [(false, Some(1_024)), (true, None)] {
            reclaimer.begin_major(ExpiryHistogram::default(), Duration::ZERO);
            reclaimer.end_compaction(has_succeeded, Duration::from_secs(10));
            assert_eq!(output_mib(&reclaimer, 1_024, 19), None);
            assert_eq!(output_mib(&reclaimer, 0, 5_000), output);
        }
    }
}
