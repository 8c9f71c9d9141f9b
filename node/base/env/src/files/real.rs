//! The operating system's files.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::whole::directory_of;
use super::{
    Access, Entry, EntryKind, File, FileError, FileErrorKind, FileLock, FileOperation, Files,
    SyncPoint,
};
use crate::spawn::MinimumShare;

/// Zero bytes written at once when a file is made; a shard on the same CPU waits for so many.
const FILL: usize = 32 << 10;

/// Bytes preallocated at once. ZFS calls a disk full that lacks a tenth more than it is asked for.
const ALLOCATION_STEP: u64 = 16 << 20;

/// The operating system's files; paths mean what they mean to the process.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealFiles;

#[derive(Debug)]
struct RealFile {
    file: fs::File,
    path: PathBuf,
}

#[derive(Debug)]
struct RealLock {
    _held: fs::File,
}

impl FileLock for RealLock {}

/// Turns an I/O error into ours.
fn failed(operation: FileOperation, path: &Path) -> impl Fn(io::Error) -> FileError {
    move |error| FileError::os(operation, path, &error)
}

impl File for RealFile {
    fn path(&self) -> &Path {
        &self.path
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.file
            .write_all_at(bytes, offset)
            .map_err(failed(FileOperation::Write, &self.path))
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<usize, FileError> {
        let mut read = 0;
        while let Some(rest) = out.get_mut(read..).filter(|rest| !rest.is_empty()) {
            match self.file.read_at(rest, offset.saturating_add(read as u64)) {
                Ok(0) => break,
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(FileError::os(FileOperation::Read, &self.path, &error)),
            }
        }
        Ok(read)
    }

    fn sync_data(&self, _why: SyncPoint) -> Result<(), FileError> {
        self.file
            .sync_data()
            .map_err(failed(FileOperation::Sync, &self.path))
    }

    fn len(&self) -> Result<u64, FileError> {
        Ok(self
            .file
            .metadata()
            .map_err(failed(FileOperation::Read, &self.path))?
            .len())
    }

    fn set_len(&self, len: u64) -> Result<(), FileError> {
        self.file
            .set_len(len)
            .map_err(failed(FileOperation::Resize, &self.path))
    }

    fn allocate(&self, len: u64) -> Result<(), FileError> {
        let failed = failed(FileOperation::Resize, &self.path);
        // Only the new part: XFS wants free space for the whole range, also for what is allocated already.
        let mut at = self.len()?;
        while at < len {
            let step = ALLOCATION_STEP.min(len - at);
            platform::Platform::current()
                .preallocate(&self.file, at, step)
                .map_err(|error| failed(error.into()))?;
            at += step;
            // ZFS reports success, and leaves a hole.
            if self.file.metadata().map_err(&failed)?.blocks() * 512 < at / 2 {
                return Err(FileError::plain(
                    FileOperation::Resize,
                    &self.path,
                    FileErrorKind::Unsupported,
                    "the file system does not preallocate",
                ));
            }
        }
        Ok(())
    }
}

impl RealFile {
    /// Writes zero bytes, so that the space is really there, and syncs content and length.
    fn fill(&self, len: u64) -> Result<(), FileError> {
        if len == 0 {
            return Ok(()); // Nothing is there that could be lost.
        }
        let zeros = vec![0; FILL.min(usize::try_from(len).unwrap_or(FILL))];
        // Writes wait for a segment of the commit log.
        let (mut at, mut share) = (0, MinimumShare::default());
        while at < len {
            if at > 0 {
                share.yield_cpu();
            }
            let rest = usize::try_from(len - at).unwrap_or(FILL);
            let chunk = zeros.get(..rest).unwrap_or(&zeros);
            self.write_at(at, chunk)?;
            at += chunk.len() as u64;
        }
        self.file
            .sync_all()
            .map_err(failed(FileOperation::Sync, &self.path))
    }
}

/// Whether a directory got a name that may not be durable.
#[derive(Clone, Copy, Debug)]
enum Changed {
    Yes,
    /// Another process may have made it.
    Maybe,
}

impl Files for RealFiles {
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn create(&self, path: &Path, len: u64, _why: SyncPoint) -> Result<Arc<dyn File>, FileError> {
        let file = fs::OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)
            .map_err(failed(FileOperation::Create, path))?;
        let file = RealFile {
            file,
            path: path.to_path_buf(),
        };
        if let Err(error) = file.fill(len) {
            // Best effort: what counts is the error that the caller sees.
            drop(fs::remove_file(path));
            return Err(FileError {
                operation: FileOperation::Create,
                ..error
            });
        }
        Ok(Arc::new(file))
    }

    fn open(&self, path: &Path, access: Access) -> Result<Arc<dyn File>, FileError> {
        let file = fs::OpenOptions::new()
            .read(true)
            .write(access == Access::ReadWrite)
            .open(path)
            .map_err(failed(FileOperation::Open, path))?;
        Ok(Arc::new(RealFile {
            file,
            path: path.to_path_buf(),
        }))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn rename(&self, from: &Path, to: &Path) -> Result<(), FileError> {
        if directory_of(from) != directory_of(to) {
            return Err(FileError::plain(
                FileOperation::Rename,
                from,
                FileErrorKind::Unsupported,
                format!("{} is in another directory", to.display()),
            ));
        }
        fs::rename(from, to).map_err(failed(FileOperation::Rename, from))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn remove(&self, path: &Path) -> Result<(), FileError> {
        fs::remove_file(path).map_err(failed(FileOperation::Remove, path))
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), FileError> {
        fs::remove_dir_all(dir).map_err(failed(FileOperation::Remove, dir))
    }

    fn bytes_by_inode(&self, dir: &Path) -> BTreeMap<u64, u64> {
        let mut found = BTreeMap::new();
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(inner) if inner.is_dir() => found.extend(self.bytes_by_inode(&entry.path())),
                // Holes take no space.
                Ok(file) => found.extend([(file.ino(), file.len().min(file.blocks() * 512))]),
                Err(_) => {}
            }
        }
        found
    }

    fn list(&self, dir: &Path) -> Result<Vec<Entry>, FileError> {
        let failed = failed(FileOperation::List, dir);
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir).map_err(&failed)? {
            let entry = entry.map_err(&failed)?;
            let metadata = match entry.metadata() {
                Ok(metadata) => metadata,
                // Another thread has removed or renamed it since the folder was read.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(failed(error)),
            };
            entries.push(entry_of(
                entry.file_name().to_string_lossy().into_owned(),
                &metadata,
            ));
        }
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    fn entry(&self, path: &Path) -> Result<Option<Entry>, FileError> {
        match fs::metadata(path) {
            Ok(metadata) => {
                let name = path.file_name().unwrap_or(path.as_os_str());
                Ok(Some(entry_of(
                    name.to_string_lossy().into_owned(),
                    &metadata,
                )))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(FileError::os(FileOperation::List, path, &error)),
        }
    }

    fn create_dirs_all(&self, dirs: &[&Path], why: SyncPoint) -> Result<(), FileError> {
        // Directories whose names are to be synced, and whether we made one of them.
        let mut changed: BTreeMap<&Path, Changed> = BTreeMap::new();
        for dir in dirs {
            let missing: Vec<&Path> = dir
                .ancestors()
                .take_while(|path| !path.as_os_str().is_empty() && !path.is_dir())
                .collect();
            // The deepest that is there already: whoever made it may have died before its name was durable.
            let existing = missing.last().map_or(Some(*dir), |path| path.parent());
            if let Some(existing) = existing.filter(|path| path.file_name().is_some()) {
                changed
                    .entry(directory_of(existing))
                    .or_insert(Changed::Maybe);
            }
            for path in missing.into_iter().rev() {
                match fs::create_dir(path) {
                    Ok(()) => {}
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {
                    }
                    Err(error) => {
                        return Err(FileError::os(FileOperation::CreateDirectory, path, &error));
                    }
                }
                changed.insert(directory_of(path), Changed::Yes);
            }
        }
        for (dir, changed) in changed {
            match (self.sync_dir(dir, why), changed) {
                // A directory that we may not read is not one in which we made something.
                (Err(error), Changed::Maybe) if error.kind == FileErrorKind::Denied => {}
                (synced, _) => synced?,
            }
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path, _why: SyncPoint) -> Result<(), FileError> {
        let failed = failed(FileOperation::Sync, dir);
        fs::File::open(dir)
            .map_err(&failed)?
            .sync_all()
            .map_err(&failed)
    }

    fn available_space(&self, dir: &Path) -> Result<u64, FileError> {
        let space = rustix::fs::statvfs(dir)
            .map_err(|error| FileError::os(FileOperation::FreeSpace, dir, &error.into()))?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }

    fn lock(&self, path: &Path) -> Result<Box<dyn FileLock>, FileError> {
        let file = fs::OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(failed(FileOperation::Lock, path))?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(RealLock { _held: file })),
            Err(fs::TryLockError::WouldBlock) => Err(FileError::plain(
                FileOperation::Lock,
                path,
                FileErrorKind::Locked,
                "the file is locked",
            )),
            Err(fs::TryLockError::Error(error)) => {
                Err(FileError::os(FileOperation::Lock, path, &error))
            }
        }
    }
}

fn entry_of(name: String, metadata: &fs::Metadata) -> Entry {
    if metadata.is_dir() {
        Entry {
            name,
            kind: EntryKind::Directory,
            len: 0,
        }
    } else {
        Entry {
            name,
            kind: EntryKind::File,
            len: metadata.len(),
        }
    }
}
