//! Reads that need the disk. Only this module takes blocking snapshots for a shard, and only read
//! threads get them.
//!
//! A read has two steps. `take` runs on the shard, and takes what the read needs from the memtables.
//! `read` combines that with the snapshot. It may yield, but must not wait for anything else.
//!
//! A read that meets a [long block](long_blocks) ends, waits on its shard for one of the node's few
//! permits for those, and starts again. So the memory for them does not grow with the number of readers.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

use backend::{ReadOptions, long_blocks};
use node_env::MemoryReservation;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::shard::{Shard, flushed_position};
use crate::commitlog::LogId;
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;
use crate::read::incomplete_rows::request_reader;

/// A read with long blocks holds up to three, which the default limit of a write keeps below 16 MiB.
const LONG_READ_BYTES: u64 = 3 * (16 << 20);

/// The permit to load long blocks, and their memory.
type LongPermit = (OwnedSemaphorePermit, MemoryReservation);

/// What a read holds until its thread is done with it.
struct Permits {
    _thread: OwnedSemaphorePermit,
    _long_blocks: Option<LongPermit>,
    refuses_long_blocks: bool,
}

/// Reads on the shard, and starts again on a read thread if that needs the disk.
///
/// `needs_disk` says that an earlier part of the request did, and is set if this one does.
pub(super) async fn on_shard_or_thread<I, P, T, R>(
    shard: &Shard,
    bypass_cache: bool,
    needs_disk: &mut bool,
    input: &I,
    take: impl Fn(&[&Memtable]) -> Result<P, StorageError>,
    read: R,
) -> Result<T, StorageError>
where
    I: Clone + Send + 'static,
    P: Send + 'static,
    T: Send + 'static,
    R: AsyncFn(&I, P, Reader) -> Result<T, StorageError> + Copy + Send + 'static,
{
    if !*needs_disk {
        let taken = shard.with_memtables(bypass_cache, |memtables, reader| {
            Ok((take(memtables)?, reader))
        });
        let done = match taken {
            Ok((taken, reader)) => read(input, taken, reader).await,
            Err(error) => Err(error),
        };
        match done {
            Err(error) if error.is_would_block() => *needs_disk = true,
            done => return done,
        }
    }
    // On the heap, so that other reads do not carry it.
    Box::pin(on_thread(shard, bypass_cache, || input.clone(), take, read)).await
}

/// Reads on a read thread. While those have too many reads, it waits for its place.
///
/// # Cancel safety
/// Safe; `read` ends when it next yields.
pub(super) async fn on_thread<I, P, T, R>(
    shard: &Shard,
    bypass_cache: bool,
    input: impl Fn() -> I,
    take: impl Fn(&[&Memtable]) -> Result<P, StorageError>,
    read: R,
) -> Result<T, StorageError>
where
    I: Send + 'static,
    P: Send + 'static,
    T: Send + 'static,
    R: AsyncFnOnce(&I, P, Reader) -> Result<T, StorageError> + Copy + Send + 'static,
{
    let mut long_permit = None;
    loop {
        let is_first = long_permit.is_none();
        let done = try_on_thread(shard, bypass_cache, long_permit, input(), &take, read).await;
        if !(is_first && done.as_ref().is_err_and(StorageError::is_would_block)) {
            return done;
        }
        drop(done);
        let permit = Arc::clone(&shard.node.long_read_permits)
            .acquire_owned()
            .await;
        let permit = permit.map_err(|_| StorageError::Stopped)?;
        // The permits bound this, so it need not wait. Caches and large writes make room for it.
        let memory = shard
            .node
            .env
            .memory
            .reserve(LONG_READ_BYTES, Duration::ZERO);
        long_permit = Some((permit, memory.await));
    }
}

/// Without `long_permit` it fails with an error that would block when it meets a long block.
async fn try_on_thread<I, P, T, R>(
    shard: &Shard,
    bypass_cache: bool,
    long_permit: Option<LongPermit>,
    input: I,
    take: impl FnOnce(&[&Memtable]) -> Result<P, StorageError>,
    read: R,
) -> Result<T, StorageError>
where
    I: Send + 'static,
    P: Send + 'static,
    T: Send + 'static,
    R: AsyncFnOnce(&I, P, Reader) -> Result<T, StorageError> + Send + 'static,
{
    let node = &shard.node;
    let is_local = shard.log.id().shard == LogId::LOCAL;
    let permits = if is_local {
        &node.local_thread_read_permits
    } else {
        &node.thread_read_permits
    };
    let permit = Arc::clone(permits).acquire_owned().await;
    let permit = Arc::new(Permits {
        _thread: permit.map_err(|_| StorageError::Stopped)?,
        // Group 0 must not wait behind the reads of clients.
        refuses_long_blocks: long_permit.is_none() && !is_local,
        _long_blocks: long_permit,
    });
    let options = ReadOptions {
        nonblocking: false,
        bypass_cache,
    };
    let (attached, reader, positions) = loop {
        let attached = shard.attached_memtables();
        let reader = request_reader(&*node.engine, &node.catalogs.spaces, options);
        let logs = purging_logs(shard, &attached);
        if logs.is_empty() {
            break (attached, reader, BTreeMap::new());
        }
        // Only the snapshot knows whether it has their flushes, and asking it may need the disk.
        let flushes = shard.counters.flushes.get();
        let arguments = (logs, (), reader.clone());
        let positions = run(shard, Arc::clone(&permit), arguments, flushed_positions).await?;
        // The snapshot may lack the rows of a memtable that has left the shard meanwhile.
        if shard.counters.flushes.get() == flushes {
            break (attached, reader, positions);
        }
    };
    // A flush that was not yet known to purge is installed after the snapshot was taken.
    let (taken, reader) = shard.with_memtables_beside(
        attached,
        reader,
        |_, log| Ok(positions.get(&log).copied()),
        |memtables, reader| Ok((take(memtables)?, reader)),
    )?;
    shard.counters.disk_reads.add(1);
    run(shard, permit, (input, taken, reader), read).await
}

/// The commit logs of the memtables whose flushes drop tombstones.
fn purging_logs(shard: &Shard, attached: &[Arc<Memtable>]) -> BTreeSet<LogId> {
    let sealed = shard.sealed.borrow();
    let memtables = sealed.iter().map(|one| &one.memtable).chain(attached);
    let logs = memtables.filter_map(|memtable| memtable.purging_log());
    logs.collect()
}

async fn flushed_positions(
    logs: &BTreeSet<LogId>,
    (): (),
    snapshot: Reader,
) -> Result<BTreeMap<LogId, u64>, StorageError> {
    let mut positions = BTreeMap::new();
    for &log in logs {
        if let Some(position) = flushed_position(&snapshot, log)? {
            positions.insert(log, position);
        }
    }
    Ok(positions)
}

/// Calls `read` on a read thread, which holds the permit until it has ended.
async fn run<I, P, T, R>(
    shard: &Shard,
    permit: Arc<Permits>,
    (input, taken, reader): (I, P, Reader),
    read: R,
) -> Result<T, StorageError>
where
    I: Send + 'static,
    P: Send + 'static,
    T: Send + 'static,
    R: AsyncFnOnce(&I, P, Reader) -> Result<T, StorageError> + Send + 'static,
{
    let (sender, receiver) = oneshot::channel::<thread::Result<Result<T, StorageError>>>();
    let job = Box::new(move || {
        let finish = || {
            let mut reading = pin!(read(&input, taken, reader));
            let mut context = Context::from_waker(Waker::noop());
            // The request may have timed out.
            while !sender.is_closed() {
                if let Poll::Ready(done) = reading.as_mut().poll(&mut context) {
                    return done;
                }
            }
            Err(StorageError::Stopped)
        };
        let done = catch_unwind(AssertUnwindSafe(|| {
            if permit.refuses_long_blocks {
                long_blocks::refusing(finish)
            } else {
                finish()
            }
        }));
        drop(permit);
        drop(sender.send(done));
    });
    shard.node.env.spawn.read_job("read from the disk", job)?;
    match receiver.await.map_err(|_| StorageError::Stopped)? {
        Ok(done) => done,
        // As on the shard, it costs the request and not the node.
        Err(panic) => resume_unwind(panic),
    }
}
