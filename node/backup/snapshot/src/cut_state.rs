//! The cuts of one node, from their first round until their snapshots are verified. A restart loses them, which fails that check.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cql_types::{TableId, Token};
use node_storage::{FlushHold, UnflushedRows};
use parking_lot::Mutex;

use crate::catalog::{Catalog, covers};
use crate::format::Id;

const CUTS_MAX: usize = 4;

const FLUSH_INTERVAL: Duration = Duration::from_millis(10);

/// A table, and the first and last token of one of its tablets.
pub(crate) type Replica = (TableId, Token, Token);

#[derive(Clone)]
pub(crate) struct Cut {
    pub(crate) tag: String,
    pub(crate) id: Id,
    /// The commits that the node had applied at the end of the round `Drain`.
    pub(crate) commits: u64,
    pub(crate) hold: FlushHold,
    pub(crate) drained: Vec<Replica>,
    /// The memtables before the cut, if they were sealed before any further commit.
    pub(crate) sealed: Option<Vec<UnflushedRows>>,
    pub(crate) is_in_snapshot: bool,
}

/// The latest cuts of a node.
#[derive(Default)]
pub struct Cuts {
    latest: Mutex<VecDeque<Cut>>,
    is_closed: AtomicBool,
}

impl Cuts {
    pub(crate) fn find(&self, tag: &str) -> Option<Cut> {
        self.latest
            .lock()
            .iter()
            .find(|one| one.tag == tag)
            .cloned()
    }

    /// Forgets the cut with a tag, and lets the flushes go on that it has held.
    pub(crate) fn remove(&self, tag: &str) {
        self.latest
            .lock()
            .retain(|one| one.tag != tag || one.hold.delays(false));
    }

    /// Forgets all cuts.
    pub(crate) fn clear(&self) {
        for cut in self.latest.lock().drain(..) {
            cut.hold.end();
        }
    }

    /// Lets no cut hold a flush any more, because the node stops.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
        self.clear();
    }

    pub(crate) fn insert(&self, cut: Cut) {
        self.remove(&cut.tag);
        let mut cuts = self.latest.lock();
        if self.is_closed.load(Ordering::SeqCst) {
            cut.hold.end();
        }
        cuts.push_back(cut);
        if cuts.len() > CUTS_MAX
            && let Some(oldest) = cuts.pop_front()
        {
            oldest.hold.end();
        }
    }

    /// Stores the progress of a cut, unless another attempt has replaced it.
    pub(crate) fn update(&self, cut: Cut) {
        if let Some(known) = self.latest.lock().iter_mut().find(|one| one.id == cut.id) {
            *known = cut;
        }
    }

    /// Waits until the engine has all rows before the cut with a tag. Returns `None` if there is no cut that still holds.
    pub(crate) async fn await_flush(&self, tag: &str) -> Option<Cut> {
        let cut = self.find(tag)?;
        while cut.hold.delays(cut.sealed.is_some()) {
            if cut.sealed.iter().flatten().all(UnflushedRows::is_flushed) {
                return Some(cut);
            }
            tokio::time::sleep(FLUSH_INTERVAL).await;
        }
        None
    }

    /// Ends the hold of a cut once the rows of its snapshot are fixed.
    pub(crate) fn complete(&self, mut cut: Cut, catalog: &Catalog) {
        cut.is_in_snapshot = cut.hold.end();
        cut.drained.retain(|(table, first, last)| {
            let saved = catalog.tables.iter().find(|one| one.id.uuid() == table.0);
            saved.is_some_and(|saved| covers(&saved.ranges, first.0, last.0))
        });
        self.update(cut);
    }
}
