//! Damaged, shortened and missing logs: each is named and refused, and nothing of it is deleted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use backend_memory::{Fault, Operation};
use node_env::files::{Access, Crash, read_all};
use node_env::simulation::run;
use node_env::{Files, SyncPoint};
use node_storage::{LogId, ReplayError, StorageError, StorageOptions};
use rstest::rstest;

use crate::injected_bugs::both;
use crate::model::{Batch, Write};
use crate::world::{Instance, World, write_batch};

const SEGMENT: &str = "/node/log/0000000001-0000-0000000001.log";

async fn insert(instance: &Instance, cks: std::ops::Range<i32>) {
    for ck in cks {
        let cells = Vec::new();
        let batch = Batch {
            time: i64::from(ck),
            writes: vec![(1, Write::Insert { ck, cells })],
        };
        let position = instance.shards[0].apply(write_batch(&instance.table, &batch, 0));
        instance.shards[0].durable(position.unwrap()).await.unwrap();
    }
}

async fn keys(instance: &Instance) -> Vec<i32> {
    let (seen, _) = instance.partition(1).await.unwrap();
    seen.rows.into_keys().collect()
}

fn names(world: &World) -> Vec<String> {
    let entries = world.machine.files.list(Path::new("/node/log")).unwrap();
    entries.into_iter().map(|entry| entry.name).collect()
}

/// Starts a node that must refuse, twice: the first time must not have changed anything.
async fn refused(world: &mut World) -> ReplayError {
    let mut found = Vec::new();
    for _ in 0..2 {
        let before = names(world);
        match world.boot(1).await {
            Err(StorageError::Replay(error)) => found.push(error),
            Err(error) => panic!("another error: {error}"),
            Ok(_) => panic!("the damage went unseen"),
        }
        world.machine.crash(Crash::Process);
        assert_eq!(names(world), before);
    }
    assert_eq!(found[0], found[1]);
    found.remove(0)
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    /// The file is shorter than its header says.
    Cut,
    /// Not even the header is whole.
    CutShort,
    /// The header and what follows it read as zeros.
    Zeroed,
}

#[rstest]
#[case(Damage::Cut, "it is shorter than its header says")]
#[case(Damage::CutShort, "it is shorter than its header")]
#[case(Damage::Zeroed, "its header cannot be read")]
fn a_damaged_segment_is_named_and_replayed_without_only_when_asked(
    #[case] damage: Damage,
    #[case] words: &str,
) {
    run(async {
        let mut world = World::new(1);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 0..20).await;
        world.cut_power(Some(instance));
        let files = world.machine.files.clone();
        let file = files.open(Path::new(SEGMENT), Access::ReadWrite).unwrap();
        match damage {
            Damage::Cut => file.set_len(1_000).unwrap(),
            Damage::CutShort => file.set_len(40).unwrap(),
            Damage::Zeroed => file.write_at(0, &[0; 512]).unwrap(),
        }
        file.sync_data(SyncPoint("test")).unwrap();
        let error = refused(&mut world).await;
        let text = error.to_string();
        assert!(matches!(error, ReplayError::Damaged { .. }), "{error}");
        assert!(text.contains(SEGMENT) && text.contains(words), "{text}");
        assert!(text.contains("--start-without-commitlog 0000000001-0000 "));

        let log = LogId::parse("0000000001-0000").unwrap();
        let options = StorageOptions {
            start_without: vec![log],
            ..world.options(1)
        };
        let instance = world.boot_with(options).await.unwrap();
        let found = keys(&instance).await;
        assert!(found.len() < 20 && found.iter().copied().eq(0..found.len() as i32));
        insert(&instance, 100..101).await;
        instance.shards[0].flush().await.unwrap();
        tokio::time::sleep(Duration::from_secs(2)).await;
        let aside = "0000000001-0000-0000000001.log.damaged".to_owned();
        assert!(names(&world).contains(&aside), "{:?}", names(&world));
        world.cut_power(Some(instance));
        // From here on the node starts as ever.
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await.len(), found.len() + 1);
        assert!(names(&world).contains(&aside));
    });
}

#[test]
fn a_damaged_header_costs_nothing_while_its_frames_are_whole() {
    run(async {
        let mut world = World::new(1);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 0..20).await;
        world.cut_power(Some(instance));
        assert!(world.machine.files.flip(Path::new(SEGMENT), 25, 1));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, (0..20).collect::<Vec<_>>());
    });
}

/// Any frame may be the one that is damaged, the last one too.
#[test]
fn a_damaged_frame_is_named_wherever_it_is() {
    for place in [0, 10, 19] {
        run(async {
            let mut world = World::new(2);
            let instance = world.boot(1).await.unwrap();
            insert(&instance, 0..20).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
            drop(instance);
            world.machine.crash(Crash::Process);
            let files = world.machine.files.clone();
            let file = files.open(Path::new(SEGMENT), Access::Read).unwrap();
            let bytes = read_all(&*file, 1 << 20).unwrap();
            // Frames begin with the length of their body; all have the same.
            let body = u32::from_le_bytes(bytes[64..68].try_into().unwrap()) as u64;
            let frame = 64 + place * (32 + body).next_multiple_of(8);
            assert!(files.flip(Path::new(SEGMENT), frame + 40, 1));
            let error = refused(&mut world).await;
            let is_it = matches!(error, ReplayError::Hole { missing, .. } if missing == place + 1);
            assert!(is_it, "{error}");
        });
    }
}

#[test]
fn frames_behind_a_hole_are_replayed_when_asked() {
    run(async {
        let mut world = World::new(2);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 0..20).await;
        world.cut_power(Some(instance));
        assert!(world.machine.files.flip(Path::new(SEGMENT), 500, 1));
        let error = refused(&mut world).await;
        assert!(matches!(error, ReplayError::Hole { .. }), "{error}");
        let options = StorageOptions {
            start_without: vec![LogId::parse("0000000001-0000").unwrap()],
            ..world.options(1)
        };
        let instance = world.boot_with(options).await.unwrap();
        assert_eq!(keys(&instance).await.len(), 19, "one frame is damaged");
    });
}

/// Writes until the engine knows that more was durable than it has.
async fn flush_behind(world: &mut World) {
    let instance = world.boot(1).await.unwrap();
    insert(&instance, 0..10).await;
    world.disk.inject(Operation::Install, 0, Fault::Io);
    let more = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        insert(&instance, 10..20).await;
    };
    let (flushed, ()) = both(instance.shards[0].flush(), more).await;
    flushed.unwrap();
    assert_eq!(instance.shards[0].counters().flush_failures.get(), 1);
    world.cut_power(Some(instance));
}

#[test]
fn a_missing_end_is_named_though_no_frame_tells_of_it() {
    run(async {
        let mut world = World::new(3);
        flush_behind(&mut world).await;
        let file = world
            .machine
            .files
            .open(Path::new(SEGMENT), Access::ReadWrite)
            .unwrap();
        // Sectors that were lost behind the first one, which has the header and the first frames.
        file.write_at(512, &vec![0; 7 << 10]).unwrap();
        file.sync_data(SyncPoint("test")).unwrap();
        let error = refused(&mut world).await;
        assert!(
            matches!(error, ReplayError::Short { durable: 20, .. }),
            "{error}"
        );
    });
}

#[test]
fn a_log_without_files_is_named() {
    run(async {
        let mut world = World::new(4);
        flush_behind(&mut world).await;
        for segment in segments(&world) {
            world.machine.files.remove(&segment).unwrap();
        }
        let error = refused(&mut world).await;
        assert!(matches!(error, ReplayError::Gone { .. }), "{error}");
        let options = StorageOptions {
            start_without: vec![LogId::parse("0000000001-0000").unwrap()],
            ..world.options(1)
        };
        let instance = world.boot_with(options).await.unwrap();
        assert_eq!(keys(&instance).await, (0..10).collect::<Vec<_>>());
    });
}

#[test]
fn a_damaged_value_costs_what_it_damages() {
    let mut failed_reads = 0;
    for seed in 0..12 {
        run(async {
            let mut world = World::new(seed);
            let instance = world.boot(1).await.unwrap();
            insert(&instance, 0..20).await;
            instance.shards[0].flush().await.unwrap();
            world.cut_power(Some(instance));
            assert!(world.disk.damage(Path::new("/node/engine"), seed));
            let Ok(instance) = world.boot(1).await else {
                return; // It was an entry of the store itself.
            };
            failed_reads += u32::from(instance.partition(1).await.is_err());
            insert(&instance, 0..20).await;
            instance.shards[0].flush().await.unwrap();
            assert_eq!(keys(&instance).await.len(), 20, "seed {seed}");
        });
    }
    assert!(failed_reads > 5, "{failed_reads}");
}

/// A process that had written 60 partitions is gone.
async fn killed_with_segments_in_reserve() -> World {
    let mut world = World::new(5);
    world.memtable_bytes = 64 << 20;
    let instance = world.boot(1).await.unwrap();
    // More than half of the first segment, so that there are others in reserve.
    insert(&instance, 0..60).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    drop(instance);
    world.machine.crash(Crash::Process);
    world
}

#[test]
fn an_empty_segment_among_others_is_named() {
    run(async {
        let mut world = killed_with_segments_in_reserve().await;
        let file = world
            .machine
            .files
            .open(Path::new(SEGMENT), Access::ReadWrite);
        file.unwrap().set_len(0).unwrap();
        let error = refused(&mut world).await;
        assert!(matches!(error, ReplayError::Damaged { .. }), "{error}");
        assert!(error.to_string().contains("it is empty"), "{error}");
    });
}

#[test]
fn a_spare_with_a_damaged_header_is_no_loss() {
    run(async {
        let mut world = killed_with_segments_in_reserve().await;
        let spare = names(&world)
            .into_iter()
            .rfind(|name| name.starts_with("0000000001-0000-"))
            .unwrap();
        assert!(!spare.ends_with("0000000001.log"));
        let spare = Path::new("/node/log").join(spare);
        assert!(world.machine.files.flip(&spare, 25, 1));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(keys(&instance).await, (0..60).collect::<Vec<_>>());
    });
}

/// The files of the first log of shard 0.
fn segments(world: &World) -> Vec<PathBuf> {
    let names = names(world).into_iter();
    let names = names.filter(|name| name.starts_with("0000000001-0000-"));
    names
        .map(|name| Path::new("/node/log").join(name))
        .collect()
}

#[test]
fn a_missing_segment_is_named_though_only_empty_ones_are_left() {
    run(async {
        let mut world = killed_with_segments_in_reserve().await;
        world.machine.files.remove(Path::new(SEGMENT)).unwrap();
        let error = refused(&mut world).await;
        let text = error.to_string();
        assert!(matches!(error, ReplayError::Damaged { .. }), "{text}");
        assert!(
            text.contains(SEGMENT) && text.contains("it is missing"),
            "{text}"
        );
        let options = StorageOptions {
            start_without: vec![LogId::parse("0000000001-0000").unwrap()],
            ..world.options(1)
        };
        let instance = world.boot_with(options).await.unwrap();
        assert!(keys(&instance).await.is_empty());
    });
}

/// A log of which parts are flushed, and whose segments were used again; whether the node starts without one of them.
/// If it does, nothing was in it that is nowhere else.
async fn starts_without_segment(flushes: i32, more: i32, victim: usize) -> Option<bool> {
    let mut world = World::new(6);
    world.memtable_bytes = 64 << 20;
    let instance = world.boot(1).await.unwrap();
    for round in 0..flushes {
        insert(&instance, round * 200..(round + 1) * 200).await;
        instance.shards[0].flush().await.unwrap();
    }
    let all = flushes * 200 + more;
    insert(&instance, flushes * 200..all).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    drop(instance);
    world.machine.crash(Crash::Process);
    let segments = segments(&world);
    let victim = segments.get(victim)?;
    world.machine.files.remove(victim).unwrap();
    let Ok(instance) = world.boot(1).await else {
        return Some(false);
    };
    let found = keys(&instance).await;
    assert!(
        found.into_iter().eq(0..all),
        "{victim:?} of {segments:?} was not missed"
    );
    Some(true)
}

#[test]
fn no_segment_that_is_needed_is_missing_without_a_word() {
    run(async {
        let (mut started, mut refused) = (0, 0);
        for (flushes, more) in
            (0..4).flat_map(|flushes| [1, 30, 100, 170].map(|more| (flushes, more)))
        {
            for victim in 0.. {
                match starts_without_segment(flushes, more, victim).await {
                    None => break,
                    Some(true) => started += 1,
                    Some(false) => refused += 1,
                }
            }
        }
        assert!(
            started > 10 && refused > 10,
            "{started} starts, {refused} refusals"
        );
    });
}

#[test]
fn a_log_without_files_is_named_before_its_first_flush() {
    run(async {
        let mut world = World::new(7);
        let instance = world.boot(1).await.unwrap();
        insert(&instance, 0..10).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        world.cut_power(Some(instance));
        for segment in segments(&world) {
            world.machine.files.remove(&segment).unwrap();
        }
        let error = refused(&mut world).await;
        assert!(matches!(error, ReplayError::Gone { .. }), "{error}");
    });
}

also_on_sstable!(
    a_missing_end_is_named_though_no_frame_tells_of_it,
    a_log_without_files_is_named,
    no_segment_that_is_needed_is_missing_without_a_word,
    a_log_without_files_is_named_before_its_first_flush,
);
