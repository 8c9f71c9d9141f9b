//! Read-modify-write on this node: on the shard that owns the partition, wherever it moves meanwhile.

use std::sync::Arc;

use node_env::{Deadline, injected_bug};

use super::LocalShards;
use crate::FencingToken;
use crate::error::{ApplyError, WriteCause, WriteError};
use crate::request::{ReplicaRequest, ReplicaResponse};
use crate::update::{Update, Updated};

impl LocalShards {
    /// Runs an update, and waits until all that it has read and written is durable.
    ///
    /// # Errors
    /// [`WriteError`] says whether it may have been applied.
    ///
    /// # Cancel safety
    /// It may have been applied.
    pub async fn update(
        &self,
        update: &Arc<Update>,
        deadline: Deadline,
    ) -> Result<Updated, WriteError> {
        loop {
            let state = self.state();
            let route = state
                .route(update.table.id)
                .ok_or_else(|| WriteError::no_table(update.table.id))?;
            let Some(owner) = route.owner(update.token) else {
                // A coordinator that has missed the tablet's move can try again with the new replica.
                return Err(match update.fencing_token {
                    FencingToken::Fenced(fence)
                        if fence.version < state.topology.version
                            && !injected_bug!(state.local.bugs, RejectUpdateAtFormerReplica) =>
                    {
                        WriteError::Stale
                    }
                    _ => WriteError::Failed(WriteCause::NotReplica),
                });
            };
            drop((route, state));
            if owner != self.shard() {
                let request = ReplicaRequest::Update(Arc::clone(update), deadline);
                let ReplicaResponse::Updated(response) =
                    self.shard_client.call(owner, request, deadline).await?
                else {
                    unreachable!("the response does not match the update")
                };
                match (*response)? {
                    Some(updated) => return Ok(updated),
                    None => continue,
                }
            }
            let done = match self.replica.update_now(update)? {
                Some(done) => Some(done),
                None => Box::pin(self.replica.update_until(update, deadline)).await?,
            };
            if let Some((updated, position)) = done {
                self.durable_at(position).await.map_err(ApplyError::Log)?;
                return Ok(updated);
            }
        }
    }
}
