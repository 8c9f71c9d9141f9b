//! An operator's commands to one node. Each gives up if that node does not serve until its end.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use cql_types::HostId;
use messina::health::HealthMonitor;
use node_api::{Mode, RepairRequest, RepairTablets};
use node_monitor::MonitorContext;
use node_monitor::metrics::{LocalStatus, node_status};
use node_storage::Storage;
use tokio::time::sleep;

use crate::world::Host;

const POLL: Duration = Duration::from_millis(100);

/// Longer than a pause or a stall lasts.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// The problems that `nodetool health` lists.
pub(crate) async fn health(host: &Host) -> Option<Vec<String>> {
    let local = LocalStatus::from(&host.local_store()?);
    let asking = host.call(STATUS_TIMEOUT, async |node| {
        let directory = node.storage.data_directory().to_owned();
        let context = Arc::<MonitorContext>::from(node);
        let monitor = HealthMonitor::new(Arc::clone(&context));
        let (health, uptime) = ((monitor.now(), monitor.data()), Duration::ZERO);
        let status = node_status(
            &context,
            &local,
            &health,
            0,
            Mode::Normal,
            uptime,
            directory,
        );
        Box::pin(status).await.problems
    });
    asking.await
}

/// Reads all data files, as `nodetool verify` does. What it finds shows in the node's health.
pub(crate) fn verify(storage: &Storage) {
    let report = storage.engine().verify(&AtomicBool::new(false));
    tracing::info!(?report, "operator: verify");
}

/// Whether the engine has lost keys, or has met a bad block that it has yet to isolate.
pub(crate) fn has_known_damage(storage: &Storage) -> bool {
    let damage = storage.engine().damage();
    damage.awaits_compaction || !damage.lost.is_empty()
}

/// The request of `nodetool cluster repair`, without these nodes.
pub(crate) fn repair_request(keyspace: &str, ignored: &[HostId]) -> RepairRequest {
    RepairRequest {
        keyspace: keyspace.to_owned(),
        tables: Vec::new(),
        tablets: RepairTablets::All,
        ranges: Vec::new(),
        hosts: Vec::new(),
        data_centers: Vec::new(),
        ignored_hosts: ignored.iter().map(HostId::to_string).collect(),
        is_incremental: true,
    }
}

/// Runs a repair; gives why it has not succeeded in time.
pub(crate) async fn repair(
    host: &Host,
    request: &RepairRequest,
    limit: Duration,
) -> Result<(), String> {
    let repairing = host.call(limit, async |node| {
        let id = messina::request_repair(&node, request).map_err(|error| error.to_string())?;
        let mut tasks = node.repairs.tasks.list().into_iter();
        let task = tasks.find(|task| task.id == id.task).unwrap();
        while !task.has_ended() {
            sleep(POLL).await;
        }
        task.outcome().await
    });
    let outcome = repairing
        .await
        .unwrap_or_else(|| Err("it has not ended".to_owned()));
    tracing::info!(?outcome, "operator: repair");
    outcome
}
