//! The rows that begin and advance tablet transitions, and that split and merge tablets.
//!
//! What was decided in an older state and no longer applies is skipped, and so is what does not fit in the command.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterState, Merged, RaftGroup, RepairTimes, Tablet, TabletMap, TabletReplica, Transition,
    cdc_generation_rows, standby_loss_rows, topology_key,
};
use node_env::injected_bug;
use node_topology::{
    Action, MergeEnd, ReplicaChange, StageChange, TABLET_BYTES, TabletChange, TabletRecovery,
    TabletStep, abandons_last_copy, can_merge,
};
use system_tables::system::{tablets, topology};
use system_tables::types::{TabletStage, TabletTaskInfo, TabletTransition};
use system_tables::{Change, Group0, Timestamp};

use super::healing::NewHolds;
use super::raft_groups::{
    child_rows, founding_rows, freezing_rows, kept_member_rows, member_rows, merged_rows,
    thawing_rows,
};
use super::repair::time_rows;
use super::tablets::{int, keys, rows_for_each, rows_of_tablets, stored, transition_id};
use crate::command::COMMAND_MAX;
use crate::state_id::write_time;

/// The most bytes that a step of one transition takes in a frame: as entry, as rows, and for the spaces that follow from it.
const TRANSITION_BYTES: usize = 2_048;

/// A floor from a clock that is further ahead, in µs, is ignored: it would become the write time of all conditional updates.
const FLOOR_AHEAD_MAX: i64 = 86_400_000_000;

/// The rows of one command.
pub(crate) struct TabletRows<'s> {
    state: &'s ClusterState,
    state_id: Uuid,
    at: WriteTime,
    bytes_left: usize,
    rows: PendingRows,
    /// The tablets that have changed, by their last tokens before; two changes of one would corrupt it.
    changed: BTreeSet<(TableId, Token)>,
    /// The tables that were split or merged.
    resized: BTreeSet<TableId>,
    /// The last tokens of the tablets that move between shards, by table and reason.
    shard_moves: BTreeMap<(TableId, String), Vec<Token>>,
    /// Whether a range of a vnode keyspace begins to move.
    moves_vnodes: bool,
    /// By how much the version of the topology rises. Each version has one new member ID.
    versions: i64,
    holds: NewHolds,
    /// The tables that go on without some of their acknowledged writes.
    lossy: BTreeSet<TableId>,
    /// The followed tables that must be copied again for that.
    outdated: BTreeSet<TableId>,
}

/// Changes that are merged at the end: merging thousands one by one would take quadratic time.
#[derive(Default)]
struct PendingRows(Vec<Change<Group0>>);

impl PendingRows {
    fn add(&mut self, rows: Change<Group0>) {
        self.0.push(rows);
    }

    fn merge(self) -> Change<Group0> {
        self.0.into_iter().collect()
    }
}

/// The most bytes that the replicas of a tablet take in a frame. As members of a Raft group they take as much again.
fn replica_bytes(tablet: &Tablet) -> usize {
    (tablet.all_replicas().count() * TABLET_BYTES) << u8::from(tablet.raft_group.is_some())
}

impl<'s> TabletRows<'s> {
    pub(crate) fn new(state: &'s ClusterState, state_id: Uuid, frame_max: usize) -> Self {
        Self {
            state,
            state_id,
            at: write_time(state_id),
            bytes_left: (frame_max / 2).min(COMMAND_MAX),
            rows: PendingRows::default(),
            changed: BTreeSet::new(),
            resized: BTreeSet::new(),
            shard_moves: BTreeMap::new(),
            moves_vnodes: false,
            versions: 1,
            holds: NewHolds::default(),
            lossy: BTreeSet::new(),
            outdated: BTreeSet::new(),
        }
    }

    /// All rows, in a new version of the topology; none if nothing applies.
    pub(crate) fn finish(mut self) -> Change<Group0> {
        if self.changed.is_empty() {
            return self.rows.merge();
        }
        self.rows.add(self.holds.rows(self.state, self.at));
        // A plan can have a thousand of these, mostly for a few reasons.
        for ((table, reason), tokens) in &self.shard_moves {
            tracing::info!(
                table = self.name(*table),
                tablets = tokens.len(),
                last_token = tokens.first().map(|token| token.0),
                reason = reason.as_str(),
                "moving tablets between shards"
            );
        }
        if self.moves_vnodes && self.state.topology.session.is_none() {
            self.rows.add(topology::set_session(
                &topology_key(),
                self.state_id,
                self.at,
            ));
        }
        let version = self.state.topology.version + self.versions;
        self.rows
            .add(topology::set_version(&topology_key(), version, self.at));
        self.rows.merge()
    }

    /// The name of a table, for the lines of the log that operators read.
    fn name(&self, table: TableId) -> Option<String> {
        let table = self.state.schema.table_by_id(table);
        table.map(|table| format!("{}.{}", table.keyspace, table.name))
    }

    /// Claims a tablet and bytes of the command for it.
    fn claim(&mut self, table: TableId, tablet: &Tablet, bytes: usize) -> bool {
        let bytes = bytes + replica_bytes(tablet);
        let fits = bytes <= self.bytes_left || self.changed.is_empty();
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        fits && self.changed.insert((table, tablet.last_token))
    }

    /// One tablet of a table may go on without acknowledged writes. That ends all its feed positions, and a standby needs a new copy.
    fn note_loss(&mut self, id: TableId) {
        let (schema, version, at) = (&self.state.schema, self.state_id, self.at);
        let Some(table) = schema.table_by_id(id).filter(|_| self.lossy.insert(id)) else {
            return;
        };
        if table.active_cdc_log().is_some() {
            self.bytes_left = self.bytes_left.saturating_sub(TRANSITION_BYTES);
            self.rows.add(cdc_generation_rows(table, version, at));
        }
        // The positions say what each table of their keyspace has, and who else has written to it.
        let keyspace = schema.keyspace(&table.keyspace);
        let keyspace = keyspace.filter(|_| table.is_standby_positions());
        let others = keyspace.into_iter().flat_map(|one| one.tables.values());
        for table in others.map(|one| &**one).chain([schema.base_of(table)]) {
            if table.is_followed() && self.outdated.insert(table.id) {
                self.bytes_left = self.bytes_left.saturating_sub(TRANSITION_BYTES);
                self.rows.add(standby_loss_rows(table, version, at));
            }
        }
    }

    pub(crate) fn add_action(
        &mut self,
        Action {
            table,
            change,
            reason,
        }: &Action,
    ) {
        let Some(map) = self.state.tablets.get(*table) else {
            return;
        };
        match change {
            TabletChange::Transition(change) => self.begin(*table, map, change, reason),
            TabletChange::Reassign(change) => self.reassign(*table, map, change, reason),
            TabletChange::Split(_) | TabletChange::Merge(_) if !self.resized.insert(*table) => {}
            TabletChange::Split(tokens) => self.split(*table, map, tokens, reason),
            TabletChange::Merge(tokens) => self.merge(*table, map, tokens, reason),
        }
    }

    /// The tablet, if it is as the change expects and the new nodes may still get it.
    fn expected<'m>(&self, map: &'m TabletMap, change: &ReplicaChange) -> Option<&'m Tablet> {
        let nodes = &self.state.topology.nodes;
        let may_have = |new: &TabletReplica| {
            change.from.iter().any(|old| old.host == new.host)
                || nodes
                    .get(&new.host)
                    .is_some_and(|node| node.accepts_tablets())
                    && !self.state.topology.is_out(new.host)
        };
        map.tablet(change.last_token).filter(|tablet| {
            tablet.last_token == change.last_token
                && tablet.transition.is_none()
                && tablet.replicas == change.from
                && change.to.iter().all(may_have)
        })
    }

    fn begin(&mut self, table: TableId, map: &TabletMap, change: &ReplicaChange, reason: &str) {
        let Some(tablet) = self
            .expected(map, change)
            .filter(|tablet| self.claim(table, tablet, TRANSITION_BYTES))
        else {
            return;
        };
        let only_in = |these: &[TabletReplica], others: &[TabletReplica]| {
            Vec::from_iter(
                these
                    .iter()
                    .filter(|one| !others.contains(one))
                    .map(|one| one.host),
            )
        };
        let (leaving, pending) = (
            only_in(&change.from, &change.to),
            only_in(&change.to, &change.from),
        );
        assert!(
            leaving.len() <= 1 && pending.len() <= 1 && leaving != pending && !change.to.is_empty(),
            "a transition must add or drop one replica, or both: {change:?}"
        );
        let kind = match (leaving.first(), pending.first()) {
            (Some(source), Some(_)) if tablet.bypasses(*source, &self.state.topology) => {
                TabletTransition::RebuildV2
            }
            (Some(source), Some(_)) if !self.state.topology.is_excluded(*source) => {
                TabletTransition::Migration
            }
            _ => TabletTransition::Rebuild,
        };
        self.moves_vnodes |= self.state.uses_vnodes(table);
        tracing::debug!(%table, last_token = tablet.last_token.0, ?leaving, ?pending, reason, "beginning a tablet transition");
        let transition = Transition {
            stage: TabletStage::AllowWriteBothReadOld,
            new_replicas: change.to.clone(),
            kind,
            id: transition_id(self.state_id, table, tablet.last_token),
            version: 0,
            started: self.at,
            reason: reason.into(),
        };
        let (key, row) = keys(table, tablet.last_token);
        self.rows.add(tablets::set_new_replicas(
            &key,
            &row,
            &stored(&change.to),
            self.at,
        ));
        self.rows
            .add(tablets::set_transition(&key, &row, kind, self.at));
        if let Some((group, pending)) = tablet.raft_group.as_ref().zip(pending.first()) {
            let mut members = group.members.clone();
            let reused = leaving
                .first()
                .filter(|_| injected_bug!(self.state.local.bugs, ReuseMemberId));
            let reused = reused.and_then(|leaving| members.remove(leaving));
            members.insert(
                *pending,
                reused.unwrap_or(RaftGroup::new_member(self.state.topology.version + 1)),
            );
            self.rows
                .add(member_rows(table, tablet.last_token, &members, self.at));
        }
        self.set_stage(table, tablet.last_token, transition);
    }

    fn set_stage(&mut self, table: TableId, last_token: Token, transition: Transition) {
        let ((key, row), at) = (keys(table, last_token), self.at);
        let task = TabletTaskInfo {
            request_type: Some(transition.reason.to_string()),
            tablet_task_id: Some(transition.id),
            request_time: Some(Timestamp::from(transition.started)),
            sched_nr: Some(self.state.topology.version + 1),
            sched_time: Some(Timestamp::from(at)),
            repair_hosts_filter: None,
            repair_dcs_filter: None,
        };
        let session = match transition.session() {
            Some(session) => tablets::set_session(&key, &row, session, at),
            None => tablets::clear_session(&key, &row, at),
        };
        let rows = tablets::set_stage(&key, &row, transition.stage, at).and(session);
        self.rows
            .add(rows.and(tablets::set_migration_task_info(&key, &row, &task, at)));
    }

    fn reassign(&mut self, table: TableId, map: &TabletMap, change: &ReplicaChange, reason: &str) {
        let Some(tablet) = self
            .expected(map, change)
            .filter(|tablet| self.claim(table, tablet, TRANSITION_BYTES))
        else {
            return;
        };
        let hosts = |replicas: &[TabletReplica]| {
            BTreeSet::from_iter(replicas.iter().map(|replica| replica.host))
        };
        if hosts(&change.from) == hosts(&change.to) {
            let moved = self.shard_moves.entry((table, reason.to_owned()));
            moved.or_default().push(tablet.last_token);
        } else {
            let is_lost = change
                .from
                .iter()
                .all(|old| self.state.topology.is_excluded(old.host));
            assert!(
                is_lost,
                "a tablet would change nodes without its data: {change:?}"
            );
            self.note_loss(table);
            let first = map.first_token(tablet.last_token).0;
            tracing::error!(
                table = self.name(table),
                first_token = first,
                last_token = tablet.last_token.0,
                reason,
                "a tablet has lost its last replica, and begins again empty"
            );
            if tablet.raft_group.is_some() {
                self.rows.add(founding_rows(
                    table,
                    map,
                    tablet.last_token,
                    &change.to,
                    self.state_id,
                ));
            }
        }
        tracing::debug!(%table, last_token = tablet.last_token.0, reason, "reassigning a tablet");
        let (key, row) = keys(table, tablet.last_token);
        self.rows.add(tablets::set_replicas(
            &key,
            &row,
            &stored(&change.to),
            self.at,
        ));
    }

    fn split(&mut self, table: TableId, map: &TabletMap, tokens: &[Token], reason: &str) {
        let (mut new, mut claimed) = (Vec::<Tablet>::new(), None);
        for token in BTreeSet::from_iter(tokens.iter().copied()) {
            let Some(tablet) = map
                .tablet(token)
                .filter(|one| one.last_token != token && one.merge().is_none())
                .filter(|one| {
                    one.transition.is_none()
                        || injected_bug!(self.state.local.bugs, SplitInTransition)
                })
                .filter(|one| {
                    !one.has_lost_majority(&self.state.topology)
                        || injected_bug!(self.state.local.bugs, RecoverChildOnAnySurvivor)
                })
            else {
                continue;
            };
            let bytes = TABLET_BYTES + replica_bytes(tablet);
            if claimed == Some(tablet.last_token) && bytes <= self.bytes_left {
                self.bytes_left -= bytes;
            } else if !self.claim(table, tablet, TABLET_BYTES) {
                continue;
            }
            claimed = Some(tablet.last_token);
            new.push(Tablet {
                last_token: token,
                ..tablet.clone()
            });
        }
        if !new.is_empty() {
            tracing::info!(
                table = self.name(table),
                tablets = new.len(),
                reason,
                "splitting tablets"
            );
            let key = tablets::Key { table_id: table.0 };
            self.rows.add(rows_of_tablets(&key, &new, self.at));
            self.rows.add(rows_for_each(&new, &|tablet| {
                child_rows(table, tablet, self.state_id)
            }));
            self.rows.add(rows_for_each(&new, &|tablet| {
                time_rows(
                    table,
                    tablet.last_token,
                    RepairTimes::default(),
                    map.repair_times(tablet.last_token),
                    self.at,
                )
            }));
            self.rows.add(tablets::set_tablet_count(
                &key,
                int(map.tablets().len() + new.len()),
                self.at,
            ));
        }
    }

    fn merge(&mut self, table: TableId, map: &TabletMap, tokens: &[Token], reason: &str) {
        let (mut count, mut claimed) = (0, None);
        // The tablets that grow, with the earliest times of their parts.
        let mut merged = BTreeMap::new();
        // The last tokens of each run of neighbours that have Raft groups.
        let mut frozen = Vec::<Vec<Token>>::new();
        // A merge of Raft groups must later fit into one command, so its parts claim more now.
        let bytes = usize::from(map.is_strongly_consistent()) * TRANSITION_BYTES;
        for token in BTreeSet::from_iter(tokens.iter().copied()) {
            let mut above = map.overlapping(token, Token::MAX);
            let Some((this, next)) = above.next().zip(above.next()) else {
                continue;
            };
            let replicas = |tablet: &Tablet| BTreeSet::from_iter(tablet.replicas.iter().copied());
            if this.last_token != token
                || this.merge().or(next.merge()).is_some()
                || !can_merge(self.state, table, this)
                || !can_merge(self.state, table, next)
                || this.transition.is_some()
                || next.transition.is_some()
                || replicas(this) != replicas(next)
                || claimed != Some(token) && !self.claim(table, this, bytes)
                || !self.claim(table, next, bytes)
            {
                continue;
            }
            if this.raft_group.is_some() {
                match frozen.last_mut().filter(|_| claimed == Some(token)) {
                    Some(parts) => parts.push(next.last_token),
                    None => frozen.push(vec![token, next.last_token]),
                }
                claimed = Some(next.last_token);
                continue;
            }
            (count, claimed) = (count + 1, Some(next.last_token));
            let times = merged
                .remove(&token)
                .unwrap_or_else(|| map.repair_times(token));
            merged.insert(
                next.last_token,
                map.repair_times(next.last_token).earliest(times),
            );
            let (key, row) = keys(table, token);
            self.rows.add(tablets::delete_row(&key, &row, self.at));
        }
        for parts in frozen {
            tracing::info!(
                table = self.name(table),
                tablets = parts.len(),
                reason,
                "freezing strongly consistent tablets for a merge"
            );
            self.rows.add(freezing_rows(table, &parts, self.state_id));
        }
        for (token, times) in merged {
            self.rows.add(time_rows(
                table,
                token,
                map.repair_times(token),
                times,
                self.at,
            ));
        }
        if count > 0 {
            tracing::info!(
                table = self.name(table),
                tablets = count,
                reason,
                "merging tablets"
            );
            let key = tablets::Key { table_id: table.0 };
            self.rows.add(tablets::set_tablet_count(
                &key,
                int(map.tablets().len() - count),
                self.at,
            ));
        }
    }

    /// Completes the merges of strongly consistent tablets that still can be, and thaws the tablets of the others.
    pub(crate) fn add_merge_ends(&mut self, ends: &[MergeEnd]) {
        let (state, at) = (self.state, self.at);
        let mut counts = BTreeMap::new();
        for MergeEnd { merge, last_time } in ends {
            let table = merge.table;
            let (Some(map), Some((kept, others))) =
                (state.tablets.get(table), merge.tablets.split_last())
            else {
                continue;
            };
            let Some(last_time) = last_time.filter(|_| merge.can_complete(state)) else {
                for last in merge.tablets.iter().map(|tablet| tablet.last_token) {
                    let frozen = map.tablet(last).filter(|one| one.merge() == Some(merge.id));
                    if let Some(tablet) = frozen.filter(|one| self.claim(table, one, TABLET_BYTES))
                    {
                        self.rows.add(thawing_rows(table, tablet.last_token, at));
                    }
                }
                continue;
            };
            if !self.claim(table, kept, TRANSITION_BYTES + others.len() * TABLET_BYTES) {
                continue;
            }
            let (last, old) = (kept.last_token, map.repair_times(kept.last_token));
            let mut times = old;
            for other in others {
                times = times.earliest(map.repair_times(other.last_token));
                let (key, row) = keys(table, other.last_token);
                self.rows.add(tablets::delete_row(&key, &row, at));
            }
            self.rows.add(time_rows(table, last, old, times, at));
            // New member IDs, so that no node takes a log of the parts for one of the merged tablet.
            let merged = Merged {
                first_member: RaftGroup::new_member(state.topology.version + 1),
                last_time,
            };
            self.versions = self.versions.max(i64::from(int(kept.replicas.len())));
            self.rows.add(merged_rows(
                table,
                (merge.first, kept),
                merged,
                self.state_id,
            ));
            *counts.entry(table).or_insert(map.tablets().len()) -= others.len();
        }
        for (table, count) in counts {
            tracing::info!(
                table = self.name(table),
                tablets = count,
                "merged strongly consistent tablets"
            );
            let key = tablets::Key { table_id: table.0 };
            self.rows
                .add(tablets::set_tablet_count(&key, int(count), at));
        }
    }

    pub(crate) fn add_step(&mut self, step: &TabletStep) {
        let mut floors = BTreeMap::new();
        for change in &step.changes {
            if self.advance(change) {
                let floor = change
                    .ballot_floor
                    .filter(|floor| floor.0 <= self.at.0.saturating_add(FLOOR_AHEAD_MAX));
                let known = floors.entry(change.table).or_insert(None);
                *known = floor.max(*known);
            }
        }
        for (table, floor) in floors {
            let known = self.state.tablets.get(table).map(TabletMap::ballot_floor);
            if let Some(floor) = floor.filter(|floor| Some(*floor) > known) {
                self.rows.add(tablets::set_ballot_floor(
                    &tablets::Key { table_id: table.0 },
                    floor.0,
                    self.at,
                ));
            }
        }
        if step.fence_version > self.state.topology.fence_version {
            self.rows.add(topology::set_fence_version(
                &topology_key(),
                step.fence_version,
                self.at,
            ));
        }
    }

    /// Returns whether the change applies.
    fn advance(&mut self, change: &StageChange) -> bool {
        let StageChange {
            table, last_token, ..
        } = *change;
        let tablet = self
            .state
            .tablets
            .get(table)
            .and_then(|map| map.tablet(last_token));
        let Some((tablet, transition)) =
            tablet.and_then(|tablet| Some((tablet, tablet.transition.as_deref()?)))
        else {
            return false;
        };
        // A node may have been excluded since the step was decided.
        let is_unsafe = abandons_last_copy(tablet, change.to, &self.state.topology)
            && !injected_bug!(self.state.local.bugs, IgnoreExcludedReplicas);
        if (transition.id, transition.stage) != (change.transition, change.from)
            || is_unsafe
            || !self.claim(table, tablet, TRANSITION_BYTES)
        {
            return false;
        }
        self.holds
            .add(self.state, (table, tablet), change.to, self.at);
        // Until this stage, no quorum of such a tablet could be read.
        let lost = tablet
            .replicas
            .iter()
            .filter(|one| self.state.topology.is_excluded(one.host));
        if change.to == Some(TabletStage::WriteBothReadNew)
            && 2 * lost.count() > tablet.replicas.len()
        {
            self.note_loss(table);
        }
        if let Some(stage) = change.to {
            let mut next = Transition {
                stage,
                ..transition.clone()
            };
            if let Some(failure) = &change.failure {
                tracing::warn!(%table, last_token = last_token.0, failure, "rolling back a tablet transition");
                next.reason = format!("rolled back: {failure}").into();
            } else if transition.is_rolling_back() && !next.is_rolling_back() {
                next.reason = "its new replica has the last copy".into();
            }
            self.set_stage(table, last_token, next);
            return true;
        }
        let replicas = if transition.is_rolling_back() {
            &tablet.replicas
        } else {
            &transition.new_replicas
        };
        self.settle(table, tablet, replicas);
        true
    }

    /// Takes replicas that may have lost Raft state from their tablets, and retires their member ids.
    pub(crate) fn add_losses(&mut self, losses: &[node_topology::ReplicaLoss]) {
        for loss in losses {
            let (table, tablet, at) = (loss.table, &loss.tablet, self.at);
            let map = self.state.tablets.get(table);
            if map.and_then(|map| map.tablet(tablet.last_token)) != Some(tablet)
                || !self.claim(table, tablet, TRANSITION_BYTES)
            {
                continue;
            }
            assert!(!loss.replicas.is_empty(), "{loss:?} leaves no replica");
            if !loss.is_lossless {
                self.note_loss(table);
            }
            let (key, row) = keys(table, tablet.last_token);
            if let Some(new) = &loss.new_replicas {
                let kept = [&loss.replicas[..], new].concat();
                let rows = tablets::set_replicas(&key, &row, &stored(&loss.replicas), at)
                    .and(tablets::set_new_replicas(&key, &row, &stored(new), at));
                self.rows
                    .add(rows.and(kept_member_rows(table, tablet, &kept, at)));
            } else {
                self.rows.add(tablets::clear_session(&key, &row, at));
                self.settle(table, tablet, &loss.replicas);
            }
        }
    }

    /// Leaves a tablet with these replicas, and without a transition.
    fn settle(&mut self, table: TableId, tablet: &Tablet, replicas: &[TabletReplica]) {
        let ((key, row), at) = (keys(table, tablet.last_token), self.at);
        let mut rows = tablets::clear_stage(&key, &row, at);
        rows.add(tablets::clear_new_replicas(&key, &row, at));
        rows.add(tablets::clear_transition(&key, &row, at));
        rows.add(tablets::clear_migration_task_info(&key, &row, at));
        if tablet.replicas != replicas {
            rows.add(tablets::set_replicas(&key, &row, &stored(replicas), at));
        }
        self.rows
            .add(rows.and(kept_member_rows(table, tablet, replicas, at)));
    }

    /// Leaves a tablet that has lost its majority with one replica, which then goes on alone.
    pub(crate) fn add_recovery(&mut self, recovery: &TabletRecovery) {
        let table = recovery.table;
        let Some((tablet, survivor)) = recovery
            .check(self.state)
            .filter(|(tablet, _)| self.claim(table, tablet, TRANSITION_BYTES))
        else {
            return;
        };
        let (key, row) = keys(table, tablet.last_token);
        self.rows.add(tablets::clear_session(&key, &row, self.at));
        self.settle(table, tablet, &[survivor]);
        self.note_loss(table);
    }
}
