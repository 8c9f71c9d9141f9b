//! Blocks that are copied as they are stored: to another engine, and after a discard.
//!
//! A key is a space and a row number, of four bytes each.

mod pieces;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use backend::{
    CompactionGoal, Compression, Engine, Error, Factory, FileRange, Gc, GcHooks, GcRun, Import,
    MergeOperator, OpenOptions, OtherVersions, RangeHooks, RangeOptions,
};
use rstest::rstest;

use crate::support::{Appending, Database, Map, Random, append, contents, copy_directory};

const ROWS: u32 = 4_000;

/// Hooks that choose a compression, and count the entries that merges show them.
#[derive(Clone)]
struct Hooks {
    compression: Compression,
    visits: Arc<AtomicUsize>,
}

impl GcHooks for Hooks {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(self.clone())
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        Some(Arc::new(Appending))
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::new(self.clone()))
    }
}

impl GcRun for Hooks {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        unreachable!("there is a merge operator")
    }

    fn visit_partial(&mut self, _: &[u8], _: &[u8], _: &mut dyn OtherVersions) -> Gc {
        self.visits.fetch_add(1, SeqCst);
        Gc::Keep
    }
}

impl RangeHooks for Hooks {
    fn split_key(&self, _first: &[u8], _middle: &[u8], _last: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn options(&self, _key: &[u8]) -> (RangeOptions, Option<Vec<u8>>) {
        let mut options = RangeOptions::default();
        options.compression = self.compression;
        (options, None)
    }
}

/// An engine that has one space.
struct Node {
    engine: Arc<dyn Engine>,
    database: Database,
    hooks: Hooks,
    space: [u8; 4],
}

/// The values of rows, by their numbers.
type Rows = BTreeMap<u32, Vec<u8>>;

/// Rows of which each has `common` bytes that all have, and `own` bytes of noise.
fn rows(numbers: Range<u32>, common: usize, own: usize) -> Rows {
    let mut random = Random(1);
    let mut noise =
        |bytes: usize| Vec::from_iter((0..bytes).map(|_| random.below(256).to_le_bytes()[0]));
    let common = noise(common);
    let row = |number| (number, [common.clone(), noise(own)].concat());
    numbers.map(row).collect()
}

fn within(rows: &Rows, numbers: Range<u32>) -> Rows {
    let found = rows.range(numbers);
    found.map(|(number, row)| (*number, row.clone())).collect()
}

impl Node {
    fn new(space: u32, compression: Compression) -> Self {
        Self::open(Database::new(), space, compression)
    }

    fn open(database: Database, space: u32, compression: Compression) -> Self {
        let hooks = Hooks {
            compression,
            visits: Arc::default(),
        };
        let options = OpenOptions::new(database.path());
        let engine = database.factory.open_with_keyring(
            &options,
            Arc::new(hooks.clone()),
            database.keyring.clone(),
        );
        Self {
            engine: engine.expect("it opens"),
            database,
            hooks,
            space: space.to_be_bytes(),
        }
    }

    /// A node with a copy of a directory, as a crash leaves it.
    fn of_copy(directory: &Path, space: u32) -> Self {
        let database = Database::new();
        copy_directory(directory, &database.path());
        Self::open(database, space, Compression::Lz4)
    }

    fn key(&self, number: u32) -> Vec<u8> {
        [self.space, number.to_be_bytes()].concat()
    }

    fn range(&self, numbers: &Range<u32>) -> FileRange {
        FileRange {
            id: 1,
            prefix: self.space,
            start: numbers.start.to_be_bytes().to_vec(),
            end: Some(numbers.end.to_be_bytes().to_vec()),
        }
    }

    /// Ingests an operand for each row.
    fn merge(&self, rows: &Rows) {
        let mut ingest = self.engine.ingest().expect("an ingest");
        for (number, value) in rows {
            ingest.merge(&self.key(*number), value).expect("an entry");
        }
        ingest.finish().expect("it is installed");
    }

    /// Writes rows as the output of a compaction, which may have a dictionary.
    fn load(&self, rows: &Rows) {
        for parity in 0..2 {
            let mut half = rows.clone();
            half.retain(|number, _| number % 2 == parity);
            self.merge(&half);
        }
        let compacted = self.engine.compact(CompactionGoal::Everything);
        compacted.expect("a compaction");
    }

    /// Gets all chunks of another node's rows; also returns their bytes.
    fn receive(&self, from: &Self, numbers: &Range<u32>) -> Result<(Box<dyn Import>, u64), Error> {
        let export = from.engine.export_range(&from.range(numbers))?;
        let (mut import, mut bytes) = (self.engine.import_range(&self.range(numbers))?, 0);
        while let Some(cursor) = import.cursor() {
            let chunk = export.read(cursor, 32 << 10)?;
            bytes += chunk.len() as u64;
            import.add(&chunk, &mut |_, _| ControlFlow::Continue(()))?;
        }
        Ok((import, bytes))
    }

    /// Installs another node's rows, and returns the bytes that were sent.
    fn copy(&self, from: &Self, numbers: &Range<u32>) -> Result<u64, Error> {
        let (import, bytes) = self.receive(from, numbers)?;
        import.into_ingest()?.finish()?;
        Ok(bytes)
    }

    fn has(&self, rows: &Rows) -> bool {
        let entry = |(number, value): (&u32, &Vec<u8>)| (self.key(*number), value.clone());
        let expected: Map = rows.iter().map(entry).collect();
        contents(&*self.engine.snapshot()).expect("a scan") == expected
    }

    /// Scans, point reads and a verification must agree.
    #[track_caller]
    fn check(&self, rows: &Rows) {
        assert!(self.has(rows), "a scan finds other rows");
        for number in (0..ROWS).step_by(13) {
            let found = self.engine.get(&self.key(number)).expect("a read");
            assert_eq!(found.as_deref(), rows.get(&number).map(Vec::as_slice));
        }
        let report = self.engine.verify(&AtomicBool::new(false));
        assert_eq!(report.expect("a report").damage, [""; 0]);
    }

    fn bytes_in_files(&self) -> u64 {
        let files = self.database.data_files().into_iter();
        files.map(|it| it.metadata().expect("a file").len()).sum()
    }
}

/// Short rows give split blocks, and long ones with much in common give a dictionary.
#[rstest]
fn blocks_of_every_encoding_pass_through_two_imports(
    #[values(Compression::None, Compression::Lz4, Compression::Zstd { level: 3 })]
    compression: Compression,
    #[values((8, 2), (0, 100), (1_500, 20))] shape: (usize, usize),
) {
    let [first, second, third] = [7, 1 << 24, 5].map(|space| Node::new(space, compression));
    let mut all = rows(0..ROWS / 2, shape.0, shape.1);
    first.load(&all);
    let operands = rows(300..900, 0, 1);
    first.merge(&operands);
    for (number, operand) in operands {
        let row = all.entry(number).or_default();
        *row = append(row, &operand);
    }
    second.copy(&first, &(111..1_777)).unwrap();
    second.check(&within(&all, 111..1_777));
    third.copy(&second, &(555..1_333)).unwrap();
    third.check(&within(&all, 555..1_333));
    third.engine.compact(CompactionGoal::Everything).unwrap();
    third.check(&within(&all, 555..1_333));
}

#[rstest]
fn ranges_move_between_plain_and_encrypted_databases(
    #[values(None, Some(1))] from: Option<u64>,
    #[values(None, Some(2))] to: Option<u64>,
) {
    let [source, target] = [(7, from), (9, to)].map(|(space, keyring)| {
        Node::open(
            Database::new().with_keyring(keyring),
            space,
            Compression::Lz4,
        )
    });
    let all = rows(0..ROWS / 4, 1_500, 20);
    source.load(&all);
    target.copy(&source, &(111..777)).unwrap();
    target.check(&within(&all, 111..777));
    assert_eq!(target.engine.unencrypted().files == 0, to.is_some());
}

/// They land in the oldest run, and an incremental repair must still compare them (C43).
#[test]
fn imported_rows_count_as_changes() {
    let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
    source.load(&rows(0..100, 0, 100));
    target.load(&rows(100..ROWS, 0, 100));
    let sequence = target.engine.sequence().unwrap();
    target.copy(&source, &(0..100)).unwrap();
    let (changes, mut keys) = (target.engine.changes_since(sequence).unwrap(), Vec::new());
    let visited = changes.visit(&target.key(0), &target.key(ROWS), &mut |key, _| {
        keys.push(key.to_vec());
        ControlFlow::Continue(())
    });
    visited.unwrap();
    assert_eq!(keys, Vec::from_iter((0..100).map(|row| target.key(row))));
}

#[test]
fn slices_of_one_sstable_cost_its_bytes_once_and_become_one_run() {
    let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
    let all = rows(0..ROWS, 0, 100);
    source.load(&all);
    let slice = |at: u32| at * ROWS / 8..(at + 1) * ROWS / 8;
    let copy = |at| target.copy(&source, &slice(at)).unwrap();
    let (sent, stored) = (
        [3, 0, 7, 1, 6, 2, 5, 4].map(copy).iter().sum::<u64>(),
        source.bytes_in_files(),
    );
    assert!(sent < stored + stored / 20, "{sent} bytes for {stored}");
    assert!(target.bytes_in_files() < stored + stored / 10);
    let groups = target.engine.backlog_above(0).unwrap();
    assert_eq!(Vec::from_iter(groups.iter().map(|group| group.runs)), [1]);
    target.check(&all);
}

#[test]
fn damage_on_the_disk_of_the_source_is_refused_and_leaves_no_file() {
    let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
    source.merge(&rows(0..ROWS, 0, 100));
    let path = source.database.data_files().remove(0);
    let mut bytes = std::fs::read(&path).unwrap();
    // Earlier chunks have been stored by then.
    bytes[100_000] ^= 1;
    std::fs::write(path, bytes).unwrap();
    let copied = target.copy(&source, &(0..ROWS));
    assert!(matches!(copied, Err(Error::Corrupt { .. })), "{copied:?}");
    target.engine.compact(CompactionGoal::Due).unwrap();
    assert_eq!(target.database.data_files().len(), 0);
    target.check(&Rows::new());
}

/// Both runs share a file, and the filter of the newer one has none of the lost keys.
#[test]
fn a_loss_among_imported_runs_outlives_a_restart() {
    let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
    let older = rows(1..ROWS - 1, 0, 100);
    source.merge(&older);
    source.merge(&Rows::from([(0, vec![1]), (ROWS - 1, vec![1])]));
    target.copy(&source, &(0..ROWS)).unwrap();
    let [path]: [_; 1] = target.database.data_files().try_into().unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100_000] ^= 1;
    std::fs::write(path, bytes).unwrap();
    target.engine.compact(CompactionGoal::Everything).unwrap();
    let lost_rows = |node: &Node| {
        let is_lost = |number: &u32| {
            let read = node.engine.get(&node.key(*number));
            matches!(read, Err(Error::Lost { .. }))
        };
        Vec::from_iter(older.keys().copied().filter(is_lost))
    };
    let lost = lost_rows(&target);
    assert!(!lost.is_empty());
    assert_eq!(lost_rows(&Node::of_copy(&target.database.path(), 9)), lost);
}

/// The caller may have erased the keys that the filter rules out.
#[test]
fn a_filter_that_is_readable_again_does_not_narrow_a_loss() {
    let first = Node::new(7, Compression::Lz4);
    let mut even = rows(0..ROWS, 0, 100);
    even.retain(|number, _| number.is_multiple_of(2));
    first.merge(&even);
    let [path]: [_; 1] = first.database.data_files().try_into().unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100_000] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    first.engine.verify(&AtomicBool::new(false)).unwrap();
    first.engine.compact(CompactionGoal::Everything).unwrap();
    let lost_rows = |node: &Node| {
        let reads = (0..ROWS).map(|number| node.engine.get(&node.key(number)));
        reads
            .filter(|read| matches!(read, Err(Error::Lost { .. })))
            .count()
    };
    let kept = path.with_extension("damaged");
    std::fs::write(&kept, b"").unwrap();

    let second = Node::of_copy(&first.database.path(), 7);
    let whole_range = lost_rows(&second);
    assert!(whole_range > lost_rows(&first));
    second.merge(&rows(ROWS..ROWS + 1, 0, 1));
    let directory = second.database.path();
    std::fs::write(directory.join(kept.file_name().unwrap()), bytes).unwrap();
    assert_eq!(lost_rows(&Node::of_copy(&directory, 7)), whole_range);
}

#[test]
fn a_start_removes_the_files_of_an_unfinished_import() {
    let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
    source.merge(&rows(0..500, 0, 100));
    let _unfinished = target.receive(&source, &(0..ROWS)).unwrap();
    assert_eq!(target.database.data_files().len(), 1);
    let restarted = Node::of_copy(&target.database.path(), 9);
    assert_eq!(restarted.database.data_files().len(), 0);
    restarted.check(&Rows::new());
}

#[test]
fn an_import_is_whole_or_absent_after_the_failure_of_each_call() {
    let source = Node::new(7, Compression::Lz4);
    let (before, after) = (rows(0..20, 0, 10), rows(10..500, 0, 100));
    source.merge(&after);
    for failing in 0.. {
        let target = Node::new(9, Compression::Lz4);
        target.merge(&before);
        let calls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&calls);
        target.database.files.fail(move |call, _| {
            let fails = call != "open" && counted.fetch_add(1, SeqCst) == failing;
            fails.then_some(ErrorKind::StorageFull)
        });
        let copied = target.copy(&source, &(0..ROWS));
        target.database.files.heal();
        let expected = if copied.is_ok() { &after } else { &before };
        assert!(target.has(expected), "call {failing}: {copied:?}");
        let crashed = Node::of_copy(&target.database.path(), 9);
        assert!(crashed.has(expected) || crashed.has(&after), "{failing}");
        target.copy(&source, &(0..ROWS)).unwrap();
        assert!(target.has(&after), "call {failing}");
        if calls.load(SeqCst) <= failing {
            assert!(copied.is_ok() && failing > 3, "{failing}: {copied:?}");
            break;
        }
    }
}

#[rstest]
fn what_a_discard_leaves_of_an_sstable_is_copied_and_not_merged(
    #[values(Compression::Lz4, Compression::Zstd { level: 3 })] compression: Compression,
) {
    let [written, imported] = [7, 9].map(|space| Node::new(space, compression));
    let mut all = rows(0..ROWS, 500, 150);
    written.load(&all);
    imported.copy(&written, &(0..ROWS)).unwrap();
    let discarded = ROWS / 4..ROWS / 2;
    all.retain(|number, _| !discarded.contains(number));
    for node in [written, imported] {
        let (before, engine) = (node.bytes_in_files(), &node.engine);
        node.hooks.visits.store(0, SeqCst);
        let (start, end) = (node.key(discarded.start), node.key(discarded.end));
        engine.discard_range(&start, Some(&end)).unwrap();
        let is_finished = |_| {
            assert_eq!(node.hooks.visits.load(SeqCst), 0, "rows were merged");
            engine.compact(CompactionGoal::Due).unwrap();
            node.bytes_in_files() < before * 17 / 20
        };
        assert!((0..10).any(is_finished), "the discarded bytes stay");
        assert_eq!(node.hooks.visits.load(SeqCst), 0, "rows were merged");
        node.check(&all);
    }
}

/// Every later release must open it, so never change it. `UPDATE_GOLDENFILES=1` has written it.
#[test]
fn a_database_with_imported_sstables_opens() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/databases/version-1-imported");
    let all = rows(0..200, 8, 20);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !golden.exists() {
        let [source, target] = [7, 9].map(|space| Node::new(space, Compression::Lz4));
        source.load(&all);
        target.copy(&source, &(10..190)).unwrap();
        copy_directory(&target.database.path(), &golden);
    }
    Node::of_copy(&golden, 9).check(&within(&all, 10..190));
}
