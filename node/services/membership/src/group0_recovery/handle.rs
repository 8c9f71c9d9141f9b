//! How an operator's requests about recovery reach the control thread.

use std::collections::BTreeSet;

use cql_types::HostId;
use node_api::{AdminError, RecoveryStatus};
use node_group0::Force;
use node_group0::recovery::RecoveryError;
use tokio::sync::{mpsc, oneshot};

type Reply<T> = oneshot::Sender<Result<T, RecoveryError>>;

pub(super) enum Request {
    Status(Reply<RecoveryStatus>),
    Recover(Vec<String>, Reply<()>),
    MarkRemoved {
        dead: BTreeSet<HostId>,
        force: Force,
        reply: Reply<()>,
    },
}

/// Recovers group 0; requests are served one at a time.
#[derive(Clone)]
pub struct RecoveryHandle {
    pub(super) requests: mpsc::Sender<Request>,
}

impl RecoveryHandle {
    /// Asks all members where they stand.
    pub async fn status(&self) -> Result<RecoveryStatus, AdminError> {
        self.ask(Request::Status).await
    }

    /// Forms a new group without the members that have these host ids or addresses.
    ///
    /// # Errors
    /// It is not needed or not safe, or a survivor has failed meanwhile. It may be repeated.
    ///
    /// # Cancel safety
    /// The recovery goes on.
    pub async fn recover(&self, dead: Vec<String>) -> Result<(), AdminError> {
        self.ask(|reply| Request::Recover(dead, reply)).await
    }

    /// `removenode` in recovery mode.
    pub(crate) async fn mark_removed(
        &self,
        dead: BTreeSet<HostId>,
        force: Force,
    ) -> Result<(), AdminError> {
        self.ask(|reply| Request::MarkRemoved { dead, force, reply })
            .await
    }

    async fn ask<T>(&self, request: impl FnOnce(Reply<T>) -> Request) -> Result<T, AdminError> {
        let (reply, response) = oneshot::channel();
        self.requests
            .send(request(reply))
            .await
            .map_err(|_| AdminError::Stopping)?;
        response
            .await
            .map_err(|_| AdminError::Stopping)?
            .map_err(|error| match error {
                RecoveryError::Failed(why) => AdminError::Failed { why },
                refused => AdminError::Rejected {
                    why: refused.to_string(),
                },
            })
    }
}
