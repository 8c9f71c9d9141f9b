//! The parts of all views that a node builds, as its shards share them.

use std::collections::BTreeMap;
use std::ops::Bound;

use cql_types::TableId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::parts::{Claim, Parts};

#[derive(Default)]
struct Views {
    parts: BTreeMap<TableId, Parts>,
    /// The view that had the last turn.
    last: Option<TableId>,
}

impl Views {
    /// Views take turns, so one whose replicas are down holds up no other.
    fn claim(&mut self) -> Option<(TableId, Claim)> {
        let claim = |(view, parts): (&TableId, &mut Parts)| Some((*view, parts.claim()?));
        let after_last = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        let later = self
            .parts
            .range_mut((after_last, Bound::Unbounded))
            .find_map(claim);
        let claimed = later.or_else(|| self.parts.iter_mut().find_map(claim))?;
        self.last = Some(claimed.0);
        Some(claimed)
    }
}

/// A shard takes its lock twice for each page.
#[derive(Default)]
pub(super) struct BuildQueue {
    views: Mutex<Views>,
    has_parts: Notify,
    has_finished: Notify,
}

impl BuildQueue {
    pub(super) fn insert(&self, view: TableId, parts: Parts) {
        self.views.lock().parts.insert(view, parts);
    }

    pub(super) fn remove(&self, view: TableId) {
        self.views.lock().parts.remove(&view);
    }

    /// Lets `change` work on the parts of an inserted view, and wakes the shards if any are left.
    pub(super) fn update<T>(&self, view: TableId, change: impl FnOnce(&mut Parts) -> T) -> T {
        let mut views = self.views.lock();
        let Some(parts) = views.parts.get_mut(&view) else {
            unreachable!("the build of the view {view} has not begun")
        };
        let (output, is_done) = (change(parts), parts.is_done());
        drop(views);
        if !is_done {
            self.has_parts.notify_waiters();
        }
        output
    }

    pub(super) fn errors(&self) -> Vec<(TableId, String)> {
        let error = |(view, parts): (&TableId, &Parts)| Some((*view, parts.error()?.to_owned()));
        self.views.lock().parts.iter().filter_map(error).collect()
    }

    pub(super) fn try_claim(&self) -> Option<(TableId, Claim)> {
        self.views.lock().claim()
    }

    /// Waits until a page can be built.
    pub(super) async fn await_claim(&self) -> (TableId, Claim) {
        loop {
            let has_parts = self.has_parts.notified();
            if let Some(claimed) = self.try_claim() {
                return claimed;
            }
            has_parts.await;
        }
    }

    /// Ends a claim with the outcome of its page. The caller must then look for another claim.
    pub(super) fn release(&self, view: TableId, claim: Claim, outcome: Result<(), String>) {
        let mut views = self.views.lock();
        let Some(parts) = views.parts.get_mut(&view) else {
            return;
        };
        let is_violated = claim.violation.is_some();
        let (is_split, is_done) = (parts.release(claim, outcome), parts.is_done());
        drop(views);
        if is_split {
            self.has_parts.notify_waiters();
        }
        // A CREATE may be waiting for either report.
        if is_done || is_violated {
            self.has_finished.notify_one();
        }
    }

    /// Waits until the last part of a view has been built, or a page has found a violation, since the last call. One task calls it.
    pub(super) async fn await_finished(&self) {
        self.has_finished.notified().await;
    }
}
