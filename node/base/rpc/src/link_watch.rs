//! Tells the failure detector which peers do not respond on their connections.
//!
//! While a node exchanges heartbeats with every peer, those reveal a broken link and keep a
//! connection in use, so the watch is off. Once relays report most peers, only the connections
//! can tell that this node fails to reach a peer which the relays reach.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use cql_types::HostId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The peers that have been silent on a connection of any thread.
#[derive(Debug, Default)]
pub struct LinkWatch {
    is_on: AtomicBool,
    silent: Mutex<BTreeSet<HostId>>,
    has_silent: Notify,
}

impl LinkWatch {
    /// While the watch is on, connections report their silent peers, and unused ones are closed.
    pub fn switch(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// A peer whose host ID is unknown is no member, so nobody needs to hear of it.
    pub(crate) fn report_silence(&self, peer: Option<HostId>) {
        if let Some(host) = peer.filter(|_| self.is_on()) {
            self.silent.lock().insert(host);
            self.has_silent.notify_one();
        }
    }

    /// Waits for reports, and returns the peers of all since the last call. It serves one waiter.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn take_silent(&self) -> BTreeSet<HostId> {
        self.has_silent.notified().await;
        std::mem::take(&mut *self.silent.lock())
    }
}
