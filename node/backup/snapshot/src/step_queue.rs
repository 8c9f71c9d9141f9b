//! The queue by which the steps of backups and restores get from the REST API to their nodes.

use std::sync::Arc;

use bytes::Bytes;
use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, stream};
use node_rpc::{Endpoint, Peers};
use tokio::sync::{mpsc, oneshot};

use crate::router::route;
use crate::service::BackupService;

/// Steps that wait, and steps that are being routed.
const STEPS_MAX: usize = 8;

/// An encoded step from REST, and where its response goes.
pub type QueuedStep = (Bytes, oneshot::Sender<Bytes>);

/// Routes the steps that come by REST, on the operator's thread: no shard should copy the data of other nodes.
pub struct StepRouter {
    service: Arc<BackupService>,
    endpoint: Endpoint,
    steps: mpsc::Receiver<QueuedStep>,
}

impl StepRouter {
    /// Returns the queue for steps, and the router that serves it.
    pub fn new(
        service: Arc<BackupService>,
        endpoint: Endpoint,
    ) -> (mpsc::Sender<QueuedStep>, Self) {
        let (queue, steps) = mpsc::channel(STEPS_MAX);
        (
            queue,
            Self {
                service,
                endpoint,
                steps,
            },
        )
    }

    /// Routes steps until the queue is closed.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.route_steps())
    }

    async fn route_steps(mut self) {
        let (peers, service) = (
            Peers::new(self.endpoint.clone(), ShardId(0)),
            &*self.service,
        );
        let serve = async |(request, mut response): QueuedStep| {
            tokio::select! {
                biased;
                () = response.closed() => {}
                routed = route(service, &peers, request) => drop(response.send(routed)),
            }
        };
        stream::poll_fn(|context| self.steps.poll_recv(context))
            .for_each_concurrent(STEPS_MAX, serve)
            .await;
    }
}
