//! Tells operators which tables are uneven. Anybody may read that, so it names no token.

use cql_types::{TableId, Token};
use node_cluster::{ClusterState, LoadProfile, LoadProfiles, Measure, RangeLoad, load_profiles};

use super::room::{PROFILES_MAX, RangeCount};

const NOTES_MAX: usize = 20;

/// What is uneven about one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadNote {
    /// The table.
    pub table: TableId,
    /// Whether it is about single partitions, which the balancer cannot spread.
    pub is_isolated: bool,
    /// Whether it says that no further uneven tablets or tables are recorded.
    pub is_at_limit: bool,
    /// It continues a sentence that begins with the table's name.
    pub text: String,
}

/// An amount with its unit.
pub(crate) fn describe(measure: Measure, amount: u64) -> String {
    let in_unit = |bits: u32| amount as f64 / f64::from(1_u32 << bits);
    match (measure, amount >> 20) {
        (Measure::Requests, _) => format!("{amount} requests a second"),
        (Measure::Bytes, 0) => format!("{:.1} KiB", in_unit(10)),
        (Measure::Bytes, 1..1_024) => format!("{:.1} MiB", in_unit(20)),
        (Measure::Bytes, _) => format!("{:.1} GiB", in_unit(30)),
    }
}

/// The first notes of all tables; those about limits come first, and then those about single
/// partitions.
#[must_use]
pub fn load_notes(state: &ClusterState) -> Vec<LoadNote> {
    let profiles = load_profiles(&state.system_cache);
    let limits = Measure::ALL.map(|measure| limit_note(state, &profiles, measure));
    let mut notes = Vec::from_iter(limits.into_iter().flatten());
    for ((table, measure), profile) in profiles {
        let Some(map) = state.tablets.get(table) else {
            continue;
        };
        let is_alone = |range: &RangeLoad| {
            let ends_here = map.tablet(range.last).map(|tablet| tablet.last_token);
            let before = Token(range.first.0.saturating_sub(1));
            range.is_partition()
                && ends_here == Some(range.last)
                && map.index(before) != map.index(range.first)
        };
        let (alone, others): (Vec<_>, Vec<_>) = above_base(&profile).partition(is_alone);
        for (ranges, is_isolated) in [(alone, true), (others, false)] {
            if let Some(most) = ranges.iter().map(|range| range.amount).max() {
                notes.push(LoadNote {
                    table,
                    is_isolated,
                    is_at_limit: false,
                    text: text(ranges.len(), is_isolated, &describe(measure, most)),
                });
            }
        }
    }
    notes.sort_by_key(|note| (!note.is_at_limit, !note.is_isolated));
    notes.truncate(NOTES_MAX);
    notes
}

/// Names the table with the most ranges, if the profiles of a measure have reached a limit.
fn limit_note(state: &ClusterState, profiles: &LoadProfiles, measure: Measure) -> Option<LoadNote> {
    let all = profiles.iter().filter(|((_, of), _)| *of == measure);
    let present = (all.clone()).filter(|((table, _), _)| state.tablets.get(*table).is_some());
    let (&(table, _), largest) = present.max_by_key(|(_, profile)| profile.ranges.len())?;
    let (range_count, ranges) = (RangeCount::of(profiles, measure), largest.ranges.len());
    let (name, option) = match measure {
        Measure::Requests => ("request rates", "hot_tablet_requests_per_second"),
        Measure::Bytes => ("sizes", "target_tablet_size_in_bytes"),
    };
    let cause = if range_count.is_full(largest) || ranges >= range_count.max_unless_split(largest) {
        format!(
            "has {ranges} of the {} token ranges whose {name} are recorded, which is at the limit, so further uneven tablets may count as average ones",
            range_count.0
        )
    } else if all.count() >= PROFILES_MAX {
        format!(
            "is one of {PROFILES_MAX} tables whose {name} are recorded, which is the limit, so those of further tables are not"
        )
    } else {
        return None;
    };
    Some(LoadNote {
        table,
        is_isolated: false,
        is_at_limit: true,
        text: format!("{cause}; raise {option} to need fewer"),
    })
}

fn above_base(profile: &LoadProfile) -> impl Iterator<Item = RangeLoad> {
    let base = RangeLoad::of_ring(profile.base);
    let ranges = profile.ranges.iter().copied();
    ranges.filter(move |range| range.amount > base.share(range.first, range.last))
}

fn text(count: usize, is_isolated: bool, most: &str) -> String {
    match (count, is_isolated) {
        (1, true) => format!(
            "has a partition with {most}; it has a tablet of its own, which cannot be split further"
        ),
        (_, true) => format!(
            "has {count} partitions with up to {most}; each has a tablet of its own, which cannot be split further"
        ),
        (1, false) => format!("has a token range with {most}, which is more than its share"),
        (_, false) => {
            format!("has {count} token ranges with more than their share, and up to {most}")
        }
    }
}
