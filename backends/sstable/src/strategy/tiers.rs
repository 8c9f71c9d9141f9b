//! Lazy leveling on sizes alone: which adjacent sorted runs are merged next.
//!
//! Runs of similar size form a *tier*, which is merged when it has `fanout` runs. All runs are
//! merged into the last one when the others reach a share of it.

use std::ops::Range;

/// With this many runs some are merged, whatever their sizes.
const RUNS_MAX: usize = 24;

/// A higher fanout would let runs pile up until writes are delayed.
const FANOUT_MAX: usize = 32;

/// Watched runs are merged with all others once they are this part of the whole. Reading the whole
/// then costs at most so many times as much as reading them.
const WATCHED_SHARE: u64 = 8;

/// The parameters of lazy leveling.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tiers {
    /// How many runs of a tier are merged at a time.
    pub(crate) fanout: usize,
    /// Smaller runs count as having this size, which bounds the number of tiers.
    pub(crate) floor_bytes: u64,
    /// When everything is merged into the last run; `None` treats that like any other.
    pub(crate) last_run: Option<LastRun>,
}

/// When the newer runs are merged into the last one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastRun {
    /// They must have reached this share of its size.
    pub(crate) percent: u64,
    /// Below this size they must also be as many as the fanout.
    pub(crate) eager_bytes: u64,
}

struct Tier {
    runs: Range<usize>,
    /// The smallest size that is similar to that of its largest run.
    similar_bytes: u64,
}

impl Tiers {
    /// The positions of at least two runs to merge. `sizes` has the newest run first.
    pub(crate) fn choose(&self, sizes: &[u64]) -> Option<Range<usize>> {
        let fanout = self.fanout.clamp(2, FANOUT_MAX);
        if sizes.len() < 2 {
            return None;
        }
        if self.is_last_run_due(sizes) {
            return Some(0..sizes.len());
        }
        let tiers = self.tiers(sizes, fanout);
        let (position, fullest) = tiers.iter().enumerate().max_by_key(|it| it.1.runs.len())?;
        let mut runs = fullest.runs.clone();
        if runs.len() < fanout {
            let is_crowded = sizes.len() >= RUNS_MAX.max(fanout);
            return is_crowded.then(|| if runs.len() > 1 { runs } else { 0..fanout });
        }
        // A result that would fill the next tier is not written only to be read again.
        for older in tiers.iter().take(position).rev() {
            let bytes: u64 = sizes.iter().take(runs.end).skip(runs.start).sum();
            if older.runs.len() + 1 < fanout || bytes < older.similar_bytes {
                break;
            }
            runs.end = older.runs.end;
        }
        Some(runs)
    }

    /// Whether the other runs are to be merged into the last one.
    fn is_last_run_due(&self, sizes: &[u64]) -> bool {
        let Some((rule, (last_bytes, newer))) = self.last_run.zip(sizes.split_last()) else {
            return false;
        };
        let newer_bytes: u64 = newer.iter().sum();
        u128::from(newer_bytes) * 100 >= u128::from(*last_bytes) * u128::from(rule.percent)
            && (newer_bytes >= rule.eager_bytes || newer.len() >= self.fanout.clamp(2, FANOUT_MAX))
    }

    /// As [`Self::choose`], but it avoids merging the newest runs, of which there are `watched`, with
    /// older ones. The entries of those would look new afterwards (C44).
    pub(crate) fn choose_apart(
        &self,
        sizes: &[u64],
        watched: impl FnOnce() -> usize,
    ) -> Option<Range<usize>> {
        let (usual, watched) = (self.choose(sizes)?, watched());
        // Both sides together get no more runs than the highest fanout does.
        let is_crowded = sizes.len() >= (RUNS_MAX + self.fanout).min(FANOUT_MAX);
        if watched <= usual.start || usual.end <= watched || is_crowded {
            return Some(usual);
        }
        let (newer, older) = sizes.split_at(watched);
        if usual.end == sizes.len() {
            let newer_bytes: u64 = newer.iter().sum();
            // When space is short, the last run is due below that share. A merge without the
            // watched runs must then take in at least half of what is waiting.
            let between_bytes: u64 = older.iter().rev().skip(1).sum();
            if newer_bytes >= sizes.iter().sum::<u64>() / WATCHED_SHARE
                || (newer_bytes > between_bytes && self.is_last_run_due(sizes))
            {
                return Some(usual);
            }
            if older.len() > 1 {
                return Some(watched..sizes.len());
            }
        }
        let side = Self {
            last_run: None,
            ..*self
        };
        let among_older = || {
            let runs = side.choose(older)?;
            Some(watched + runs.start..watched + runs.end)
        };
        side.choose(newer).or_else(among_older)
    }

    /// Cuts the runs into tiers, from the oldest on. A tier reaches up to the newest run that is
    /// similar to the largest one left, so small runs between large ones cannot keep those apart.
    fn tiers(&self, mut sizes: &[u64], fanout: usize) -> Vec<Tier> {
        // Sizes are similar within the fanout to the power of 3/4, here in sixteenths.
        let ratio = ((fanout as u64).pow(3) << 16).isqrt().isqrt();
        let mut tiers = Vec::new();
        while let Some(largest) = sizes.iter().max() {
            let similar_bytes = largest.saturating_mul(16) / ratio;
            let is_similar = |bytes: &u64| self.floor_bytes.max(*bytes) >= similar_bytes;
            let start = sizes.iter().position(is_similar).unwrap_or(0);
            tiers.push(Tier {
                runs: start..sizes.len(),
                similar_bytes,
            });
            sizes = sizes.split_at(start).0;
        }
        tiers
    }
}

#[cfg(test)]
mod tests;
