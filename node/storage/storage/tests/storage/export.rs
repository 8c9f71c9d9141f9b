//! A range that is exported in chunks, while it is written and flushed, arrives whole.

use cql_types::Token;
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng};
use node_storage::{ExportCursor, SmallRows, SpaceRange, StoredRows};
use rstest::rstest;

use crate::model::{Batch, Col, Write};
use crate::world::{Instance, SPACE, World, write_batch};

const PARTITIONS: u64 = 4;
const ROWS: u64 = 600;

fn number(rng: &mut SeededRng, below: u64) -> i32 {
    i32::try_from(rng.below(below)).unwrap()
}

/// Some values make large rows, and some lie in pieces.
fn value(rng: &mut SeededRng) -> Option<String> {
    let most = [4, 4, 60, 400][rng.index(4)];
    (!rng.one_in(8)).then(|| rng.below(10).to_string().repeat(rng.index(most)))
}

pub(crate) fn random_batch(rng: &mut SeededRng, time: i64) -> Batch {
    let ck = number(rng, ROWS);
    let write = match rng.below(400) {
        0 => Write::DeletePartition,
        1..20 => Write::Static { value: value(rng) },
        20..50 => Write::DeleteRow { ck },
        // Enough for several chunks of range tombstones.
        50..250 => Write::DeleteRange {
            from: ck,
            to: ck + 1,
        },
        _ => Write::Insert {
            ck,
            cells: vec![(Col::V, value(rng)), (Col::W, value(rng))],
        },
    };
    let pk = if rng.one_in(2) {
        0
    } else {
        number(rng, PARTITIONS)
    };
    Batch {
        time,
        writes: vec![(pk, write)],
    }
}

pub(crate) async fn write(instances: &[&Instance], batches: &[Batch]) {
    for instance in instances {
        let now = instance.env.clock.expiry_seconds().0;
        let mutations = batches
            .iter()
            .flat_map(|batch| write_batch(&instance.table, batch, now).mutations);
        instance.storage.import(mutations.collect()).await.unwrap();
    }
}

#[rstest]
fn an_export_in_chunks_of_any_size_brings_all_rows_and_tombstones(
    #[values(SmallRows::Decoded, SmallRows::Stored)] small_rows: SmallRows,
) {
    for seed in 0..6 {
        run(async {
            let mut rng = SeededRng::new(seed);
            let mut worlds = [World::new(seed), World::new(seed + 100)];
            for world in &mut worlds {
                (world.part_bytes, world.gc_grace_s) = ([16, 64, 4_096][rng.index(3)], 86_400);
            }
            let [source, target] = &mut worlds;
            let (source, target) = (source.boot(1).await.unwrap(), target.boot(1).await.unwrap());
            let mut time = 0;
            let mut batches = |rng: &mut SeededRng, count| {
                let next = |_| {
                    time += 1;
                    random_batch(rng, time)
                };
                Vec::from_iter((0..count).map(next))
            };
            // What the target has already shows whether the later tombstones come.
            write(&[&source, &target], &batches(&mut rng, 300)).await;
            write(&[&source], &batches(&mut rng, 1_200)).await;
            let (mut next, mut chunks) = (Some(ExportCursor::before(Token::MIN)), 0);
            let mut copied = 0;
            while let Some(cursor) = next {
                let bytes = [1, 100, 3_000][rng.index(3)];
                let mut chunk = source
                    .storage
                    .export(
                        source.table.id,
                        SpaceRange::whole(SPACE),
                        &cursor,
                        bytes,
                        small_rows,
                    )
                    .unwrap();
                let (storage, place) = (&source.storage, (source.table.id, SPACE));
                let added = storage.add_passed_deletions(place, &cursor, bytes, &mut chunk);
                added.unwrap();
                assert!(
                    chunk.next.as_ref().is_none_or(|next| *next > cursor),
                    "seed {seed}"
                );
                let mut batch = target.storage.import_batch();
                for mutation in chunk.mutations {
                    batch.add(SPACE, mutation);
                }
                let rows = StoredRows::parse(chunk.rows.as_bytes().to_vec().into()).unwrap();
                copied += rows.as_bytes().len();
                // A second replica sends the same rows.
                for _ in 0..=rng.below(2) {
                    batch.add_stored(SPACE, rows.clone());
                }
                target.storage.install(batch).await.unwrap();
                write(&[&source, &target], &batches(&mut rng, 2)).await;
                (next, chunks) = (chunk.next, chunks + 1);
            }
            assert_eq!(copied > 0, small_rows == SmallRows::Stored, "seed {seed}");
            let rows = source.scan().await.unwrap();
            assert!(chunks > 10 && !rows.is_empty(), "seed {seed} tests nothing");
            assert_eq!(target.scan().await.unwrap(), rows, "seed {seed}");
        });
    }
}

#[test]
fn range_deletions_that_the_cursor_has_passed_come_in_chunks_of_bounded_size() {
    const COUNT: i32 = 3_000;
    run(async {
        let mut worlds = [World::new(1), World::new(2)];
        for world in &mut worlds {
            world.gc_grace_s = 86_400;
        }
        let [source, target] = &mut worlds;
        let (source, target) = (source.boot(1).await.unwrap(), target.boot(1).await.unwrap());
        let batch = |time: i32, write| Batch {
            time: time.into(),
            writes: vec![(0, write)],
        };
        let inserts = (0..COUNT).map(|ck| {
            let cells = vec![(Col::V, Some("old".to_owned()))];
            batch(1, Write::Insert { ck, cells })
        });
        write(&[&source, &target], &Vec::from_iter(inserts)).await;
        let (storage, table) = (&source.storage, source.table.id);
        let export = |cursor: &ExportCursor| {
            let range = SpaceRange::whole(SPACE);
            let chunk = storage.export(table, range, cursor, 100, SmallRows::Decoded);
            let mut chunk = chunk.unwrap();
            let added = storage.add_passed_deletions((table, SPACE), cursor, 100, &mut chunk);
            added.unwrap();
            chunk
        };
        let mut next = export(&ExportCursor::before(Token::MIN)).next;
        let deletes = (10..COUNT).map(|ck| batch(ck, Write::DeleteRange { from: ck, to: ck }));
        write(&[&source], &Vec::from_iter(deletes)).await;
        while let Some(cursor) = next {
            let chunk = export(&cursor);
            assert!(chunk.next.as_ref().is_none_or(|next| *next > cursor));
            let mut import = target.storage.import_batch();
            for mutation in chunk.mutations {
                assert!(mutation.update.tombstones.len() < 1_500);
                import.add(SPACE, mutation);
            }
            target.storage.install(import).await.unwrap();
            next = chunk.next;
        }
        assert_eq!(target.scan().await.unwrap(), source.scan().await.unwrap());
    });
}

also_on_sstable!(
    of_decoded_rows = an_export_in_chunks_of_any_size_brings_all_rows_and_tombstones(
        node_storage::SmallRows::Decoded
    ),
    of_stored_rows = an_export_in_chunks_of_any_size_brings_all_rows_and_tombstones(
        node_storage::SmallRows::Stored
    ),
);
