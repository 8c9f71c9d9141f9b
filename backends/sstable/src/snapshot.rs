//! Snapshots, of which each thread keeps its own, so that readers share no reference count.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Direction, Error, ReadOptions, Scan, Snapshot, SstableVisitor};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::cache::recent_blocks::RecentBlocks;
use crate::point_read::{self, Cursors, Kept};
use crate::prefetched::{NO_RUN, Prefetched};
use crate::scan::{Bounds, MergingScan};
use crate::view::{OnLoss, ThreadView, View};

/// From this many keys on, a batch keeps a cursor in each run.
const BATCH_KEYS_MIN: usize = 4;

/// One thread's snapshots of the current version. The three usual ones cost no allocation.
pub(crate) struct ThreadSnapshots {
    pub(crate) blocking: Arc<ViewSnapshot>,
    nonblocking: Arc<ViewSnapshot>,
    /// It is nonblocking and bypasses the cache. It keeps blocks, so it has one reader at a time.
    bypassing: Arc<ViewSnapshot>,
}

impl ThreadSnapshots {
    /// Without a view, the engine is closed.
    pub(crate) fn new(view: Option<View>) -> Self {
        let view = view.map(|view| Arc::new(ThreadView(view)));
        let snapshot = |nonblocking, bypass_cache| {
            let options = ReadOptions {
                nonblocking,
                bypass_cache,
            };
            ViewSnapshot::new(view.clone(), OnLoss::Fail, options)
        };
        Self {
            blocking: snapshot(false, false),
            nonblocking: snapshot(true, false),
            bypassing: snapshot(true, true),
        }
    }

    #[inline]
    pub(crate) fn get(&self, on_loss: OnLoss, options: ReadOptions) -> Arc<ViewSnapshot> {
        match (on_loss, options.bypass_cache, options.nonblocking) {
            (OnLoss::Fail, false, false) => Arc::clone(&self.blocking),
            (OnLoss::Fail, false, true) => Arc::clone(&self.nonblocking),
            (OnLoss::Fail, true, true) if Arc::strong_count(&self.bypassing) == 1 => {
                if let Some(recent) = &self.bypassing.recent {
                    recent.clear();
                }
                Arc::clone(&self.bypassing)
            }
            _ => ViewSnapshot::new(self.blocking.view.clone(), on_loss, options),
        }
    }
}

/// A view that somebody reads.
pub(crate) struct ViewSnapshot {
    /// It is `None` if the engine was closed already.
    view: Option<Arc<ThreadView>>,
    on_loss: OnLoss,
    options: ReadOptions,
    /// Reads that bypass the cache would otherwise read a block again for each of its keys.
    recent: Option<Arc<RecentBlocks>>,
    /// Blocking reads that bypass the cache keep a cursor in each run, which reads ahead for the ascending keys of a flush.
    cursors: Mutex<Cursors>,
}

impl ViewSnapshot {
    fn new(view: Option<Arc<ThreadView>>, on_loss: OnLoss, options: ReadOptions) -> Arc<Self> {
        Arc::new(Self {
            view,
            on_loss,
            options,
            recent: options.bypass_cache.then(Arc::default),
            cursors: Mutex::default(),
        })
    }

    #[inline]
    fn view(&self) -> Result<&Arc<ThreadView>, Error> {
        match &self.view {
            Some(view) => Ok(view),
            None => Err(Error::Closed),
        }
    }

    #[inline]
    fn has_cursors(&self) -> bool {
        self.options.bypass_cache && !self.options.nonblocking
    }

    #[inline]
    fn read(&self, key: &[u8], on_loss: OnLoss) -> Result<Option<Bytes>, Error> {
        let has_cursors = self.has_cursors();
        let mut cursors = has_cursors.then(|| self.cursors.try_lock()).flatten();
        let kept = match (&mut cursors, &self.recent) {
            (Some(cursors), _) => {
                let has_losses = !self.view()?.0.version.losses().is_empty();
                if !has_losses && cursors.prefetched.first_run(key) == NO_RUN {
                    return Ok(None);
                }
                Kept::Cursors(cursors)
            }
            (None, Some(recent)) => Kept::Blocks(recent),
            (None, None) => Kept::Nothing,
        };
        point_read::get(&self.view()?.0, key, on_loss, self.options, kept)
    }
}

impl Snapshot for ViewSnapshot {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        let view = self.view.as_ref()?.restricted_to(ranges);
        Some(Self::new(Some(view), self.on_loss, self.options))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.read(key, self.on_loss)
    }

    fn multi_get(&self, keys: &[&[u8]], out: &mut Vec<Option<Bytes>>) -> Result<(), Error> {
        let view = &self.view()?.0;
        let has_own_cursors = keys.len() >= BATCH_KEYS_MIN && !self.options.bypass_cache;
        let mut cursors = has_own_cursors.then(Cursors::default);
        out.reserve(keys.len());
        for key in keys {
            out.push(match &mut cursors {
                Some(cursors) => point_read::get(
                    view,
                    key,
                    self.on_loss,
                    self.options,
                    Kept::Cursors(cursors),
                )?,
                None => self.get(key)?,
            });
        }
        Ok(())
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        let (view, bounds) = (Arc::clone(self.view()?), Bounds::new(start, end, direction));
        Ok(Box::new(MergingScan::new(
            view,
            bounds,
            self.on_loss,
            self.options,
            self.recent.clone(),
        )))
    }

    fn prefetch(&self, keys: &[&[u8]]) -> bool {
        let Some(view) = self.view.as_ref().filter(|_| self.has_cursors()) else {
            return false;
        };
        // The read of a key meets the error again, if it concerns that key.
        let prefetched = Prefetched::new(&view.0, keys).unwrap_or_default();
        self.cursors.lock().prefetched = prefetched;
        true
    }

    fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.read(key, OnLoss::Stop)
    }

    fn may_have_lost(&self, key: &[u8]) -> Option<bool> {
        let View {
            version, context, ..
        } = &self.view().ok()?.0;
        let mut losses = version.losses().iter();
        Some(losses.any(|loss| loss.may_have(key, context.hooks.extractor)))
    }

    fn visit_sstables(&self, start: &[u8], end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        let Ok(view) = self.view() else {
            return false;
        };
        for group in view.0.version.groups_in(start, Some(end)) {
            for (number, run) in group.runs.iter().enumerate() {
                for sstable in run.overlapping(start, Some(end)) {
                    visitor(number, sstable.summary());
                }
            }
        }
        true
    }
}
