//! One group: the library's state machine, fenced, with what we add around it.
//!
//! What is added, and why:
//! - a panic of the library fences the group off, it does not take the shard with it;
//! - the election timeout comes from our own RNG, because the library's cannot be seeded;
//! - messages that must wait for a write wait here, also those of a leader whose term is not durable;
//! - every write that must be synced has the newest commit index;
//! - reads are asked for again until they are answered, because the library drops them silently;
//! - the joint phase of a change is left by an entry of the leader's, in whatever term it gets to it;
//! - a follower's progress that the library let fall behind what is known to match is repaired;
//! - a member that is being sent a snapshot on which nobody reports is tried again.

mod ready;
mod requests;
mod snapshot_install;
mod snapshot_send;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use node_env::spawn::panic_text;
use node_env::{Rng, SeededRng};
use raft::eraftpb::{Message, MessageType};
use raft::{Config, ProgressState, RawNode, ReadOnlyOption, StateRole};

use crate::entry::{GroupState, InvalidState, LogEntry, Snapshot};
use crate::error::RaftError;
use crate::id::{GroupId, MemberId};
use crate::invariants::Watermarks;
use crate::log::Log;
use crate::logger::logger;
use crate::members::Members;
use crate::output::{GroupPosition, GroupStatus, PeerStatus, Role};
use crate::settings::Settings;
use crate::waiters::Waiters;

/// The most `Ready`s that are processed in one poll: enough for a message to have all its consequences.
const READIES_PER_POLL: usize = 8;
/// Ticks after which a read round is repeated.
const READ_TICKS: u64 = 2;

/// Role, term and leader: a change means that an election began, ended or was heard of.
type ElectionState = (StateRole, u64, u64);

/// The newest term that was given to the owner, and the number of the write that has it.
struct TermWrite {
    term: u64,
    number: u64,
}

pub(crate) struct Group {
    id: GroupId,
    member: MemberId,
    settings: Settings,
    raw: RawNode<Log>,
    rng: SeededRng,
    /// Tells our reads from those of an earlier process of this member.
    incarnation: u64,
    pub(crate) waiters: Waiters,
    election_state: ElectionState,
    election_timeout: usize,
    ticks: u64,
    /// Numbers of writes that are not durable yet, in order.
    unsynced: VecDeque<u64>,
    /// The number of the last `Ready`.
    last_ready: u64,
    term_write: TermWrite,
    /// Messages that wait until everything up to a number is durable.
    awaiting_sync: VecDeque<(u64, Vec<Message>)>,
    /// The last entry delivered.
    delivered: u64,
    applied: u64,
    /// The members as of `delivered`.
    members: Members,
    /// The retired voter that was counted as agreeing since the last change of members.
    spared: Option<MemberId>,
    /// The members after each change that is delivered and not applied.
    changes: VecDeque<(u64, Members)>,
    /// The members as of `applied`.
    applied_members: Members,
    /// A snapshot that the library waits to have persisted: the number of its write, and its index.
    restoring: Option<(u64, u64)>,
    /// The last snapshot whose state the owner applied. The library may not have taken it over: a new term came
    /// meanwhile, or the entries did.
    covered: Snapshot,
    /// A snapshot that the owner was offered and works on.
    pending_snapshot: Option<Box<Message>>,
    announce_snapshot_offer: bool,
    snapshot_requested: bool,
    reads: Reads,
    /// Since which tick a member is being sent a snapshot.
    in_snapshot: BTreeMap<u64, u64>,
    failed: Option<String>,
    announce_failure: bool,
    repairs: u64,
}

#[derive(Default)]
struct Reads {
    /// The last round begun.
    round: u64,
    /// The tick in which it was asked.
    at_tick: u64,
    /// Begin one as soon as possible: something changed that may have swallowed the last.
    again: bool,
    /// Whether this member could answer reads by itself when last looked at.
    leads_with_commit: bool,
}

impl Group {
    pub(crate) fn new(
        id: GroupId,
        member: MemberId,
        state: GroupState,
        settings: Settings,
        mut rng: SeededRng,
    ) -> Result<Self, InvalidState> {
        let state = state.checked()?;
        let config = Config {
            id: member.get(),
            election_tick: settings.election_ticks,
            heartbeat_tick: settings.heartbeat_ticks,
            applied: state.applied,
            max_size_per_msg: settings.message_bytes,
            max_inflight_msgs: settings.messages_in_flight,
            check_quorum: true,
            pre_vote: true,
            read_only_option: ReadOnlyOption::Safe,
            max_uncommitted_size: settings.uncommitted_bytes.max(settings.message_bytes),
            max_committed_size_per_ready: settings.apply_bytes,
            ..Config::default()
        };
        let log = Log::new(&state);
        let made = catch_unwind(AssertUnwindSafe(|| {
            RawNode::new(&config, log, &logger(id, member))
        }));
        let raw = match made {
            Ok(Ok(raw)) => raw,
            Ok(Err(error)) => {
                return Err(InvalidState {
                    why: error.to_string(),
                });
            }
            Err(panic) => {
                return Err(InvalidState {
                    why: panic_text(&*panic),
                });
            }
        };
        let election_state = (raw.raft.state, raw.raft.term, raw.raft.leader_id);
        let mut group = Self {
            id,
            member,
            settings,
            raw,
            incarnation: rng.next_u64(),
            rng,
            waiters: Waiters::default(),
            election_state,
            election_timeout: 0,
            ticks: 0,
            unsynced: VecDeque::new(),
            last_ready: 0,
            term_write: TermWrite {
                term: state.hard_state.term,
                number: 0,
            },
            awaiting_sync: VecDeque::new(),
            delivered: state.applied,
            applied: state.applied,
            members: state.members.clone(),
            spared: None,
            changes: VecDeque::new(),
            applied_members: state.members,
            restoring: None,
            covered: Snapshot::default(),
            pending_snapshot: None,
            announce_snapshot_offer: false,
            snapshot_requested: false,
            reads: Reads::default(),
            in_snapshot: BTreeMap::new(),
            failed: None,
            announce_failure: false,
            repairs: 0,
        };
        group.draw_election_timeout();
        if group.members.is_sole_voter(member) {
            // There is no other voter to ask: lead immediately.
            group.call_and_observe(|raw| raw.campaign().is_ok());
        }
        Ok(group)
    }

    /// Calls the library and checks the invariants; a panic of either fences the group off. `None` if it is, or was, fenced.
    fn call<T>(&mut self, work: impl FnOnce(&mut RawNode<Log>) -> T) -> Option<T> {
        if self.failed.is_some() {
            return None;
        }
        let raw = &mut self.raw;
        let checked = || {
            let before = Watermarks::of(raw);
            let result = work(raw);
            Watermarks::of(raw).assert_follows(&before);
            result
        };
        match catch_unwind(AssertUnwindSafe(checked)) {
            Ok(result) => Some(result),
            Err(panic) => {
                self.fail(panic_text(&*panic));
                None
            }
        }
    }

    /// Calls the library for something that may change role or term, and looks at what came of it.
    fn call_and_observe<T>(&mut self, work: impl FnOnce(&mut RawNode<Log>) -> T) -> Option<T> {
        let result = self.call(work)?;
        self.observe();
        Some(result)
    }

    pub(crate) fn fail(&mut self, why: String) {
        if self.failed.is_none() {
            tracing::error!(group = %self.id, member = %self.member, why, "Raft group failed and was fenced off");
            self.waiters
                .fail_all(&RaftError::Failed { why: why.clone() });
            self.failed = Some(why);
            self.announce_failure = true;
        }
    }

    fn draw_election_timeout(&mut self) {
        let (from, to) = (
            self.settings.election_ticks,
            self.settings.election_ticks * 2,
        );
        self.election_timeout = from + self.rng.index(to - from);
        self.raw
            .raft
            .set_randomized_election_timeout(self.election_timeout);
    }

    fn observe(&mut self) {
        let now: ElectionState = (
            self.raw.raft.state,
            self.raw.raft.term,
            self.raw.raft.leader_id,
        );
        if now != self.election_state {
            let stepped_down =
                self.election_state.0 == StateRole::Leader && now.0 == StateRole::Follower;
            if stepped_down && now.1 == self.election_state.1 {
                self.waiters.quorum_lost();
            }
            self.election_state = now;
            self.in_snapshot.clear();
            self.raw.skip_bcast_commit(false);
            self.reads.again = true;
            self.draw_election_timeout();
        }
        // The library may have drawn its own meanwhile.
        self.raw
            .raft
            .set_randomized_election_timeout(self.election_timeout);
        if self.is_leader() {
            let leads_with_commit = self.raw.raft.commit_to_current_term();
            self.reads.again |= leads_with_commit && !self.reads.leads_with_commit;
            self.reads.leads_with_commit = leads_with_commit;
            self.repair_progress();
        } else {
            self.reads.leads_with_commit = false;
        }
    }

    /// What is next for a member is never what is known to match.
    fn repair_progress(&mut self) {
        let mut repaired = 0;
        for (_, progress) in self.raw.raft.mut_prs().iter_mut() {
            if progress.next_idx <= progress.matched {
                progress.next_idx = progress.matched + 1;
                repaired += 1;
            }
        }
        self.repairs += repaired;
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(crate) fn led_term(&self) -> Option<u64> {
        self.is_leader().then_some(self.raw.raft.term)
    }

    pub(crate) fn leader(&self) -> Option<MemberId> {
        MemberId::new(self.raw.raft.leader_id)
    }

    pub(crate) fn members(&self) -> &Members {
        &self.members
    }

    /// The members after the last change up to an entry.
    pub(crate) fn members_at(&self, index: u64) -> &Members {
        let mut changes = self.changes.iter().rev();
        let last = changes.find(|(at, _)| *at <= index);
        last.map_or(&self.applied_members, |(_, members)| members)
    }

    pub(crate) fn is_sole_leader(&self) -> bool {
        self.failed.is_none()
            && self.is_leader()
            && self.members.is_sole_voter(self.member)
            && !self.raw.raft.has_pending_conf()
    }

    pub(crate) fn report_unreachable(&mut self, to: MemberId) {
        self.call_and_observe(|raw| raw.report_unreachable(to.get()));
    }

    pub(crate) fn transfer_leadership(&mut self, to: MemberId) -> Result<(), RaftError> {
        if !self.is_leader() {
            return Err(RaftError::NotLeader {
                leader: self.leader(),
            });
        }
        self.call_and_observe(|raw| raw.transfer_leader(to.get()));
        Ok(())
    }

    pub(crate) fn campaign(&mut self) {
        if !self.must_not_campaign() {
            self.call_and_observe(|raw| drop(raw.campaign()));
        }
    }

    /// Campaigns as in a transfer of leadership, so that the others vote although they have just heard from a leader.
    pub(crate) fn resume_leadership(&mut self) {
        if !self.must_not_campaign() {
            let mut message = Message::default();
            message.set_msg_type(MessageType::MsgTimeoutNow);
            self.call_and_observe(|raw| drop(raw.step(message)));
        }
    }

    /// A sole voter becomes leader the moment it campaigns, and a leader's log must be durable.
    fn must_not_campaign(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let is_durable = self.unsynced.is_empty() && log.persisted == log.last_index();
        !is_durable && !self.is_leader() && self.members.is_sole_voter(self.member)
    }

    pub(crate) fn is_voter(&self) -> bool {
        self.raw.raft.promotable()
    }

    pub(crate) fn can_propose(&self) -> bool {
        self.failed.is_none() && self.is_leader() && self.raw.raft.lead_transferee.is_none()
    }

    /// Returns whether that has made messages.
    pub(crate) fn defer_commit_messages(&mut self, is_deferred: bool) -> bool {
        let was_deferred = !self.raw.raft.should_bcast_commit();
        self.raw.skip_bcast_commit(is_deferred);
        // No later commit would tell them of the last ones.
        let log = &self.raw.raft.raft_log;
        let is_due =
            was_deferred && !is_deferred && self.is_leader() && log.committed == log.last_index();
        if is_due {
            self.call(|raw| raw.raft.bcast_append());
        }
        is_due
    }

    pub(crate) fn replicated(&self) -> u64 {
        let matched = self
            .raw
            .raft
            .prs()
            .iter()
            .map(|(_, progress)| progress.matched);
        // Only a leader knows what the others have; 0 lets nothing be compacted.
        matched.min().filter(|_| self.is_leader()).unwrap_or(0)
    }

    pub(crate) fn entries_after(&self, index: u64) -> Vec<LogEntry> {
        self.raw.store().entries_after(index)
    }

    pub(crate) fn log_bytes(&self) -> usize {
        self.raw.store().bytes()
    }

    /// Frees what the library and the queues have kept from busy times.
    pub(crate) fn release_buffers(&mut self) {
        self.raw.raft.maybe_free_inflight_buffers();
        self.raw.raft.raft_log.unstable.entries.shrink_to_fit();
        self.raw.raft.msgs.shrink_to_fit();
        self.raw.raft.read_only.pending_read_index.shrink_to_fit();
        self.raw.raft.read_only.read_index_queue.shrink_to_fit();
        self.waiters.shrink_to_fit();
        self.unsynced.shrink_to_fit();
        self.awaiting_sync.shrink_to_fit();
    }

    pub(crate) fn position(&self) -> GroupPosition {
        let raft = &self.raw.raft;
        GroupPosition {
            term: raft.term,
            leader: self.leader(),
            is_leader: self.is_leader(),
            first_index: self.raw.store().first(),
            last_index: raft.raft_log.last_index(),
            last_term: raft.raft_log.last_term(),
            log_bytes: self.log_bytes(),
        }
    }

    pub(crate) fn status(&self) -> GroupStatus {
        let raft = &self.raw.raft;
        let peers = raft
            .prs()
            .iter()
            .filter(|(member, _)| **member != self.member.get());
        let mut peers: Vec<PeerStatus> = peers
            .filter(|_| self.is_leader())
            .filter_map(|(member, progress)| {
                Some(PeerStatus {
                    member: MemberId::new(*member)?,
                    matched: progress.matched,
                    is_active: progress.recent_active,
                    in_snapshot: progress.state == ProgressState::Snapshot,
                })
            })
            .collect();
        peers.sort_by_key(|peer| peer.member);
        GroupStatus {
            member: self.member,
            role: match raft.state {
                StateRole::Follower => Role::Follower,
                StateRole::PreCandidate => Role::PreCandidate,
                StateRole::Candidate => Role::Candidate,
                StateRole::Leader => Role::Leader,
            },
            term: raft.term,
            leader: self.leader(),
            members: self.members.clone(),
            first_index: self.raw.store().first(),
            last_index: raft.raft_log.last_index(),
            commit: raft.raft_log.committed,
            applied: self.applied,
            snapshot: self.raw.store().snapshot().index,
            peers,
            waiting: self.waiters.len(),
            repairs: self.repairs,
            failed: self.failed.clone(),
        }
    }
}

/// Of the names of the dead, so many bytes are shown.
const DEAD_BYTES: usize = 512;

/// The message for a request that timed out; it names the dead when there are too many of them.
pub(crate) fn timeout_text(
    group: GroupId,
    operation: &str,
    voters: &BTreeSet<MemberId>,
    dead: &BTreeMap<MemberId, String>,
) -> String {
    let lost = voters.iter().filter_map(|voter| dead.get(voter));
    let lost: Vec<&str> = lost.map(String::as_str).collect();
    let text = format!("group [{group}] raft operation [{operation}] timed out");
    if lost.is_empty() || lost.len() < voters.len().div_ceil(2) {
        return text;
    }
    let (total, alive) = (voters.len(), voters.len() - lost.len());
    let names = lost.join(",");
    let shown = names.floor_char_boundary(DEAD_BYTES);
    let (names, rest) = names.split_at(shown);
    let rest = if rest.is_empty() { "" } else { "..." };
    format!(
        "{text}, there is no raft quorum, total voters count {total}, alive voters count {alive}, dead voters [{names}{rest}]"
    )
}
