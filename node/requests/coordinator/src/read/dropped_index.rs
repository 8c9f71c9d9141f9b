//! Keeps reads from a global index whose DROP this node has missed: writes no longer reach such an index.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::ReadCommand;
use cql_schema::Table;
use cql_types::{Consistency, HostId};
use node_env::{Deadline, NodeClock, Setting, injected_bug};
use node_replica::{LocalShards, ReadError, RoutedParts, Scope, ShardView, route_read};
use tokio::time::sleep;

use crate::peer_schemas::PeerSchemas;
use crate::quorum::{Quorum, needs_one_replica};
use crate::remote_replicas::RemoteReplicas;

/// The longest wait for the schema; long enough for the first heartbeats of all peers.
const SCHEMA_WAIT: Duration = Duration::from_secs(1);

/// Heartbeats do not change the state, so the wait polls.
const SCHEMA_POLL: Duration = Duration::from_millis(2);

/// Judges by the schema versions in the heartbeats of other nodes.
pub(crate) struct DroppedIndexGuard {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) schemas: PeerSchemas,
    pub(crate) clock: Arc<NodeClock>,
    /// The leader of group 0; nil while none is known.
    pub(crate) leader: Box<dyn Fn() -> HostId>,
    /// It has a value if this node answers alone only with a lease.
    pub(crate) lease: Setting<Option<Duration>>,
}

impl DroppedIndexGuard {
    /// Whether the leader and half of the members vouch for the schema. A majority alone may not be one of the voters, which can
    /// have changed unknown to this node; a leader alone may have been deposed while it was paused or cut off.
    fn hears_leader(&self, state: &ShardView) -> bool {
        let (leases, now) = (self.schemas.leases(), self.clock.monotonic());
        let version = state.schema.version();
        let vouches = |host| host == state.local.host_id || leases.vouches(host, &version, now);
        let leader = (self.leader)();
        if !vouches(leader) {
            return false;
        }
        // In a large cluster, the leader relays the heartbeats of the members.
        if leases.has_majority(leader, now) || injected_bug!(state.local.bugs, VouchWithoutMajority)
        {
            return true;
        }
        let (mut members, mut vouching) = (0_usize, 0);
        for host in members_of(state) {
            members += 1;
            vouching += usize::from(vouches(host));
        }
        2 * vouching >= members
    }

    /// Whether each member that is not marked down vouches for the schema.
    fn hears_all_live(&self, state: &ShardView) -> bool {
        let (leases, now) = (self.schemas.leases(), self.clock.monotonic());
        members_of(state).all(|host| {
            host == state.local.host_id
                || !self.remote.is_up(state, host)
                || leases.vouches(host, &state.schema.version(), now)
        })
    }

    /// Whether a read at this level may trust the schema. One replica promises nothing about what other nodes have done, so a node
    /// that is cut off goes on with its index; it gives that up only when it knows better. One that requires a lease gives
    /// it up with the leader, since a DROP does not wait for the end of that lease.
    fn is_schema_current(&self, state: &ShardView, level: Consistency) -> bool {
        !self.schemas.is_ahead_of(state)
            && (self.may_answer_alone(level)
                || self.hears_leader(state)
                || !needs_one_replica(level) && self.hears_all_live(state))
    }

    fn may_answer_alone(&self, level: Consistency) -> bool {
        needs_one_replica(level) && self.lease.get().is_none()
    }

    /// Whether a read must wait for the schema, and scan if that does not come. If it may answer alone, it does so only if a scan can succeed.
    pub(super) fn must_wait(
        &self,
        state: &ShardView,
        table: &Table,
        command: &ReadCommand,
        level: Consistency,
    ) -> bool {
        let can_scan = || {
            let parts = route_read(state, table, command, Scope::Several);
            parts.is_ok_and(|parts| self.check_quorums(state, table, &parts, level).is_ok())
        };
        !self.is_schema_current(state, level) && (!self.may_answer_alone(level) || can_scan())
    }

    /// Waits a little for the schema, which is cheaper than the scan that must otherwise answer.
    pub(super) async fn await_schema(&self, level: Consistency, timeout: Duration) -> bool {
        let current = async {
            while !self.is_schema_current(&self.local.state(), level) {
                sleep(SCHEMA_POLL).await;
            }
        };
        let deadline = Deadline::after(SCHEMA_WAIT.min(timeout / 4));
        let is_current = deadline.run(current).await.is_ok();
        if !is_current {
            let note = "Scanning instead of reading the global index: the schema may be outdated";
            self.local.note(|| note.to_owned());
        }
        is_current
    }

    /// Without a leader, the index answers only if a scan could: then no write has been acknowledged without a replica that
    /// this node hears, and those still have the index.
    pub(super) fn check_available(
        &self,
        state: &ShardView,
        table: &Table,
        parts: &RoutedParts,
        level: Consistency,
    ) -> Result<(), ReadError> {
        if self.hears_leader(state) {
            return Ok(());
        }
        self.check_quorums(state, table, parts, level)
    }

    fn check_quorums(
        &self,
        state: &ShardView,
        table: &Table,
        parts: &RoutedParts,
        level: Consistency,
    ) -> Result<(), ReadError> {
        let mut quorums = parts
            .hosts()
            .filter_map(|part| Quorum::for_table(state, table, level, part.hosts.iter().copied()));
        quorums
            .try_for_each(|quorum| quorum.check_alive(|host| self.remote.is_up(state, host)))
            .map_err(ReadError::Unavailable)
    }
}

/// The nodes that can have replicas and take writes.
fn members_of(state: &ShardView) -> impl Iterator<Item = HostId> {
    let hosts = state.topology.present().map(|(host, _)| host);
    hosts.filter(|host| state.topology.is_member(*host) && !state.topology.is_excluded(*host))
}
