//! Which groups run on a shard: those of this node's tablets whose Raft state it holds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::{ShardId, TableId, Token};
use node_cluster::{RaftGroup, Tablet, TabletMap, Tablets};
use node_env::{Deadline, injected_bug};
use node_raft::{GroupId, GroupState, MemberId, Members};

use crate::apply::{Child, apply};
use crate::command::Machine;
use crate::context::Context;
use crate::full_disk;
use crate::group::Group;
use crate::handover;
use crate::log_store::{GroupRows, Identity, LoadError, Stored};
use crate::membership::remove_retired;
use crate::recovery::{self, Heir};
use crate::suspension::Suspended;
use crate::transaction::records::Records;

/// How long a group that belongs on another shard may take to end its requests.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// A group whose tablet has moved to another shard of this node. It takes no more requests of clients.
pub(crate) struct Leaving {
    pub(crate) to: ShardId,
    pub(crate) drained_by: Deadline,
}

#[derive(Default)]
pub(crate) struct Groups {
    pub(crate) running: BTreeMap<GroupId, Group>,
    /// Those that run or are suspended, by table and last token.
    by_token: BTreeMap<(TableId, Token), GroupId>,
    /// The tablets that the groups were last brought in line with.
    maps: BTreeMap<TableId, TabletMap>,
    /// The tablets of all tables in the state that was followed last.
    followed: Tablets,
    /// The tables that have a tablet on this shard whose group does not run.
    incomplete: BTreeSet<TableId>,
    /// Those whose tablet is in transition.
    pub(crate) moving: BTreeSet<GroupId>,
    /// Those that run here until they can follow their tablet.
    pub(crate) leaving: BTreeMap<GroupId, Leaving>,
    /// Those that have committed entries to apply.
    pub(crate) behind: BTreeSet<GroupId>,
    /// Those that do not run, and must not start afresh: they would forget their votes.
    pub(crate) failed: BTreeSet<GroupId>,
    /// Those that may have lost Raft state. One whose tablet has left stays while it has the last writes of another.
    pub(crate) suspended: BTreeMap<GroupId, Suspended>,
    /// Whether one has started since this was last cleared.
    pub(crate) has_started: bool,
}

/// The log of a group that runs or is suspended.
#[derive(Clone, Copy)]
pub(crate) struct Log {
    pub(crate) id: GroupId,
    /// Its first token; `None` until a new member has its first snapshot.
    first: Option<Token>,
    pub(crate) last: Token,
}

impl Log {
    /// Whether it has the writes to a token.
    pub(crate) fn has(self, token: Token) -> bool {
        self.first
            .is_some_and(|first| (first..=self.last).contains(&token))
    }
}

pub(crate) fn id_of(group: &RaftGroup) -> GroupId {
    GroupId(group.id.as_u128())
}

/// The group and the member that this node must run for a tablet.
pub(crate) fn wanted<'t>(tablet: &'t Tablet, cx: &Context) -> Option<(&'t RaftGroup, MemberId)> {
    let (local, group) = (cx.state.local.host_id, tablet.raft_group.as_deref()?);
    tablet.storage_on(local)?;
    Some((group, MemberId::new(group.member(local)?)?))
}

/// The shard of this node that a tablet belongs on.
fn home(tablet: &Tablet, cx: &Context) -> Option<ShardId> {
    tablet.shard_on(cx.state.local.host_id, cx.state.local.shards)
}

fn is_wanted(id: GroupId, identity: Identity, cx: &Context) -> bool {
    let map = cx.state.tablets.get(identity.table);
    let tablet = map.and_then(|map| map.tablet(identity.last));
    tablet
        .and_then(|tablet| wanted(tablet, cx))
        .is_some_and(|(group, member)| (id_of(group), member) == (id, identity.member))
}

fn is_suspect(identity: Identity, cx: &Context) -> bool {
    let member = (identity.table, identity.member.get());
    (*cx.handle.suspects.load())
        .as_ref()
        .is_some_and(|all| all.contains(&member))
}

impl Groups {
    /// Starts the stored groups, and deletes those whose tablet has left. No published state is older than their rows.
    pub(crate) fn restore(
        &mut self,
        stored: BTreeMap<GroupId, Result<Stored, LoadError>>,
        may_campaign: bool,
        cx: &mut Context,
    ) {
        let is_after_loss = (*cx.handle.suspects.load())
            .as_ref()
            .is_some_and(|all| !all.is_empty());
        for (id, stored) in stored {
            match stored {
                Ok(stored)
                    if (stored.is_suspended() || is_suspect(stored.identity, cx))
                        && (is_wanted(id, stored.identity, cx)
                            || !recovery::stored_heirs(&stored, &cx.state).is_empty()) =>
                {
                    self.insert_suspended(id, Suspended(stored), cx);
                }
                // One whose tablet has left starts once more, for the tablets that were recovered from it.
                Ok(stored)
                    if is_wanted(id, stored.identity, cx)
                        || (recovery::stored_heirs(&stored, &cx.state).iter())
                            .any(|heir| heir.is_alone) =>
                {
                    let Stored {
                        identity,
                        state,
                        last_time,
                    } = stored;
                    match Group::start(id, identity, state, cx) {
                        Ok(mut group) => {
                            group.covered = last_time;
                            self.insert(group, may_campaign, cx);
                        }
                        Err(error) => self.fail(id, &error),
                    }
                }
                // After a loss all members of this node are suspect, and part of a state may be missing.
                Err(error) if !is_after_loss => self.fail(id, &error),
                Ok(_) | Err(_) => cx
                    .frames
                    .push(GroupRows::new(cx.replica.shard(), id).erase(cx.clock.write_time())),
            }
        }
    }

    /// Whether this shard has rows of a group, whether that runs or not.
    pub(crate) fn contains(&self, id: GroupId) -> bool {
        self.running.contains_key(&id)
            || self.suspended.contains_key(&id)
            || self.failed.contains(&id)
    }

    pub(crate) fn fail(&mut self, id: GroupId, error: &dyn std::fmt::Display) {
        if self.failed.insert(id) {
            tracing::error!(group = %id, %error, "a replica of a strongly consistent tablet cannot start");
        }
    }

    /// With `may_campaign`, the preferred leader saves the others their election timeout.
    fn insert(&mut self, group: Group, may_campaign: bool, cx: &mut Context) {
        let Identity { table, last, .. } = group.identity;
        let route = cx.state.route(table);
        let preferred = route.and_then(|route| route.preferred_leader(table, last));
        if may_campaign
            && group.machine.is_some()
            && !full_disk::is_full(cx)
            && (!cx.clock.is_outvoted() || injected_bug!(cx.bugs, ImportOutsideTabletLog))
            && preferred.is_some_and(|one| one.host == cx.state.local.host_id)
        {
            cx.driver.campaign_if_voter(group.id);
        }
        self.by_token.insert((table, last), group.id);
        self.running.insert(group.id, group);
        self.has_started = true;
    }

    /// Takes a group away, and leaves its rows.
    pub(crate) fn remove(&mut self, id: GroupId, cx: &mut Context) -> Option<Group> {
        let mut group = self.running.remove(&id)?;
        self.by_token
            .remove(&(group.identity.table, group.identity.last));
        self.moving.remove(&id);
        self.leaving.remove(&id);
        self.behind.remove(&id);
        group.stop(cx);
        Some(group)
    }

    /// Stops a group that lacks entries which it has acknowledged.
    pub(crate) fn suspend(&mut self, id: GroupId, cx: &mut Context) {
        if let Some(group) = self.running.get(&id) {
            tracing::error!(group = %id, table = %group.identity.table, "a replica of a strongly consistent tablet has lost Raft entries that it has acknowledged, and is rebuilt; check that the disk keeps what it has synced");
            let left = Suspended::of(group, cx);
            self.remove(id, cx);
            self.insert_suspended(id, left, cx);
        }
    }

    fn insert_suspended(&mut self, id: GroupId, mut left: Suspended, cx: &mut Context) {
        left.persist(id, cx);
        let Identity { table, last, .. } = left.0.identity;
        self.by_token.insert((table, last), id);
        self.suspended.insert(id, left);
    }

    fn remove_suspended(&mut self, id: GroupId) -> Option<Suspended> {
        let left = self.suspended.remove(&id)?;
        let key = (left.0.identity.table, left.0.identity.last);
        // Its tablet may have begun again under another group.
        if self.by_token.get(&key) == Some(&id) {
            self.by_token.remove(&key);
        }
        Some(left)
    }

    /// Keeps a replica that may have lost Raft state out of its group, unless it is alone there.
    fn suspend_or_resume(
        &mut self,
        id: GroupId,
        (first, tablet): (Token, &Tablet),
        identity: Identity,
        cx: &mut Context,
    ) {
        let left = self.remove_suspended(id);
        let mut left = left.unwrap_or_else(|| Suspended::empty(identity));
        // It may have rows of the tablets that were merged, and never have stored this group.
        if let Some(founding) = tablet.raft_group.as_ref().and_then(|group| group.founding) {
            left.0.last_time = left.0.last_time.max(founding.last_time());
        }
        if tablet.replicas.len() > 1 || tablet.transition.is_some() {
            self.insert_suspended(id, left, cx);
        } else if left.machine().is_some() || !self.may_split_off(identity) {
            let group = left.resume(id, first, cx);
            self.insert(group, true, cx);
        }
    }

    /// The log that has this shard's last writes to a tablet, if any has: its own, or that of the next group above that it may
    /// have been split off from, which has the same member id.
    pub(crate) fn nearest_log(&self, tablet: Identity) -> Option<Log> {
        let range = (tablet.table, tablet.last)..=(tablet.table, Token::MAX);
        self.by_token.range(range).find_map(|(_, &id)| {
            let (identity, machine) = match (self.running.get(&id), self.suspended.get(&id)) {
                (Some(group), _) => (group.identity, group.machine),
                (None, left) => (left?.0.identity, Some(left?.machine()?)),
            };
            (identity.member == tablet.member).then(|| Log {
                id,
                first: machine.map(|machine| machine.first),
                last: identity.last,
            })
        })
    }

    /// The suspended group whose log has this shard's last writes to a tablet.
    fn suspended_log(&self, tablet: Identity) -> Option<GroupId> {
        let log = self.nearest_log(tablet).filter(|log| log.has(tablet.last));
        log.map(|log| log.id)
            .filter(|id| self.suspended.contains_key(id))
    }

    /// Starts the tablets that go on alone from the log of a suspended group, and deletes the suspended groups that have left
    /// and have no tablet's last writes.
    fn follow_suspended(&mut self, table: TableId, cx: &mut Context) {
        let all = self.suspended.iter();
        let own = all.filter(|(_, left)| left.0.identity.table == table);
        for id in Vec::from_iter(own.map(|(id, _)| *id)) {
            // One that was just started is no longer there.
            let Some(left) = self.suspended.get(&id) else {
                continue;
            };
            let mut heirs = recovery::stored_heirs(&left.0, &cx.state);
            heirs.retain(|heir| {
                !self.failed.contains(&heir.id)
                    && self.suspended_log(heir.identity) == Some(id)
                    && !cx.holders.is_elsewhere(heir.id, cx.replica.shard())
            });
            let goes_on = |heir: &Heir| heir.is_alone && !heir.is_moving;
            let (alone, waiting): (Vec<_>, _) = heirs.into_iter().partition(goes_on);
            let (identity, last_time) = (left.0.identity, left.last_time(cx));
            let children = left.machine().map(|machine| {
                let parent = (
                    id,
                    identity,
                    Machine {
                        last_time,
                        ..machine
                    },
                );
                recovery::bequeath(parent, left.records(), &left.0.state.entries, alone, cx)
            });
            for child in children.into_iter().flatten() {
                self.remove_suspended(child.id);
                self.split_off(child, cx);
            }
            if waiting.is_empty() && !is_wanted(id, identity, cx) {
                self.remove_suspended(id);
                cx.frames
                    .push(GroupRows::new(cx.replica.shard(), id).erase(cx.clock.write_time()));
            }
        }
    }

    /// Brings the groups in line with the state of `cx`, for the tables whose tablets have changed.
    pub(crate) fn follow(&mut self, cx: &mut Context) {
        let tablets = cx.state.tablets.clone();
        let before = std::mem::replace(&mut self.followed, tablets.clone());
        for change in tablets.changes_since(&before) {
            let table = change.table;
            let new = change.after.filter(|map| map.is_strongly_consistent());
            match (self.maps.get(&table), new) {
                (None, None) => {}
                (Some(old), Some(new)) if new.is(old) => {}
                (old, new) => match self.changed_tablets(table, old.zip(new)) {
                    Some(ranges) => {
                        for range in ranges.into_iter().rev() {
                            self.follow_tokens(table, range, cx);
                        }
                    }
                    None => self.follow_table(table, cx),
                },
            }
        }
        if !self.failed.is_empty() {
            let tables = tablets
                .strongly_consistent()
                .filter_map(|table| tablets.get(table));
            let all = tables
                .flat_map(TabletMap::tablets)
                .filter_map(|tablet| wanted(tablet, cx));
            let all = BTreeSet::from_iter(all.map(|(group, _)| id_of(group)));
            let shard = cx.replica.shard();
            let holders = &cx.holders;
            let is_gone = |id: &GroupId| !all.contains(id) || holders.is_elsewhere(*id, shard);
            for gone in self.failed.extract_if(.., is_gone) {
                cx.frames
                    .push(GroupRows::new(shard, gone).erase(cx.clock.write_time()));
            }
        }
    }

    /// The tokens of the tablets that differ in the later map, if no other group depends on them:
    /// all groups of the table run, and every tablet keeps its tokens.
    fn changed_tablets(
        &self,
        table: TableId,
        maps: Option<(&TabletMap, &TabletMap)>,
    ) -> Option<Vec<(Token, Token)>> {
        let all_run = self.suspended.is_empty()
            && self.failed.is_empty()
            && !self.incomplete.contains(&table);
        let (old, new) = maps.filter(|_| all_run)?;
        let ranges = new.changes_since(old).map(|change| {
            let keeps_tokens = change.before.last_token == change.after.last_token;
            keeps_tokens.then_some((change.first, change.last))
        });
        ranges.collect()
    }

    /// As [`Groups::follow`], for all tables.
    pub(crate) fn follow_all(&mut self, cx: &mut Context) {
        let tablets = cx.state.tablets.clone();
        for table in tablets.strongly_consistent() {
            self.follow_table(table, cx);
        }
    }

    pub(crate) fn follow_table(&mut self, table: TableId, cx: &mut Context) {
        self.incomplete.remove(&table);
        self.follow_tokens(table, (Token::MIN, Token::MAX), cx);
    }

    pub(crate) fn follow_tokens(
        &mut self,
        table: TableId,
        (from, to): (Token, Token),
        cx: &mut Context,
    ) {
        let shard = cx.replica.shard();
        cx.holders.follow(table, &cx.state);
        let own = self.by_token.range((table, from)..=(table, to));
        let own = own.filter_map(|(_, id)| self.running.get(id));
        let gone = Vec::from_iter(
            own.filter(|group| !is_wanted(group.id, group.identity, cx))
                .map(|group| group.id),
        );
        for id in gone {
            if let Some(group) = self.running.get(&id)
                && let Some(machine) = group.machine
            {
                let mut heirs = recovery::heirs(group.identity, machine, &cx.state);
                heirs.retain(|heir| heir.is_alone && !cx.holders.is_elsewhere(heir.id, shard));
                let entries = cx.driver.entries_after(id, group.applied);
                let (parent, records) = ((id, group.identity, machine), group.records.clone());
                for child in recovery::bequeath(parent, records, &entries, heirs, cx) {
                    self.split_off(child, cx);
                }
            }
            if let Some(group) = self.remove(id, cx) {
                cx.frames.push(group.rows.erase(cx.clock.write_time()));
            }
        }
        self.follow_suspended(table, cx);
        let Some(map) = cx
            .state
            .tablets
            .get(table)
            .filter(|map| map.is_strongly_consistent())
            .cloned()
        else {
            self.maps.remove(&table);
            return;
        };
        let held = cx.holders.held_by(table, (from, to), shard);
        // From the top, because a tablet that was split off lies below its parent.
        let ranges = Vec::from_iter(map.overlapping_ranges(from, to));
        for (first, tablet) in ranges.into_iter().rev() {
            let Some((group, member)) = wanted(tablet, cx) else {
                continue;
            };
            let (id, last) = (id_of(group), tablet.last_token);
            let is_held = held.contains(&(id, member.get()))
                || self.suspended.contains_key(&id)
                || injected_bug!(cx.bugs, RunGroupOnTwoShards) && home(tablet, cx) == Some(shard);
            if is_held && !self.running.contains_key(&id) && !self.failed.contains(&id) {
                let identity = Identity {
                    table,
                    last,
                    member,
                };
                let left = self.suspended.get(&id).map(|left| left.0.identity);
                if left.is_some_and(|left| left != identity) {
                    // The new member waits until no tablet needs the log of the former one.
                    self.incomplete.insert(table);
                    continue;
                }
                let has_lost_parent = !self.suspended.is_empty()
                    && group.founding.is_none()
                    && self.suspended_log(identity).is_some();
                if left.is_some() || has_lost_parent || is_suspect(identity, cx) {
                    self.suspend_or_resume(id, (first, tablet), identity, cx);
                } else {
                    self.create(tablet, group, identity, cx);
                }
            }
            self.update(id, first, tablet, cx);
            if is_held && !self.running.contains_key(&id) {
                self.incomplete.insert(table);
            }
        }
        self.maps.insert(table, map);
    }

    fn create(&mut self, tablet: &Tablet, group: &RaftGroup, identity: Identity, cx: &mut Context) {
        let (id, local) = (id_of(group), &cx.state.local);
        let is_pending = tablet
            .pending_replica()
            .is_some_and(|one| one.host == local.host_id);
        let state = match group
            .founding
            .filter(|founding| founding.voters().contains(&identity.member.get()))
        {
            Some(founding) => {
                let voters = founding.voters().filter_map(MemberId::new);
                let mut state = GroupState::initial(Members::of_voters(voters));
                let machine = Machine {
                    first: founding.first,
                    last_time: founding.last_time(),
                };
                let mut records = Records::default();
                records.archive_time = cx.archive_time;
                state.snapshot.data = machine.encode(&records);
                state
            }
            None if !is_pending && self.may_split_off(identity) => return,
            None => {
                // A crash may have ended the move of a former member when only some rows were here.
                let rows = GroupRows::new(cx.replica.shard(), id);
                cx.frames.push(rows.erase(cx.clock.write_time()));
                GroupState::joining()
            }
        };
        let mut group = Group::create(id, identity, state, cx);
        // A member whose snapshot has skipped the split has rows that its parent has covered.
        let parent = self.above(identity).filter(|_| group.machine.is_none());
        if let Some(time) = parent.map(Group::last_time) {
            group.raise(time, cx);
        }
        self.insert(group, true, cx);
    }

    /// Whether a group of this shard may still apply the split that begins a tablet's group.
    fn may_split_off(&self, identity: Identity) -> bool {
        self.above(identity).is_some_and(|parent| {
            parent
                .machine
                .is_none_or(|machine| machine.first <= identity.last)
        })
    }

    /// The next group of this shard that a tablet may have been split off from.
    fn above(
        &self,
        Identity {
            table,
            last,
            member,
        }: Identity,
    ) -> Option<&Group> {
        let above = self.by_token.range((table, last)..=(table, Token::MAX));
        let mut above = above.filter_map(|(_, id)| self.running.get(id));
        above.find(|group| group.identity.member == member)
    }

    fn update(&mut self, id: GroupId, first: Token, tablet: &Tablet, cx: &mut Context) {
        let Some(group) = self.running.get_mut(&id) else {
            return;
        };
        group.first = first;
        if recovery::is_due(group, tablet, cx) {
            if let Err(error) = recovery::recover(group, cx) {
                self.remove(id, cx);
                return self.fail(id, &error);
            }
            group.first = first;
        }
        cx.merge_votes
            .follow(id, tablet.merge(), cx.clock.monotonic());
        match home(tablet, cx).filter(|home| *home != cx.replica.shard()) {
            Some(to) => {
                let drained_by = Deadline::after(DRAIN_TIMEOUT);
                let leaving = Leaving { to, drained_by };
                self.leaving.entry(id).or_insert(leaving).to = to;
            }
            None => _ = self.leaving.remove(&id),
        }
        let has_moved = match tablet.transition {
            Some(_) => self.moving.insert(id),
            None => self.moving.remove(&id),
        };
        // A group can spare only one retired voter, so its leader must remove each at once.
        let retired = (cx.driver.members(id))
            .and_then(|members| remove_retired(tablet, members, cx.state.topology.version));
        if has_moved
            || retired.is_some()
            || tablet.transition.is_some()
            || group.machine.is_some_and(|machine| machine.first < first)
        {
            group.wake(cx);
        }
    }

    /// Applies what the groups that are behind can.
    pub(crate) fn apply(&mut self, cx: &mut Context) {
        for id in std::mem::take(&mut self.behind) {
            while let Some(group) = self.running.get_mut(&id) {
                let table = group.identity.table;
                let Some(children) = apply(group, cx) else {
                    if !group.unapplied.is_empty() {
                        self.behind.insert(id);
                    }
                    break;
                };
                children
                    .into_iter()
                    .for_each(|child| self.split_off(child, cx));
                // Behind the rows of its children: a start that lacks these must apply the split again.
                if let Some(group) = self.running.get_mut(&id) {
                    group.take_snapshot(cx);
                }
                self.follow_table(table, cx);
            }
        }
    }

    fn split_off(&mut self, child: Child, cx: &mut Context) {
        let is_known = self.running.contains_key(&child.id) || self.failed.contains(&child.id);
        // A start applies a split again whose children may have moved to other shards since.
        if is_known
            || !is_wanted(child.id, child.identity, cx)
            || cx.holders.is_elsewhere(child.id, cx.replica.shard())
        {
            return;
        }
        if let Some(left) = self.suspended.get_mut(&child.id) {
            // It stays suspended. Its parent no longer stands for it, so it needs a log of its own to be chosen by.
            if left.machine().is_none() {
                let machine = Machine::decode(&child.state.snapshot.data);
                let time = machine.map_or(left.0.last_time, |machine| machine.last_time);
                (left.0.state, left.0.last_time) = (child.state, left.0.last_time.max(time));
                left.0.set_suspended();
                handover::store(child.id, &left.0, cx);
            }
        } else {
            let group = Group::create(child.id, child.identity, child.state, cx);
            self.insert(group, false, cx);
            if child.campaigns {
                cx.driver.campaign_if_voter(child.id);
            }
        }
    }
}
