//! What a node tells the leader: a total for each table that matters, and the tablets that stand
//! out.

use std::cmp::Reverse;

use cql_types::{HostId, TableId, Token};
use node_cluster::{
    ClusterState, Completeness, LoadProfile, LoadProfiles, Measure, RangeLoad, Tablet,
};
use serde::{Deserialize, Serialize};

use super::limits::LoadLimits;

/// The tables of a report, for each measure.
pub(super) const TABLES_MAX: usize = 1_024;

/// Its tablets in the ranges of profiles, likewise.
pub(super) const RECORDED_MAX: usize = 2_048;

/// Its other tablets, likewise.
pub(crate) const OUTLIERS_MAX: usize = 64;

/// The tablets that get quantiles, likewise. Each quantile takes 64 measurements.
const DIVIDED_MAX: usize = 8;

/// The quantiles of a tablet.
pub(super) const QUANTILES: u8 = 16;

/// Gives the amount that a node has of a table from one token to another, both included; `None` if
/// it cannot tell.
pub type Meter<'a> = dyn Fn(TableId, Measure, Token, Token) -> Option<u64> + 'a;

/// The load of one node. A table that it leaves out has next to none there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// The requests in a second for all tables of users.
    pub(crate) requests: u64,
    /// `None` if the node cannot tell.
    pub(crate) rates: Option<Vec<TableLoad>>,
    pub(crate) sizes: Option<Vec<TableLoad>>,
}

impl LoadReport {
    pub(super) fn tables(&self, measure: Measure) -> Option<&[TableLoad]> {
        match measure {
            Measure::Requests => self.rates.as_deref(),
            Measure::Bytes => self.sizes.as_deref(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableLoad {
    pub(crate) table: u128,
    /// The sum of the node's tablets that are not listed.
    pub(crate) rest: u64,
    pub(crate) tablets: Vec<TabletLoad>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TabletLoad {
    pub(crate) first: i64,
    pub(crate) last: i64,
    pub(crate) amount: u64,
    /// Tokens that each stand for an equal part of the amount, if the tablet may have to be split.
    pub(crate) quantiles: Vec<i64>,
}

/// Whether a tablet counts in the report of a node.
pub(super) fn holds(tablet: &Tablet, host: HostId) -> bool {
    matches!(tablet.storage_on(host), Some((_, Completeness::Complete)))
        && tablet.replicas.iter().any(|replica| replica.host == host)
}

/// Measures the tablets of a node.
#[must_use]
pub fn load_report(
    state: &ClusterState,
    profiles: &LoadProfiles,
    host: HostId,
    limits: LoadLimits,
    meter: &Meter<'_>,
) -> LoadReport {
    let of = |measure| {
        let reporter = Reporter {
            profiles,
            host,
            limits,
            measure,
            meter,
        };
        reporter.tables(state)
    };
    let rate = |table| meter(table, Measure::Requests, Token::MIN, Token::MAX);
    let rates = state.user_tablets().filter_map(|(table, _)| rate(table));
    LoadReport {
        requests: rates.fold(0, u64::saturating_add),
        rates: of(Measure::Requests),
        sizes: of(Measure::Bytes),
    }
}

struct Reporter<'a> {
    profiles: &'a LoadProfiles,
    host: HostId,
    limits: LoadLimits,
    measure: Measure,
    meter: &'a Meter<'a>,
}

/// A tablet that may be listed: how much it matters, the place of its table, and its load.
type Candidate = (u64, usize, RangeLoad);

impl Reporter<'_> {
    fn amount(&self, table: TableId, first: Token, last: Token) -> Option<u64> {
        (self.meter)(table, self.measure, first, last)
    }

    /// The tables with a profile, and then those with the most load.
    fn chosen(&self, state: &ClusterState) -> Option<Vec<TableId>> {
        let mut tables = Vec::new();
        for (table, _) in state.user_tablets() {
            let has_profile = self.profiles.contains_key(&(table, self.measure));
            let total = self.amount(table, Token::MIN, Token::MAX)?;
            if total > 0 && (has_profile || total > self.limits.slack(self.measure) / 64) {
                tables.push(Reverse((has_profile, total, table)));
            }
        }
        tables.sort_unstable();
        let tables = tables.into_iter().take(TABLES_MAX);
        Some(tables.map(|Reverse((.., table))| table).collect())
    }

    /// How much a tablet outside the ranges of a profile matters, if it stands out.
    fn weight(&self, profile: &LoadProfile, load: RangeLoad) -> Option<u64> {
        let expected = profile.amount(load.first, load.last);
        let excess = load.amount.saturating_sub(expected);
        let is_outlier = excess > self.limits.slack(self.measure);
        match self.measure {
            Measure::Bytes => is_outlier.then_some(excess),
            Measure::Requests => {
                let may_be_hot = load.amount > self.limits.split_above(self.measure);
                (is_outlier || may_be_hot).then_some(load.amount)
            }
        }
    }

    fn tables(&self, state: &ClusterState) -> Option<Vec<TableLoad>> {
        let (mut tables, empty) = (Vec::<(TableId, TableLoad)>::new(), LoadProfile::default());
        let (mut listed, mut outliers) = (Vec::<Candidate>::new(), Vec::<Candidate>::new());
        for table in self.chosen(state)? {
            let profile = self.profiles.get(&(table, self.measure)).unwrap_or(&empty);
            let ranges = state.tablets.get(table)?.ranges();
            let mut rest = 0_u64;
            for (first, tablet) in ranges.filter(|(_, tablet)| holds(tablet, self.host)) {
                let last = tablet.last_token;
                let load = RangeLoad {
                    first,
                    last,
                    amount: self.amount(table, first, last)?,
                };
                rest = rest.saturating_add(load.amount);
                if !profile.overlapping(first, last).is_empty() {
                    listed.push((load.amount, tables.len(), load));
                } else if let Some(weight) = self.weight(profile, load) {
                    outliers.push((weight, tables.len(), load));
                }
            }
            let total = TableLoad {
                table: table.0.as_u128(),
                rest,
                tablets: Vec::new(),
            };
            tables.push((table, total));
        }
        for (candidates, count) in [(&mut listed, RECORDED_MAX), (&mut outliers, OUTLIERS_MAX)] {
            candidates.sort_by_key(|(weight, ..)| Reverse(*weight));
            candidates.truncate(count);
        }
        listed.append(&mut outliers);
        listed.sort_by_key(|(.., load)| Reverse(load.amount));
        let mut divided = 0;
        for (_, place, load) in listed {
            let (table, total) = tables.get_mut(place)?;
            let may_split = load.amount > self.limits.split_above(self.measure);
            let mut quantiles = Vec::new();
            if may_split && !load.is_partition() && divided < DIVIDED_MAX {
                quantiles = self.quantiles(*table, load)?;
                divided += 1;
            }
            total.rest = total.rest.saturating_sub(load.amount);
            total.tablets.push(TabletLoad {
                first: load.first.0,
                last: load.last.0,
                amount: load.amount,
                quantiles,
            });
        }
        Some(tables.into_iter().map(|(_, total)| total).collect())
    }

    /// The token in the middle of each of some equal parts of a load, by bisection. A partition
    /// that has several parts appears several times.
    fn quantiles(&self, table: TableId, load: RangeLoad) -> Option<Vec<i64>> {
        let (mut tokens, mut low) = (Vec::new(), load.first.unsigned());
        for part in 0..QUANTILES {
            let halves = u128::from(load.amount) * u128::from(2 * part + 1);
            let (wanted, mut high) = (halves / u128::from(2 * QUANTILES), load.last.unsigned());
            while low < high {
                let middle = low.midpoint(high);
                let amount = self.amount(table, load.first, Token::from_unsigned(middle))?;
                if u128::from(amount) > wanted {
                    high = middle;
                } else {
                    low = middle + 1;
                }
            }
            tokens.push(Token::from_unsigned(low).0);
        }
        Some(tokens)
    }
}
