//! What the tablets of each user table lack, and since when. Pure.
//!
//! # Cost
//! A table's tablets are looked at only when they, its replication or the outages have changed. While tablets only move, levels
//! are counted again only for those that have changed or lack something.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Replication, Table};
use cql_types::{HostId, TableId, Token};
use node_api::Lack;
use node_cluster::{ClusterState, ReplicationChange, TabletMap};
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
    /// The last tokens of the tablets that lack something.
    incomplete: Vec<Token>,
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

    /// The last tokens of the tablets that may lack something in a later map.
    fn suspects(&self, map: &TabletMap) -> BTreeSet<Token> {
        let changed = map.changes_since(&self.map).map(|change| change.last);
        let tokens = changed.chain(self.incomplete.iter().copied());
        let tablets = tokens.filter_map(|token| map.tablet(token));
        tablets.map(|tablet| tablet.last_token).collect()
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
            let (mut gaps, incomplete) = gaps(map, &levels, &outages, alike.map(Arc::as_ref));
            for (need, gap) in &mut gaps {
                let before = old.and_then(|old| old.gaps.get(need));
                gap.since = before.map_or(now, |before| before.since);
            }
            let new = TableGaps {
                table: Arc::clone(table),
                map: map.clone(),
                replication: (levels.replication.clone(), levels.change.cloned()),
                gaps,
                incomplete,
            };
            Some((id, Arc::new(new)))
        });
        Self {
            tables: tables.collect(),
            outages,
        }
    }
}

/// Also tells which tablets lack something. `alike` is the table before, if its levels and the
/// outages were the same.
fn gaps(
    map: &TabletMap,
    levels: &Levels<'_>,
    outages: &Outages,
    alike: Option<&TableGaps>,
) -> (BTreeMap<Need, Gap>, Vec<Token>) {
    let mut gaps = BTreeMap::<Need, Gap>::new();
    let mut incomplete = Vec::new();
    let tablets = match alike {
        Some(old) => {
            let suspects = old.suspects(map).into_iter();
            Vec::from_iter(suspects.filter_map(|token| map.tablet(token)))
        }
        None => Vec::from_iter(map.tablets()),
    };
    for tablet in tablets {
        let writes = levels.shortfall(tablet, |host| outages.serves_writes(host, tablet));
        if !writes.lacks_replica {
            continue;
        }
        incomplete.push(tablet.last_token);
        let reads = levels.shortfall(tablet, |host| outages.serves_reads(host, tablet));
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
        for need in needs {
            let gap = gaps.entry(need).or_default();
            gap.tablets += 1;
            gap.hosts.extend(outages.of_tablet(tablet));
        }
    }
    (gaps, incomplete)
}
