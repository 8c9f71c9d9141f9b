//! Which dead ranges this node retains, because it may have writes that the new replicas lack. Pure.

use cql_types::{Space, TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterState, PurgeHold, RetainedRange, SystemTableCache, TabletMap, TokenRanges,
};
use node_env::{InjectedBugs, injected_bug};
use system_tables::{Change, Local, TableError};

use super::spaces::{DeadSpace, Stored, stored};

/// The rows that retain what dies of a table, if it has a hold for this node. `tables` still have
/// the spaces from before.
pub(super) fn retention_rows(
    tables: &SystemTableCache,
    state: &ClusterState,
    table: TableId,
    dead: &[DeadSpace],
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let (local, mut rows) = (&state.local, Change::new());
    if dead.is_empty() || injected_bug!(local.bugs, DiscardRowsOfHealedReplica) {
        return Ok(rows);
    }
    let hold = PurgeHold::find(tables, state.tablets.base_of(table), local.host_id);
    let Some((hold, map)) = hold.zip(state.tablets.get(table)) else {
        return Ok(rows);
    };
    let truncation = state.truncation(table);
    let old = stored(tables, table)?;
    for (space, first, last) in undelivered(&old, dead, map, &hold, local.bugs) {
        let range = RetainedRange {
            table,
            first,
            last,
            space,
            held_at: hold.held_at,
            truncation,
        };
        rows.add(range.rows(at));
    }
    Ok(rows)
}

/// The rows that let the retained ranges of a table go once its hold for this node has ended.
pub(super) fn release_rows(
    tables: &SystemTableCache,
    state: &ClusterState,
    table: TableId,
    at: WriteTime,
) -> Change<Local> {
    if RetainedRange::any_of(tables, table)
        && PurgeHold::find(tables, state.tablets.base_of(table), state.local.host_id).is_none()
    {
        RetainedRange::deletion(table, at)
    } else {
        Change::new()
    }
}

/// The dying tokens in which this node was a replica, and that no stream has taken from it.
///
/// A pending space of a transition that was rolled back is left out. It may lack tombstones that
/// were purged before the hold began.
fn undelivered(
    old: &[Stored],
    dead: &[DeadSpace],
    map: &TabletMap,
    hold: &PurgeHold,
    bugs: InjectedBugs,
) -> Vec<(Space, Token, Token)> {
    let has_arrived =
        |id: Uuid| hold.arrivals.contains(&id) || injected_bug!(bugs, RetainPendingRanges);
    let mut found = Vec::new();
    for DeadSpace { range: dying, .. } in dead {
        let mut tokens = TokenRanges::default();
        for Stored { range, pending } in old {
            let (mut first, last) = (range.first.max(dying.first), range.last.min(dying.last));
            if range.space != dying.space || first > last || !pending.is_none_or(has_arrived) {
                continue;
            }
            for tablet in map.overlapping(first, last) {
                let is_streamed = tablet.leaving_replica().map(|one| one.host) == Some(hold.host)
                    && (tablet.transition.as_ref()).is_some_and(|one| !one.is_healing());
                if !is_streamed {
                    tokens.add(first, last.min(tablet.last_token));
                }
                first = tablet.last_token.next().unwrap_or(Token::MAX);
            }
        }
        let ranges = tokens.iter();
        found.extend(ranges.map(|(first, last)| (dying.space, first, last)));
    }
    found
}

#[cfg(test)]
mod tests {
    use cql_types::{HostId, Seconds, ShardId};
    use node_cluster::{Tablet, TabletReplica, Transition};
    use node_local::SpaceRange;
    use system_tables::types::{TabletStage, TabletTransition};

    use super::*;

    const TABLE: TableId = TableId(Uuid::nil());

    fn on(host: u128) -> Vec<TabletReplica> {
        vec![TabletReplica {
            host: HostId(Uuid::from_u128(host)),
            shard: ShardId(0),
        }]
    }

    /// A tablet that has left node 1, or is leaving it by a transition of this kind.
    fn tablet(last: i64, kind: Option<TabletTransition>) -> Tablet {
        let transition = kind.map(|kind| Transition {
            stage: TabletStage::Cleanup,
            new_replicas: on(2),
            kind,
            id: Uuid::nil(),
            version: 1,
            started: WriteTime(0),
            reason: "".into(),
        });
        Tablet {
            last_token: Token(last),
            replicas: on(if kind.is_some() { 1 } else { 2 }),
            transition: transition.map(Box::new),
            raft_group: None,
        }
    }

    #[test]
    fn only_replicas_that_no_stream_has_copied_are_retained() {
        let tablets = vec![
            tablet(9, None),
            tablet(19, Some(TabletTransition::RebuildV2)),
            tablet(29, Some(TabletTransition::Migration)),
            tablet(i64::MAX, None),
        ];
        let old = [(1, 0, 39, None), (2, 40, 49, Some(7)), (3, 50, 59, Some(8))];
        let old = old.map(|(space, first, last, pending)| Stored {
            range: SpaceRange {
                space: Space(space),
                first: Token(first),
                last: Token(last),
            },
            pending: pending.map(Uuid::from_u128),
        });
        let dead = [1, 2, 3].map(|space| DeadSpace {
            table: TABLE,
            range: SpaceRange::whole(Space(space)),
        });
        let hold = PurgeHold {
            table: TABLE,
            host: HostId(Uuid::from_u128(1)),
            held_at: WriteTime(1),
            since: Seconds::MIN,
            is_released: false,
            arrivals: [Uuid::from_u128(8)].into(),
        };
        let expected = [(1, 0, 19), (1, 30, 39), (3, 50, 59)];
        let map = TabletMap::new(tablets).unwrap();
        let retained = |bugs| undelivered(&old, &dead, &map, &hold, bugs);
        assert_eq!(
            retained(InjectedBugs::NONE),
            expected.map(|(space, first, last)| (Space(space), Token(first), Token(last)))
        );
        let with_bug = retained(InjectedBugs::only(crate::bugs::RetainPendingRanges));
        assert!(with_bug.contains(&(Space(2), Token(40), Token(49))));
    }
}
