//! A simulated node with storage, and the table that the tests use.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use backend::Factory;
use backend_memory::{EngineKind, MemoryDisk};
use cql_mutation::{
    CellRef, ClusteringKey, Deletion, Liveness, Mutation, Order, PageLimit, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, RangeTombstone, ReadCommand, ReadResult, RowBuilder,
    RowRef,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{
    BoundKind, ComponentOrder, CqlType, PartitionKey, Partitioner, Seconds, ShardId, Space, Token,
    WriteTime, bound_bytes, encode_clustering, encode_clustering_prefix,
};
use node_env::files::Crash;
use node_env::spawn::SimSpawnOptions;
use node_env::{
    Env, FailStop, InjectedBugs, Keyring, ProcessMemory, Rng, SeededRng, ShardScope, SimMachine,
    TaskGroup,
};
use node_storage::{
    LiveRows, LogOptions, LogPosition, Owner, PART_BYTES, ReadOutput, ReplayReport, ShardStore,
    SpaceOptions, SpaceRange, Storage, StorageError, StorageOptions, SyncMode, WriteBatch,
};

use crate::model::{Batch, Col, Seen, Write};

/// The space of the table.
pub(crate) const SPACE: Space = Space(1025);

/// A machine that lives through several runs of a node.
pub(crate) struct World {
    pub(crate) machine: SimMachine,
    pub(crate) engine: EngineKind,
    pub(crate) disk: MemoryDisk,
    pub(crate) rng: SeededRng,
    pub(crate) bugs: InjectedBugs,
    pub(crate) process_memory: Option<Arc<dyn ProcessMemory>>,
    /// It needs the engine `sstable`.
    pub(crate) keyring: Option<Arc<Keyring>>,
    pub(crate) sync: SyncMode,
    pub(crate) gc_grace_s: u32,
    pub(crate) memtable_bytes: u64,
    pub(crate) segment_bytes: u64,
    /// How long the parts of large rows are; with a few bytes most rows are large.
    pub(crate) part_bytes: usize,
    pub(crate) table: Arc<Table>,
}

/// One run of the node.
pub(crate) struct Instance {
    pub(crate) env: Env,
    pub(crate) storage: Storage,
    pub(crate) local: ShardStore,
    pub(crate) shards: Vec<ShardStore>,
    pub(crate) report: ReplayReport,
    pub(crate) table: Arc<Table>,
    _tasks: TaskGroup,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        Self::on(crate::engines::of_this_test(), seed)
    }

    /// A world on one engine, whichever the test would get.
    pub(crate) fn on(engine: EngineKind, seed: u64) -> Self {
        let background = Duration::from_micros(20)..Duration::from_micros(900);
        Self {
            engine,
            ..Self::with_compactions_in(seed, background)
        }
    }

    pub(crate) fn factory(&self) -> Box<dyn Factory> {
        self.engine.factory(&self.disk)
    }

    /// A world in which each turn of the compactor waits for so long.
    pub(crate) fn with_compactions_in(seed: u64, background: Range<Duration>) -> Self {
        let spawn = SimSpawnOptions {
            foreground: Duration::from_micros(20)..Duration::from_micros(500),
            background,
            ..SimSpawnOptions::default()
        };
        let machine = SimMachine::new(seed, spawn);
        Self {
            disk: MemoryDisk::on(machine.files.disk()),
            machine,
            engine: crate::engines::of_this_test(),
            rng: SeededRng::new(seed).fork("test"),
            bugs: InjectedBugs::NONE,
            process_memory: None,
            keyring: None,
            sync: SyncMode::Batch,
            gc_grace_s: 864_000,
            memtable_bytes: 64 << 10,
            segment_bytes: 16 << 10,
            part_bytes: PART_BYTES,
            table: table(),
        }
    }

    pub(crate) fn options(&self, shards: u32) -> StorageOptions {
        StorageOptions {
            memtable_bytes: self.memtable_bytes,
            part_bytes: self.part_bytes,
            log: LogOptions {
                segment_bytes: self.segment_bytes,
                first_segment_bytes: self.segment_bytes / 2,
                spares: 2,
                sync: self.sync,
            },
            local_segment_bytes: 16 << 10,
            ..StorageOptions::new("/node", shards)
        }
    }

    pub(crate) async fn boot(&mut self, shards: u32) -> Result<Instance, StorageError> {
        let options = self.options(shards);
        self.boot_with(options).await
    }

    pub(crate) async fn boot_with(
        &mut self,
        options: StorageOptions,
    ) -> Result<Instance, StorageError> {
        let factory = self.factory();
        self.boot_on(options, &*factory).await
    }

    pub(crate) async fn boot_on(
        &mut self,
        options: StorageOptions,
        factory: &dyn Factory,
    ) -> Result<Instance, StorageError> {
        let shards = options.shards;
        let mut env = self.machine.boot();
        env.bugs = self.bugs;
        env.keyring.clone_from(&self.keyring);
        env.process_memory.clone_from(&self.process_memory);
        let storage = Storage::open(&env, options, factory)?;
        storage.set_indexes([(SPACE, Arc::clone(&self.table))]);
        storage.set_space_options([(SPACE, SpaceOptions::with_grace(self.gc_grace_s))]);
        let tasks = TaskGroup::new("storage");
        let (local, _) = storage.open_local().await?;
        tasks.spawn("local", local.run()).unwrap();
        let table = self.table.id;
        let owner = move |space, of, token| {
            if space == SPACE && of != table {
                Owner::Foreign
            } else {
                Owner::Shard(ShardId(shard_of(token, shards)))
            }
        };
        let (replayed, report) = storage.replay(owner).await?;
        let mut stores = Vec::new();
        for (number, replayed) in (0..).zip(replayed) {
            let store = storage.open_shard(ShardId(number), replayed);
            tasks.spawn(format!("shard {number}"), store.run()).unwrap();
            // Many tests write without asking for room first; where the disk is down already, there is none.
            drop(store.admit(1).await);
            stores.push(store);
        }
        Ok(Instance {
            env,
            storage,
            local,
            shards: stores,
            report,
            table: Arc::clone(&self.table),
            _tasks: tasks,
        })
    }

    /// The power goes: the node's tasks stop where they are.
    pub(crate) fn cut_power(&mut self, instance: Option<Instance>) {
        drop(instance);
        let seed = self.rng.next_u64();
        self.machine.crash(Crash::Power { seed });
    }
}

impl Instance {
    pub(crate) fn owner(&self, pk: i32) -> usize {
        shard_of(token(pk), self.shards.len() as u32) as usize
    }

    /// The token ranges of a shard.
    pub(crate) fn owned_ranges(&self, shard: usize) -> Vec<SpaceRange> {
        let shards = self.shards.len() as u32;
        let first = |shard: u64| ((u128::from(shard) << 64).div_ceil(u128::from(shards))) as u64;
        let last = if shard as u32 + 1 == shards {
            u64::MAX
        } else {
            first(shard as u64 + 1) - 1
        };
        let (first, last) = (
            Token::from_unsigned(first(shard as u64)),
            Token::from_unsigned(last),
        );
        vec![SpaceRange {
            space: SPACE,
            first,
            last,
        }]
    }

    pub(crate) async fn read(
        &self,
        shard: usize,
        command: &ReadCommand,
    ) -> Result<ReadOutput, StorageError> {
        let ranges = self.owned_ranges(shard);
        as_shard(self.shards[shard].read(&self.table, command, &ranges, LiveRows)).await
    }

    /// A whole partition.
    pub(crate) async fn partition(&self, pk: i32) -> Result<(Seen, ReadOutput), StorageError> {
        let command = ReadCommand::all_of(&self.table, Partitions::Keys(vec![key(pk)]), Seconds(0));
        let output = self.read(self.owner(pk), &command).await?;
        let mut all = seen(&output.result);
        Ok((all.remove(&pk).unwrap_or_default(), output))
    }

    /// A whole partition, page by page, and the last position that it depends on.
    pub(crate) async fn partition_in_pages(
        &self,
        pk: i32,
        order: Order,
        page: PageLimit,
    ) -> Result<(Seen, LogPosition), StorageError> {
        let all = ReadCommand::all_of(&self.table, Partitions::Keys(vec![key(pk)]), Seconds(0));
        let mut command = ReadCommand { order, page, ..all };
        let (mut whole, mut depends_on) = (Seen::default(), LogPosition::NONE);
        loop {
            let output = self.read(self.owner(pk), &command).await?;
            depends_on = depends_on.max(output.depends_on);
            let mut found = seen(&output.result).remove(&pk).unwrap_or_default();
            whole.fixed = found.fixed.or(whole.fixed);
            let count = whole.rows.len() + found.rows.len();
            whole.rows.append(&mut found.rows);
            assert_eq!(whole.rows.len(), count, "a row came with two pages");
            match output.result.more {
                None => return Ok((whole, depends_on)),
                more => command.resume = more,
            }
        }
    }

    /// All shards, one after the other: the whole table in token order.
    pub(crate) async fn scan(&self) -> Result<BTreeMap<i32, Seen>, StorageError> {
        use std::ops::Bound::Unbounded;
        let mut all = BTreeMap::new();
        for shard in 0..self.shards.len() {
            let range = Partitions::Range {
                start: Unbounded,
                end: Unbounded,
            };
            let command = ReadCommand::all_of(&self.table, range, Seconds(0));
            let output = self.read(shard, &command).await?;
            assert_eq!(output.result.more, None);
            all.extend(seen(&output.result));
        }
        Ok(all)
    }
}

/// Fails the test if `work` reads a blocking snapshot itself.
pub(crate) fn as_shard<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let fail_stop = FailStop::default();
    let work = ShardScope::new(&fail_stop).run(Box::pin(work));
    async move {
        let output = work.await;
        assert_eq!(fail_stop.reason(), None);
        output
    }
}

pub(crate) fn shard_of(token: Token, shards: u32) -> u32 {
    token.shard(shards, 0)
}

pub(crate) fn table() -> Arc<Table> {
    let table = Table::builder("ks", "t")
        .partition_key("pk", CqlType::Int)
        .clustering("ck", CqlType::Int, ComponentOrder::Asc)
        .static_column("s", CqlType::Text)
        .regular("v", CqlType::Text)
        .regular("w", CqlType::Text)
        .build()
        .unwrap();
    Arc::new(table)
}

const S: ColumnNumber = ColumnNumber(0);

pub(crate) fn number(col: Col) -> ColumnNumber {
    match col {
        Col::V => ColumnNumber(1),
        Col::W => ColumnNumber(2),
    }
}

pub(crate) fn key(pk: i32) -> PartitionKey {
    PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap()
}

pub(crate) fn token(pk: i32) -> Token {
    Partitioner::Murmur3.token(key(pk).as_bytes())
}

pub(crate) fn clustering(ck: i32) -> Vec<u8> {
    let mut out = Vec::new();
    encode_clustering(
        &[(CqlType::Int, ComponentOrder::Asc)],
        &[&ck.to_be_bytes()],
        &mut out,
    )
    .unwrap();
    out
}

/// The position before or after a clustering key.
pub(crate) fn bound(ck: i32, kind: BoundKind) -> ClusteringKey {
    let mut prefix = Vec::new();
    encode_clustering_prefix(
        &[(CqlType::Int, ComponentOrder::Asc)],
        &[&ck.to_be_bytes()],
        &mut prefix,
    )
    .unwrap();
    bound_bytes(&prefix, kind).into()
}

/// A batch of the model as the storage takes it.
pub(crate) fn write_batch(table: &Table, batch: &Batch, deleted_at: i64) -> WriteBatch {
    let time = batch.time;
    let deletion = Deletion {
        timestamp: WriteTime(time),
        deleted_at: Seconds(deleted_at),
    };
    let mut mutations: Vec<(Space, Mutation)> = Vec::new();
    for (pk, write) in &batch.writes {
        let update = update(write, time, deletion);
        mutations.push((SPACE, Mutation::new(table, key(*pk), update)));
    }
    WriteBatch {
        mutations,
        assigned: Some(WriteTime(time)),
    }
}

fn update(write: &Write, time: i64, deletion: Deletion) -> PartitionUpdate {
    let mut update = PartitionUpdateBuilder::new();
    let mut row = RowBuilder::new();
    match write {
        Write::Insert { ck, cells } | Write::Update { ck, cells } => {
            if matches!(write, Write::Insert { .. }) {
                row.liveness(Liveness::non_expiring(WriteTime(time)));
            }
            for (col, value) in cells {
                match value {
                    Some(text) => row.cell(
                        number(*col),
                        CellRef::live(WriteTime(time), text.as_bytes()),
                    ),
                    None => row.tombstone(number(*col), WriteTime(time), deletion.deleted_at),
                };
            }
            update.row(ClusteringKey::new(&clustering(*ck)), row.take());
        }
        Write::Static { value } => {
            match value {
                Some(text) => row.set(S, WriteTime(time), text.as_bytes()),
                None => row.tombstone(S, WriteTime(time), deletion.deleted_at),
            };
            update.static_row(row.take());
        }
        Write::DeleteRow { ck } => {
            row.delete_row(deletion);
            update.row(ClusteringKey::new(&clustering(*ck)), row.take());
        }
        Write::DeleteRange { from, to } => {
            update.delete_range(RangeTombstone {
                start: bound(*from, BoundKind::StartInclusive),
                end: bound(*to, BoundKind::EndInclusive),
                deletion,
            });
        }
        Write::DeletePartition => {
            update.delete_partition(deletion);
        }
    }
    update.finish()
}

/// A response as the model speaks.
pub(crate) fn seen(result: &ReadResult) -> BTreeMap<i32, Seen> {
    let text = |row: RowRef<'_>, number| {
        let (_, column) = row.cells().find(|(found, _)| *found == number)?;
        match column {
            cql_mutation::ColumnRef::Simple(cell) => {
                let value = cell.live_value(Seconds(0))?;
                Some(String::from_utf8(value.to_vec()).unwrap())
            }
            cql_mutation::ColumnRef::Complex(_) => None,
        }
    };
    let mut all: BTreeMap<i32, Seen> = BTreeMap::new();
    for row in result.iter() {
        let pk = i32::from_be_bytes(row.partition.key.try_into().unwrap());
        let partition = all.entry(pk).or_default();
        partition.fixed = row.partition.static_row.and_then(|row| text(row, S));
        if let (Some(ck), Some(row)) = (row.clustering, row.row) {
            let types = [(CqlType::Int, ComponentOrder::Asc)];
            let ck = cql_types::decode_clustering(&types, ck).unwrap().remove(0);
            let ck = i32::from_be_bytes(ck.try_into().unwrap());
            let cells = (text(row, number(Col::V)), text(row, number(Col::W)));
            assert_eq!(partition.rows.insert(ck, cells), None, "a row came twice");
        }
    }
    all.retain(|_, seen| !seen.is_empty());
    all
}
