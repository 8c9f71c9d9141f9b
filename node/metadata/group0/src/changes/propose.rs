//! From a requested change to the rows of a command, against the current state. Pure but for the ids.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_schema::{
    DataCenter, Delta, Diff, Proposer, RateLimit, Schema, SchemaError, Standby, Table,
    TombstoneGcMode, apply, check_batch_step,
};
use cql_types::{CqlType, Space, TableId, Uuid, WriteTime, timeuuid_from};
use node_auth::{
    AccessChange, AccessRows, GuardrailCheck, Login, User, permission_rows_for_schema_change,
};
use node_cluster::backups::{BackupChange, dropped_table_rows, restored_table_rows};
use node_cluster::{
    BuiltTokens, ClusterFeature, ClusterState, IncompleteChange, ViewBuild, rows_of_delta,
    truncation_id,
};
use node_env::{Rng, SeededRng, injected_bug};
use node_topology::{
    JoinStatus, PlacementLimits, TabletChange, TabletRecovery, check_join,
    check_replication_change, tablet_count_warning, tablets_for_new_table,
};
use system_tables::{Change, Group0, system};

use super::backups::backup_rows;
use super::batch::propose_batch;
use super::budget::{Budget, left_for_tablets};
use super::capture::captured_table;
use super::conversion::conversion_rows;
use super::draft::{Draft, Proposal};
use super::migration::{self, check_not_copying};
use super::renames::{
    authorize_schema_change, check_name, check_renames, inject_stale_dependents, inject_stale_view,
    rename_rows,
};
use super::restores::Marking;
use super::role_ids::with_role_ids;
use super::standby::{check_standbys, check_truncation, fenced_table};
use super::topology::{defer_replication, move_draft, operation_proposal, tablet_draft};
use super::truncate::with_views;
use super::view_rebuilds::{Rebuilds, keep_index};
use crate::command::{COMMAND_MAX, SpaceChange};
use crate::error::Group0Error;
use crate::features::require;
use crate::request::{
    Author, ChangeKind, ChangeOutcome, ChangeRequest, ConversionStep, MigrationStep,
    TruncateStatement,
};
use crate::rows::cdc::{capture_fence_rows, new_log_rows};
use crate::rows::healing::healing_rows;
use crate::rows::join::{interrupted_join_rows, request_rows, step_rows};
use crate::rows::load_profiles::profile_rows;
use crate::rows::local_node::topology_rows;
use crate::rows::raft_groups::new_table_rows;
use crate::rows::repair::{ballot_floor_rows, mode_change_rows, repair_rows};
use crate::rows::requests;
use crate::rows::tablets::{balanced_tablet_rows, tablet_rows};
use crate::state_id::write_time;
use crate::state_machine::apply::spaces_of;
use crate::versions::Versions;

/// One command clears the repair times of so many tablets. A larger table takes several, and the
/// last of them changes its schema.
const FORGOTTEN_REPAIRS_MAX: usize = 16_384;

/// What a schema statement is proposed with, beside the state.
#[derive(Clone, Copy)]
pub(super) struct StatementContext<'a> {
    pub(super) author: &'a Author,
    pub(super) requested_at: WriteTime,
    pub(super) frame_max: usize,
    pub(super) schema_max: usize,
    /// In a batch, the schema before its first statement, and the number of this one.
    pub(super) batch: Option<(&'a Schema, usize)>,
}

/// Gives ids to new objects.
struct Ids<'a> {
    state: &'a ClusterState,
    requested_at: WriteTime,
    state_id: Uuid,
    rng: &'a mut SeededRng,
    supports_table_options: bool,
    follower: Option<Uuid>,
    marking: Marking<'a>,
}

impl Proposer for Ids<'_> {
    fn supports_table_options(&self) -> bool {
        self.supports_table_options
    }

    fn table_id(&mut self) -> TableId {
        let [a, b, c, d, e, f, g, h] = self.rng.next_u64().to_be_bytes();
        let node = [a | 1, b, c, d, e, f];
        let sequence = u16::from_be_bytes([g, h]) & 0x3fff;
        TableId(timeuuid_from(write_time(self.state_id).0, node, sequence))
    }

    fn version(&mut self) -> Uuid {
        self.state_id
    }

    fn write_time(&self) -> WriteTime {
        self.requested_at
    }

    fn follower(&self) -> Option<Uuid> {
        self.follower
    }

    fn begins_restore(&self) -> bool {
        self.marking.sets_marker()
    }

    fn ends_restore(&self, before: &Table, after: &Table) -> bool {
        let ends_copy = before.is_being_copied() && !after.is_being_copied();
        self.state.is_being_filled(before) && ends_copy || self.marking.ends_restore(before, after)
    }

    fn was_renamed(&self, keyspace: &str, name: &str) -> bool {
        node_cluster::was_renamed(self.state, keyspace, name)
    }

    fn adds_missing_replicas(&self) -> bool {
        self.state.feature_enabled(ClusterFeature::TabletMigration)
    }

    fn data_centers(&self) -> Vec<DataCenter> {
        let mut nodes: BTreeMap<&str, u32> = BTreeMap::new();
        // The first command of all is made before this node is in the topology.
        nodes.insert(&self.state.local.data_center, 0);
        let topology = &self.state.topology;
        // One that is still joining gets no replicas, and may never finish.
        for (_, node) in topology
            .present()
            .filter(|(host, _)| topology.is_normal(*host))
        {
            *nodes.entry(&node.data_center).or_default() += u32::from(node.accepts_tablets());
        }
        let least = u32::from(nodes.values().all(|count| *count == 0));
        let centers = nodes.into_iter().map(|(name, nodes)| DataCenter {
            name: Arc::from(name),
            nodes: nodes.max(least),
        });
        centers.collect()
    }
}

/// Makes the content of the command for a request. `spaces` are numbers that no space ever had, `frame_max` is
/// the size of the largest frame, `schema_max` the memory budget of the schema.
///
/// # Errors
/// The change is invalid for the schema or the tablets, or a value in it cannot be stored.
pub(super) fn propose(
    request: &ChangeRequest,
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
    frame_max: usize,
    schema_max: usize,
    rng: &mut SeededRng,
) -> Result<Proposal, Group0Error> {
    let only = |rows| Draft {
        rows,
        ..Draft::default()
    };
    let context = |author| StatementContext {
        author,
        requested_at: request.at,
        frame_max,
        schema_max,
        batch: None,
    };
    let at = write_time(state_id);
    let draft = match &request.kind {
        ChangeKind::Access(change, login) => {
            return access_change(change, login.as_ref(), state, at, frame_max);
        }
        ChangeKind::Migration(step) => migration_draft(step, state, state_id, frame_max)?,
        ChangeKind::FoundAtVersion1(versions) => founding_draft(versions, state, state_id)?,
        ChangeKind::Schema(change, author) => {
            let (proposal, captured) =
                propose_statement(change, context(author), state, state_id, spaces, rng)?;
            return fence_capture(proposal, Vec::from_iter(captured), state, state_id);
        }
        ChangeKind::SchemaBatch(batch, author) => {
            return propose_batch(batch, context(author), state, state_id, spaces, rng);
        }
        ChangeKind::Truncate(table, _) if state.tablets.get(*table).is_none() => Draft::default(),
        ChangeKind::Truncate(table, statement) => {
            return truncation((*table, statement.as_ref()), state, state_id, spaces);
        }
        ChangeKind::ViewBuild(view, built) => view_build_draft(*view, built, state, state_id),
        ChangeKind::KeepIndex(index) => only(keep_index(*index, state, at)?),
        ChangeKind::Conversion(table, step) => {
            conversion_draft((*table, step), state, state_id, rng)?
        }
        ChangeKind::Repair(record) => only(repair_rows(state, record, at)),
        ChangeKind::Incomplete(change) => incomplete_draft(change, state, frame_max, at),
        ChangeKind::Healing(change) => only(healing_rows(state, change, at)),
        ChangeKind::Backups(change, now) => backup_draft(change, *now, state, state_id)?,
        ChangeKind::RaiseBallotFloor(table, floor) => {
            only(ballot_floor_rows(state, *table, *floor, at))
        }
        ChangeKind::UpdateNode(versions) => only(topology_rows(state, versions, at)?),
        ChangeKind::BalanceShards => only(balanced_tablet_rows(state, frame_max, at)),
        ChangeKind::MoveTablet(tablet_move) => move_draft(tablet_move, state, state_id, frame_max)?,
        ChangeKind::Balance(actions) => tablet_draft(state, state_id, frame_max, |rows| {
            let may_split = left_for_tablets(state, schema_max) > 0;
            let actions = actions
                .iter()
                .filter(|action| may_split || !matches!(action.change, TabletChange::Split(_)));
            actions.for_each(|action| rows.add_action(action));
        }),
        ChangeKind::RecordLoad(changes) => only(profile_rows(changes, frame_max, at)),
        ChangeKind::GiveUpReplicas(all) => loss_draft(all, state, state_id, frame_max),
        ChangeKind::EndMerges(all) => {
            tablet_draft(state, state_id, frame_max, |rows| rows.add_merge_ends(all))
        }
        ChangeKind::AdvanceTablets(step) => {
            tablet_draft(state, state_id, frame_max, |rows| rows.add_step(step))
        }
        ChangeKind::RecoverTablets(all) => recovery_draft(all, state, state_id, frame_max),
        ChangeKind::Operation(one) => return operation_proposal(one, state, state_id, frame_max),
        // The requester has seen by now what is committed.
        ChangeKind::Barrier
        | ChangeKind::Snapshot
        | ChangeKind::Upgrade(_)
        | ChangeKind::StepDown => Draft::default(),
        ChangeKind::Join(host, join, down) => {
            match check_join(join, *host, state, down, request.at) {
                JoinStatus::New => Draft {
                    rows: request_rows(state, *host, join, state_id, at)?,
                    ..Draft::default()
                },
                JoinStatus::Waiting(conflict) => {
                    only(interrupted_join_rows(&state.topology, &conflict, at))
                }
                // It gets the response to its next request.
                JoinStatus::Pending | JoinStatus::Admitted | JoinStatus::Rejected(_) => {
                    Draft::default()
                }
            }
        }
        ChangeKind::Step(step) => only(step_rows(state, step, at)),
    };
    if draft.rows.is_empty() && draft.spaces.is_empty() {
        Ok(Proposal::Nothing(ChangeOutcome::default()))
    } else {
        Ok(Proposal::Change(draft))
    }
}

fn conversion_draft(
    step: (TableId, &ConversionStep),
    state: &ClusterState,
    state_id: Uuid,
    rng: &mut SeededRng,
) -> Result<Draft, Group0Error> {
    let mut ids = Ids {
        state,
        requested_at: write_time(state_id),
        state_id,
        rng,
        supports_table_options: false,
        follower: None,
        marking: Marking::none(state),
    };
    let (rows, delta) = conversion_rows(step, state, state_id, &mut ids)?;
    let mut draft = Draft::default();
    if let Some(delta) = delta {
        let limits = PlacementLimits {
            downtimes: &BTreeMap::new(),
            bytes_max: 0,
        };
        match schema_change(delta, None, state, state_id, &[], &limits)? {
            Proposal::Change(own) => draft = own,
            other => {
                unreachable!("the end of a conversion, which creates no table, gives {other:?}")
            }
        }
        // A conversion must be able to end, and the groups are a bounded part of their tablets.
        draft.budget = Budget::Unbounded;
    }
    draft.rows.add(rows);
    Ok(draft)
}

fn incomplete_draft(
    change: &IncompleteChange,
    state: &ClusterState,
    frame_max: usize,
    at: WriteTime,
) -> Draft {
    let (rows, is_partial) = change.rows(state, COMMAND_MAX.min(frame_max / 2), at);
    Draft {
        rows,
        outcome: ChangeOutcome {
            is_partial,
            ..ChangeOutcome::default()
        },
        ..Draft::default()
    }
}

/// The proposal for a schema statement, and the table whose older writes its command must still fence off.
pub(super) fn propose_statement(
    change: &cql_schema::Change,
    context: StatementContext<'_>,
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
    rng: &mut SeededRng,
) -> Result<(Proposal, Option<TableId>), Group0Error> {
    let (author, entry_max) = (context.author, COMMAND_MAX.min(context.frame_max / 2));
    let (marking, change) = Marking::of(change, author, state);
    let mut ids = Ids {
        state,
        requested_at: context.requested_at,
        state_id,
        rng,
        supports_table_options: false,
        follower: None,
        marking,
    };
    let limits = PlacementLimits {
        downtimes: &author.downtimes,
        bytes_max: left_for_tablets(state, context.schema_max).min(entry_max),
    };
    statement_proposal(&change, context, &mut ids, spaces, &limits)
}

fn statement_proposal(
    change: &cql_schema::Change,
    StatementContext { author, batch, .. }: StatementContext<'_>,
    ids: &mut Ids<'_>,
    spaces: &[Space],
    limits: &PlacementLimits<'_>,
) -> Result<(Proposal, Option<TableId>), Group0Error> {
    let (state, state_id) = (ids.state, ids.state_id);
    let user = author
        .login
        .clone()
        .map(|login| User::new(login, &state.access));
    user.iter()
        .try_for_each(|user| authorize_schema_change(user, change, state))?;
    ids.marking.check_progress(change)?;
    let mut delta = checked_delta(change, author, ids)?;
    if let Some((initial, number)) = batch
        && !injected_bug!(state.local.bugs, ReuseIdInBatch)
    {
        check_batch_step(initial, number, &delta)?;
    }
    let replication = defer_replication(change, &mut delta, state, state_id)?;
    let captured = captured_table(change, &state.schema, &delta.schema);
    let fenced = fenced_table(change, &delta, state);
    let (restores, at) = (restore_rows(change, &delta, ids), write_time(state_id));
    let rebuilds = Rebuilds::of((change, author), &delta, (state, ids.marking), at)?;
    let mut proposal = schema_change(delta, user.as_ref(), state, state_id, spaces, limits)?;
    if let Proposal::Change(draft) = &mut proposal {
        draft.rows.add(build_failure_rows(change, state, at));
        if !draft.outcome.is_partial {
            draft.rows.add(restores.and(rebuilds.rows));
            // The statement that ends a restore or a copy creates no table, so it has taken none of the spaces.
            if !replace_spaces(draft, rebuilds.emptied, state, state_id, spaces) {
                return Ok((Proposal::NeedsSpace, None));
            }
        }
    } else if matches!(proposal, Proposal::Nothing(_)) && !restores.is_empty() {
        proposal = Proposal::Change(Draft {
            rows: restores,
            ..Draft::default()
        });
    }
    let mut proposal = truncate_given_id(replication.add_to(proposal), change, state, state_id)?;
    if let Proposal::Change(Draft { outcome, .. }) | Proposal::Nothing(outcome) = &mut proposal
        && !outcome.is_partial
    {
        outcome.fenced.extend(fenced);
    }
    Ok((proposal, captured))
}

/// The rows for the restores that a statement begins, advances or ends.
fn restore_rows(change: &cql_schema::Change, delta: &Delta, ids: &Ids<'_>) -> Change<Group0> {
    let (state, marking, at) = (ids.state, ids.marking, write_time(ids.state_id));
    if delta.is_empty() {
        return marking.progress_rows(change, at);
    }
    let mut rows = Change::new();
    for diff in &delta.tables {
        let [before, after] = [diff.before(), diff.after()].map(|table| table.map(Arc::as_ref));
        rows.add(marking.rows(before, after, at));
        if let Some((before, after)) = before.zip(after)
            && marking.ends_restore(before, after)
        {
            rows.add(restored_table_rows(state, after, at));
        }
    }
    rows
}

/// Lets a command fence off the writes that were planned without it, to these tables and to those whose standby state it sets.
pub(super) fn fence_capture(
    proposal: Proposal,
    tables: Vec<TableId>,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<Proposal, Group0Error> {
    let mut draft = match proposal {
        Proposal::Change(Draft { ref outcome, .. }) | Proposal::Nothing(ref outcome)
            if tables.is_empty() && outcome.fenced.is_empty() =>
        {
            return Ok(proposal);
        }
        Proposal::Change(draft) if !draft.outcome.is_partial => draft,
        Proposal::Nothing(outcome) => Draft {
            outcome,
            ..Draft::default()
        },
        Proposal::Change(_) | Proposal::NeedsSpace => return Ok(proposal),
    };
    draft.rows.add(capture_fence_rows(state, state_id)?);
    // Nodes that miss the change must be too few to acknowledge a write. A promotion does not wait for them.
    let fenced = draft.outcome.fenced.iter();
    let read_only = fenced.filter(|table| {
        !table.is_strongly_consistent && table.standby().is_some_and(Standby::refuses_others)
    });
    let read_only = read_only.map(|table| table.id);
    draft.outcome.captured = tables.into_iter().chain(read_only).collect();
    Ok(Proposal::Change(draft))
}

/// The outcome names the command, which is the token of a claim and the ID of a run.
fn backup_draft(
    change: &BackupChange,
    now: WriteTime,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<Draft, Group0Error> {
    Ok(Draft {
        rows: backup_rows(change, now, state, state_id)?,
        outcome: ChangeOutcome {
            pending: Some(state_id),
            ..ChangeOutcome::default()
        },
        ..Draft::default()
    })
}

fn loss_draft(
    all: &[node_topology::ReplicaLoss],
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
) -> Draft {
    tablet_draft(state, state_id, frame_max, |rows| rows.add_losses(all))
}

fn recovery_draft(
    all: &[TabletRecovery],
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
) -> Draft {
    tablet_draft(state, state_id, frame_max, |rows| {
        all.iter().for_each(|one| rows.add_recovery(one));
    })
}

fn migration_draft(
    step: &MigrationStep,
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
) -> Result<Draft, Group0Error> {
    let (budget, is_partial) = match step {
        MigrationStep::BeginUpgrade | MigrationStep::Copy => (Budget::Unbounded, false),
        MigrationStep::Write(..) => (Budget::Superuser, false),
        // These end with a request that finds nothing left to do.
        MigrationStep::Truncate(_) | MigrationStep::Import { .. } => (Budget::Superuser, true),
    };
    let at = write_time(state_id);
    Ok(Draft {
        rows: with_role_ids(migration::rows(step, state, frame_max, at)?, state, at)?,
        outcome: ChangeOutcome {
            is_partial,
            ..ChangeOutcome::default()
        },
        budget,
        ..Draft::default()
    })
}

fn founding_draft(
    versions: &Versions,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<Draft, Group0Error> {
    let at = write_time(state_id);
    Ok(Draft {
        rows: topology_rows(state, versions, at)?
            .and(migration::founding_rows(state, versions, at)),
        ..Draft::default()
    })
}

fn view_build_draft(
    view: TableId,
    built: &BuiltTokens,
    state: &ClusterState,
    state_id: Uuid,
) -> Draft {
    let report = |build: ViewBuild| build.report(state.local.host_id, built, write_time(state_id));
    Draft {
        rows: state.view_build(view).map(report).unwrap_or_default(),
        ..Draft::default()
    }
}

/// Replaces the spaces of a table and its views with the first of `spaces`.
fn truncation(
    (base, statement): (TableId, Option<&TruncateStatement>),
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
) -> Result<Proposal, Group0Error> {
    if let Some(statement) = statement {
        check_name(base, &statement.name, state)?;
        check_truncation(base, statement.follower, state)?;
    }
    if state
        .schema
        .table_by_id(base)
        .is_some_and(|table| table.is_cdc_log())
    {
        return Err(SchemaError::invalid("A CDC log is only truncated with its base table").into());
    }
    let mut draft = Draft::default();
    if !replace_spaces(&mut draft, with_views(state, base), state, state_id, spaces) {
        return Ok(Proposal::NeedsSpace);
    }
    draft.rows.add(requests::truncation(state, base, state_id)?);
    Ok(Proposal::Change(draft))
}

/// Lets a command truncate tables. Returns false if the spaces are too few.
fn replace_spaces(
    draft: &mut Draft,
    tables: impl IntoIterator<Item = TableId>,
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
) -> bool {
    let mut spaces = spaces.iter();
    for table in tables {
        let truncated = discard_spaces(state, table);
        // Otherwise other nodes keep all of it.
        let live = (!truncated.dead.is_empty()).then(|| spaces.next().copied());
        if live == Some(None) {
            return false;
        }
        draft.rows.add(truncation_rows(
            table,
            state_id,
            state.created_with_id(table),
        ));
        draft.spaces.push(SpaceChange {
            live: live.flatten(),
            ..truncated
        });
    }
    true
}

/// What a change would do to the schema. New objects get arbitrary ids.
///
/// # Errors
/// The change is invalid.
pub fn preview_schema_change(
    change: &cql_schema::Change,
    state: &ClusterState,
) -> Result<Delta, Group0Error> {
    let mut ids = Ids {
        state,
        requested_at: WriteTime(0),
        state_id: state.schema.version(),
        rng: &mut SeededRng::new(0),
        supports_table_options: false,
        follower: None,
        marking: Marking::none(state),
    };
    Ok(apply(change, &state.schema, &mut ids)?)
}

/// What a change does to the schema, unless a guardrail or an older node is against it.
fn checked_delta(
    change: &cql_schema::Change,
    author: &Author,
    ids: &mut Ids<'_>,
) -> Result<Delta, Group0Error> {
    let state = ids.state;
    ids.supports_table_options = author.supports_table_options;
    ids.follower = author.follower;
    let mut delta = apply(&inject_stale_view(change, state), &state.schema, ids)?;
    let mut warnings = std::mem::take(&mut delta.warnings);
    GuardrailCheck {
        guardrails: &author.guardrails,
        counters: &author.counters,
        warnings: &mut warnings,
    }
    .schema_change(change, &delta)?;
    delta.warnings = warnings;
    check_features(&delta, state)?;
    check_renames(&delta, state)?;
    check_standbys(change, author.follower, &delta, state)?;
    Ok(delta)
}

/// Lets a table that is created `WITH ID` begin with a truncation: hints, batches and replicas may still have rows of a
/// dropped table with that id.
fn truncate_given_id(
    mut proposal: Proposal,
    change: &cql_schema::Change,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<Proposal, Group0Error> {
    if change.names_table_id()
        && let Proposal::Change(Draft { rows, spaces, .. }) = &mut proposal
    {
        // An older node would not note the truncation, and truncate the table at its next snapshot.
        require(ClusterFeature::TableIncarnations, state)?;
        for SpaceChange { table, .. } in spaces {
            rows.add(truncation_rows(
                *table,
                state_id,
                Some(write_time(state_id)),
            ));
        }
    }
    Ok(proposal)
}

fn access_change(
    change: &AccessChange,
    login: Option<&Login>,
    state: &ClusterState,
    at: WriteTime,
    frame_max: usize,
) -> Result<Proposal, Group0Error> {
    /// What the removal of a grant takes of a frame at most, and how many a command has, so that applying it is brief.
    const REMOVAL_BYTES: usize = 4 << 10;
    const REMOVALS_MAX: usize = 500;
    // An older node would drop a table and leave its grants to the next one of that name.
    require(ClusterFeature::Roles, state)?;
    check_not_copying(state)?;
    let user = login.map(|login| User::new(login.clone(), &state.access));
    let AccessRows {
        rows,
        warnings,
        is_partial,
    } = change.rows(
        user.as_ref(),
        &state.access,
        &state.schema,
        &state.topology.data_centers(),
        frame_max.div_ceil(REMOVAL_BYTES).min(REMOVALS_MAX),
        at,
    )?;
    let outcome = ChangeOutcome {
        warnings,
        is_partial,
        is_noop: rows.is_empty(),
        ..ChangeOutcome::default()
    };
    if rows.is_empty() {
        return Ok(Proposal::Nothing(outcome));
    }
    let budget = if change.is_removal() {
        Budget::Unbounded
    } else if user.as_ref().is_none_or(User::is_superuser) {
        Budget::Superuser
    } else {
        Budget::Access
    };
    Ok(Proposal::Change(Draft {
        rows: with_role_ids(rows, state, at)?,
        outcome,
        schema: Some(state.schema.clone()),
        budget,
        ..Draft::default()
    }))
}

fn schema_change(
    mut delta: Delta,
    user: Option<&User>,
    state: &ClusterState,
    state_id: Uuid,
    spaces: &[Space],
    limits: &PlacementLimits<'_>,
) -> Result<Proposal, Group0Error> {
    let outcome = ChangeOutcome {
        done: delta.done.clone(),
        schema: Some(delta.schema.clone()),
        warnings: delta.warnings.clone(),
        ..ChangeOutcome::default()
    };
    if delta.is_empty() {
        return Ok(Proposal::Nothing(outcome));
    }
    check_replication_change(state, &delta.keyspaces)?;
    let at = write_time(state_id);
    let is_stale = inject_stale_dependents(&mut delta, state);
    let mut draft = Draft {
        rows: rows_of_delta(&delta, at).and(rename_rows(&delta, state, at)?),
        schema: (!is_stale).then(|| delta.schema.clone()),
        budget: Budget::Schema,
        outcome,
        ..Draft::default()
    };
    if !injected_bug!(state.local.bugs, LeaveGrantsAtFormerName) {
        let grants = permission_rows_for_schema_change(&delta, user, &state.access, at);
        draft.rows.add(grants);
    }
    let mut spaces = spaces.iter();
    for diff in &delta.tables {
        match diff {
            // Each node gives a log its spaces, and takes them away, when it applies the command.
            Diff::Created(log) if log.is_cdc_log() => {
                draft.rows.add(new_log_rows(state, log, state_id)?);
            }
            Diff::Dropped(log) | Diff::Updated { after: log, .. } if log.is_cdc_log() => {}
            Diff::Created(table) => {
                let Some(keyspace) = delta.schema.keyspace(&table.keyspace) else {
                    unreachable!("table {} was created in no keyspace", table.name)
                };
                let tablets = tablets_for_new_table(
                    state,
                    keyspace,
                    table,
                    limits,
                    &mut draft.outcome.warnings,
                )?;
                let mut replicas = tablets.tablets().iter().flat_map(|one| &one.replicas);
                let live = if replicas.any(|replica| replica.host == state.local.host_id) {
                    let Some(space) = spaces.next() else {
                        return Ok(Proposal::NeedsSpace);
                    };
                    Some(*space)
                } else {
                    None
                };
                draft.rows.add(tablet_rows(table, &tablets, at));
                if table.is_strongly_consistent {
                    draft.rows.add(new_table_rows(table.id, &tablets, state_id));
                }
                draft.spaces.push(SpaceChange {
                    table: table.id,
                    live,
                    dead: Vec::new(),
                });
            }
            Diff::Dropped(table) => {
                draft.rows.add(dropped_table_rows(state, table, at));
                draft.spaces.push(discard_spaces(state, table.id));
            }
            Diff::Updated { before, after } => {
                let (rows, is_partial) =
                    mode_change_rows(state, (&**before, &**after), FORGOTTEN_REPAIRS_MAX, at);
                if is_partial {
                    return Ok(Proposal::Change(partial_draft(rows)));
                }
                draft.rows.add(rows);
                if before.options.tablets != after.options.tablets {
                    let warning = tablet_count_warning(&state.topology, after);
                    draft.outcome.warnings.extend(warning);
                }
            }
        }
    }
    Ok(Proposal::Change(draft))
}

/// Records why a unique index is dropped by its build, until the table gets another one.
fn build_failure_rows(
    change: &cql_schema::Change,
    state: &ClusterState,
    at: WriteTime,
) -> Change<Group0> {
    let key = |keyspace: &str, table: &str| system::messina_indexes::Key {
        keyspace_name: keyspace.to_owned(),
        table_name: table.to_owned(),
    };
    if let cql_schema::Change::DropIndex(drop) = change
        && let Some(build) = &drop.failed_build
        && let Some((table, _)) = state
            .schema
            .keyspace(&drop.keyspace)
            .and_then(|keyspace| keyspace.index(&drop.name))
    {
        system::messina_indexes::set_build_failure(
            &key(&drop.keyspace, &table.name),
            &build.reason,
            at,
        )
    } else if let cql_schema::Change::CreateIndex(create) = change
        && !create.unique.is_empty()
    {
        system::messina_indexes::clear_build_failure(&key(&create.keyspace, &create.table), at)
    } else {
        Change::new()
    }
}

/// A command that only prepares a change, which must then be requested again.
fn partial_draft(rows: Change<Group0>) -> Draft {
    Draft {
        rows,
        outcome: ChangeOutcome {
            is_partial: true,
            ..ChangeOutcome::default()
        },
        ..Draft::default()
    }
}

/// Discards all spaces that a table has at this moment.
fn discard_spaces(state: &ClusterState, table: TableId) -> SpaceChange {
    SpaceChange {
        table,
        live: None,
        dead: spaces_of(state, table),
    }
}

/// Records a truncation, for a node that installs a snapshot instead of the command, and for writes that come late or again.
fn truncation_rows(
    table: TableId,
    state_id: Uuid,
    created_with_id: Option<WriteTime>,
) -> Change<Group0> {
    let (key, at) = (
        system::tablets::Key { table_id: table.0 },
        write_time(state_id),
    );
    let id = created_with_id.map_or(state_id, |created| truncation_id(at, created));
    system::tablets::set_truncated_by(&key, id, at)
}

/// Rejects a schema that some node of an older version could not load, or would ignore.
///
/// One thing: the table of the features and their uses.
fn check_features(delta: &Delta, state: &ClusterState) -> Result<(), Group0Error> {
    let tables = || delta.tables.iter().filter_map(Diff::after);
    let keyspaces = || delta.keyspaces.iter().filter_map(Diff::after);
    let columns = tables()
        .flat_map(|table| table.columns())
        .map(|column| &column.ty);
    let fields = delta
        .types
        .iter()
        .filter_map(Diff::after)
        .flat_map(|def| &def.fields)
        .map(|(_, ty)| ty);
    for (feature, is_used) in [
        (
            ClusterFeature::ChangeDataCapture,
            tables().any(|table| table.is_cdc_log()),
        ),
        (
            ClusterFeature::AddedFields,
            delta
                .types
                .iter()
                .filter_map(Diff::after)
                .any(|def| def.added > 0),
        ),
        (
            ClusterFeature::IndexesAndViews,
            tables().any(|table| {
                table.has_masks() || table.view.is_some() || !table.indexes().is_empty()
            }),
        ),
        (
            ClusterFeature::Transactions,
            tables().any(|table| table.is_strongly_consistent && table.view.is_some()),
        ),
        (
            ClusterFeature::VectorSearch,
            tables()
                .flat_map(|table| table.indexes())
                .any(|index| index.vector().is_some()),
        ),
        (
            ClusterFeature::ExtendedTransactions,
            tables()
                .flat_map(|table| table.indexes())
                .any(|index| index.is_unique() && index.options.contains_key("case_sensitive")),
        ),
        (ClusterFeature::UserFunctions, !delta.functions.is_empty()),
        (ClusterFeature::TabletMigration, delta.uses_tablet_options()),
        (
            ClusterFeature::LargeTabletMaps,
            tables().any(|table| table.options.tablets.has_large_count()),
        ),
        (
            ClusterFeature::Repair,
            tables().any(|table| {
                !matches!(
                    table.options.tombstone_gc.mode,
                    TombstoneGcMode::TimeoutAndRepair | TombstoneGcMode::Timeout
                )
            }),
        ),
        (
            ClusterFeature::StronglyConsistentTables,
            keyspaces().any(|keyspace| keyspace.is_strongly_consistent),
        ),
        (
            ClusterFeature::LeaderDataCenter,
            keyspaces().any(|keyspace| keyspace.leader_data_center.is_some()),
        ),
        (
            ClusterFeature::Transactions,
            tables().any(|table| table.options.transactional_mode.is_on())
                || keyspaces().any(|keyspace| {
                    keyspace.leader_data_center.is_some() && !keyspace.is_strongly_consistent
                }),
        ),
        (
            ClusterFeature::TableConversion,
            delta.tables.iter().any(|diff| {
                let modes = diff.before().zip(diff.after()).map(|(before, after)| {
                    before.options.transactional_mode != after.options.transactional_mode
                });
                modes == Some(true) || diff.after().is_some_and(|table| table.is_converting())
            }) && !injected_bug!(state.local.bugs, ConvertBeforeUpgrade),
        ),
        (
            ClusterFeature::Counters,
            tables().any(|table| table.is_counter()),
        ),
        (
            ClusterFeature::CustomTypes,
            columns.chain(fields).any(CqlType::contains_custom),
        ),
        (
            ClusterFeature::LargeDataGuardrails,
            tables().any(|table| table.options.large_data_guardrails_enabled),
        ),
        (
            ClusterFeature::RateLimits,
            tables().any(|table| table.options.rate_limit != RateLimit::default()),
        ),
    ] {
        if is_used {
            require(feature, state)?;
        }
    }
    Ok(())
}
