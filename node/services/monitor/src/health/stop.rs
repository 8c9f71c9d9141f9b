//! Whether nodes can be stopped without costing a tablet, or the Raft log, its quorum. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_api::StopVerdict;
use node_cluster::{ClusterState, Tablet};
use node_coordinator::Levels;
use system_tables::types::TabletStage;

use super::outages::{Outage, Outages};
use super::words;

/// A quorum of fewer members survives the loss of none.
const MEMBERS_MIN: u32 = 3;

const ACCEPT: &str = "or accept that with --allow-low-replication";

/// What a stop costs a tablet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cost {
    Quorum,
    LocalQuorum(String),
    /// With all other replicas serving, because its factor is 1, or 2, or so low in one data center.
    OnlyReplica,
    OneOfTwo,
    LowLocalFactor(String),
}

/// The tablets that have the same cost.
#[derive(Default)]
struct Affected {
    /// For each table, in words.
    shares: Vec<String>,
    /// Their other nodes that do not serve them.
    hosts: BTreeSet<HostId>,
    /// Whether any of them is in a keyspace whose replication is not changing.
    has_settled_factor: bool,
}

/// What to do about too few replicas or voters.
#[derive(Clone, Copy)]
struct LowRemedy {
    text: &'static str,
    /// Whether no wait helps.
    is_final: bool,
}

const RAISE: LowRemedy = LowRemedy {
    text: "raise the replication factor to 3",
    is_final: true,
};

const AWAIT_CHANGE: LowRemedy = LowRemedy {
    text: "wait for the ALTER KEYSPACE that is in progress",
    is_final: false,
};

const GROW: LowRemedy = LowRemedy {
    text: "grow the cluster to 3 nodes",
    is_final: true,
};

/// A stop of some nodes, and what the other nodes lack already.
pub(super) struct Stop<'s> {
    pub(super) state: &'s ClusterState,
    pub(super) outages: &'s Outages,
    pub(super) hosts: &'s BTreeSet<HostId>,
    pub(super) allows_low_replication: bool,
}

/// A tablet in the stage of its transition that needs the most replicas, if that is still to come.
fn at_worst(tablet: &Tablet) -> Option<Tablet> {
    let transition = tablet.transition.as_ref()?;
    if transition.is_rolling_back() || tablet.replica_sets().write != tablet.replicas {
        return None;
    }
    let mut later = tablet.clone();
    later.transition.as_mut()?.stage = match tablet.raft_group {
        Some(_) => TabletStage::UseNew,
        None => TabletStage::WriteBothReadOld,
    };
    Some(later)
}

impl Stop<'_> {
    /// Adds its reasons and warnings.
    pub(super) fn judge(&self, verdict: &mut StopVerdict) {
        for (cost, affected) in self.affected() {
            let tablets = words::tables(affected.shares.into_iter());
            let raise = if affected.has_settled_factor {
                RAISE
            } else {
                AWAIT_CHANGE
            };
            let (text, low_remedy) = match cost {
                Cost::Quorum => (format!("{tablets} would lack a quorum"), None),
                Cost::LocalQuorum(name) => (
                    format!("{tablets} would lack a local quorum in data center {name}"),
                    None,
                ),
                Cost::OnlyReplica => (
                    format!("{tablets} would be unavailable, as their replication factor is 1"),
                    Some(raise),
                ),
                Cost::OneOfTwo => (
                    format!("{tablets} would lack a quorum, as their replication factor is 2"),
                    Some(raise),
                ),
                Cost::LowLocalFactor(name) => (
                    format!(
                        "{tablets} would lack a local quorum in data center {name}, as their replication factor there is below 3"
                    ),
                    Some(raise),
                ),
            };
            self.record(verdict, text, low_remedy, &affected.hosts);
        }
        self.judge_raft_log(verdict);
        let moving = self.state.tablets.transitions();
        let moving = moving.filter(|(_, _, tablet, _)| self.has_replica(tablet));
        if let count @ 1.. = moving.count() {
            verdict.warnings.push(format!(
                "The stop delays or rolls back tablet moves: {count}"
            ));
        }
    }

    /// `low_remedy` is given for a cost that is there although all other nodes serve.
    fn record(
        &self,
        verdict: &mut StopVerdict,
        text: String,
        low_remedy: Option<LowRemedy>,
        absent: &BTreeSet<HostId>,
    ) {
        match (low_remedy, self.outages.explain(self.state, absent)) {
            (Some(_), _) if self.allows_low_replication => verdict.warnings.push(text),
            (Some(LowRemedy { text: remedy, is_final }), _) => {
                verdict.is_final |= is_final;
                verdict.reasons.push(format!("{text}; {remedy}, {ACCEPT}"));
            }
            (None, Some((cause, remedy))) => {
                verdict.reasons.push(format!("{text} ({cause}); {remedy}"));
            }
            (None, None) => verdict.reasons.push(format!(
                "{text} (too few members are on other nodes); stop fewer nodes at once, wait for a pending change, or add nodes if a replication factor exceeds them"
            )),
        }
    }

    fn has_replica(&self, tablet: &Tablet) -> bool {
        let mut replicas = tablet.all_replicas();
        replicas.any(|replica| self.hosts.contains(&replica.host))
    }

    fn affected(&self) -> BTreeMap<Cost, Affected> {
        let mut all = BTreeMap::<Cost, Affected>::new();
        for table in self
            .state
            .schema
            .tables()
            .filter(|table| !table.is_cdc_log())
        {
            let map = self.state.tablets.get(table.id);
            let map = map.filter(|_| system_tables::catalog::find(table.id).is_none());
            let Some((map, levels)) = map.zip(Levels::of(self.state, &table.keyspace)) else {
                continue;
            };
            let mut counts = BTreeMap::<Cost, u64>::new();
            for tablet in map.tablets().iter().filter(|one| self.has_replica(one)) {
                let later = at_worst(tablet);
                let stages = [Some(tablet), later.as_ref()].into_iter().flatten();
                if let Some(cost) = stages.filter_map(|one| self.cost(&levels, one)).min() {
                    let others = self.outages.of_tablet(tablet);
                    let affected = all.entry(cost.clone()).or_default();
                    affected
                        .hosts
                        .extend(others.filter(|host| !self.hosts.contains(host)));
                    affected.has_settled_factor |= levels.change.is_none();
                    *counts.entry(cost).or_default() += 1;
                }
            }
            for (cost, count) in counts {
                let share = words::share(table, count, map.tablets().len() as u64);
                all.entry(cost).or_default().shares.push(share);
            }
        }
        all
    }

    fn cost(&self, levels: &Levels<'_>, tablet: &Tablet) -> Option<Cost> {
        let stops = |host| self.hosts.contains(&host);
        let serves = |host| self.outages.serves_writes(host, tablet);
        let after = levels.shortfall(tablet, |host| !stops(host) && serves(host));
        // A data center that is down elsewhere is not this stop's doing.
        let is_left = |name: &&str| {
            let hosts = tablet.all_replicas().map(|replica| replica.host);
            let mut nodes = hosts
                .filter(|host| stops(*host))
                .filter_map(|host| self.state.topology.nodes.get(&host));
            nodes.any(|node| node.data_center == *name)
        };
        let places = after.data_centers.iter().map(|name| &**name);
        let place = places
            .filter(is_left)
            .max_by_key(|name| levels.factor(Some(name)));
        if !after.lacks_quorum && place.is_none() {
            return None;
        }
        let before = levels.shortfall(tablet, |host| stops(host) || serves(host));
        let is_whole = !before.lacks_replica;
        Some(match (after.lacks_quorum, levels.factor(None), place) {
            (true, 1, _) if is_whole => Cost::OnlyReplica,
            (true, 2, _) if is_whole && !after.lacks_every_replica => Cost::OneOfTwo,
            (false, _, Some(name)) if is_whole && levels.factor(Some(name)) < MEMBERS_MIN => {
                Cost::LowLocalFactor(name.to_owned())
            }
            (false, _, Some(name)) => Cost::LocalQuorum(name.to_owned()),
            (..) => Cost::Quorum,
        })
    }

    fn judge_raft_log(&self, verdict: &mut StopVerdict) {
        let votes = |host: &HostId| self.outages.get(*host).is_none_or(Outage::is_partial);
        let is_lost = |voters: &BTreeSet<HostId>| {
            let left = voters.difference(self.hosts).filter(|host| votes(host));
            !voters.is_disjoint(self.hosts) && 2 * left.count() <= voters.len()
        };
        let Some(voters) = self.state.voters().into_iter().find(is_lost) else {
            return;
        };
        let absent = voters.difference(self.hosts).filter(|host| !votes(host));
        let absent = BTreeSet::from_iter(absent.copied());
        let is_small = self.state.topology.present().count() < MEMBERS_MIN as usize;
        let text = "The Raft log would lack a quorum, so schema and roles could not change";
        let low_remedy = (is_small && absent.is_empty()).then_some(GROW);
        self.record(verdict, text.to_owned(), low_remedy, &absent);
    }
}
