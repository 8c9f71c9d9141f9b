//! The disk as a test handles it: its crashes, its capacity and its damage.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::chance::{Chance, Guarantees};
use crate::file::File;
use crate::tree::{StoredFile, Tree};

/// How a simulated machine goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process dies, as by `kill -9`: nothing written is lost, and nothing becomes durable.
    Process,
    /// Power is cut: of what was not synced, the seed decides what is left.
    Power {
        /// Decides what is left.
        seed: u64,
    },
}

/// What a torn block holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tear {
    /// Zero bytes.
    Zeros,
    /// Random bytes.
    Garbage {
        /// Decides the bytes.
        seed: u64,
    },
}

/// The disk of one simulated machine. A clone is the same disk.
#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) tree: Tree,
    pub(crate) epoch: u64,
    pub(crate) is_down: bool,
    pub(crate) changes: u64,
    pub(crate) down_at: Option<u64>,
    /// The inodes whose lock is held.
    pub(crate) locked: BTreeSet<u64>,
    capacity_bytes: Option<u64>,
    bytes_outside_files: u64,
}

impl State {
    fn used_bytes(&self) -> u64 {
        self.tree.used_bytes() + self.bytes_outside_files
    }

    pub(crate) fn free_bytes(&self) -> Option<u64> {
        Some(self.capacity_bytes?.saturating_sub(self.used_bytes()))
    }
}

pub(crate) fn position(offset: u64) -> usize {
    usize::try_from(offset).unwrap_or(usize::MAX)
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimDisk").finish_non_exhaustive()
    }
}

impl SimDisk {
    /// A disk with an empty root directory and without a limit.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Whether both are handles of one disk.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Another disk without a limit, on which the files of this one are durable as they are now.
    #[must_use]
    pub fn copy(&self) -> Self {
        let state = State {
            tree: self.state().tree.copy(),
            ..State::default()
        };
        Self(Arc::new(state.into()))
    }

    /// The machine goes down and comes back. All mounts, open files and locks are dead.
    pub fn crash(&self, how: Crash) {
        let mut state = self.state();
        state.epoch += 1;
        (state.is_down, state.down_at) = (false, None);
        state.locked.clear();
        match how {
            Crash::Process => {}
            Crash::Power { seed } => state.tree.lose_power(seed),
        }
    }

    /// Power is cut under a program that still runs. All its calls fail until [`SimDisk::crash`].
    pub fn cut_power(&self, seed: u64) {
        let mut state = self.state();
        state.is_down = true;
        state.tree.lose_power(seed);
    }

    /// How often it has crashed.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.state().epoch
    }

    /// The machine goes down before the change that follows `changes` more. That call and all later ones fail until
    /// [`SimDisk::crash`], so a test can crash at every step.
    pub fn go_down_after(&self, changes: u64) {
        let mut state = self.state();
        state.down_at = Some(state.changes.saturating_add(changes));
    }

    /// How many changes (create, write, sync, rename, link, remove) were asked for so far.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.state().changes
    }

    /// Limits the bytes in use; `None` lifts the limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state().capacity_bytes = bytes;
    }

    /// The bytes in use. A file with several names counts once.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.state().used_bytes()
    }

    /// The bytes that can still be taken; `None` without a limit.
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        self.state().free_bytes()
    }

    /// Sets the space that an engine without files takes.
    pub fn set_bytes_outside_files(&self, bytes: u64) {
        self.state().bytes_outside_files = bytes;
    }

    /// All names of all files, sorted by path.
    #[must_use]
    pub fn files(&self) -> Vec<StoredFile> {
        self.files_below(Path::new("/"))
    }

    /// As [`SimDisk::files`], below one directory.
    #[must_use]
    pub fn files_below(&self, directory: &Path) -> Vec<StoredFile> {
        self.state().tree.files(directory).unwrap_or_default()
    }

    /// Durably removes a file, or a directory with all below it, if it is there.
    pub fn remove_all(&self, path: &Path) {
        let tree = &mut self.state().tree;
        let removed = tree.unlink(path, None, Guarantees::SectorsAndOrder);
        if let Ok((parent, _)) = removed.and_then(|()| tree.parent(path)) {
            parent.lock().sync();
        }
    }

    /// Turns over the bits of `mask` in one byte; false if there is no such byte.
    ///
    /// Like all damage, it shows under every name of the file, and survives crashes.
    #[must_use]
    pub fn flip(&self, path: &Path, offset: u64, mask: u8) -> bool {
        self.damage(path, offset..offset.saturating_add(1), |file, range| {
            file.damage(range, |bytes| bytes.iter_mut().for_each(|it| *it ^= mask));
        })
    }

    /// Overwrites the bytes that the file has in `range`; false if there are none.
    #[must_use]
    pub fn tear(&self, path: &Path, range: Range<u64>, with: Tear) -> bool {
        self.damage(path, range, |file, range| {
            file.damage(range, |bytes| match with {
                Tear::Zeros => bytes.fill(0),
                Tear::Garbage { seed } => Chance::new(seed).fill(bytes),
            });
        })
    }

    /// Lets each read of the bytes that the file has in `range` fail with `EIO` until they are written again; false if there
    /// are none.
    #[must_use]
    pub fn fail_reads(&self, path: &Path, range: Range<u64>) -> bool {
        self.damage(path, range, File::fail_reads)
    }

    fn damage(
        &self,
        path: &Path,
        range: Range<u64>,
        damage: impl FnOnce(&mut File, Range<usize>),
    ) -> bool {
        let Ok(inode) = self.state().tree.file(path) else {
            return false;
        };
        let mut file = inode.lock();
        let range = position(range.start)..position(range.end).min(file.len());
        let is_hit = !range.is_empty();
        if is_hit {
            damage(&mut file, range);
        }
        is_hit
    }
}
