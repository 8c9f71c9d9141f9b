//! Hands requests to the monitor, which runs on the operator's thread so that no shard builds a report.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use node_api::AdminError;
use node_api::reports::{MonitorRequest, Selection};
use node_rpc::{Handlers, Reply, verb};
use tokio::sync::{mpsc, oneshot};

use crate::report_errors::unsupported;

const QUEUED_MAX: usize = 32;

/// A request that waits for the monitor.
pub struct MonitorJob {
    pub(crate) request: MonitorRequest,
    pub(crate) selection: Selection,
    pub(crate) response: oneshot::Sender<Result<String, AdminError>>,
}

/// Requests that wait for peers have a queue of their own: two busy nodes must still answer each other. Clones share both.
#[derive(Clone, Default)]
pub struct MonitorQueue(Arc<OnceLock<[mpsc::Sender<MonitorJob>; 2]>>);

impl MonitorQueue {
    /// Accepts requests from now on.
    pub fn open(&self) -> [mpsc::Receiver<MonitorJob>; 2] {
        let [local, cluster] = [QUEUED_MAX; 2].map(mpsc::channel);
        assert!(
            self.0.set([local.0, cluster.0]).is_ok(),
            "a node has one monitor"
        );
        [local.1, cluster.1]
    }

    /// The monitor's response, as JSON.
    pub async fn request(
        self,
        request: MonitorRequest,
        selection: Selection,
    ) -> Result<String, AdminError> {
        let [local, cluster] = self.0.get().ok_or(AdminError::Starting)?;
        let queue = match request {
            MonitorRequest::Local(_) | MonitorRequest::TopPartitions(_) => local,
            MonitorRequest::Cluster(_)
            | MonitorRequest::OkToStop(_)
            | MonitorRequest::Tablets
            | MonitorRequest::Diagnostics
            | MonitorRequest::OfNode(..) => cluster,
        };
        let (response, responded) = oneshot::channel();
        queue
            .try_send(MonitorJob {
                request,
                selection,
                response,
            })
            .map_err(|error| match error {
                mpsc::error::TrySendError::Full(_) => {
                    AdminError::Busy("too many monitoring requests are waiting")
                }
                mpsc::error::TrySendError::Closed(_) => AdminError::Stopping,
            })?;
        responded.await.map_err(|_| AdminError::Stopping)?
    }

    /// Adds the verb by which other nodes ask.
    pub fn register_handlers(self, handlers: Handlers) -> Handlers {
        handlers.with(&verb::REPORT, move |request| {
            let queue = self.clone();
            Reply::later(async move {
                let (report, selection) =
                    serde_json::from_slice(&request.body).map_err(unsupported)?;
                let json = queue
                    .request(MonitorRequest::Local(report), selection)
                    .await;
                json.map(Bytes::from).map_err(|error| error.to_string())
            })
        })
    }
}
