//! The handles that the jobs use.

use std::cell::RefCell;
use std::sync::Arc;

use cql_types::ShardId;
use node_archive::{Archive, UndeliveredScan};
use node_backup_format::Backups;
use node_cluster::backups::BackupState;
use node_env::{Env, Rng as _, SeededRng};
use node_repository::{Access, Error, Fault, Location, Repositories};
use node_rpc::{Endpoint, Peers};
use node_snapshot::{BackupService, Id, StepError};
use tokio::sync::mpsc;

/// What the jobs of the schedule need of a node.
#[derive(Clone)]
pub struct JobContext {
    /// The environment interfaces.
    pub env: Env,
    /// The node's snapshots, the state of the cluster, and the node's steps of backups.
    pub service: Arc<BackupService>,
    /// Opens locations with its credentials and keys.
    pub repositories: Repositories,
    /// The node, as others know it.
    pub endpoint: Endpoint,
    /// The node's archive of writes.
    pub archive: Archive,
    /// The queue of the shard that reads its hints and batchlog entries.
    pub scans: mpsc::Sender<UndeliveredScan>,
    /// How many parts an upload reads at once, each on an offload thread.
    pub parts_at_once: usize,
}

/// The same on the thread of the jobs.
pub(crate) struct Node {
    pub(crate) env: Env,
    pub(crate) service: Arc<BackupService>,
    pub(crate) peers: Peers,
    pub(crate) archive: Archive,
    pub(crate) scans: mpsc::Sender<UndeliveredScan>,
    pub(crate) parts_at_once: usize,
    repositories: Repositories,
    rng: RefCell<SeededRng>,
}

impl Node {
    pub(crate) fn new(context: JobContext) -> Self {
        Self {
            rng: RefCell::new(context.env.rng("backup objects")),
            env: context.env,
            service: context.service,
            peers: Peers::new(context.endpoint, ShardId(0)),
            archive: context.archive,
            scans: context.scans,
            parts_at_once: context.parts_at_once,
            repositories: context.repositories,
        }
    }

    pub(crate) fn own_host(&self) -> Id {
        self.service.states.load().local.host_id.0.into()
    }

    pub(crate) fn leads_group0(&self) -> bool {
        self.service.group0.leader() == self.service.states.load().local.host_id
    }

    pub(crate) fn live_nodes(&self) -> Vec<Id> {
        let (state, down) = (self.service.states.load(), self.service.down.load());
        let hosts = state.topology.nodes.keys().copied();
        let live = hosts
            .filter(|host| state.topology.is_normal(*host) && state.topology.is_up(*host, &down));
        live.map(|host| Id::from(host.0)).collect()
    }

    /// A number for the name of an object, which no other run of this node draws.
    pub(crate) fn draw_unique(&self) -> u64 {
        self.rng.borrow_mut().next_u64()
    }

    /// A state that cannot be read counts as none, and health reports it.
    pub(crate) fn backup_state(&self) -> Option<BackupState> {
        let state = self.service.states.load();
        BackupState::from_tables(&state.system_cache).ok().flatten()
    }

    pub(crate) async fn refresh_keys(&self) {
        Box::pin(self.repositories.refresh_keys()).await;
    }

    pub(crate) async fn open_location(
        &self,
        state: &BackupState,
        access: Access,
    ) -> Result<Backups, Error> {
        self.open_at(&location_of(state), access).await
    }

    /// A key that only this process still has would be of no use to a restore after the next start.
    pub(crate) async fn open_for_check(&self, state: &BackupState) -> Result<Backups, Error> {
        let location = location_of(state);
        let opening = Box::pin(self.repositories.open_as_after_start(&location));
        opening.await.map(Backups::new)
    }

    pub(crate) async fn open_at(
        &self,
        location: &Location,
        access: Access,
    ) -> Result<Backups, Error> {
        let opening = Box::pin(self.repositories.open(location, access));
        opening.await.map(Backups::new)
    }
}

fn location_of(state: &BackupState) -> Location {
    let place = &state.schedule.location;
    Location {
        url: place.url.clone(),
        endpoint: place.endpoint.clone(),
        is_virtual_hosted: place.is_virtual_hosted,
        region: place.region.clone(),
    }
}

/// An error of the location, as a node reports it to the leader. A repeated upload writes again what is missing or damaged.
pub(crate) fn step_error(error: Error) -> StepError {
    match error.fault {
        Fault::Unreachable | Fault::Missing | Fault::Damaged => StepError::Transient(error.message),
        Fault::Unusable
        | Fault::Archived
        | Fault::WrongKey
        | Fault::NotEncrypted
        | Fault::Refused => StepError::Permanent(error.message),
    }
}
