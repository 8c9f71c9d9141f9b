//! Lends the row cache the memory that the block cache does not use, and takes it back as the block cache grows.

use std::rc::Rc;
use std::time::Duration;

use super::shard::Shard;
use crate::yield_now::yield_now;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// This part of the block cache is never lent: it is what scans can add between two checks.
const RESERVE_DIVISOR: u64 = 8;

/// A turn of the shard takes back this part of the block cache: 0.7 MB with 1 GB of memory, which takes about 0.3 ms.
const STEP_DIVISOR: u64 = 512;

impl Shard {
    /// Does its work on the first shard that finds the row cache full, until the block cache is full too.
    pub(super) async fn lend_block_cache(self: Rc<Self>) {
        self.cache_sampler.filled.notified().await;
        let row_cache = &self.node.row_cache;
        if row_cache.claim_borrowing() {
            let limit = self.node.options.cache_bytes;
            let mut lent = 0_u64;
            loop {
                let used = self.node.engine.cache_bytes().unwrap_or(limit);
                let unused = (limit - limit / RESERVE_DIVISOR).saturating_sub(used);
                lent = unused.max(lent.saturating_sub(limit / STEP_DIVISOR + 1));
                row_cache.set_borrowed(lent);
                if lent == 0 {
                    break;
                } else if lent > unused {
                    yield_now().await;
                } else {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
            }
            row_cache.end_borrowing();
        }
        std::future::pending::<()>().await;
    }
}
