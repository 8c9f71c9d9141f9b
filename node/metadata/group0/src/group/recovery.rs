//! The steps of a recovery on a running node. Each begins with no frame and no message pending, so nothing of the old group is
//! sent under the id of the new one.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{HostId, Uuid, WriteTime};
use node_auth::AccessVersion;
use node_cluster::ClusterState;
use node_cluster::backups::recovery_rows;
use node_env::{ColdCollect as _, injected_bug};
use node_local::LocalFrame;
use node_raft::{GroupId, GroupState, MemberId, Members};
use node_topology::{JoinRejection, NodeOperation, TopologyStep, member_id};
use system_tables::{Change, system};

use super::Group0;
use crate::changes::PendingChanges;
use crate::command::{Command, Format};
use crate::error::{ApplyError, FatalError};
use crate::event::Effect;
use crate::raft_group::NO_GROUP;
use crate::recovery::error::{RecoveryError, failed};
use crate::recovery::markers::{
    FORMER_GROUPS_MAX, Id, Markers, Procedure, Regrouping, UpgradeState, removed_rows,
};
use crate::recovery::message::{MemberReport, RecoveryStep};
use crate::request::{ChangeKind, ChangeOutcome, ChangeRequest};
use crate::rows::join::step_rows;
use crate::rows::markers::{group_rows, incomplete_rows};
use crate::rows::operations::{exclusion_rows, operation_rows};
use crate::rows::raft::replaced_group_rows;
use crate::snapshot::sender::SnapshotSender;
use crate::state_id::{state_id, write_time};
use crate::state_machine::Update;
use crate::state_machine::apply::apply;

/// A step that has passed its checks.
#[derive(Debug)]
pub(crate) struct PreparedStep {
    pub(crate) frame: LocalFrame,
    update: Update,
    new_group: Option<(Regrouping, GroupState)>,
}

impl Group0 {
    pub(crate) fn is_suspended(&self) -> bool {
        self.machine.upgrade == UpgradeState::Recovery
    }

    /// As [`Self::is_suspended`], with the frame that is on its way.
    pub(crate) fn is_entering_recovery(&self) -> bool {
        UpgradeState::of(self.machine.frame.system_cache()) == UpgradeState::Recovery
    }

    /// Queues a request of the owner, unless the upgrade state decides it.
    pub(super) fn on_request(&mut self, request: ChangeRequest) -> Result<(), FatalError> {
        let state = self.machine.upgrade;
        let response = match (&request.kind, state) {
            (ChangeKind::StepDown, UpgradeState::Recovery)
            | (ChangeKind::Upgrade(_), UpgradeState::PostRaft) => Ok(ChangeOutcome::default()),
            (_, UpgradeState::Recovery) => Err(state.refusal()),
            (ChangeKind::Upgrade(_), _) if self.snapshot_receiver.is_installing() => {
                Err(UpgradeState::Synchronize.refusal())
            }
            (ChangeKind::Upgrade(next), _) => {
                let at = self.machine.clock.next(self.now.local);
                self.machine.frame.write(next.rows(at))?;
                let update = Update {
                    outcome: Some(ChangeOutcome::default()),
                    ..self.machine.unchanged()
                };
                return self
                    .persist(Some(update), self.machine.applied(), None)
                    .map(drop);
            }
            (
                ChangeKind::Barrier
                | ChangeKind::FoundAtVersion1(_)
                | ChangeKind::Snapshot
                | ChangeKind::StepDown
                | ChangeKind::UpdateNode(_)
                | ChangeKind::BalanceShards,
                _,
            )
            | (_, UpgradeState::PreRaft | UpgradeState::PostRaft) => {
                self.changes.enqueue(request);
                return Ok(());
            }
            (_, UpgradeState::Synchronize) => Err(state.refusal()),
        };
        self.out.push(Effect::Respond(response));
        Ok(())
    }

    /// The part of a report that group 0 knows.
    pub(crate) fn report(&self) -> Result<MemberReport, RecoveryError> {
        let (state, has_tables) = (self.machine.state(), !self.snapshot_receiver.is_awaiting());
        let (tables, topology) = (&*state.system_cache, &state.topology);
        let members = if has_tables {
            let members = topology
                .present()
                .filter(|(host, node)| topology.is_member(*host) && !node.is_excluded);
            members
                .map(|(host, node)| (host.into(), node.addresses.map(|at| at.internal)))
                .cold_collect()
        } else {
            let peers = system::peers::scan(tables).map_err(failed)?.into_iter();
            peers
                .filter_map(|(key, row)| Some((HostId(row.host_id?).into(), Some(key.peer))))
                .cold_collect()
        };
        let hosts = |voters: BTreeSet<MemberId>| {
            voters
                .into_iter()
                .filter_map(|one| self.peers.host(one))
                .map(Id::from)
                .collect()
        };
        let state_id = self.machine.state_id().filter(|_| has_tables);
        Ok(MemberReport {
            group: Id(self.raft.id.0),
            state: self.machine.upgrade,
            markers: Markers::read(tables).map_err(failed)?,
            applied: self.machine.applied(),
            tables: state_id.map(|id| (id.as_u128(), tables.group0_part().digest())),
            members,
            voters: self
                .raft
                .status()
                .map(|status| [status.members.voters, status.members.outgoing].map(hosts))
                .unwrap_or_default(),
            is_leader: self.raft.leader_status().is_some(),
            may_upgrade: has_tables && state.access.version() == AccessVersion::Two,
            ..MemberReport::default()
        })
    }

    /// Checks a step and makes its frame; `None` if nothing is to be written. No event may come before it is taken.
    pub(crate) fn prepare_step(
        &mut self,
        step: RecoveryStep,
        now: WriteTime,
    ) -> Result<Option<Box<PreparedStep>>, RecoveryError> {
        if self.raft.id == NO_GROUP {
            return Err(RecoveryError::Busy);
        }
        self.now.local = now;
        let (group, at) = (Id(self.raft.id.0), self.machine.clock.next(now));
        let mut frame = self.machine.frame.clone();
        let rows = match step {
            RecoveryStep::Report => return Ok(None),
            RecoveryStep::Follow(new) if new.group == group => return Ok(None),
            _ if self.snapshot_receiver.is_installing() => return Err(RecoveryError::Busy),
            RecoveryStep::Suspend(expected) if expected != group => {
                return Err(RecoveryError::Stale);
            }
            RecoveryStep::Suspend(_) if self.is_suspended() => return Ok(None),
            RecoveryStep::Suspend(_) => UpgradeState::Recovery.rows(at),
            RecoveryStep::MarkRemoved(_) if !self.is_suspended() => {
                return Err(RecoveryError::NotInRecovery);
            }
            RecoveryStep::MarkRemoved(nodes) => {
                let markers = Markers::read(frame.system_cache()).map_err(failed)?;
                removed_rows(&(&markers.removed | &nodes), at)
            }
            RecoveryStep::Write(write) if write.skips_upgrade(self.machine.upgrade) => {
                return Err(RecoveryError::Upgrading);
            }
            RecoveryStep::Write(write) => write.rows(group, at),
            RecoveryStep::ForgetDiscovery => system::discovery::delete_partition(
                &system::discovery::Key {
                    key: "peers".to_owned(),
                },
                at,
            ),
            RecoveryStep::Follow(new) => return self.prepare_group(new, false).map(Some),
            RecoveryStep::Found(mut new) => {
                new.group = Id(state_id(self.now.for_peers(), self.changes.rng()).as_u128());
                return self.prepare_group(new, true).map(Some);
            }
        };
        frame.write(rows).map_err(failed)?;
        if UpgradeState::of(frame.system_cache()) != UpgradeState::Recovery {
            // A recovery that was called off has no say in the next one.
            frame
                .write(removed_rows(&BTreeSet::new(), at))
                .map_err(failed)?;
        }
        Ok(Some(Box::new(PreparedStep {
            frame,
            update: self.machine.unchanged(),
            new_group: None,
        })))
    }

    fn prepare_group(
        &mut self,
        new: Regrouping,
        founds: bool,
    ) -> Result<Box<PreparedStep>, RecoveryError> {
        let (local, applied) = (&self.machine.state().local, self.machine.applied());
        let is_awaiting = self.snapshot_receiver.is_awaiting();
        let is_newest =
            new.index == applied + 1 || injected_bug!(self.machine.bugs, InstallOlderTables);
        let applies = self.is_suspended()
            && new.former.contains(&Id(self.raft.id.0))
            && new.former.len() <= FORMER_GROUPS_MAX
            && new.members.contains(&local.host_id.into())
            && founds == (new.founder.host() == local.host_id)
            && (!founds || is_newest && !is_awaiting);
        let founder = member_id(new.founder.host())
            .filter(|_| applies)
            .ok_or(RecoveryError::Stale)?;
        if applied >= new.index {
            return Err(RecoveryError::Diverged(local.listen_address.to_string()));
        }
        let mut members = Members::of_voters([founder]);
        for id in &new.members {
            self.peers.register(id.host());
            members
                .learners
                .extend(member_id(id.host()).filter(|member| *member != founder));
        }
        let mut state = GroupState::initial(members);
        let index = if founds { new.index } else { applied };
        (state.snapshot.index, state.hard_state.commit, state.applied) = (index, index, index);
        let (mut frame, mut update) = (self.machine.frame.clone(), self.machine.unchanged());
        if founds {
            self.exclude_dead(&new, &mut frame, &mut update)
                .map_err(failed)?;
        }
        let (group, at) = (
            GroupId(new.group.0),
            self.machine.clock.next(self.now.local),
        );
        let mut rows = replaced_group_rows(self.raft.id, group, &state, self.peers.hosts(), at);
        rows.add(group_rows(group, at).and(new.rows(at)));
        if is_awaiting {
            rows.add(incomplete_rows(new.index, at));
        }
        frame.write(rows).map_err(failed)?;
        Ok(Box::new(PreparedStep {
            frame,
            update,
            new_group: Some((new, state)),
        }))
    }

    /// Applies the commands that the new group begins with. They are in its first snapshot, and in no log.
    fn exclude_dead(
        &mut self,
        new: &Regrouping,
        frame: &mut LocalFrame,
        update: &mut Update,
    ) -> Result<(), ApplyError> {
        type Rows = Result<Change<system_tables::Group0>, system_tables::TableError>;
        let topology = Arc::clone(&update.applied.state.topology);
        let missing = topology
            .present()
            .filter(|(host, node)| !node.is_excluded && !new.members.contains(&(*host).into()));
        let (dead, joining): (BTreeSet<_>, _) = missing
            .map(|(host, _)| host)
            .partition(|host| topology.is_member(*host));
        let mut commit = |description: String, rows: &dyn Fn(&ClusterState, Uuid) -> Rows| {
            // A collection is overwritten by a deletion just before its time.
            let (times, rng) = ((self.now.local, self.now.for_states()), self.changes.rng());
            let (id, local_time) =
                (self.machine.clock).next_state(update.state_id, times, true, 0, rng);
            let before = &update.applied.state;
            let command = Command {
                format: Format::Two,
                prev_state_id: update.state_id,
                new_state_id: id,
                creator: before.local.host_id,
                description,
                rows: rows(before, id)?.try_into()?,
                spaces: Vec::new(),
            };
            let applied = apply(&command, update.state_id, before, &[], local_time, frame)?;
            (update.applied.state, update.state_id) = (applied.state, Some(id));
            update.applied.tables.extend(applied.tables);
            update.applied.dead.extend(applied.dead);
            Ok::<_, ApplyError>(())
        };
        commit(format!("recover as group {}", new.group), &|state, id| {
            let rows = exclusion_rows(&state.topology, &dead, None, write_time(id));
            Ok(rows.and(recovery_rows(state, id)))
        })?;
        for host in joining {
            let step = TopologyStep::Reject(host, JoinRejection::Abandoned);
            commit(step.to_string(), &|state, id| {
                Ok(step_rows(state, &step, write_time(id)))
            })?;
        }
        for &host in dead.iter().filter(|_| new.procedure == Procedure::Cql) {
            // `removenode` has made its checks.
            let removal = NodeOperation::Remove {
                host,
                ignore: BTreeSet::new(),
                force: true.into(),
                down: BTreeSet::new(),
            };
            commit(format!("remove node {host}"), &|state, id| {
                operation_rows(state, &removal, id)
            })?;
        }
        Ok(())
    }

    /// Carries out a prepared step.
    pub(crate) fn take_step(&mut self, step: PreparedStep) -> Vec<Effect> {
        match self.persist_step(step) {
            Ok(()) => self.take_effects(),
            Err(error) => vec![Effect::Fatal(error)],
        }
    }

    fn persist_step(&mut self, step: PreparedStep) -> Result<(), FatalError> {
        assert!(
            !self.raft.has_unpersisted(),
            "a recovery step while Raft has a write pending"
        );
        self.machine.frame = step.frame;
        if self.is_entering_recovery() {
            self.with_changes(PendingChanges::abort);
        }
        if let Some((new, state)) = step.new_group {
            let local = self.machine.state().local.host_id;
            tracing::warn!(group = %new.group, founder = %new.founder, index = new.index, "switching to a recovered group 0");
            self.machine.advance(state.applied);
            self.raft.replace(GroupId(new.group.0), &state);
            self.snapshot_sender = SnapshotSender::default();
            self.snapshot_receiver.cancel_fetch();
            if let Some(awaiting) = &mut self.snapshot_receiver.awaiting {
                (awaiting.old, awaiting.min_index) = (Some(state), new.index);
                awaiting.contacts = [new.founder.host()].into();
            } else if let Some(member) = member_id(local) {
                self.raft.start(member, state)?;
            }
        }
        self.persist(Some(step.update), self.machine.applied(), None)
            .map(drop)
    }
}
