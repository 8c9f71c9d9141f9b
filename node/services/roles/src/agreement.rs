//! Lets a REST request wait until the other nodes have applied its change, as a statement does.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use node_api::AdminError;
use node_cluster::ClusterState;
use node_coordinator::Coordinator;
use tokio::sync::{Mutex, mpsc, oneshot};

/// It receives the addresses of the nodes that have not confirmed the change.
type Waiter = oneshot::Sender<Option<String>>;

/// The queue from the REST API to the shard that asks the other nodes.
#[derive(Clone)]
pub struct AgreementQueue {
    sender: mpsc::Sender<Waiter>,
    receiver: Arc<Mutex<mpsc::Receiver<Waiter>>>,
}

impl Default for AgreementQueue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self {
            sender,
            receiver: Arc::new(Mutex::new(receiver)),
        }
    }
}

impl AgreementQueue {
    /// Returns the live nodes that do not confirm this node's newest change in time.
    pub(crate) async fn unconfirmed(&self) -> Result<Option<String>, AdminError> {
        let (waiter, response) = oneshot::channel();
        let sent = self.sender.send(waiter).await;
        sent.map_err(|_| AdminError::Stopping)?;
        response.await.map_err(|_| AdminError::Stopping)
    }

    /// Serves the requests on a shard, and never ends.
    pub fn serve(self, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.serve_requests(coordinator))
    }

    async fn serve_requests(self, coordinator: Rc<Coordinator>) {
        while let Some(waiter) = self.receiver.lock().await.recv().await {
            let agreement = coordinator.schema_agreement();
            let nodes = agreement.wait(ClusterState::newest_change).await;
            drop(waiter.send(nodes));
        }
    }
}
