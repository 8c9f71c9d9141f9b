//! [`Files`] on a simulated disk, which behaves as badly as the contract allows.
//!
//! The disk keeps the files, and decides what a crash leaves of them. This adapter adds the faults that are planned for a
//! [`SyncPoint`] or a path, and the record of calls. Neither applies to an engine on the same disk.

mod faults;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend_disk::{Crash, DiskError, Guarantees, Lock, Metadata, Mount, OpenFile, SimDisk};
use parking_lot::{Mutex, MutexGuard};

use super::{
    Access, Entry, EntryKind, File, FileError, FileErrorKind, FileLock, FileOperation, Files,
    SyncPoint,
};
pub use faults::{Fault, FileEvent, SyncFault, WriteFault};
use faults::{Faults, Verdict};

/// The free space that a disk without a limit reports.
const UNLIMITED_BYTES: u64 = 1 << 50;

/// The simulated file system. A clone is the same one.
#[derive(Clone, Default)]
pub struct SimFiles {
    disk: SimDisk,
    faults: Arc<Mutex<Faults>>,
}

impl std::fmt::Debug for SimFiles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimFiles").finish_non_exhaustive()
    }
}

impl SimFiles {
    /// The files of a new disk, which has a root directory and nothing else.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The files of a disk that exists.
    #[must_use]
    pub fn on(disk: &SimDisk) -> Self {
        Self {
            disk: disk.clone(),
            faults: Arc::default(),
        }
    }

    /// The disk, which also lists and damages files.
    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// The files of a [copy](SimDisk::copy) of the disk.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self::on(&self.disk.copy())
    }

    /// As [`SimDisk::crash`]. Injected faults that have not fired are forgotten; ignored syncs stay ignored.
    pub fn crash(&self, how: Crash) {
        self.disk.crash(how);
    }

    /// As [`SimDisk::go_down_after`].
    pub fn go_down_after(&self, changes: u64) {
        self.disk.go_down_after(changes);
    }

    /// As [`SimDisk::changes`].
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.disk.changes()
    }

    /// As [`SimDisk::set_capacity`].
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.disk.set_capacity(bytes);
    }

    /// As [`SimDisk::used_bytes`].
    #[must_use]
    pub fn used(&self) -> u64 {
        self.disk.used_bytes()
    }

    /// As [`SimDisk::flip`].
    #[must_use]
    pub fn flip(&self, path: &Path, offset: u64, mask: u8) -> bool {
        self.disk.flip(path, offset, mask)
    }

    /// From now on every sync with this name says `Ok` and does nothing: to show what it protects.
    pub fn ignore_sync(&self, point: SyncPoint) {
        self.faults().ignored.insert(point.0);
    }

    /// Lets `fault` happen once, after `skip` calls that it fits.
    pub fn inject(&self, fault: Fault, skip: u64) {
        self.faults().planned.push((fault, skip));
    }

    /// How often each sync was asked for, by name: the list of what [`SimFiles::ignore_sync`] should be tried on.
    #[must_use]
    pub fn sync_counts(&self) -> BTreeMap<&'static str, u64> {
        self.faults().sync_counts.clone()
    }

    /// Files with this extension no longer keep what is written, and their reads fail. That saves
    /// memory and time on the logs of a machine that never starts again.
    pub fn set_write_only(&self, extension: &'static str) {
        self.faults().write_only = Some(extension);
    }

    /// The last calls, oldest first; at most [`FileEvent::KEPT`].
    #[must_use]
    pub fn trace(&self) -> Vec<FileEvent> {
        self.faults().trace.iter().cloned().collect()
    }

    /// A hash over all calls ever made with their data: equal for equal runs.
    #[must_use]
    pub fn trace_hash(&self) -> u64 {
        self.faults().hash
    }

    fn faults(&self) -> MutexGuard<'_, Faults> {
        let mut faults = self.faults.lock();
        faults.enter(self.disk.epoch());
        faults
    }

    fn mount(&self) -> Mount {
        Mount::new(&self.disk, Guarantees::SectorsAndOrder)
    }

    /// Counts a change, and returns the mount that may make it.
    fn change(&self, operation: FileOperation, path: &Path) -> Result<Mount, FileError> {
        let mount = self.mount();
        mount.count_change().map_err(failed(operation, path))?;
        Ok(mount)
    }

    fn handle(&self, file: OpenFile, path: &Path, access: Access) -> Arc<dyn File> {
        Arc::new(SimFile {
            files: self.clone(),
            file,
            path: path.to_path_buf(),
            access,
        })
    }
}

fn failed(operation: FileOperation, path: &Path) -> impl Fn(DiskError) -> FileError + Copy {
    move |error| {
        let kind = match error {
            DiskError::Down => FileErrorKind::Down,
            DiskError::NotFound => FileErrorKind::NotFound,
            DiskError::Exists => FileErrorKind::Exists,
            DiskError::IsDirectory | DiskError::OtherDirectory => FileErrorKind::Unsupported,
            DiskError::Full => FileErrorKind::Full,
            DiskError::Locked => FileErrorKind::Locked,
            DiskError::Unreadable => FileErrorKind::Device,
        };
        FileError::plain(operation, path, kind, error.to_string())
    }
}

fn injected(operation: FileOperation, path: &Path) -> FileError {
    let text = "an injected input/output error";
    FileError::plain(operation, path, FileErrorKind::Device, text)
}

fn entry_of(name: String, metadata: Metadata) -> Entry {
    let (kind, len) = match metadata {
        Metadata::File { len, .. } => (EntryKind::File, len),
        Metadata::Directory => (EntryKind::Directory, 0),
    };
    Entry { name, kind, len }
}

#[derive(Debug)]
struct SimFile {
    files: SimFiles,
    file: OpenFile,
    path: PathBuf,
    access: Access,
}

impl SimFile {
    /// Counts a change of the content.
    fn change(&self, operation: FileOperation) -> Result<(), FileError> {
        let (path, text) = (&self.path, "opened for reading only");
        match self.access {
            Access::Read => Err(FileError::plain(
                operation,
                path,
                FileErrorKind::Denied,
                text,
            )),
            Access::ReadWrite => self
                .file
                .mount()
                .count_change()
                .map_err(failed(operation, path)),
        }
    }
}

impl File for SimFile {
    fn path(&self) -> &Path {
        &self.path
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), FileError> {
        let (operation, path, len) = (FileOperation::Write, &self.path, bytes.len() as u64);
        self.change(operation)?;
        let mut faults = self.files.faults();
        let is_kept = !faults.is_write_only(path);
        let hashed: &[u8] = if is_kept { bytes } else { &[] };
        faults.record("write", path, offset, len, None, hashed);
        let written = match faults.write_verdict(path) {
            Some(WriteFault::Fail) => return Err(injected(operation, path)),
            Some(WriteFault::Torn { bytes: kept }) => {
                let part = bytes.get(..kept).unwrap_or(bytes);
                let _fails_anyway = self.file.write_at(offset, part);
                return Err(injected(operation, path));
            }
            None if is_kept => self.file.write_at(offset, bytes),
            None => self.file.set_len(self.len()?.max(offset + len)),
        };
        written.map_err(failed(operation, path))
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<usize, FileError> {
        let (operation, path) = (FileOperation::Read, &self.path);
        self.file.mount().check().map_err(failed(operation, path))?;
        let mut faults = self.files.faults();
        if faults.read_fails(path) || faults.is_write_only(path) {
            return Err(injected(operation, path));
        }
        let read = self.file.read_at(offset, out);
        read.map_err(failed(operation, path))
    }

    fn sync_data(&self, why: SyncPoint) -> Result<(), FileError> {
        let (operation, path) = (FileOperation::Sync, &self.path);
        let failed = failed(operation, path);
        self.file.mount().count_change().map_err(failed)?;
        let mut faults = self.files.faults();
        faults.record("sync", path, 0, 0, Some(why), &[]);
        match faults.sync_verdict(why) {
            Verdict::Do => self.file.sync().map_err(failed),
            Verdict::Ignore => Ok(()),
            Verdict::Fail => {
                self.file.fail_sync().map_err(failed)?;
                Err(injected(operation, path))
            }
        }
    }

    fn len(&self) -> Result<u64, FileError> {
        let len = self.file.size();
        len.map_err(failed(FileOperation::Read, &self.path))
    }

    fn set_len(&self, len: u64) -> Result<(), FileError> {
        let (operation, path) = (FileOperation::Resize, &self.path);
        self.change(operation)?;
        let mut faults = self.files.faults();
        faults.record("resize", path, 0, len, None, &[]);
        self.file.set_len(len).map_err(failed(operation, path))
    }
}

impl FileLock for Lock {}

impl Files for SimFiles {
    fn create(&self, path: &Path, len: u64, why: SyncPoint) -> Result<Arc<dyn File>, FileError> {
        let operation = FileOperation::Create;
        let (mount, failed) = (self.change(operation, path)?, failed(operation, path));
        let mut faults = self.faults();
        faults.record("create", path, 0, len, Some(why), &[]);
        if self.disk.free_bytes().is_some_and(|free| len > free) {
            return Err(failed(DiskError::Full));
        }
        let file = mount.create(path).map_err(failed)?;
        file.set_len(len).map_err(failed)?;
        match faults.sync_verdict(why) {
            Verdict::Do => file.sync().map_err(failed)?,
            Verdict::Ignore => {}
            Verdict::Fail => {
                mount.remove(path).map_err(failed)?;
                return Err(injected(operation, path));
            }
        }
        Ok(self.handle(file, path, Access::ReadWrite))
    }

    fn open(&self, path: &Path, access: Access) -> Result<Arc<dyn File>, FileError> {
        let file = self.mount().open(path);
        let file = file.map_err(failed(FileOperation::Open, path))?;
        Ok(self.handle(file, path, access))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), FileError> {
        let operation = FileOperation::Rename;
        let mount = self.change(operation, from)?;
        let target = to.as_os_str().as_encoded_bytes();
        self.faults().record("rename", from, 0, 0, None, target);
        mount.rename(from, to).map_err(failed(operation, from))
    }

    fn remove(&self, path: &Path) -> Result<(), FileError> {
        let operation = FileOperation::Remove;
        let mount = self.change(operation, path)?;
        self.faults().record("remove", path, 0, 0, None, &[]);
        mount.remove(path).map_err(failed(operation, path))
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), FileError> {
        for entry in self.list(dir)? {
            match entry.kind {
                EntryKind::File => self.remove(&dir.join(entry.name))?,
                EntryKind::Directory => self.remove_dir_all(&dir.join(entry.name))?,
            }
        }
        let operation = FileOperation::Remove;
        let mount = self.change(operation, dir)?;
        self.faults().record("rmdir", dir, 0, 0, None, &[]);
        mount.remove_directory(dir).map_err(failed(operation, dir))
    }

    fn list(&self, dir: &Path) -> Result<Vec<Entry>, FileError> {
        let entries = self.mount().list(dir);
        let entries = entries.map_err(failed(FileOperation::List, dir))?;
        let entries = entries.into_iter();
        Ok(entries.map(|(name, it)| entry_of(name, it)).collect())
    }

    fn entry(&self, path: &Path) -> Result<Option<Entry>, FileError> {
        let found = self.mount().metadata(path);
        let found = found.map_err(failed(FileOperation::List, path))?;
        let name = path.file_name().unwrap_or(path.as_os_str());
        Ok(found.map(|metadata| entry_of(name.to_string_lossy().into_owned(), metadata)))
    }

    fn bytes_by_inode(&self, dir: &Path) -> BTreeMap<u64, u64> {
        let files = self.disk.files_below(dir).into_iter();
        files.map(|file| (file.inode, file.len)).collect()
    }

    fn create_dirs_all(&self, dirs: &[&Path], why: SyncPoint) -> Result<(), FileError> {
        let operation = FileOperation::CreateDirectory;
        let mut changed = BTreeSet::new();
        for dir in dirs {
            let mut missing = Vec::new();
            for path in dir.ancestors().filter(|path| path.file_name().is_some()) {
                // That includes the deepest that is there already: whoever made it may have died before its name was durable.
                changed.extend(path.parent());
                let found = self.mount().metadata(path);
                if found.map_err(failed(operation, path))? == Some(Metadata::Directory) {
                    break;
                }
                missing.push(path);
            }
            for path in missing.into_iter().rev() {
                let mount = self.change(operation, path)?;
                self.faults().record("mkdir", path, 0, 0, None, &[]);
                let created = mount.create_directory(path);
                created.map_err(failed(operation, path))?;
            }
        }
        changed.iter().try_for_each(|dir| self.sync_dir(dir, why))
    }

    fn sync_dir(&self, dir: &Path, why: SyncPoint) -> Result<(), FileError> {
        let operation = FileOperation::Sync;
        let (mount, mut faults) = (self.change(operation, dir)?, self.faults());
        faults.record("syncdir", dir, 0, 0, Some(why), &[]);
        match faults.sync_verdict(why) {
            Verdict::Do => mount.sync_directory(dir).map_err(failed(operation, dir)),
            Verdict::Ignore => Ok(()),
            Verdict::Fail => Err(injected(operation, dir)),
        }
    }

    fn available_space(&self, dir: &Path) -> Result<u64, FileError> {
        let found = self.mount().metadata(dir);
        let found = found.and_then(|found| found.ok_or(DiskError::NotFound));
        found.map_err(failed(FileOperation::FreeSpace, dir))?;
        Ok(self.disk.free_bytes().unwrap_or(UNLIMITED_BYTES))
    }

    fn lock(&self, path: &Path) -> Result<Box<dyn FileLock>, FileError> {
        let lock = self.mount().lock(path);
        Ok(Box::new(lock.map_err(failed(FileOperation::Lock, path))?))
    }
}
