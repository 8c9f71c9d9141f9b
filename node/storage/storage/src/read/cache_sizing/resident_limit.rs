//! Shrinks the pool of memtables and caches while the resident size is near its limit.
//!
//! The pool is cut at once above a high watermark, grows slowly below a low one, and rests between
//! them. Both moves aim between the watermarks, so neither causes the other.

/// The watermarks are in percent of the limit. The rest is for what grows between two measurements.
const HIGH_PERCENT: u64 = 92;
const TARGET_PERCENT: u64 = 90;
const LOW_PERCENT: u64 = 88;

/// From here on, the resident size is measured more often.
const NEAR_PERCENT: u64 = 75;

/// The pool grows by this part of the limit for each measurement.
const GROWTH_DIVISOR: u64 = 1_024;

pub(super) struct ResidentLimit {
    limit_bytes: u64,
    pool_bytes_max: u64,
    pool_bytes: u64,
}

impl ResidentLimit {
    pub(super) fn new(limit_bytes: u64, pool_bytes_max: u64) -> Self {
        Self {
            limit_bytes,
            pool_bytes_max,
            pool_bytes: pool_bytes_max,
        }
    }

    fn watermark(&self, percent: u64) -> u64 {
        self.limit_bytes / 100 * percent
    }

    pub(super) fn is_exceeded_by(&self, resident_bytes: u64) -> bool {
        resident_bytes > self.watermark(HIGH_PERCENT)
    }

    pub(super) fn is_approached_by(&self, resident_bytes: u64) -> bool {
        resident_bytes > self.watermark(NEAR_PERCENT)
    }

    /// The part of some reserved bytes that the caches must make room for. The rest fits above the
    /// high watermark, so a few large requests cost the caches nothing.
    pub(super) fn beyond_headroom(&self, reserved_bytes: u64) -> u64 {
        reserved_bytes.saturating_sub(self.watermark(100 - HIGH_PERCENT))
    }

    /// The bytes that memtables and caches may take together.
    pub(super) fn pool_bytes(&self) -> u64 {
        self.pool_bytes
    }

    /// Takes a measurement, at which memtables and caches had `held_bytes`.
    pub(super) fn follow(&mut self, resident_bytes: u64, held_bytes: u64) {
        // With this pool full and all else as it is, the resident size would be at its target.
        let fitting = held_bytes
            .saturating_add(self.watermark(TARGET_PERCENT))
            .saturating_sub(resident_bytes);
        if self.is_exceeded_by(resident_bytes) {
            self.pool_bytes = self.pool_bytes.min(fitting);
        } else if resident_bytes < self.watermark(LOW_PERCENT) {
            let grown = self
                .pool_bytes
                .saturating_add(self.limit_bytes / GROWTH_DIVISOR + 1);
            self.pool_bytes = grown
                .min(fitting)
                .clamp(self.pool_bytes, self.pool_bytes_max);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 100_000;

    /// Runs caches that fill their pool slowly, beside `other` bytes and some noise. Returns the
    /// pool after each measurement.
    fn run(limit: &mut ResidentLimit, held: &mut u64, other: u64) -> Vec<u64> {
        let measure = |tick: u64| {
            *held = (*held + 50).min(limit.pool_bytes());
            limit.follow(*held + other + tick * 7 % 10 * 200, *held);
            limit.pool_bytes()
        };
        (0..2_000).map(measure).collect()
    }

    #[test]
    fn the_pool_follows_other_memory_in_both_directions_without_oscillating() {
        let (mut limit, mut held) = (ResidentLimit::new(LIMIT, 70_000), 0);
        let roomy = run(&mut limit, &mut held, 15_000);
        assert!(roomy.iter().all(|pool| *pool == 70_000));

        let tight = run(&mut limit, &mut held, 60_000);
        assert!(tight.iter().all(|pool| *pool == 30_000), "{tight:?}");

        let easier = run(&mut limit, &mut held, 40_000);
        assert!(easier.is_sorted());
        assert!((48_000..=50_000).contains(&held), "{held}");

        assert!(run(&mut limit, &mut held, 15_000).is_sorted());
        assert_eq!(held, 70_000);
    }

    #[test]
    fn only_reservations_beyond_the_headroom_shrink_the_pool() {
        let mut limit = ResidentLimit::new(LIMIT, 70_000);
        limit.follow(90_000 + limit.beyond_headroom(8_000), 70_000);
        assert_eq!(limit.pool_bytes(), 70_000);
        limit.follow(90_000 + limit.beyond_headroom(25_000), 70_000);
        assert_eq!(limit.pool_bytes(), 53_000);
    }

    #[test]
    fn caches_that_are_not_full_yet_stop_growing_at_the_watermark() {
        let (mut limit, mut held) = (ResidentLimit::new(LIMIT, 70_000), 0);
        run(&mut limit, &mut held, 50_000);
        assert!((38_000..=42_000).contains(&held), "{held}");
    }
}
