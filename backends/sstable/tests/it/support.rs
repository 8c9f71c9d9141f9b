//! A database in a temporary directory, and hooks whose merge depends on the order of operands.

use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{
    CompactionGoal, Direction, Engine, Error, Factory, GcHooks, GcRun, KeepAll, Keyring,
    MergeOperator, Merged, OpenOptions, PrefixExtractor, Progress, PropertyCollector,
    PropertyHooks, Snapshot,
};
use backend_sstable::{Sizes, SstableFactory};
use tempfile::TempDir;

use crate::faulty_files::FaultyFiles;

pub(crate) type Map = BTreeMap<Vec<u8>, Vec<u8>>;

/// An operand is appended to the older value, unless it begins with `=` and so replaces it.
/// The first two bytes of a key are its partition, and the properties count entries.
pub(crate) struct Appending;

pub(crate) fn append(older: &[u8], newer: &[u8]) -> Vec<u8> {
    if newer.starts_with(b"=") {
        newer.to_vec()
    } else {
        [older, newer].concat()
    }
}

impl GcHooks for Appending {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(KeepAll)
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        Some(Arc::new(Self))
    }

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        Some(Arc::new(Self))
    }

    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        Some(PrefixExtractor {
            id: 1,
            prefix_len: |key| (key.len() >= 2).then_some(2),
        })
    }
}

impl MergeOperator for Appending {
    fn merge(&self, _key: &[u8], older: &[u8], newer: &[u8], out: &mut Vec<u8>) -> Merged {
        if newer.starts_with(b"=") {
            return Merged::Newer;
        }
        out.extend(append(older, newer));
        Merged::Written
    }

    fn supersedes(
        &self,
        _key: &[u8],
        value: &[u8],
        _older: &mut dyn Iterator<Item = &[u8]>,
    ) -> bool {
        value.starts_with(b"=")
    }
}

struct Count(u32);

impl PropertyHooks for Appending {
    fn collector(&self) -> Box<dyn PropertyCollector> {
        Box::new(Count(0))
    }
}

impl PropertyCollector for Count {
    fn add(&mut self, _key: &[u8], _value: Option<&[u8]>) {
        self.0 += 1;
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.0.to_string().into_bytes()
    }
}

pub(crate) struct Database {
    pub(crate) files: FaultyFiles,
    pub(crate) factory: SstableFactory,
    pub(crate) root: TempDir,
    /// The keyring of the next open.
    pub(crate) keyring: Option<Arc<Keyring>>,
}

impl Database {
    pub(crate) fn new() -> Self {
        Self::with_sizes(Sizes::default())
    }

    pub(crate) fn with_sizes(sizes: Sizes) -> Self {
        let files = FaultyFiles::default();
        Self {
            factory: SstableFactory::new(Arc::new(files.clone()), sizes),
            files,
            root: TempDir::new().expect("a temporary directory"),
            keyring: None,
        }
    }

    /// With a seed, it is opened with the keyring of that.
    pub(crate) fn with_keyring(mut self, seed: Option<u64>) -> Self {
        self.keyring = seed.map(|seed| Arc::new(Keyring::seeded(seed)));
        self
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.root.path().join("database")
    }

    pub(crate) fn try_open(&self, path: &Path) -> Result<Arc<dyn Engine>, Error> {
        let (options, keyring) = (OpenOptions::new(path), self.keyring.clone());
        self.factory
            .open_with_keyring(&options, Arc::new(Appending), keyring)
    }

    pub(crate) fn open(&self) -> Arc<dyn Engine> {
        self.try_open(&self.path()).expect("it opens")
    }

    /// The paths of the data files, the oldest first.
    pub(crate) fn data_files(&self) -> Vec<PathBuf> {
        let mut paths = list(&self.path());
        paths.retain(|path| path.extension().is_some_and(|it| it == "sst"));
        paths
    }
}

pub(crate) fn list(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    let mut paths: Vec<_> = entries.map(|it| it.expect("an entry").path()).collect();
    paths.sort();
    paths
}

pub(crate) fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("a new directory");
    for path in list(from) {
        std::fs::copy(&path, to.join(path.file_name().expect("a name"))).expect("a copy");
    }
}

pub(crate) fn key(number: u32) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

/// Ingests one operand for each key.
pub(crate) fn merge(
    engine: &dyn Engine,
    keys: impl IntoIterator<Item = u32>,
    operand: &[u8],
) -> Result<(), Error> {
    let mut ingest = engine.ingest()?;
    keys.into_iter()
        .try_for_each(|number| ingest.merge(&key(number), operand))?;
    ingest.finish().map(drop)
}

pub(crate) fn contents(snapshot: &dyn Snapshot) -> Result<Map, Error> {
    let mut scan = snapshot.scan(Unbounded, Unbounded, Direction::Forward)?;
    let mut map = Map::new();
    while let Some((key, value)) = scan.next()? {
        map.insert(key.to_vec(), value.to_vec());
    }
    Ok(map)
}

pub(crate) fn compact_until_idle(engine: &dyn Engine) {
    let is_idle = |_| engine.compact(CompactionGoal::Due).expect("a step") == Progress::Idle;
    assert!((0..10_000).any(is_idle), "compaction does not end");
}

/// A seeded linear congruential generator.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u32) -> u32 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 32) as u32 % bound
    }
}
