//! Changes a profile once the reports have differed from it for long enough.
//!
//! Only the leader has a history. A new one begins without any, so it changes nothing until it has
//! seen enough reports itself.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId, Token, Uuid};
use node_cluster::{
    ClusterState, LoadProfile, LoadProfiles, Measure, ProfileChange, RangeLoad, TabletMap,
};

use super::combine::{MeasuredTable, MeasuredTablet, combine};
use super::divide::divide;
use super::limits::{LoadLimits, hot_above};
use super::report::{LoadReport, TABLES_MAX, TableLoad};
use super::room::{PROFILES_MAX, RangeCount};

/// How the reports differ from a profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trend {
    /// A tablet has too much for one.
    Split,
    Rise,
    /// The load is lower, or needs no record any more.
    Fall,
}

impl Trend {
    /// How many rounds in a row must show it. A rate is kept for long, so that tablets stay where
    /// they are while their load comes and goes.
    const fn rounds(self, measure: Measure) -> usize {
        match (measure, self) {
            (Measure::Requests, Self::Split | Self::Rise) | (Measure::Bytes, Self::Fall) => 5,
            (Measure::Requests, Self::Fall) => 60,
            (Measure::Bytes, Self::Split | Self::Rise) => 2,
        }
    }
}

/// The rounds that have shown a trend.
#[derive(Debug, Default)]
struct Streak {
    amounts: Vec<u64>,
    quantiles: Vec<Token>,
}

/// By the first and last token of a tablet or range, or `None` for the base.
type Streaks = BTreeMap<(Option<(Token, Token)>, Trend), Streak>;

/// What the leader remembers of the last rounds of reports.
#[derive(Debug, Default)]
pub struct LoadHistory(BTreeMap<(TableId, Measure), Streaks>);

impl LoadHistory {
    /// Takes one round of reports, and returns the profiles that are to change.
    pub fn observe(
        &mut self,
        state: &ClusterState,
        profiles: &LoadProfiles,
        limits: LoadLimits,
        reports: &BTreeMap<HostId, LoadReport>,
    ) -> Vec<ProfileChange> {
        let (mut before, mut changes) = (std::mem::take(&mut self.0), Vec::new());
        let empty = LoadProfile::default();
        for measure in Measure::ALL {
            let nodes = tables_by_node(reports, measure);
            let recorded = Vec::from_iter(profiles.iter().filter(|((_, of), _)| *of == measure));
            let reported = nodes.values().flat_map(BTreeMap::keys).copied();
            let recorded_tables = recorded.iter().map(|((table, _), _)| *table);
            let mut profile_count = recorded.len();
            let mut range_count = RangeCount::of(profiles, measure);
            let split_above = split_above(state, limits, measure, reports);
            for table in BTreeSet::from_iter(reported.chain(recorded_tables)) {
                let key = (table, measure);
                let old = profiles.get(&key).unwrap_or(&empty);
                let Some(map) = user_map(state, table) else {
                    changes.extend((!old.is_empty()).then(|| (key, empty.clone())));
                    continue;
                };
                if old.is_empty() && profile_count >= PROFILES_MAX {
                    continue;
                }
                let loads = nodes.iter();
                let loads = loads.map(|(host, tables)| (*host, tables.get(&table).copied()));
                let mut round = Round {
                    limits,
                    measure,
                    split_above,
                    range_count,
                    old,
                    new: old.clone(),
                    before: before.remove(&key).unwrap_or_default(),
                    after: Streaks::new(),
                };
                round.run(combine(map, old, loads));
                range_count.0 = range_count.0 - old.ranges.len() + round.new.ranges.len();
                if round.new != *old {
                    profile_count += usize::from(old.is_empty());
                    changes.push((key, round.new));
                }
                if !round.after.is_empty() {
                    self.0.insert(key, round.after);
                }
            }
        }
        changes
    }
}

fn user_map(state: &ClusterState, table: TableId) -> Option<&TabletMap> {
    let is_of_user = system_tables::catalog::find(table).is_none();
    state.tablets.get(table).filter(|_| is_of_user)
}

/// The tables of each node that can tell a measure.
fn tables_by_node(
    reports: &BTreeMap<HostId, LoadReport>,
    measure: Measure,
) -> BTreeMap<HostId, BTreeMap<TableId, &TableLoad>> {
    let mut nodes = BTreeMap::new();
    for (host, report) in reports {
        if let Some(tables) = report.tables(measure) {
            let tables = tables.iter().take(TABLES_MAX);
            let tables = tables.map(|load| (TableId(Uuid::from_u128(load.table)), load));
            nodes.insert(*host, BTreeMap::from_iter(tables));
        }
    }
    nodes
}

/// A tablet is split for its requests only if it alone would make a shard hot.
fn split_above(
    state: &ClusterState,
    limits: LoadLimits,
    measure: Measure,
    reports: &BTreeMap<HostId, LoadReport>,
) -> u64 {
    if measure == Measure::Bytes {
        return limits.split_above(measure);
    }
    let nodes = &state.topology.nodes;
    let shards = reports.keys().filter_map(|host| nodes.get(host));
    let shards: u64 = shards.map(|node| u64::from(node.shards)).sum();
    let requests = reports.values().map(|report| report.requests);
    let mean = requests.fold(0, u64::saturating_add) / shards.max(1);
    hot_above(limits.split_above(measure), mean)
}

/// One round for one profile.
struct Round<'a> {
    limits: LoadLimits,
    measure: Measure,
    split_above: u64,
    range_count: RangeCount,
    old: &'a LoadProfile,
    new: LoadProfile,
    /// The streaks up to the last round, and those that this one continues.
    before: Streaks,
    after: Streaks,
}

impl Round<'_> {
    fn run(&mut self, mut table: MeasuredTable) {
        let mean = table.base(|_| false).unwrap_or(0);
        let base = table.base(|tablet| self.is_outlier(tablet, mean));
        if let Some(base) = base {
            self.follow_base(base);
        }
        let base = base.unwrap_or(0).max(self.old.base);
        let loads = Vec::from_iter(table.tablets.iter().map(|tablet| tablet.load));
        // The largest get the ranges that are left.
        table.tablets.sort_by_key(|one| Reverse(one.load.amount));
        for tablet in &table.tablets {
            self.follow_tablet(tablet, base);
        }
        if self.measure == Measure::Bytes && self.range_count.is_full(self.old) {
            let old = self.old;
            for range in &old.ranges {
                self.follow_range(*range, &loads);
            }
        }
    }

    /// A full profile has no room for the tablets into which the balancer splits a range evenly. The
    /// range follows their sum, so that they are split again when they have grown. `loads` ascend.
    fn follow_range(&mut self, range: RangeLoad, loads: &[RangeLoad]) {
        let (first, last) = (range.first, range.last);
        let (_, rest) = loads.split_at(loads.partition_point(|load| load.first < first));
        let (within, _) = rest.split_at(rest.partition_point(|load| load.last <= last));
        let widths = within
            .iter()
            .map(|one| RangeLoad::width(one.first, one.last));
        let is_measured = within.len() > 1 && widths.sum::<u128>() == RangeLoad::width(first, last);
        if !is_measured || self.new.overlapping(first, last) != [range] {
            return;
        }
        let amounts = within.iter().map(|load| load.amount);
        let measured = amounts.fold(0, u64::saturating_add);
        let trend = if self.limits.exceeds(self.measure, measured, range.amount) {
            Trend::Rise
        } else if self.limits.exceeds(self.measure, range.amount, measured) {
            Trend::Fall
        } else {
            return;
        };
        if let Some((amount, _)) = self.extend(Some(range), &[], trend, measured) {
            let new = vec![RangeLoad { amount, ..range }];
            self.new.replace(first, last, new);
        }
    }

    /// Whether a tablet outside the ranges needs one. Tablets that are large like all others are
    /// split evenly, which needs none.
    fn is_outlier(&self, tablet: &MeasuredTablet, base: u64) -> bool {
        let load = tablet.load;
        let usual = RangeLoad::of_ring(base).share(load.first, load.last);
        self.limits.exceeds(self.measure, load.amount, usual)
            || (self.measure == Measure::Requests && load.amount > self.split_above)
    }

    /// Adds this round to a streak. Once that is long enough, it ends, and gives its amount and its
    /// quantiles.
    fn extend(
        &mut self,
        tokens: Option<RangeLoad>,
        quantiles: &[Token],
        trend: Trend,
        amount: u64,
    ) -> Option<(u64, Vec<Token>)> {
        let key = (tokens.map(|one| (one.first, one.last)), trend);
        let mut streak = self.before.remove(&key).unwrap_or_default();
        streak.amounts.push(amount);
        streak.quantiles.extend(quantiles);
        let rounds = streak.amounts.len();
        if rounds < trend.rounds(self.measure) {
            self.after.insert(key, streak);
            return None;
        }
        // The median is moved neither by a burst nor by a first round that the load had only a part
        // of.
        let place = match trend {
            Trend::Split | Trend::Rise => (rounds - 1) / 2,
            Trend::Fall => rounds - 1,
        };
        streak.amounts.sort_unstable();
        Some((*streak.amounts.get(place)?, streak.quantiles))
    }

    fn follow_base(&mut self, measured: u64) {
        let (limits, measure, recorded) = (self.limits, self.measure, self.old.base);
        let is_nothing = |amount| limits.is_usual(measure, amount, 0);
        let is_lower = limits.exceeds(measure, recorded, measured);
        let trend = if limits.exceeds(measure, measured, recorded) {
            Trend::Rise
        } else if is_lower || (recorded > 0 && is_nothing(measured)) {
            Trend::Fall
        } else {
            return;
        };
        if let Some((amount, _)) = self.extend(None, &[], trend, measured) {
            self.new.base = if is_nothing(amount) { 0 } else { amount };
        }
    }

    /// `base` is the higher one of the recorded and the measured base.
    fn follow_tablet(&mut self, tablet: &MeasuredTablet, base: u64) {
        let (limits, measure, load) = (self.limits, self.measure, tablet.load);
        let (first, last) = (load.first, load.last);
        if !tablet.is_recorded && !self.is_outlier(tablet, base) {
            return;
        }
        // A tablet that has yet to be split at its ranges keeps them.
        if load.amount > self.split_above
            && !load.is_partition()
            && self.old.cuts(first, last).is_empty()
            && let Some((amount, quantiles)) =
                self.extend(Some(load), &tablet.quantiles, Trend::Split, load.amount)
        {
            let parts = divide(RangeLoad { amount, ..load }, self.split_above, quantiles);
            if !parts.is_empty() && self.replace(load, parts, self.range_count.max(self.old)) {
                return;
            }
        }
        let recorded = self.old.amount(first, last);
        let usual = RangeLoad::of_ring(self.old.base).share(first, last);
        let is_usual = |amount| limits.is_usual(measure, amount, usual);
        let is_lower = limits.exceeds(measure, recorded, load.amount);
        let trend = if tablet.is_recorded && (is_lower || is_usual(load.amount)) {
            Trend::Fall
        } else if limits.exceeds(measure, load.amount, recorded) {
            Trend::Rise
        } else {
            return;
        };
        if let Some((amount, _)) = self.extend(Some(load), &[], trend, load.amount) {
            let range = (!is_usual(amount)).then_some(RangeLoad { amount, ..load });
            let ranges_max = self.range_count.max_unless_split(self.old);
            self.replace(load, Vec::from_iter(range), ranges_max);
        }
    }

    /// Gives a tablet other ranges, unless the profile would grow beyond so many. Returns whether
    /// it did.
    fn replace(&mut self, tablet: RangeLoad, ranges: Vec<RangeLoad>, ranges_max: usize) -> bool {
        let mut new = self.new.clone();
        new.replace(tablet.first, tablet.last, ranges);
        let fits = new.ranges.len() <= ranges_max.max(self.new.ranges.len());
        if fits {
            self.new = new;
        }
        fits
    }
}
