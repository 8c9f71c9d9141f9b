//! Where view updates may have been lost, so that only a check of the view can tell whether it equals its base.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::TableId;
use node_env::Deadline;
use tokio::sync::Notify;

/// More unread losses than this are taken as one of all views.
const LOSSES_MAX: usize = 1_024;
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Why a view may differ from its base.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum LossCause {
    /// Sending it could bring back a row whose tombstone is purged.
    #[error("a pending view update is older than gc_grace_seconds")]
    Expired,
    /// Its bytes are damaged.
    #[error("a pending view update cannot be decoded")]
    Damaged,
    /// It does not fit into a commit log frame or a message.
    #[error("a view update is too large")]
    TooLarge,
    /// A view replica has missed it, and hints are disabled, or their window has passed.
    #[error("no hint was stored for a view replica")]
    NoHint,
    /// The node has started without the end of a commit log.
    #[error("a commit log may be incomplete")]
    CommitLog,
    /// A stale row may have been asserted, and no other replica may see it in its own build.
    #[error("a view was built while base replicas were down")]
    BuiltWithoutReplica,
    /// A base and its view may each have got a write that the other has not.
    #[error("rows of a replica that was rebuilt without this node were too old to be delivered")]
    NotDelivered,
    /// A base or its view may lack a write that the other has.
    #[error("a damaged range was restored without some replica")]
    Restored,
}

/// A reason to check views.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PossibleLoss {
    /// A view, a base table for all its views, or `None` for all views.
    pub table: Option<TableId>,
    /// What has happened.
    pub cause: LossCause,
}

/// The possible losses of one shard that nobody has taken yet. They are not stored.
#[derive(Default)]
pub struct PossibleLosses {
    unread: RefCell<BTreeSet<PossibleLoss>>,
    has_unread: Notify,
    next_warning: RefCell<Option<Deadline>>,
}

impl PossibleLosses {
    /// Says that view updates may have been lost.
    pub fn note(&self, table: Option<TableId>, cause: LossCause) {
        let (mut unread, mut next_warning) =
            (self.unread.borrow_mut(), self.next_warning.borrow_mut());
        let table = table.filter(|_| unread.len() < LOSSES_MAX);
        if unread.insert(PossibleLoss { table, cause })
            && next_warning.is_none_or(Deadline::has_passed)
        {
            *next_warning = Some(Deadline::after(WARNING_INTERVAL));
            tracing::warn!(table = table.map(tracing::field::display), %cause, "view updates may have been lost");
        }
        self.has_unread.notify_one();
    }

    /// Waits for possible losses, and takes them. For one reader.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn take(&self) -> BTreeSet<PossibleLoss> {
        while self.unread.borrow().is_empty() {
            self.has_unread.notified().await;
        }
        self.unread.take()
    }
}
