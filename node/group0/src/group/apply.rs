//! Entries that are agreed on become frames: one for each command that does something.

use std::fmt::Display;

use bytes::Bytes;
use cql_types::WriteTime;
use node_env::injected_bug;
use node_raft::Payload;

use super::{Effect, Group0, Next};
use crate::command::{Command, CommandError};
use crate::features::check_supported;
use crate::ids::write_time;
use crate::machine::{Void, apply};
use crate::raft_rows::Broken;

/// After so many ticks a number that could not be had is asked for again.
const SPACE_TICKS: u64 = 10;

/// The outcome of a command.
enum Outcome {
    Done(Box<Next>),
    Nothing,
    /// It has to wait for the number of a space.
    Waits,
}

/// The proposer has applied the command before it proposed it, so the fault is this node's. Skipping the command would leave
/// the node behind for good, while it passes read barriers.
fn cannot_apply(index: u64, error: &dyn Display) -> Broken {
    Broken(format!(
        "entry {index} of the Raft log cannot be applied: {error}; start the newest version that the cluster has"
    ))
}

impl Group0 {
    /// Applies what is agreed on, up to the first command that does something. Returns what it does, and the last entry that
    /// is applied with it.
    pub(super) fn apply_committed(
        &mut self,
        now: WriteTime,
    ) -> Result<Option<(Option<Next>, u64)>, Broken> {
        let mut index = self.applied;
        let mut next = None;
        while next.is_none()
            && let Some(entry) = self.committed.pop_front()
        {
            if entry.index <= index {
                continue;
            }
            if let Payload::Command(bytes) = &entry.payload {
                match self.apply_entry(entry.index, bytes, now)? {
                    Outcome::Done(done) => next = Some(*done),
                    Outcome::Nothing => {}
                    Outcome::Waits => {
                        self.committed.push_front(entry);
                        self.need_space();
                        break;
                    }
                }
            }
            index = entry.index;
        }
        if index == self.applied {
            return Ok(None);
        }
        let next = next.unwrap_or_else(|| Next::same(&self.state, self.newest));
        Ok(Some((Some(next), index)))
    }

    /// Applies the command of an entry.
    fn apply_entry(
        &mut self,
        index: u64,
        bytes: &Bytes,
        now: WriteTime,
    ) -> Result<Outcome, Broken> {
        let command = match Command::decode(bytes) {
            Ok(command) => command,
            // It was told to have failed, and writes went on: now it would take them along.
            Err(error @ CommandError::Former { .. }) => {
                tracing::warn!(index, %error, "an agreed change is void");
                return Ok(Outcome::Nothing);
            }
            Err(error) => return Err(cannot_apply(index, &error)),
        };
        let newest = if injected_bug!(self.bugs, SkipStateIdCheck) {
            command.prev_state_id
        } else {
            self.newest
        };
        let here = self.clock.next(now).max(write_time(command.new_state_id));
        let mut with_it = self.begun.clone();
        match apply(
            &command,
            newest,
            &self.state,
            &self.spaces,
            here,
            &mut with_it,
        ) {
            Ok(applied) => {
                check_supported(&applied.state.topology.features, &self.versions)
                    .map_err(Broken)?;
                self.begun = with_it;
                drop(self.spaces.drain(..applied.numbers));
                self.clock.follow(command.new_state_id);
                let agreed = self.decided(command.new_state_id, index);
                Ok(Outcome::Done(Box::new(Next {
                    applied,
                    newest: Some(command.new_state_id),
                    agreed,
                    given: None,
                })))
            }
            Err(Void::NoNumber) => Ok(Outcome::Waits),
            // Its proposer finds the other one, and tries again.
            Err(error @ Void::NotNewest) => {
                tracing::debug!(index, %error, "an agreed change came too late");
                Ok(Outcome::Nothing)
            }
            Err(error @ (Void::Rows(_) | Void::State(_))) => Err(cannot_apply(index, &error)),
        }
    }

    /// Asks for the number of a space, unless somebody has.
    pub(super) fn need_space(&mut self) {
        let asked = self.space_asked;
        if asked.is_none_or(|tick| self.ticks >= tick + SPACE_TICKS) {
            self.space_asked = Some(self.ticks);
            self.effects.push(Effect::NeedSpace);
        }
    }
}
