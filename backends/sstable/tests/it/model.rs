//! Random work on tiny groups and files, compared with a map.

use std::ops::{Bound, ControlFlow, Range, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{CompactionGoal, Direction, Engine, Ingest, ReadOptions, Snapshot};
use backend_sstable::Sizes;
use rstest::rstest;

use crate::support::{Database, Map, Random, append, compact_until_idle, contents};

const PARTITIONS: u32 = 60;
const ROWS: u32 = 6;
const KEYS: u32 = PARTITIONS * ROWS;

/// Some keys are successors of others, and some are shorter than a partition's prefix.
fn key(number: u32) -> Vec<u8> {
    let byte = u8::try_from(number / ROWS).expect("few partitions");
    match number % ROWS {
        0 => vec![byte],
        1 => vec![byte, 0xff],
        2 => vec![byte, 0xff, 0],
        3 => vec![byte, 0xff, 0, 0],
        4 => vec![byte, 0xff, 7],
        _ => vec![byte, 0xff, 0xff],
    }
}

enum Write {
    Put(Vec<u8>),
    Merge(Vec<u8>),
    Delete,
}

/// An ingest that is written and not installed.
struct Pending(Box<dyn Ingest>, Vec<(Vec<u8>, Write)>);

impl Pending {
    fn begin(
        engine: &dyn Engine,
        random: &mut Random,
        keys: impl Iterator<Item = Vec<u8>>,
    ) -> Self {
        let mut ingest = engine.ingest().expect("an ingest");
        let mut writes = Vec::new();
        let rarity = 1 + random.below(8);
        for key in keys {
            if random.below(rarity) != 0 {
                continue;
            }
            let value = format!("{:x},", random.below(u32::MAX)).into_bytes();
            let write = match random.below(10) {
                0 => Write::Delete,
                1 | 2 => Write::Put(value),
                3 => Write::Merge([b"=", &*value].concat()),
                _ => Write::Merge(value),
            };
            let written = match &write {
                Write::Put(value) => ingest.put(&key, value),
                Write::Merge(operand) => ingest.merge(&key, operand),
                Write::Delete => ingest.delete(&key),
            };
            written.expect("an entry");
            writes.push((key, write));
        }
        Self(ingest, writes)
    }

    fn finish(self, model: &mut Map) {
        self.0.finish().expect("an install");
        for (key, write) in self.1 {
            match (write, model.remove(&key).unwrap_or_default()) {
                (Write::Put(value), _) => model.insert(key, value),
                (Write::Merge(operand), older) => model.insert(key, append(&older, &operand)),
                (Write::Delete, _) => None,
            };
        }
    }
}

fn bound(random: &mut Random, number: u32) -> Bound<Vec<u8>> {
    match random.below(7) {
        0 => Bound::Unbounded,
        1..=3 => Bound::Included(key(number)),
        _ => Bound::Excluded(key(number)),
    }
}

/// Compares reads of all kinds, but for the keys that were discarded.
fn check(snapshot: &dyn Snapshot, model: &Map, dead: &[Range<Vec<u8>>], random: &mut Random) {
    let is_live = |key: &Vec<u8>| !dead.iter().any(|range| range.contains(key));
    let first = random.below(KEYS);
    let keys: Vec<_> = (first..first + 12)
        .map(|it| key(it % KEYS))
        .filter(is_live)
        .collect();
    let mut values = Vec::new();
    let borrowed: Vec<_> = keys.iter().map(Vec::as_slice).collect();
    snapshot.multi_get(&borrowed, &mut values).expect("a batch");
    for (key, value) in keys.iter().zip(values) {
        assert_eq!(
            value.as_deref(),
            model.get(key).map(Vec::as_slice),
            "{key:?}"
        );
        assert_eq!(snapshot.get(key).expect("a read"), value, "{key:?}");
    }
    for width in [ROWS, ROWS, KEYS] {
        let start = random.below(KEYS);
        let end = (start + random.below(width)).min(KEYS);
        let range = (bound(random, start), bound(random, end));
        let expected = model
            .iter()
            .filter(|(key, _)| range.contains(*key) && is_live(key));
        let mut expected: Vec<_> = expected
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        for direction in [Direction::Forward, Direction::Reverse] {
            let [start, end] = [&range.0, &range.1].map(|it| it.as_ref().map(Vec::as_slice));
            let mut scan = snapshot.scan(start, end, direction).expect("a scan");
            let mut found = Vec::new();
            while let Some((key, value)) = scan.next().expect("an entry") {
                found.push((key.to_vec(), value.to_vec()));
                let visited = scan.visit(&mut |key, value| {
                    found.push((key.to_vec(), value.to_vec()));
                    if random.below(3) == 0 {
                        ControlFlow::Break(())
                    } else {
                        ControlFlow::Continue(())
                    }
                });
                visited.expect("entries");
            }
            found.retain(|(key, _)| is_live(key));
            assert_eq!(found, expected, "{range:?} {direction:?}");
            expected.reverse();
        }
    }
}

fn tiny_database() -> Database {
    let mut sizes = Sizes::default();
    (sizes.group_bytes, sizes.file_bytes) = (3_000, 1_000);
    Database::with_sizes(sizes)
}

#[rstest]
fn reads_agree_with_a_model(#[values(1, 2, 3)] seed: u64) {
    let random = &mut Random(seed);
    let database = tiny_database();
    let mut engine = database.open();
    let (mut model, mut dead) = (Map::new(), Vec::<Range<Vec<u8>>>::new());
    let mut pending = Vec::new();
    let mut old: Option<(Arc<dyn Snapshot>, Map)> = None;
    let mut most_groups = 0;
    for _ in 0..300 {
        match random.below(40) {
            0..=11 => {
                let first = random.below(KEYS).saturating_sub(KEYS / 4);
                let keys = (first..KEYS.min(first + random.below(KEYS))).map(key);
                let keys = keys.filter(|key| !dead.iter().any(|range| range.contains(key)));
                pending.push(Pending::begin(&*engine, random, keys));
            }
            12..=24 if !pending.is_empty() => {
                let position = random.below(1_000) as usize % pending.len();
                pending.swap_remove(position).finish(&mut model);
            }
            25 => drop(pending.pop()),
            26 => old = Some((engine.snapshot(), model.clone())),
            27 if dead.len() < 4 => {
                let first = random.below(KEYS);
                let range = key(first)..key(first + random.below(40));
                engine
                    .discard_range(&range.start, Some(&range.end))
                    .expect("a discard");
                dead.push(range);
            }
            28 => {
                (pending, old) = (Vec::new(), None);
                let before = engine.stats();
                drop(engine);
                engine = database.open();
                let after = engine.stats();
                assert_eq!(
                    (after.files, after.disk_bytes, after.entries, after.runs),
                    (before.files, before.disk_bytes, before.entries, before.runs)
                );
                assert_eq!(database.data_files().len() as u64, after.files);
            }
            29 if random.below(3) == 0 => {
                engine.compact(CompactionGoal::Everything).expect("a step");
            }
            _ => {
                for _ in 0..random.below(8) {
                    engine.compact(CompactionGoal::Due).expect("a step");
                }
            }
        }
        let options = ReadOptions {
            nonblocking: false,
            bypass_cache: random.below(2) == 0,
        };
        check(&*engine.snapshot_with(options), &model, &dead, random);
        if let Some((snapshot, model)) = old.as_ref().filter(|_| random.below(4) == 0) {
            check(&**snapshot, model, &dead, random);
        }
        most_groups = most_groups.max(engine.backlog_above(0).expect("groups").len());
    }
    assert!(most_groups > 2, "no groups were split");
    drop((pending, old));
    compact_until_idle(&*engine);
    assert_eq!(database.data_files().len() as u64, engine.stats().files);
    let report = engine.verify(&AtomicBool::new(false)).expect("a report");
    assert!(report.complete && report.damage.is_empty(), "{report:?}");
}

#[test]
fn threads_ingest_compact_and_checkpoint_side_by_side() {
    const WRITERS: u32 = 4;
    let database = tiny_database();
    let engine = database.open();
    let is_done = AtomicBool::new(false);
    let write = |writer: u32| {
        let (random, mut model) = (&mut Random(writer.into()), Map::new());
        let keys = || {
            (0..KEYS)
                .filter(|number| number % WRITERS == writer)
                .map(key)
        };
        let own = |mut all: Map| {
            keys()
                .filter_map(|key| all.remove_entry(&key))
                .collect::<Map>()
        };
        for round in 0..40 {
            Pending::begin(&*engine, random, keys()).finish(&mut model);
            if round % 10 == 5 {
                let path = database
                    .root
                    .path()
                    .join(format!("checkpoint-{writer}-{round}"));
                engine.checkpoint(&path).expect("a checkpoint");
                let copy = database.try_open(&path).expect("it opens");
                assert_eq!(own(contents(&*copy.snapshot()).expect("a scan")), model);
                assert_eq!(own(contents(&*engine.snapshot()).expect("a scan")), model);
            }
        }
        model
    };
    let model: Map = std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    engine.compact(CompactionGoal::Due).expect("a step");
                    std::thread::yield_now();
                }
            });
        }
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| scope.spawn(move || write(writer)))
            .collect();
        let models: Vec<_> = writers.into_iter().map(|writer| writer.join()).collect();
        is_done.store(true, Ordering::Relaxed);
        models
            .into_iter()
            .flat_map(|model| model.expect("a writer"))
            .collect()
    });
    drop(engine);
    assert_eq!(contents(&*database.open().snapshot()).unwrap(), model);
}
