//! The commit log of a node with a keyring.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use backend_memory::EngineKind;
use node_commitlog::LogLocation;
use node_commitlog::frame::{self, u32_at, u64_at};
use node_commitlog::reader::{KnownLog, LogReader, OnMissing};
use node_commitlog::segment::SegmentHeader;
use node_env::files::{Access, Fault, WriteFault, read_all};
use node_env::simulation::run;
use node_env::{Files, Keyring, Rng, SeededRng, SyncPoint};
use node_storage::{LogId, ReplayError};

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, World, write_batch};

const MARKER: &str = "MARKER";
const DIRECTORY: &str = "/node/log";
const SEGMENT: &str = "/node/log/0000000001-0000-0000000001.log";
const FIRST_FRAME: usize = 128;

fn encrypted_world(seed: u64) -> World {
    let mut world = World::on(EngineKind::Sstable, seed);
    world.keyring = Some(Arc::new(Keyring::seeded(seed)));
    world
}

/// Writes a row whose value has the marker so many times.
async fn write(instance: &Instance, ck: i32, markers: usize) {
    let cells = vec![(Col::V, Some(MARKER.repeat(markers)))];
    let batch = Batch {
        time: i64::from(ck),
        writes: vec![(1, Write::Insert { ck, cells })],
    };
    let (batch, store) = (write_batch(&instance.table, &batch, 0), &instance.shards[0]);
    store.admit(batch.encoded_len()).await.unwrap();
    store.durable(store.apply(batch).unwrap()).await.unwrap();
}

/// The number of markers in each row.
async fn markers(instance: &Instance) -> Vec<usize> {
    let rows = instance.partition(1).await.unwrap().0.rows.into_values();
    rows.map(|(value, _)| value.unwrap().matches(MARKER).count())
        .collect()
}

fn log_files(world: &World) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = &world.machine.files;
    let entries = files.list(Path::new(DIRECTORY)).unwrap();
    let segments = entries.iter().filter(|entry| entry.name.ends_with(".log"));
    let read = |path: PathBuf| {
        let bytes = read_all(&*files.open(&path, Access::Read).unwrap(), 1 << 30);
        (path, bytes.unwrap())
    };
    segments
        .map(|entry| read(Path::new(DIRECTORY).join(&entry.name)))
        .collect()
}

fn has_marker(world: &World) -> bool {
    let mut files = log_files(world).into_values();
    files.any(|bytes| String::from_utf8_lossy(&bytes).contains(MARKER))
}

/// A stopped node with five frames of one size in [`SEGMENT`], and the bytes of that file.
async fn five_frames() -> (World, Vec<u8>) {
    let mut world = encrypted_world(1);
    let instance = world.boot(1).await.unwrap();
    for ck in 1..=5 {
        write(&instance, ck, 3).await;
    }
    world.cut_power(Some(instance));
    let bytes = log_files(&world).remove(Path::new(SEGMENT)).unwrap();
    (world, bytes)
}

fn overwrite(world: &World, bytes: &[u8]) {
    let files = &world.machine.files;
    let file = files.open(Path::new(SEGMENT), Access::ReadWrite).unwrap();
    file.write_at(0, bytes).unwrap();
    file.sync_data(SyncPoint("test")).unwrap();
}

/// The bodies that a replay gets. `good` is the segment as it was written. A failure must change no file.
fn replay(world: &World, good: &[u8], on_missing: OnMissing) -> Result<Vec<Vec<u8>>, ReplayError> {
    let location = LogLocation {
        files: Arc::new(world.machine.files.clone()),
        directory: DIRECTORY.into(),
        owner: SegmentHeader::decode(good).unwrap().1.unwrap(),
        id: LogId::parse("0000000001-0000").unwrap(),
        keyring: world.keyring.clone(),
    };
    let before = log_files(world);
    let bodies = LogReader::open(&location, KnownLog::default(), on_missing).and_then(|mut log| {
        let mut bodies = Vec::new();
        while let Some(frame) = log.next()? {
            bodies.push(frame.body.to_vec());
        }
        Ok(bodies)
    });
    assert!(log_files(world) == before, "the replay has changed a file");
    bodies
}

/// The offset of the frame with this sequence, which is also the end of the one before it.
fn offset_of(good: &[u8], sequence: usize) -> usize {
    let size = frame::size(u32_at(good, FIRST_FRAME).unwrap() as usize);
    FIRST_FRAME + (sequence - 1) * size
}

#[test]
fn long_values_stay_intact_in_memory_and_are_encrypted_in_the_log() {
    run(async {
        let mut world = encrypted_world(1);
        (world.memtable_bytes, world.segment_bytes) = (16 << 20, 4 << 20);
        let instance = world.boot(1).await.unwrap();
        let counts = [1, 200_000, 2, 20_000];
        for (ck, count) in (1..).zip(counts) {
            write(&instance, ck, count).await;
        }
        assert_eq!(markers(&instance).await, counts);
        assert!(!has_marker(&world));
        world.cut_power(Some(instance));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(instance.report.frames, 4);
        assert_eq!(markers(&instance).await, counts);
    });
}

#[test]
fn a_recycled_segment_gets_a_new_key() {
    run(async {
        let mut world = encrypted_world(2);
        let instance = world.boot(1).await.unwrap();
        let mut keys = BTreeMap::new();
        for ck in 1..=300 {
            write(&instance, ck, 200).await;
            for bytes in log_files(&world).into_values() {
                if let Some((header, _)) = SegmentHeader::decode(&bytes) {
                    keys.insert((header.log, header.number), bytes[64..104].to_vec());
                }
            }
        }
        assert!(instance.shards[0].log_counters().segments_recycled.get() > 0);
        assert_eq!(BTreeSet::from_iter(keys.values()).len(), keys.len());
        world.cut_power(Some(instance));
        assert_eq!(markers(&world.boot(1).await.unwrap()).await, [200; 300]);
    });
}

#[test]
fn a_frame_whose_write_failed_is_encrypted_anew_for_the_next_segment() {
    for fault in [WriteFault::Fail, WriteFault::Torn { bytes: 100 }] {
        run(async {
            let mut world = encrypted_world(3);
            let instance = world.boot(1).await.unwrap();
            write(&instance, 1, 1).await;
            // The end marker is written by then, so the next write is one of frames.
            tokio::time::sleep(Duration::from_millis(100)).await;
            let files = &world.machine.files;
            files.inject(Fault::Write("-0000-".to_owned(), fault), 0);
            write(&instance, 2, 50).await;
            write(&instance, 3, 2).await;
            assert!(!has_marker(&world));
            world.cut_power(Some(instance));
            assert_eq!(markers(&world.boot(1).await.unwrap()).await, [1, 50, 2]);
        });
    }
}

#[test]
fn plain_segments_are_replayed_and_deleted_and_the_size_limit_stays() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 4);
        let instance = world.boot(1).await.unwrap();
        write(&instance, 1, 7).await;
        assert!(has_marker(&world) && instance.storage.plain_log_segments().unwrap() > 0);
        let batch_max = instance.shards[0].batch_max();
        world.cut_power(Some(instance));

        world.keyring = Some(Arc::new(Keyring::seeded(4)));
        let instance = world.boot(1).await.unwrap();
        assert_eq!(instance.shards[0].batch_max(), batch_max);
        instance.shards[0].admit(batch_max).await.unwrap();
        write(&instance, 2, 8).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(instance.storage.plain_log_segments().unwrap(), 0);
        assert!(!has_marker(&world));
        assert_eq!(markers(&instance).await, [7, 8]);
    });
}

#[test]
fn a_missing_or_wrong_key_is_an_error_that_nothing_skips() {
    run(async {
        let (mut world, good) = five_frames().await;
        for keyring in [None, Some(Arc::new(Keyring::seeded(99)))] {
            world.keyring = keyring;
            let error = replay(&world, &good, OnMissing::Skip).unwrap_err();
            assert!(matches!(error, ReplayError::Key { .. }), "{error}");
        }
    });
}

#[test]
fn a_frame_with_a_valid_checksum_and_another_body_is_an_error() {
    run(async {
        let (world, good) = five_frames().await;
        let [fourth, last, end] = [4, 5, 6].map(|sequence| offset_of(&good, sequence));
        let (mut modified, mut moved, mut plain) = (good.clone(), good.clone(), good.clone());
        modified[last + frame::HEADER] ^= 1;
        moved.copy_within(fourth + frame::HEADER..last, last + frame::HEADER);
        plain[last + 28] = 1;
        for mut bad in [modified, moved, plain] {
            // Without an end marker, a wrong checksum in this place would be a torn tail.
            bad[end..].fill(0);
            frame::seal(&mut bad[last..], &[], u64_at(&good, 24).unwrap(), 4).unwrap();
            overwrite(&world, &bad);
            let error = replay(&world, &good, OnMissing::Fail).unwrap_err();
            assert!(matches!(error, ReplayError::Damaged { .. }), "{error}");
            assert_eq!(replay(&world, &good, OnMissing::Skip).unwrap().len(), 4);
        }
    });
}

#[test]
fn a_torn_tail_differs_from_damage() {
    run(async {
        let (world, good) = five_frames().await;
        let all = replay(&world, &good, OnMissing::Fail).unwrap();
        assert_eq!(all.len(), 5);
        let mut torn = good.clone();
        torn[offset_of(&good, 5) + frame::HEADER + 4..].fill(0);
        overwrite(&world, &torn);
        assert_eq!(replay(&world, &good, OnMissing::Fail).unwrap(), all[..4]);

        // A changed bit before the last frame is reported, or it is one that replay can do without.
        let mut rng = SeededRng::new(1);
        for at in 0..offset_of(&good, 5) {
            let mut bad = good.clone();
            bad[at] ^= 1_u8 << rng.below(8);
            overwrite(&world, &bad);
            match replay(&world, &good, OnMissing::Fail) {
                Ok(bodies) => assert_eq!(bodies, all, "byte {at}"),
                Err(error) => assert!(at >= 64, "byte {at} of the header: {error}"),
            }
        }
    });
}
