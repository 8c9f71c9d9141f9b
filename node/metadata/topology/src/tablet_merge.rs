//! Merges of strongly consistent tablets.
//!
//! ```text
//! freeze ─► all replicas of each tablet have applied the same log ─► found one group for all
//!    └────► they have not in time, or a tablet has changed ────────► thaw
//! ```
//!
//! Each step is a command of group 0. No log is joined with another: the replicas have the same
//! rows by then, so the new group begins with an empty log, as that of a new table does.

use std::collections::BTreeSet;

use cql_types::{TableId, Token, Uuid, WriteTime, timeuuid_micros};
use node_cluster::{ClusterFeature, ClusterState, Tablet};

/// Neighbours that are frozen for one merge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TabletMerge {
    /// Their table.
    pub table: TableId,
    /// The ID that they are frozen under.
    pub id: Uuid,
    /// The first token of the first of them.
    pub first: Token,
    /// Ascending, as they were when their replicas were asked.
    pub tablets: Vec<Tablet>,
}

/// A request to end a merge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeEnd {
    /// The merge.
    pub merge: TabletMerge,
    /// The latest write time that a replica has reported, if all have reported the same logs.
    /// Without one the tablets thaw, and stay apart.
    pub last_time: Option<WriteTime>,
}

/// When the group of a tablet was founded anew, if that was because all its replicas were lost
/// after its table was created or truncated. The ID of a group has the time of its founding.
pub(crate) fn emptied_at(
    state: &ClusterState,
    table: TableId,
    tablet: &Tablet,
) -> Option<WriteTime> {
    let group = tablet.raft_group.as_ref()?;
    group.founding.filter(|one| one.merged.is_none())?;
    let founded = timeuuid_micros(&group.id)?;
    // `CREATE TABLE ... WITH ID` is a truncation, and any other id has the time of its creation.
    let truncated = Some(state.truncation(table).0).filter(|time| *time > 0);
    let began = truncated.or(timeuuid_micros(&table.0));
    (Some(founded) > began).then_some(WriteTime(founded))
}

/// Whether the Raft group of a tablet allows a merge, if it has one.
///
/// An excluded replica may have taken writes after a thaw that a recovery of group 0 has taken
/// back. The group of a tablet that began again empty is the only record of what must be restored.
#[must_use]
pub fn can_merge(state: &ClusterState, table: TableId, tablet: &Tablet) -> bool {
    let mut hosts = tablet.replicas.iter().map(|replica| replica.host);
    tablet.raft_group.is_none()
        || state.feature_enabled(ClusterFeature::StrongTabletBalancing)
            && !hosts.any(|host| state.topology.is_excluded(host))
            && emptied_at(state, table, tablet).is_none()
}

/// The merges that have begun. A tablet that has thawed by itself divides its merge into two.
#[must_use]
pub fn pending_merges(state: &ClusterState) -> Vec<TabletMerge> {
    let mut merges = Vec::<TabletMerge>::new();
    for (table, first, tablet) in state.tablets.frozen() {
        let Some(id) = tablet.merge() else {
            unreachable!("{tablet:?} is frozen without a merge")
        };
        let continues = |merge: &&mut TabletMerge| {
            let next = merge.tablets.last().and_then(|last| last.last_token.next());
            (merge.table, merge.id, next) == (table, id, Some(first))
        };
        match merges.last_mut().filter(continues) {
            Some(merge) => merge.tablets.push(tablet.clone()),
            None => merges.push(TabletMerge {
                table,
                id,
                first,
                tablets: vec![tablet.clone()],
            }),
        }
    }
    merges
}

impl TabletMerge {
    /// Whether its tablets are several, are still as they were, and share their nodes and shards.
    #[must_use]
    pub fn can_complete(&self, state: &ClusterState) -> bool {
        let ([first, _, ..], Some(map)) = (&self.tablets[..], state.tablets.get(self.table)) else {
            return false;
        };
        let replicas = |tablet: &Tablet| BTreeSet::from_iter(tablet.replicas.iter().copied());
        self.tablets.iter().all(|tablet| {
            map.tablet(tablet.last_token) == Some(tablet)
                && replicas(tablet) == replicas(first)
                && can_merge(state, self.table, tablet)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cql_types::ShardId;
    use node_cluster::{RaftGroup, TabletMap, TabletReplica};
    use system_tables::types::NodeState;

    use super::*;
    use crate::fixtures::{cluster, host};

    const TABLE: TableId = TableId(Uuid::from_u128(9));

    /// One tablet for each merge ID and shard; the ID 0 stands for none.
    fn frozen(tablets: &[(u128, u32)]) -> ClusterState {
        let mut state = cluster(&[(1, NodeState::Normal)]);
        let feature = ClusterFeature::StrongTabletBalancing.name().to_owned();
        Arc::make_mut(&mut state.topology).features.insert(feature);
        let last_tokens = (1..).take(tablets.len() - 1).chain([i64::MAX]);
        let tablets = tablets.iter().zip(last_tokens).map(|(&(id, shard), last)| {
            let group = RaftGroup {
                merge: (id > 0).then(|| Uuid::from_u128(id)),
                ..RaftGroup::founded(Uuid::nil(), Token::MIN, [host(1, 1)].into_iter())
            };
            Tablet {
                last_token: Token(last),
                replicas: vec![TabletReplica {
                    host: host(1, 1),
                    shard: ShardId(shard),
                }],
                transition: None,
                raft_group: Some(Arc::new(group)),
            }
        });
        let map = TabletMap::new(tablets.collect()).unwrap();
        state.tablets = [(TABLE, map)].into_iter().collect();
        state
    }

    /// The size of each merge, and whether it can be completed.
    fn merges(tablets: &[(u128, u32)]) -> Vec<(usize, bool)> {
        let state = frozen(tablets);
        let merges = pending_merges(&state).into_iter();
        Vec::from_iter(merges.map(|merge| (merge.tablets.len(), merge.can_complete(&state))))
    }

    #[test]
    fn a_merge_is_made_of_neighbours_with_one_id_on_the_same_shards() {
        let two = [(1, 0), (1, 0), (1, 0), (2, 0), (2, 0), (0, 0)];
        assert_eq!(merges(&two), [(3, true), (2, true)]);
        let divided = [(1, 0), (0, 0), (1, 0), (1, 0)];
        assert_eq!(merges(&divided), [(1, false), (2, true)]);
        assert_eq!(merges(&[(1, 0), (1, 1)]), [(2, false)]);
    }

    #[test]
    fn a_thaw_or_an_exclusion_voids_what_the_replicas_have_reported() {
        let mut state = frozen(&[(1, 0), (1, 0)]);
        let merge = pending_merges(&state).remove(0);
        assert!(merge.can_complete(&state));
        assert!(!merge.can_complete(&frozen(&[(2, 0), (2, 0)])));
        let nodes = &mut Arc::make_mut(&mut state.topology).nodes;
        nodes.get_mut(&host(1, 1)).unwrap().is_excluded = true;
        assert!(!merge.can_complete(&state));
    }
}
