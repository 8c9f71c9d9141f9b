//! How many profiles and ranges group 0 keeps.

use node_cluster::{LoadProfile, LoadProfiles, Measure};

use super::report::{RECORDED_MAX, TABLES_MAX};

/// The profiles of a measure. The other half of a report's tables is for those that have none.
pub(super) const PROFILES_MAX: usize = TABLES_MAX / 2;

/// The ranges of one profile, which is one row.
const RANGES_MAX: usize = RECORDED_MAX / 2;

/// The most ranges into which one tablet is divided.
const SPLIT_RANGES_MAX: usize = 16;

/// The ranges of all profiles of one measure.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RangeCount(pub(super) usize);

impl RangeCount {
    pub(crate) fn of(profiles: &LoadProfiles, measure: Measure) -> Self {
        let all = profiles.iter().filter(|((_, of), _)| *of == measure);
        Self(all.map(|(_, profile)| profile.ranges.len()).sum())
    }

    /// The most ranges that one of those profiles may have.
    pub(super) fn max(self, profile: &LoadProfile) -> usize {
        RANGES_MAX.min((RECORDED_MAX + profile.ranges.len()).saturating_sub(self.0))
    }

    /// The same without the last quarter, which is left to splits.
    pub(super) fn max_unless_split(self, profile: &LoadProfile) -> usize {
        self.max(profile) / 4 * 3
    }

    /// Whether a profile may lack the room to divide a tablet.
    pub(crate) fn is_full(self, profile: &LoadProfile) -> bool {
        profile.ranges.len() + SPLIT_RANGES_MAX > self.max(profile)
    }
}
