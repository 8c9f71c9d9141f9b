//! Which shard of this node has the Raft state of each replica.
//!
//! The tablets say where a replica belongs. But shards see a new state at different times and may
//! skip some, so a shard that lacks the state of a replica cannot tell from them whether the replica
//! is new, or another shard has its state or is about to split it off. It asks here.
//!
//! # Invariants
//! * Each replica has one holder, and only that creates its group. Only the holder gives it away.
//! * A tablet that is split off begins with the holder of its parent, whose log has its writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use cql_types::{ShardId, TableId, Token};
use node_cluster::{ClusterState, LocalNode, Tablet, TabletMap};
use node_raft::GroupId;

use crate::log_store::Identity;

/// Who has the Raft state of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Holder {
    Shard(ShardId),
    /// It is on its way between two shards, with the state of this group.
    Moving(GroupId),
}

/// The last token, the member ID and the group of a replica.
type Key = (Token, u64, GroupId);

fn key_of(id: GroupId, identity: Identity) -> Key {
    (identity.last, identity.member.get(), id)
}

/// No key of a replica with this last token is lower.
const fn lowest_key(last: Token) -> Key {
    (last, 0, GroupId(0))
}

#[derive(Clone, Copy)]
struct Place {
    /// Its log has no writes to lower tokens, unless their tablets have places of their own.
    first: Token,
    holder: Holder,
}

/// The replicas of one table.
#[derive(Default)]
struct Places {
    /// That of the state which they follow.
    version: Option<u64>,
    /// The tablets in that state.
    map: Option<TabletMap>,
    all: BTreeMap<Key, Place>,
}

#[derive(Default)]
struct Shared {
    /// Whether all shards have added what they have stored.
    is_ready: bool,
    tables: BTreeMap<TableId, Places>,
    by_group: BTreeMap<GroupId, (TableId, Key)>,
    /// The groups whose rows two shards may have.
    moving: BTreeSet<GroupId>,
}

/// The holders of all replicas of a node.
#[derive(Default)]
pub(crate) struct Holders(Mutex<Shared>);

/// The key of this node's replica of a tablet, and the shard that the tablet names.
fn replica(tablet: &Tablet, local: &LocalNode) -> Option<(Key, ShardId)> {
    let group = tablet.raft_group.as_ref()?;
    let shard = tablet.shard_on(local.host_id, local.shards)?;
    let (member, id) = (group.member(local.host_id)?, GroupId(group.id.as_u128()));
    Some(((tablet.last_token, member, id), shard))
}

impl Places {
    /// The holder of the nearest replica above that a tablet may have been split off from.
    fn parent(&self, (last, member, _): Key) -> Option<Holder> {
        let mut above = self.all.range(lowest_key(last)..);
        let parent = above.find(|(key, place)| key.1 == member && place.first <= last);
        parent.map(|(_, place)| place.holder)
    }

    /// Gives the replica of a tablet a place, unless it has one. Those above it must have theirs.
    fn add(
        &mut self,
        (first, tablet): (Token, &Tablet),
        local: &LocalNode,
        moving: &BTreeSet<GroupId>,
    ) -> Option<Key> {
        let (key, shard) = replica(tablet, local)?;
        if self.all.contains_key(&key) {
            return Some(key);
        }
        let ((_, member, id), founding) = (key, tablet.raft_group.as_ref()?.founding);
        let pending = tablet.pending_replica();
        let is_pending = pending.is_some_and(|one| one.host == local.host_id);
        let holder = if moving.contains(&id) {
            // The rows of its former member may still be written, under the same key.
            Some(Holder::Moving(id))
        } else if founding.is_none() && !is_pending {
            self.parent(key)
        } else {
            None
        };
        let founding = founding.filter(|founding| founding.voters().contains(&member));
        let place = Place {
            first: founding.map_or(first, |founding| founding.first),
            holder: holder.unwrap_or(Holder::Shard(shard)),
        };
        self.all.insert(key, place);
        Some(key)
    }
}

impl Holders {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether all shards have started, and no replica is on its way between two.
    pub(crate) fn is_at_rest(&self) -> bool {
        let shared = self.lock();
        shared.is_ready && shared.moving.is_empty()
    }

    /// For a start: a shard is to run a stored group, whose log has the tokens from `first` on.
    pub(crate) fn add_stored(&self, id: GroupId, identity: Identity, first: Token, shard: ShardId) {
        let (mut shared, key) = (self.lock(), key_of(id, identity));
        assert!(!shared.is_ready, "group {id} is found after the start");
        let holder = Holder::Shard(shard);
        let places = shared.tables.entry(identity.table).or_default();
        let place = places.all.entry(key).or_insert(Place { first, holder });
        place.first = place.first.min(first);
    }

    /// All shards have added their groups, and are about to run them.
    pub(crate) fn set_ready(&self) {
        self.lock().is_ready = true;
    }

    /// Until then no replica has a holder: its state may be on a shard that cannot read it yet.
    pub(crate) fn is_ready(&self) -> bool {
        self.lock().is_ready
    }

    /// Gives the new replicas of a table their holders, and forgets those that have left, unless
    /// another shard has done so in this state or a later one.
    pub(crate) fn follow(&self, table: TableId, state: &ClusterState) {
        let map = state.tablets.get(table);
        let map = map.filter(|map| map.is_strongly_consistent());
        self.follow_map(table, map, &state.local, state.version);
    }

    fn follow_map(&self, table: TableId, map: Option<&TabletMap>, local: &LocalNode, version: u64) {
        let mut guard = self.lock();
        let shared = &mut *guard;
        if !shared.is_ready {
            return;
        }
        let places = shared.tables.entry(table).or_default();
        if places.version >= Some(version) {
            return;
        }
        places.version = Some(version);
        let before = std::mem::replace(&mut places.map, map.cloned());
        let changed: BTreeSet<Token> = match (map, &before) {
            (Some(map), Some(before)) => map.changes_since(before).map(|one| one.last).collect(),
            (Some(_), None) | (None, _) => {
                let tablets = map.into_iter().flat_map(TabletMap::tablets);
                let placed = places.all.keys().map(|key| key.0);
                tablets.map(|one| one.last_token).chain(placed).collect()
            }
        };
        // From the top, because a tablet that was split off lies below its parent. The place of a
        // parent that has left is forgotten only afterwards.
        let mut kept = BTreeSet::new();
        for &last in changed.iter().rev() {
            let tablet = map.and_then(|map| Some((map.first_token(last), map.tablet(last)?)));
            kept.extend(tablet.and_then(|tablet| places.add(tablet, local, &shared.moving)));
        }
        for last in changed {
            let ending = lowest_key(last)..=(last, u64::MAX, GroupId(u128::MAX));
            for ((.., id), _) in places.all.extract_if(ending, |key, _| !kept.contains(key)) {
                shared.by_group.remove(&id);
            }
        }
        let keys = kept.into_iter().map(|key| (key.2, (table, key)));
        shared.by_group.extend(keys);
        if map.is_none() {
            shared.tables.remove(&table);
        }
    }

    /// `None` before the node is ready, and for a replica that has left in a later state.
    pub(crate) fn holder(&self, id: GroupId) -> Option<Holder> {
        let shared = self.lock();
        let (table, key) = shared.by_group.get(&id)?;
        Some(shared.tables.get(table)?.all.get(key)?.holder)
    }

    /// Whether the replica of a group is known to be another shard's, or on its way.
    pub(crate) fn is_elsewhere(&self, id: GroupId, shard: ShardId) -> bool {
        self.holder(id)
            .is_some_and(|holder| holder != Holder::Shard(shard))
    }

    /// The groups and member IDs that a shard holds, of the tablets that end within some tokens.
    pub(crate) fn held_by(
        &self,
        table: TableId,
        (from, to): (Token, Token),
        shard: ShardId,
    ) -> BTreeSet<(GroupId, u64)> {
        let shared = self.lock();
        let places = shared.tables.get(&table).filter(|_| shared.is_ready);
        let above = places
            .into_iter()
            .flat_map(|places| places.all.range(lowest_key(from)..));
        let all = above.take_while(|(key, _)| key.0 <= to);
        all.filter(|(_, place)| place.holder == Holder::Shard(shard))
            .map(|((_, member, id), _)| (*id, *member))
            .collect()
    }

    /// Takes a replica whose log has the tokens from `first` on from its shard. Returns false if
    /// a later state has taken it from the node, or has split a tablet off it.
    pub(crate) fn begin_move(&self, id: GroupId, identity: Identity, first: Token) -> bool {
        let mut guard = self.lock();
        let (shared, own) = (&mut *guard, key_of(id, identity));
        let Some(places) = shared.tables.get_mut(&identity.table) else {
            return false;
        };
        let mut below = places.all.range(lowest_key(first)..own);
        if !shared.is_ready || below.any(|(key, _)| key.1 == own.1) {
            return false;
        }
        let Some(place) = places.all.get_mut(&own) else {
            return false;
        };
        let holder = Holder::Moving(id);
        *place = Place { first, holder };
        let is_first_move = shared.moving.insert(id);
        assert!(is_first_move, "two shards give group {id} away");
        true
    }

    /// Gives that replica to a shard, with the tablets that were split off it meanwhile.
    pub(crate) fn end_move(&self, id: GroupId, identity: Identity, first: Token, to: ShardId) {
        let mut shared = self.lock();
        shared.moving.remove(&id);
        let places = shared.tables.get_mut(&identity.table).into_iter();
        let above = places.flat_map(|places| places.all.range_mut(lowest_key(first)..));
        for (_, place) in above.take_while(|(key, _)| key.0 <= identity.last) {
            if place.holder == Holder::Moving(id) {
                place.holder = Holder::Shard(to);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use cql_types::{HostId, Uuid};
    use node_cluster::{RaftGroup, TabletReplica};
    use node_raft::MemberId;

    use super::*;

    const TABLE: TableId = TableId(Uuid::from_u128(9));
    const HOST: HostId = HostId(Uuid::from_u128(7));
    const PARENT: GroupId = GroupId(1);
    const CHILD: GroupId = GroupId(2);
    const ALL: (Token, Token) = (Token::MIN, Token::MAX);

    fn parent() -> Identity {
        Identity {
            table: TABLE,
            last: Token::MAX,
            member: MemberId::new(1).unwrap(),
        }
    }

    fn on(shard: u32) -> Holder {
        Holder::Shard(ShardId(shard))
    }

    /// Follows a state in which the parent belongs on a shard, and its child, if any, on another.
    fn follow(holders: &Holders, version: u64, parent: u32, child: Option<u32>) {
        let tablet = |id: GroupId, last_token, shard| {
            let mut group =
                RaftGroup::founded(Uuid::from_u128(id.0), Token::MIN, [HOST].into_iter());
            group.founding.take_if(|_| id == CHILD);
            Tablet {
                last_token,
                replicas: vec![TabletReplica {
                    host: HOST,
                    shard: ShardId(shard),
                }],
                transition: None,
                raft_group: Some(Arc::new(group)),
            }
        };
        let mut tablets = Vec::from_iter(child.map(|shard| tablet(CHILD, Token(0), shard)));
        tablets.push(tablet(PARENT, Token::MAX, parent));
        let local = LocalNode {
            bugs: Default::default(),
            join: Default::default(),
            host_id: HOST,
            cluster_name: String::new(),
            deployment_name: None,
            data_center: String::new(),
            rack: String::new(),
            listen_address: Ipv4Addr::LOCALHOST.into(),
            storage_port: 7000,
            rpc_address: Ipv4Addr::LOCALHOST.into(),
            native_port: 9042,
            shards: 4,
            ignore_msb: 12,
        };
        let map = TabletMap::new(tablets).unwrap();
        holders.follow_map(TABLE, Some(&map), &local, version);
    }

    fn ready() -> Holders {
        let holders = Holders::default();
        holders.set_ready();
        holders
    }

    #[test]
    fn a_replica_stays_where_it_is_stored_until_its_holder_gives_it_away() {
        let holders = Holders::default();
        holders.add_stored(PARENT, parent(), Token::MIN, ShardId(0));
        follow(&holders, 1, 1, None);
        assert_eq!(holders.holder(PARENT), None, "a shard may still find it");
        assert!(!holders.begin_move(PARENT, parent(), Token::MIN));
        holders.set_ready();
        follow(&holders, 1, 1, None);
        assert_eq!(holders.holder(PARENT), Some(on(0)));
        assert!(holders.begin_move(PARENT, parent(), Token::MIN));
        assert!((0..4).all(|shard| holders.held_by(TABLE, ALL, ShardId(shard)).is_empty()));
        holders.end_move(PARENT, parent(), Token::MIN, ShardId(1));
        assert_eq!(
            holders.held_by(TABLE, ALL, ShardId(1)),
            [(PARENT, 1)].into()
        );
    }

    #[test]
    fn a_child_begins_with_its_parent_also_if_no_shard_has_seen_them_together() {
        let holders = ready();
        follow(&holders, 3, 1, Some(2));
        assert_eq!(holders.holder(CHILD), Some(on(1)));
        // A shard that is behind changes nothing, and keeps the log that has the child's writes.
        follow(&holders, 2, 0, None);
        assert_eq!(holders.holder(CHILD), Some(on(1)));
        assert!(!holders.begin_move(PARENT, parent(), Token::MIN));
        assert!(holders.begin_move(PARENT, parent(), Token(1)));
        assert_eq!(holders.holder(CHILD), Some(on(1)));
    }

    #[test]
    fn a_child_of_a_moving_parent_arrives_with_it() {
        let holders = ready();
        follow(&holders, 1, 0, None);
        assert!(holders.begin_move(PARENT, parent(), Token::MIN));
        follow(&holders, 2, 1, Some(2));
        assert_eq!(holders.holder(CHILD), Some(Holder::Moving(PARENT)));
        holders.end_move(PARENT, parent(), Token::MIN, ShardId(1));
        assert_eq!(holders.holder(CHILD), Some(on(1)));
        follow(&holders, 3, 1, None);
        assert_eq!(holders.holder(CHILD), None);
    }
}
