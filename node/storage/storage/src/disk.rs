//! A node's disks: its directories and keyring, their free space, and the reserve that keeps a full node manageable.
//!
//! ```text
//!  │ data, snapshots, commit logs │ writable │ unflushed │ margin │ reserve file │
//!                                 └──────── free space ───────────┘
//! ```
//!
//! The reserve is a file, so that no other program can take it. It is lent, by cutting it, only for as long as something needs it.
//! The commit log directory has a small one of its own.
//!
//! # Invariants
//! * A write that adds data is refused, before anything changes, unless the free space covers all unflushed rows and a margin.
//!   So clients never use the reserve.
//! * The reserve covers a flush of all unflushed rows and the rewrite of one data file, unless that exceeds a quarter of the disk.
//! * It is lent to flushes, to the commit log, to snapshots' records, and to compaction steps that free what they write. Deletes and
//!   Raft entries may use up half of it.
//! * It takes back a compaction step's loan when the step ends, and the space of old logs when they are removed, because another
//!   program may take whatever stays free.
//! * Its last part, the floor, is lent only to snapshots' records, so retries of other writes cannot hand all of it to another program.
//! * The state follows from the sizes alone, so the node accepts writes again as soon as there is space.

mod budget;
pub(crate) mod directories;
pub(crate) mod keyring_file;
pub(crate) mod plain_files;
mod reserve_file;
mod sizes;
pub(crate) mod watcher;

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_env::{Env, Files, NodeClock, Waker};
use parking_lot::Mutex;

pub use sizes::DiskState;

use crate::commitlog::LogDisk;
use crate::error::WriteError;
use crate::options::{Reserve, StorageOptions};
use budget::Budget;
use reserve_file::{Floor, ReserveFile};
use sizes::Sizes;

/// The reserve in the data directory, and the one in the commit log directory, which may be the same.
const DATA_RESERVE_FILE: &str = "reserve";
pub(crate) const LOG_RESERVE_FILE: &str = "log.reserve";

/// A manifest of the engine and the like, beside the rows of an ingest.
const RECORDS_BYTES: u64 = 512 << 10;

/// What the file system takes for a small file besides its content.
const FILE_OVERHEAD_BYTES: u64 = 16 << 10;

/// A manifest takes less than this part of the data that it lists.
const MANIFEST_SHARE: u64 = 1 << 18;

/// About the most that an ordinary compaction writes.
const MERGE_BYTES: i64 = 1 << 30;

/// The free space of a node at the last look.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskStatus {
    /// What the node accepts.
    pub state: DiskState,
    /// What may still be written before the node is full.
    pub writable_bytes: u64,
    /// What its reserve files hold.
    pub reserved_bytes: u64,
    /// The directory whose disk is shortest of space.
    pub directory: PathBuf,
    /// The free space there.
    pub free_bytes: u64,
}

/// The free space of a node's disks. Without a [`Reserve`] they always count as having room.
pub struct DiskSpace {
    reserve: Reserve,
    shards: u32,
    files: Arc<dyn Files>,
    clock: Arc<NodeClock>,
    data: Mutex<ReserveFile>,
    log: Mutex<ReserveFile>,
    /// A [`DiskState`], for the path of writes.
    state: AtomicU8,
    status: Mutex<DiskStatus>,
    /// The node is full when its unflushed rows exceed this.
    room_bytes: AtomicI64,
    /// The free space that is not for new data.
    margin_bytes: AtomicU64,
    /// Of all memtables, in steps.
    unflushed_bytes: AtomicU64,
    unflushed_peak_bytes: AtomicU64,
    data_bytes: AtomicU64,
    /// What running compaction steps may write and will give back, and the free and reserved space before them.
    loan_bytes: AtomicU64,
    spare_before_loan_bytes: AtomicU64,
    /// A write of the engine may have failed for lack of space.
    has_run_out: AtomicBool,
    watcher: OnceLock<Waker>,
}

impl DiskSpace {
    /// Finds the reserve files, and makes room for what a start writes. Blocks.
    pub(crate) fn open(env: &Env, options: &StorageOptions) -> Arc<Self> {
        let file = |directory: &Path, name| Mutex::new(ReserveFile::new(directory, name));
        let disk = Self {
            reserve: options.reserve,
            shards: options.shards,
            files: Arc::clone(&env.files),
            clock: Arc::clone(&env.clock),
            data: file(&options.directory, DATA_RESERVE_FILE),
            log: file(&options.log_directory, LOG_RESERVE_FILE),
            state: AtomicU8::new(DiskState::Ok as u8),
            status: Mutex::new(DiskStatus {
                directory: options.directory.clone(),
                ..DiskStatus::default()
            }),
            room_bytes: AtomicI64::new(i64::MAX),
            margin_bytes: AtomicU64::new(0),
            unflushed_bytes: AtomicU64::new(0),
            unflushed_peak_bytes: AtomicU64::new(0),
            data_bytes: AtomicU64::new(0),
            loan_bytes: AtomicU64::new(0),
            spare_before_loan_bytes: AtomicU64::new(0),
            has_run_out: AtomicBool::new(false),
            watcher: OnceLock::new(),
        };
        if disk.has_reserve() {
            disk.data.lock().find(&*disk.files);
            disk.log.lock().find(&*disk.files);
            disk.make_room(RECORDS_BYTES);
        }
        Arc::new(disk)
    }

    /// Whether the node keeps a reserve, and so watches its disks.
    #[must_use]
    pub fn has_reserve(&self) -> bool {
        self.reserve != Reserve::Off
    }

    /// What the node accepts now.
    #[must_use]
    #[inline]
    pub fn state(&self) -> DiskState {
        DiskState::from_byte(self.state.load(Relaxed))
    }

    /// Whether writes that add data are refused.
    #[must_use]
    #[inline]
    pub fn is_full(&self) -> bool {
        self.state.load(Relaxed) >= DiskState::Full as u8
    }

    /// Whether the node is full, or so close to it that ordinary compactions cannot be counted on to free space.
    pub(crate) fn is_tight(&self) -> bool {
        let is_close = self.room_bytes.load(Relaxed) < MERGE_BYTES;
        self.is_full() || self.state() == DiskState::Low && is_close
    }

    /// The sizes of about a second ago; all zero without a reserve.
    #[must_use]
    pub fn status(&self) -> DiskStatus {
        DiskStatus {
            state: self.state(),
            ..self.status.lock().clone()
        }
    }

    /// How much of the free space of the data directory is not for new data.
    #[must_use]
    pub fn margin_bytes(&self) -> u64 {
        self.margin_bytes.load(Relaxed)
    }

    /// Whether a write may be accepted. One that `adds_data` is refused first; others free space or keep the cluster going.
    ///
    /// # Errors
    /// [`WriteError::DiskFull`].
    pub fn check_write(&self, adds_data: bool) -> Result<(), WriteError> {
        let accepts_deletes = match self.state() {
            DiskState::Ok | DiskState::Low => return Ok(()),
            DiskState::Full if !adds_data => return Ok(()),
            DiskState::Full => true,
            DiskState::Exhausted => false,
        };
        Err(WriteError::DiskFull {
            directory: self.status.lock().directory.clone(),
            accepts_deletes,
        })
    }

    /// Lends from the reserve until so many bytes can be written to the data directory, down to its floor. Blocks.
    pub fn make_room(&self, bytes: u64) {
        if self.has_reserve() {
            self.lend(&self.data, self.needed_bytes(bytes), Floor::Kept);
        }
    }

    /// The free space that a write of so many bytes needs. A running compaction step counts on free space too.
    fn needed_bytes(&self, bytes: u64) -> u64 {
        let records_bytes = RECORDS_BYTES + self.data_bytes.load(Relaxed) / MANIFEST_SHARE;
        bytes.saturating_add(records_bytes + self.loan_bytes.load(Relaxed))
    }

    /// As [`DiskSpace::make_room`], for a small file that a statement waits for, which may also take the floor. Blocks.
    pub fn make_room_for_record(&self, bytes: u64) {
        if self.has_reserve() {
            self.make_room(bytes);
            self.lend(
                &self.data,
                bytes.saturating_add(FILE_OVERHEAD_BYTES),
                Floor::Lent,
            );
        }
    }

    /// Whether there is room now.
    fn lend(&self, reserve: &Mutex<ReserveFile>, bytes: u64, floor: Floor) -> bool {
        let mut reserve = reserve.lock();
        let held_bytes = reserve.held_bytes();
        let has_room = reserve.lend(&*self.files, bytes, floor, self.clock.monotonic());
        if reserve.held_bytes() < held_bytes {
            self.wake_watcher();
        }
        has_room
    }

    /// As [`DiskSpace::make_room`], after a job of the flush worker has run out of space. Rows are written whole, however little of
    /// them has changed, so it gets twice the free space. If another program has taken that, the reserve must not follow it. Blocks.
    pub(crate) fn make_more_room(&self, bytes: u64) {
        if self.has_reserve() {
            let free_bytes = self.data.lock().known_free_bytes(&*self.files);
            self.make_room(bytes.max(free_bytes.saturating_mul(2)));
        }
    }

    /// Refills the reserve of the data directory with the space of files that were just removed. Blocks.
    pub(crate) fn files_removed(&self) {
        if self.has_reserve() {
            self.refill(&mut self.data.lock(), self.clock.monotonic());
        }
    }

    fn refill(&self, reserve: &mut ReserveFile, now: Duration) {
        if let Some(sizes) = self.sizes(reserve) {
            let kept_bytes = sizes.margin() + sizes.unflushed + self.loan_bytes.load(Relaxed);
            reserve.refill(&*self.files, kept_bytes, now);
        }
    }

    pub(crate) fn engine_ran_out(&self) {
        self.has_run_out.store(true, Relaxed);
    }

    /// A shard's memtables have grown or shrunk.
    pub(crate) fn unflushed_changed(&self, before: u64, now: u64) {
        if !self.has_reserve() {
            return;
        }
        let change = now.wrapping_sub(before);
        let all = self.unflushed_bytes.fetch_add(change, Relaxed);
        let all = all.wrapping_add(change);
        // Writers may be quicker than the next look.
        let is_full = all.cast_signed() > self.room_bytes.load(Relaxed);
        let has_filled =
            is_full && self.state.fetch_max(DiskState::Full as u8, Relaxed) < DiskState::Full as u8;
        let is_peak = all > self.unflushed_peak_bytes.load(Relaxed);
        if is_peak {
            // Ahead of the writers, so that the reserve grows in few steps.
            self.unflushed_peak_bytes.fetch_max(all + all / 4, Relaxed);
        }
        if has_filled || is_peak || now < before {
            self.wake_watcher();
        }
    }

    fn wake_watcher(&self) {
        if let Some(watcher) = self.watcher.get() {
            watcher.wake();
        }
    }

    /// The sizes of the data directory now; `None` if its file system does not tell. Blocks.
    fn sizes(&self, reserve: &ReserveFile) -> Option<Sizes> {
        let (free, held) = (reserve.free_bytes(&*self.files)?, reserve.held_bytes());
        let before_loan = self.spare_before_loan_bytes.load(Relaxed);
        let written = before_loan.saturating_sub(free.saturating_add(held));
        Some(Sizes {
            reserve: self.reserve,
            data: self.data_bytes.load(Relaxed),
            free,
            held,
            wanted: reserve.wanted_bytes,
            unflushed: self.unflushed_bytes.load(Relaxed),
            loan: self.loan_bytes.load(Relaxed).min(written),
        })
    }

    /// What the next compaction step may write; `None` for any amount. Blocks.
    pub(crate) fn budget(&self) -> Option<Budget<'_>> {
        let sizes = self
            .has_reserve()
            .then(|| self.sizes(&self.data.lock()))??;
        Some(Budget::new(self, sizes))
    }
}

impl LogDisk for DiskSpace {
    fn has_reserve(&self) -> bool {
        Self::has_reserve(self)
    }

    fn is_full(&self) -> bool {
        Self::is_full(self)
    }

    fn make_room_for_log(&self, bytes: u64) {
        if !self.lend(&self.log, bytes, Floor::Lent) {
            // That helps if both are on one disk, and does nothing if the data has room.
            self.make_room(bytes);
        }
    }

    fn log_free_bytes(&self) -> u64 {
        self.log.lock().known_free_bytes(&*self.files)
    }
}
