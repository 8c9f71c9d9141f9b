//! Compaction with tiny sizes. A key is a table, a tablet and a row number.

mod budgets;
mod damage;
mod discards;
mod groups;
mod merges;
mod random;
mod suggested;
mod waits;
mod watched;
mod windows;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc;

use backend::{
    Age, CompactionGoal, CompactionStrategy, Engine, Error, Factory, Gc, GcHooks, GcRun,
    MergeOperator, OpenOptions, OtherVersions, OverlappingSstables, Progress, PropertyCollector,
    PropertyHooks, RangeHooks, RangeOptions, Sstable,
};
use backend_sstable::Sizes;
use parking_lot::Mutex;

use crate::support::{Appending, Database, Map, Random, compact_until_idle, contents};

const GROUP_BYTES: u64 = 32 << 10;

type Visitor = Arc<dyn Fn(&[u8], &[u8], &mut dyn OtherVersions) -> Gc + Send + Sync>;

/// Hooks that tests change as they go. The first byte of a value is its time, and the properties
/// are the latest time and whether there is a delete.
#[derive(Default)]
struct Knobs {
    options: Mutex<BTreeMap<u8, RangeOptions>>,
    visitor: Mutex<Option<Visitor>>,
    expired_below: AtomicU8,
    expired_answers: AtomicUsize,
    minds_deletes: Mutex<bool>,
    overdue_below: AtomicU8,
    is_starting: Mutex<bool>,
    watched: Mutex<Option<u64>>,
}

#[derive(Clone, Default)]
struct Hooks(Arc<Knobs>);

impl GcHooks for Hooks {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(self.clone())
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        Some(Arc::new(Appending))
    }

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        Some(Arc::new(self.clone()))
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::new(self.clone()))
    }
}

impl GcRun for Hooks {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        unreachable!("there is a merge operator")
    }

    fn visit_partial(&mut self, key: &[u8], value: &[u8], others: &mut dyn OtherVersions) -> Gc {
        let visitor = self.0.visitor.lock().clone();
        visitor.map_or(Gc::Keep, |visitor| visitor(key, value, others))
    }
}

impl RangeHooks for Hooks {
    fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        let [table, tablet] = [0, 1].map(|at| middle.get(at).copied().unwrap_or(0));
        let keys = [
            vec![table],
            vec![table.saturating_add(1)],
            vec![table, tablet],
            vec![table, tablet.saturating_add(1)],
        ];
        keys.into_iter()
            .find(|key| first < key.as_slice() && key.as_slice() <= last)
    }

    fn is_ready(&self) -> bool {
        !*self.0.is_starting.lock()
    }

    fn next_watched_sequence(&self, _: &[u8], _: Option<&[u8]>, above: u64) -> Option<u64> {
        self.0.watched.lock().filter(|watched| *watched > above)
    }

    fn options(&self, key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let table = key.first().copied().unwrap_or(0);
        let options = self.0.options.lock().get(&table).copied();
        (
            options.unwrap_or_default(),
            table.checked_add(1).map(|next| vec![next]),
        )
    }
}

#[derive(Default)]
struct Summary(u8, bool);

impl PropertyCollector for Summary {
    fn add(&mut self, _key: &[u8], value: Option<&[u8]>) {
        self.0 = self
            .0
            .max(value.and_then(<[u8]>::first).copied().unwrap_or(0));
        self.1 |= value.is_none();
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        vec![self.0, self.1.into()]
    }
}

impl PropertyHooks for Hooks {
    fn collector(&self) -> Box<dyn PropertyCollector> {
        Box::<Summary>::default()
    }

    fn time_window(&self, sstable: Sstable<'_>, window_seconds: u64) -> Option<i64> {
        Some(i64::from(*sstable.properties.first()?) / window_seconds.cast_signed())
    }

    fn is_expired(&self, sstable: Sstable<'_>, _others: &mut dyn OverlappingSstables) -> bool {
        let is_expired = sstable.properties.first() < Some(&self.0.expired_below.load(SeqCst));
        self.0
            .expired_answers
            .fetch_add(usize::from(is_expired), SeqCst);
        is_expired
    }

    fn is_overdue(&self, sstables: &[Sstable<'_>], _window_seconds: u64) -> bool {
        let below = self.0.overdue_below.load(SeqCst);
        sstables
            .iter()
            .all(|it| it.properties.first() < Some(&below))
    }

    fn is_worth_compacting(&self, sstables: &[Sstable<'_>]) -> bool {
        *self.0.minds_deletes.lock() && sstables.iter().any(|it| it.properties.last() == Some(&1))
    }
}

fn key(table: u8, tablet: u8, row: u16) -> Vec<u8> {
    [[table, tablet], row.to_be_bytes()].concat()
}

fn rows(table: u8, tablet: u8, rows: impl IntoIterator<Item = u16>) -> Vec<Vec<u8>> {
    rows.into_iter()
        .map(|row| key(table, tablet, row))
        .collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Write {
    Put,
    Merge,
    Delete,
}

/// An engine, and the map that it should hold.
struct Rig {
    engine: Arc<dyn Engine>,
    database: Database,
    hooks: Hooks,
    model: Map,
    random: Random,
    time: u8,
}

impl Rig {
    fn new() -> Self {
        let mut sizes = Sizes::default();
        (sizes.group_bytes, sizes.file_bytes) = (GROUP_BYTES, GROUP_BYTES);
        let (database, hooks) = (Database::with_sizes(sizes), Hooks::default());
        Self {
            engine: Self::open(&database, &hooks),
            database,
            hooks,
            model: Map::new(),
            random: Random(1),
            time: 1,
        }
    }

    fn open(database: &Database, hooks: &Hooks) -> Arc<dyn Engine> {
        let options = OpenOptions::new(database.path());
        database
            .factory
            .open(&options, Arc::new(hooks.clone()))
            .expect("it opens")
    }

    fn reopen(&mut self) {
        self.engine.close().expect("it closes");
        self.engine = Self::open(&self.database, &self.hooks);
    }

    fn set_strategy(&self, table: u8, strategy: CompactionStrategy) {
        self.hooks
            .0
            .options
            .lock()
            .entry(table)
            .or_default()
            .compaction = strategy;
    }

    fn on_visit(
        &self,
        visitor: impl Fn(&[u8], &[u8], &mut dyn OtherVersions) -> Gc + Send + Sync + 'static,
    ) {
        *self.hooks.0.visitor.lock() = Some(Arc::new(visitor));
    }

    /// Ingests 100 incompressible bytes for each of the ascending keys.
    fn write(&mut self, how: Write, keys: &[Vec<u8>]) {
        let mut ingest = self.engine.ingest().expect("an ingest");
        for key in keys {
            let noise = (0..99).map(|_| self.random.below(256).to_le_bytes()[0]);
            let value = Vec::from_iter(std::iter::once(self.time).chain(noise));
            let older = self.model.remove(key).filter(|_| how == Write::Merge);
            if how != Write::Delete {
                self.model.insert(
                    key.clone(),
                    [older.unwrap_or_default(), value.clone()].concat(),
                );
            }
            let added = match how {
                Write::Put => ingest.put(key, &value),
                Write::Merge => ingest.merge(key, &value),
                Write::Delete => ingest.delete(key),
            };
            added.expect("an entry");
        }
        ingest.finish().expect("it is installed");
    }

    /// Compacts until it is idle, and returns the bytes written.
    fn settle(&self) -> u64 {
        let before = self.engine.stats().compaction_written_bytes;
        compact_until_idle(&*self.engine);
        self.engine.stats().compaction_written_bytes - before
    }

    fn step(&self) -> Progress {
        self.engine.compact(CompactionGoal::Due).expect("a step")
    }

    #[track_caller]
    fn check(&self) {
        let stored = contents(&*self.engine.snapshot()).expect("a scan");
        let mut keys = stored.keys().chain(self.model.keys());
        assert_eq!(
            keys.find(|key| stored.get(*key) != self.model.get(*key)),
            None
        );
    }

    /// The start and the runs of each group that has any.
    fn groups(&self) -> Vec<(Vec<u8>, u64)> {
        let groups = self.engine.backlog_above(0).expect("groups");
        groups.into_iter().map(|it| (it.start, it.runs)).collect()
    }

    fn bytes_in_files(&self) -> u64 {
        let files = self.database.data_files().into_iter();
        files
            .map(|path| path.metadata().expect("a file").len())
            .sum()
    }

    /// Starts a step on another thread, which waits at its first key until the result is called.
    fn pause_a_step(&self) -> impl FnOnce() -> Result<Progress, Error> + use<> {
        let ((reach, reached), (resume, resumed)) = (mpsc::channel(), mpsc::channel::<()>());
        let gate = Mutex::new(Some((reach, resumed)));
        let inner = self.hooks.0.visitor.lock().clone();
        self.on_visit(move |key, value, others| {
            let first = gate.lock().take();
            if let Some((reach, resumed)) = first {
                reach.send(true).expect("the test waits");
                resumed.recv().ok();
            }
            inner
                .as_ref()
                .map_or(Gc::Keep, |inner| inner(key, value, others))
        });
        let engine = Arc::clone(&self.engine);
        let thread = std::thread::spawn(move || engine.compact(CompactionGoal::Due));
        let timeout = std::time::Duration::from_secs(60);
        reached.recv_timeout(timeout).expect("a merge begins");
        move || {
            drop(resume);
            thread.join().expect("it does not panic")
        }
    }
}

fn has_other(others: &mut dyn OtherVersions, age: Age) -> bool {
    others.any(age, &mut |_| true)
}
