//! The purge rule on the `sstable` engine, against a model that never purges.
//!
//! Writes come with old timestamps, as hints and repairs bring them: under any tombstone whose grace has not passed yet. Single
//! compaction steps run between the flushes, so most of them see only a part of a row.

mod history;

use std::sync::Arc;
use std::time::Duration;

use backend::{CompactionGoal, Progress};
use backend_memory::EngineKind;
use cql_mutation::{
    CellRef, ClusteringKey, ColumnRef, Deletion, Liveness, Mutation, PartitionUpdateBuilder,
    Partitions, ReadCommand, ReadResult, RowBuilder,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{ComponentOrder, CqlType, Seconds, Token, WriteTime};
use node_env::simulation::run;
use node_env::{InjectedBug, InjectedBugs, Rng as _, SeededRng};
use node_storage::WriteBatch;
use rstest::rstest;
use test_seeds::by_length;

use self::history::{Cells, History, MARKER, Write};
use crate::expiry::pass;
use crate::row_cache::row_command;
use crate::world::{Instance, SPACE, World, clustering, key};

const PARTITIONS: u64 = 12;
const ROWS: u64 = 4;
const GRACE_S: u32 = 100;
const SHARDS: u32 = 2;
const STEPS: usize = 100;
/// The number of the collection; the two before it are simple columns.
const MAP: u16 = 2;

fn table() -> Arc<Table> {
    let set = CqlType::Set {
        element: Arc::new(CqlType::Int),
        frozen: false,
    };
    let table = Table::builder("ks", "t")
        .partition_key("pk", CqlType::Int)
        .clustering("ck", CqlType::Int, ComponentOrder::Asc)
        .regular("v", CqlType::Blob)
        .regular("w", CqlType::Blob)
        .regular("x", set);
    Arc::new(table.build().unwrap())
}

/// What has happened in some runs, so that a test can tell that it has tested something.
#[derive(Clone, Copy, Debug, Default)]
struct Coverage {
    operands: u64,
    rows_read_by_flushes: u64,
    purged_rows: u64,
    expired_sstables: u64,
    splits: u64,
    restarts: u64,
}

struct Trial<'a> {
    world: World,
    instance: Instance,
    rng: SeededRng,
    history: History,
    /// Whether rows may outgrow a whole row, and partitions be deleted.
    has_puts: bool,
    coverage: &'a mut Coverage,
}

/// What the writes of a batch are like.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mix {
    Any,
    /// They make an SSTable that expires whole.
    OnlyGarbage,
    /// All have old timestamps.
    Late,
}

async fn boot(world: &mut World) -> Instance {
    let instance = world.boot(SHARDS).await.unwrap();
    let ends = [Token(-1), Token::MAX];
    instance.storage.set_tablets([(SPACE, Arc::from(ends))]);
    instance.storage.pause_compactions(true);
    instance
}

impl Trial<'_> {
    fn now(&self) -> Seconds {
        self.instance.env.clock.expiry_seconds()
    }

    fn timestamp(&mut self, path: &[i32], mix: Mix) -> i64 {
        let now = self.instance.env.clock.write_time().0;
        let purgeable_before = self.now().before(GRACE_S).after(5);
        let floor = self.history.latest_garbage(path, purgeable_before.0);
        let earliest = floor.map_or(0, |time| time + 2).max(now - 400_000_000);
        let span = (now - earliest).max(1);
        let wanted = if mix == Mix::Late || self.rng.below(3) == 0 {
            earliest + self.rng.below(span.cast_unsigned()).cast_signed()
        } else {
            earliest + span
        };
        self.history.unused_timestamp(wanted)
    }

    fn value(&mut self) -> Vec<u8> {
        let words = if self.has_puts && self.rng.below(12) == 0 {
            300
        } else {
            16
        };
        Vec::from_iter((0..words).flat_map(|_| self.rng.next_u64().to_le_bytes()))
    }

    fn mutation(&mut self, mix: Mix) -> (i32, Mutation) {
        let (pk, ck) = (
            self.rng.below(PARTITIONS) as i32,
            self.rng.below(ROWS) as i32,
        );
        let is_partition = self.has_puts && mix == Mix::Any && self.rng.below(30) == 0;
        let path = if is_partition { vec![pk] } else { vec![pk, ck] };
        let (timestamp, now) = (self.timestamp(&path, mix), self.now());
        let ttl = if mix == Mix::OnlyGarbage || self.rng.below(4) == 0 {
            20
        } else {
            0
        };
        let mut writes = Vec::new();
        let mut note = |rest: &[i32], timestamp, value: Option<&[u8]>| {
            writes.push(Write {
                path: [&path, rest].concat(),
                timestamp,
                second: now.0,
                value: value.map(<[u8]>::to_vec),
                ttl,
            });
            Deletion {
                timestamp: WriteTime(timestamp),
                deleted_at: now,
            }
        };
        let (mut update, mut row) = (PartitionUpdateBuilder::new(), RowBuilder::new());
        let (time, expires_at) = (WriteTime(timestamp), now.after(ttl));
        if is_partition {
            update.delete_partition(note(&[], timestamp, None));
        } else if self.rng.below(5) == 0 {
            row.delete_row(note(&[], timestamp, None));
        } else {
            if self.rng.below(2) == 0 {
                note(&[MARKER], timestamp, Some(&[]));
                row.liveness(Liveness::expiring(time, ttl, expires_at));
            }
            let columns = 1 + self.rng.below(7);
            for column in (0..=MAP).filter(|column| columns & 1 << column != 0) {
                let value = (self.rng.below(4) > 0).then(|| self.value());
                let cell = value
                    .as_ref()
                    .map_or(CellRef::tombstone(time, now), |value| {
                        CellRef::expiring(time, ttl, expires_at, value)
                    });
                let number = ColumnNumber(column);
                if column != MAP {
                    note(&[column.into()], timestamp, value.as_deref());
                    row.cell(number, cell);
                    continue;
                }
                if self.rng.below(4) == 0 {
                    row.collection_deletion(number, note(&[MAP.into()], timestamp - 1, None));
                }
                let element = self.rng.below(3) as u8;
                note(&[MAP.into(), element.into()], timestamp, value.as_deref());
                row.element(number, &[element], cell);
            }
        }
        if !is_partition {
            update.row(ClusteringKey::new(&clustering(ck)), row.take());
        }
        writes.into_iter().for_each(|write| self.history.add(write));
        (
            pk,
            Mutation::new(&self.instance.table, key(pk), update.finish()),
        )
    }

    async fn write(&mut self, count: u64) {
        for _ in 0..count {
            let (pk, mutation) = self.mutation(Mix::Any);
            let store = &self.instance.shards[self.instance.owner(pk)];
            let batch = WriteBatch {
                mutations: vec![(SPACE, mutation)],
                assigned: None,
            };
            store.admit(batch.encoded_len()).await.unwrap();
            store.durable(store.apply(batch).unwrap()).await.unwrap();
        }
    }

    async fn import(&mut self, count: u64, mix: Mix) {
        let mutations = Vec::from_iter((0..count).map(|_| (SPACE, self.mutation(mix).1)));
        self.instance.storage.import(mutations).await.unwrap();
    }

    async fn flush(&self) {
        for shard in &self.instance.shards {
            shard.flush().await.unwrap();
        }
    }

    fn compact(&mut self, steps: u64) {
        let storage = &self.instance.storage;
        let (engine, purged) = (
            storage.engine(),
            &storage.counters().rows_purged_by_compaction,
        );
        let groups = || engine.backlog_above(0).unwrap().len();
        for _ in 0..steps {
            let (entries, purged_rows, groups_before) =
                (engine.stats().entries, purged.get(), groups());
            let Progress::Worked { written_bytes, .. } =
                engine.compact(CompactionGoal::Due).unwrap()
            else {
                return;
            };
            let is_unread = written_bytes == 0 && purged.get() == purged_rows;
            self.coverage.expired_sstables +=
                u64::from(is_unread && engine.stats().entries < entries);
            self.coverage.splits += u64::from(groups() > groups_before);
        }
    }

    fn count(&mut self) {
        let counters = self.instance.storage.counters();
        self.coverage.operands += counters.operands.get();
        self.coverage.rows_read_by_flushes += counters.rows_merged.get() - counters.operands.get();
        self.coverage.purged_rows += counters.rows_purged_by_compaction.get();
    }

    async fn restart(mut self) -> Self {
        self.count();
        self.coverage.restarts += 1;
        self.world.cut_power(Some(self.instance));
        self.instance = boot(&mut self.world).await;
        self
    }

    /// Compares whole partitions, and reads of single rows, which stop at the first run that has all of them.
    async fn check(&mut self) -> Result<(), String> {
        let (instance, now) = (&self.instance, self.now());
        let (expected, mut found) = (self.history.live(now.0), Cells::new());
        for pk in 0..PARTITIONS as i32 {
            let command =
                ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key(pk)]), now);
            let output = instance.read(instance.owner(pk), &command).await;
            add_cells(
                &output.map_err(|error| error.to_string())?.result,
                now,
                &mut found,
            );
        }
        compare(&expected, &found, &[])?;
        for _ in 0..4 {
            let (pk, ck) = (
                self.rng.below(PARTITIONS) as i32,
                self.rng.below(ROWS) as i32,
            );
            let command = ReadCommand {
                now,
                ..row_command(&instance.table, pk, &clustering(ck))
            };
            let (output, mut found) = (
                instance.read(instance.owner(pk), &command).await,
                Cells::new(),
            );
            add_cells(
                &output.map_err(|error| error.to_string())?.result,
                now,
                &mut found,
            );
            compare(&expected, &found, &[pk, ck])?;
        }
        Ok(())
    }
}

fn compare(expected: &Cells, found: &Cells, within: &[i32]) -> Result<(), String> {
    let mut paths = expected
        .keys()
        .filter(|path| path.starts_with(within))
        .chain(found.keys());
    match paths.find(|path| expected.get(*path) != found.get(*path)) {
        None => Ok(()),
        Some(path) if expected.contains_key(path) => Err(format!("{path:?} is lost or wrong")),
        Some(path) => Err(format!("{path:?} has come back")),
    }
}

fn add_cells(result: &ReadResult, now: Seconds, cells: &mut Cells) {
    for found in result.iter() {
        let (Some(ck), Some(row)) = (found.clustering, found.row) else {
            continue;
        };
        let pk = i32::from_be_bytes(found.partition.key.try_into().unwrap());
        let ck = (0..ROWS as i32).find(|one| clustering(*one) == ck).unwrap();
        cells.insert(vec![pk, ck], Vec::new());
        let mut add = |rest: &[i32], cell: CellRef<'_>| {
            let value = cell.live_value(now).map(<[u8]>::to_vec);
            cells.extend(value.map(|value| ([&[pk, ck], rest].concat(), value)));
        };
        for (ColumnNumber(number), column) in row.cells() {
            match column {
                ColumnRef::Simple(cell) => add(&[number.into()], cell),
                ColumnRef::Complex(map) => {
                    map.elements()
                        .for_each(|(path, cell)| add(&[number.into(), path[0].into()], cell));
                }
            }
        }
    }
}

async fn trial(seed: u64, bugs: InjectedBugs, coverage: &mut Coverage) -> Result<(), String> {
    let mut world = World::on(EngineKind::Sstable, seed);
    (world.table, world.bugs, world.gc_grace_s) = (table(), bugs, GRACE_S);
    (world.memtable_bytes, world.segment_bytes) = (4 << 20, 64 << 10);
    let has_puts = seed % 2 == 1;
    if has_puts {
        // The values of 2,400 bytes make a large row when two of them meet.
        world.part_bytes = 1 << 10;
    }
    let mut trial = Trial {
        instance: boot(&mut world).await,
        rng: world.rng.fork("writes"),
        world,
        history: History::default(),
        has_puts,
        coverage,
    };
    for step in 0..STEPS {
        let count = 1 + trial.rng.below(12);
        match trial.rng.below(32) {
            0..4 => trial.write(count).await,
            4..10 => trial.import(count * 2, Mix::Any).await,
            10..12 => trial.import(count / 3 + 1, Mix::OnlyGarbage).await,
            12..16 => trial.flush().await,
            16..21 => pass(trial.rng.below(2 * u64::from(GRACE_S)) as u32).await,
            21 => trial.instance.storage.purge_tombstones().await.unwrap(),
            22 if count < 5 => trial = trial.restart().await,
            23 | 24 => {
                // The rest of this merge runs beneath a flush of writes that its tombstones shadow.
                trial.import(24, Mix::OnlyGarbage).await;
                trial.instance.storage.engine().schedule_rewrite();
                trial.compact(1);
                trial.import(24, Mix::Late).await;
                pass(2 * GRACE_S).await;
                trial.compact(3);
            }
            _ => {
                trial.compact(count / 4 + 1);
                trial
                    .check()
                    .await
                    .map_err(|why| format!("seed {seed}, step {step}: {why}"))?;
            }
        }
    }
    trial.flush().await;
    pass(3 * GRACE_S).await;
    trial.instance.storage.compact().await.unwrap();
    trial.count();
    trial
        .check()
        .await
        .map_err(|why| format!("seed {seed}, at the end: {why}"))
}

/// A flush that fails for ever would keep the simulation running.
fn run_trial(seed: u64, bugs: InjectedBugs, coverage: &mut Coverage) -> Result<(), String> {
    let limit = Duration::from_secs(STEPS as u64 * u64::from(GRACE_S));
    let outcome = run(async { tokio::time::timeout(limit, trial(seed, bugs, coverage)).await });
    outcome.unwrap_or_else(|_| Err(format!("seed {seed} is stuck")))
}

#[test]
fn nothing_comes_back_and_nothing_is_lost() {
    let mut coverage = Coverage::default();
    let is_covered = test_seeds::cover_or_asked("PURGE_MODEL_SEEDS", 0..8, |seed| {
        let before = coverage;
        run_trial(seed, InjectedBugs::NONE, &mut coverage).unwrap();
        let has_read = coverage.rows_read_by_flushes > before.rows_read_by_flushes;
        assert_eq!(has_read, seed % 2 == 1, "seed {seed}");
        let Coverage {
            operands,
            purged_rows,
            expired_sstables,
            splits,
            restarts,
            ..
        } = coverage;
        // Only the flushes of odd seeds read rows.
        seed > 0
            && operands > by_length(200, 1_000)
            && purged_rows > by_length(60, 300)
            && expired_sstables > 0
            && splits > 0
            && restarts > 0
    });
    assert!(is_covered, "{coverage:?}");
}

#[rstest]
#[case::older(node_storage::bugs::PurgeWithoutOlderSstables)]
#[case::newer(node_storage::bugs::PurgeWithoutNewerSstables)]
#[case::expiry(node_storage::bugs::ExpireWithoutOverlaps)]
#[case::large_row(node_storage::bugs::OperandOnLargeRow)]
fn the_model_finds(#[case] bug: InjectedBug) {
    let failure = |seed| run_trial(seed, InjectedBugs::only(bug), &mut Coverage::default()).err();
    let (_, why) = test_seeds::search(&format!("purge_model {bug:?}"), failure);
    assert!(!why.ends_with("is stuck"), "{why}");
}
