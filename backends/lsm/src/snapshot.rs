//! A snapshot: a view that somebody reads.

use std::ops::Bound;
use std::sync::Arc;

use backend::{Bytes, Direction, Error, ReadOptions, Scan, Snapshot};

use crate::run_scan::Bounds;
use crate::scan::ViewScan;
use crate::table::LastBlocks;
use crate::view::{OnLoss, ThreadView};

pub(crate) struct ViewSnapshot {
    /// `None` when the engine was closed already.
    view: Option<Arc<ThreadView>>,
    lost: OnLoss,
    options: ReadOptions,
    last_blocks: LastBlocks,
}

impl ViewSnapshot {
    #[inline]
    pub(crate) fn new(view: Option<Arc<ThreadView>>, lost: OnLoss, options: ReadOptions) -> Self {
        Self {
            view,
            lost,
            options,
            last_blocks: LastBlocks::default(),
        }
    }

    fn view(&self) -> Result<&Arc<ThreadView>, Error> {
        self.view.as_ref().ok_or(Error::Closed)
    }
}

impl Snapshot for ViewSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let last_blocks = self.options.bypass_cache.then_some(&self.last_blocks);
        self.view()?.get(key, self.lost, self.options, last_blocks)
    }

    fn multi_get(&self, keys: &[&[u8]], out: &mut Vec<Option<Bytes>>) -> Result<(), Error> {
        self.view()?.multi_get(keys, self.lost, self.options, out)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        let view = self.view()?.clone();
        let bounds = Bounds::new(start, end, direction, self.options);
        Ok(Box::new(ViewScan::new(view, bounds, self.lost)?))
    }
}
