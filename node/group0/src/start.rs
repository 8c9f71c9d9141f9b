//! Starts the agreed log: founds it on the first node, takes it up on an old one, or lets a new one join.
//!
//! What a start writes is one frame; what it changes in agreed tables are commands as all others. One of several nodes waits
//! for nobody: it serves with what it has, and finds out what is new.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, Uuid, WriteTime, timeuuid_micros};
use node_cluster::{SystemTableCache, LocalNode, load, topology_key};
use node_env::{BrokenRule, Deadline, Rng, SeededRng};
use node_local::{LocalFrame, LocalStore};
use node_raft::{Driver, GroupId, GroupState, MemberId, Members, Settings};
use system_tables::system;
use system_tables::types::BootstrapState;

use crate::change::ChangeKind;
use crate::group::{Absent, Begin, Effect, Group0, Next, entries_max};
use crate::handle::Group0Handle;
use crate::history;
use crate::ids::{StateClock, state_id};
use crate::join::lacking;
use crate::kept_log::KeptLog;
use crate::machine::{Applied, dead_spaces};
use crate::marks::{group_rows, kept_clock, kept_group, mark_rows, missing};
use crate::node_rows::local_rows;
use crate::options::{Group0Options, LogLength};
use crate::peers::Peers;
use crate::raft_rows::{Hosts, KeptGroup, entry_bytes, member_of, member_rows, snapshot_rows};
use crate::start_error::StartError;
use crate::task::{Chore, Group0Deps, Group0Task, Hands, POINTS};
use crate::versions::Versions;

/// A host id for a new node: a random uuid.
#[must_use]
pub fn new_host_id(rng: &mut SeededRng) -> HostId {
    let bits = (u128::from(rng.next_u64()) << 64) | u128::from(rng.next_u64());
    let versioned = (bits & !(0xf << 76)) | (0x4 << 76);
    HostId(Uuid::from_u128((versioned & !(0x3 << 62)) | (0x2 << 62)))
}

/// Starts the agreed log and publishes the first state.
///
/// A node that has [seeds](crate::OtherNodes::seeds) and belongs to no cluster has no agreed tables yet: call
/// [`Group0Task::join`] next.
///
/// # Errors
/// The local tables are damaged or cannot be written.
///
/// # Cancel safety
/// Not safe: start the node again.
pub async fn start(
    parts: Group0Deps,
    versions: &Versions,
    options: Group0Options,
) -> Result<(Group0Task, Group0Handle), StartError> {
    parts.env.injections.register(POINTS);
    let now = parts.env.clock.write_time();
    let frame_max = parts.store.frame_max();
    let origin = match read_group(&parts.store, &parts.system_cache).await? {
        Some(old) => Origin::Old(Box::new(old)),
        None if parts.others.seeds.is_empty() => Origin::Found,
        None => Origin::Join(parts.others.seeds.clone()),
    };
    let is_founder = matches!(origin, Origin::Found);
    let start = Start {
        system_cache: &parts.system_cache,
        local: parts.local,
        rng: parts.env.rng("group 0"),
        log_length: options.log_length,
        frame_max,
        schema_max: options.schema_max,
        broken: parts.env.broken,
    };
    let (group0, effects) = start.begin(origin, versions, now)?;
    let late = group0.late("add_entry");
    let (handle, requests) = Group0Handle::new(options.timeouts);
    let hands = Hands {
        store: parts.store,
        spaces: parts.spaces,
        env: parts.env,
        published: parts.published,
        leader: handle.leader_place().clone(),
        writing_since: handle.writing_since().clone(),
        listener: parts.listener,
        dead: VecDeque::new(),
    };
    if let Some(Effect::Keep(frame)) = effects.first() {
        // Nothing has changed yet: a full disk is a reason not to start, and no broken promise.
        hands.store.wait_for_capacity(frame.bytes()).await?;
    }

    let mut running = Group0Task::new(group0, hands, parts.others, requests, &handle, *versions);
    let patience = options.timeouts.change;
    let begun = first_changes(&mut running, effects, versions, patience);
    if is_founder {
        // Any other node has data, and waits longer for its disk.
        let why = format!("{late}: the disk of the commit log is too slow");
        Deadline::after(patience)
            .run(begun)
            .await
            .map_err(|_| StartError { why })??;
    } else {
        begun.await?;
    }
    Ok((running, handle))
}

/// Keeps the first frame; a node alone also agrees on what this start has changed.
async fn first_changes(
    running: &mut Group0Task,
    effects: Vec<Effect>,
    versions: &Versions,
    patience: Duration,
) -> Result<(), StartError> {
    running.carry_out(effects).await;
    if let Some(why) = running.ended() {
        return Err(StartError { why });
    }
    if running.has_peers() {
        running.leave(Chore::Introduce);
        return Ok(());
    }
    running.leave(Chore::SpreadTablets);
    let deadline = Deadline::after(patience);
    let describe = "describe this node".to_owned();
    running
        .change(ChangeKind::Node(*versions), describe, deadline)
        .await?;
    for table in running.lost_ends() {
        tracing::error!(
            table = %table.0,
            "a table was dropped or truncated, and what said so is lost with the end of a commit log: the table is empty now"
        );
        let describe = "empty a table that was given up".to_owned();
        let deadline = Deadline::after(patience);
        running
            .change(ChangeKind::Truncate(table), describe, deadline)
            .await?;
    }
    Ok(())
}

/// A group that was founded before, and what is left to apply.
pub(crate) struct OldGroup {
    pub(crate) id: GroupId,
    pub(crate) state: GroupState,
    /// The nodes of its members.
    pub(crate) hosts: Hosts,
}

/// Where an agreed log comes from.
pub(crate) enum Origin {
    /// This node begins it.
    Found,
    /// This node has it.
    Old(Box<OldGroup>),
    /// These nodes have it.
    Join(Vec<HostId>),
}

/// Reads the group; `None` on a new node.
async fn read_group(
    store: &LocalStore,
    system_cache: &SystemTableCache,
) -> Result<Option<OldGroup>, StartError> {
    let Some(id) = kept_group(system_cache)? else {
        return Ok(None);
    };
    let kept = KeptGroup::find(system_cache, id)?.ok_or_else(|| StartError {
        why: format!("group 0 [{id}] is named but not there; restore the node from a backup"),
    })?;
    let mut end = SystemTableCache::default();
    store.read_into(&mut end, kept.read_end()?).await?;
    let hosts = kept.hosts.clone();
    let state = kept.state(&end)?;
    Ok(Some(OldGroup { id, state, hosts }))
}

fn member(host: HostId) -> Result<MemberId, StartError> {
    member_of(host).ok_or_else(|| StartError {
        why: format!("the host id {} cannot be a member", host.0),
    })
}

/// The inputs for the first frame.
pub(crate) struct Start<'a> {
    pub(crate) system_cache: &'a SystemTableCache,
    pub(crate) local: Arc<LocalNode>,
    pub(crate) rng: SeededRng,
    pub(crate) log_length: LogLength,
    pub(crate) frame_max: usize,
    pub(crate) schema_max: usize,
    pub(crate) broken: Option<BrokenRule>,
}

impl Start<'_> {
    /// Makes the agreed log and its first frame: what the node says of itself, and the group as it goes on.
    pub(crate) fn begin(
        mut self,
        origin: Origin,
        versions: &Versions,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        let newest = history::newest(self.system_cache)?;
        let last = newest.map_or(Ok(0), |id| {
            timeuuid_micros(&id).ok_or_else(|| StartError {
                why: format!("the newest state {id} has no time; restore the node from a backup"),
            })
        })?;
        let mut clock =
            StateClock::after(WriteTime(last.max(kept_clock(self.system_cache)?.unwrap_or(0))));
        let at = clock.next(now);
        let missing = missing(self.system_cache)?;
        let old = match (origin, missing) {
            (Origin::Old(old), None) => *old,
            (Origin::Old(old), Some(at_least)) => {
                let contacts = old.hosts.values().copied();
                let contacts = contacts
                    .filter(|host| *host != self.local.host_id)
                    .collect();
                return self.join(Some(*old), at_least, contacts, versions, clock, now);
            }
            (Origin::Join(seeds), _) => {
                return self.join(None, 0, seeds.into(), versions, clock, now);
            }
            (Origin::Found, Some(_)) => {
                return Err(StartError {
                    why: "this node has begun to join a cluster; name the seeds of that, or start with an empty workdir"
                        .to_owned(),
                });
            }
            (Origin::Found, None) => {
                let id = state_id(at, &mut self.rng);
                let member = member(self.local.host_id)?;
                OldGroup {
                    id: GroupId(id.as_u128()),
                    state: GroupState::first(Members::of_voters([member])),
                    hosts: Hosts::from([(member, self.local.host_id)]),
                }
            }
        };
        self.go_on(old, newest, versions, clock, now)
    }

    fn go_on(
        self,
        old: OldGroup,
        newest: Option<Uuid>,
        versions: &Versions,
        mut clock: StateClock,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        let OldGroup {
            id,
            mut state,
            hosts,
        } = old;
        let member = member(self.local.host_id)?;
        if self.broken == Some(BrokenRule::MembersAreKept) {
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
        if self.broken == Some(BrokenRule::VotesAreKept) {
            state.hard_state.vote = None;
        }
        if self.broken == Some(BrokenRule::CommitIndexIsPersisted) {
            state.hard_state.commit = state.applied;
        }
        if self.broken == Some(BrokenRule::StartsAgree) && newest.is_some() {
            frame.apply(&system::topology::set_version(&topology_key(), 1, at).try_into()?);
        }
        if kept_group(self.system_cache)?.is_none() {
            frame.write(group_rows(id, at))?;
        }
        // The tables have everything up to here: the log starts over.
        let begin = (state.snapshot.index, state.snapshot.term);
        frame.write(snapshot_rows(id, begin, begin.0, at))?;
        frame.write(member_rows(id, &state.members, &hosts, at))?;
        let mut log = KeptLog::after(begin.0, self.log_length);
        for entry in &state.entries {
            log.push(entry.index, entry_bytes(entry));
        }
        let members = state.members.clone();
        let mut driver = Driver::new(settings(self.frame_max), self.rng.fork("raft"));
        let started = driver.start(id, member, state);
        started.map_err(|error| StartError {
            why: error.to_string(),
        })?;
        let state = load(Arc::new(frame.system_cache().clone()), self.local)?;
        if let Some(why) = lacking(
            &state.topology,
            &versions.features.iter().map(ToString::to_string).collect(),
        ) {
            return Err(StartError { why });
        }
        let begin = Begin {
            driver,
            group: id,
            versions: *versions,
            next: Next {
                applied: Applied {
                    tables: state.spaces.keys().copied().collect(),
                    dead: dead_spaces(&state)?,
                    numbers: 0,
                    state,
                },
                newest,
                agreed: None,
                given: None,
            },
            frame,
            applied: begin.0,
            members,
            peers: Peers::new(hosts),
            absent: None,
            clock,
            rng: self.rng,
            log,
            frame_max: self.frame_max,
            schema_max: self.schema_max,
            broken: self.broken,
        };
        Ok(Group0::begin(begin, now)?)
    }

    /// Begins without agreed tables: others have them.
    fn join(
        self,
        old: Option<OldGroup>,
        at_least: u64,
        contacts: VecDeque<HostId>,
        versions: &Versions,
        mut clock: StateClock,
        now: WriteTime,
    ) -> Result<(Group0, Vec<Effect>), StartError> {
        member(self.local.host_id)?;
        let at = clock.next(now);
        let mut frame = LocalFrame::on(self.system_cache);
        let bootstrapped = BootstrapState::InProgress;
        frame.write(local_rows(
            self.system_cache,
            &self.local,
            versions,
            bootstrapped,
            at,
        )?)?;
        frame.write(mark_rows(at_least, at))?;
        let state = load(Arc::new(frame.system_cache().without_group0()), self.local)?;
        let (group, old, hosts) = match old {
            Some(OldGroup { id, state, hosts }) => (id, Some(state), hosts),
            None => (GroupId(0), None, Hosts::new()),
        };
        let applied = old.as_ref().map_or(0, |old| old.applied);
        let begin = Begin {
            driver: Driver::new(settings(self.frame_max), self.rng.fork("raft")),
            group,
            versions: *versions,
            next: Next {
                applied: Applied {
                    tables: state.spaces.keys().copied().collect(),
                    dead: Vec::new(),
                    numbers: 0,
                    state,
                },
                newest: None,
                agreed: None,
                given: None,
            },
            frame,
            applied,
            members: Members::default(),
            peers: Peers::new(hosts),
            absent: Some(Absent {
                old,
                at_least: at_least.max(applied),
                contacts,
            }),
            clock,
            rng: self.rng,
            log: KeptLog::after(applied, self.log_length),
            frame_max: self.frame_max,
            schema_max: self.schema_max,
            broken: self.broken,
        };
        Ok(Group0::begin(begin, now)?)
    }
}

fn settings(frame_max: usize) -> Settings {
    Settings {
        message_bytes: entries_max(frame_max) as u64,
        ..Settings::default()
    }
}
