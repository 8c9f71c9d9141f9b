//! The command of a schema batch. Pure but for the ids.
//!
//! ```text
//! state ─ statement 1 ─► rows ─► scratch state ─ statement 2 ─► rows ─► scratch state ─ ...
//!                          └──────────────────── merged ─────────┴─► one command
//! ```
//!
//! Each statement is proposed as if it came alone, against the state that the earlier ones would leave. So its permissions,
//! guardrails, tablets and grants need no rules of their own. Each has a state id of its own, a microsecond after the one
//! before, so that its rows win over those of earlier statements. The command has the last id, which alone is in the history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{Change as Statement, Schema, SchemaError};
use cql_types::{Space, TableId, Uuid, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, reload};
use node_env::{SeededRng, injected_bug};
use system_tables::{Change, Group0, Group0Rows};

use super::budget::Budget;
use super::draft::{Draft, Proposal};
use super::propose::{StatementContext, fence_capture, propose_statement};
use crate::command::{COMMAND_MAX, SpaceChange};
use crate::error::{ApplyError, Group0Error};
use crate::features::require;
use crate::request::{Author, SchemaBatch};
use crate::state_id::{self, write_time};
use crate::state_machine::apply::spaces_of;

/// The bytes of rows that the statements of a batch may write before they are merged. Preparing a batch takes time in
/// proportion to them, and group 0 does nothing else meanwhile.
const WRITTEN_MAX: usize = 2 * COMMAND_MAX;

/// The state that the statements of a batch leave, one after the other.
#[derive(Debug)]
struct Scratch {
    initial: Schema,
    /// It lacks the spaces of new tables, and has the version of the initial schema.
    state: ClusterState,
    /// How many statements it has seen.
    count: usize,
    /// The bytes of their rows.
    written: usize,
    /// The time before that of the first statement.
    start: WriteTime,
}

/// What one statement adds to the command.
struct Step {
    /// Its rows are taken out.
    draft: Draft,
    rows: Group0Rows,
    captured: Option<TableId>,
}

impl Scratch {
    fn new(
        version: Option<Uuid>,
        state: &ClusterState,
        start: WriteTime,
    ) -> Result<Self, Group0Error> {
        require(ClusterFeature::SchemaBatches, state)?;
        let actual = state.schema.version();
        let version = version.filter(|_| !injected_bug!(state.local.bugs, IgnoreBatchVersion));
        if let Some(expected) = version.filter(|expected| *expected != actual) {
            return Err(Group0Error::SchemaChanged { expected, actual });
        }
        Ok(Self {
            initial: state.schema.clone(),
            state: state.clone(),
            count: 0,
            written: 0,
            start,
        })
    }

    fn add(
        &mut self,
        statement: &Statement,
        context: StatementContext<'_>,
        rng: &mut SeededRng,
    ) -> Result<Step, Group0Error> {
        self.count += 1;
        let id = state_id::state_id(WriteTime(self.start.0 + micros(self.count)), rng);
        let context = StatementContext {
            batch: Some((&self.initial, self.count)),
            ..context
        };
        // The real numbers are given out at the end, when it is known which tables stay.
        let spaces = vec![Space(0); 2 * self.state.schema.tables().len() + 1];
        let (proposal, captured) =
            propose_statement(statement, context, &self.state, id, &spaces, rng)?;
        let mut draft = match proposal {
            Proposal::Change(draft) => draft,
            Proposal::Nothing(outcome) => Draft {
                outcome,
                ..Draft::default()
            },
            Proposal::NeedsSpace => unreachable!("no statement needs two spaces for each table"),
        };
        let rows = Group0Rows::try_from(std::mem::take(&mut draft.rows))?;
        // The rows that only prepare a statement get a command of their own.
        if !draft.outcome.is_partial {
            self.written += rows
                .mutations()
                .iter()
                .map(Mutation::encoded_len)
                .sum::<usize>();
        }
        if self.written > WRITTEN_MAX {
            let error = SchemaError::invalid(format!(
                "The statements so far would take more than {WRITTEN_MAX} bytes in the Raft log if they came one by one, as each writes its whole table"
            ));
            return Err(error.help("split the batch").into());
        }
        if !rows.mutations().is_empty() {
            let system_cache = Arc::new(self.state.system_cache.with(rows.mutations()));
            let reloaded = reload(&self.state, system_cache, rows.mutations());
            self.state = reloaded.map_err(ApplyError::from)?.state;
        }
        Ok(Step {
            draft,
            rows,
            captured,
        })
    }

    fn has_table(&self, id: TableId) -> bool {
        self.state.schema.table_by_id(id).is_some()
    }
}

/// The microseconds that so many statements take of the time before their command.
pub(super) fn micros(statements: usize) -> i64 {
    i64::from(cql_types::length_u32(statements))
}

/// Tries a schema batch statement by statement, so that its coordinator can check each against the state before it.
/// New objects get arbitrary ids.
#[derive(Debug)]
pub struct BatchPreview {
    scratch: Scratch,
    author: Author,
    rng: SeededRng,
}

impl BatchPreview {
    /// Begins with a state. Guardrails are left to the batch itself, which counts their triggers.
    ///
    /// # Errors
    /// The schema does not have this version, or the cluster lacks the feature.
    pub fn new(
        version: Option<Uuid>,
        state: &ClusterState,
        author: &Author,
    ) -> Result<Self, Group0Error> {
        let author = Author {
            guardrails: Arc::default(),
            counters: Arc::default(),
            ..author.clone()
        };
        Ok(Self {
            scratch: Scratch::new(version, state, state.newest_change_time())?,
            author,
            rng: SeededRng::new(0),
        })
    }

    /// The state after the statements so far.
    #[must_use]
    pub const fn state(&self) -> &ClusterState {
        &self.scratch.state
    }

    /// Adds the next statement, and returns whether it changes the schema.
    ///
    /// # Errors
    /// It would fail.
    pub fn add(&mut self, statement: &Statement) -> Result<bool, Group0Error> {
        let context = StatementContext {
            author: &self.author,
            requested_at: self.scratch.start,
            // Without room, a new table gets no more than the usual number of tablets.
            frame_max: 0,
            schema_max: 0,
            batch: None,
        };
        loop {
            let step = self.scratch.add(statement, context, &mut self.rng);
            if injected_bug!(self.scratch.state.local.bugs, CommitPartOfBatch) && step.is_err() {
                return Ok(false);
            }
            let outcome = step?.draft.outcome;
            if !outcome.is_partial {
                return Ok(outcome.done.is_some());
            }
            // The real batch takes a command for this, so its statement keeps its number.
            self.scratch.count -= 1;
            self.scratch.start.0 += 1;
        }
    }
}

/// What the statements so far have added up to.
#[derive(Default)]
struct Sum {
    /// Its rows and spaces are set at the end.
    draft: Draft,
    rows: Vec<Change<Group0>>,
    /// The tables that are created, truncated or dropped, and whether this node needs a new space for them.
    spaces: BTreeMap<TableId, bool>,
    captured: BTreeSet<TableId>,
    /// Each warning once, with the numbers of its statements.
    warnings: Vec<(String, Vec<usize>)>,
}

impl Sum {
    /// `after` has seen the statement.
    fn add(&mut self, step: Step, after: &Scratch) {
        let Step {
            draft,
            rows,
            captured,
        } = step;
        self.rows.push(rows.into());
        for change in draft.spaces {
            let is_live = self.spaces.entry(change.table).or_default();
            *is_live = after.has_table(change.table) && (*is_live || change.live.is_some());
        }
        self.captured.extend(captured);
        if draft.schema.is_some() {
            (self.draft.schema, self.draft.budget) = (draft.schema, Budget::Schema);
        }
        let outcome = &mut self.draft.outcome;
        outcome.done = draft.outcome.done.or(outcome.done.take());
        outcome.moves.extend(draft.outcome.pending);
        for table in draft.outcome.fenced {
            outcome.fenced.retain(|earlier| earlier.id != table.id);
            outcome.fenced.push(table);
        }
        for warning in draft.outcome.warnings {
            match self.warnings.iter_mut().find(|(text, _)| *text == warning) {
                Some((_, numbers)) => numbers.push(after.count),
                None => self.warnings.push((warning, vec![after.count])),
            }
        }
    }

    /// The draft of the command, and the tables whose older writes it must fence off.
    fn finish(
        self,
        before: &ClusterState,
        after: &Scratch,
        free: &[Space],
    ) -> Result<(Draft, Vec<TableId>), Group0Error> {
        let existed = |id: TableId| before.schema.table_by_id(id).is_some();
        let needed = self.spaces.values().filter(|is_live| **is_live).count();
        if needed > free.len() {
            return Err(ApplyError::NeedsSpaces(needed).into());
        }
        let rows = Change::from_iter(self.rows);
        let mut draft = Draft { rows, ..self.draft };
        let mut free = free.iter().copied();
        for (table, is_live) in self.spaces {
            if existed(table) || after.has_table(table) {
                draft.spaces.push(SpaceChange {
                    table,
                    live: is_live.then(|| free.next()).flatten(),
                    dead: spaces_of(before, table),
                });
            }
        }
        let (state, outcome) = (&after.state, &mut draft.outcome);
        // A later statement may have replaced a change of replication, or dropped its keyspace.
        let changes = state.topology.replication_changes.values();
        let pending = changes.map(|change| change.request);
        outcome.moves = Vec::from_iter(pending.filter(|id| outcome.moves.contains(id)));
        let views = state.schema.views().map(|view| view.id);
        outcome.builds = Vec::from_iter(views.filter(|id| !existed(*id)));
        outcome.warnings = Vec::from_iter(self.warnings.iter().map(numbered));
        // Nobody has written to a new table.
        (outcome.fenced).retain(|table| existed(table.id) && after.has_table(table.id));
        let is_captured = |id: &TableId| {
            let table = state.schema.table_by_id(*id);
            existed(*id) && table.is_some_and(|table| table.active_cdc_log().is_some())
        };
        let captured = Vec::from_iter(self.captured.into_iter().filter(is_captured));
        Ok((draft, captured))
    }
}

fn numbered((warning, numbers): &(String, Vec<usize>)) -> String {
    let plural = if numbers.len() == 1 { "" } else { "s" };
    let numbers = Vec::from_iter(numbers.iter().map(usize::to_string)).join(", ");
    format!("Statement{plural} {numbers}: {warning}")
}

/// Makes the content of the command for a batch. No earlier state may have a time within [`micros`] before `state_id`.
///
/// # Errors
/// The schema has another version, or a statement fails. [`ApplyError::NeedsSpaces`] if `spaces` are
/// too few.
pub(super) fn propose_batch(
    batch: &SchemaBatch,
    context: StatementContext<'_>,
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
    rng: &mut SeededRng,
) -> Result<Proposal, Group0Error> {
    let start = WriteTime(write_time(state_id).0 - micros(batch.statements.len()) - 1);
    let (mut scratch, mut sum) = (Scratch::new(batch.version, state, start)?, Sum::default());
    for (statement, number) in batch.statements.iter().zip(1..) {
        let change = statement.compile(&scratch.state.schema);
        let step = change
            .map_err(Group0Error::from)
            .and_then(|change| scratch.add(&change, context, rng));
        if injected_bug!(state.local.bugs, CommitPartOfBatch) && step.is_err() {
            break;
        }
        let step = step.map_err(|error| Group0Error::InStatement(number, Box::new(error)))?;
        // Such rows leave the schema as it is, and the batch is requested again.
        if step.draft.outcome.is_partial {
            let rows = step.rows.into();
            return Ok(Proposal::Change(Draft { rows, ..step.draft }));
        }
        sum.add(step, &scratch);
    }
    let (draft, captured) = sum.finish(state, &scratch, spaces)?;
    let proposal = if draft.rows.is_empty() {
        Proposal::Nothing(draft.outcome)
    } else {
        Proposal::Change(draft)
    };
    fence_capture(proposal, captured, &scratch.state, state_id)
}
