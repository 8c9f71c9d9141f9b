//! What the tablets of each user table lack, and since when. Pure.
//!
//! # Cost
//! A table's tablets are looked at only when they, its replication or the outages have changed. While tablets only move, levels
//! are counted again only for those that have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{PersistentMap, Replication, Table};
use cql_types::{HostId, TableId, Token};
use node_api::Lack;
use node_cluster::{ClusterNode, ClusterState, NodeMap, ReplicationChange, Tablet, TabletMap};
use node_coordinator::Levels;

use super::outages::Outages;

/// A lack, and the data center of [`Lack::LocalQuorum`].
pub(super) type Need = (Lack, Option<Arc<str>>);

/// The tablets of a table that lack the same.
#[derive(Clone, Debug, Default)]
pub(super) struct Gap {
    pub(super) tablets: u64,
    /// On the monotonic clock.
    pub(super) since: Duration,
    /// Their nodes that do not serve them.
    pub(super) hosts: BTreeSet<HostId>,
}

/// One table, with what its gaps follow from.
pub(super) struct TableGaps {
    pub(super) table: Arc<Table>,
    map: TabletMap,
    replication: (Replication, Option<ReplicationChange>),
    pub(super) gaps: BTreeMap<Need, Gap>,
    nodes: NodeMap<ClusterNode>,
    tally: Tally,
}

impl TableGaps {
    pub(super) fn tablets(&self) -> u64 {
        self.map.tablets().len() as u64
    }

    pub(super) fn lacking(&self, lack: Lack) -> u64 {
        self.gaps.get(&(lack, None)).map_or(0, |gap| gap.tablets)
    }

    fn has_levels(&self, levels: &Levels<'_>) -> bool {
        let (replication, change) = &self.replication;
        replication == levels.replication && change.as_ref() == levels.change
    }
}

/// All user tables.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) outages: Outages,
    pub(super) tables: BTreeMap<TableId, Arc<TableGaps>>,
}

impl Survey {
    /// The survey that follows this one.
    pub(super) fn next(&self, state: &ClusterState, outages: Outages, now: Duration) -> Self {
        let has_same_outages = outages == self.outages;
        let tables = state.user_tablets().filter_map(|(id, map)| {
            let table = state.schema.table_by_id(id)?;
            let (levels, old) = (Levels::of(state, &table.keyspace)?, self.tables.get(&id));
            let alike = old.filter(|old| has_same_outages && old.has_levels(&levels));
            if let Some(old) = alike.filter(|old| old.map.is(map)) {
                return Some((id, Arc::clone(old)));
            }
            let earlier = alike.filter(|old| old.nodes.is(&state.topology.nodes));
            let earlier = earlier.map(|old| (&old.map, &old.tally));
            let tally = Tally::of(map, earlier, |one| Lacking::of(id, one, &levels, &outages));
            let mut gaps = tally.gaps();
            for (need, gap) in &mut gaps {
                let before = old.and_then(|old| old.gaps.get(need));
                gap.since = before.map_or(now, |before| before.since);
            }
            let new = TableGaps {
                table: Arc::clone(table),
                map: map.clone(),
                replication: (levels.replication.clone(), levels.change.cloned()),
                gaps,
                nodes: state.topology.nodes.clone(),
                tally,
            };
            Some((id, Arc::new(new)))
        });
        Self {
            tables: tables.collect(),
            outages,
        }
    }
}

/// What one tablet lacks.
struct Lacking {
    needs: Vec<Need>,
    /// Its nodes that do not serve it.
    hosts: BTreeSet<HostId>,
}

impl Lacking {
    /// `None` if it lacks nothing.
    fn of(table: TableId, tablet: &Tablet, levels: &Levels<'_>, outages: &Outages) -> Option<Self> {
        let is_damaged = |host: HostId| outages.has_lost_rows(host, table, tablet);
        // A damaged replica still votes in its Raft group, and the remedy for a lost majority gives up writes.
        let counts = |host: HostId| tablet.raft_group.is_some() || !is_damaged(host);
        let writes = levels.shortfall(tablet, |host| {
            counts(host) && outages.serves_writes(host, tablet)
        });
        let replicas = tablet.all_replicas().map(|replica| replica.host);
        let mut damaged = replicas.filter(|host| is_damaged(*host)).peekable();
        if !writes.lacks_replica && damaged.peek().is_none() {
            return None;
        }
        let reads = levels.shortfall(tablet, |host| {
            counts(host) && outages.serves_reads(host, tablet)
        });
        let lacks = [
            (Lack::EveryReplica, reads.lacks_every_replica),
            (Lack::Quorum, reads.lacks_quorum),
            (Lack::WriteQuorum, writes.lacks_quorum),
            (Lack::Replica, true),
        ];
        let lacks = lacks.into_iter().filter(|(_, applies)| *applies);
        let local = writes.data_centers.into_iter();
        let needs = lacks
            .map(|(lack, _)| (lack, None))
            .chain(local.map(|name| (Lack::LocalQuorum, Some(name))));
        Some(Self {
            needs: needs.collect(),
            hosts: outages.of_tablet(tablet).chain(damaged).collect(),
        })
    }
}

/// What the tablets of one table lack. A clone shares all but the sums.
#[derive(Clone, Default)]
struct Tally {
    /// By last token.
    tablets: PersistentMap<Token, Lacking>,
    /// How many tablets have each need, and how many of those each node does not serve.
    sums: BTreeMap<Need, (u64, BTreeMap<HostId, u64>)>,
}

impl Tally {
    /// That of a map. With the tally of an earlier one, only the tablets that differ are judged.
    fn of(
        map: &TabletMap,
        earlier: Option<(&TabletMap, &Self)>,
        judge: impl Fn(&Tablet) -> Option<Lacking>,
    ) -> Self {
        let mut tally = earlier.map_or_else(Self::default, |(_, tally)| tally.clone());
        if let Some((before, _)) = earlier {
            for change in map.changes_since(before) {
                tally.set(change.last, change.added().and_then(&judge));
            }
        } else {
            for tablet in map.tablets() {
                tally.set(tablet.last_token, judge(tablet));
            }
        }
        tally
    }

    fn set(&mut self, last_token: Token, new: Option<Lacking>) {
        if let Some(old) = self.tablets.get(last_token).cloned() {
            self.count(&old, -1);
            self.tablets.remove(last_token);
        }
        if let Some(new) = new {
            self.count(&new, 1);
            self.tablets.insert(last_token, Arc::new(new));
        }
    }

    fn count(&mut self, lacking: &Lacking, change: i64) {
        for need in &lacking.needs {
            let (tablets, hosts) = self.sums.entry(need.clone()).or_default();
            *tablets = tablets.strict_add_signed(change);
            for host in &lacking.hosts {
                let count = hosts.entry(*host).or_default();
                *count = count.strict_add_signed(change);
                if *count == 0 {
                    hosts.remove(host);
                }
            }
            if *tablets == 0 {
                self.sums.remove(need);
            }
        }
    }

    fn gaps(&self) -> BTreeMap<Need, Gap> {
        let gaps = self.sums.iter().map(|(need, (tablets, hosts))| {
            let gap = Gap {
                tablets: *tablets,
                since: Duration::ZERO,
                hosts: hosts.keys().copied().collect(),
            };
            (need.clone(), gap)
        });
        gaps.collect()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use cql_types::Uuid;
    use node_cluster::RepairTimes;

    use super::*;

    #[test]
    fn a_rebuilt_tablet_costs_no_look_at_the_others_that_lack_a_replica() {
        let [down, up] = [1, 2].map(|number| HostId(Uuid::from_u128(number)));
        let judged = Cell::new(0);
        let judge = |tablet: &Tablet| {
            judged.set(judged.get() + 1);
            (tablet.replicas[0].host == down).then(|| Lacking {
                needs: vec![(Lack::Replica, None)],
                hosts: BTreeSet::from([down]),
            })
        };
        let mut map = TabletMap::even(down, 1, 256);
        let mut tally = Tally::of(&map, None, judge);
        // Each step rebuilds a tablet, and merges the one below it away.
        for (step, pair) in (1..=128_u64).zip(map.tablets().to_vec().chunks(2)) {
            let mut rebuilt = pair[1].clone();
            rebuilt.replicas[0].host = up;
            let rows = [(rebuilt, RepairTimes::default())];
            let next = map.with_rows(&[pair[0].last_token], rows).unwrap();
            judged.set(0);
            tally = Tally::of(&next, Some((&map, &tally)), judge);
            map = next;
            assert_eq!(judged.get(), 1);
            let gaps = tally.gaps().into_values();
            let gaps = Vec::from_iter(gaps.map(|gap| (gap.tablets, gap.hosts)));
            let left = (step < 128).then(|| (256 - 2 * step, BTreeSet::from([down])));
            assert_eq!(gaps, Vec::from_iter(left));
        }
    }
}
