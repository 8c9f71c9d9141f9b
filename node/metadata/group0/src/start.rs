//! Starts group 0: creates it on the first node, resumes it after a restart, or lets a new node join.
//!
//! What a start writes is one frame; what it changes in group 0 tables are commands as all others. One of several nodes waits
//! for nobody: it serves with what it has, and finds out what is new.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use cql_types::{HostId, Uuid, WriteTime, timeuuid_micros};
use futures_util::future::LocalBoxFuture;
use node_cluster::{LocalNode, SystemTableCache, load, topology_key};
use node_env::{ColdCollect as _, Deadline, InjectedBugs, Rng, SeededRng, injected_bug};
use node_local::{LocalFrame, LocalStore, SpaceAllocator};
use node_raft::{Driver, GroupId, GroupState, MemberId, Members, Settings};
use node_topology::member_id;
use system_tables::system;
use system_tables::types::BootstrapState;

use crate::changes::PendingChanges;
use crate::effect_runner::EffectRunner;
use crate::error::{FatalError, StartError};
use crate::event::Effect;
use crate::features::check_supported;
use crate::group::Group0;
use crate::handle::Group0Handle;
use crate::log_retention::RetainedLog;
use crate::options::{Group0Options, LogRetention};
use crate::peers::Peers;
use crate::raft_group::{NO_GROUP, RaftGroup};
use crate::recovery::markers::UpgradeState;
use crate::request::ChangeKind;
use crate::rows::history;
use crate::rows::local_node::local_rows;
use crate::rows::markers::{
    group_rows, incomplete_rows, required_snapshot_index, stored_clock, stored_group,
};
use crate::rows::raft::{Hosts, StoredGroup, entry_bytes, member_rows, snapshot_rows};
use crate::snapshot::receiver::AwaitingSnapshot;
use crate::state_id::{StateClock, state_id};
use crate::state_machine::apply::Applied;
use crate::state_machine::spaces::dead_spaces;
use crate::state_machine::{StateMachine, Update, entries_max};
use crate::task::{Group0Deps, Group0Task, POINTS, StartupTask, UPDATE_NODE};
use crate::versions::Versions;

/// A host id for a new node: a random uuid.
#[must_use]
pub fn new_host_id(rng: &mut SeededRng) -> HostId {
    let bits = (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());
    let versioned = (bits & !(0xf << 76)) | (0x4 << 76);
    HostId(Uuid::from_u128((versioned & !(0x3 << 62)) | (0x2 << 62)))
}

/// Starts group 0 and publishes the first state.
///
/// A node that has [seeds](crate::PeerTransport::seeds) and belongs to no cluster has no group 0 tables yet: call
/// [`Group0Task::join`] next.
///
/// # Errors
/// The local tables are damaged or cannot be written.
///
/// # Cancel safety
/// Not safe: start the node again.
pub fn start(
    deps: Group0Deps,
    versions: &Versions,
    options: Group0Options,
) -> LocalBoxFuture<'_, Result<(Group0Task, Group0Handle), StartError>> {
    Box::pin(create_or_resume(deps, versions, options))
}

async fn create_or_resume(
    mut deps: Group0Deps,
    versions: &Versions,
    options: Group0Options,
) -> Result<(Group0Task, Group0Handle), StartError> {
    deps.env.injections.register(POINTS);
    let now = deps.env.clock.write_time();
    let frame_max = deps.store.frame_max();
    let origin = match read_group(&deps.store, &deps.system_cache).await? {
        Some(old) => Origin::Resume(Box::new(old)),
        None if deps.transport.seeds.is_empty() => Origin::Create,
        None => Origin::Join(deps.transport.seeds.clone()),
    };
    let is_first_node = matches!(origin, Origin::Create);
    if is_first_node && !options.consistent_cluster_management {
        let mut frame = LocalFrame::on(&deps.system_cache);
        frame.write(UpgradeState::PreRaft.rows(now))?;
        deps.store.wait_for_capacity(frame.bytes()).await?;
        deps.store.write(&frame).await?;
        deps.system_cache = frame.system_cache().clone();
    }
    let start = Start {
        system_cache: &deps.system_cache,
        local: deps.local,
        rng: deps.env.rng("group 0"),
        log_retention: options.log_retention,
        frame_max,
        schema_max: options.schema_max,
        bugs: deps.env.bugs,
    };
    let (mut group0, effects) = start.begin(origin, versions, now)?;
    group0.set_relay_options(options.relaying);
    let too_slow = group0.timeout("add_entry");
    let (handle, requests) =
        Group0Handle::new(options.timeouts, Arc::clone(&deps.published), deps.reports);
    let runner = EffectRunner {
        store: deps.store,
        spaces: SpaceAllocator::new(deps.storage.clone()),
        storage: deps.storage,
        retention: deps.retention,
        env: deps.env,
        published: deps.published,
        writing_since: handle.writing_since().clone(),
        listener: deps.listener,
        on_left: deps.on_left,
        dead: VecDeque::new(),
        discarded: 0,
    };
    if let Some(Effect::Persist(frame)) = effects.first() {
        // Nothing has changed yet: a full disk is a reason not to start, and no broken promise.
        runner.store.wait_for_capacity(frame.bytes()).await?;
    }

    let mut task = Group0Task::new(group0, runner, deps.transport, requests, &handle, *versions);
    let timeout = options.timeouts.change;
    let started = first_changes(&mut task, effects, options);
    if is_first_node {
        // Any other node has data, and waits longer for its disk.
        Deadline::after(timeout)
            .run(started)
            .await
            .map_err(|_| StartError::SlowDisk(too_slow))??;
    } else {
        started.await?;
    }
    Ok((task, handle))
}

/// Persists the first frame; a single node also commits what this start has changed.
async fn first_changes(
    task: &mut Group0Task,
    effects: Vec<Effect>,
    options: Group0Options,
) -> Result<(), StartError> {
    task.run_effects(effects).await;
    if let Some(cause) = task.stop_cause() {
        return Err(StartError::Stopped(cause));
    }
    if task.has_peers() || task.is_suspended() {
        task.defer(StartupTask::UpdateNode);
        return Ok(());
    }
    task.defer(StartupTask::BalanceShards);
    if task.is_founder() {
        // A new cluster has no release to go back to.
        task.raise_own_format().await;
    }
    let (versions, timeout) = (task.announced_versions(), options.timeouts.change);
    let update = if options.consistent_cluster_management {
        ChangeKind::UpdateNode(versions)
    } else {
        ChangeKind::FoundAtVersion1(versions)
    };
    let deadline = Deadline::after(timeout);
    let description = UPDATE_NODE.to_owned();
    task.change(update, description, deadline).await?;
    for table in task.tables_in_dead_spaces() {
        tracing::error!(
            table = %table.0,
            "the record of a DROP or TRUNCATE was lost with the tail of a commit log; the table is now empty"
        );
        let description = "truncate a table whose data was discarded".to_owned();
        let deadline = Deadline::after(timeout);
        task.change(ChangeKind::Truncate(table, None), description, deadline)
            .await?;
    }
    Ok(())
}

/// A group that was created before, and what is left to apply.
pub(crate) struct ResumedGroup {
    pub(crate) id: GroupId,
    pub(crate) state: GroupState,
    /// The nodes of its members.
    pub(crate) hosts: Hosts,
}

/// Where group 0 comes from.
pub(crate) enum Origin {
    /// This node creates it.
    Create,
    /// This node has it.
    Resume(Box<ResumedGroup>),
    /// These nodes have it.
    Join(Vec<HostId>),
}

/// Reads the group; `None` on a new node.
async fn read_group(
    store: &LocalStore,
    system_cache: &SystemTableCache,
) -> Result<Option<ResumedGroup>, StartError> {
    let Some(id) = stored_group(system_cache)? else {
        return Ok(None);
    };
    let stored = StoredGroup::find(system_cache, id)?.ok_or(StartError::MissingGroup(id))?;
    let mut end = SystemTableCache::default();
    store.read_into(&mut end, stored.read_end()?).await?;
    let hosts = stored.hosts.clone();
    let state = stored.state(&end)?;
    Ok(Some(ResumedGroup { id, state, hosts }))
}

fn member(host: HostId) -> Result<MemberId, StartError> {
    member_id(host).ok_or(StartError::InvalidHostId(host))
}

/// The inputs for the first frame.
pub(crate) struct Start<'a> {
    pub(crate) system_cache: &'a SystemTableCache,
    pub(crate) local: Arc<LocalNode>,
    pub(crate) rng: SeededRng,
    pub(crate) log_retention: LogRetention,
    pub(crate) frame_max: usize,
    pub(crate) schema_max: usize,
    pub(crate) bugs: InjectedBugs,
}

impl Start<'_> {
    /// Makes group 0 and its first frame: what the node says of itself, and the group as it goes on.
    pub(crate) fn begin(
        mut self,
        origin: Origin,
        versions: &Versions,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        let newest = history::newest(self.system_cache)?;
        let last = newest.map_or(Ok(0), |id| {
            timeuuid_micros(&id).ok_or(StartError::InvalidStateId(id))
        })?;
        let mut clock = StateClock::after(WriteTime(
            last.max(stored_clock(self.system_cache)?.unwrap_or(0)),
        ));
        let at = clock.next(now);
        let required = required_snapshot_index(self.system_cache)?;
        let old = match (origin, required) {
            (Origin::Resume(old), None) => *old,
            (Origin::Resume(old), Some(min_index)) => {
                let contacts = old.hosts.values().copied();
                let contacts = contacts
                    .filter(|host| *host != self.local.host_id)
                    .collect();
                return self.join(Some(*old), min_index, contacts, versions, clock, now);
            }
            (Origin::Join(seeds), _) => {
                return self.join(None, 0, seeds.into(), versions, clock, now);
            }
            (Origin::Create, Some(_)) => {
                return Err(StartError::JoinInterrupted);
            }
            (Origin::Create, None) => {
                let id = state_id(at, &mut self.rng);
                let member = member(self.local.host_id)?;
                ResumedGroup {
                    id: GroupId(id.as_u128()),
                    state: GroupState::initial(Members::of_voters([member])),
                    hosts: Hosts::from([(member, self.local.host_id)]),
                }
            }
        };
        self.resume(old, newest, versions, clock, now)
    }

    fn resume(
        self,
        old: ResumedGroup,
        newest: Option<Uuid>,
        versions: &Versions,
        mut clock: StateClock,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        let ResumedGroup {
            id,
            mut state,
            hosts,
        } = old;
        let member = member(self.local.host_id)?;
        if injected_bug!(self.bugs, ForgetMembers) {
            state.members = Members::of_voters([member]);
            state.snapshot.members = state.members.clone();
        }
        let at = clock.next(now);
        let mut frame = LocalFrame::on(self.system_cache);
        let bootstrapped = BootstrapState::Completed;
        frame.write(local_rows(
            self.system_cache,
            &self.local,
            versions,
            bootstrapped,
            at,
        )?)?;
        if injected_bug!(self.bugs, ForgetVote) {
            state.hard_state.vote = None;
        }
        if injected_bug!(self.bugs, ForgetCommitIndex) {
            state.hard_state.commit = state.applied;
        }
        if injected_bug!(self.bugs, WriteOutsideRaftLog) && newest.is_some() {
            frame.apply(&system::topology::set_version(&topology_key(), 1, at).try_into()?);
        }
        if stored_group(self.system_cache)?.is_none() {
            frame.write(group_rows(id, at))?;
        }
        // The tables have everything up to here: the log starts over.
        let position = (state.snapshot.index, state.snapshot.term);
        frame.write(snapshot_rows(id, position, position.0, at))?;
        frame.write(member_rows(id, &state.members, &hosts, at))?;
        let mut log = RetainedLog::after(position.0, self.log_retention);
        for entry in &state.entries {
            log.push(entry.index, entry_bytes(entry));
        }
        let members = state.members.clone();
        let mut driver = Driver::new(settings(self.frame_max), self.rng.fork("raft"));
        driver.start(id, member, state).map_err(FatalError::from)?;
        let state = load(Arc::new(frame.system_cache().clone()), self.local)?;
        check_supported(&state.topology.features, versions)?;
        let applied = Applied {
            tables: state.spaces.keys().copied().cold_collect(),
            dead: dead_spaces(&state.system_cache)?,
            spaces_used: 0,
            state,
        };
        let first = Update::new(applied, newest);
        Ok(Group0::start(
            RaftGroup::new(driver, id, members, log),
            StateMachine::new(
                &first,
                position.0,
                frame,
                self.frame_max,
                clock,
                *versions,
                self.bugs,
            ),
            Peers::new(hosts),
            PendingChanges::new(self.rng, self.schema_max),
            None,
            first,
            now,
        )?)
    }

    /// Starts without group 0 tables, and waits for a snapshot.
    fn join(
        self,
        old: Option<ResumedGroup>,
        min_index: u64,
        contacts: VecDeque<HostId>,
        versions: &Versions,
        mut clock: StateClock,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        member(self.local.host_id)?;
        let at = clock.next(now);
        let mut frame = LocalFrame::on(self.system_cache);
        let bootstrapped = BootstrapState::InProgress;
        // What is left of the group 0 tables may lack cells. The install corrects what follows from them.
        frame.write(local_rows(
            &self.system_cache.without_group0(),
            &self.local,
            versions,
            bootstrapped,
            at,
        )?)?;
        frame.write(incomplete_rows(min_index, at))?;
        let state = load(Arc::new(frame.system_cache().without_group0()), self.local)?;
        let (group, old, hosts) = match old {
            Some(ResumedGroup { id, state, hosts }) => (id, Some(state), hosts),
            None => (NO_GROUP, None, Hosts::new()),
        };
        let index = old.as_ref().map_or(0, |old| old.applied);
        let driver = Driver::new(settings(self.frame_max), self.rng.fork("raft"));
        let log = RetainedLog::after(index, self.log_retention);
        let applied = Applied {
            tables: state.spaces.keys().copied().cold_collect(),
            dead: dead_spaces(&state.system_cache)?,
            spaces_used: 0,
            state,
        };
        let first = Update::new(applied, None);
        let awaiting = AwaitingSnapshot {
            old,
            min_index: min_index.max(index),
            contacts,
            heard: BTreeSet::new(),
        };
        Ok(Group0::start(
            RaftGroup::new(driver, group, Members::default(), log),
            StateMachine::new(
                &first,
                index,
                frame,
                self.frame_max,
                clock,
                *versions,
                self.bugs,
            ),
            Peers::new(hosts),
            PendingChanges::new(self.rng, self.schema_max),
            Some(awaiting),
            first,
            now,
        )?)
    }
}

fn settings(frame_max: usize) -> Settings {
    Settings {
        message_bytes: entries_max(frame_max) as u64,
        ..Settings::default()
    }
}
