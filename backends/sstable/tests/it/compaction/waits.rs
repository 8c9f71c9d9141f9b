//! What waits for what on a large node: nothing for another thread's disk work under a lock, and no
//! small merge for a long step.

use std::io::ErrorKind;
use std::time::Duration;

use rstest::rstest;

use super::*;
use crate::support::{copy_directory, merge};

const SHARDS: u16 = 32;

/// Whether `work` ends on another thread while this one stands still. Only a failure waits for the timeout.
fn ends_meanwhile(work: impl FnOnce() + Send + 'static) -> bool {
    let (end, ended) = mpsc::channel();
    std::thread::spawn(move || {
        work();
        end.send(()).ok();
    });
    ended.recv_timeout(Duration::from_secs(60)).is_ok()
}

#[test]
fn no_read_holds_up_an_install_or_the_choice_of_a_step() {
    let mut rig = Rig::new();
    let tablets = |step| Vec::from_iter((0..8).flat_map(|it| rows(5, it, (0..400).step_by(step))));
    rig.write(
        Write::Put,
        &[rows(1, 0, 0..50), tablets(1), rows(9, 0, 0..50)].concat(),
    );
    (0..4).for_each(|_| rig.write(Write::Merge, &tablets(3)));
    // Nothing is cached after it.
    rig.reopen();
    let counts = Arc::new(Mutex::new([0; 3]));
    let (engine, seen) = (Arc::downgrade(&rig.engine), Arc::clone(&counts));
    rig.database.files.before("read", move || {
        let [planning, installing] = [(); 2].map(|()| engine.upgrade().unwrap());
        let plan = move || _ = planning.rewrite_backlog_bytes();
        let nothing = Vec::new()..Vec::new();
        let install = move || installing.mark_restored(&nothing, &nothing).unwrap();
        let [reads, planner, installs] = &mut *seen.lock();
        *reads += 1;
        *planner += usize::from(!ends_meanwhile(plan));
        *installs += usize::from(!ends_meanwhile(install));
        *planner + *installs < 1
    });
    rig.settle();
    assert!(rig.groups().len() >= 8, "the tablets were split");
    for (start, end) in [(key(1, 0, 10), key(1, 0, 20)), (key(5, 0, 9), key(5, 7, 9))] {
        rig.engine.discard_range(&start, Some(&end)).unwrap();
        rig.model.retain(|key, _| !(&start..&end).contains(&key));
    }
    rig.settle();
    assert!(rig.groups().len() < 8, "the emptied groups were joined");
    let [reads, planner, installs] = *counts.lock();
    assert_eq!((planner, installs), (0, 0), "of {reads} reads");
    assert!(reads > 20 && rig.engine.stats().pending_discards == 0);
    rig.check();
}

/// Table 1 is a small group, and table 5 a large one whose steps write 256 KiB.
fn with_a_large_table() -> Rig {
    let mut rig = Rig::new();
    let mut sizes = Sizes::default();
    (sizes.group_bytes, sizes.file_bytes) = (GROUP_BYTES, 1 << 20);
    rig.database = Database::with_sizes(sizes);
    rig.reopen();
    rig.write(Write::Put, &rows(1, 0, [0]));
    rig.write(Write::Put, &rows(5, 0, 0..9_000));
    rig.settle();
    rig
}

fn written_by_a_step(step: Progress) -> u64 {
    match step {
        Progress::Worked { written_bytes, .. } => written_bytes,
        Progress::Idle => panic!("a step is due"),
    }
}

#[rstest]
#[case::few_runs(4, false)]
#[case::a_flush_of_all_shards(SHARDS, true)]
fn a_long_step_ends_early_for_many_small_runs(#[case] flushes: u16, #[case] ends_early: bool) {
    let mut rig = with_a_large_table();
    rig.write(Write::Put, &rows(5, 0, 0..9_000));
    let finish = rig.pause_a_step();
    (0..flushes).for_each(|_| rig.write(Write::Put, &rows(1, 0, [0])));
    let written = written_by_a_step(finish().unwrap());
    assert_eq!(written < 32 << 10, ends_early, "{written} bytes");
    rig.step();
    assert_eq!(rig.groups()[0], (vec![], 1));
    assert!(written_by_a_step(rig.step()) > 128 << 10);
    rig.settle();
    assert_eq!(rig.engine.stats().runs, 1);
    rig.check();
}

#[test]
fn many_small_runs_go_before_a_discard_and_before_more_large_ones() {
    let mut rig = with_a_large_table();
    (0..SHARDS + 8).for_each(|_| rig.write(Write::Put, &rows(5, 0, 0..200)));
    (0..SHARDS).for_each(|_| rig.write(Write::Put, &rows(1, 0, [0])));
    let (start, end) = (key(5, 0, 1_000), key(5, 0, 1_010));
    rig.engine.discard_range(&start, Some(&end)).unwrap();
    rig.step();
    assert_eq!(rig.groups()[0], (vec![], 1));
    assert_eq!(rig.engine.stats().pending_discards, 1);
}

/// A few dozen of these fill a manifest.
fn ingest_long_key(engine: &dyn Engine, number: u32) {
    let mut ingest = engine.ingest().expect("an ingest");
    let key = [&number.to_be_bytes()[..], &[7; 1_000]].concat();
    ingest.put(&key, b"a").expect("an entry");
    ingest.finish().expect("it is installed");
}

/// A database whose manifest has a large snapshot, and the number of its keys.
fn with_a_large_manifest(keyring: Option<u64>) -> (Database, Arc<dyn Engine>, u32) {
    let (database, hooks) = (Database::new().with_keyring(keyring), Hooks::default());
    // No group is merged before the options are known.
    *hooks.0.is_starting.lock() = true;
    let (options, keyring) = (OpenOptions::new(database.path()), database.keyring.clone());
    let engine = (database.factory).open_with_keyring(&options, Arc::new(hooks), keyring);
    let (engine, keys) = (engine.expect("it opens"), 50);
    (0..keys).for_each(|number| ingest_long_key(&*engine, number));
    database.files.take_calls();
    (database, engine, keys)
}

fn has_begun_a_manifest(database: &Database) -> bool {
    let calls = database.files.take_calls();
    calls.iter().any(|call| call == "create manifest.new")
}

fn count_keys(database: &Database, path: &std::path::Path) -> u32 {
    let engine = database.try_open(path).expect("it opens");
    let keys = contents(&*engine.snapshot()).expect("a scan").len();
    keys.try_into().expect("they are few")
}

#[rstest]
fn ingests_go_on_while_a_large_manifest_is_replaced(
    #[values(None, Some(1))] keyring: Option<u64>,
    // The larger number fills the old manifest, so an ingest replaces it first.
    #[values(2, 50)] meanwhile: u32,
) {
    let (database, engine, mut keys) = with_a_large_manifest(keyring);
    let (ended, other) = (Arc::new(Mutex::new(None)), Arc::downgrade(&engine));
    let seen = Arc::clone(&ended);
    database.files.before("allocate manifest.new", move || {
        let engine = other.upgrade().unwrap();
        let ingest = move || (0..meanwhile).for_each(|it| ingest_long_key(&*engine, 1_000 + it));
        *seen.lock() = Some(ends_meanwhile(ingest));
        false
    });
    while ended.lock().is_none() {
        ingest_long_key(&*engine, keys);
        keys += 1;
        assert!(!has_begun_a_manifest(&database), "an ingest has waited");
        engine.compact(CompactionGoal::Due).unwrap();
    }
    assert_eq!(*ended.lock(), Some(true));
    let calls = database.files.take_calls();
    let renames = calls.iter().filter(|it| *it == "rename manifest.new");
    assert_eq!(renames.count(), 1);
    merge(&*engine, [2_000], b"a").unwrap();
    drop(engine);
    assert_eq!(
        count_keys(&database, &database.path()),
        keys + meanwhile + 1
    );
}

#[rstest]
fn a_failure_to_replace_a_large_manifest_loses_nothing(#[values(1, usize::MAX)] failures: usize) {
    for first_failure in 0.. {
        let (database, engine, mut keys) = with_a_large_manifest(None);
        let calls = loop {
            ingest_long_key(&*engine, keys);
            keys += 1;
            assert!(!has_begun_a_manifest(&database), "an ingest has waited");
            let mut calls = 0_usize..;
            let failing = first_failure..failures.saturating_add(first_failure);
            let rule = move |_: &str, _: &str| {
                failing.contains(&calls.next()?).then_some(ErrorKind::Other)
            };
            database.files.fail(rule);
            engine.compact(CompactionGoal::Due).unwrap();
            database.files.heal();
            let calls = database.files.take_calls();
            if !calls.is_empty() {
                break calls;
            }
        };
        let crashed = database.root.path().join("crashed");
        copy_directory(&database.path(), &crashed);
        assert_eq!(count_keys(&database, &crashed), keys, "{calls:?}");
        ingest_long_key(&*engine, keys);
        drop(engine);
        assert_eq!(
            count_keys(&database, &database.path()),
            keys + 1,
            "{calls:?}"
        );
        if calls.len() <= first_failure {
            assert!(calls.contains(&"rename manifest.new".to_owned()));
            break;
        }
    }
}

/// The node lets its background jobs wait from that share on.
#[test]
fn a_merge_is_due_in_any_group_with_three_eighths_of_the_limit_of_runs() {
    let windows = |fanout| CompactionStrategy::TimeWindow {
        fanout,
        window_seconds: 50,
    };
    let tiered = CompactionStrategy::Tiered { fanout: 32 };
    for strategy in [
        CompactionStrategy::Disabled,
        tiered,
        windows(4),
        windows(32),
    ] {
        let mut rig = Rig::new();
        rig.set_strategy(1, strategy);
        for time in 1..=120 {
            rig.time = time;
            rig.write(Write::Put, &rows(1, 0, [0]));
            rig.settle();
            let stats = rig.engine.stats();
            let limit = stats.runs_limit.unwrap();
            assert!(stats.runs < limit * 3 / 8, "{strategy:?}: {stats:?}");
        }
    }
}
