//! Builds the command of a change and applies it to a copy of the state, so that afterwards only the disk can fail.

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{Uuid, WriteTime};
use node_cluster::ClusterFeature;
use node_env::{SeededRng, injected_bug};
use node_local::LocalFrame;
use system_tables::Group0Rows;

use super::batch::micros;
use super::budget::check_growth;
use super::draft::{Draft, Proposal};
use super::propose::propose;
use super::view_rebuilds::may_empty_views;
use crate::command::{COMMAND_MAX, Command, Format};
use crate::error::{ApplyError, Group0Error};
use crate::features::require_tables;
use crate::request::{ChangeKind, ChangeOutcome, ChangeRequest};
use crate::state_machine::StateMachine;
use crate::state_machine::apply::{Applied, apply};
use crate::time::Now;

/// The most bytes that Raft adds to a command in a frame: keys and times of its entry, the hard state, the index.
const ENTRY_OVERHEAD_BYTES: usize = 1 << 10;

/// A command that is validated and not proposed yet.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) command: Bytes,
    /// The state that it was built from, and the one that it makes.
    pub(super) prev_state_id: Option<Uuid>,
    pub(crate) new_state_id: Uuid,
    /// The next frame with the rows of the command.
    pub(crate) frame: LocalFrame,
    /// The version of the frame that this is a copy of.
    pub(super) frame_version: (u64, usize),
    pub(crate) applied: Applied,
    pub(super) outcome: ChangeOutcome,
    /// How many space numbers it uses.
    pub(super) spaces: usize,
    /// The most bytes that its frame takes.
    pub(crate) bytes: usize,
}

/// The result of preparing a change.
pub(super) enum Preparation {
    Command(Box<Prepared>),
    /// There is nothing to change.
    Nothing(ChangeOutcome),
    /// A space number must be allocated first.
    NeedsSpace,
}

/// Builds commands.
#[derive(Debug)]
pub(super) struct CommandBuilder {
    pub(super) rng: SeededRng,
    /// The memory budget of the schema.
    pub(super) schema_max: usize,
}

impl CommandBuilder {
    /// Builds the command of a change from the newest state.
    pub(super) fn prepare(
        &mut self,
        request: &ChangeRequest,
        machine: &mut StateMachine,
        now: Now,
    ) -> Result<Preparation, Group0Error> {
        if machine.spaces.is_short() {
            return Ok(Preparation::NeedsSpace);
        }
        let (new_state_id, local_time) = self.next_state_id(&request.kind, machine, now);
        let proposal = propose(
            request,
            machine.state(),
            new_state_id,
            machine.spaces.free(),
            machine.frame_max,
            self.schema_max,
            &mut self.rng,
        );
        let description = &request.description;
        let preparation = proposal.and_then(|proposal| match proposal {
            Proposal::Change(draft) => self
                .validate(draft, new_state_id, local_time, description, machine)
                .map(|prepared| Preparation::Command(Box::new(prepared))),
            Proposal::Nothing(outcome) => Ok(Preparation::Nothing(outcome)),
            Proposal::NeedsSpace => Ok(Preparation::NeedsSpace),
        });
        if let Err(Group0Error::Internal(ApplyError::NeedsSpaces(count))) = preparation {
            machine.spaces.want(count);
            return Ok(Preparation::NeedsSpace);
        }
        preparation
    }

    /// The id of the next state, and the write time of the local rows that go with it.
    fn next_state_id(
        &mut self,
        kind: &ChangeKind,
        machine: &mut StateMachine,
        now: Now,
    ) -> (Uuid, WriteTime) {
        let room = if let ChangeKind::SchemaBatch(batch, _) = kind {
            micros(batch.statements.len())
        } else {
            0
        };
        // Which statements of a batch truncate is known only when they are compiled.
        let truncates = room > 0
            || matches!(kind, ChangeKind::Truncate(..))
            || matches!(kind, ChangeKind::Schema(change, _) if change.names_table_id() || may_empty_views(change, machine.state()));
        let has_peers = machine.has_peers();
        let times = (now.local, now.for_states().filter(|_| has_peers));
        // A node that installs a snapshot tells by the millisecond whether it has missed this truncation.
        let (last, is_apart) = (machine.state_id(), truncates && has_peers);
        machine
            .clock
            .next_state(last, times, is_apart, room, &mut self.rng)
    }

    /// Encodes and applies a command, and checks all its sizes.
    fn validate(
        &self,
        draft: Draft,
        new_state_id: Uuid,
        local_time: WriteTime,
        description: &str,
        machine: &StateMachine,
    ) -> Result<Prepared, Group0Error> {
        let (state, prev_state_id) = (machine.state(), machine.state_id());
        let mut command = Command {
            format: Format::One,
            prev_state_id,
            new_state_id,
            creator: state.local.host_id,
            description: description.to_owned(),
            rows: Group0Rows::try_from(draft.rows)?,
            spaces: draft.spaces,
        };
        require_tables(&command.rows, state)?;
        // Encoding takes several times the memory of the rows, so those that cannot fit are rejected before.
        let rows = command.rows.mutations().iter();
        check_size(rows.map(Mutation::encoded_len).sum(), COMMAND_MAX)?;
        let (mut frame, spaces) = (machine.frame.clone(), machine.spaces.free());
        let applied = apply(
            &command,
            prev_state_id,
            state,
            spaces,
            local_time,
            &mut frame,
        );
        // Every node would fail alike: a bug, which must not get into the log.
        let applied = applied.inspect_err(|error| {
            if !matches!(error, ApplyError::NeedsSpaces(_)) {
                tracing::error!(%error, description, "group 0 change would produce an invalid state");
            }
        })?;
        if applied
            .state
            .feature_enabled(ClusterFeature::CommandFormat2)
        {
            command.format = Format::Two;
        }
        let encoded = Bytes::from(command.encode());
        check_size(encoded.len(), COMMAND_MAX)?;
        if let Some(expected) = draft.schema {
            debug_assert!(
                expected.keyspaces().eq(applied.state.schema.keyspaces()),
                "the rows of `{description}` give another schema than the change itself"
            );
        }
        check_growth(
            draft.budget,
            &state.system_cache,
            frame.system_cache(),
            self.schema_max,
        )?;
        let mut bytes = frame.bytes() + encoded.len() + ENTRY_OVERHEAD_BYTES;
        if injected_bug!(machine.bugs, SkipCommandSizeCheck) {
            bytes = bytes.min(machine.frame_max);
        }
        check_size(bytes, machine.frame_max)?;
        Ok(Prepared {
            command: encoded,
            prev_state_id,
            new_state_id,
            frame,
            frame_version: machine.frame_version(),
            applied,
            outcome: draft.outcome,
            spaces: command
                .spaces
                .iter()
                .filter_map(|change| change.live)
                .count(),
            bytes,
        })
    }
}

fn check_size(bytes: usize, limit: usize) -> Result<(), Group0Error> {
    if bytes > limit {
        return Err(Group0Error::TooLarge { bytes, limit });
    }
    Ok(())
}
