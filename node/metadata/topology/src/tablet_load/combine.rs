//! Combines the reports of all replicas into the load of one copy of a table.

use std::collections::BTreeMap;

use cql_types::{HostId, Token};
use node_cluster::{LoadProfile, RangeLoad, TabletMap};

use super::report::{QUANTILES, TableLoad, TabletLoad, holds};

/// Less than a sixteenth of the ring says too little about the other tokens to be extrapolated.
const TOKENS_MIN: u128 = 1 << 60;

/// A reported amount above this is a fault.
const AMOUNT_MAX: u64 = 1 << 56;

/// An amount, and the number of tokens that have it. A token counts once for each replica.
#[derive(Debug, Clone, Copy, Default)]
struct Density {
    amount: u64,
    tokens: u128,
}

impl Density {
    fn add(&mut self, other: Self) {
        self.amount = self.amount.saturating_add(other.amount);
        self.tokens += other.tokens;
    }

    /// The amount of so many tokens, which are at most all of the ring.
    fn of(self, tokens: u128) -> u64 {
        let amount = (u128::from(self.amount) * tokens).checked_div(self.tokens);
        u64::try_from(amount.unwrap_or(0)).unwrap_or(u64::MAX)
    }
}

/// A tablet that some replica has listed, or that lies in a range of the profile.
#[derive(Debug)]
pub(super) struct MeasuredTablet {
    /// The mean of its replicas.
    pub(super) load: RangeLoad,
    /// Those of all replicas.
    pub(super) quantiles: Vec<Token>,
    pub(super) is_recorded: bool,
    /// What the replicas that list it have.
    listed: Density,
}

/// One measure of one table, in one round of reports.
#[derive(Debug)]
pub(super) struct MeasuredTable {
    pub(super) tablets: Vec<MeasuredTablet>,
    /// What no replica has listed.
    rest: Density,
    /// Whether each tablet has a replica that has reported.
    is_complete: bool,
}

impl MeasuredTable {
    /// The base that the tokens outside the profile's ranges give, without some tablets; `None` if
    /// too few nodes have reported.
    pub(super) fn base(&self, is_left_out: impl Fn(&MeasuredTablet) -> bool) -> Option<u64> {
        let mut all = self.rest;
        for tablet in &self.tablets {
            if !tablet.is_recorded && !is_left_out(tablet) {
                all.add(tablet.listed);
            }
        }
        let is_known = self.is_complete || all.tokens >= TOKENS_MIN;
        all.tokens = all.tokens.max(TOKENS_MIN);
        is_known.then(|| all.of(1 << 64))
    }
}

/// What one node says of a table.
struct NodePart<'r> {
    /// By last token.
    listed: BTreeMap<Token, &'r TabletLoad>,
    rest: Density,
}

impl<'r> NodePart<'r> {
    /// `None` if the node had other tablets than the leader has, or reports what cannot be.
    fn new(map: &TabletMap, load: Option<&'r TableLoad>) -> Option<Self> {
        let mut listed = BTreeMap::new();
        for tablet in load.into_iter().flat_map(|load| &load.tablets) {
            let ends_at = |token: i64| {
                let found = map.tablet(Token(token));
                found.is_some_and(|found| found.last_token.0 == token)
            };
            let (first, last) = (Token(tablet.first), Token(tablet.last));
            let is_known = ends_at(tablet.last)
                && tablet.first.checked_sub(1).is_none_or(ends_at)
                && map.index(first) == map.index(last);
            if !is_known || tablet.amount > AMOUNT_MAX {
                return None;
            }
            listed.insert(last, tablet);
        }
        let rest = Density {
            amount: load.map_or(0, |load| load.rest),
            tokens: 0,
        };
        (rest.amount <= AMOUNT_MAX).then_some(Self { listed, rest })
    }
}

/// `reports` has each node that has measured, and what it says of the table, if anything.
pub(super) fn combine<'r>(
    map: &TabletMap,
    profile: &LoadProfile,
    reports: impl Iterator<Item = (HostId, Option<&'r TableLoad>)>,
) -> MeasuredTable {
    let nodes = reports.filter_map(|(host, load)| Some((host, NodePart::new(map, load)?)));
    let mut nodes = BTreeMap::from_iter(nodes);
    let (mut notable, mut is_complete) = (Vec::new(), true);
    for (first, tablet) in map.ranges() {
        let last = tablet.last_token;
        let (mut hosts, mut is_listed) = (Vec::new(), false);
        for host in tablet.replicas.iter().map(|replica| replica.host) {
            let Some(node) = nodes.get_mut(&host).filter(|_| holds(tablet, host)) else {
                continue;
            };
            hosts.push(host);
            if node.listed.contains_key(&last) {
                is_listed = true;
            } else {
                node.rest.tokens += RangeLoad::width(first, last);
            }
        }
        let is_recorded = !profile.overlapping(first, last).is_empty();
        if hosts.is_empty() {
            is_complete = false;
        } else if is_listed || is_recorded {
            notable.push((first, last, is_recorded, hosts));
        }
    }
    let mut tablets = Vec::new();
    // A node lists no tablet of a table that has no load there, not even a recorded one.
    let mut recorded_tokens = 0;
    for (first, last, is_recorded, hosts) in notable {
        let tokens = RangeLoad::width(first, last);
        let (mut sum, mut listed, mut quantiles) = (0_u64, Density::default(), Vec::new());
        for node in hosts.iter().filter_map(|host| nodes.get(host)) {
            let Some(tablet) = node.listed.get(&last) else {
                sum = sum.saturating_add(node.rest.of(tokens));
                recorded_tokens += if is_recorded { tokens } else { 0 };
                continue;
            };
            let amount = tablet.amount;
            sum = sum.saturating_add(amount);
            listed.add(Density { amount, tokens });
            let own = tablet.quantiles.iter().take(QUANTILES.into());
            quantiles.extend(own.copied().map(Token));
        }
        let amount = sum / hosts.len() as u64;
        tablets.push(MeasuredTablet {
            load: RangeLoad {
                first,
                last,
                amount,
            },
            quantiles,
            is_recorded,
            listed,
        });
    }
    let mut rest = Density::default();
    for node in nodes.values() {
        rest.add(node.rest);
    }
    rest.tokens -= recorded_tokens;
    MeasuredTable {
        tablets,
        rest,
        is_complete,
    }
}
