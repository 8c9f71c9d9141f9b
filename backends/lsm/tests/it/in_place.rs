//! Compaction within a budget, compared with a model.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    CompactionGoal, Direction, DiskBudget, Engine, Gc, GcHooks, GcRun, OpenOptions, Progress,
};
use backend_lsm::{LsmEngine, LsmFactory};
use rstest::rstest;
use tempfile::TempDir;

const KEYS: u64 = 6_000;
const LOAN_BYTES: u64 = 400 << 10;

/// A full disk with a reserve.
#[derive(Default)]
struct Reserve {
    loans: Cell<u32>,
}

impl DiskBudget for Reserve {
    fn is_short(&self) -> bool {
        true
    }

    fn spare_bytes(&self) -> u64 {
        0
    }

    fn loan_bytes_max(&self) -> u64 {
        LOAN_BYTES
    }

    fn borrow(&self, bytes: u64) {
        assert!(bytes <= LOAN_BYTES);
        self.loans.set(self.loans.get() + 1);
    }
}

struct Expiry;

impl GcHooks for Expiry {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(Self)
    }
}

impl GcRun for Expiry {
    fn visit(&mut self, _key: &[u8], value: &[u8]) -> Gc {
        if value == b"expired" {
            Gc::Remove
        } else {
            Gc::Keep
        }
    }
}

struct World {
    engine: Arc<LsmEngine>,
    model: BTreeMap<Vec<u8>, Vec<u8>>,
    random: u64,
    /// Keys below it are discarded.
    first: u64,
}

fn open(directory: &Path) -> Arc<LsmEngine> {
    let factory = LsmFactory::default().with_table_bytes(128 << 10);
    let opened = factory.open_engine(&OpenOptions::new(directory), Arc::new(Expiry));
    opened.expect("opened")
}

impl World {
    /// Several levels, and some runs in the first.
    fn new(directory: &Path, seed: u64) -> Self {
        let mut world = Self {
            engine: open(directory),
            model: BTreeMap::new(),
            random: seed,
            first: 0,
        };
        for round in 0..20 {
            world.ingest(5);
            while round < 17 && world.step(None) != Progress::Idle {}
        }
        world
    }

    fn next(&mut self) -> u64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        self.random ^ self.random >> 29
    }

    /// Puts, deletes or expires one key in so many.
    fn ingest(&mut self, one_in: u64) {
        let mut ingest = self.engine.ingest().expect("begun");
        for key in (self.first..KEYS).map(u64::to_be_bytes) {
            if !self.next().is_multiple_of(one_in) {
                continue;
            }
            self.model.remove(&key[..]);
            let written = match self.next() % 8 {
                0 => ingest.delete(&key),
                1 => ingest.put(&key, b"expired"),
                _ => {
                    let value = Vec::from_iter((0..32).flat_map(|_| self.next().to_be_bytes()));
                    ingest.put(&key, self.model.entry(key.to_vec()).or_insert(value))
                }
            };
            written.expect("written");
        }
        ingest.finish().expect("installed");
    }

    fn step(&self, budget: Option<&Reserve>) -> Progress {
        let progress = match budget {
            Some(budget) => self.engine.compact_within(budget),
            None => self.engine.compact(CompactionGoal::Due),
        };
        progress.expect("a step")
    }

    /// Returns how often it has borrowed.
    fn settle(&self) -> u32 {
        let budget = Reserve::default();
        while let Progress::Worked { written_bytes, .. } = self.step(Some(&budget)) {
            assert!(written_bytes <= LOAN_BYTES);
        }
        self.check();
        budget.loans.get()
    }

    fn discard_below(&mut self, first: u64) {
        self.first = first;
        let end = first.to_be_bytes();
        self.model.retain(|key, _| key[..] >= end[..]);
        let discarded = self.engine.discard_range(&[0], Some(&end));
        discarded.expect("discarded");
    }

    fn check(&self) {
        let (first, mut found) = (self.first.to_be_bytes(), BTreeMap::new());
        let snapshot = self.engine.snapshot();
        let scan = snapshot.scan(
            Bound::Included(&first),
            Bound::Unbounded,
            Direction::Forward,
        );
        let mut scan = scan.expect("a scan");
        while let Some((key, value)) = scan.next().expect("an entry") {
            assert_eq!(snapshot.get(&key).expect("a value"), Some(value.clone()));
            found.insert(key.to_vec(), value.to_vec());
        }
        found.retain(|_, value| value != b"expired");
        assert!(found == self.model, "the engine differs from the model");
    }
}

#[rstest]
fn space_comes_back_in_steps_that_fit(#[values(1, 2)] seed: u64) {
    let folder = TempDir::new().unwrap();
    let mut world = World::new(folder.path(), seed);
    let before = world.engine.stats().disk_bytes;
    assert!(before > 4 * LOAN_BYTES);
    let (old, old_model) = (world.engine.snapshot(), world.model.clone());
    world.discard_below(KEYS / 2);
    world.settle();
    let stats = world.engine.stats();
    assert!(stats.pending_discards == 0 && stats.disk_bytes < before * 6 / 10);

    for _ in 0..16 {
        world.ingest(50);
        world.settle();
    }
    assert!(world.engine.stats().runs < 16);

    world.engine.schedule_rewrite();
    world.settle();
    assert_eq!(world.engine.rewrite_backlog_bytes(), Some(0));
    let stats = world.engine.stats();
    assert_eq!(stats.entries, world.model.len() as u64);
    for (key, value) in old_model.iter().rev().take(1_000) {
        assert_eq!(old.get(key).unwrap().as_deref(), Some(&value[..]));
    }
    drop(old);
    world.settle();
    let files = std::fs::read_dir(folder.path().join("tables")).unwrap();
    assert_eq!(files.count() as u64, stats.files);

    world.engine.close().unwrap();
    world.engine = open(folder.path());
    let report = world.engine.verify(&AtomicBool::new(false)).unwrap();
    assert_eq!(report.damage, [""; 0]);
    world.check();
    for _ in 0..5 {
        world.ingest(5);
        while world.step(None) != Progress::Idle {}
    }
    world.check();
}

#[test]
fn files_of_a_checkpoint_are_left_alone_until_it_goes() {
    let (folder, copy) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let world = World::new(folder.path(), 3);
    world.engine.checkpoint(copy.path()).unwrap();
    world.engine.schedule_rewrite();
    assert_eq!(world.settle(), 0);
    drop(copy);
    assert!(world.settle() > 0);
    assert_eq!(world.engine.rewrite_backlog_bytes(), Some(0));
}
