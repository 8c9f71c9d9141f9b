//! Moves Raft state to the shard that runs its group, after a start with another number of shards.
//!
//! ```text
//! all shards:  offer ─► wait ─► store what is offered ─► sync ─► wait ─► delete what was offered ─► sync ─► wait ─► run
//! ```
//!
//! No group runs while its state is stored twice. So after a crash in between, either copy will do.
//!
//! While a shard cannot read its state, another goes ahead if it has the state of all its groups and none for others. That may
//! leave an older copy on the first, so of two copies the later one is kept.
//!
//! Tablets may move to other shards meanwhile. All shards go by the same state here, and `shard_move` does the rest.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{ShardId, Token};
use node_cluster::ClusterState;
use node_env::Published;
use node_raft::{GroupId, MemberId};
use node_replica::ApplyError;
use tokio::sync::Mutex;

use crate::command::Machine;
use crate::context::Context;
use crate::holders::Holders;
use crate::log_store::{Found, GroupRows, Identity, LoadError, Stored};
use crate::recovery;

/// The groups of one shard.
pub(crate) type Own = BTreeMap<GroupId, Result<Stored, LoadError>>;

/// The groups that other shards have found for one.
type Offers = BTreeMap<GroupId, Result<Stored, String>>;

/// How far a shard has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Reading,
    /// It has failed to read, and tries again.
    Failing,
    Offered,
    Stored,
    Done,
}

/// Where the shards of a node exchange Raft state when they start.
pub struct Handover {
    /// By the shard that they are for.
    offers: Mutex<BTreeMap<ShardId, Offers>>,
    /// By shard.
    phases: Published<Vec<Phase>>,
    /// The state that the first shard has come with, until all have offered their groups.
    state: Mutex<Option<Arc<ClusterState>>>,
    pub(crate) holders: Arc<Holders>,
}

/// The shard that is to run a replica.
#[derive(Clone, Copy)]
struct Home {
    shard: ShardId,
    identity: Identity,
    /// The first token of its tablet, or of its log if that is lower.
    first: Token,
}

/// The home of each group that this node has a replica in.
fn homes(state: &ClusterState) -> BTreeMap<GroupId, Home> {
    let (local, mut homes) = (&state.local, BTreeMap::new());
    for table in state.tablets.strongly_consistent() {
        let maps = state.tablets.get(table).into_iter();
        let tablets = maps.flat_map(|map| map.ranges());
        homes.extend(tablets.filter_map(|(first, tablet)| {
            let group = tablet.raft_group.as_ref()?;
            let identity = Identity {
                table,
                last: tablet.last_token,
                member: MemberId::new(group.member(local.host_id)?)?,
            };
            let home = Home {
                shard: tablet.shard_on(local.host_id, local.shards)?,
                identity,
                first,
            };
            Some((GroupId(group.id.as_u128()), home))
        }));
    }
    homes
}

/// The shard that needs a stored group: for itself, or for the tablets that it has yet to split off.
fn home(
    (id, stored): (GroupId, &Result<Stored, LoadError>),
    homes: &BTreeMap<GroupId, Home>,
    state: &ClusterState,
) -> Option<Home> {
    let Ok(stored) = stored else {
        return homes.get(&id).copied();
    };
    let of = |id: GroupId| {
        let home = homes.get(&id).copied();
        home.filter(|home| home.identity.member == stored.identity.member)
    };
    let home = of(id).or_else(|| of(recovery::stored_heirs(stored, state).first()?.id))?;
    let machine = Machine::decode(&stored.state.snapshot.data);
    Some(Home {
        shard: home.shard,
        identity: stored.identity,
        first: machine.map_or(home.first, |machine| machine.first.min(home.first)),
    })
}

/// For each tablet whose last writes are in a log that was found: the last token and the shard of the nearest such log. A
/// suspended replica without a log of its own must stay with that one.
fn inherited_shards(
    found: &Found,
    homes: &BTreeMap<GroupId, Home>,
    state: &ClusterState,
) -> BTreeMap<GroupId, (Token, ShardId)> {
    let mut shards = BTreeMap::new();
    for ((_, id), stored) in found {
        if let (Ok(parent), Some(home)) = (stored, home((*id, stored), homes, state)) {
            let log = (parent.identity.last, home.shard);
            for heir in recovery::stored_heirs(parent, state) {
                let nearest = shards.entry(heir.id).or_insert(log);
                *nearest = log.min(*nearest);
            }
        }
    }
    shards
}

/// Whether a copy of a group's state can be read, and another is no later. A new member has a higher id.
fn is_as_late<E>(one: &Result<Stored, E>, other: &Result<Stored, String>) -> bool {
    let progress = |stored: &Stored| {
        let (state, hard) = (&stored.state, stored.state.hard_state);
        let last = state.entries.last().map(|entry| (entry.term, entry.index));
        let end = last.max(Some((state.snapshot.term, state.snapshot.index)));
        let vote = (hard.term, stored.is_suspended(), hard.vote.is_some());
        (stored.identity.member, vote, end, stored.last_time)
    };
    one.is_ok() && one.as_ref().ok().map(progress) >= other.as_ref().ok().map(progress)
}

/// Writes all rows of a group. The identity comes last, since a start finds a group by it.
pub(crate) fn store(id: GroupId, stored: &Stored, cx: &mut Context) {
    // An interrupted handover may have left some rows.
    let rows = GroupRows::new(cx.replica.shard(), id);
    cx.frames.push(rows.erase(cx.clock.write_time()));
    overwrite(id, stored, cx);
}

/// As [`store`], over rows that have the same state as far as they are there.
pub(crate) fn overwrite(id: GroupId, stored: &Stored, cx: &mut Context) {
    let (rows, state) = (GroupRows::new(cx.replica.shard(), id), &stored.state);
    let (frames, now) = (&mut cx.frames, || cx.clock.write_time());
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
    let records = Machine::records_in(&state.snapshot.data);
    frames.push(rows.identity(stored.identity, machine, records, now()));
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
            phases: Published::new(vec![Phase::Reading; shards as usize]),
            state: Mutex::default(),
            holders: Arc::default(),
        }
    }

    fn enter(&self, shard: ShardId, phase: Phase) {
        self.phases.publish_with(|old| {
            let mut phases = Vec::clone(old);
            match phases.get_mut(shard.index()) {
                Some(own) => *own = phase,
                None => unreachable!("shard {shard} starts beside {} shards", old.len()),
            }
            if phases.iter().all(|phase| *phase == Phase::Done) {
                self.holders.set_ready();
            }
            Arc::new(phases)
        });
    }

    /// Waits until all shards have come so far; returns how far the last one has.
    async fn await_all(&self, phase: Phase) -> Phase {
        let mut phases = self.phases.subscribe();
        loop {
            let last = phases.load().iter().copied().min().unwrap_or(Phase::Done);
            if last >= phase {
                return last;
            }
            phases.changed().await;
        }
    }

    /// For a shard that cannot read its state: those that need nothing of it do not wait.
    pub(crate) fn report_failure(&self, shard: ShardId) {
        self.enter(shard, Phase::Failing);
    }

    /// Every shard calls it once, with what it has found, and gets the groups that are its own.
    pub(crate) async fn exchange(&self, found: Found, cx: &mut Context) -> Result<Own, ApplyError> {
        let (shard, mut own, mut gone) = (cx.replica.shard(), Own::new(), Vec::new());
        let state = Arc::clone((self.state.lock().await).get_or_insert_with(|| cx.state.shared()));
        let (homes, mut has_others) = (homes(&state), false);
        let inherited = inherited_shards(&found, &homes, &state);
        let mut offers = self.offers.lock().await;
        for ((stored_on, id), stored) in found {
            let mut home = home((id, &stored), &homes, &state);
            let lacks_log =
                |stored: &Stored| stored.is_suspended() && stored.state.snapshot.index == 0;
            if let Some((home, (_, shard))) = home.as_mut().zip(inherited.get(&id))
                && stored.as_ref().is_ok_and(lacks_log)
            {
                home.shard = *shard;
            }
            if let Some(home) = home {
                self.holders
                    .add_stored(id, home.identity, home.first, home.shard);
            }
            let home = home.map(|home| home.shard);
            if stored_on == shard && home.is_none_or(|home| home == shard) {
                own.insert(id, stored);
                continue;
            }
            has_others = true;
            // What cannot be read stays, so that no later start takes the replica for a new one.
            if stored.is_ok() || home.is_none() {
                gone.push(GroupRows::new(stored_on, id));
            }
            if let Some(home) = home {
                let offer = stored.map_err(|error| error.to_string());
                let offered = offers.entry(home).or_default();
                if !offered
                    .get(&id)
                    .is_some_and(|other| is_as_late(other, &offer))
                {
                    offered.insert(id, offer);
                }
            }
        }
        drop(offers);
        self.enter(shard, Phase::Offered);
        let is_complete = || {
            let mut here = homes.iter().filter(|(_, home)| home.shard == shard);
            here.all(|(id, home)| match own.get(id) {
                // The failing shard may have a tablet that this group would split off again.
                Some(Ok(stored)) => {
                    stored.identity.member == home.identity.member
                        && recovery::stored_heirs(stored, &state).is_empty()
                }
                Some(Err(_)) | None => false,
            })
        };
        if self.await_all(Phase::Failing).await == Phase::Failing && !has_others && is_complete() {
            self.enter(shard, Phase::Done);
            return Ok(own);
        }
        self.await_all(Phase::Offered).await;
        *self.state.lock().await = None;
        drop((state, homes));
        let offered = self.offers.lock().await.remove(&shard);
        for (id, offer) in offered.unwrap_or_default() {
            if !own.get(&id).is_some_and(|own| is_as_late(own, &offer)) {
                if let Ok(stored) = &offer {
                    store(id, stored, cx);
                }
                own.insert(id, offer.map_err(LoadError::Elsewhere));
            }
        }
        sync(cx).await?;
        self.enter(shard, Phase::Stored);
        self.await_all(Phase::Stored).await;
        for rows in gone {
            cx.frames.push(rows.erase(cx.clock.write_time()));
        }
        sync(cx).await?;
        self.enter(shard, Phase::Done);
        self.await_all(Phase::Done).await;
        Ok(own)
    }
}
