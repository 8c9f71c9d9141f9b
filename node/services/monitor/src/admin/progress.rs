//! The progress of topology changes and streams, for operators.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use node_api::{ProgressApi, Stream, StreamTotals, TopologyStatus};
use node_env::Deadline;
use node_membership::decommission::Handover;
use node_membership::operations::{OperationContext, waits};
use node_membership::replica_status::ranges_to_clean;
use node_streaming::Streams;
use node_topology::{load_notes, missing_replicas, unreachable_factors};
use tokio::sync::Mutex;

use crate::names::{names, table_name};
use crate::tasks::TaskLog;

/// How long the balancer's reasons to wait are shown before it is asked again: a plan may take a
/// second, and anybody may ask.
const PLAN_LIFETIME: Duration = Duration::from_secs(3);

/// The balancer's reasons to wait, and until when they are shown.
pub type PlanWaits = Mutex<Option<(Deadline, Vec<String>)>>;

/// The handles that requests for the progress of topology changes use.
pub struct ProgressAdmin {
    /// The handles that tell why an operation waits.
    pub cluster: Arc<OperationContext>,
    /// What keeps this node from leaving.
    pub handover: Arc<Handover>,
    /// The tablets that this node sends and receives.
    pub streams: Streams,
    /// The log that remembers the moves that were rolled back.
    pub task_log: TaskLog,
    /// The latest plan's reasons to wait.
    pub plan_waits: Arc<PlanWaits>,
}

impl ProgressApi for ProgressAdmin {
    fn topology(&self) -> BoxFuture<'static, TopologyStatus> {
        let (node, handover) = (Arc::clone(&self.cluster), Arc::clone(&self.handover));
        let plan_waits = Arc::clone(&self.plan_waits);
        let rollbacks = self.task_log.recent_rollbacks();
        Box::pin(async move {
            let mut plan_waits = plan_waits.lock().await;
            if plan_waits
                .as_ref()
                .is_none_or(|(until, _)| until.has_passed())
            {
                *plan_waits = node
                    .balancer
                    .plan()
                    .await
                    .map(|plan| (Deadline::after(PLAN_LIFETIME), plan.waiting));
            }
            let (state, obstacles) = (
                node.published.load(),
                node.group0.reports().obstacles.load(),
            );
            let waiting = plan_waits.iter().flat_map(|(_, lines)| lines);
            let uneven = load_notes(&state).into_iter().map(|note| {
                let (keyspace, table) = table_name(&state, note.table);
                format!("{keyspace}.{table} {}", note.text)
            });
            TopologyStatus {
                uneven: uneven.collect(),
                balancing_enabled: !state.topology.is_balancing_disabled,
                tablets_in_transition: state.tablets.transition_count() as u64,
                tablets_missing_replicas: missing_replicas(&state) as u64,
                ranges_to_clean: ranges_to_clean(node.group0.reports(), &node.storage),
                waiting: obstacles
                    .iter()
                    .chain(waiting)
                    .cloned()
                    .chain(waits::of_requests(&node, &state, handover.obstacle()))
                    .chain(rollbacks)
                    .chain(unreachable_factors(&state))
                    .collect(),
            }
        })
    }

    fn streams(&self) -> Vec<Stream> {
        let state = self.cluster.published.load();
        let streams = self.streams.active().into_iter().map(|stream| {
            let (keyspace, table) = table_name(&state, stream.table);
            Stream {
                keyspace,
                table,
                first_token: stream.first.0.to_string(),
                last_token: stream.last.0.to_string(),
                peer: names(&state, [stream.source]),
                bytes: stream.bytes,
                seconds: stream.elapsed.as_secs_f64(),
                fraction: stream.fraction,
            }
        });
        streams.collect()
    }

    fn stream_totals(&self) -> StreamTotals {
        StreamTotals {
            received_bytes: self.streams.received_bytes(),
            sent_bytes: self.streams.sent_bytes(),
        }
    }
}
