//! Waits for bytes of a file to reach the page cache, without a thread.
//!
//! The bytes themselves are thrown away, and the caller repeats its read. So no buffer belongs to a
//! request, and a request may be cancelled at any time.

use std::cell::RefCell;
use std::fs::File;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::{Poll, Waker};

use tokio::sync::oneshot;

#[cfg(target_os = "linux")]
use super::ring::ReadRing;
#[cfg(not(target_os = "linux"))]
use super::unsupported::ReadRing;

/// The ring of one shard. It fetches only while [`PageFetcher::run`] is polled.
pub struct PageFetcher {
    ring: RefCell<ReadRing<oneshot::Sender<bool>>>,
    /// The task of `run`; `None` before that begins and after it has ended.
    driver: RefCell<Option<Waker>>,
}

/// Releases the waiting reads when `run` ends or is dropped.
struct Running<'a>(&'a PageFetcher);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.driver.replace(None);
        self.0.ring.borrow_mut().abandon();
    }
}

impl PageFetcher {
    /// Makes a ring on the current runtime.
    ///
    /// # Errors
    /// The system has no `io_uring` or forbids it, as containers often do.
    ///
    /// # Panics
    /// The runtime has no I/O driver, as a simulated one.
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            ring: RefCell::new(ReadRing::new()?),
            driver: RefCell::new(None),
        })
    }

    /// Whether [`Self::run`] has begun and not ended.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.driver.borrow().is_some()
    }

    /// Waits until `bytes` from `offset` on have been in the page cache.
    ///
    /// Returns `false` if the ring is full or does not run, if the range is too long, or if its read
    /// fails. A blocking read then gets the bytes, or the error.
    ///
    /// # Cancel safety
    /// Safe; the read ends by itself.
    pub async fn fetch(&self, file: &Arc<File>, offset: u64, bytes: usize) -> bool {
        let (sender, receiver) = oneshot::channel();
        self.queue(file, offset, bytes, sender);
        receiver.await.unwrap_or(false)
    }

    /// Drops the sender if it cannot queue the read.
    fn queue(&self, file: &Arc<File>, offset: u64, bytes: usize, sender: oneshot::Sender<bool>) {
        if let Some(driver) = &*self.driver.borrow()
            && self.ring.borrow_mut().push(file, offset, bytes, sender)
        {
            // It runs after the tasks that are ready now, so their reads share a system call.
            driver.wake_by_ref();
        }
    }

    /// Submits reads and wakes those who wait for them, until the ring fails. Call it once.
    ///
    /// # Cancel safety
    /// Safe; the fetcher has ended then.
    pub async fn run(&self) -> io::Error {
        let _running = Running(self);
        poll_fn(|context| {
            match &mut *self.driver.borrow_mut() {
                Some(driver) => driver.clone_from(context.waker()),
                none => *none = Some(context.waker().clone()),
            }
            let mut ring = self.ring.borrow_mut();
            let polled = ring.submit().and_then(|()| {
                ring.poll_completions(context, |waiter, is_whole| {
                    // The request may have been cancelled.
                    let _ = waiter.send(is_whole);
                })
            });
            polled.err().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::rc::Rc;

    use futures_util::FutureExt as _;
    use rustix::fs::{Advice, fadvise};

    use super::*;
    use crate::TaskGroup;
    use crate::spawn::local_runtime;

    /// Calls `test` with a running fetcher and a file that is not cached, unless there is no ring.
    fn with_fetcher(test: impl AsyncFnOnce(&PageFetcher, &Arc<File>, TaskGroup)) {
        local_runtime().unwrap().block_on(async {
            let fetcher = match PageFetcher::new() {
                Ok(fetcher) => Rc::new(fetcher),
                Err(error) => return eprintln!("skipped, since there is no io_uring: {error}"),
            };
            let file = Arc::new(File::open(std::env::current_exe().unwrap()).unwrap());
            fadvise(&file, 0, None, Advice::DontNeed).unwrap();
            assert!(!fetcher.fetch(&file, 0, 1).await, "it does not run yet");
            let (tasks, running) = (TaskGroup::new("ring"), Rc::clone(&fetcher));
            let run = async move { drop(running.run().await) };
            tasks.spawn("ring", run).unwrap();
            while !fetcher.is_running() {
                tokio::task::yield_now().await;
            }
            test(fetcher.as_ref(), &file, tasks).await;
        });
    }

    #[test]
    fn only_a_whole_read_counts_as_fetched() {
        with_fetcher(async |fetcher, file, _tasks| {
            let length = file.metadata().unwrap().len();
            assert!(fetcher.fetch(file, length - 5_000, 5_000).await);
            assert!(!fetcher.fetch(file, length - 5_000, 5_001).await);
            assert!(!fetcher.fetch(file, 0, 1 << 20).await);
            let directory = Arc::new(File::open(std::env::temp_dir()).unwrap());
            assert!(!fetcher.fetch(&directory, 0, 1).await);
        });
    }

    #[test]
    fn cancelled_reads_keep_their_places_until_they_complete() {
        with_fetcher(async |fetcher, file, _tasks| {
            let mut queued = 0;
            while fetcher
                .fetch(file, queued * 100, 100)
                .now_or_never()
                .is_none()
            {
                queued += 1;
            }
            assert_eq!(queued, 512);
            while Arc::strong_count(file) > 1 {
                tokio::task::yield_now().await;
            }
            assert!(fetcher.fetch(file, 0, 100).await);
        });
    }

    #[test]
    fn a_fetcher_that_ends_releases_its_reads() {
        with_fetcher(async |fetcher, file, tasks| {
            drop(tasks);
            assert!(!fetcher.fetch(file, 0, 100).await);
            assert!(!fetcher.is_running());
        });
    }
}
