//! The engines' part of a disk: what each database of `memory` holds, and which faults are to come.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use backend::Error;
use parking_lot::{Mutex, MutexGuard};

#[cfg(feature = "simulation")]
use crate::device::Device;
use crate::mix::mix;
#[cfg(not(feature = "simulation"))]
use crate::no_device::Device;
use crate::run::Version;

/// Something an engine asks of the disk; the sync points at which faults strike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// An entry of an ingest is written.
    Put,
    /// An ingest becomes durable and visible.
    Install,
    /// A compaction writes its result.
    Compact,
    /// A value is read, or with `sstable` a part of a file.
    Read,
}

/// A simulated disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The disk is full, for this operation.
    NoSpace,
    /// The disk reports an I/O error, for this operation.
    Io,
    /// The machine loses power; the seed decides whether an install that was in progress is there afterwards.
    Crash {
        /// Decides what survives.
        seed: u64,
    },
}

type Observer = Arc<dyn Fn(Operation) + Send + Sync>;

/// The engines' part of a disk in memory; clones are handles of the same one.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    pub(crate) device: Device,
    state: Arc<Mutex<State>>,
    pub(crate) observer: Arc<Mutex<Option<Observer>>>,
    /// Held over each install; a test holds it to see that reads do not wait.
    pub(crate) install: Arc<Mutex<()>>,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) directories: BTreeMap<PathBuf, Directory>,
    /// It follows the device's, which grows with each crash. Handles of an older one are dead.
    epoch: u64,
    pub(crate) refusing: Option<Fault>,
    /// Faults to come: after so many more operations of that kind.
    pub(crate) faults: Vec<(Operation, u64, Fault)>,
    /// Every so many nonblocking reads, one misses the cache; and how many have come since the last miss.
    pub(crate) cache_misses: Option<(u64, u64)>,
    pub(crate) cache_bytes: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) version: Arc<Version>,
    directory_lock: Weak<DirectoryLock>,
    /// Bytes of the ingest in progress.
    unfinished_bytes: u64,
    /// What a crash left of an ingest; the next open removes it.
    torn_bytes: u64,
}

impl Directory {
    pub(crate) fn with(version: Arc<Version>) -> Self {
        Self {
            version,
            ..Self::default()
        }
    }

    fn bytes(&self) -> u64 {
        self.version.bytes() + self.unfinished_bytes + self.torn_bytes
    }
}

/// Names a directory, and the run of the machine in which it was opened.
#[derive(Debug)]
pub(crate) struct Lease {
    directory: PathBuf,
    epoch: u64,
}

/// Shows that a directory is in use; an open engine, its snapshots and its scans share it.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    epoch: u64,
}

impl fmt::Debug for MemoryDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryDisk").finish_non_exhaustive()
    }
}

impl MemoryDisk {
    /// An empty disk of its own, without a limit and without faults.
    #[must_use]
    pub fn new() -> Self {
        Self::with_device(Device::default())
    }

    pub(crate) fn with_device(device: Device) -> Self {
        Self {
            device,
            ..Self::default()
        }
    }

    /// The machine's files may have crashed the device, so this is where the engines learn of it.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        let (mut state, epoch) = (self.state.lock(), self.device.epoch());
        if state.epoch != epoch {
            state.restart(epoch);
            self.account(&state);
        }
        state
    }

    fn lock_alive(&self, lease: &Lease) -> Result<MutexGuard<'_, State>, Error> {
        let state = self.lock();
        let is_alive = state.epoch == lease.epoch && self.device.is_up();
        is_alive.then_some(state).ok_or(Error::Closed)
    }

    /// Tells the device how much space the directories take. Every change of them must end with it.
    pub(crate) fn account(&self, state: &State) {
        let bytes = || state.directories.values().map(Directory::bytes).sum();
        self.device.set_used_bytes(bytes);
    }

    fn fits(&self, bytes: u64, operation: Operation) -> Result<(), Error> {
        let fits = self.device.has_room_for(bytes).then_some(());
        fits.ok_or_else(|| no_space(operation))
    }

    pub(crate) fn cache_bytes(&self) -> Option<u64> {
        self.lock().cache_bytes
    }

    /// Counts a nonblocking read.
    pub(crate) fn read_cached(&self) -> Result<(), Error> {
        if let Some((period, reads)) = &mut self.lock().cache_misses {
            *reads += 1;
            if reads >= period {
                *reads = 0;
                return Err(Error::would_block());
            }
        }
        Ok(())
    }

    pub(crate) fn notify(&self, operation: Operation) {
        let observer = self.observer.lock().clone();
        if let Some(observer) = observer {
            observer(operation);
        }
    }

    /// Takes a directory into use, making it when it is missing, and removes what a crash left there.
    pub(crate) fn open(&self, path: &Path) -> Result<(Lease, Arc<DirectoryLock>), Error> {
        let mut state = self.lock();
        let epoch = state.epoch;
        let directory = state.directories.entry(path.to_owned()).or_default();
        if directory
            .directory_lock
            .upgrade()
            .is_some_and(|directory_lock| directory_lock.epoch == epoch)
        {
            return Err(Error::Locked {
                directory: path.to_owned(),
            });
        }
        let directory_lock = Arc::new(DirectoryLock { epoch });
        directory.directory_lock = Arc::downgrade(&directory_lock);
        directory.torn_bytes = 0;
        self.account(&state);
        Ok((
            Lease {
                directory: path.to_owned(),
                epoch,
            },
            directory_lock,
        ))
    }

    /// The version of a directory, unless a crash came in between.
    pub(crate) fn version(&self, lease: &Lease) -> Result<Arc<Version>, Error> {
        let state = self.lock_alive(lease)?;
        let directory = state.directories.get(&lease.directory);
        Ok(directory
            .map(|directory| directory.version.clone())
            .unwrap_or_default())
    }

    /// Announces an operation; the fault that is due strikes.
    pub(crate) fn operate(&self, lease: &Lease, operation: Operation) -> Result<(), Error> {
        self.notify(operation);
        let mut state = self.lock_alive(lease)?;
        match state.due(operation) {
            None => Ok(()),
            Some(Fault::Crash { seed }) => {
                self.device.cut_power(seed);
                Err(Error::Closed)
            }
            Some(Fault::NoSpace) => Err(no_space(operation)),
            Some(Fault::Io) => Err(io_error(operation)),
        }
    }

    /// Reserves space for bytes of an ingest in progress.
    pub(crate) fn reserve(&self, lease: &Lease, bytes: u64) -> Result<(), Error> {
        let mut state = self.lock_alive(lease)?;
        self.fits(bytes, Operation::Put)?;
        if let Some(directory) = state.directories.get_mut(&lease.directory) {
            directory.unfinished_bytes += bytes;
        }
        self.account(&state);
        Ok(())
    }

    /// Gives back what [`reserve`](Self::reserve) took.
    pub(crate) fn release(&self, lease: &Lease, bytes: u64) {
        let mut state = self.lock();
        if state.epoch != lease.epoch {
            return;
        }
        if let Some(directory) = state.directories.get_mut(&lease.directory) {
            let reserved = directory.unfinished_bytes;
            assert!(
                bytes <= reserved,
                "released {bytes} bytes of an ingest, but only {reserved} were reserved"
            );
            directory.unfinished_bytes = reserved - bytes;
        }
        self.account(&state);
    }

    /// Replaces the version of a directory by what `change` makes of it: the one commit there is.
    ///
    /// A crash that strikes here leaves the old or the new one, as its seed decides.
    pub(crate) fn install(
        &self,
        lease: &Lease,
        operation: Operation,
        extra_bytes: u64,
        change: impl FnOnce(&Version) -> Version,
    ) -> Result<(), Error> {
        self.notify(operation);
        let _install = self.install.lock();
        let mut state = self.lock_alive(lease)?;
        if !self.device.count_change() {
            return Err(Error::Closed);
        }
        let fault = state.due(operation);
        match fault {
            Some(Fault::NoSpace) => return Err(no_space(operation)),
            Some(Fault::Io) => return Err(io_error(operation)),
            Some(Fault::Crash { seed }) if mix(seed) & 1 == 0 => {
                self.device.cut_power(seed);
                return Err(Error::Closed);
            }
            Some(Fault::Crash { .. }) | None => {}
        }
        if extra_bytes > 0 {
            self.fits(extra_bytes, operation)?;
        }
        if let Some(directory) = state.directories.get_mut(&lease.directory) {
            directory.version = Arc::new(change(&directory.version));
        }
        self.account(&state);
        match fault {
            Some(Fault::Crash { seed }) => {
                self.device.cut_power(seed);
                Err(Error::Closed)
            }
            Some(Fault::NoSpace | Fault::Io) | None => Ok(()),
        }
    }

    /// Makes a directory with the given content; it must be missing or empty.
    pub(crate) fn create(
        &self,
        lease: &Lease,
        path: &Path,
        version: Arc<Version>,
    ) -> Result<(), Error> {
        let mut state = self.lock_alive(lease)?;
        let target = state.directories.get(path);
        if target.is_some_and(|target| {
            !target.version.runs.is_empty() || target.directory_lock.strong_count() > 0
        }) {
            return Err(Error::NotEmpty {
                directory: path.to_owned(),
            });
        }
        self.fits(version.bytes(), Operation::Compact)?;
        let directory = Directory::with(version);
        state.directories.insert(path.to_owned(), directory);
        self.account(&state);
        Ok(())
    }
}

impl State {
    /// A part of each ingest in progress takes up space until the next open.
    fn restart(&mut self, epoch: u64) {
        self.epoch = epoch;
        self.faults.clear();
        self.refusing = None;
        for (salt, directory) in (0..).zip(self.directories.values_mut()) {
            let unfinished_bytes = std::mem::take(&mut directory.unfinished_bytes);
            directory.torn_bytes += mix(mix(epoch) ^ salt) % (unfinished_bytes + 1);
        }
    }

    /// The injected fault whose turn has come with this operation, if any.
    pub(crate) fn planned(&mut self, operation: Operation) -> Option<Fault> {
        let mut due = None;
        self.faults.retain_mut(|(kind, skip, fault)| {
            if *kind != operation {
                return true;
            }
            if *skip > 0 || due.is_some() {
                *skip = skip.saturating_sub(1);
                return true;
            }
            due = Some(*fault);
            false
        });
        due
    }

    /// The fault that strikes this operation, if any.
    fn due(&mut self, operation: Operation) -> Option<Fault> {
        let due = self.planned(operation);
        match operation {
            Operation::Read => due,
            Operation::Put | Operation::Install | Operation::Compact => due.or(self.refusing),
        }
    }
}

fn doing(operation: Operation) -> &'static str {
    match operation {
        Operation::Put => "write an entry of an ingest",
        Operation::Install => "install an ingest",
        Operation::Compact => "write a compacted run",
        Operation::Read => "read a value",
    }
}

fn no_space(operation: Operation) -> Error {
    Error::io(
        doing(operation),
        io::Error::from(io::ErrorKind::StorageFull),
    )
}

fn io_error(operation: Operation) -> Error {
    Error::io(doing(operation), io::Error::other("simulated I/O error"))
}
