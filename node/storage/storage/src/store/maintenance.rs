//! Background tasks of a shard that look after its commit log (waking waiters, limiting its size, stopping if it fails) and
//! its active memtable.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node_env::FileError;

use super::batch::WriteBatch;
use super::shard::Shard;
use crate::commitlog::{LogId, LogPosition};
use crate::layout::metadata_keys::MetadataKey;
use crate::space::SpaceRange;

/// How long a store without a log may take to flush.
const SAVE_MAX: Duration = Duration::from_secs(5);

/// How often a log that is being renewed looks for its new segment.
const RENEWAL_POLL: Duration = Duration::from_millis(500);

/// A log of so many segments never causes a flush.
const SHORT_LOG_SEGMENTS: u64 = 4;

/// A longer log causes one when it is so many times the size of its memtable, as after many overwrites. That flush costs far
/// less than filling new segments with zeros.
const LOG_TO_MEMTABLE_MAX: u64 = 32;

impl Shard {
    /// Runs after the tasks that were ready with the first writer, so that their frames share a sync. Woken at once, the thread
    /// would preempt the shard on a busy machine, and sync a single frame.
    pub(super) async fn wake_sync_thread(self: Rc<Self>) {
        loop {
            self.to_sync.notified().await;
            self.sync_waker.wake();
        }
    }

    /// From then on, the row cache competes with the block cache.
    pub(super) async fn size_caches_once_full(self: Rc<Self>) {
        self.cache_sampler.filled.notified().await;
        self.node.cache_sizing.start();
        std::future::pending::<()>().await;
    }

    /// Wakes everyone whose position became durable.
    pub(super) async fn wake_waiters(self: Rc<Self>) {
        loop {
            match self.log.failure() {
                None => self
                    .waiters
                    .wake_up_to(self.log.durable().max(self.flushed.get())),
                Some(cause) => {
                    self.waiters.wake_up_to(LogPosition(u64::MAX - 1));
                    self.stop_after_log_failure(&cause).await;
                    std::future::pending::<()>().await;
                }
            }
            self.log.moved().await;
        }
    }

    /// A node with a store that refuses writes until a restart is half a node. What is in memory can still be saved by a
    /// flush; then it ends, and its next start has a new log.
    async fn stop_after_log_failure(&self, cause: &FileError) {
        self.seal();
        let saved = async {
            loop {
                let flushed = self.was_flushed.notified();
                if self.sealed.borrow().is_empty() {
                    return;
                }
                flushed.await;
            }
        };
        // In vain if the disk takes nothing at all: then the next start replays what was durable.
        let _ = tokio::time::timeout(SAVE_MAX, saved).await;
        let log = self.log.id();
        let fail_stop = &self.node.env.fail_stop;
        fail_stop.end(format_args!("the commit log {log} has failed: {cause}"));
    }

    /// Seals the memtable when its log has grown too long.
    pub(super) async fn limit_log_size(self: Rc<Self>) {
        self.log.grew.notified().await;
        self.register_log().await;
        loop {
            if self.is_log_too_long() {
                self.seal();
            }
            self.log.grew.notified().await;
        }
    }

    /// Seals a memtable that lacks the postings of a new index: reads scan until it is flushed.
    pub(super) async fn seal_for_new_indexes(self: Rc<Self>) {
        loop {
            let defined = self.node.catalogs.indexes.was_defined.notified();
            let is_older = self.node.catalogs.indexes.load().defined().any(|id| {
                let active = self.active.borrow();
                !active.postings().covers(id) && active.has_some_of(&[SpaceRange::whole(id.space)])
            });
            if is_older {
                self.seal();
            }
            defined.await;
        }
    }

    /// Seals the memtable when purge watermarks keep much expired data on disk; without writes it would never fill.
    pub(super) async fn seal_for_purging(self: Rc<Self>) {
        loop {
            let statistics = &self.node.catalogs.statistics;
            statistics.flush_wanted.notified().await;
            let has_rows = !self.active.borrow().is_empty();
            statistics
                .requested_flushes
                .fetch_add(has_rows.into(), Ordering::Relaxed);
            self.seal();
        }
    }

    /// Flushes the memtable and replaces all files of the log, whenever the deadline for deleted data asks for it. The open
    /// segment and the recycled ones would otherwise keep old writes for as long as few new ones come.
    pub(super) async fn renew_log(self: Rc<Self>) {
        let mut renewed = LogPosition(0);
        loop {
            self.node
                .catalogs
                .statistics
                .log_renewal_wanted
                .notified()
                .await;
            self.seal();
            if self.log.last() == renewed || self.node.disk.is_tight() {
                continue;
            }
            self.log.begin_renewal();
            while !self.log.switch_segment() {
                tokio::time::sleep(RENEWAL_POLL).await;
            }
            // Only the flush of a frame in the new segment releases the older ones.
            let empty = WriteBatch::default();
            let write = |out: &mut Vec<u8>| empty.encode(out);
            if let Ok((position, _)) = self.log.append(empty.encoded_len(), Vec::new(), write) {
                self.to_sync.notify_one();
                self.active.borrow_mut().note_empty_frame(position);
                self.seal_even_if_empty();
                renewed = position;
            }
        }
    }

    /// Lets the engine know that there is a log, before anything of it is flushed: then a start without its files is
    /// refused.
    async fn register_log(&self) {
        let log = self.log.id();
        if log.shard == LogId::LOCAL {
            return; // whatever comes into the engine tells of this one
        }
        let durable = (MetadataKey::Durable(log), Some(self.log.durable().0));
        if let Err(error) = self.node.change_metadata(vec![durable]).await {
            tracing::warn!(%log, %error, "failed to register the commit log with the engine; its first flush will register it");
        }
    }

    /// Whether the memtable is flushed even if it is small, so that a restart stays quick and segments are recycled.
    fn is_log_too_long(&self) -> bool {
        // No flush frees the segments that only wait for the archive.
        let log_bytes = self.log.unflushed_bytes();
        // A pending flush is about to shorten the log.
        let is_mostly_overwritten = self.sealed.borrow().is_empty()
            && log_bytes / LOG_TO_MEMTABLE_MAX > self.unflushed_bytes();
        log_bytes > SHORT_LOG_SEGMENTS * self.node.options.log.segment_bytes
            && (is_mostly_overwritten || log_bytes > self.budget.limit_bytes * 2)
    }
}
