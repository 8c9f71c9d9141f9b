//! Reads that wait for the disk through the `io_uring` of their shard, and are then repeated there.

use std::rc::Rc;

use cql_types::ShardId;
use node_env::{Env, PageFetcher};

use super::shard::Shard;
use crate::commitlog::LogId;
use crate::error::StorageError;

/// The most fetches of one request. Each repeats the read, so more would cost more than a thread.
const FETCHES_MAX: u32 = 4;

/// Makes the ring of a shard, unless it is switched off or the system has none.
pub(super) fn open(env: &Env, shard: ShardId) -> Option<PageFetcher> {
    if !env.io_uring || shard == LogId::LOCAL {
        return None;
    }
    let opened = PageFetcher::new().inspect_err(|error| {
        if shard == ShardId(0) {
            tracing::info!(%error, "io_uring is not available; disk reads use threads");
        }
    });
    opened.ok()
}

/// Drives the ring of a shard. It never ends.
pub(super) async fn run(shard: Rc<Shard>) {
    if let Some(fetcher) = &shard.page_fetcher {
        let error = fetcher.run().await;
        tracing::warn!(%error, "io_uring has failed; the disk reads of this shard now use threads");
    }
    std::future::pending::<()>().await;
}

/// How the reads of one request have waited for the disk so far.
#[derive(Default)]
pub(super) struct DiskWaits {
    fetches: u32,
    needs_thread: bool,
}

impl DiskWaits {
    /// Whether the rest of the request runs on read threads.
    pub(super) const fn needs_thread(&self) -> bool {
        self.needs_thread
    }

    /// Sends the rest of the request to read threads.
    pub(super) const fn use_thread(&mut self) {
        self.needs_thread = true;
    }

    /// Waits for the bytes for which a read would have blocked. If it cannot, the request needs a
    /// thread.
    pub(super) async fn fetch(&mut self, shard: &Shard, would_block: StorageError) {
        let fetcher = shard.page_fetcher.as_ref();
        let fetcher = fetcher.filter(|_| self.fetches < FETCHES_MAX);
        if let (Some(fetcher), Some(miss)) = (fetcher, would_block.page_cache_miss())
            && fetcher.fetch(&miss.file, miss.offset, miss.bytes).await
        {
            self.fetches += 1;
            shard.counters.ring_reads.add(1);
        } else {
            self.use_thread();
        }
    }
}
