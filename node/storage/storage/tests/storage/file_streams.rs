//! A range that comes as files merges with the rows that its receiver has, as if it came as rows.

use std::time::Duration;

use backend_memory::EngineKind;
use bytes::Bytes;
use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
use cql_types::{PartitionKey, Token, WriteTime};
use node_env::simulation::run;
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_storage::{FileImport, FileImportError, SpaceRange, StorageOptions};
use rstest::rstest;

use crate::export::{random_batch, write};
use crate::injected_bugs::both;
use crate::model::{Batch, Col, Write};
use crate::row_cache::row_command;
use crate::world::{Instance, SPACE, World, clustering, number, seen, write_batch};

const MEMORY_BYTES: usize = 64 << 20;

fn world(seed: u64) -> World {
    let mut world = World::on(EngineKind::Sstable, seed);
    world.memtable_bytes = MEMORY_BYTES as u64;
    world
}

/// Starts a node that sends parts of about 2 KiB.
async fn boot(world: &mut World, shards: u32) -> Instance {
    let options = StorageOptions {
        streamed_file_bytes: 0..=2 << 10,
        ..world.options(shards)
    };
    world.boot_with(options).await.unwrap()
}

/// Gets the part that begins with a token; also returns its last token.
fn receive(
    (source, target): (&Instance, &Instance),
    first: Token,
    memory_bytes: usize,
) -> Result<(FileImport, Token), FileImportError> {
    let range = SpaceRange {
        first,
        ..SpaceRange::whole(SPACE)
    };
    let export = source.storage.for_files().export(1, range, u64::MAX)?;
    let (export, files) = (export.unwrap(), target.storage.for_files());
    let mut import = files.import(1, export.range, memory_bytes, true)?.unwrap();
    while let Some(cursor) = import.cursor() {
        let chunk = export.read(cursor, 2 << 10)?;
        import.add(&chunk)?;
    }
    Ok((import, export.range.last))
}

/// Gets all rows of a source that has only one part.
fn receive_all(source: &Instance, target: &Instance) -> FileImport {
    let (import, last) = receive((source, target), Token::MIN, MEMORY_BYTES).unwrap();
    assert_eq!(last, Token::MAX);
    import
}

fn one(time: i64, pk: i32, write: Write) -> Batch {
    let writes = vec![(pk, write)];
    Batch { time, writes }
}

fn insert(time: i64, pk: i32, col: Col, text: &str) -> Batch {
    let cells = vec![(col, Some(text.to_owned()))];
    one(time, pk, Write::Insert { ck: 1, cells })
}

/// Rows that take many steps to read, and little room on disk.
fn long_rows() -> Vec<Batch> {
    let text = "x".repeat(3_000);
    Vec::from_iter((100..300).map(|pk| insert(1, pk, Col::V, &text)))
}

#[rstest]
fn files_merge_with_older_and_newer_rows_and_tombstones(#[values(0, 1, 2, 3)] seed: u64) {
    run(async {
        let mut rng = SeededRng::new(seed);
        let mut worlds = [world(seed), world(seed + 100), World::new(seed)];
        for world in &mut worlds {
            world.part_bytes = [16, 64, 4_096][rng.index(3)];
        }
        let [of_source, of_target, of_model] = &mut worlds;
        let (source, target) = (boot(of_source, 1).await, boot(of_target, 1).await);
        let model = boot(of_model, 1).await;
        let mut time = 0;
        let mut batches = |count: usize| {
            let next = |_| {
                time += 1;
                random_batch(&mut rng, time)
            };
            Vec::from_iter((0..count).map(next))
        };
        for _ in 0..3 {
            write(&[&source, &target, &model], &batches(50)).await;
            write(&[&target, &model], &batches(50)).await;
            write(&[&source, &model], &batches(200)).await;
        }
        let (mut next, mut parts) = (Some(Token::MIN), 0);
        while let Some(first) = next {
            let (import, last) = receive((&source, &target), first, MEMORY_BYTES).unwrap();
            write(&[&target, &model], &batches(10)).await;
            import.install().await.unwrap();
            (next, parts) = (last.next(), parts + 1);
        }
        // Later flushes build on the headers and large rows of the files.
        write(&[&target, &model], &batches(50)).await;
        let rows = model.scan().await.unwrap();
        assert!(parts > 1 && !rows.is_empty(), "it tests nothing");
        assert_eq!(target.scan().await.unwrap(), rows);
        of_target.cut_power(Some(target));
        assert_eq!(boot(of_target, 1).await.scan().await.unwrap(), rows);
    });
}

#[rstest]
#[case::with_the_rule(InjectedBugs::NONE, Some("sent"))]
#[case::without_the_rule(InjectedBugs::only(node_storage::bugs::FilesKeepCachedRows), None)]
fn a_cached_row_gets_the_cells_of_the_files(
    #[case] bugs: InjectedBugs,
    #[case] sent: Option<&str>,
) {
    run(async {
        let (mut of_source, mut of_target) = (world(1), world(2));
        of_target.bugs = bugs;
        let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
        write(&[&source], &[insert(1, 1, Col::V, "sent")]).await;
        write(&[&target], &[insert(2, 1, Col::W, "own")]).await;
        let command = row_command(&target.table, 1, &clustering(1));
        let read = async || {
            let found = seen(&target.read(0, &command).await.unwrap().result);
            found[&1].rows[&1].clone()
        };
        for _ in 0..5 {
            assert_eq!(read().await, (None, Some("own".to_owned())));
        }
        assert!(target.shards[0].counters().row_cache_hits.get() > 0);
        receive_all(&source, &target).install().await.unwrap();
        let merged = (sent.map(str::to_owned), Some("own".to_owned()));
        assert_eq!(read().await, merged);
    });
}

#[rstest]
#[case::with_the_rule(InjectedBugs::NONE, false)]
#[case::without_the_rule(InjectedBugs::only(node_storage::bugs::FilesKeepShadowedRows), true)]
fn a_cached_row_that_the_files_delete_does_not_come_back(
    #[case] bugs: InjectedBugs,
    #[case] comes_back: bool,
) {
    run(async {
        let (mut of_source, mut of_target) = (world(1), world(2));
        (of_target.bugs, of_target.gc_grace_s) = (bugs, 100);
        let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
        write(&[&source], &[one(5, 1, Write::DeletePartition)]).await;
        write(&[&target], &[insert(1, 1, Col::V, "own")]).await;
        let command = row_command(&target.table, 1, &clustering(1));
        let rows = async || target.read(0, &command).await.unwrap().result.row_count();
        for _ in 0..5 {
            assert_eq!(rows().await, 1);
        }
        // With a static row, the install reads the header and does not write the row again.
        let value = Some("static".to_owned());
        write(&[&target], &[one(2, 1, Write::Static { value })]).await;
        assert_eq!(target.storage.cached_rows(), 1);
        receive_all(&source, &target).install().await.unwrap();
        assert_eq!(target.storage.cached_rows() > 0, comes_back);
        tokio::time::sleep(Duration::from_secs(200)).await;
        let purged = target.storage.counters().tombstones_purged.get();
        assert_eq!((purged, rows().await > 0), (1, comes_back));
    });
}

/// Whether a row of the files stays deleted although its tombstone falls due before their install.
async fn stays_deleted(bugs: InjectedBugs) -> bool {
    let (mut of_source, mut of_target) = (world(1), world(2));
    (of_target.bugs, of_target.gc_grace_s) = (bugs, 100);
    let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
    write(&[&source], &[insert(1, 1, Col::V, "sent")]).await;
    let import = receive_all(&source, &target);
    write(&[&target], &[one(5, 1, Write::DeletePartition)]).await;
    tokio::time::sleep(Duration::from_secs(200)).await;
    import.install().await.unwrap();
    let command = row_command(&target.table, 1, &clustering(1));
    target.read(0, &command).await.unwrap().result.row_count() == 0
}

#[test]
fn tombstones_wait_for_the_files_that_are_on_their_way_in() {
    assert!(run(stays_deleted(InjectedBugs::NONE)));
    let bug = InjectedBugs::only(node_storage::bugs::PurgeBeforeFiles);
    assert!(!run(stays_deleted(bug)), "{bug:?} does no harm");
}

#[rstest]
#[case(Write::DeletePartition)]
#[case(Write::DeleteRange { from: 5, to: 6 })]
#[case(Write::DeleteRow { ck: 5 })]
#[case(Write::Static { value: None })]
fn an_import_finds_the_newest_write_time(#[case] newest: Write) {
    run(async {
        let (mut of_source, mut of_target) = (world(1), world(2));
        let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
        write(&[&source], &[insert(3, 1, Col::V, ""), one(9, 2, newest)]).await;
        assert_eq!(receive_all(&source, &target).newest(), Some(WriteTime(9)));
    });
}

#[test]
fn a_range_with_a_long_key_is_left_to_rows() {
    run(async {
        let (mut of_source, mut of_target) = (world(1), world(2));
        let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
        let key = PartitionKey::from_bytes(Bytes::from(vec![b'k'; 40_000])).unwrap();
        let mut row = RowBuilder::new();
        row.set(number(Col::V), WriteTime(5), b"v");
        let update = PartitionUpdate::of_row(ClusteringKey::new(&clustering(1)), row.finish());
        let mutation = Mutation::new(&source.table, key, update);
        let token = mutation.token;
        let imported = source.storage.import(vec![(SPACE, mutation)]).await;
        imported.unwrap();
        let received = receive((&source, &target), token, MEMORY_BYTES).map(drop);
        assert!(matches!(received, Err(FileImportError::NeedsRows(_))));
    });
}

#[test]
fn a_receiver_with_more_rows_than_fit_into_its_memory_keeps_them_and_asks_for_rows() {
    run(async {
        let (mut of_source, mut of_target) = (world(1), world(2));
        let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
        write(&[&source], &[insert(1, 1, Col::V, "sent")]).await;
        let (import, _) = receive((&source, &target), Token::MIN, 64 << 10).unwrap();
        write(&[&target], &long_rows()).await;
        let rows = target.scan().await.unwrap();
        let installed = import.install().await;
        assert!(matches!(installed, Err(FileImportError::NeedsRows(_))));
        assert_eq!(target.scan().await.unwrap(), rows);
    });
}

/// How many tombstones the receiver of a partition tombstone purges once it is due.
async fn purged_after_an_import(bugs: InjectedBugs) -> u64 {
    let (mut of_source, mut of_target) = (world(1), world(1));
    (of_target.bugs, of_target.gc_grace_s) = (bugs, 100);
    let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 1).await);
    write(&[&source], &[one(5, 1, Write::DeletePartition)]).await;
    receive_all(&source, &target).install().await.unwrap();
    tokio::time::sleep(Duration::from_secs(200)).await;
    target.storage.counters().tombstones_purged.get()
}

#[test]
fn the_tombstones_of_files_are_purged_when_they_are_due() {
    let bug = InjectedBugs::only(node_storage::bugs::FilesWithoutTombstoneIndex);
    assert_eq!(run(purged_after_an_import(InjectedBugs::NONE)), 1);
    assert_eq!(run(purged_after_an_import(bug)), 0);
}

/// Whether the rows that two shards flush during an install are there after it.
async fn keeps_concurrent_flushes(seed: u64, bugs: InjectedBugs) -> bool {
    let (mut of_source, mut of_target) = (world(seed), world(seed + 100));
    of_target.bugs = bugs;
    let (source, target) = (boot(&mut of_source, 1).await, boot(&mut of_target, 2).await);
    write(&[&source], &[insert(1, 99, Col::V, "sent")]).await;
    write(&[&target], &long_rows()).await;
    for pk in 0..16 {
        let batch = write_batch(&target.table, &insert(2, pk, Col::V, "flushed"), 0);
        let store = &target.shards[target.owner(pk)];
        store.durable(store.apply(batch).unwrap()).await.unwrap();
    }
    let flushes = both(target.shards[0].flush(), target.shards[1].flush());
    let (installed, flushed) = both(receive_all(&source, &target).install(), flushes).await;
    assert!(installed.is_ok() && flushed.0.is_ok() && flushed.1.is_ok());
    target.scan().await.unwrap().len() == 16 + 1 + long_rows().len()
}

#[test]
fn an_install_takes_turns_with_flushes() {
    let always = |bugs| (0..4).all(|seed| run(keeps_concurrent_flushes(seed, bugs)));
    assert!(always(InjectedBugs::NONE));
    let bug = InjectedBugs::only(node_storage::bugs::FilesWithoutRangeLock);
    assert!(!always(bug), "the range lock is not what protects them");
}
