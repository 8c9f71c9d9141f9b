//! The node through which a command reaches a cluster.

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use node_nodetool::remote::{Remote, RemoteError};
use node_snapshot::StepError;

const PATH: &str = "/messina/backup";

/// A node's REST API, or what the simulator has in its place. A [`StepError::Transient`] is retried.
pub trait Contact {
    /// Has the node route an encoded step, and returns the encoded response. The caller has a timeout.
    fn send_step(&self, request: Bytes) -> LocalBoxFuture<'_, Result<Bytes, StepError>>;

    /// Does what `nodetool viewcheck --repair` does, and returns the rows that still differ.
    fn check_view<'a>(
        &'a self,
        keyspace: &'a str,
        view: &'a str,
    ) -> LocalBoxFuture<'a, Result<u64, StepError>>;

    /// The other requests, of which a restore needs none.
    fn rest_api(&self) -> Option<&Remote<'_>> {
        None
    }
}

pub(crate) fn step_error(error: RemoteError) -> StepError {
    match error {
        RemoteError::Unavailable(why) => StepError::Transient(why),
        RemoteError::Refused(why) => StepError::Permanent(why),
    }
}

impl Contact for Remote<'_> {
    fn send_step(&self, request: Bytes) -> LocalBoxFuture<'_, Result<Bytes, StepError>> {
        Box::pin(async move { self.post(PATH, request).await.map_err(step_error) })
    }

    fn check_view<'a>(
        &'a self,
        keyspace: &'a str,
        view: &'a str,
    ) -> LocalBoxFuture<'a, Result<u64, StepError>> {
        Box::pin(async move {
            let checked = self.repair_view(keyspace, view).await;
            checked.map(|one| one.unrepaired()).map_err(step_error)
        })
    }

    fn rest_api(&self) -> Option<&Remote<'_>> {
        Some(self)
    }
}
