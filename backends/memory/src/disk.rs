//! The simulated disk: what every directory holds, how much fits, and which faults are to come.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use backend::Error;
use parking_lot::{Mutex, MutexGuard};

use crate::file_tree::FileTree;
use crate::mix::{Dice, mix};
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

const KEYS_OF_FILES: &str = "only the memory engine loses chosen keys; use it, or call `damage`";

type Observer = Arc<dyn Fn(Operation) + Send + Sync>;

/// A disk in memory; clones are handles of the same one.
#[derive(Clone, Default)]
pub struct MemoryDisk {
    state: Arc<Mutex<State>>,
    observer: Arc<Mutex<Option<Observer>>>,
    /// Held over each install; a test holds it to see that reads do not wait.
    pub(crate) install: Arc<Mutex<()>>,
}

#[derive(Default)]
pub(crate) struct State {
    /// What `sstable` engines store.
    pub(crate) files: FileTree,
    /// Decides where in an operation on files a fault strikes.
    pub(crate) dice: Dice,
    directories: BTreeMap<PathBuf, Directory>,
    /// Grows with each crash; handles of an older one are dead.
    pub(crate) epoch: u64,
    capacity_bytes: Option<u64>,
    pub(crate) refusing: Option<Fault>,
    /// Faults to come: after so many more operations of that kind.
    faults: Vec<(Operation, u64, Fault)>,
    /// Every so many nonblocking reads, one misses the cache; and how many have come since the last miss.
    cache_misses: Option<(u64, u64)>,
    cache_bytes: Option<u64>,
}

#[derive(Default)]
struct Directory {
    version: Arc<Version>,
    directory_lock: Weak<DirectoryLock>,
    /// Bytes of the ingest in progress.
    unfinished_bytes: u64,
    /// What a crash left of an ingest; the next open removes it.
    torn_bytes: u64,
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
        let state = self.lock();
        f.debug_struct("MemoryDisk")
            .field("directories", &state.directories.keys())
            .field("epoch", &state.epoch)
            .finish_non_exhaustive()
    }
}

impl MemoryDisk {
    /// An empty disk without a limit and without faults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Another disk with what is installed on this one now.
    #[must_use]
    pub fn copy(&self) -> Self {
        let copy = Self::new();
        copy.lock().files = self.lock().files.copy();
        for (path, directory) in &self.lock().directories {
            let directory = Directory {
                version: Arc::clone(&directory.version),
                ..Directory::default()
            };
            copy.lock().directories.insert(path.clone(), directory);
        }
        copy
    }

    /// Removes a directory with all below it, as a node does with a checkpoint.
    pub fn remove_directory(&self, directory: &Path) {
        let mut state = self.lock();
        state
            .directories
            .retain(|path, _| !path.starts_with(directory));
        state.files.remove_directory(directory);
    }

    /// Limits the bytes of all directories together, ingests in progress included; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().capacity_bytes = bytes;
    }

    /// Bytes in use.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.lock().used_bytes()
    }

    /// Lets every write fail in this way until it is called with `None`.
    ///
    /// [`Fault::Crash`] strikes once. [`Fault::NoSpace`] spares writes into space that a file has.
    pub fn refuse_writes(&self, fault: Option<Fault>) {
        self.lock().refusing = fault;
    }

    /// Lets the operation fail that comes after `skip` more of its kind.
    pub fn inject(&self, operation: Operation, skip: u64, fault: Fault) {
        self.lock().faults.push((operation, skip, fault));
    }

    /// Lets every `period`th nonblocking read miss the cache, so that it would block; `None` ends that.
    pub fn miss_cache_every(&self, period: Option<u64>) {
        self.lock().cache_misses = period.map(|period| (period, 0));
    }

    /// Lets the engines on it report a block cache of this size, which they do not have.
    pub fn set_cache_bytes(&self, bytes: Option<u64>) {
        self.lock().cache_bytes = bytes;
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

    /// Calls `observer` before each operation, for delays in simulated time and for traces.
    ///
    /// The observer must not use the disk or its engines.
    pub fn observe(&self, observer: impl Fn(Operation) + Send + Sync + 'static) {
        *self.observer.lock() = Some(Arc::new(observer));
    }

    pub(crate) fn notify(&self, operation: Operation) {
        let observer = self.observer.lock().clone();
        if let Some(observer) = observer {
            observer(operation);
        }
    }

    /// Loses power: engines, snapshots and ingests of before are dead, what was not installed is gone.
    ///
    /// The seed decides how much of an ingest in progress takes up space until the next open, and which
    /// of the writes and names that were not synced are lost or torn.
    pub fn crash(&self, seed: u64) {
        self.lock().crash(seed);
    }

    /// Turns one stored bit of a directory over; false when there is none. Of files, it takes those with
    /// SSTables.
    #[must_use]
    pub fn damage(&self, directory: &Path, seed: u64) -> bool {
        let mut state = self.lock();
        if state.files.has_directory(directory) {
            let has_sstables = |name: &str| name.ends_with(".sst");
            return state.files.damage(directory, has_sstables, &mut Dice(seed));
        }
        let Some(directory) = state.directories.get_mut(directory) else {
            return false;
        };
        let mut version = Version::clone(&directory.version);
        let Some(entries) = version
            .runs
            .iter()
            .map(|run| run.len())
            .sum::<u64>()
            .checked_sub(1)
        else {
            return false;
        };
        let mut nth = usize::try_from(mix(seed) % (entries + 1)).unwrap_or(0);
        for run in &mut version.runs {
            let len = usize::try_from(run.len()).unwrap_or(usize::MAX);
            if nth < len {
                Arc::make_mut(run).damage(nth, mix(seed ^ 1));
                directory.version = Arc::new(version);
                return true;
            }
            nth -= len;
        }
        false
    }

    /// Turns one bit of the newest entry of a key over; false when there is none.
    ///
    /// # Panics
    /// If the directory holds files, in which only the engine can find a key.
    #[must_use]
    pub fn damage_key(&self, directory: &Path, key: &[u8]) -> bool {
        let mut state = self.lock();
        assert!(!state.files.has_directory(directory), "{KEYS_OF_FILES}");
        let Some(directory) = state.directories.get_mut(directory) else {
            return false;
        };
        let runs = &mut Arc::make_mut(&mut directory.version).runs;
        let found = runs.iter_mut().find_map(|run| {
            let nth = run.iter().position(|(stored, _)| stored == key)?;
            Some((run, nth))
        });
        found
            .map(|(run, nth)| Arc::make_mut(run).damage(nth, 0))
            .is_some()
    }

    /// Loses the entries of `keys`, as with a damaged block. Reads of them fail until they are marked as restored.
    ///
    /// # Panics
    /// As [`damage_key`](Self::damage_key).
    pub fn lose(&self, directory: &Path, keys: Range<Vec<u8>>) {
        assert!(
            !self.lock().files.has_directory(directory),
            "{KEYS_OF_FILES}"
        );
        if let Some(directory) = self.lock().directories.get_mut(directory) {
            directory.version = Arc::new(directory.version.losing(keys));
        }
    }

    /// Calls `body` while an install is held back, as if its sync took that long.
    ///
    /// For the conformance check of C16.
    pub fn while_install_held(&self, body: &mut dyn FnMut()) {
        let _held = self.install.lock();
        body();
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
        let state = self.lock();
        state.alive(lease)?;
        let directory = state.directories.get(&lease.directory);
        Ok(directory
            .map(|directory| directory.version.clone())
            .unwrap_or_default())
    }

    /// Announces an operation; the fault that is due strikes.
    pub(crate) fn operate(&self, lease: &Lease, operation: Operation) -> Result<(), Error> {
        self.notify(operation);
        let mut state = self.lock();
        state.alive(lease)?;
        match state.due(operation) {
            None => Ok(()),
            Some(Fault::Crash { seed }) => {
                state.crash(seed);
                Err(Error::Closed)
            }
            Some(Fault::NoSpace) => Err(no_space(operation)),
            Some(Fault::Io) => Err(io_error(operation)),
        }
    }

    /// Reserves space for bytes of an ingest in progress.
    pub(crate) fn reserve(&self, lease: &Lease, bytes: u64) -> Result<(), Error> {
        let mut state = self.lock();
        state.alive(lease)?;
        state.fits(bytes, Operation::Put)?;
        if let Some(directory) = state.directories.get_mut(&lease.directory) {
            directory.unfinished_bytes += bytes;
        }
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
        let mut state = self.lock();
        state.alive(lease)?;
        let fault = state.due(operation);
        match fault {
            Some(Fault::NoSpace) => return Err(no_space(operation)),
            Some(Fault::Io) => return Err(io_error(operation)),
            Some(Fault::Crash { seed }) if mix(seed) & 1 == 0 => {
                state.crash(seed);
                return Err(Error::Closed);
            }
            Some(Fault::Crash { .. }) | None => {}
        }
        if extra_bytes > 0 {
            state.fits(extra_bytes, operation)?;
        }
        if let Some(directory) = state.directories.get_mut(&lease.directory) {
            directory.version = Arc::new(change(&directory.version));
        }
        match fault {
            Some(Fault::Crash { seed }) => {
                state.crash(seed);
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
        let mut state = self.lock();
        state.alive(lease)?;
        let target = state.directories.get(path);
        if target.is_some_and(|target| {
            !target.version.runs.is_empty() || target.directory_lock.strong_count() > 0
        }) {
            return Err(Error::NotEmpty {
                directory: path.to_owned(),
            });
        }
        state.fits(version.bytes(), Operation::Compact)?;
        state.directories.insert(
            path.to_owned(),
            Directory {
                version,
                ..Directory::default()
            },
        );
        Ok(())
    }
}

impl State {
    fn alive(&self, lease: &Lease) -> Result<(), Error> {
        if lease.epoch == self.epoch {
            Ok(())
        } else {
            Err(Error::Closed)
        }
    }

    pub(crate) fn crash(&mut self, seed: u64) {
        self.files.crash(&mut Dice(seed));
        self.epoch += 1;
        self.faults.clear();
        self.refusing = None;
        for (salt, directory) in (0..).zip(self.directories.values_mut()) {
            let unfinished_bytes = std::mem::take(&mut directory.unfinished_bytes);
            directory.torn_bytes += mix(seed ^ salt) % (unfinished_bytes + 1);
        }
    }

    fn used_bytes(&self) -> u64 {
        let bytes = |directory: &Directory| {
            directory.version.bytes() + directory.unfinished_bytes + directory.torn_bytes
        };
        self.directories.values().map(bytes).sum::<u64>() + self.files.used_bytes()
    }

    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.capacity_bytes
            .is_none_or(|capacity| self.used_bytes() + bytes <= capacity)
    }

    fn fits(&self, bytes: u64, operation: Operation) -> Result<(), Error> {
        let fits = self.has_room_for(bytes).then_some(());
        fits.ok_or_else(|| no_space(operation))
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
