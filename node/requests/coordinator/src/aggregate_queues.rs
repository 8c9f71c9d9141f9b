//! Brings a request to aggregate a token range to the shard of this node that has the range.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{Partitions, ReadCommand};
use cql_types::{HostId, ShardId};
use node_env::Deadline;
use node_env::scheduler::{FlowId, Share};
use node_replica::LocalShards;
use node_replica::messages::aggregate::{AggregateRequest, AggregateResponse};
use node_rpc::{Handlers, Reply, verb};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// The most requests that wait for a shard, and the most that run on it. Further ones fail, and their senders read the rows.
pub(crate) const JOBS_MAX: usize = 256;

/// The most requests that a shard has in flight for all of its statements.
pub(crate) const REQUESTS_MAX: usize = 1_024;

/// A request on its way to its shard.
pub(crate) struct AggregateJob {
    pub(crate) request: AggregateRequest,
    /// The node that has sent it, unless that is this one.
    pub(crate) from: Option<HostId>,
    /// The flow of its client's connection, if that is on the shard that serves it.
    pub(crate) flow: Option<FlowId>,
    /// The service level of its client.
    pub(crate) share: Option<Arc<Share>>,
    pub(crate) deadline: Deadline,
    /// It is closed when nobody waits any more.
    pub(crate) reply: oneshot::Sender<Result<AggregateResponse, String>>,
}

/// The queue of each shard of a node. A clone is the same.
#[derive(Clone, Default)]
pub struct AggregateQueues(Arc<Mutex<BTreeMap<ShardId, mpsc::Sender<AggregateJob>>>>);

impl AggregateQueues {
    /// Creates the queue of a shard that starts.
    pub(crate) fn open_queue(&self, shard: ShardId) -> mpsc::Receiver<AggregateJob> {
        let (sender, receiver) = mpsc::channel(JOBS_MAX);
        self.0.lock().insert(shard, sender);
        receiver
    }

    /// Adds the verb `aggregate` to the handlers of a shard.
    pub(crate) fn with_handler(&self, local: &Rc<LocalShards>, handlers: Handlers) -> Handlers {
        let (queues, local) = (self.clone(), Rc::clone(local));
        handlers.with(&verb::AGGREGATE, move |call| {
            let Some(request) = AggregateRequest::from_bytes(&call.body) else {
                return Reply::Now(Err("the request is malformed".to_owned()));
            };
            let (queues, local, deadline) = (queues.clone(), Rc::clone(&local), call.deadline);
            let from = Some(call.from.host_id);
            Reply::later(async move {
                let response = queues.ask_owner(&local, from, request, deadline).await;
                response.map(|response| Bytes::from(response.to_bytes()))
            })
        })
    }

    /// Has a request served at the service level that is being polled. If it is dropped, the shard stops.
    pub(crate) async fn ask_owner(
        &self,
        local: &LocalShards,
        from: Option<HostId>,
        request: AggregateRequest,
        deadline: Deadline,
    ) -> Result<AggregateResponse, String> {
        // Any shard can serve it, so a tablet that has just moved is no error.
        let shard = owner(local, &request.command).unwrap_or_else(|| local.shard());
        let (reply, response) = oneshot::channel();
        let scheduler = &local.shard_client().scheduler;
        let is_own = from.is_none() && shard == local.shard();
        let job = AggregateJob {
            request,
            from,
            flow: scheduler.current_flow().filter(|_| is_own),
            share: scheduler.current(),
            deadline,
            reply,
        };
        let queue = self.0.lock().get(&shard).cloned();
        let is_queued = queue.is_some_and(|queue| queue.try_send(job).is_ok());
        if is_queued && let Ok(Ok(response)) = deadline.run(response).await {
            return response;
        }
        Err(format!("shard {shard} is busy or stopping"))
    }
}

fn owner(local: &LocalShards, command: &ReadCommand) -> Option<ShardId> {
    let Partitions::Range {
        start: Bound::Included(first),
        ..
    } = command.partitions
    else {
        return None;
    };
    let token = command.resume.as_ref().map_or(first, |at| at.token);
    local.state().owner(command.table, token)
}
