//! Reads beside what only the inside of the engine can hold.

use std::ops::Bound::Unbounded;
use std::ops::ControlFlow;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use backend::long_blocks::LONG_BYTES;
use backend::{
    Changes, CompactionGoal, Direction, Engine as _, Health, KeepAll, OpenOptions, Progress,
    ReadOptions, Visited,
};
use fjall::AbstractTree as _;
use tempfile::TempDir;

use crate::engine::FjallEngine;
use crate::factory::open_engine;

const KEYS: u32 = 2_000;
const KEY: [u8; 4] = 7_u32.to_be_bytes();

const NONBLOCKING: ReadOptions = ReadOptions {
    nonblocking: true,
    bypass_cache: false,
};

/// Versions differ in length, so that those of some keys lie in two blocks.
fn value(version: u8) -> Vec<u8> {
    vec![version; 100 + 70 * usize::from(version)]
}

fn put_version(engine: &FjallEngine, version: u8) {
    let mut ingest = engine.ingest().unwrap();
    for key in (0..KEYS).map(u32::to_be_bytes) {
        ingest.put(&key, &value(version)).unwrap();
    }
    ingest.finish().unwrap();
}

/// An engine without a worker, which has version 0 of each key.
fn filled() -> (TempDir, FjallEngine) {
    let folder = TempDir::new().unwrap();
    let engine = open_engine(&OpenOptions::new(folder.path()), Arc::new(KeepAll)).unwrap();
    engine.state.set_worker(false).unwrap();
    put_version(&engine, 0);
    (folder, engine)
}

/// Runs `read` on another thread while `hold` runs its argument; `None` if it waits for that.
fn beside<T: Send>(hold: impl FnOnce(&mut dyn FnMut()), read: impl Fn() -> T + Sync) -> Option<T> {
    let (read, mut outcome) = (&read, None);
    std::thread::scope(|scope| {
        hold(&mut || {
            let (sender, receiver) = mpsc::channel();
            scope.spawn(move || sender.send(read()).is_ok());
            outcome = receiver.recv_timeout(Duration::from_secs(60)).ok();
        });
    });
    outcome
}

#[test]
fn reads_do_not_wait_for_an_install() {
    let (_folder, engine) = filled();
    assert!(engine.get(&KEY).unwrap().is_some());
    let map = engine.state.map().unwrap();
    let found = beside(
        |body| {
            let _installing = map.keyspace.tree.get_version_history_lock();
            body();
        },
        || engine.snapshot_with(NONBLOCKING).get(&KEY).unwrap(),
    );
    assert_eq!(found.flatten().unwrap(), value(0));
}

#[test]
fn a_snapshot_does_not_wait_for_a_reopen_and_shows_no_later_ingest() {
    let (_folder, engine) = filled();
    let taken = beside(
        |body| {
            let change = || {
                body();
                Ok(())
            };
            let map = engine.state.map().unwrap();
            engine.state.while_closed(map, change).unwrap();
        },
        || {
            let read = engine.snapshot_with(NONBLOCKING).get(&KEY);
            assert!(read.unwrap_err().is_would_block());
            assert_eq!(engine.health(), Health::Ok);
            engine.snapshot()
        },
    );
    put_version(&engine, 1);
    assert_eq!(taken.unwrap().get(&KEY).unwrap().unwrap(), value(0));
    assert_eq!(engine.get(&KEY).unwrap().unwrap(), value(1));
}

fn changed_keys(changes: &dyn Changes) -> u32 {
    let mut count = 0;
    let visited = changes.visit(&[0], &[0xff], &mut |_, visited| {
        count += u32::from(matches!(visited, Visited::Changed(_)));
        ControlFlow::Continue(())
    });
    visited.unwrap();
    count
}

fn during_an_install<T: Send>(engine: &FjallEngine, read: impl Fn() -> T + Sync) -> Option<T> {
    let map = engine.state.map().unwrap();
    let hold = |body: &mut dyn FnMut()| {
        let _installing = map.keyspace.tree.get_version_history_lock();
        body();
    };
    beside(hold, read)
}

fn during_a_reopen<T: Send>(engine: &FjallEngine, read: impl Fn() -> T + Sync) -> Option<T> {
    let map = engine.state.map().unwrap();
    let hold = |body: &mut dyn FnMut()| {
        let change = || {
            body();
            Ok(())
        };
        engine.state.while_closed(map, change).unwrap();
    };
    beside(hold, read)
}

/// Repair asks for both on a shard.
#[test]
fn sequence_numbers_and_changes_do_not_wait_for_an_install_or_a_reopen() {
    let (_folder, engine) = filled();
    let ask = || (engine.sequence().unwrap(), engine.changes_since(0).unwrap());
    let taken = during_an_install(&engine, ask);
    let (sequence, changes) = taken.unwrap();
    assert_eq!(changed_keys(&*changes), KEYS);
    drop(changes);

    let taken = during_a_reopen(&engine, ask);
    let (during_reopen, changes) = taken.unwrap();
    assert_eq!(during_reopen, sequence);
    assert_eq!(changed_keys(&*changes), KEYS);
    assert_eq!(changed_keys(&*engine.changes_since(sequence).unwrap()), 0);
    put_version(&engine, 1);
    let later = engine.changes_since(sequence).unwrap();
    assert_eq!(changed_keys(&*later), KEYS);
}

/// Heartbeats ask for them on the control thread.
#[test]
fn cached_stats_follow_ingests_and_do_not_wait_for_an_install_or_a_reopen() {
    let (_folder, engine) = filled();
    let ask = || engine.cached_stats().entries;
    let during_install = during_an_install(&engine, ask);
    assert_eq!(during_install, Some(u64::from(KEYS)));
    let during_reopen = during_a_reopen(&engine, ask);
    assert_eq!(during_reopen, during_install);
}

#[test]
fn reads_follow_a_compaction_that_the_engine_has_not_run_itself() {
    let (_folder, engine) = filled();
    put_version(&engine, 1);
    let misses = || {
        assert_eq!(engine.get(&KEY).unwrap().unwrap(), value(1));
        let lookups = engine.take_cache_lookups().unwrap();
        lookups.iter().map(|(_, counts)| counts.misses).sum::<u64>()
    };
    assert_eq!(misses(), 1);
    let map = engine.state.map().unwrap();
    map.keyspace.major_compact().unwrap();
    assert_eq!(misses(), 0);
    assert_eq!(engine.stats().files, 1);
    assert_eq!(misses(), 1);
}

/// Earlier releases read through fjall's snapshots, and so left such tables.
#[test]
fn reads_skip_the_older_versions_of_a_table() {
    let (_folder, engine) = filled();
    let _older = [1, 2].map(|version| {
        let snapshot = engine
            .state
            .with(|opened| opened.database.as_ref().unwrap().snapshot());
        put_version(&engine, version);
        (snapshot.unwrap(), engine.snapshot())
    });
    engine.compact(CompactionGoal::Everything).unwrap();
    assert!(engine.stats().entries > u64::from(KEYS));
    let (snapshot, mut keys) = (engine.snapshot(), Vec::from_iter(0..KEYS));
    for direction in [Direction::Forward, Direction::Reverse] {
        let mut scan = snapshot.scan(Unbounded, Unbounded, direction).unwrap();
        for key in keys.iter().map(|key| key.to_be_bytes()) {
            let (found, stored) = scan.next().unwrap().unwrap();
            assert_eq!((&found[..], &stored[..]), (&key[..], &value(2)[..]));
            assert_eq!(snapshot.get(&key).unwrap().unwrap(), value(2));
        }
        assert!(scan.next().unwrap().is_none());
        keys.reverse();
    }
}

#[test]
fn long_values_end_the_worker_beside_a_reader_and_after_an_aborted_ingest() {
    let folder = TempDir::new().unwrap();
    let open = || open_engine(&OpenOptions::new(folder.path()), Arc::new(KeepAll)).unwrap();
    let engine = open();
    put_version(&engine, 0);
    let reader = engine.snapshot();
    let mut aborted = engine.ingest().unwrap();
    aborted.put(&KEY, &vec![0; LONG_BYTES + 1]).unwrap();
    aborted.abort();
    for version in 1..6 {
        put_version(&engine, version);
    }

    while engine.compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
    let has_database = engine.state.with(|opened| opened.database.is_some());
    assert!(!has_database.unwrap());
    assert!(engine.stats().runs < 4);
    assert_eq!(reader.get(&KEY).unwrap().unwrap(), value(0));
    assert_eq!(engine.get(&KEY).unwrap().unwrap(), value(5));

    put_version(&engine, 6);
    drop(reader);
    engine.close().unwrap();
    drop(engine);
    assert_eq!(open().get(&KEY).unwrap().unwrap(), value(6));
}

#[test]
fn one_long_value_among_short_ones_keeps_the_worker_off_after_a_restart() {
    let folder = TempDir::new().unwrap();
    let open = || open_engine(&OpenOptions::new(folder.path()), Arc::new(KeepAll)).unwrap();
    let (engine, long) = (open(), vec![0; LONG_BYTES + 1]);
    let mut ingest = engine.ingest().unwrap();
    for key in (0..KEYS).map(u32::to_be_bytes) {
        ingest.put(&key, &value(0)).unwrap();
    }
    ingest.put(b"long", &long).unwrap();
    ingest.finish().unwrap();
    engine.close().unwrap();
    drop(engine);

    let engine = open();
    assert!(!engine.state.has_worker() && engine.state.has_long_values().unwrap());
    for version in 1..7 {
        put_version(&engine, version);
    }
    while engine.compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
    assert!(!engine.state.has_worker() && engine.stats().runs < 4);
    assert_eq!(engine.get(&KEY).unwrap().unwrap(), value(6));
    assert!(engine.get(b"long").unwrap().unwrap() == long);
}
