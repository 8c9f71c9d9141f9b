//! Serves the requests to aggregate token ranges that come to a shard, each as a flow of its client's service level.

use std::rc::Rc;
use std::sync::Arc;

use cql_plan::RangeAggregates;
use cql_schema::KeyspaceKind;
use futures_util::future::LocalBoxFuture;
use node_env::{Deadline, TaskGroup};
use node_replica::messages::aggregate::{AggregateRequest, AggregateResponse};
use tokio::sync::Semaphore;

use super::pages::aggregate_pages;
use crate::aggregate_queues::{AggregateJob, JOBS_MAX};
use crate::coordinator::Coordinator;
use crate::options::RequestOptions;

/// Aggregates token ranges for the coordinators on all shards and nodes; never ends.
///
/// # Cancel safety
/// The requests in flight fail, and their senders read the rows themselves.
pub fn serve_aggregates(coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    let mut queue = coordinator.aggregate_queues.open_queue(coordinator.shard());
    Box::pin(async move {
        let tasks = TaskGroup::new("aggregates");
        let slots = Arc::new(Semaphore::new(JOBS_MAX));
        while let Some(job) = queue.recv().await {
            // To drop a job tells its sender.
            let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else {
                continue;
            };
            let coordinator = Rc::clone(&coordinator);
            let _ = tasks.spawn("token range", async move {
                serve_job(&coordinator, job).await;
                drop(slot);
            });
        }
    })
}

async fn serve_job(coordinator: &Coordinator, mut job: AggregateJob) {
    let serving = serve_traced(coordinator, job.request, job.deadline);
    let serving = Rc::clone(coordinator.scheduler()).scope(job.share, serving);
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
