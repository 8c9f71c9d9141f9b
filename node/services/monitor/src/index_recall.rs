//! Measures the recall of vector indexes for operators, on a shard, one at a time.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use node_api::{AdminError, IndexRecall, RecallRequest};
use node_coordinator::{Coordinator, measure_recall};
use tokio::sync::{Mutex, mpsc, oneshot};

type Job = (
    RecallRequest,
    oneshot::Sender<Result<IndexRecall, AdminError>>,
);

/// The way from the REST API to that shard.
#[derive(Clone)]
pub struct RecallQueue {
    sender: mpsc::Sender<Job>,
    receiver: Arc<Mutex<mpsc::Receiver<Job>>>,
}

impl Default for RecallQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self {
            sender,
            receiver: Arc::new(Mutex::new(receiver)),
        }
    }
}

impl RecallQueue {
    /// Measures the recall of an index, unless too many measurements wait.
    pub async fn request(self, request: RecallRequest) -> Result<IndexRecall, AdminError> {
        let (response, responded) = oneshot::channel();
        let sent = self.sender.try_send((request, response));
        sent.map_err(|_| AdminError::Busy("the recall of other indexes is being measured"))?;
        responded.await.map_err(|_| AdminError::Stopping)?
    }

    /// Serves the requests on a shard; never ends.
    pub fn serve(self, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.serve_requests(coordinator))
    }

    async fn serve_requests(self, coordinator: Rc<Coordinator>) {
        while let Some((request, mut response)) = self.receiver.lock().await.recv().await {
            tokio::select! {
                biased;
                () = response.closed() => {}
                recall = measure(&coordinator, &request) => drop(response.send(recall)),
            }
        }
    }
}

async fn measure(
    coordinator: &Coordinator,
    request: &RecallRequest,
) -> Result<IndexRecall, AdminError> {
    let RecallRequest {
        keyspace,
        index: name,
        samples,
    } = request;
    let state = coordinator.state();
    let found = state
        .schema
        .keyspace(keyspace)
        .and_then(|keyspace| keyspace.index(name));
    let found =
        found.and_then(|(table, index)| Some((Arc::clone(table), index.column, index.vector()?)));
    drop(state);
    let Some((table, column, index)) = found else {
        let why = format!("keyspace `{keyspace}` has no vector index `{name}`");
        return Err(AdminError::Rejected { why });
    };
    let recall = measure_recall(coordinator, &table, column, index, *samples).await;
    let recall = recall.map_err(|error| AdminError::Failed {
        why: error.to_string(),
    })?;
    Ok(IndexRecall {
        samples: recall.samples,
        recall: (recall.nearest > 0).then(|| recall.found as f64 / recall.nearest as f64),
    })
}
