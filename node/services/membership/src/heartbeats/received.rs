//! Takes the heartbeats of other nodes and the updates of relays, for the tasks that judge them.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Weak;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, Uuid};
use node_coordinator::PeerSchemas;
use node_env::PeerClock;
use node_liveness::{Heartbeat, HeartbeatMonitor, Recipient, RelayUpdate};
use node_rpc::body;
use tokio::sync::Notify;

use super::tasks::HeartbeatTasks;
use crate::clocks::readings::Hellos;
use crate::node_states::others;

/// The heartbeats that this node has received.
#[derive(Default)]
pub struct Heartbeats {
    pub(super) monitor: RefCell<HeartbeatMonitor>,
    /// A node is back, or reports another phase, generation or schema version.
    pub(super) has_changed: Notify,
    /// The time in the newest hello of each node.
    pub hellos: Hellos,
    /// The schema versions that the other nodes have applied.
    pub schemas: PeerSchemas,
    /// This node's own [`Heartbeat::clean_version`].
    pub(super) clean_version: Cell<Option<i64>>,
    /// This node's own [`Heartbeat::disk_bytes`], and when it was measured.
    pub(super) disk_bytes: Cell<Option<(u64, Duration)>>,
    /// The nodes that get this node's heartbeats; `None` for all, while there are no relays.
    pub(super) recipients: RefCell<Option<BTreeMap<HostId, Recipient>>>,
    /// The clocks of this node's last comparison, if it has read all itself.
    pub(super) clocks: RefCell<BTreeMap<HostId, PeerClock>>,
    /// The running tasks, which know this node's own heartbeat.
    pub(super) tasks: OnceCell<Weak<HeartbeatTasks>>,
}

impl Heartbeats {
    /// Takes the body of a heartbeat. The error is the text for its sender.
    pub fn record(&self, host: HostId, bytes: &[u8], now: Duration) -> Result<(), String> {
        let heartbeat = Heartbeat::from_bytes(bytes).map_err(|bad| bad.to_string())?;
        self.renew_lease(host, &heartbeat, now);
        self.change(|monitor| monitor.record(host, heartbeat, now));
        Ok(())
    }

    /// Takes the body of a relay's update, and returns the response. The error is the text for its sender.
    pub fn record_update(
        &self,
        relay: HostId,
        bytes: &[u8],
        now: Duration,
    ) -> Result<Bytes, String> {
        let update = RelayUpdate::from_bytes(bytes).map_err(|bad| bad.to_string())?;
        self.renew_lease(relay, &update.heartbeat, now);
        if let Some(age) = update.majority_age() {
            self.schemas.note_majority(relay, now.saturating_sub(age));
        }
        self.change(|monitor| monitor.record_update(relay, update, now));
        let tasks = self.tasks.get().and_then(Weak::upgrade);
        let own = tasks.and_then(|tasks| {
            let state = tasks.published.load();
            let has_topology = others(&state).next().is_some();
            has_topology.then(|| tasks.exchanged_heartbeat(&state, relay))
        });
        Ok(body::to_bytes(&self.monitor.borrow().response_to(relay, own)).into())
    }

    pub(super) fn renew_lease(&self, host: HostId, heartbeat: &Heartbeat, now: Duration) {
        if let Some(version) = schema_version(heartbeat) {
            self.schemas.note_heartbeat(host, version, now);
        }
    }

    /// Has the nodes judged again if the monitor says that something has changed.
    pub(super) fn change(&self, record: impl FnOnce(&mut HeartbeatMonitor) -> bool) {
        if record(&mut self.monitor.borrow_mut()) {
            self.has_changed.notify_one();
        }
    }

    pub(super) fn has_relays(&self) -> bool {
        self.recipients.borrow().is_some()
    }

    /// Why a node gets this node's heartbeats, if it does.
    pub(super) fn recipient(&self, host: HostId) -> Option<Recipient> {
        let recipients = self.recipients.borrow();
        let recipients = recipients.as_ref();
        recipients.map_or(Some(Recipient::Asked), |all| all.get(&host).copied())
    }
}

pub(super) fn schema_version(heartbeat: &Heartbeat) -> Option<Uuid> {
    let (high, low) = heartbeat.schema_version?;
    Some(Uuid::from_u64_pair(high, low))
}
