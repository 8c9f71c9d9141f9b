//! How the bytes and requests of tables are spread over their tokens, as
//! `system.messina_load_profiles` says.
//!
//! A profile speaks of tokens and not of tablets, so it stays true when tablets are split, merged
//! or moved.

use std::collections::BTreeMap;

use cql_types::{TableId, Token, WriteTime};
use system_tables::system::messina_load_profiles::{self, Clustering, Key, Row};
use system_tables::{Change, Group0, types};

use crate::system_cache::SystemTableCache;

/// What a profile counts, on one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// Reads and writes of partitions in a second.
    Requests,
    /// Bytes on disk.
    Bytes,
}

impl Measure {
    /// Both of them.
    pub const ALL: [Self; 2] = [Self::Requests, Self::Bytes];

    /// Its name in the system table.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Bytes => "bytes",
        }
    }
}

/// The load of the tokens from `first` to `last`, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RangeLoad {
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
    /// The bytes, or the requests in a second.
    pub amount: u64,
}

impl RangeLoad {
    /// An amount that is spread over all tokens.
    #[must_use]
    pub const fn of_ring(amount: u64) -> Self {
        Self {
            first: Token::MIN,
            last: Token::MAX,
            amount,
        }
    }

    /// How many tokens there are from one to another, both included.
    #[must_use]
    pub fn width(first: Token, last: Token) -> u128 {
        let between = last.unsigned().checked_sub(first.unsigned());
        between.map_or(0, |between| u128::from(between) + 1)
    }

    /// The part of the amount that lies in another range, if it is spread evenly.
    #[must_use]
    pub fn share(self, first: Token, last: Token) -> u64 {
        let common = Self::width(first.max(self.first), last.min(self.last));
        let share = u128::from(self.amount) * common / Self::width(self.first, self.last).max(1);
        u64::try_from(share).unwrap_or(self.amount)
    }

    /// Whether it is a single token, which no split can divide.
    #[must_use]
    pub fn is_partition(self) -> bool {
        self.first == self.last
    }
}

/// One measure of one table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoadProfile {
    /// What the table would have if all its tokens were like those outside the ranges.
    pub base: u64,
    /// The ranges that were measured one by one. They ascend, and are disjoint.
    pub ranges: Vec<RangeLoad>,
}

/// The profiles of all tables that have one.
pub type LoadProfiles = BTreeMap<(TableId, Measure), LoadProfile>;

/// The new profile of a table. An [empty](LoadProfile::is_empty) one is deleted.
pub type ProfileChange = ((TableId, Measure), LoadProfile);

impl LoadProfile {
    /// Whether it says nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.base == 0 && self.ranges.is_empty()
    }

    /// The ranges that have some of these tokens.
    #[must_use]
    pub fn overlapping(&self, first: Token, last: Token) -> &[RangeLoad] {
        let start = self.ranges.partition_point(|range| range.last < first);
        let (_, rest) = self.ranges.split_at(start);
        let end = rest.partition_point(|range| range.first <= last);
        rest.split_at(end).0
    }

    /// The load of some tokens.
    #[must_use]
    pub fn amount(&self, first: Token, last: Token) -> u64 {
        let (mut amount, mut outside) = (0_u64, RangeLoad::width(first, last));
        for range in self.overlapping(first, last) {
            amount = amount.saturating_add(range.share(first, last));
            outside -= RangeLoad::width(first.max(range.first), last.min(range.last));
        }
        let of_base = (u128::from(self.base) * outside) >> 64;
        amount.saturating_add(u64::try_from(of_base).unwrap_or(self.base))
    }

    /// The ascending tokens at which some tokens must be divided, so that no part crosses the
    /// border of a range.
    #[must_use]
    pub fn cuts(&self, first: Token, last: Token) -> Vec<Token> {
        let mut cuts = Vec::new();
        for range in self.overlapping(first, last) {
            cuts.extend((first < range.first).then(|| Token(range.first.0 - 1)));
            cuts.extend((range.last < last).then_some(range.last));
        }
        cuts.dedup();
        cuts
    }

    /// Replaces what it says of some tokens with ascending ranges among them. A range that reaches
    /// beyond these tokens keeps its share there.
    pub fn replace(&mut self, first: Token, last: Token, new: Vec<RangeLoad>) {
        let start = self.ranges.partition_point(|range| range.last < first);
        let old = self.overlapping(first, last);
        let part = |range: &RangeLoad, first, last| RangeLoad {
            first,
            last,
            amount: range.share(first, last),
        };
        let before = old.first().filter(|range| range.first < first);
        let before = before.map(|range| part(range, range.first, Token(first.0 - 1)));
        let after = old.last().filter(|range| last < range.last);
        let after = after.map(|range| part(range, Token(last.0 + 1), range.last));
        let end = start + old.len();
        let ranges = before.into_iter().chain(new).chain(after);
        drop(self.ranges.splice(start..end, ranges));
        assert!(self.is_valid(), "the ranges of a profile must ascend");
    }

    fn is_valid(&self) -> bool {
        self.ranges.iter().all(|range| range.first <= range.last)
            && self.ranges.is_sorted_by(|a, b| a.last < b.first)
    }

    /// The rows that make it the profile of a table.
    pub fn rows(&self, (table, measure): (TableId, Measure), at: WriteTime) -> Change<Group0> {
        let (key, measure) = (Key { table_id: table.0 }, measure.name().to_owned());
        if self.is_empty() {
            return messina_load_profiles::delete_row(&key, &Clustering { measure }, at);
        }
        let bigint = |amount: u64| i64::try_from(amount).unwrap_or(i64::MAX);
        let ranges = self.ranges.iter().map(|range| types::RangeLoad {
            first_token: range.first.0,
            last_token: range.last.0,
            amount: bigint(range.amount),
        });
        let row = Row {
            measure,
            base: bigint(self.base),
            ranges: ranges.collect(),
        };
        messina_load_profiles::upsert(&key, &row, at)
    }
}

/// Reads all profiles. One that cannot be read is left out, so that the table is measured again.
#[must_use]
pub fn load_profiles(system_cache: &SystemTableCache) -> LoadProfiles {
    let mut profiles = LoadProfiles::new();
    for partition in messina_load_profiles::scan(system_cache).unwrap_or_default() {
        let table = TableId(partition.key.table_id);
        for row in partition.rows {
            let ranges = row.ranges.iter().map(|range| RangeLoad {
                first: Token(range.first_token),
                last: Token(range.last_token),
                amount: range.amount.unsigned_abs(),
            });
            let profile = LoadProfile {
                base: row.base.unsigned_abs(),
                ranges: ranges.collect(),
            };
            let mut measures = Measure::ALL.into_iter();
            let measure = measures.find(|measure| measure.name() == row.measure);
            if let Some(measure) = measure.filter(|_| profile.is_valid()) {
                profiles.insert((table, measure), profile);
            }
        }
    }
    profiles
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const fn range(first: i64, last: i64, amount: u64) -> RangeLoad {
        RangeLoad {
            first: Token(first),
            last: Token(last),
            amount,
        }
    }

    fn profile() -> LoadProfile {
        LoadProfile {
            base: 1_000,
            ranges: vec![range(0, 99, 500), range(100, 100, 70)],
        }
    }

    #[test]
    fn tokens_outside_the_ranges_have_their_share_of_the_base() {
        let profile = profile();
        assert_eq!(profile.amount(Token::MIN, Token(-1)), 500);
        assert_eq!(profile.amount(Token::MIN, Token(49)), 750);
        assert_eq!(profile.amount(Token(100), Token(100)), 70);
        assert_eq!(profile.amount(Token::MIN, Token::MAX), 999 + 570);
        let full = RangeLoad::of_ring(u64::MAX);
        assert_eq!(full.share(Token::MIN, Token::MAX), u64::MAX);
    }

    #[test]
    fn tokens_are_cut_at_each_border_within_them() {
        let cuts = |first, last| profile().cuts(Token(first), Token(last));
        assert_eq!(cuts(i64::MIN, i64::MAX), [-1, 99, 100].map(Token));
        assert_eq!(cuts(0, 100), [Token(99)]);
        assert!(cuts(10, 20).is_empty() && cuts(100, 100).is_empty() && cuts(101, 200).is_empty());
    }

    #[test]
    fn a_range_keeps_its_share_beside_the_tokens_that_are_replaced() {
        let mut profile = profile();
        profile.replace(Token(10), Token(79), vec![range(10, 79, 1)]);
        profile.replace(Token(90), Token::MAX, Vec::new());
        let expected = [range(0, 9, 50), range(10, 79, 1), range(80, 89, 50)];
        assert_eq!(profile.ranges, expected);
    }

    #[test]
    fn a_profile_comes_back_from_its_rows_until_it_is_deleted() {
        let key = (TableId(Uuid::from_u128(1)), Measure::Bytes);
        let mut system_cache = SystemTableCache::default();
        let even = LoadProfile {
            base: 7,
            ranges: Vec::new(),
        };
        for (at, profile) in (10..).zip([profile(), even, LoadProfile::default()]) {
            let rows = profile.rows(key, WriteTime(at * 10));
            system_cache = system_cache.with(&rows.into_mutations().unwrap());
            let expected = (!profile.is_empty()).then_some((key, profile));
            assert_eq!(
                load_profiles(&system_cache),
                LoadProfiles::from_iter(expected)
            );
        }
    }
}
