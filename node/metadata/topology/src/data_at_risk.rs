//! Which acknowledged writes may be lost with dead nodes: those of each level that their replicas alone can reach.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cql_schema::{Replication, Table};
use cql_types::{HostId, Token, WriteTime};
use node_cluster::{ClusterState, Tablet};

use crate::balancer::view::{tablet_maps, user_keyspaces};
use crate::tablet_merge::emptied_at;

/// The consistency level of a write.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteLevel {
    /// Also `ANY` and `LOCAL_ONE`.
    One,
    /// Two replicas.
    Two,
    /// Three replicas.
    Three,
    /// With a coordinator in this data center; also `LOCAL_SERIAL`.
    LocalQuorum(String),
    /// Also `SERIAL`.
    Quorum,
    /// A quorum in every data center.
    EachQuorum,
    /// All replicas.
    All,
    /// A write to a strongly consistent table, which a majority acknowledges whatever its level.
    Strong,
}

impl fmt::Display for WriteLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::One => "ANY, ONE, LOCAL_ONE",
            Self::Two => "TWO",
            Self::Three => "THREE",
            Self::LocalQuorum(place) => {
                return write!(f, "LOCAL_QUORUM and LOCAL_SERIAL in {place}");
            }
            Self::Quorum => "QUORUM, SERIAL",
            Self::EachQuorum => "EACH_QUORUM",
            Self::All => "ALL",
            Self::Strong => "every level",
        })
    }
}

/// What one table may lose.
#[derive(Debug)]
pub struct TableRisk<'s> {
    /// The table.
    pub table: &'s Table,
    /// All its tablets.
    pub tablets: usize,
    /// Those that may lose writes which a quorum has acknowledged, in the cluster or in one data center.
    pub without_quorum: usize,
    /// The levels at which some tablet may lose writes; at least one.
    pub levels: BTreeSet<WriteLevel>,
    /// The first and last tokens of the ranges that have no other replica.
    pub without_replica: Vec<(Token, Token)>,
}

/// The tables that may lose writes with these nodes and the excluded ones.
#[must_use]
pub fn data_at_risk<'s>(state: &'s ClusterState, dead: &BTreeSet<HostId>) -> Vec<TableRisk<'s>> {
    let is_lost = |host: HostId| dead.contains(&host) || state.topology.is_excluded(host);
    let mut risks = Vec::new();
    for keyspace in user_keyspaces(state) {
        let by_data_center = matches!(keyspace.replication, Replication::NetworkTopology { .. });
        for (table, map) in tablet_maps(state, keyspace) {
            let mut risk = TableRisk {
                table,
                tablets: map.tablets().len(),
                without_quorum: 0,
                levels: BTreeSet::new(),
                without_replica: Vec::new(),
            };
            for (first, tablet) in map.ranges() {
                let mut replicas = tablet.replica_sets().write.iter();
                if !replicas.clone().any(|replica| is_lost(replica.host)) {
                    continue;
                }
                if replicas.all(|replica| is_lost(replica.host)) {
                    add_range(&mut risk.without_replica, first, tablet.last_token);
                }
                let levels = lost_levels(state, tablet, by_data_center, &is_lost);
                risk.without_quorum +=
                    usize::from(levels.iter().any(|level| *level > WriteLevel::Three));
                risk.levels.extend(levels);
            }
            risks.extend((!risk.levels.is_empty()).then_some(risk));
        }
    }
    risks
}

/// Adds a range behind the others, and joins it with one that it touches.
fn add_range(ranges: &mut Vec<(Token, Token)>, first: Token, last: Token) {
    match ranges.last_mut() {
        Some((_, end)) if end.next() == Some(first) => *end = last,
        Some(_) | None => ranges.push((first, last)),
    }
}

/// The levels that the lost replicas of a tablet reach by themselves.
fn lost_levels(
    state: &ClusterState,
    tablet: &Tablet,
    by_data_center: bool,
    is_lost: &dyn Fn(HostId) -> bool,
) -> Vec<WriteLevel> {
    // The lost replicas and all of them.
    let mut places: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for replica in tablet.replica_sets().write {
        let node = state
            .topology
            .nodes
            .get(&replica.host)
            .filter(|_| by_data_center);
        let place = node.map_or("every data center", |node| &node.data_center);
        let (lost, all) = places.entry(place).or_default();
        (*lost, *all) = (*lost + usize::from(is_lost(replica.host)), *all + 1);
    }
    let is_quorum = |(lost, all): (usize, usize)| lost > all / 2;
    let (lost, all) = places
        .values()
        .fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
    if tablet.raft_group.is_some() {
        return Vec::from_iter(is_quorum((lost, all)).then_some(WriteLevel::Strong));
    }
    let everywhere = [
        (lost >= 1, WriteLevel::One),
        (lost >= 2, WriteLevel::Two),
        (lost >= 3, WriteLevel::Three),
        (is_quorum((lost, all)), WriteLevel::Quorum),
        (
            places.values().copied().all(is_quorum),
            WriteLevel::EachQuorum,
        ),
        (lost == all, WriteLevel::All),
    ];
    let local = places.iter().map(|(place, counts)| {
        (
            is_quorum(*counts),
            WriteLevel::LocalQuorum((*place).to_owned()),
        )
    });
    let levels = everywhere.into_iter().chain(local);
    levels
        .filter_map(|(is_reached, level)| is_reached.then_some(level))
        .collect()
}

/// Tokens of a strongly consistent table that began again empty, because all their replicas were lost.
#[derive(Debug)]
pub struct EmptiedRange<'s> {
    /// The table.
    pub table: &'s Table,
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
    /// When, by the clock of group 0.
    pub at: WriteTime,
}

/// All such ranges since their tables were created or truncated: their groups were founded later, as their ids tell.
#[must_use]
pub fn emptied_ranges(state: &ClusterState) -> Vec<EmptiedRange<'_>> {
    let mut ranges = Vec::<EmptiedRange<'_>>::new();
    for (table, map) in user_keyspaces(state).flat_map(|keyspace| tablet_maps(state, keyspace)) {
        for tablet in map.tablets() {
            let Some(group) = &tablet.raft_group else {
                break;
            };
            let Some((founding, at)) = group.founding.zip(emptied_at(state, table.id, tablet))
            else {
                continue;
            };
            let (first, last) = (founding.first, tablet.last_token);
            match ranges.last_mut() {
                Some(before)
                    if before.table.id == table.id && before.last.next() == Some(first) =>
                {
                    (before.last, before.at) = (last, at.max(before.at));
                }
                Some(_) | None => ranges.push(EmptiedRange {
                    table,
                    first,
                    last,
                    at,
                }),
            }
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balancer::model::{Model, host};

    /// The levels of the only table, and whether it loses a quorum and a last replica.
    fn risk(places: &str, factors: &str, dead: &[u8]) -> (String, bool, bool) {
        let mut model = Model::new(places, 2);
        model.keyspace("k", factors, None);
        model.table("k", "t", 0);
        let risks = data_at_risk(&model.state, &dead.iter().copied().map(host).collect());
        risks.first().map_or_else(Default::default, |risk| {
            let levels = Vec::from_iter(risk.levels.iter().map(WriteLevel::to_string));
            (
                levels.join(", "),
                risk.without_quorum > 0,
                !risk.without_replica.is_empty(),
            )
        })
    }

    #[test]
    fn a_level_is_at_risk_if_the_dead_replicas_alone_reach_it() {
        const ONE: &str = "ANY, ONE, LOCAL_ONE";
        const LOCAL: &str = "LOCAL_QUORUM and LOCAL_SERIAL in a";
        const TWO_SITES: &str = "a/1 a/1 a/1 b/1 b/1 b/1";
        assert_eq!(risk("a/1 b/1", "a=1", &[2]), (String::new(), false, false));
        assert_eq!(
            risk("a/1 a/1 a/1", "a=3", &[1]),
            (ONE.to_owned(), false, false)
        );
        assert_eq!(
            risk("a/1 b/1", "a=1 b=1", &[1]),
            (format!("{ONE}, {LOCAL}"), true, false)
        );
        assert_eq!(
            risk(TWO_SITES, "a=3 b=3", &[1, 4]),
            (format!("{ONE}, TWO"), false, false)
        );
        assert_eq!(
            risk(TWO_SITES, "a=3 b=3", &[1, 2]),
            (format!("{ONE}, TWO, {LOCAL}"), true, false)
        );
        assert_eq!(
            risk("a/1 b/1", "a=1", &[1]),
            (
                format!("{ONE}, {LOCAL}, QUORUM, SERIAL, EACH_QUORUM, ALL"),
                true,
                true
            )
        );
    }
}
