//! Many small tables on several levels, compared with a model: what larger databases look like, made cheap.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{CompactionGoal, Direction, Engine, Gc, GcHooks, GcRun, OpenOptions, Progress};
use backend_lsm::{LsmEngine, LsmFactory};
use rstest::rstest;
use tempfile::TempDir;

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

const KEYS: u32 = 20_000;

/// Numbers from a seed.
struct Lcg(u64);

impl Lcg {
    fn below(&mut self, limit: u32) -> u32 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        u32::try_from((self.0 >> 33) % u64::from(limit)).expect("below the limit")
    }
}

/// Removes what says so in its value, which is how rows expire.
struct Expiry;

impl GcHooks for Expiry {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(Self)
    }
}

impl GcRun for Expiry {
    fn visit(&mut self, _key: &[u8], value: &[u8]) -> Gc {
        if value.starts_with(b"expired") {
            Gc::Remove
        } else {
            Gc::Keep
        }
    }
}

fn open(directory: &Path) -> Arc<LsmEngine> {
    let options = OpenOptions {
        cache_bytes: 1 << 20,
        ..OpenOptions::new(directory)
    };
    let factory = LsmFactory::default()
        .with_table_bytes(192 * 1_024)
        .with_block_bytes(1_024);
    factory
        .open_engine(&options, Arc::new(Expiry))
        .expect("opened")
}

fn key(number: u32) -> Vec<u8> {
    format!("{number:06}").into_bytes()
}

/// One ingest of a part of the keys.
fn change(engine: &dyn Engine, model: &mut Model, rng: &mut Lcg, round: u32, dead: &[(u32, u32)]) {
    let mut ingest = engine.ingest().expect("an ingest");
    let from = rng.below(KEYS);
    let to = (from + 1 + rng.below(KEYS / 2)).min(KEYS);
    for number in from..to {
        if rng.below(3) == 0
            || dead
                .iter()
                .any(|(start, end)| (*start..*end).contains(&number))
        {
            continue;
        }
        if rng.below(6) == 0 {
            ingest.delete(&key(number)).expect("deleted");
            model.remove(&key(number));
            continue;
        }
        let word = if rng.below(10) == 0 {
            "expired"
        } else {
            "value"
        };
        let mut value = format!("{word} {number} {round} ").into_bytes();
        value.extend((0..25).flat_map(|_| rng.below(1 << 31).to_be_bytes()));
        ingest.put(&key(number), &value).expect("put");
        model.insert(key(number), value);
    }
    ingest.finish().expect("finished");
}

/// What is read must be the model's, but what has expired may be gone.
fn compare(engine: &dyn Engine, model: &Model, dead: &[(u32, u32)], rng: &mut Lcg) {
    let is_dead = |found: &[u8]| {
        dead.iter()
            .any(|(from, to)| *key(*from) <= *found && *found < *key(*to))
    };
    let (from, to) = (key(rng.below(KEYS)), key(rng.below(KEYS)));
    let ranges = [
        (Bound::Unbounded, Bound::Unbounded),
        (Bound::Excluded(&from[..]), Bound::Included(&to[..])),
    ];
    for (start, end) in ranges {
        for direction in [Direction::Forward, Direction::Reverse] {
            let mut scan = engine
                .snapshot()
                .scan(start, end, direction)
                .expect("a scan");
            let mut found = Vec::new();
            while let Some((key, value)) = scan.next().expect("an entry") {
                found.push((key.to_vec(), value.to_vec()));
            }
            if direction == Direction::Reverse {
                found.reverse();
            }
            assert!(found.is_sorted_by(|a, b| a.0 < b.0), "in order");
            found.retain(|(key, value)| !is_dead(key) && !value.starts_with(b"expired"));
            let expected: Vec<_> = if start == Bound::Unbounded || from < to {
                let range = model.range::<[u8], _>((start, end));
                let alive =
                    range.filter(|(key, value)| !is_dead(key) && !value.starts_with(b"expired"));
                alive
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect()
            } else {
                Vec::new()
            };
            assert!(
                found == expected,
                "{} entries where {} were expected",
                found.len(),
                expected.len()
            );
        }
    }
    for _ in 0..300 {
        let key = key(rng.below(KEYS));
        let found = engine.get(&key).expect("a read");
        let expected = model.get(&key);
        let expired = expected.is_some_and(|value| value.starts_with(b"expired"));
        let same = found.as_deref() == expected.map(|value| &value[..]);
        assert!(
            is_dead(&key) || same || (expired && found.is_none()),
            "{}",
            key.escape_ascii()
        );
    }
}

#[rstest]
fn levels_agree_with_a_model(#[values(false, true)] minimizes_space: bool) {
    let folder = TempDir::new().expect("a folder");
    let mut engine = open(folder.path());
    let mut model = Model::new();
    let mut rng = Lcg(0x006d_6573_7369_6e61);
    let mut dead: Vec<(u32, u32)> = Vec::new();
    let mut most_levels = 0;
    for round in 0..27 {
        engine.minimize_space_amplification(minimizes_space && round % 10 > 2);
        change(&*engine, &mut model, &mut rng, round, &dead);
        if round % 3 == 2 {
            while engine.compact(CompactionGoal::Due).expect("a step") != Progress::Idle {}
        }
        most_levels = most_levels.max(engine.stats().runs);
        if round % 9 == 4 {
            let from = rng.below(KEYS);
            dead.push((from, from + rng.below(2_000)));
        }
        for (from, to) in &dead {
            engine
                .discard_range(&key(*from), Some(&key(*to)))
                .expect("discarded");
        }
        if round % 12 == 7 {
            engine.close().expect("closed");
            drop(engine);
            engine = open(folder.path());
        }
        compare(&*engine, &model, &dead, &mut rng);
    }
    assert!(
        most_levels > 2 && engine.stats().files > 6,
        "{:?}",
        engine.stats()
    );
    engine
        .compact(CompactionGoal::Everything)
        .expect("rewritten");
    compare(&*engine, &model, &dead, &mut rng);
    let stats = engine.stats();
    let alive = model.iter().filter(|(found, value)| {
        let dead = dead
            .iter()
            .any(|(from, to)| key(*from) <= **found && **found < key(*to));
        !dead && !value.starts_with(b"expired")
    });
    assert_eq!(
        stats.entries,
        alive.count() as u64,
        "nothing but living entries is left"
    );
    assert_eq!(stats.pending_discards, 0);
    let report = engine.verify(&AtomicBool::new(false)).expect("verified");
    assert!(report.damage.is_empty(), "{report:?}");
}

#[test]
fn files_that_lie_side_by_side_are_not_rewritten_until_reads_would_gain() {
    let directory = TempDir::new().expect("a directory");
    let engine = open(directory.path());
    let ingest = |numbers: &[u32]| {
        let mut ingest = engine.ingest().expect("an ingest");
        for number in numbers {
            ingest.put(&key(*number), b"value").expect("put");
        }
        ingest.finish().expect("finished");
        while engine.compact(CompactionGoal::Due).expect("compacted") != Progress::Idle {}
        engine.stats().compaction_written_bytes
    };
    ingest(&[0, KEYS]);
    for number in 1..20 {
        assert_eq!(ingest(&[number]), 0);
    }
    assert_eq!(engine.stats().runs, 2);
    assert_eq!([ingest(&[0, KEYS]), ingest(&[0, KEYS])], [0, 0]);
    assert!(ingest(&[0, KEYS]) > 0);
    assert_eq!(engine.stats().runs, 1);
}

/// Puts every `step`th key, and deletes the one behind it.
fn put_every(engine: &dyn Engine, model: &mut Model, step: u8) {
    let mut ingest = engine.ingest().expect("an ingest");
    for number in (0..KEYS).step_by(step.into()) {
        ingest.put(&key(number), &[step; 40]).expect("put");
        model.insert(key(number), vec![step; 40]);
        ingest.delete(&key(number + 1)).expect("deleted");
        model.remove(&key(number + 1));
    }
    ingest.finish().expect("finished");
}

#[test]
fn filters_stay_within_their_limit_and_reads_stay_right() {
    // The small cache pins no index.
    for cache_bytes in [16 << 10, 16 << 20] {
        let folder = TempDir::new().expect("a folder");
        let options = OpenOptions {
            cache_bytes,
            ..OpenOptions::new(folder.path())
        };
        let engine = LsmFactory::default()
            .open_engine(&options, Arc::new(Expiry))
            .expect("opened");
        let mut model = Model::new();
        put_every(&*engine, &mut model, 31);
        let small = engine.filter_memory().used_bytes;
        engine.limit_filter_memory(small * 2);
        put_every(&*engine, &mut model, 3);
        let memory = engine.filter_memory();
        assert!(small > 0 && memory.used_bytes == small && memory.reclaimed_bytes > small);
        let all = small + memory.reclaimed_bytes;
        let mut cached = Vec::new();
        for (limit, used) in [(all, all), (all - 1, small), (0, 0), (u64::MAX, all)] {
            let before = engine.stats().cache_bytes;
            engine.limit_filter_memory(limit);
            cached.push(engine.stats().cache_bytes < before);
            assert_eq!(engine.filter_memory().used_bytes, used);
            for key in (0..KEYS).step_by(7).map(key) {
                assert_eq!(
                    engine.get(&key).expect("read").as_deref(),
                    model.get(&key).map(Vec::as_slice)
                );
            }
        }
        assert!(
            cache_bytes < 1 << 20 || cached.get(1) == Some(&true),
            "pinned filters are freed"
        );
    }
}

#[test]
fn the_backlog_is_what_compaction_has_left_to_do() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    for step in 2..8 {
        put_every(&*engine, &mut Model::new(), step);
    }
    assert_eq!(engine.compaction_backlog_bytes(), engine.stats().disk_bytes);
    while engine.compact(CompactionGoal::Due).expect("a step") != Progress::Idle {}
    assert_eq!(engine.compaction_backlog_bytes(), 0);
}

#[test]
fn a_discard_may_empty_a_level_below_another() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    let (mut model, mut rng) = (Model::new(), Lcg(1));
    let mut fill = |numbers: std::ops::Range<u32>, step: usize| {
        let mut ingest = engine.ingest().expect("an ingest");
        for number in numbers.step_by(step) {
            let value = Vec::from_iter((0..25).flat_map(|_| rng.below(1 << 31).to_be_bytes()));
            ingest.put(&key(number), &value).expect("put");
            model.insert(key(number), value);
        }
        ingest.finish().expect("finished");
    };
    let compact =
        || while engine.compact(CompactionGoal::Due).expect("a step") != Progress::Idle {};
    fill(0..KEYS / 2, 1);
    compact();
    (0..4).for_each(|_| fill(KEYS / 2..KEYS, 1));
    engine.compact(CompactionGoal::Due).expect("a step");
    assert_eq!(engine.stats().runs, 2);
    engine
        .discard_range(&key(0), Some(&key(KEYS / 2)))
        .expect("discarded");
    compact();
    compare(&*engine, &model, &[(0, KEYS / 2)], &mut rng);
}
