//! The rings themselves, behind safe interfaces. All unsafe code of the server is here.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::task::{Context, Poll};

use io_uring::squeue::Flags;
use io_uring::types::{Fd, FsyncFlags};
use io_uring::{IoUring, opcode};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The most reads of one ring. Its completion queue is twice as long, and so never overflows.
const READS_MAX: u32 = 512;

/// The most bytes of one read.
const READ_BYTES_MAX: usize = 256 << 10;

fn new_ring(entries: u32) -> io::Result<IoUring> {
    let mut builder: io_uring::Builder = IoUring::builder();
    // With this flag of Linux 5.19, a completion does not interrupt the running thread.
    let ring = builder.setup_coop_taskrun().build(entries);
    let ring = ring.or_else(|_| IoUring::new(entries))?;
    // Older kernels hand buffered reads to threads that are outside the process and its limits.
    if !ring.params().is_feature_native_workers() {
        let why = "the kernel is older than Linux 5.12";
        return Err(io::Error::new(io::ErrorKind::Unsupported, why));
    }
    Ok(ring)
}

/// A read that the kernel has, or will get.
struct PendingRead<T> {
    /// It keeps the descriptor open.
    _file: Arc<File>,
    bytes: u32,
    waiter: T,
}

/// Reads that only fill the page cache. Each has a waiter `T`, which comes back with its outcome.
pub(super) struct ReadRing<T> {
    /// A duplicate of the ring's descriptor, which is readable while there are completions.
    readiness: AsyncFd<OwnedFd>,
    ring: IoUring,
    /// All reads write into its spare capacity, and nobody looks at their bytes.
    sink: Vec<u8>,
    /// The reads by their numbers, and the numbers that are free.
    reads: Vec<Option<PendingRead<T>>>,
    free: Vec<u16>,
    /// The reads that the kernel has not completed, also after [`Self::abandon`].
    in_flight: u32,
}

impl<T> ReadRing<T> {
    /// Needs a runtime with an I/O driver.
    #[expect(unsafe_code, reason = "tokio cannot check who owns a descriptor")]
    pub(super) fn new() -> io::Result<Self> {
        let ring = new_ring(READS_MAX)?;
        let descriptor = ring.as_fd().try_clone_to_owned()?;
        // SAFETY: The `AsyncFd` owns the descriptor, and nothing replaces it.
        let readiness = unsafe { AsyncFd::register_with_interest(descriptor, Interest::READABLE) }?;
        Ok(Self {
            readiness,
            ring,
            sink: Vec::with_capacity(READ_BYTES_MAX),
            reads: (0..READS_MAX).map(|_| None).collect(),
            free: (0..=u16::MAX).take(READS_MAX as usize).collect(),
            in_flight: 0,
        })
    }

    /// Queues a read for the next [`Self::submit`]. Returns `false` if it is too long, or there are
    /// too many.
    #[expect(unsafe_code, reason = "the kernel writes to a buffer later")]
    pub(super) fn push(&mut self, file: &Arc<File>, offset: u64, bytes: usize, waiter: T) -> bool {
        let bytes = u32::try_from(bytes)
            .ok()
            .filter(|_| bytes <= self.sink.capacity());
        let (Some(bytes), Some(&number)) = (bytes, self.free.last()) else {
            return false;
        };
        let Some(slot) = self.reads.get_mut(usize::from(number)) else {
            unreachable!("read {number} has no slot")
        };
        let entry = opcode::Read::new(Fd(file.as_raw_fd()), self.sink.as_mut_ptr(), bytes)
            .offset(offset)
            .build()
            .user_data(number.into());
        // SAFETY: The sink has room for `bytes`. It is never resized or read, and `drop` leaks it
        // while a read is in flight. The slot keeps the file open until the read has completed, or
        // until `abandon`, after which nothing is submitted.
        if unsafe { self.ring.submission().push(&entry) }.is_err() {
            return false;
        }
        *slot = Some(PendingRead {
            _file: Arc::clone(file),
            bytes,
            waiter,
        });
        self.free.pop();
        self.in_flight += 1;
        true
    }

    /// Gives the queued reads to the kernel, usually in one system call. It does not wait for them.
    pub(super) fn submit(&mut self) -> io::Result<()> {
        while !self.reads.is_empty() && !self.ring.submission().is_empty() {
            match self.ring.submit() {
                Ok(0) => return Err(io::Error::other("the kernel has taken no read")),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Tells `completed` of each finished read, and whether it got all its bytes. The task of
    /// `context` is woken when there are more.
    pub(super) fn poll_completions(
        &mut self,
        context: &mut Context<'_>,
        mut completed: impl FnMut(T, bool),
    ) -> io::Result<()> {
        loop {
            for completion in self.ring.completion() {
                self.in_flight -= 1;
                let number = u16::try_from(completion.user_data()).unwrap_or(u16::MAX);
                let slot = self.reads.get_mut(usize::from(number));
                if let Some(read) = slot.and_then(Option::take) {
                    self.free.push(number);
                    let is_whole = u32::try_from(completion.result()) == Ok(read.bytes);
                    completed(read.waiter, is_whole);
                }
            }
            if self.in_flight == 0 {
                return Ok(());
            }
            match self.readiness.poll_read_ready(context) {
                // Completions that came before this are taken in the next pass.
                Poll::Ready(ready) => ready?.clear_ready(),
                Poll::Pending => return Ok(()),
            }
        }
    }

    /// Drops all waiters. It takes and submits no read afterwards.
    pub(super) fn abandon(&mut self) {
        self.reads.clear();
        self.free.clear();
    }
}

impl<T> Drop for ReadRing<T> {
    fn drop(&mut self) {
        // Closing a ring does not wait for its reads, and a disk that hangs must not stop a shutdown.
        if self.in_flight > 0 {
            std::mem::forget(std::mem::take(&mut self.sink));
        }
    }
}

/// Writes that are linked to an `fdatasync`, for a thread that waits for both.
pub(super) struct SyncRing {
    /// `None` once the kernel has rejected a submission.
    ring: Option<IoUring>,
}

impl SyncRing {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self {
            ring: Some(new_ring(2)?),
        })
    }

    /// Returns the results of the write and of the sync, as bytes or negated error numbers. The
    /// second is `None` if the sync was not submitted. The whole is `None` if nothing was.
    #[expect(unsafe_code, reason = "the kernel reads a borrowed buffer")]
    pub(super) fn write_and_sync(
        &mut self,
        file: BorrowedFd<'_>,
        offset: u64,
        bytes: &[u8],
    ) -> Option<(i32, Option<i32>)> {
        let (file, length) = (Fd(file.as_raw_fd()), u32::try_from(bytes.len()).ok()?);
        let write = opcode::Write::new(file, bytes.as_ptr(), length).offset(offset);
        let sync = opcode::Fsync::new(file).flags(FsyncFlags::DATASYNC);
        let entries = [
            write.build().flags(Flags::IO_LINK).user_data(0),
            sync.build().user_data(1),
        ];
        // An early return drops the ring, with whatever the kernel has not taken.
        let mut ring = self.ring.take()?;
        // SAFETY: The buffer and the descriptor are borrowed for this call, which returns only when
        // each entry has completed or can no longer be submitted.
        unsafe { ring.submission().push_multiple(&entries) }.ok()?;
        while ring
            .submit_and_wait(2)
            .is_err_and(|error| error.kind() == io::ErrorKind::Interrupted)
            && ring.submission().len() == 2
        {}
        // A sync that is submitted later has lost its link, and could overtake the write.
        let submitted = 2 - ring.submission().len();
        let (mut written, mut synced) = (None, None);
        let mut left = submitted;
        loop {
            for completion in ring.completion() {
                if completion.user_data() == 0 {
                    written = Some(completion.result());
                } else {
                    synced = Some(completion.result());
                }
                left -= 1;
            }
            if left == 0 {
                break;
            }
            // Waiting would submit the rest. After an error the buffer is still in use, so it goes on.
            if submitted < 2 || ring.submit_and_wait(left).is_err() {
                std::thread::yield_now();
            }
        }
        if submitted == 2 {
            self.ring = Some(ring);
        }
        Some((written?, synced))
    }
}
