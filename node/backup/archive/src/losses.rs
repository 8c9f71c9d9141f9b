//! Which writes the gaps of the archive may have cost the tables of a restore. Pure.

use std::collections::BTreeSet;

use node_cluster::HexId;
use node_env::ColdFromIter as _;

use crate::base::{Base, Scope};
use crate::chain::Gap;
use crate::index::Index;
use crate::members::Members;
use crate::names::SKEW_MICROS;
use crate::placement::{AtRisk, Placement, Sets};

/// What a restore from a base backup may lack besides writes below QUORUM.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// The first time at which a write at QUORUM may be on no node that has archived it, and the gaps that are open then.
    pub quorum: Option<(i64, Vec<Gap>)>,
    /// The data centers whose writes at LOCAL_QUORUM may be missing, unless they had reached another one.
    pub data_centers: BTreeSet<String>,
    /// The first time at which that holds for one of them.
    pub local_quorum_from: Option<i64>,
    /// Whether most nodes were missing at once, so that changes of the schema and the roles may be missing too.
    pub lacks_majority: bool,
    /// The addresses of all nodes whose writes are missing.
    pub nodes: BTreeSet<String>,
}

/// The replica sets of the tables in a scope, and whether the placement has all of these tables.
fn sets_in<'p>(placement: &'p Placement, scope: &Scope) -> (Vec<&'p Sets>, bool) {
    if scope.keyspaces.is_empty() {
        let all = placement
            .tables
            .values()
            .chain(placement.keyspaces.values());
        return (all.collect(), false);
    }
    if placement.tables.is_empty() {
        let names = scope.keyspaces.iter();
        let sets = Vec::from_iter(names.filter_map(|name| placement.keyspaces.get(name)));
        let has_all = sets.len() == scope.keyspaces.len();
        return (sets, has_all);
    }
    let ids = scope.tables.iter();
    let sets = Vec::from_iter(ids.filter_map(|id| placement.tables.get(id)));
    let has_all = !sets.is_empty() && sets.len() == scope.tables.len();
    (sets, has_all)
}

fn at_risk<'m>(members: &'m Members, scope: &Scope, missing: &BTreeSet<HexId>) -> AtRisk<'m> {
    let lacks_majority = missing.len() > members.nodes.len() / 2;
    let Some(placement) = &members.placement else {
        let is_wanted =
            |name: &String| scope.keyspaces.is_empty() || scope.keyspaces.contains(name);
        let mut keyspaces = members.spare.iter();
        let is_short = keyspaces.any(|(name, spare)| is_wanted(name) && missing.len() > *spare);
        return AtRisk {
            has_quorum_writes: lacks_majority || is_short,
            ..AtRisk::default()
        };
    };
    let (sets, has_all) = sets_in(placement, scope);
    let mut risk = placement.at_risk(&sets, missing);
    // Only a majority is sure to have archived the document that has a new table.
    risk.has_quorum_writes |= lacks_majority && !has_all;
    risk
}

impl Losses {
    /// What a restore of `time` from `base` may lack.
    #[must_use]
    pub fn of(index: &Index, base: &Base, time: i64, scope: &Scope) -> Self {
        Self::of_gaps(index, &index.gaps_after(base), base, time, scope)
    }

    /// `gaps` are those that the base meets.
    pub(crate) fn of_gaps(
        index: &Index,
        gaps: &[Gap],
        base: &Base,
        time: i64,
        scope: &Scope,
    ) -> Self {
        let (mut losses, start) = (Self::default(), base.replays_from());
        let changes = index.members.iter().map(|(at, _)| *at);
        let times = gaps.iter().map(|gap| gap.from).chain(changes);
        let times = BTreeSet::cold_from_iter(times.map(|at| at.max(start)));
        for at in times.into_iter().take_while(|at| *at <= time) {
            // The replicas of one write date it a little apart.
            let is_open =
                |gap: &&Gap| gap.from <= at && at <= gap.until.saturating_add(SKEW_MICROS);
            let open = Vec::from_iter(gaps.iter().filter(is_open));
            let position = index.members.partition_point(|(since, _)| *since <= at);
            let members = index.members.get(position.saturating_sub(1));
            let Some((_, members)) = members.filter(|_| !open.is_empty()) else {
                continue;
            };
            let missing = BTreeSet::cold_from_iter(open.iter().map(|gap| gap.host));
            let risk = at_risk(members, scope, &missing);
            losses.lacks_majority |= missing.len() > members.nodes.len() / 2;
            losses
                .nodes
                .extend(open.iter().map(|gap| gap.address.clone()));
            if risk.has_quorum_writes {
                losses.quorum = Some((at, open.into_iter().cloned().collect()));
                break;
            }
            if !risk.data_centers.is_empty() {
                losses.local_quorum_from.get_or_insert(at);
            }
            let data_centers = risk.data_centers.into_iter();
            losses.data_centers.extend(data_centers.map(str::to_owned));
        }
        losses
    }
}
