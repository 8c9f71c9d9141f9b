//! The stored chunks of range tombstones: they hold what one list in memory would, and a change costs what it touches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use backend::Direction;
use backend_memory::{EngineKind, Operation};
use cql_mutation::{
    Deletion, Liveness, Mutation, PartitionHeader, PartitionUpdate, PurgePolicy, RangeChunks,
    RangeTombstone, RangeTombstones, RowBuilder,
};
use cql_types::{BoundKind, Seconds, Token, WriteTime};
use node_env::simulation::run;
use node_env::{Rng as _, SeededRng};
use node_layout::key::PartitionPrefix;
use node_layout::long_keys::Reader;
use node_layout::value::CHUNK_BYTES;
use node_storage::{ExportCursor, RepairChunk, RepairRead, SpaceRange};

use crate::expiry::pass;
use crate::world::{Instance, SPACE, World, bound, clustering, key, token};

const GRACE_S: u32 = 1_000;

/// Ranges that take hundreds of chunks, and several batches of tombstone GC.
const MANY: i32 = 40_000;

/// The rows from `from` up to but not including `to`, so that ranges can abut.
fn range(from: i32, to: i32, deletion: Deletion) -> RangeTombstone {
    RangeTombstone {
        start: bound(from, BoundKind::StartInclusive),
        end: bound(to, BoundKind::StartInclusive),
        deletion,
    }
}

/// A deletion that is made now, or one that no test waits for.
fn deletion(instance: &Instance, time: i64, is_lasting: bool) -> Deletion {
    let now = instance.env.clock.expiry_seconds();
    Deletion {
        timestamp: WriteTime(time),
        deleted_at: now.after(if is_lasting { 1 << 24 } else { 0 }),
    }
}

fn of_ranges(ranges: impl IntoIterator<Item = RangeTombstone>) -> PartitionUpdate {
    PartitionUpdate {
        tombstones: ranges.into_iter().collect(),
        ..PartitionUpdate::default()
    }
}

fn of_partition(deletion: Deletion) -> PartitionUpdate {
    PartitionUpdate {
        deletion: Some(deletion),
        ..PartitionUpdate::default()
    }
}

fn of_rows(rows: impl IntoIterator<Item = i32>, time: i64) -> PartitionUpdate {
    let row = |ck| {
        let marker = Liveness::non_expiring(WriteTime(time));
        (
            clustering(ck).into(),
            RowBuilder::new().liveness(marker).take(),
        )
    };
    PartitionUpdate {
        rows: rows.into_iter().map(row).collect(),
        ..PartitionUpdate::default()
    }
}

async fn flush_into(instance: &Instance, updates: impl Iterator<Item = (i32, PartitionUpdate)>) {
    let mutation = |(pk, update)| (SPACE, Mutation::new(&instance.table, key(pk), update));
    let mutations = updates.map(mutation).collect();
    instance.storage.import(mutations).await.unwrap();
}

/// One flush into the partition that the tests look at.
async fn flush(instance: &Instance, update: PartitionUpdate) {
    flush_into(instance, [(0, update)].into_iter()).await;
}

async fn boot(world: &mut World) -> Instance {
    (world.gc_grace_s, world.memtable_bytes) = (GRACE_S, 256 << 20);
    world.boot(1).await.unwrap()
}

fn prefix() -> PartitionPrefix {
    PartitionPrefix::new(SPACE, token(0), &key(0))
}

/// The stored ranges and the number of their chunks, which it checks.
fn stored(instance: &Instance) -> (RangeTombstones, usize) {
    let (reader, prefix) = (Reader::new(&**instance.storage.engine()), prefix());
    let (start, end) = prefix.chunks();
    let mut scan = reader.scan(start, end, Direction::Forward).unwrap();
    let (mut all, mut lengths, mut count) = (RangeTombstones::new(), Vec::new(), 0);
    while let Some((key, value)) = scan.next().unwrap() {
        let mut chunk = RangeTombstones::new();
        chunk.add_chunk(&value).unwrap();
        let first = chunk.iter().next().unwrap().start;
        assert_eq!(key, prefix.chunk(first));
        assert!(all.iter().next_back().is_none_or(|last| last.end <= first));
        lengths.push(value.len());
        count += chunk.len();
        all.merge(chunk);
    }
    assert_eq!(count, all.len(), "equal neighbours are not joined");
    assert!(lengths.iter().all(|length| *length <= CHUNK_BYTES));
    let mut but_the_last = lengths.iter().rev().skip(1);
    let is_filled = but_the_last.all(|length| *length > CHUNK_BYTES * 45 / 100);
    assert!(is_filled, "{lengths:?}");
    let header = reader.get(&prefix.header()).unwrap();
    let header = header.as_deref().map(PartitionHeader::decode);
    let header = header.transpose().unwrap().unwrap_or_default();
    assert_eq!(header.ranges == RangeChunks::Present, count > 0);
    (all, lengths.len())
}

fn repair_chunk(instance: &Instance, from: ExportCursor, bytes: usize) -> RepairChunk {
    let read = RepairRead {
        table: instance.table.id,
        range: SpaceRange {
            space: SPACE,
            first: token(0),
            last: token(0),
        },
        from,
        bytes,
        policy: PurgePolicy::NOTHING,
        seed: 0,
    };
    let snapshot = instance.storage.for_repair().snapshot(false);
    snapshot.read_chunk(&read).unwrap()
}

/// What the partition must hold.
#[derive(Default)]
struct Model {
    deletion: Option<Deletion>,
    ranges: RangeTombstones,
    rows: BTreeMap<i32, i64>,
}

impl Model {
    fn add(&mut self, update: &PartitionUpdate) {
        self.deletion = self.deletion.max(update.deletion);
        self.ranges.merge(update.tombstones.clone());
        if let Some(deletion) = self.deletion {
            self.ranges.shadow(deletion);
        }
        self.rows.retain(|ck, time| {
            let deletion = self.deletion.max(self.ranges.covering(&clustering(*ck)));
            deletion.is_none_or(|deletion| !deletion.shadows(WriteTime(*time)))
        });
    }

    fn purge(&mut self, now: Seconds) {
        self.deletion.take_if(|one| one.deleted_at <= now);
        self.ranges.retain(|one| one.deletion.deleted_at > now);
    }

    async fn check(&self, instance: &Instance) {
        assert!(stored(instance).0 == self.ranges);
        let (seen, _) = instance.partition(0).await.unwrap();
        assert!(seen.rows.keys().eq(self.rows.keys()));
    }

    /// Repair must find each range once, as one fragment, and no deleted row.
    fn check_repair(&self, instance: &Instance, bytes: usize) {
        let (mut ranges, mut fragments, mut rows) = (RangeTombstones::new(), 0, 0);
        let mut next = Some(ExportCursor::before(Token::MIN));
        while let Some(from) = next {
            let chunk = repair_chunk(instance, from, bytes);
            let hashes = BTreeSet::from_iter(chunk.hashes(None));
            let mutations = chunk.mutations(&hashes).unwrap();
            for (_, Mutation { update, .. }) in mutations {
                (fragments, rows) = (
                    fragments + update.tombstones.len(),
                    rows + update.rows.len(),
                );
                ranges.merge(update.tombstones);
            }
            next = chunk.next;
        }
        assert_eq!((fragments, rows), (self.ranges.len(), self.rows.len()));
        assert!(ranges == self.ranges);
    }
}

/// Returns the largest number of chunks that the partition has had.
async fn random_history(seed: u64) -> usize {
    const ROWS: u64 = 20_000;
    let (mut world, mut rng) = (World::new(seed), SeededRng::new(seed));
    let (instance, mut model, mut chunks_max) = (boot(&mut world).await, Model::default(), 0);
    for step in 0..40 {
        // Few write times, so that equal deletions meet.
        let time = |rng: &mut SeededRng| step / 4 + rng.below(4).cast_signed();
        let any_deletion = |rng: &mut SeededRng| deletion(&instance, time(rng), !rng.one_in(3));
        let (from, span) = (rng.below(ROWS), [30, 600, ROWS][rng.index(3)]);
        let place = |rng: &mut SeededRng| ((from + rng.below(span)) % ROWS) as i32;
        let ranges = |rng: &mut SeededRng, count: usize, width: u64| {
            of_ranges((0..count).map(|_| {
                let from = place(rng);
                range(from, from + 1 + rng.below(width) as i32, any_deletion(rng))
            }))
        };
        let update = match rng.below(20) {
            _ if step % 20 == 0 => of_ranges((0..5_000).map(|at| {
                let deletion = any_deletion(&mut rng);
                range(at * 4, at * 4 + 1 + rng.below(4) as i32, deletion)
            })),
            0..4 => ranges(&mut rng, 1, 3),
            4..9 => ranges(&mut rng, 300, 3),
            9..13 => ranges(&mut rng, 2, span),
            13 => of_partition(any_deletion(&mut rng)),
            14..17 => {
                let rows = BTreeSet::from_iter((0..100).map(|_| place(&mut rng)));
                let time = time(&mut rng);
                for ck in &rows {
                    let known = model.rows.entry(*ck).or_insert(time);
                    *known = time.max(*known);
                }
                // With a range beside them, the flush looks at the stored ones.
                let count = rng.index(2);
                PartitionUpdate {
                    tombstones: ranges(&mut rng, count, 3).tombstones,
                    ..of_rows(rows, time)
                }
            }
            _ => {
                model.purge(instance.env.clock.expiry_seconds());
                pass(2 * GRACE_S).await;
                model.check(&instance).await;
                continue;
            }
        };
        model.add(&update);
        // Other partitions that are due make the share of this one, and so its slices, small.
        let others = (1..20).map(|pk| (pk, of_partition(deletion(&instance, step, false))));
        flush_into(&instance, others.chain([(0, update)])).await;
        instance.storage.purge_tombstones().await.unwrap();
        model.check(&instance).await;
        chunks_max = chunks_max.max(stored(&instance).1);
        if step % 8 == 0 {
            model.check_repair(&instance, 1_000 + rng.index(20_000));
        }
    }
    chunks_max
}

#[test]
fn random_changes_leave_what_one_list_would_hold() {
    let seeds = test_seeds::asked("RANGE_CHUNK_SEEDS");
    for seed in seeds.unwrap_or(0..test_seeds::by_length(3, 30)) {
        let chunks = run(random_history(seed));
        assert!(chunks > 20, "seed {seed} has had only {chunks} chunks");
    }
}

/// Deletes every third row, from row 3 on.
async fn store_many(instance: &Instance, is_lasting: impl Fn(i32) -> bool) {
    let one = |at| range(at * 3, at * 3 + 1, deletion(instance, 10, is_lasting(at)));
    flush(instance, of_ranges((1..=MANY).map(one))).await;
}

#[test]
fn a_flush_and_a_repair_read_and_write_what_they_touch() {
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        let instance = boot(&mut world).await;
        store_many(&instance, |_| true).await;
        pass(10).await;
        // No block is in the cache after this.
        world.cut_power(Some(instance));
        let instance = boot(&mut world).await;
        instance.storage.pause_compactions(true);
        let reads = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&reads);
        world.disk.observe(move |operation| {
            counter.fetch_add(u64::from(operation == Operation::Read), Ordering::Relaxed);
        });
        let written = || instance.storage.counters().bytes_written.get();
        let one = |at| of_ranges([range(at, at + 1, deletion(&instance, 20, true))]);
        let with_rows = PartitionUpdate {
            tombstones: one(2 * MANY + 2).tombstones,
            ..of_rows([MANY / 2, MANY / 2 * 3], 30)
        };
        let mut costs = Vec::new();
        for update in [one(0), one(MANY), one(4 * MANY), with_rows] {
            let before = written();
            flush(&instance, update).await;
            let bytes = written() - before;
            assert!(bytes < 3 * CHUNK_BYTES as u64, "{bytes} bytes were written");
            costs.push(reads.swap(0, Ordering::Relaxed));
        }
        let position = bound(MANY / 4, BoundKind::StartInclusive);
        for key in [prefix().chunk(&position), prefix().row_position(&position)] {
            let from = ExportCursor {
                key: key[node_layout::key::FRONT..].to_vec(),
                ..ExportCursor::before(token(0))
            };
            assert!(repair_chunk(&instance, from, 1_000).hashes(None).len() > 0);
            costs.push(reads.swap(0, Ordering::Relaxed));
        }
        assert_eq!(stored(&instance).0.len(), MANY as usize + 4);
        let all = reads.load(Ordering::Relaxed);
        assert!(costs.iter().all(|cost| cost * 8 < all), "{costs:?}, {all}");
    });
}

#[test]
fn ranges_that_come_one_by_one_fill_their_chunks() {
    const RANGES: i32 = 600;
    for (step, chunks_max) in [(3, 5), (-3, 9)] {
        run(async {
            let mut world = World::new(1);
            let instance = boot(&mut world).await;
            let deletion = deletion(&instance, 10, true);
            for at in (0..RANGES).map(|at| at * step) {
                flush(&instance, of_ranges([range(at, at + 1, deletion)])).await;
            }
            let (ranges, chunks) = stored(&instance);
            assert_eq!(ranges.len(), RANGES as usize);
            assert!(chunks <= chunks_max, "{chunks} chunks");
        });
    }
}

#[test]
fn tombstone_gc_rewrites_the_chunks_of_what_it_purges_and_then_pauses() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        store_many(&instance, |at| at % (MANY / 4) != 1).await;
        // Only tombstone GC finds these under their ranges.
        flush(&instance, of_rows([3, 6, 3 * (MANY / 2 + 1)], 5)).await;
        let counters = instance.storage.counters();
        let before = counters.bytes_written.get();
        pass(GRACE_S + 70).await;
        let bytes = counters.bytes_written.get() - before;
        assert!(
            bytes < 12 * CHUNK_BYTES as u64,
            "{bytes} bytes were written"
        );
        assert_eq!(stored(&instance).0.len(), MANY as usize - 4);
        assert!(instance.partition(0).await.unwrap().0.is_empty());

        let overdue = Deletion {
            deleted_at: instance.env.clock.expiry_seconds().before(2 * GRACE_S),
            timestamp: WriteTime(10),
        };
        flush(&instance, of_ranges([range(0, 1, overdue)])).await;
        let looked_at = counters.tombstone_gc_rows.get();
        pass(70).await;
        assert!(counters.tombstone_gc_rows.get() - looked_at < 10);
        pass(200).await;
        assert_eq!(counters.tombstones_purged.get(), 5);
    });
}

#[test]
fn what_comes_in_behind_a_walk_stays_deleted_and_is_purged_later() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        store_many(&instance, |_| false).await;
        flush(&instance, of_partition(deletion(&instance, 8, false))).await;
        let counters = instance.storage.counters();
        pass(GRACE_S - 1).await;
        let first_slice = async {
            while counters.tombstones_purged.get() == 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(200), first_slice).await;
        waited.unwrap();
        flush(&instance, of_rows([1], 5)).await;
        assert!(counters.tombstones_purged.get() < MANY as u64, "too late");
        pass(GRACE_S).await;
        assert_eq!(counters.tombstones_purged.get(), MANY as u64 + 1);
        assert!(instance.partition(0).await.unwrap().0.is_empty());
    });
}

#[test]
fn the_deletion_of_a_partition_leaves_most_of_many_ranges_to_tombstone_gc() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        store_many(&instance, |_| true).await;
        flush(&instance, of_partition(deletion(&instance, 20, true))).await;
        assert!(stored(&instance).0.len() > MANY as usize / 2);
        pass(10).await;
        assert_eq!(stored(&instance).1, 0);
    });
}

/// Writes entries as a lost block can leave them.
fn put_chunks(instance: &Instance, chunks: impl IntoIterator<Item = (Vec<u8>, Vec<u8>)>) {
    let mut ingest = instance.storage.engine().ingest().unwrap();
    for (start, value) in chunks {
        ingest.put(&prefix().chunk(&start), &value).unwrap();
    }
    ingest.finish().unwrap();
}

#[test]
fn chunks_that_overlap_or_make_no_sense_do_not_stay() {
    run(async {
        let mut world = World::new(1);
        let instance = boot(&mut world).await;
        let lasting = deletion(&instance, 10, true);
        let every_third = |from: i32| (0..500).map(move |at| from + at * 3);
        let ranges = |from| of_ranges(every_third(from).map(|at| range(at, at + 1, lasting)));
        flush(&instance, ranges(0)).await;
        flush(
            &instance,
            of_ranges([range(-9, -8, deletion(&instance, 10, false))]),
        )
        .await;
        put_chunks(&instance, ranges(100).tombstones.to_chunks(CHUNK_BYTES));
        pass(2 * GRACE_S).await;
        let mut both = ranges(0).tombstones;
        both.merge(ranges(100).tombstones);
        assert!(stored(&instance).0 == both);

        let start = bound(702, BoundKind::EndInclusive).to_vec();
        put_chunks(&instance, [(start, b"no chunk".to_vec())]);
        flush(&instance, of_partition(deletion(&instance, 5, true))).await;
        assert_eq!(instance.storage.counters().damaged.get(), 1);
        assert!(stored(&instance).0 == both);
    });
}

also_on_sstable!(random_changes_leave_what_one_list_would_hold);
