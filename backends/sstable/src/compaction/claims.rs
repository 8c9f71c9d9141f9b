//! Claims, which keep concurrent steps apart (C35).
//!
//! Only the holder of a claim changes the entries that its runs have in its keys, and it releases the
//! claim after its install. So what it reads once it has the claim is what it replaces. Splits
//! change no entry and need none. A discard or an import takes its claim by force, and cancels the
//! others.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Condvar, Mutex};

use crate::key_range::KeyRange;
use crate::version::{RunId, VirtualSstable};

/// Some keys of some adjacent sorted runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Area {
    pub(crate) keys: KeyRange,
    pub(crate) runs: RangeInclusive<RunId>,
}

impl Area {
    pub(crate) fn all_runs(keys: KeyRange) -> Self {
        let runs = 0..=RunId::MAX;
        Self { keys, runs }
    }

    pub(crate) fn of_sstable(run: RunId, sstable: &VirtualSstable) -> Self {
        let (keys, runs) = (sstable.range(), run..=run);
        Self { keys, runs }
    }

    pub(crate) fn with_keys(&self, keys: KeyRange) -> Self {
        let runs = self.runs.clone();
        Self { keys, runs }
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.runs.start() <= other.runs.end()
            && other.runs.start() <= self.runs.end()
            && self.keys.intersects(&other.keys)
    }
}

/// What others see of a claim.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub(crate) area: Area,
    /// The disk space that its step may take.
    pub(crate) reserved_bytes: u64,
    is_cancelled: Arc<AtomicBool>,
}

/// The claims of one engine. There are about as many as threads that compact.
#[derive(Default)]
pub(crate) struct Claims {
    held: Mutex<Vec<Held>>,
    released: Condvar,
}

impl Claims {
    pub(crate) fn list(&self) -> Vec<Held> {
        self.held.lock().clone()
    }

    /// Claims an area, unless another claim overlaps it.
    pub(crate) fn try_claim(&self, area: Area, reserved_bytes: u64) -> Option<Claim<'_>> {
        let mut held = self.held.lock();
        let is_free = !held.iter().any(|it| it.area.overlaps(&area));
        is_free.then(|| self.add(&mut held, area, reserved_bytes))
    }

    /// Claims an area, and cancels the steps that overlap it.
    pub(crate) fn seize(&self, area: Area) -> Claim<'_> {
        let mut held = self.held.lock();
        for other in held.iter().filter(|it| it.area.overlaps(&area)) {
            other.is_cancelled.store(true, Ordering::SeqCst);
        }
        self.add(&mut held, area, 0)
    }

    /// Claims an area at once, so that no new step begins there, and waits for the older claims.
    pub(crate) fn wait_for(&self, area: Area) -> Claim<'_> {
        let mut held = self.held.lock();
        let claim = self.add(&mut held, area.clone(), 0);
        self.released.wait_while(&mut held, |held| {
            let mut older = held.iter().take_while(|it| !claim.is(it));
            older.any(|it| it.area.overlaps(&area))
        });
        claim
    }

    fn add(&self, held: &mut Vec<Held>, area: Area, reserved_bytes: u64) -> Claim<'_> {
        let is_cancelled = Arc::<AtomicBool>::default();
        held.push(Held {
            area,
            reserved_bytes,
            is_cancelled: Arc::clone(&is_cancelled),
        });
        Claim {
            claims: self,
            is_cancelled,
        }
    }
}

/// A claim, until it is dropped.
pub(crate) struct Claim<'a> {
    claims: &'a Claims,
    is_cancelled: Arc<AtomicBool>,
}

impl Claim<'_> {
    /// If so, its step must install nothing. An install has to ask from within its change.
    #[inline]
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::SeqCst)
    }

    /// Gives up all but a part of its area.
    pub(crate) fn narrow(&self, area: Area) {
        if let Some(held) = self.claims.held.lock().iter_mut().find(|it| self.is(it)) {
            held.area = area;
        }
        self.claims.released.notify_all();
    }

    fn is(&self, held: &Held) -> bool {
        Arc::ptr_eq(&self.is_cancelled, &held.is_cancelled)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.claims.held.lock().retain(|it| !self.is(it));
        self.claims.released.notify_all();
    }
}
