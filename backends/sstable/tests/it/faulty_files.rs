//! Real files whose calls are counted, and can fail or be held. Their syncs do nothing, for speed.

use std::any::Any;
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use backend::Error;
use backend_sstable::{FileSystem, ReadFile, RealFileSystem, WriteFile};
use parking_lot::{Mutex, RwLock};

/// Decides by the name of a call and of its file whether it fails.
type Rule = Box<dyn FnMut(&str, &str) -> Option<io::ErrorKind> + Send>;

/// Runs before a call, and says whether it is to run again.
type Observer = Box<dyn FnMut() -> bool + Send>;

#[derive(Default)]
struct Shared {
    calls: Mutex<Vec<String>>,
    observer: Mutex<Option<(&'static str, Observer)>>,
    rule: Mutex<Option<Rule>>,
    /// Syncs of the manifest wait while this is locked for writing.
    gate: RwLock<()>,
    /// Reads of data files fail as those of a bad sector do, until a directory is synced.
    has_outage: AtomicBool,
    /// The reads that include this offset of this file fail.
    bad_sector: Mutex<Option<(PathBuf, u64)>>,
}

#[derive(Clone, Default)]
pub(crate) struct FaultyFiles(Arc<Shared>);

impl std::fmt::Debug for FaultyFiles {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FaultyFiles")
    }
}

impl FaultyFiles {
    pub(crate) fn fail(
        &self,
        rule: impl FnMut(&str, &str) -> Option<io::ErrorKind> + Send + 'static,
    ) {
        *self.0.rule.lock() = Some(Box::new(rule));
    }

    pub(crate) fn fail_reads_until_a_sync(&self) {
        self.0.has_outage.store(true, SeqCst);
    }

    pub(crate) fn fail_reads_of(&self, path: &Path, offset: u64) {
        *self.0.bad_sector.lock() = Some((path.to_owned(), offset));
    }

    pub(crate) fn heal(&self) {
        *self.0.rule.lock() = None;
    }

    /// The calls since the last time, such as `sync manifest`. Reads of open files are left out.
    pub(crate) fn take_calls(&self) -> Vec<String> {
        std::mem::take(&mut self.0.calls.lock())
    }

    /// Waits until `count` calls since the last [`Self::take_calls`] begin with `prefix`.
    pub(crate) fn wait_for(&self, count: usize, prefix: &str) {
        while self
            .0
            .calls
            .lock()
            .iter()
            .filter(|it| it.starts_with(prefix))
            .count()
            < count
        {
            std::thread::yield_now();
        }
    }

    pub(crate) fn hold_manifest_syncs(&self) -> impl Drop {
        self.0.gate.write()
    }

    /// Runs `observer` before each such call, or each `read`, but not for those that it causes.
    pub(crate) fn before(
        &self,
        call: &'static str,
        observer: impl FnMut() -> bool + Send + 'static,
    ) {
        *self.0.observer.lock() = Some((call, Box::new(observer)));
    }

    fn observe(&self, call: &str) {
        let taken = self.0.observer.lock().take_if(|it| it.0 == call);
        if let Some((call, mut observer)) = taken
            && observer()
        {
            *self.0.observer.lock() = Some((call, observer));
        }
    }

    fn call(&self, call: &str, path: &Path) -> io::Result<()> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        self.observe(&format!("{call} {name}"));
        self.0.calls.lock().push(format!("{call} {name}"));
        if call == "sync" && name.starts_with("manifest") {
            drop(self.0.gate.read());
        }
        let failure = self
            .0
            .rule
            .lock()
            .as_mut()
            .and_then(|rule| rule(call, &name));
        failure.map_or(Ok(()), |kind| Err(kind.into()))
    }

    fn wrap(&self, file: Box<dyn WriteFile>, path: &Path) -> Box<dyn WriteFile> {
        Box::new(FaultyFile {
            files: self.clone(),
            file,
            path: path.to_owned(),
        })
    }
}

impl FileSystem for FaultyFiles {
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        RealFileSystem.lock_directory(directory)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        RealFileSystem.list(directory)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        self.call("create", path)?;
        Ok(self.wrap(RealFileSystem.create(path)?, path))
    }

    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        self.call("reopen", path)?;
        Ok(self.wrap(RealFileSystem.open_for_writing(path)?, path))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        self.call("open", path)?;
        let file = RealFileSystem.open(path)?;
        Ok(Arc::new(FaultyReads(self.clone(), file, path.to_owned())))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call("rename", from)?;
        RealFileSystem.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.call("remove", path)?;
        RealFileSystem.remove(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.call("link", from)?;
        RealFileSystem.link(from, to)
    }

    fn is_linked(&self, path: &Path) -> io::Result<bool> {
        RealFileSystem.is_linked(path)
    }

    fn sync_directory(&self, _directory: &Path) -> io::Result<()> {
        self.0.has_outage.store(false, SeqCst);
        self.call("sync", Path::new("directory"))
    }
}

#[derive(Debug)]
struct FaultyReads(FaultyFiles, Arc<dyn ReadFile>, PathBuf);

impl ReadFile for FaultyReads {
    fn size(&self) -> io::Result<u64> {
        self.1.size()
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.observe("read");
        let (shared, read) = (&self.0.0, offset..offset + out.len() as u64);
        let is_read = |(path, at): &(PathBuf, u64)| *path == self.2 && read.contains(at);
        if shared.has_outage.load(SeqCst) || shared.bad_sector.lock().as_ref().is_some_and(is_read)
        {
            return Err(rustix::io::Errno::IO.into());
        }
        self.1.read_at(offset, out)
    }

    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.1.read_cached_at(offset, out)
    }

    fn start_reading(&self, offset: u64, bytes: NonZeroU64) {
        self.0.observe("start_reading");
        self.1.start_reading(offset, bytes);
    }
}

#[derive(Debug)]
struct FaultyFile {
    files: FaultyFiles,
    file: Box<dyn WriteFile>,
    path: PathBuf,
}

impl WriteFile for FaultyFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let allowed = self.files.call("write", &self.path);
        let length = if allowed.is_ok() {
            bytes.len()
        } else {
            bytes.len() / 2
        };
        self.file.write_at(offset, bytes.split_at(length).0)?;
        allowed
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        self.files.call("allocate", &self.path)?;
        self.file.allocate(bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.files.call("sync", &self.path)
    }
}
