//! A directory as a store. Each write goes to a new file that no other process has, is synced, and is then renamed or linked, so
//! several nodes can share the directory.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::{Clock as _, SystemClock};
use object_store::local::LocalFileSystem;
use object_store::{ObjectStore as _, PutMode};
use platform::Platform;

use crate::directory_listing::Walk;
use crate::error::{Error, Fault};
use crate::library::{self, cause, failure, fault_of};
use crate::store::{Conditional, Listing, Object, Store};

const PAGE_OBJECTS: usize = 1_000;

/// So many names take about 10 MB.
const FOLDER_NAMES_MAX: usize = 1 << 16;

/// A shorter object stays in the page cache, which saves opening it again.
const UNCACHED_BYTES: usize = 256 << 10;

/// No write takes so long, and the clock of no file server is so far behind.
const ABANDONED_SECONDS: i64 = 86_400;

/// `EPERM`, `ENOSYS` and `EOPNOTSUPP`, with which a file system says that it has no hard links.
const NO_LINKS: [i32; 3] = [1, 38, 95];

/// A listing can remove each folder on the way to an object once, and no name has so many.
const WRITE_TRIES: u32 = 10;

/// Runs file operations on the threads that the library uses for its own.
#[expect(
    clippy::disallowed_methods,
    reason = "a network file system can hang, and must not take the node's offload pool with it"
)]
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Error::new(Fault::Unreachable, error.to_string()))?
}

fn io_failure(error: &io::Error) -> Error {
    Error::new(fault_of(error), error.to_string())
}

/// Whether a write may have failed because a listing removed an empty folder while the library was creating those below it.
fn has_lost_folder(error: &object_store::Error) -> bool {
    let kinds = [
        io::ErrorKind::NotFound,
        io::ErrorKind::AlreadyExists,
        io::ErrorKind::StaleNetworkFileHandle,
    ];
    !matches!(error, object_store::Error::AlreadyExists { .. })
        && cause::<io::Error>(error).is_some_and(|why| kinds.contains(&why.kind()))
}

/// The library's files are readable by all, and have all data and password hashes. It syncs only the directories that it creates.
fn create_private(directory: &Path) -> io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.exists()) else {
        return Ok(());
    };
    create_private(parent)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    File::open(parent)?.sync_all()
}

/// Drops a synced file from the page cache. A backup would otherwise push the node's own data out of it, and pay for new pages.
fn evict(path: &Path) -> io::Result<()> {
    Platform::current().release_pages(&File::open(path)?, 0, None);
    Ok(())
}

#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    /// The file system that the root was on when it was opened.
    device: u64,
    files: LocalFileSystem,
}

impl Directory {
    /// Opens a directory, after creating the folders of `create` in it. An empty name stands for the directory itself. It blocks.
    pub(crate) fn open(name: &str, create: &[&str]) -> Result<Self, Error> {
        let message =
            |why: &dyn std::error::Error| format!("cannot open the directory {name}: {why}");
        let failed = |error: io::Error| {
            let fault = if error.kind() == io::ErrorKind::NotFound {
                Fault::Missing
            } else {
                fault_of(&error)
            };
            Error::new(fault, message(&error))
        };
        let root = std::path::absolute(name).map_err(failed)?;
        for folder in create {
            create_private(&root.join(folder)).map_err(failed)?;
        }
        std::fs::read_dir(&root).map_err(failed)?;
        let device = std::fs::metadata(&root).map_err(failed)?.dev();
        let files = LocalFileSystem::new_with_prefix(&root)
            .map_err(|error| Error::refused(message(&error)))?;
        let files = files.with_fsync(true);
        Ok(Self {
            root,
            device,
            files,
        })
    }

    /// Creates the top folder of an object. The library would create a location again that has been unmounted.
    async fn prepare(&self, name: &str) -> Result<object_store::path::Path, Error> {
        let (path, root, device) = (library::path(name)?, self.root.clone(), self.device);
        let top = name.split_once('/').map(|(top, _)| root.join(top));
        let create = move || -> io::Result<()> {
            // A mount point stays behind as an empty directory on the local disk.
            if std::fs::metadata(&root)?.dev() != device {
                return Err(io::Error::other(
                    "the directory has been unmounted or mounted anew; check the mount, and try again",
                ));
            }
            top.as_deref().map_or(Ok(()), create_private)
        };
        blocking(move || create().map_err(|error| io_failure(&error))).await?;
        Ok(path)
    }

    /// The inner result is that of the library.
    async fn write(
        &self,
        name: &str,
        bytes: Bytes,
        mode: PutMode,
    ) -> Result<object_store::Result<()>, Error> {
        let mut tries = 1;
        let written = loop {
            let path = self.prepare(name).await?;
            let (payload, options) = (bytes.clone().into(), mode.clone().into());
            match self.files.put_opts(&path, payload, options).await {
                Err(error) if tries < WRITE_TRIES && has_lost_folder(&error) => tries += 1,
                written => break written.map(drop),
            }
        };
        if written.is_ok() && bytes.len() >= UNCACHED_BYTES {
            let path = self.root.join(name);
            // The object is stored, whether or not the system takes this advice.
            drop(blocking(move || evict(&path).map_err(|error| io_failure(&error))).await);
        }
        Ok(written)
    }
}

async fn next_page(mut walk: Walk) -> Result<Option<(Vec<Object>, Walk)>, Error> {
    blocking(move || match walk.next_page(PAGE_OBJECTS) {
        Ok(page) => Ok((!page.is_empty()).then_some((page, walk))),
        Err(error) => Err(io_failure(&error)),
    })
    .await
}

fn listing(walk: Walk) -> Listing {
    stream::try_unfold(walk, next_page)
        .map_ok(|page| stream::iter(page).map(Ok::<Object, Error>))
        .try_flatten()
        .boxed()
}

#[async_trait]
impl Store for Directory {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let written = self.write(name, bytes, PutMode::Overwrite).await?;
        written.map_err(|error| failure(&error))
    }

    async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Conditional, Error> {
        match self.write(name, bytes, PutMode::Create).await? {
            Ok(()) => Ok(Conditional::Written),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(Conditional::Exists),
            Err(error) => match cause::<io::Error>(&error).and_then(io::Error::raw_os_error) {
                Some(code) if NO_LINKS.contains(&code) => Ok(Conditional::Unsupported),
                Some(_) | None => Err(failure(&error)),
            },
        }
    }

    async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        library::get(&self.files, name, bytes_max).await
    }

    async fn head(&self, name: &str) -> Result<Option<Object>, Error> {
        library::head(&self.files, name).await
    }

    async fn delete(&self, name: &str) -> Result<(), Error> {
        library::delete(&self.files, name).await
    }

    fn list(&self, folder: &str, after: Option<&str>) -> Listing {
        listing(Walk::new(
            self.root.clone(),
            folder,
            after,
            FOLDER_NAMES_MAX,
        ))
    }

    fn list_and_clean(&self, folder: &str, after: Option<&str>) -> Listing {
        let mut walk = Walk::new(self.root.clone(), folder, after, FOLDER_NAMES_MAX);
        let now = SystemClock::new().wall_micros() / 1_000_000;
        walk.abandoned_before = Some(now - ABANDONED_SECONDS);
        listing(walk)
    }
}
