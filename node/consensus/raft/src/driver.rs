//! All groups of a shard, and the one place where they are touched.
//!
//! The owner calls inputs (`receive`, `add_entry`, `persisted`, `tick`, ...) as things happen, then [`Driver::poll`],
//! and does what the output says; as long as `poll` has output, again. Nothing here waits, reads a clock, or
//! touches a file or a socket.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use node_env::SeededRng;

use crate::entry::{GroupState, InvalidState, LogEntry, Payload, Snapshot};
use crate::error::RaftError;
use crate::group::{Group, timeout_text};
use crate::id::{GroupId, MemberId};
use crate::members::{Members, MembersChange};
use crate::message::PeerMessage;
use crate::output::{GroupPosition, GroupStatus, Output, RequestId, Wait};
use crate::settings::Settings;
use crate::waiters::{WaitFor, Waiter};

/// The driver of a shard's groups.
pub struct Driver {
    settings: Settings,
    rng: SeededRng,
    groups: BTreeMap<GroupId, Box<Group>>,
    /// Groups that may have something to say.
    dirty: BTreeSet<GroupId>,
    /// Groups that get ticks.
    awake: BTreeSet<GroupId>,
    /// Members whose nodes are believed to be dead, with the names that operators know.
    dead: BTreeMap<MemberId, String>,
    last_request_id: u64,
    /// Responses of groups that are gone.
    stopped_responses: Vec<(RequestId, RaftError)>,
    /// Groups started so far: each gets its own random stream.
    started: u64,
    /// Monotonic time at the last tick.
    now: Duration,
}

impl std::fmt::Debug for Driver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Driver")
            .field("groups", &self.groups.len())
            .finish_non_exhaustive()
    }
}

impl Driver {
    /// A driver without groups. `rng` randomizes the election timeouts.
    #[must_use]
    pub fn new(settings: Settings, rng: SeededRng) -> Self {
        Self {
            settings,
            rng,
            groups: BTreeMap::new(),
            dirty: BTreeSet::new(),
            awake: BTreeSet::new(),
            dead: BTreeMap::new(),
            last_request_id: 0,
            stopped_responses: Vec::new(),
            started: 0,
            now: Duration::ZERO,
        }
    }

    /// Starts a group from what was kept of it, or from [`GroupState::initial`] once that is kept, or from
    /// [`GroupState::joining`]. A group of one leads immediately, without a tick.
    ///
    /// # Errors
    /// [`InvalidState`] if no group can start from it, or the group runs already.
    pub fn start(
        &mut self,
        group: GroupId,
        member: MemberId,
        state: GroupState,
    ) -> Result<(), InvalidState> {
        if self.groups.contains_key(&group) {
            return Err(InvalidState {
                why: format!("group [{group}] is already running"),
            });
        }
        self.started += 1;
        let rng = self.rng.fork(&format!("{group} {member} {}", self.started));
        let started = Group::new(group, member, state, self.settings, rng)?;
        self.groups.insert(group, Box::new(started));
        self.awake.insert(group);
        self.dirty.insert(group);
        Ok(())
    }

    /// Takes a group away; its requests are answered with [`RaftError::Stopped`].
    pub fn stop(&mut self, group: GroupId) {
        self.awake.remove(&group);
        if let Some(mut stopped) = self.groups.remove(&group) {
            stopped.waiters.fail_all(&RaftError::Stopped);
            let responses = std::mem::take(&mut stopped.waiters.responses);
            self.stopped_responses
                .extend(responses.into_iter().map(|(request_id, response)| {
                    (request_id, response.err().unwrap_or(RaftError::Stopped))
                }));
        }
    }

    fn group(&mut self, id: GroupId) -> Result<&mut Group, RaftError> {
        self.dirty.insert(id);
        match self.groups.get_mut(&id) {
            Some(group) => Ok(group),
            None => {
                self.dirty.remove(&id);
                Err(RaftError::NoSuchGroup(id))
            }
        }
    }

    fn request(
        &mut self,
        group: GroupId,
        timeout: Duration,
        what: WaitFor,
    ) -> Result<RequestId, RaftError> {
        let deadline = self.now.saturating_add(timeout);
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        self.group(group)?.add(Waiter {
            request_id,
            deadline,
            what,
        })?;
        Ok(request_id)
    }

    // ---- requests ----

    /// Puts a command into the log, if this member leads. While nobody leads the request waits.
    /// It fails after `timeout`.
    ///
    /// # Errors
    /// Immediately: [`RaftError::NoSuchGroup`], [`RaftError::BadSize`], [`RaftError::Overloaded`], [`RaftError::Failed`].
    /// All others come as the response to the request ID, [`RaftError::NotLeader`] among them.
    pub fn add_entry(
        &mut self,
        group: GroupId,
        command: Bytes,
        wait: Wait,
        timeout: Duration,
    ) -> Result<RequestId, RaftError> {
        self.request(
            group,
            timeout,
            WaitFor::Propose {
                payload: Payload::Command(command),
                wait,
            },
        )
    }

    /// Puts a command into the log now, if this member leads `term`; returns its index. Its owner sees what becomes of it among
    /// the committed entries.
    pub fn propose(&mut self, group: GroupId, term: u64, command: Bytes) -> Option<u64> {
        self.group(group).ok()?.propose_in(term, command)
    }

    /// While more entries are on their way, followers learn of commits from these. It ends with the term.
    pub fn defer_commit_messages(&mut self, group: GroupId, is_deferred: bool) {
        if let Some(running) = self.groups.get_mut(&group)
            && running.defer_commit_messages(is_deferred)
        {
            self.dirty.insert(group);
        }
    }

    /// Waits here for an entry that the leader put into its log elsewhere.
    ///
    /// # Errors
    /// As [`Driver::add_entry`].
    pub fn wait_for(
        &mut self,
        group: GroupId,
        index: u64,
        term: u64,
        wait: Wait,
        timeout: Duration,
    ) -> Result<RequestId, RaftError> {
        let deadline = self.now.saturating_add(timeout);
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        let waiter = Waiter {
            request_id,
            deadline,
            what: WaitFor::Entry { index, term, wait },
        };
        self.group(group)?.add_entry_waiter(waiter, index, term)?;
        Ok(request_id)
    }

    /// Waits until everything that was committed anywhere before this call is applied here. On any member.
    ///
    /// # Errors
    /// As [`Driver::add_entry`].
    pub fn read_barrier(
        &mut self,
        group: GroupId,
        timeout: Duration,
    ) -> Result<RequestId, RaftError> {
        let round = self.group(group)?.next_round();
        self.request(group, timeout, WaitFor::Read { round })
    }

    /// Changes the members, if this member leads; answered when the change is applied here and its joint phase over.
    ///
    /// # Errors
    /// Immediately, as [`Driver::add_entry`], and [`RaftError::ChangeRejected`], [`RaftError::NotLeader`].
    pub fn change_members(
        &mut self,
        group: GroupId,
        change: MembersChange,
        timeout: Duration,
    ) -> Result<RequestId, RaftError> {
        self.group(group)?.check_change(&change)?;
        let what = WaitFor::Propose {
            payload: Payload::Members(change),
            wait: Wait::Applied,
        };
        self.request(group, timeout, what)
    }

    /// Asks another member to lead.
    ///
    /// # Errors
    /// [`RaftError::NotLeader`], [`RaftError::NoSuchGroup`].
    pub fn transfer_leadership(&mut self, group: GroupId, to: MemberId) -> Result<(), RaftError> {
        self.group(group)?.transfer_leadership(to)
    }

    /// Starts an election.
    ///
    /// # Errors
    /// [`RaftError::NoSuchGroup`] if this driver does not run the group.
    pub fn campaign(&mut self, group: GroupId) -> Result<(), RaftError> {
        self.group(group)?.campaign();
        Ok(())
    }

    /// Starts an election, if this member votes.
    pub fn campaign_if_voter(&mut self, group: GroupId) {
        if let Ok(group) = self.group(group)
            && group.is_voter()
        {
            group.campaign();
        }
    }

    /// Starts an election that needs no timeout to pass, for a member that led until it was stopped a moment ago.
    pub fn resume_leadership(&mut self, group: GroupId) {
        if let Ok(group) = self.group(group) {
            group.resume_leadership();
        }
    }

    /// Stops the ticks of a group, so that it sends no heartbeats and starts no election. It still handles messages.
    pub fn sleep(&mut self, group: GroupId) {
        if self.awake.remove(&group)
            && let Some(group) = self.groups.get_mut(&group)
        {
            group.release_buffers();
        }
    }

    /// Resumes the ticks of a group.
    pub fn wake(&mut self, group: GroupId) {
        if !self.awake.contains(&group) && self.groups.contains_key(&group) {
            self.awake.insert(group);
        }
    }

    // ---- events ----

    /// A message from another member came. For a group that is not here it is dropped.
    pub fn receive(&mut self, group: GroupId, message: PeerMessage) {
        if let Ok(group) = self.group(group) {
            group.receive(message);
        }
    }

    /// Takes a message of the last [`Driver::poll`] whose receiver has left for good, and counts that as agreeing, if the group
    /// [can spare](Members::can_spare) it. A majority of the other voters then suffices.
    ///
    /// Among one set of voters, all members must only ever do this for the same one. That voter must then be removed.
    pub fn answer_for_retired(&mut self, group: GroupId, message: &PeerMessage) {
        if let Ok(group) = self.group(group) {
            group.answer_for_retired(message);
        }
    }

    /// Time has passed: to be called once a tick, with monotonic time.
    pub fn tick(&mut self, now: Duration) {
        self.now = self.now.max(now);
        for id in &self.awake {
            if let Some(group) = self.groups.get_mut(id) {
                group.tick(self.now, &self.dead);
                self.dirty.insert(*id);
            }
        }
    }

    /// The writes of a group up to a number are durable.
    pub fn persisted(&mut self, group: GroupId, number: u64) {
        if let Ok(group) = self.group(group) {
            group.persisted(number);
        }
    }

    /// The entries of a group up to an index are applied, and that is kept, together with their members.
    pub fn applied(&mut self, group: GroupId, index: u64) {
        if let Ok(group) = self.group(group) {
            group.applied(index);
        }
    }

    /// The owner made a snapshot as of `index`, which must be what is applied. Returns what is to be kept of it,
    /// with its term and members filled in; `None` if the index does not fit.
    pub fn snapshot_taken(&mut self, group: GroupId, index: u64, data: Bytes) -> Option<Snapshot> {
        let group = self.group(group).ok()?;
        group
            .snapshot_taken(index, data)
            .then(|| group.stored_snapshot().clone())
    }

    /// Entries up to `index` are not needed any more; never more than the snapshot covers and is applied.
    pub fn compact(&mut self, group: GroupId, index: u64) {
        if let Ok(group) = self.group(group) {
            group.compact(index);
        }
    }

    /// The state of an offered snapshot, or of a later one, is applied and kept, with its index and its members; or so much
    /// is applied already.
    pub fn snapshot_applied(&mut self, group: GroupId, snapshot: &Snapshot) {
        if let Ok(group) = self.group(group) {
            group.snapshot_applied(snapshot);
        }
    }

    /// An offered snapshot could not be had; the leader will offer one again.
    pub fn snapshot_failed(&mut self, group: GroupId) {
        if let Ok(group) = self.group(group) {
            group.snapshot_failed();
        }
    }

    /// Whether a member that was sent a snapshot has it. Without this it is tried again much later.
    pub fn report_snapshot(&mut self, group: GroupId, to: MemberId, sent: bool) {
        if let Ok(group) = self.group(group) {
            group.report_snapshot(to, sent);
        }
    }

    /// A message could not be sent.
    pub fn report_unreachable(&mut self, group: GroupId, to: MemberId) {
        if let Ok(group) = self.group(group) {
            group.report_unreachable(to);
        }
    }

    /// Which members' nodes are dead, as the failure detector thinks, and what they are called. For what a timeout says;
    /// never for safety.
    pub fn set_dead(&mut self, dead: BTreeMap<MemberId, String>) {
        self.dead = dead;
    }

    /// The message for an operation that took too long here; it names the dead if they are the reason.
    #[must_use]
    pub fn timeout_message(&self, group: GroupId, operation: &str) -> String {
        let voters = self.members(group).map(Members::all_voters);
        timeout_text(group, operation, &voters.unwrap_or_default(), &self.dead)
    }

    /// Fences a group off: its owner cannot write or apply for it any more.
    pub fn fail(&mut self, group: GroupId, why: &str) {
        if let Ok(group) = self.group(group) {
            group.fail(why.to_owned());
        }
    }

    // ---- output ----

    /// Collects the pending output of all groups that had input.
    pub fn poll(&mut self) -> Output {
        let mut out = Output::default();
        out.responses.extend(
            self.stopped_responses
                .drain(..)
                .map(|(request_id, error)| (request_id, Err(error))),
        );
        for id in std::mem::take(&mut self.dirty) {
            if let Some(group) = self.groups.get_mut(&id)
                && group.poll(&mut out)
            {
                self.dirty.insert(id);
            }
        }
        out
    }

    /// Whether `poll` may have output.
    #[must_use]
    pub fn is_dirty(&self) -> bool {
        !self.dirty.is_empty() || !self.stopped_responses.is_empty()
    }

    // ---- status ----

    /// A look at a group.
    #[must_use]
    pub fn status(&self, group: GroupId) -> Option<GroupStatus> {
        self.groups.get(&group).map(|group| group.status())
    }

    /// The term, leader and log of a group; unlike [`Driver::status`], it allocates nothing.
    #[must_use]
    pub fn position(&self, group: GroupId) -> Option<GroupPosition> {
        Some(self.groups.get(&group)?.position())
    }

    /// The term in which this member leads a group. Unlike [`Driver::position`], it does not look at the log.
    #[must_use]
    pub fn led_term(&self, group: GroupId) -> Option<u64> {
        self.groups.get(&group)?.led_term()
    }

    /// The leader of a group, if this member knows one.
    #[must_use]
    pub fn leader(&self, group: GroupId) -> Option<MemberId> {
        self.groups.get(&group)?.leader()
    }

    /// Whether this member leads a group, and is not transferring that.
    #[must_use]
    pub fn can_propose(&self, group: GroupId) -> bool {
        self.groups
            .get(&group)
            .is_some_and(|group| group.can_propose())
    }

    /// The index up to which all members have the log, as far as a leader knows; 0 for any other member.
    #[must_use]
    pub fn replicated(&self, group: GroupId) -> u64 {
        self.groups
            .get(&group)
            .map_or(0, |group| group.replicated())
    }

    /// The entries behind an index, committed or not, that the owner was given to write.
    #[must_use]
    pub fn entries_after(&self, group: GroupId, index: u64) -> Vec<LogEntry> {
        self.groups
            .get(&group)
            .map(|group| group.entries_after(index))
            .unwrap_or_default()
    }

    /// The bytes of the logs of all groups. It looks at each.
    #[must_use]
    pub fn log_bytes(&self) -> usize {
        self.groups.values().map(|group| group.log_bytes()).sum()
    }

    /// How many groups this member leads. It looks at each.
    #[must_use]
    pub fn leaders(&self) -> usize {
        self.groups
            .values()
            .filter(|group| group.is_leader())
            .count()
    }

    /// The groups that get ticks.
    pub fn awake(&self) -> impl ExactSizeIterator<Item = GroupId> + '_ {
        self.awake.iter().copied()
    }

    /// The members of a group, as of the entries delivered.
    #[must_use]
    pub fn members(&self, group: GroupId) -> Option<&Members> {
        self.groups.get(&group).map(|group| group.members())
    }

    /// The members of a group as of an entry that was delivered and is not applied yet, or as of the last applied one.
    #[must_use]
    pub fn members_at(&self, group: GroupId, index: u64) -> Option<&Members> {
        Some(self.groups.get(&group)?.members_at(index))
    }

    /// Whether this member is the leader and the only voter: what it writes now is committed, so its owner may write the effects of its
    /// entries together with the entries. Not while a change of members is in flight.
    #[must_use]
    pub fn is_sole_leader(&self, group: GroupId) -> bool {
        self.groups
            .get(&group)
            .is_some_and(|group| group.is_sole_leader())
    }

    /// The groups here.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.groups.keys().copied()
    }
}
