//! What a write waits for beside its commit log: that the views have it.

use std::rc::Rc;
use std::time::Duration;

use cql_types::{Consistency, WriteTime};
use node_env::Deadline;
use node_storage::LogPosition;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::backlog::{BasePartition, ViewBacklog};
use crate::error::ApplyError;

/// A write that a shard has taken.
pub struct Applied {
    /// It survives a crash when this position is durable.
    pub position: LogPosition,
    pub(crate) ticket: Option<Box<Ticket>>,
}

/// The view updates that a write waits for.
pub(crate) struct Ticket {
    pub(super) backlog: Rc<ViewBacklog>,
    pub(super) level: Consistency,
    pub(super) own: Option<oneshot::Receiver<Result<(), ApplyError>>>,
    /// A write that is repeated derives less than its first attempt did, so it waits for the earlier updates of its partitions.
    pub(super) partitions: SmallVec<BasePartition, 1>,
    pub(super) last: WriteTime,
    /// Whether the write itself is still to be applied.
    pub(super) is_deferred: bool,
}

impl Applied {
    /// Waits until the views have the write, as far as its level asks for that, and while the backlog is high.
    ///
    /// # Errors
    /// They do not have it in time. It is applied all the same, and they will get it.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_views(self, deadline: Deadline) -> Result<(), ApplyError> {
        match self.ticket {
            None => Ok(()),
            Some(ticket) => Box::pin(ticket.wait(deadline)).await,
        }
    }
}

impl Ticket {
    async fn wait(mut self, deadline: Deadline) -> Result<(), ApplyError> {
        // The rest of the time is for the response to get back.
        let deadline =
            Deadline::after(deadline.remaining().min(self.backlog.write_timeout.get()) / 4 * 3);
        let late = if self.is_deferred {
            ApplyError::DeletionPending
        } else {
            ApplyError::ViewsPending
        };
        let outcome = deadline.run(self.acknowledged()).await.unwrap_or(Err(late));
        let delay = self.backlog.delay();
        if delay >= Duration::from_millis(1) {
            tokio::time::sleep(delay.min(deadline.remaining())).await;
        }
        let needs_views = !matches!(
            self.level,
            Consistency::Any | Consistency::One | Consistency::LocalOne
        );
        match outcome {
            Err(ApplyError::ViewsPending) if !needs_views => Ok(()),
            outcome => outcome,
        }
    }

    async fn acknowledged(&mut self) -> Result<(), ApplyError> {
        if let Some(own) = &mut self.own {
            own.await.unwrap_or(Err(ApplyError::DeletionPending))?;
        }
        for partition in &self.partitions {
            if !self.backlog.await_partition(*partition, self.last).await {
                return Err(ApplyError::ViewsPending);
            }
        }
        Ok(())
    }
}
