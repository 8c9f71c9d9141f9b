//! Serves the requests to aggregate token ranges that come to a shard, at the service levels of their clients.
//!
//! The requests of one client connection count as one flow, so together they get the read memory of one connection.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use cql_plan::RangeAggregates;
use cql_schema::KeyspaceKind;
use cql_types::{HostId, ShardId};
use futures_util::future::LocalBoxFuture;
use node_env::scheduler::FlowId;
use node_env::{Deadline, TaskGroup};
use node_replica::messages::aggregate::{AggregateRequest, AggregateResponse};
use tokio::sync::Semaphore;

use super::pages::aggregate_pages;
use crate::aggregate_queues::{AggregateJob, JOBS_MAX};
use crate::coordinator::Coordinator;
use crate::options::RequestOptions;

/// The most requests of one connection that run on a shard. Those that wait for its memory must not take all slots.
const CONNECTION_JOBS_MAX: usize = JOBS_MAX / 4;

/// The node, the shard and the flow of a client's connection.
type Connection = (Option<HostId>, ShardId, u64);

/// The flow on this shard of each connection that has requests here. Each request holds a reference.
#[derive(Default)]
struct ConnectionFlows(BTreeMap<Connection, Rc<FlowId>>);

impl ConnectionFlows {
    /// The flow for one more request, or `None` if its connection has too many.
    fn admit(
        &mut self,
        connection: Connection,
        new_flow: impl FnOnce() -> FlowId,
    ) -> Option<Rc<FlowId>> {
        self.0.retain(|_, flow| Rc::strong_count(flow) > 1);
        let entry = self.0.entry(connection);
        let flow: &Rc<FlowId> = entry.or_insert_with(|| Rc::new(new_flow()));
        (Rc::strong_count(flow) <= CONNECTION_JOBS_MAX).then(|| Rc::clone(flow))
    }
}

/// Aggregates token ranges for the coordinators on all shards and nodes; never ends.
///
/// # Cancel safety
/// The requests in flight fail, and their senders read the rows themselves.
pub fn serve_aggregates(coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    let mut queue = coordinator.aggregate_queues.open_queue(coordinator.shard());
    Box::pin(async move {
        let tasks = TaskGroup::new("aggregates");
        let slots = Arc::new(Semaphore::new(JOBS_MAX));
        let mut flows = ConnectionFlows::default();
        while let Some(job) = queue.recv().await {
            // To drop a job tells its sender.
            let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
                continue;
            };
            let connection = (job.from, job.request.shard, job.request.flow);
            let new_flow = || {
                job.flow
                    .unwrap_or_else(|| coordinator.scheduler().flow().id())
            };
            let Some(flow) = flows.admit(connection, new_flow) else {
                continue;
            };
            let coordinator = Rc::clone(&coordinator);
            let _ = tasks.spawn("token range", async move {
                serve_job(&coordinator, *flow, job).await;
                drop((slot, flow));
            });
        }
    })
}

async fn serve_job(coordinator: &Coordinator, flow: FlowId, mut job: AggregateJob) {
    let serving = serve_traced(coordinator, job.request, job.deadline);
    let serving = Rc::clone(coordinator.scheduler()).scope_as(Some(flow), job.share, serving);
    let served = tokio::select! {
        biased;
        () = job.reply.closed() => return,
        served = serving => served,
    };
    drop(job.reply.send(served));
}

async fn serve_traced(
    coordinator: &Coordinator,
    request: AggregateRequest,
    deadline: Deadline,
) -> Result<AggregateResponse, String> {
    if !request.is_traced {
        return serve(coordinator, request, deadline).await;
    }
    let (trace, recording) = coordinator.begin_trace();
    let serving = Box::pin(serve(coordinator, request, deadline));
    let mut response = trace.follow(serving).await?;
    response.steps = recording.steps_so_far();
    Ok(response)
}

async fn serve(
    coordinator: &Coordinator,
    request: AggregateRequest,
    deadline: Deadline,
) -> Result<AggregateResponse, String> {
    let aggregates = admit(coordinator, &request)?;
    // The last page begins within a quarter of the time and takes at most half, which leaves a quarter for the response.
    let time = deadline.remaining();
    let options = RequestOptions {
        level: request.level,
        timeout: Some(time / 2),
        waited_millis: 0,
    };
    let until = Deadline::after(time / 4);
    let response = aggregate_pages(coordinator, &aggregates, request.command, options, until).await;
    let response = response.map_err(|error| error.to_string())?;
    coordinator.counters.ranges_aggregated.add(1);
    Ok(response)
}

/// The aggregates of a request, if this node would read its rows as the sender does.
fn admit(coordinator: &Coordinator, request: &AggregateRequest) -> Result<RangeAggregates, String> {
    let (state, id, level) = (coordinator.state(), request.command.table, request.level);
    let table = state.schema.table_by_id(id);
    let Some(table) = table.filter(|table| table.version == request.table_version) else {
        return Err("the replica has another version of the table".to_owned());
    };
    let keyspace = state.schema.keyspace(&table.keyspace);
    if table.is_cdc_log() || keyspace.is_none_or(|keyspace| keyspace.kind != KeyspaceKind::User) {
        return Err("the table is not aggregated in parallel".to_owned());
    }
    // It reads its own shards without a fence.
    if state.topology.version < request.topology_version
        || state.last_truncation([id]) < request.truncation
    {
        return Err("the replica has not applied the latest topology or truncation".to_owned());
    }
    if coordinator.check_clock([id]).is_err()
        || coordinator.raised_level(&state, std::iter::once(id), level) != level
    {
        return Err("the replica does not coordinate reads at this level now".to_owned());
    }
    let resume = request.command.resume.as_ref();
    RangeAggregates::decode(table, &request.aggregates)
        .filter(|_| resume.is_none_or(|at| at.is_in(table)))
        .ok_or_else(|| "the request does not fit the table".to_owned())
}

#[cfg(test)]
mod tests {
    use node_env::scheduler::Scheduler;

    use super::*;

    #[test]
    fn the_requests_of_a_connection_share_a_flow_and_leave_slots_to_others() {
        let (scheduler, mut flows) = (Scheduler::default(), ConnectionFlows::default());
        let mut admit = |shard| flows.admit((None, ShardId(shard), 7), || scheduler.flow().id());
        let running = Vec::from_iter((0..JOBS_MAX).filter_map(|_| admit(0)));
        assert_eq!(running.len(), CONNECTION_JOBS_MAX);
        assert!(running.iter().all(|flow| *flow == running[0]));
        assert_ne!(admit(1).unwrap(), running[0]);
        drop(running);
        assert!(admit(0).is_some());
        assert_eq!(flows.0.len(), 1);
    }
}
