//! Which files of earlier backups a new one builds on. A file that is listed may still be of no use to a restore.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_repository::{Error, StorageClass};
use node_snapshot::{Catalog, ChunkInfo, Id};

use crate::repository::{READS_AT_ONCE, Repository, StoredChunk};

/// A backup reads so many of the files that are most at risk, and as many others.
const SAMPLE: usize = 16;

pub(crate) struct Reuse<'r> {
    repository: &'r Repository,
    /// By the names of the files.
    earlier: RefCell<BTreeMap<Id, StoredChunk>>,
    written: RefCell<BTreeSet<Id>>,
    /// How many of the written files had been archived.
    unarchived: Cell<usize>,
}

impl<'r> Reuse<'r> {
    pub(crate) fn new(repository: &'r Repository, earlier: BTreeMap<Id, StoredChunk>) -> Self {
        Self {
            repository,
            earlier: RefCell::new(earlier),
            written: RefCell::default(),
            unarchived: Cell::new(0),
        }
    }

    /// The earlier file of a chunk, if this run relies on it.
    fn reused(&self, chunk: &ChunkInfo) -> Option<StoredChunk> {
        let stored = self.repository.stored_id(chunk.id);
        let file = *self.earlier.borrow().get(&stored)?;
        (file.bytes == u64::from(chunk.bytes) && file.class != StorageClass::Archive)
            .then_some(file)
    }

    /// Whether a chunk needs no upload.
    pub(crate) fn has(&self, chunk: &ChunkInfo) -> bool {
        self.written.borrow().contains(&chunk.id) || self.reused(chunk).is_some()
    }

    /// Records an upload, and returns whether it is the first of that chunk.
    pub(crate) fn add(&self, id: Id) -> bool {
        let stored = self.repository.stored_id(id);
        let earlier = self.earlier.borrow_mut().remove(&stored);
        if earlier.is_some_and(|file| file.class == StorageClass::Archive) {
            self.unarchived.update(|count| count + 1);
        }
        self.written.borrow_mut().insert(id)
    }

    pub(crate) fn unarchived(&self) -> usize {
        self.unarchived.get()
    }

    /// From here on, only the uploads of this run count.
    pub(crate) fn distrust(&self) {
        self.earlier.borrow_mut().clear();
    }

    /// Reads some of the earlier files that a catalog needs.
    pub(crate) async fn check(&self, catalog: &Catalog) -> Result<(), Error> {
        let reused = catalog.chunks().into_iter().filter_map(|chunk| {
            let file = self.reused(&chunk)?;
            Some((file.class, file.modified, chunk))
        });
        // Lifecycle rules take the oldest files first.
        let mut reused = Vec::from_iter(reused);
        reused.sort_unstable();
        let (at_risk, others) = reused.split_at(reused.len().min(SAMPLE));
        let step = others.len().div_ceil(SAMPLE).max(1);
        let start = usize::try_from(RandomState::new().hash_one(step) % step as u64).unwrap_or(0);
        let sample = at_risk
            .iter()
            .chain(others.iter().skip(start).step_by(step));
        stream::iter(sample)
            .map(async |(_, _, chunk)| self.repository.chunk(*chunk).await.map(drop))
            .buffer_unordered(READS_AT_ONCE)
            .try_collect()
            .await
    }
}
