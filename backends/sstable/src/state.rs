//! What all threads of an engine share: the current version, and the way to install the next.
//!
//! An install edits the newest version in memory and queues its edits. Whoever then gets the
//! manifest writes all that is queued as one record, and publishes the version behind it. So
//! concurrent installs share their syncs, and readers see only what is durable.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use backend::{Error, Health, Published, ReadOptions};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::change::{Change, Touched};
use crate::data_files::DataFiles;
use crate::hooks::Hooks;
use crate::manifest::{self, Manifest};
use crate::sizes::Sizes;
use crate::snapshot::ThreadSnapshots;
use crate::strategy::Strategy;
use crate::version::{Version, VirtualSstable};
use crate::view::{Context, View};

/// An install lets go of the queue so many times to read indexes. Other installs may bring it more
/// SSTables to narrow each time, so at last it reads under the lock.
const UNLOCKED_READS_MAX: usize = 4;

/// How the commit of a batch has ended.
type Outcome = Arc<OnceLock<Result<(), Error>>>;

/// The shared state of an open engine.
pub(crate) struct State {
    pub(crate) hooks: Hooks,
    pub(crate) sizes: Sizes,
    pub(crate) files: DataFiles,
    /// A merge holds it from its first long block to its last entry, and meanwhile waits for no other merge or writer.
    pub(crate) long_blocks: Mutex<()>,
    /// It is `None` once the engine is closed.
    published: Published<Option<View>, ThreadSnapshots>,
    /// It is locked before `queue`.
    manifest: Mutex<Manifest>,
    /// The manifest exists durably, and holds no record of an install that has failed.
    is_manifest_settled: AtomicBool,
    is_rollover_due: AtomicBool,
    /// A crowded group has gained a run, and no thread has looked for work since.
    wants_thread: AtomicBool,
    /// The groups were rated before the hooks knew their options.
    is_unrated: AtomicBool,
    queue: Mutex<Queue>,
    changed: Mutex<Changed>,
    /// Why the last write failed, if it did.
    failure: Mutex<Option<String>>,
}

/// The installs that wait for the manifest.
#[derive(Default)]
struct Queue {
    /// The version after them; `None` once the engine is closed.
    head: Option<Version>,
    batch: Batch,
}

#[derive(Default)]
struct Batch {
    edits: Vec<u8>,
    touched: Vec<Touched>,
    outcome: Outcome,
}

/// What installs have changed since [`State::take_changed`] was last called.
#[derive(Debug, Default)]
pub(crate) struct Changed {
    /// A key of each group that has changed. At first these are all groups.
    pub(crate) groups: BTreeSet<Bytes>,
    /// The files that have dead bytes, and may have gained some. At first these are all such files.
    pub(crate) files: BTreeSet<u64>,
}

impl State {
    /// Publishes the version that `manifest` holds.
    pub(crate) fn new(
        hooks: Hooks,
        sizes: Sizes,
        files: DataFiles,
        manifest: Manifest,
        view: View,
    ) -> Self {
        let mut version = Arc::unwrap_or_clone(view.version);
        let starts = version.groups().map(|group| group.range.start.clone());
        let partly_dead = version.files().filter(|used| used.dead_bytes() > 0);
        let changed = Changed {
            groups: starts.collect(),
            files: partly_dead.map(|used| used.file.number).collect(),
        };
        let is_unrated = AtomicBool::new(!hooks.are_ranges_ready());
        let strategy = Strategy::new(&hooks, sizes, &version);
        for start in &changed.groups {
            version.rate(start, strategy.rate(version.group_of(start)));
        }
        Self {
            hooks,
            sizes,
            files,
            long_blocks: Mutex::new(()),
            published: Published::new(Some(View::new(Arc::new(version.clone()), view.context))),
            is_manifest_settled: AtomicBool::new(manifest.is_settled()),
            manifest: Mutex::new(manifest),
            is_rollover_due: AtomicBool::new(false),
            wants_thread: AtomicBool::new(false),
            is_unrated,
            queue: Mutex::new(Queue {
                head: Some(version),
                batch: Batch::default(),
            }),
            changed: Mutex::new(changed),
            failure: Mutex::default(),
        }
    }

    /// The current version, with every install that has returned. It pins all its files.
    pub(crate) fn version(&self) -> Result<Arc<Version>, Error> {
        self.view().map(|view| view.version)
    }

    /// It changes before each new version is published.
    #[inline]
    pub(crate) fn epoch(&self) -> u64 {
        self.published.epoch()
    }

    /// As [`Self::version`], and it also keeps the directory locked.
    pub(crate) fn view(&self) -> Result<View, Error> {
        self.published.load().ok_or(Error::Closed)
    }

    /// Keeps the directory locked, and pins no file.
    pub(crate) fn context(&self) -> Result<Arc<Context>, Error> {
        self.view().map(|view| view.context)
    }

    /// Shows `read` this thread's snapshots of the current version. It must not block.
    #[inline]
    pub(crate) fn with_snapshots<R>(&self, read: impl FnOnce(&ThreadSnapshots) -> R) -> R {
        self.published
            .with(|view| ThreadSnapshots::new(view.clone()), read)
    }

    /// Makes the operations of `build` atomic, durable and visible, and returns its result.
    ///
    /// `build` runs under a lock, on the newest version. That may be newer than [`Self::version`],
    /// so it has to check what it relies on. It runs again if it narrows SSTables, after their
    /// indexes were read without the lock. Without edits nothing is written.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Closed`], or that of `build`. Nothing has changed in this process.
    pub(crate) fn install<R>(
        &self,
        build: impl Fn(&mut Change<'_>) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let result = self.install_and_keep_files(build);
        self.remove_unused_files();
        result
    }

    /// As [`Self::install`], for an ingest, which must not wait for the removal of many files.
    pub(crate) fn install_and_keep_files<R>(
        &self,
        build: impl Fn(&mut Change<'_>) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let (result, outcome) = self.enqueue(build)?;
        {
            let mut manifest = self.manifest.lock();
            if outcome.get().is_none() {
                self.commit(&mut manifest);
            }
        }
        match outcome.get() {
            Some(Ok(())) => Ok(result),
            Some(Err(error)) => Err(duplicate(error)),
            None => unreachable!("a commit decides on all that is queued"),
        }
    }

    /// Applies `build` to the newest version, and queues its edits.
    fn enqueue<R>(
        &self,
        build: impl Fn(&mut Change<'_>) -> Result<R, Error>,
    ) -> Result<(R, Outcome), Error> {
        let name = |part: &VirtualSstable| {
            let (file, table) = (&part.physical.file, part.physical.table.descriptor());
            (
                file.number,
                table.offset,
                part.start.clone(),
                part.end.clone(),
            )
        };
        let (mut known, mut reads) = (BTreeMap::new(), 0);
        loop {
            let unknown = RefCell::new(Vec::new());
            let look_up = |sstable: &VirtualSstable, start: &[u8], end: &[u8]| {
                let part = VirtualSstable {
                    start: Bytes::copy_from_slice(start),
                    end: Bytes::copy_from_slice(end),
                    ..sstable.clone()
                };
                match known.get(&name(&part)) {
                    Some(bytes) => *bytes,
                    None if reads == UNLOCKED_READS_MAX => estimate(sstable, start, end),
                    None => {
                        unknown.borrow_mut().push(part);
                        sstable.bytes.max(1)
                    }
                }
            };
            let mut queue = self.queue.lock();
            let mut change = Change::new(queue.head.clone().ok_or(Error::Closed)?, &look_up);
            let result = build(&mut change)?;
            if unknown.borrow().is_empty() {
                let strategy = Strategy::new(&self.hooks, self.sizes, change.version());
                let (head, edits, touched) = change.finish(|group| strategy.rate(group));
                for edit in &edits {
                    manifest::encode_edit(edit, &mut queue.batch.edits);
                }
                queue.batch.touched.push(touched);
                queue.head = Some(head);
                return Ok((result, Arc::clone(&queue.batch.outcome)));
            }
            drop((queue, change));
            for part in unknown.take() {
                known.insert(name(&part), estimate(&part, &part.start, &part.end));
            }
            reads += 1;
        }
    }

    /// Writes and publishes what is queued.
    fn commit(&self, manifest: &mut Manifest) {
        let (head, mut batch) = {
            let mut queue = self.queue.lock();
            (queue.head.clone(), std::mem::take(&mut queue.batch))
        };
        let (Some(head), Ok(view)) = (head, self.view()) else {
            batch.outcome.get_or_init(|| Err(Error::Closed));
            return;
        };
        if !batch.edits.is_empty() {
            manifest::repeat_losses(head.losses(), &mut batch.edits);
            let appended = manifest.append(&view.version, &batch.edits);
            self.is_manifest_settled
                .store(manifest.is_settled(), Ordering::SeqCst);
            self.is_rollover_due
                .store(manifest.is_rollover_due(), Ordering::SeqCst);
            if let Err(error) = appended {
                // What was queued meanwhile builds on the edits that have failed.
                let mut queue = self.queue.lock();
                queue.head = Some(Version::clone(&view.version));
                let later = std::mem::take(&mut queue.batch);
                later.outcome.get_or_init(|| Err(duplicate(&error)));
                batch.outcome.get_or_init(|| Err(error));
                return;
            }
        }
        let new = view.with_version(head);
        self.published.replace(Some(new.clone()));
        let mut changed = self.changed.lock();
        for touched in batch.touched {
            let is_more_crowded = |key: &Bytes| {
                let rating = new.version.group_of(key).rating;
                rating.is_crowded && rating.runs > view.version.group_of(key).rating.runs
            };
            if touched.groups.iter().any(is_more_crowded) {
                self.wants_thread.store(true, Ordering::SeqCst);
            }
            changed.groups.extend(touched.groups);
            for (number, file) in touched.files {
                match new.version.file(number) {
                    Some(used) if used.dead_bytes() > 0 => drop(changed.files.insert(number)),
                    Some(_) => {}
                    None => {
                        changed.files.remove(&number);
                        self.files.retire(Arc::clone(&file.handle));
                    }
                }
            }
        }
        batch.outcome.get_or_init(|| Ok(()));
    }

    /// Rates all groups again when their options have become known, so that the worst are merged first. It writes nothing.
    pub(crate) fn rate_once_ready(&self) -> Result<(), Error> {
        if self.is_unrated.load(Ordering::SeqCst) && self.hooks.are_ranges_ready() {
            self.install(|change| {
                let starts = change.version().groups().map(|it| it.range.start.clone());
                for start in Vec::from_iter(starts) {
                    change.touch(&start);
                }
                Ok(())
            })?;
            self.is_unrated.store(false, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Takes the notes of what has changed. A [`Self::version`] after this call has those changes.
    pub(crate) fn take_changed(&self) -> Changed {
        let mut changed = self.changed.lock();
        self.wants_thread.store(false, Ordering::SeqCst);
        std::mem::take(&mut changed)
    }

    /// Whether a crowded group waits for a thread. Only one caller is told so, and must then look for work.
    pub(crate) fn take_wish_for_a_thread(&self) -> bool {
        self.wants_thread.swap(false, Ordering::SeqCst)
    }

    /// Replaces a large manifest before its log is full, and lets installs go on meanwhile. If that
    /// fails, the install that finds the log full replaces it, and reports what is wrong.
    pub(crate) fn roll_manifest_over(&self) {
        if !self.is_rollover_due.swap(false, Ordering::SeqCst) {
            return;
        }
        let mut manifest = self.manifest.lock();
        let Ok(version) = self.version() else { return };
        let Some(rollover) = manifest.begin_rollover() else {
            return;
        };
        let written = MutexGuard::unlocked(&mut manifest, || rollover.write(version));
        manifest.finish_rollover(written);
        self.is_manifest_settled
            .store(manifest.is_settled(), Ordering::SeqCst);
    }

    /// Replaces the manifest if it may have records of SSTables that are gone.
    pub(crate) fn drop_manifest_history(&self) {
        self.manifest.lock().drop_history();
        self.is_rollover_due.store(true, Ordering::SeqCst);
        self.roll_manifest_over();
    }

    /// Makes the manifest if there is none yet. A data file must never exist without it.
    pub(crate) fn ensure_manifest(&self) -> Result<(), Error> {
        if self.is_manifest_settled.load(Ordering::SeqCst) {
            return Ok(());
        }
        let mut manifest = self.manifest.lock();
        manifest.settle(&*self.version()?)?;
        self.is_manifest_settled.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Checks the manifest, and returns a line for each damaged place.
    pub(crate) fn verify_manifest(&self) -> Result<Vec<String>, Error> {
        let mut manifest = self.manifest.lock();
        let findings = manifest.verify(&*self.version()?);
        self.is_manifest_settled
            .store(manifest.is_settled(), Ordering::SeqCst);
        findings
    }

    /// Removes the files that no version, snapshot or scan has any more. Only writers call it.
    pub(crate) fn remove_unused_files(&self) {
        self.remove_newest_unused_files(usize::MAX);
    }

    /// As [`Self::remove_unused_files`], up to `count` of them. After a DROP there may be terabytes, which take minutes.
    pub(crate) fn remove_newest_unused_files(&self, count: usize) {
        // After a close, another engine may have made files with the same names.
        let Ok(_context) = self.context() else {
            return;
        };
        let unused = self.files.take_unused(count);
        if unused.is_empty() {
            return;
        }
        // The record of a failed install may be on the disk, and then its files have to be too.
        // This is asked after the files were taken, since their installs had ended by then.
        if self.ensure_manifest().is_ok() {
            self.files.remove(unused);
        } else {
            unused.into_iter().for_each(|file| self.files.retire(file));
        }
    }

    /// Notes how a write or a compaction step has ended (C29).
    pub(crate) fn note(&self, failure: Option<&Error>) {
        *self.failure.lock() = failure.map(Error::to_string);
    }

    pub(crate) fn health(&self) -> Health {
        match (self.view(), self.failure.lock().clone()) {
            (Err(error), _) => Health::Failed {
                reason: error.to_string(),
            },
            (Ok(_), Some(reason)) => Health::ReadOnly { reason },
            (Ok(_), None) => Health::Ok,
        }
    }

    /// Refuses all further installs and reads. The directory is free when no view is left.
    pub(crate) fn close(&self) {
        self.remove_unused_files();
        let mut manifest = self.manifest.lock();
        self.queue.lock().head = None;
        self.published.replace(None);
        manifest.close();
    }
}

/// The bytes of an SSTable in `start..end`, by its index. It is zero only if no key lies there.
pub(crate) fn estimate(sstable: &VirtualSstable, start: &[u8], end: &[u8]) -> u64 {
    let table = &sstable.physical.table;
    let offsets = table.approximate_offset(start).and_then(|from| {
        let to = table.approximate_offset(end)?;
        Ok(to.saturating_sub(from))
    });
    let Ok(bytes) = offsets else {
        return (sstable.bytes / 2).max(1);
    };
    if bytes > 0 {
        return bytes;
    }
    // The range lies within one block, and dropping an empty part may free a whole file.
    let mut cursor = table.cursor(ReadOptions::default());
    let is_empty = cursor
        .seek(start)
        .is_ok_and(|found| !found || cursor.key() >= end);
    u64::from(!is_empty)
}

/// The error of a commit, for one of the installs that it was for.
fn duplicate(error: &Error) -> Error {
    let Error::Io { doing, source } = error else {
        return Error::Closed;
    };
    let source = match source.raw_os_error() {
        Some(code) => io::Error::from_raw_os_error(code),
        None => io::Error::new(source.kind(), source.to_string()),
    };
    Error::io(doing, source)
}
