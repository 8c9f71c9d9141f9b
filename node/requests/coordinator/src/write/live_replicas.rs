//! Remembers the quorum and the addresses for the writes to each tablet.
//!
//! Both follow from the cluster state alone, and all is forgotten when a write comes with another
//! state. So what is remembered is always what the general path would find.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use cql_types::{Consistency, HostId, TableId, Token};
use hashbrown::HashMap;
use node_replica::ShardView;
use node_rpc::Peer;

use crate::quorum::Quorum;
use crate::remote_replicas::peer;

/// A shard that writes to more tablets than this starts over.
const ENTRIES_MAX: usize = 1 << 10;

/// Replicas that are enough for their level. Each has an address, and none is excluded.
pub(super) struct LiveReplicas {
    pub(super) quorum: Quorum,
    /// The replicas in the order of the quorum.
    pub(super) peers: Vec<(HostId, Peer)>,
}

/// The table, the index of the tablet, and the level.
type Key = (TableId, usize, Consistency);

/// What one shard has found out about the replicas of its writes.
#[derive(Default)]
pub(crate) struct LiveReplicaCache(RefCell<Entries>);

#[derive(Default)]
struct Entries {
    /// Identifies the state without keeping it alive.
    state: Weak<ShardView>,
    by_tablet: HashMap<Key, Option<Rc<LiveReplicas>>>,
}

impl LiveReplicaCache {
    /// The replicas of a write, or `None` if the general path must decide. The caller asks the
    /// failure detector about them.
    #[inline]
    pub(super) fn get(
        &self,
        state: &Rc<ShardView>,
        table: TableId,
        token: Token,
        level: Consistency,
    ) -> Option<Rc<LiveReplicas>> {
        let key = (table, state.route(table)?.tablet_index(token), level);
        let entries = &mut *self.0.borrow_mut();
        if !std::ptr::eq(entries.state.as_ptr(), Rc::as_ptr(state)) {
            entries.state = Rc::downgrade(state);
            entries.by_tablet.clear();
        }
        if let Some(known) = entries.by_tablet.get(&key) {
            return known.clone();
        }
        if entries.by_tablet.len() == ENTRIES_MAX {
            entries.by_tablet.clear();
        }
        let found = find(state, table, token, level);
        entries.by_tablet.insert(key, found.clone());
        found
    }
}

#[inline(never)]
fn find(
    state: &ShardView,
    table: TableId,
    token: Token,
    level: Consistency,
) -> Option<Rc<LiveReplicas>> {
    let quorum = Quorum::for_write(state, state.schema.table_by_id(table)?, level, token)?;
    let mut peers = Vec::new();
    for host in quorum.hosts() {
        if state.topology.is_excluded(host) {
            return None;
        }
        peers.push((host, peer(state, host)?));
    }
    quorum
        .is_reachable()
        .then(|| Rc::new(LiveReplicas { quorum, peers }))
}
