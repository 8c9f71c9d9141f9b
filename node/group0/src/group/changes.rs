//! Changes that are asked for here: one at a time, from the question to the answer.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{HostId, TableId, Uuid, WriteTime};
use node_cluster::TabletMap;
use node_env::BrokenRule;
use node_raft::{Done, MemberId, RaftError, Role, Ticket, Wait};
use system_tables::AgreedRows;

use super::{Effect, Group0, Next};
use crate::budget::check_growth;
use crate::change::{Asked, Asker, ChangeKind, ChangeOutcome, Group0Error};
use crate::command::{COMMAND_MAX, Command, Format};
use crate::features::{COMMAND_FORMAT_2, require_tables};
use crate::history;
use crate::ids::{StateClock, state_id, write_time};
use crate::machine::apply;
use crate::message::{Body, Refused};
use crate::operation::{Emptying, Operation, Prepared, Stage, Submitted};
use crate::propose::{Draft, Proposal, propose};
use crate::raft_rows::Broken;

/// The bytes that Raft adds to a command in a frame, at most: keys and times of its entry, the hard state, the index.
const ENTRY_ROOM: usize = 1 << 10;

/// A command is handed in again after so many ticks without an answer: it may have got lost on the way.
const AGAIN_TICKS: u64 = 10;

/// The length of so many ticks.
pub(super) fn time(ticks: u64) -> Duration {
    Duration::from_millis(ticks.saturating_mul(100))
}

impl Group0 {
    /// Takes up the next change if none is under way; returns whether it did.
    pub(super) fn next_change(&mut self, now: WriteTime) -> Result<bool, Broken> {
        // Half of the tables make no state.
        if self.operation.is_some() || self.installing.is_some() {
            return Ok(false);
        }
        let Some(asked) = self.queue.pop_front() else {
            return Ok(false);
        };
        let until = self.ticks.saturating_add(asked.patience);
        if self.absent.is_some() {
            let why = "this node has not joined its cluster yet".to_owned();
            self.answer(asked.asker, Err(Group0Error::Refused { why }));
        } else if matches!(asked.wanted, ChangeKind::StepDown) {
            self.step_down(asked, until);
        } else if matches!(asked.wanted, ChangeKind::Snapshot) {
            self.log.cut(self.applied);
            self.shorten_log(self.applied, now)?;
            let next = Next {
                agreed: Some(ChangeOutcome::default()),
                ..Next::same(&self.state, self.newest)
            };
            self.keep(Some(next), self.applied, None, now)?;
        } else if self.decides_alone() {
            self.prepare_change(asked, until, now);
        } else {
            self.wait(asked, until, Stage::Again);
            self.ask_barrier();
        }
        Ok(true)
    }

    /// Whether a command of this node would be the next one to be applied, and committed by its own frame. A sole voter may
    /// still have to apply a command of a learner.
    fn decides_alone(&self) -> bool {
        self.driver.decides_alone(self.group) && self.log.last() <= self.applied
    }

    fn wait(&mut self, asked: Asked, until: u64, stage: Stage) {
        self.operation = Some(Operation {
            asked,
            until,
            stage,
        });
    }

    fn answer(&mut self, asker: Asker, answer: Result<ChangeOutcome, Group0Error>) {
        match (asker, answer) {
            (Asker::Owner, answer) => self.effects.push(Effect::Answer(answer)),
            (Asker::Cluster, Ok(_)) => {}
            (Asker::Cluster, Err(error)) => {
                tracing::warn!(%error, "a step of the cluster is put off");
            }
        }
    }

    /// Sees to it that everything is applied here that was agreed on before.
    fn ask_barrier(&mut self) {
        let Some(operation) = &mut self.operation else {
            return;
        };
        let ticks = operation.until.saturating_sub(self.ticks);
        let patience = time(ticks);
        // Too many wait: again at the next tick.
        if let Ok(ticket) = self.driver.read_barrier(self.group, patience) {
            operation.stage = Stage::Barrier(ticket);
        }
    }

    /// The driver answers a request of this node. Only barriers wait for theirs.
    pub(super) fn barrier_ended(
        &mut self,
        ticket: Ticket,
        answer: Result<Done, RaftError>,
        now: WriteTime,
    ) {
        let is_it = |operation: &mut Operation| matches!(operation.stage, Stage::Barrier(asked) if asked == ticket);
        let Some(mut operation) = self.operation.take_if(is_it) else {
            return;
        };
        match answer {
            Ok(_) if self.installing.is_none() => {
                self.prepare_change(operation.asked, operation.until, now);
            }
            // Nobody leads, or not for long: again at the next tick, up to the end of its patience.
            Ok(_) | Err(_) => {
                operation.stage = Stage::Again;
                self.operation = Some(operation);
            }
        }
    }

    /// Makes the command of a change from the newest state.
    fn prepare_change(&mut self, asked: Asked, until: u64, now: WriteTime) {
        if let ChangeKind::Truncate(table) = asked.wanted
            && let Some(host) = self
                .holders(table)
                .intersection(&self.silent(self.dead_ticks))
                .next()
        {
            let why = format!("host {host} is down, and keeps a part of the table");
            return self.answer(asked.asker, Err(Group0Error::Refused { why }));
        }
        // The floor of this node's own rows must not get into a state: the leader would refuse it as far ahead.
        let corrected = self.corrected.filter(|_| self.has_peers());
        let truncates = matches!(asked.wanted, ChangeKind::Truncate(_))
            || matches!(&asked.wanted, ChangeKind::Schema(change, _) if change.names_table_id());
        let skips = truncates && self.has_peers();
        let mut apart = StateClock::after(self.newest.map_or(WriteTime(0), write_time));
        let (clock, time) = match corrected {
            Some(time) => (&mut apart, time),
            None => (&mut self.clock, now),
        };
        if skips {
            // A node that is given the tables tells by the millisecond whether it has missed this one.
            clock.skip_millisecond();
        }
        let new = state_id(clock.next(time), &mut self.rng);
        // This node's own rows must still win over its earlier ones.
        let here = match corrected {
            Some(_) => self.clock.next(now).max(write_time(new)),
            None => write_time(new),
        };
        let proposal = propose(
            &asked,
            &self.state,
            new,
            &self.spaces,
            self.frame_max,
            self.schema_max,
            &mut self.rng,
        );
        let prepared = match proposal {
            Ok(Proposal::Change(draft)) => self.prepare(draft, new, here, &asked.description),
            Ok(Proposal::Nothing(agreed)) => return self.answer(asked.asker, Ok(agreed)),
            Ok(Proposal::NeedsSpace) => {
                self.need_space();
                return self.wait(asked, until, Stage::Space);
            }
            Err(error) => Err(error),
        };
        match prepared {
            Ok(prepared) => {
                let bytes = prepared.bytes;
                self.effects.push(Effect::MakeRoom { bytes });
                self.wait(asked, until, Stage::Room(Box::new(prepared)));
            }
            Err(error) => self.answer(asked.asker, Err(error)),
        }
    }

    /// Decides a change: after this nothing about it can fail but the disk.
    fn prepare(
        &self,
        draft: Draft,
        new_state_id: Uuid,
        here: WriteTime,
        description: &str,
    ) -> Result<Prepared, Group0Error> {
        let Draft {
            rows,
            spaces,
            agreed,
            schema,
            claim,
        } = draft;
        let mut command = Command {
            format: Format::One,
            prev_state_id: self.newest,
            new_state_id,
            creator: self.state.local.host_id,
            description: description.to_owned(),
            rows: AgreedRows::try_from(rows)?,
            spaces,
        };
        require_tables(&command.rows, &self.state)?;
        let too_large = |bytes, limit| Err(Group0Error::TooLarge { bytes, limit });
        // Encoding takes several times the memory of the rows, so those that cannot fit are refused before.
        let least = command
            .rows
            .mutations()
            .iter()
            .map(Mutation::encoded_len)
            .sum();
        if least > COMMAND_MAX {
            return too_large(least, COMMAND_MAX);
        }
        let mut frame = self.begun.clone();
        let applied = apply(
            &command,
            self.newest,
            &self.state,
            &self.spaces,
            here,
            &mut frame,
        );
        let applied = applied.map_err(|error| {
            // Every node would say so: a defect of the program, which must not get into the log.
            let why = error.to_string();
            tracing::error!(%why, description, "a change would make no state");
            Group0Error::Failed { why }
        })?;
        if applied.state.feature_enabled(COMMAND_FORMAT_2) {
            command.format = Format::Two;
        }
        let bytes = Bytes::from(command.encode());
        if bytes.len() > COMMAND_MAX {
            return too_large(bytes.len(), COMMAND_MAX);
        }
        if let Some(meant) = schema {
            debug_assert!(
                meant.keyspaces().eq(applied.state.schema.keyspaces()),
                "the rows of `{description}` give another schema than the change itself"
            );
        }
        check_growth(claim, &self.state.system_cache, frame.system_cache(), self.schema_max)?;
        let mut frame_bytes = frame.bytes() + bytes.len() + ENTRY_ROOM;
        if self.broken == Some(BrokenRule::CommandsFit) {
            frame_bytes = frame_bytes.min(self.frame_max);
        }
        if frame_bytes > self.frame_max {
            return too_large(frame_bytes, self.frame_max);
        }
        let live = command.spaces.iter().filter_map(|change| change.live);
        Ok(Prepared {
            command: bytes,
            before: self.newest,
            after: new_state_id,
            frame,
            rows_before: self.begun.mutations().len(),
            frames_before: self.frames,
            applied,
            agreed,
            spaces: live.count(),
            bytes: frame_bytes,
        })
    }

    pub(super) fn space_came(&mut self, now: WriteTime) {
        let waits = |operation: &mut Operation| matches!(operation.stage, Stage::Space);
        if self.installing.is_none()
            && let Some(Operation { asked, until, .. }) = self.operation.take_if(waits)
        {
            self.prepare_change(asked, until, now);
        }
    }

    pub(super) fn refused(&mut self, why: String) {
        let waits =
            |operation: &mut Operation| matches!(operation.stage, Stage::Space | Stage::Room(_));
        if let Some(operation) = self.operation.take_if(waits) {
            self.space_asked = None;
            self.answer(operation.asked.asker, Err(Group0Error::Refused { why }));
        }
    }

    pub(super) fn room_came(&mut self, now: WriteTime) -> Result<(), Broken> {
        let waits = |operation: &mut Operation| matches!(operation.stage, Stage::Room(_));
        // A change that was answered meanwhile needs none.
        let Some(Operation {
            asked,
            until,
            stage: Stage::Room(prepared),
        }) = self.operation.take_if(waits)
        else {
            return Ok(());
        };
        let is_alone = self.decides_alone();
        let has_other_rows = (prepared.frames_before, prepared.rows_before)
            != (self.frames, self.begun.mutations().len());
        let has_moved = prepared.before != self.newest || (is_alone && has_other_rows);
        if has_moved {
            self.prepare_change(asked, until, now);
            return Ok(());
        }
        // Whatever becomes of the command, its spaces are taken.
        drop(self.spaces.drain(..prepared.spaces));
        if is_alone {
            return self.decide(*prepared, asked.asker, now);
        }
        let submitted = Submitted {
            command: prepared.command,
            before: prepared.before,
            after: prepared.after,
            agreed: prepared.agreed,
            at: self.ticks,
        };
        self.has_skipped_entries = false;
        self.submit(&submitted.command);
        if self.broken == Some(BrokenRule::AnswersWait) {
            self.answer(asked.asker, Ok(submitted.agreed));
        } else {
            self.wait(asked, until, Stage::Decision(submitted));
        }
        Ok(())
    }

    /// Puts a command into the log, and the log's entry and the command's effects into one frame: nobody else has a say.
    fn decide(&mut self, prepared: Prepared, asker: Asker, now: WriteTime) -> Result<(), Broken> {
        let command = prepared.command;
        self.driver
            .add_entry(self.group, command.clone(), Wait::Proposed, Duration::MAX)
            .map_err(|error| Broken(error.to_string()))?;
        self.begun = prepared.frame;
        self.turn(now)?;
        let next = Next {
            applied: prepared.applied,
            newest: Some(prepared.after),
            agreed: Some(prepared.agreed).filter(|_| asker == Asker::Owner),
            given: None,
        };
        self.keep(Some(next), self.applied, Some(&command), now)?;
        if let (Some(keeping), Some(Effect::Keep(frame))) = (&self.keeping, self.effects.last()) {
            let (taken, last, bytes) = (frame.bytes(), keeping.index, prepared.bytes);
            assert_eq!(
                last,
                self.applied + 1,
                "the effects are not those of the entry"
            );
            assert!(
                taken <= bytes,
                "room for {bytes} bytes, and a frame of {taken}"
            );
        }
        Ok(())
    }

    /// Hands a command to the leader, if one is known.
    fn submit(&mut self, command: &Bytes) {
        match self.leader() {
            Some((member, Role::Leader)) => {
                tracing::trace!(%member, "a command for the own log");
                self.add_command(command.clone());
            }
            Some((leader, _)) => {
                if let Some(host) = self.peers.hosts.get(&leader).copied() {
                    self.send(host, Body::Propose(command.clone()));
                }
            }
            None => {}
        }
    }

    /// The member that leads, and the role of this one.
    pub(super) fn leader(&self) -> Option<(MemberId, Role)> {
        let status = self.driver.status(self.group)?;
        Some((status.leader?, status.role))
    }

    /// Puts a command into the log, if this member leads. What becomes of it shows when it is applied.
    pub(crate) fn add_command(&mut self, command: Bytes) {
        let patience = time(AGAIN_TICKS);
        if let Err(error) = self
            .driver
            .add_entry(self.group, command, Wait::Proposed, patience)
        {
            tracing::debug!(%error, "a command is not taken");
        }
    }

    /// A command is applied: if it is that of the change under way, that is done. Returns what is answered.
    pub(super) fn decided(&mut self, state: Uuid, index: u64) -> Option<ChangeOutcome> {
        let (asked, submitted, until) =
            self.take_submitted(|submitted| submitted.after == state)?;
        if let ChangeKind::Truncate(table) = asked.wanted {
            self.emptying = Some(Emptying {
                until,
                table,
                index,
                request: state,
            });
            return None;
        }
        (asked.asker == Asker::Owner).then_some(submitted.agreed)
    }

    /// The other nodes that keep a part of a table.
    fn holders(&self, table: TableId) -> BTreeSet<HostId> {
        let here = self.state.local.host_id;
        let tablets = self.state.tablets.get(table).map(TabletMap::tablets);
        let replicas = tablets.into_iter().flatten();
        let hosts = replicas.flat_map(|tablet| tablet.replicas.iter().map(|replica| replica.host));
        hosts.filter(|host| *host != here).collect()
    }

    /// Answers a truncation that has reached all nodes that it concerns, or will not in time.
    pub(super) fn answer_truncation(&mut self) {
        let Some(Emptying {
            table,
            index,
            request,
            until,
        }) = self.emptying
        else {
            return;
        };
        // The others coordinate: a hint that they make before they know would count as older.
        let (mut lagging, silent) = (self.holders(table), self.silent(self.dead_ticks));
        lagging.extend(
            self.others()
                .filter(|host| self.state.topology.is_normal(*host) && !silent.contains(host)),
        );
        lagging.retain(|host| self.peers.applied(*host) < index);
        let late = |text| {
            Err(Group0Error::Late {
                text,
                is_open: true,
            })
        };
        let answer = if lagging.is_empty() && !self.state.topology.requests.contains(&request) {
            Ok(ChangeOutcome::default())
        } else if let Some(host) = lagging.intersection(&silent).next() {
            late(format!(
                "host {host} is down, and keeps its part of the table until it is back"
            ))
        } else if until <= self.ticks {
            late(self.late("barrier_and_drain"))
        } else {
            return;
        };
        self.emptying = None;
        self.answer(Asker::Owner, answer);
    }

    /// Takes the change under way if its command was handed in and is such a one.
    fn take_submitted(
        &mut self,
        is_such: impl Fn(&Submitted) -> bool,
    ) -> Option<(Asked, Submitted, u64)> {
        let is_it = |operation: &mut Operation| operation.submitted().is_some_and(&is_such);
        let Operation {
            asked,
            until,
            stage: Stage::Decision(submitted),
        } = self.operation.take_if(is_it)?
        else {
            unreachable!("the change waits for a decision")
        };
        Some((asked, submitted, until))
    }

    /// The newest state is another one: a command that was made from the one before never does anything. Its change is
    /// rebuilt, from this state.
    pub(super) fn overtaken(&mut self, now: WriteTime) -> Result<bool, Broken> {
        let newest = self.newest;
        let is_late = |submitted: &Submitted| submitted.before != newest;
        let Some((asked, submitted, until)) = self.take_submitted(is_late) else {
            return Ok(false);
        };
        let system_cache = &self.state.system_cache;
        // The history forgets a state after an hour, but a node that has applied every entry has missed no command.
        let reaches_back = match submitted.before {
            Some(before) if self.has_skipped_entries => history::knows(system_cache, before)?,
            Some(_) | None => true,
        };
        if history::knows(system_cache, submitted.after)? {
            match asked.wanted {
                ChangeKind::Truncate(table) => {
                    self.emptying = Some(Emptying {
                        until,
                        table,
                        index: self.applied,
                        request: submitted.after,
                    })
                }
                _ => self.answer(asked.asker, Ok(submitted.agreed)),
            }
        } else if reaches_back {
            self.prepare_change(asked, until, now);
        } else {
            // The tables were given, and their history does not reach back so far.
            let text = "many other changes were made meanwhile".to_owned();
            let error = Group0Error::Late {
                text,
                is_open: true,
            };
            self.answer(asked.asker, Err(error));
        }
        Ok(true)
    }

    /// Answers a change whose time is over, and helps one along that waits for others.
    pub(super) fn hurry(&mut self) {
        let now = self.ticks;
        let Some(operation) = &mut self.operation else {
            return;
        };
        if operation.until <= now {
            return self.give_up();
        }
        match &mut operation.stage {
            Stage::Again => self.ask_barrier(),
            Stage::Decision(submitted) if submitted.at + AGAIN_TICKS <= now => {
                submitted.at = now;
                let command = submitted.command.clone();
                self.submit(&command);
            }
            Stage::Successor => self.hand_over(),
            Stage::Space if self.spaces.is_empty() => self.need_space(),
            // It came while other tables were written.
            Stage::Space => operation.stage = Stage::Again,
            Stage::Decision(_) | Stage::Barrier(_) | Stage::Room(_) => {}
        }
    }

    fn give_up(&mut self) {
        let Some(operation) = self.operation.take() else {
            return;
        };
        let (name, is_open) = match operation.stage {
            Stage::Again | Stage::Barrier(_) => ("read_barrier", false),
            Stage::Space | Stage::Room(_) => ("add_entry", false),
            Stage::Decision(_) => ("add_entry", true),
            Stage::Successor => ("stepdown", false),
        };
        let text = self.late(name);
        tracing::warn!(
            text,
            description = operation.asked.description,
            "a change took too long"
        );
        if let ChangeKind::Join(host, _) = operation.asked.wanted
            && !is_open
        {
            self.send(host, Body::Refused(Refused { why: text.clone() }));
        }
        let error = Group0Error::Late { text, is_open };
        self.answer(operation.asked.asker, Err(error));
    }

    fn step_down(&mut self, asked: Asked, until: u64) {
        self.wait(asked, until, Stage::Successor);
        self.hand_over();
    }

    /// Lets the voter lead that has most of the log; done when this member does not lead, or nobody else could.
    fn hand_over(&mut self) {
        let status = self.driver.status(self.group);
        let leading = status.filter(|status| status.role == Role::Leader);
        let successor = leading.and_then(|status| {
            let peers = status.peers.iter();
            let voters = peers.filter(|peer| status.members.voters.contains(&peer.member));
            let best = voters.max_by_key(|peer| (peer.is_active, peer.matched))?;
            Some(best.member)
        });
        if let Some(successor) = successor {
            // It leads at this moment, so it is not refused.
            drop(self.driver.transfer(self.group, successor));
        } else if let Some(operation) = self.operation.take() {
            self.answer(operation.asked.asker, Ok(ChangeOutcome::default()));
        }
    }
}
