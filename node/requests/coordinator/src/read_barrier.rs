//! Lets a replay decide by a cluster state that is not outdated.
//!
//! # Invariant
//! A write that no replica may have (the hint of a write at ANY, a logged batch, a pending view update) is not dropped for its
//! age. It is dropped only if a tombstone that came after it may be purged: see
//! [`ClusterState::may_have_purged`](node_cluster::ClusterState::may_have_purged). That depends on repairs and truncations which
//! a node that returns from an outage has yet to hear of.

use std::pin::Pin;
use std::rc::Rc;

use futures_util::FutureExt as _;
use node_replica::{Replica, WriteCause, WriteError};

type PendingBarrier = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// A read barrier of group 0; a clone is the same.
#[derive(Clone)]
pub struct ReadBarrier(Rc<dyn Fn() -> PendingBarrier>);

impl ReadBarrier {
    /// `begin` starts a barrier, which must have a timeout.
    pub fn new<F>(begin: impl Fn() -> F + 'static) -> Self
    where
        F: Future<Output = Result<(), String>> + 'static,
    {
        Self(Rc::new(move || Box::pin(begin())))
    }

    /// Lets a replica pass it too.
    pub(crate) fn share_with(&self, replica: &Replica) {
        let begin = Rc::clone(&self.0);
        replica.set_read_barrier(move || begin().map(|passed| passed.is_ok()).boxed_local());
    }

    /// Waits until this node has applied all that group 0 has committed by now.
    pub(crate) async fn pass(&self) -> Result<(), WriteError> {
        let passed = (self.0)().await;
        passed.map_err(|why| WriteError::Failed(WriteCause::ReplayUndecided(why.into())))
    }
}
