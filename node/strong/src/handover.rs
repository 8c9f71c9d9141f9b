//! Moves Raft state to the shard that runs its group, after a start with another number of shards.
//!
//! ```text
//! all shards:  offer ─► wait ─► store what is offered ─► sync ─► wait ─► delete what was offered ─► sync ─► wait ─► run
//! ```
//!
//! No group runs while its state is stored twice. So after a crash in between, either copy will do.

use std::collections::BTreeMap;

use cql_types::ShardId;
use node_cluster::ClusterState;
use node_raft::GroupId;
use node_replica::ApplyError;
use tokio::sync::{Barrier, Mutex};

use crate::command::Machine;
use crate::context::Context;
use crate::log_store::{Found, GroupRows, LoadError, Stored};

/// The groups of one shard.
pub(crate) type Own = BTreeMap<GroupId, Result<Stored, LoadError>>;

/// The groups that other shards have found for one.
type Offers = BTreeMap<GroupId, Result<Stored, String>>;

/// Where the shards of a node exchange Raft state when they start.
pub struct Handover {
    /// By the shard that they are for.
    offers: Mutex<BTreeMap<ShardId, Offers>>,
    all_shards: Barrier,
}

/// The shard and the member id of each group that this node has a replica in.
fn homes(state: &ClusterState) -> BTreeMap<GroupId, (ShardId, u64)> {
    let (local, tables) = (&state.local, state.tablets.strongly_consistent());
    let maps = tables.filter_map(|table| state.tablets.get(table));
    let homes = maps.flat_map(|map| map.tablets()).filter_map(|tablet| {
        let group = tablet.raft_group.as_ref()?;
        let shard = tablet.shard_on(local.host_id, local.shards)?;
        let member = group.member(local.host_id)?;
        Some((GroupId(group.id.as_u128()), (shard, member)))
    });
    homes.collect()
}

/// The identity comes last, since a start finds a group by it.
fn store(id: GroupId, stored: &Stored, cx: &mut Context) {
    let (rows, state) = (GroupRows::new(cx.replica.shard(), id), &stored.state);
    let (frames, now) = (&mut cx.frames, || cx.clock.write_time());
    // An interrupted handover may have left some rows.
    frames.push(rows.erase(now()));
    for entry in &state.entries {
        frames.push(rows.entry(entry, now()));
    }
    frames.push(rows.hard_state(state.hard_state, now()));
    if state.snapshot.index > 0 {
        frames.push(rows.snapshot(&state.snapshot, (now(), now())));
    }
    let machine = Machine::decode(&state.snapshot.data);
    let machine = Machine {
        first: machine.map_or(stored.identity.last, |machine| machine.first),
        last_time: stored.last_time,
    };
    frames.push(rows.identity(stored.identity, machine, now()));
}

async fn sync(cx: &mut Context) -> Result<(), ApplyError> {
    if cx.frames.is_empty() {
        return Ok(());
    }
    cx.frames.write(&cx.replica, cx.clock.write_time()).await?;
    let store = cx.replica.store();
    let position = store.status().accepted;
    store.require_sync(position);
    store.durable(position).await.map_err(ApplyError::Log)
}

impl Handover {
    /// For so many shards, all of which must start.
    #[must_use]
    pub fn new(shards: u32) -> Self {
        Self {
            offers: Mutex::default(),
            all_shards: Barrier::new(shards as usize),
        }
    }

    /// Every shard calls it once, with what it has found, and gets the groups that are its own.
    pub(crate) async fn exchange(&self, found: Found, cx: &mut Context) -> Result<Own, ApplyError> {
        let (shard, mut own, mut gone) = (cx.replica.shard(), Own::new(), Vec::new());
        let homes = (!found.is_empty()).then(|| homes(&cx.state));
        let mut offers = self.offers.lock().await;
        for ((stored_on, id), stored) in found {
            let is_member = |member| match &stored {
                Ok(stored) => stored.identity.member.get() == member,
                Err(_) => true,
            };
            let home = homes.as_ref().and_then(|homes| homes.get(&id));
            let home = home.and_then(|&(home, member)| is_member(member).then_some(home));
            if stored_on == shard && home.is_none_or(|home| home == shard) {
                own.insert(id, stored);
                continue;
            }
            // What cannot be read stays, so that no later start takes the replica for a new one.
            if stored.is_ok() || home.is_none() {
                gone.push(GroupRows::new(stored_on, id));
            }
            if let Some(home) = home {
                let offer = stored.map_err(|error| error.to_string());
                offers.entry(home).or_default().insert(id, offer);
            }
        }
        drop(offers);
        self.all_shards.wait().await;
        let offered = self.offers.lock().await.remove(&shard);
        for (id, offer) in offered.unwrap_or_default() {
            let member = offer.as_ref().ok().map(|offer| offer.identity.member);
            let has_own = own.get(&id).is_some_and(|own| {
                own.as_ref()
                    .is_ok_and(|own| member.is_none_or(|member| own.identity.member == member))
            });
            if !has_own {
                if let Ok(stored) = &offer {
                    store(id, stored, cx);
                }
                own.insert(id, offer.map_err(LoadError::Elsewhere));
            }
        }
        sync(cx).await?;
        self.all_shards.wait().await;
        for rows in gone {
            cx.frames.push(rows.erase(cx.clock.write_time()));
        }
        sync(cx).await?;
        self.all_shards.wait().await;
        Ok(own)
    }
}
