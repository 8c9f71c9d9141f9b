//! The deadline by which deleted data of each table leaves the disk: the table option `tombstone_compaction_interval`.
//!
//! The interval has three *periods*. In the first, memtables are flushed and ordinary compactions get their chance. In the
//! second, what is left is merged. In the third, files are rewritten that still have it as dead bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cql_schema::TableOptions;
use cql_types::{Seconds, Space};
use parking_lot::{Mutex, RwLock};

const PERIODS: u32 = 3;

/// The interval of a table that sets none, in an engine that can merge single key ranges.
const DEFAULT_INTERVAL_S: u32 = 30 * 86_400;

const INTERVAL_MIN_S: u32 = 60;

/// The interval of a dropped table counts for this much longer, since compactions allow for reads that are in progress.
const LINGER_S: u32 = 300;

/// An interval has at least a second for so many bytes of the node's data, which is a day for each TB. That bounds the rate
/// of rewriting, whatever the tables ask for.
const BYTES_PER_INTERVAL_S: u64 = 1_000_000_000_000 / 86_400;

/// The intervals of a node's spaces.
#[derive(Debug)]
pub(crate) struct Deadlines {
    has_default: bool,
    state: RwLock<State>,
    /// For each future second at which an SSTable claims to be written, when this process first saw it.
    first_seen: Mutex<BTreeMap<Seconds, Seconds>>,
}

#[derive(Debug, Default)]
struct State {
    by_space: BTreeMap<Space, u32>,
    by_length: BTreeSet<(u32, Space)>,
    /// The intervals of dropped tables, each with the second up to which their data may still be leaving.
    dropped: BTreeMap<u32, Seconds>,
    /// What the size of the node allows.
    interval_min_s: u32,
    /// The intervals that were last reported as too short, each with the one that replaces it.
    lengthened: Vec<(u32, u32)>,
    /// It stays when a table is dropped, whose data has to go too.
    has_had_any: bool,
}

impl State {
    fn least_s(&self) -> u32 {
        self.interval_min_s.max(INTERVAL_MIN_S)
    }

    fn period_s(&self, interval_s: u32) -> u32 {
        interval_s.max(self.least_s()) / PERIODS
    }

    fn set(&mut self, space: Space, interval_s: Option<u32>) {
        if let Some(old) = self.by_space.remove(&space) {
            self.by_length.remove(&(old, space));
        }
        if let Some(interval_s) = interval_s {
            self.by_space.insert(space, interval_s);
            self.by_length.insert((interval_s, space));
            self.has_had_any = true;
        }
    }
}

impl Deadlines {
    pub(crate) fn new(has_default: bool) -> Self {
        Self {
            has_default,
            state: RwLock::default(),
            first_seen: Mutex::default(),
        }
    }

    /// The second from which the age of an SSTable counts. One from the future is not old at once, since it may be this
    /// node's clock that is behind.
    pub(crate) fn written_by(&self, written_at: Seconds, now: Seconds) -> Seconds {
        if written_at <= now {
            return written_at;
        }
        let mut first_seen = self.first_seen.lock();
        while let Some(past) = first_seen.first_entry().filter(|it| *it.key() <= now) {
            past.remove();
        }
        let seen = first_seen.entry(written_at).or_insert(now);
        *seen = now.min(*seen);
        *seen
    }

    /// Takes the interval of a space from its table, and returns whether it has one. Time windows and disabled compaction are
    /// chosen in order not to rewrite, so they get no default.
    pub(crate) fn define(&self, space: Space, table: &TableOptions) -> bool {
        let has_default = self.has_default
            && table.is_compaction_enabled()
            && table.compaction_window_seconds().is_none();
        let own = table.tombstone_compaction_interval_s();
        let interval_s = own.or(has_default.then_some(DEFAULT_INTERVAL_S));
        let interval_s =
            interval_s.filter(|_| (Space::FIRST_DYNAMIC..Space::DYNAMIC_END).contains(&space));
        self.state.write().set(space, interval_s);
        interval_s.is_some()
    }

    /// Forgets a dropped space. Its interval still counts for what all tables share.
    pub(crate) fn forget(&self, space: Space, now: Seconds) {
        let interval_s = self.state.read().by_space.get(&space).copied();
        if let Some(interval_s) = interval_s {
            self.note_dropped(interval_s, now);
            self.state.write().set(space, None);
        }
    }

    pub(crate) fn note_dropped(&self, interval_s: u32, now: Seconds) {
        let mut state = self.state.write();
        let until = now
            .after(state.period_s(interval_s).saturating_mul(PERIODS))
            .after(LINGER_S);
        state.dropped.insert(interval_s, until);
        state.has_had_any = true;
    }

    pub(crate) fn expire_dropped(&self, now: Seconds) {
        self.state.write().dropped.retain(|_, until| now < *until);
    }

    /// The least interval is rounded up to a power of two, since each change of a period moves its boundaries.
    pub(crate) fn set_data_bytes(&self, bytes: u64) {
        let seconds = (bytes / BYTES_PER_INTERVAL_S).next_power_of_two();
        self.state.write().interval_min_s = u32::try_from(seconds).unwrap_or(u32::MAX);
    }

    /// The intervals that are too short, each with the one that replaces it, without those that the last call found.
    pub(crate) fn take_lengthened(&self) -> Vec<(u32, u32)> {
        let mut state = self.state.write();
        let (least_s, mut from_s, mut all) = (state.least_s(), 0, Vec::new());
        while let Some(&(interval_s, _)) = state.by_length.range((from_s, Space(0))..).next()
            && interval_s < least_s
        {
            all.push((interval_s, least_s));
            from_s = interval_s + 1;
        }
        let known = std::mem::replace(&mut state.lengthened, all.clone());
        all.retain(|one| !known.contains(one));
        all
    }

    pub(crate) fn interval_s(&self, space: Space) -> Option<u32> {
        Some(self.period_s(space)? * PERIODS)
    }

    pub(crate) fn period_s(&self, space: Space) -> Option<u32> {
        let state = self.state.read();
        Some(state.period_s(*state.by_space.get(&space.primary())?))
    }

    /// The period of what all tables share, unless none has had a deadline.
    pub(crate) fn shortest_period_s(&self) -> Option<u32> {
        let state = self.state.read();
        let shortest = state.by_length.first().map(|(seconds, _)| *seconds);
        let shortest = shortest
            .into_iter()
            .chain(state.dropped.keys().next().copied())
            .min();
        let interval_s = shortest.unwrap_or(DEFAULT_INTERVAL_S);
        state.has_had_any.then(|| state.period_s(interval_s))
    }

    /// The spaces of a range that have a deadline, companions too, each with its period.
    pub(crate) fn periods(&self, spaces: &RangeInclusive<Space>) -> Vec<(Space, u32)> {
        let (first, last) = (*spaces.start(), *spaces.end());
        if first >= Space::POSTINGS {
            return Vec::new();
        }
        let state = self.state.read();
        let from = |space| {
            state
                .by_space
                .range(space..)
                .map(|(space, seconds)| (*space, *seconds))
        };
        let first_owner = if first == first.primary() {
            Space::STORE
        } else {
            first.primary()
        };
        let companions = from(first_owner).map(|(space, seconds)| (space.companion(), seconds));
        let is_inside = |(space, _): &(Space, u32)| *space <= last;
        let all = from(first)
            .take_while(is_inside)
            .chain(companions.take_while(is_inside));
        all.map(|(space, seconds)| (space, state.period_s(seconds)))
            .collect()
    }
}

/// The second at which the current period began. Different phases spread the work of a node over the whole period.
pub(crate) fn period_start(now: Seconds, period_s: u32, phase: u32) -> Seconds {
    let elapsed_s = now
        .0
        .saturating_add(phase.into())
        .rem_euclid(period_s.into());
    Seconds(now.0.saturating_sub(elapsed_s))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lengthening_of_an_interval_is_reported_once() {
        let deadlines = Deadlines::new(true);
        let define = |offset: u32, interval: &str| {
            let mut table = TableOptions::default();
            let option = "tombstone_compaction_interval".to_owned();
            table.compaction.insert(option, interval.to_owned());
            deadlines.define(Space(Space::FIRST_DYNAMIC.0 + offset), &table);
        };
        define(0, "3600");
        assert!(deadlines.take_lengthened().is_empty());
        deadlines.set_data_bytes(1_000_000_000_000);
        assert_eq!(deadlines.take_lengthened(), [(3_600, 131_072)]);
        define(1, "3600");
        deadlines.set_data_bytes(1_100_000_000_000);
        assert!(deadlines.take_lengthened().is_empty());
        define(2, "7200");
        assert_eq!(deadlines.take_lengthened(), [(7_200, 131_072)]);
        deadlines.set_data_bytes(2_000_000_000_000);
        let both = [(3_600, 262_144), (7_200, 262_144)];
        assert_eq!(deadlines.take_lengthened(), both);
    }

    #[test]
    fn no_interval_makes_a_large_node_rewrite_more_than_35_mb_a_second() {
        let (deadlines, space) = (Deadlines::new(true), Space::FIRST_DYNAMIC);
        let mut table = TableOptions::default();
        deadlines.define(space, &table);
        deadlines.set_data_bytes(10_000_000_000_000);
        assert_eq!(deadlines.period_s(space), Some(10 * 86_400));
        let option = "tombstone_compaction_interval".to_owned();
        table.compaction.insert(option, "1".to_owned());
        deadlines.define(space, &table);
        for bytes in [1, 1_000_000_000, 3_333_333_333_333, 10_000_000_000_000] {
            deadlines.set_data_bytes(bytes);
            let period_s = u64::from(deadlines.period_s(space.companion()).unwrap());
            assert!(bytes / period_s <= 35_000_000, "{bytes}");
            assert!(
                3 * period_s <= (2 * bytes / BYTES_PER_INTERVAL_S).max(60),
                "{bytes}"
            );
        }
    }
}
