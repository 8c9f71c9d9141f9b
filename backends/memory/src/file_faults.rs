//! Lets a fault that was planned for an [`Operation`] strike one of the file calls that make it up.
//!
//! A file system cannot tell an ingest from a compaction, so the engine's wrapper says for each
//! call which one its thread is in.

use std::cell::Cell;

use crate::disk::{Fault, Operation};

/// A call that changes a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileCall {
    Write,
    Sync,
    /// It makes or renames a name, or allocates space.
    Other,
}

/// A fault that waits for its call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Armed {
    pub(crate) fault: Fault,
    /// So many syncs succeed first.
    pub(crate) syncs_before: u8,
    /// Whether it then strikes a sync, or any call.
    pub(crate) waits_for_sync: bool,
}

impl Armed {
    /// A fault for the next call.
    pub(crate) fn at_once(fault: Fault) -> Self {
        Self {
            fault,
            syncs_before: 0,
            waits_for_sync: false,
        }
    }
}

/// What the engine is doing on a thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Activity {
    /// It is announced with its first file call, so an idle compaction is no operation.
    pub(crate) unannounced: Option<Operation>,
    pub(crate) armed: Option<Armed>,
}

thread_local! {
    static ACTIVITY: Cell<Activity> = const {
        Cell::new(Activity { unannounced: None, armed: None })
    };
}

impl Activity {
    /// Calls `body` with this as the thread's activity, and keeps what has not happened.
    pub(crate) fn during<T>(&mut self, body: impl FnOnce() -> T) -> T {
        struct Restore<'a>(&'a mut Activity, Activity);

        impl Drop for Restore<'_> {
            fn drop(&mut self) {
                *self.0 = ACTIVITY.replace(self.1);
            }
        }

        let outer = ACTIVITY.replace(*self);
        let _restore = Restore(self, outer);
        body()
    }

    /// The fault that strikes this call of the thread. `announce` gives the one that is due.
    pub(crate) fn strike(
        call: FileCall,
        announce: impl FnOnce(Operation) -> Option<Armed>,
    ) -> Option<Fault> {
        let Self { unannounced, armed } = ACTIVITY.take();
        let due = unannounced.and_then(announce);
        let mut armed = armed.or(due)?;
        let is_sync = call == FileCall::Sync;
        if armed.syncs_before == 0 && (is_sync || !armed.waits_for_sync) {
            return Some(armed.fault);
        }
        armed.syncs_before -= u8::from(is_sync);
        ACTIVITY.set(Self {
            unannounced: None,
            armed: Some(armed),
        });
        None
    }
}
