//! A vector index finds the rows that a scan ranks first, whatever happens to its table.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use backend_memory::{EngineKind, Fault, Operation};
use cql_mutation::{
    CellRef, Deletion, Mutation, Nearest, Neighbour, Operator, PartitionUpdateBuilder, Partitions,
    Predicate, Ranking, ReadCommand, RowBuilder, Statics,
};
use cql_schema::{Analysis, Index, IndexClass, IndexTarget, OptionMap, Table, VectorIndex};
use cql_types::{ComponentOrder, CqlType, Space, Token, WriteTime};
use cql_vector::{SearchWidth, Similarity};
use node_env::simulation::run;
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_storage::{PART_BYTES, SpaceRange, WriteBatch};
use rstest::rstest;

use crate::index_model::{alter, await_builds, postings};
use crate::indexed_table::{clustering, comparison, int, key, number, read_all};
use crate::injected_bugs::both;
use crate::world::{Instance, SPACE, World, as_shard, shard_of};

/// Scans all lists and trusts no code, so that every difference from a scan is a fault.
const EXHAUSTIVE: SearchWidth = SearchWidth(100_000);

const DIMENSION: u16 = 48;
const TOPICS: u64 = 40;

/// The kinds of entries of a vector index.
const POSTING: u8 = 0;
const MEMBER: u8 = 1;
const CENTROID: u8 = 2;
const HEADER: u8 = 3;

fn plain_table() -> Table {
    let vector = |dimensions| CqlType::Vector {
        element: Arc::new(CqlType::Float),
        dimensions,
    };
    Table::builder("ks", "t")
        .partition_key("a", CqlType::Int)
        .partition_key("b", CqlType::Int)
        .clustering("c", CqlType::Int, ComponentOrder::Desc)
        .clustering("d", CqlType::Int, ComponentOrder::Asc)
        .static_column("s", vector(3))
        .regular("pad", CqlType::Blob)
        .regular("tag", CqlType::Int)
        .regular("v", vector(DIMENSION))
        .build()
        .unwrap()
}

/// With new indexes on `v`, `s` and `tag`, in this order.
fn indexed(table: &Table, similarity: Similarity, width: SearchWidth) -> Arc<Table> {
    let mut table = table.clone();
    table.dependents.indexes.clear();
    let vector = |dimension| {
        IndexClass::Vector(VectorIndex {
            similarity,
            width,
            dimension,
        })
    };
    for (name, class) in [
        ("v", vector(DIMENSION)),
        ("s", vector(3)),
        ("tag", IndexClass::Sai),
    ] {
        table.dependents.indexes.push(Index {
            name: name.into(),
            number: table.dependents.next_index,
            column: table.column(name).unwrap().id(),
            unique: Vec::new(),
            target: IndexTarget::Whole,
            class,
            analysis: Analysis::default(),
            options: OptionMap::default(),
            table: None,
        });
        table.dependents.next_index += 1;
    }
    Arc::new(table)
}

/// The engine's key of an entry of the first index.
fn entry_key(kind: u8, rest: &[u8]) -> Vec<u8> {
    let prefix = [Space::POSTINGS.0, SPACE.0, 0]
        .map(u32::to_be_bytes)
        .concat();
    [&prefix[..], &[kind], rest].concat()
}

struct Run {
    world: World,
    instance: Instance,
    rng: SeededRng,
    similarity: Similarity,
    width: SearchWidth,
    shards: u32,
    time: i64,
}

impl Run {
    async fn new(
        mut world: World,
        similarity: Similarity,
        width: SearchWidth,
        shards: u32,
    ) -> Self {
        world.segment_bytes = 256 << 10;
        world.table = indexed(&plain_table(), similarity, width);
        let instance = world.boot(shards).await.unwrap();
        await_builds(&instance).await;
        let rng = world.rng.fork("vectors");
        Self {
            world,
            instance,
            rng,
            similarity,
            width,
            shards,
            time: 100,
        }
    }

    async fn with_defaults() -> Self {
        let mut world = World::new(1);
        world.memtable_bytes = 8 << 20;
        Self::new(world, Similarity::Cosine, SearchWidth::default(), 1).await
    }

    /// Near the centre of a topic.
    fn vector(&mut self, topic: u64, dimension: u16) -> Vec<u8> {
        let mut centre = SeededRng::new(topic).fork("topic");
        let draw = |rng: &mut SeededRng| rng.below(2_001) as f32 / 1_000.0 - 1.0;
        (0..dimension)
            .flat_map(|_| (draw(&mut centre) + 0.7 * draw(&mut self.rng)).to_be_bytes())
            .collect()
    }

    fn deletion(&mut self) -> Deletion {
        self.time += 1;
        Deletion {
            timestamp: WriteTime(self.time),
            deleted_at: self.instance.env.clock.expiry_seconds(),
        }
    }

    async fn apply(&self, partition: u64, update: &mut PartitionUpdateBuilder) {
        let mutation = Mutation::new(
            &self.instance.table,
            key(partition, 0),
            std::mem::take(update).finish(),
        );
        let store = &self.instance.shards[shard_of(mutation.token, self.shards) as usize];
        let batch = WriteBatch::of(SPACE, mutation);
        store.admit(batch.encoded_len()).await.unwrap();
        store.apply(batch).unwrap();
    }

    async fn put(&mut self, (partition, row): (u64, u64), tag: u64, vector: &[u8]) {
        let (table, time) = (Arc::clone(&self.instance.table), self.deletion().timestamp);
        let mut cells = RowBuilder::new();
        cells
            .set(number(&table, "tag"), time, &int(tag))
            .set(number(&table, "v"), time, vector);
        self.apply(
            partition,
            PartitionUpdateBuilder::new().row(clustering(&table, row, 0), cells.take()),
        )
        .await;
    }

    async fn write_at_random(&mut self) {
        let (table, at) = (Arc::clone(&self.instance.table), self.deletion());
        let (partition, topic) = (self.rng.below(400), self.rng.below(TOPICS));
        // One partition is too large to be scanned.
        let (partition, row) = if self.rng.one_in(3) {
            (0, self.rng.below(900))
        } else {
            (partition, self.rng.below(3))
        };
        let time = WriteTime(at.timestamp.0 - self.rng.below(300) as i64);
        let ttl = if self.rng.one_in(8) { 100 } else { 0 };
        let cell = |value| CellRef::expiring(time, ttl, at.deleted_at.after(ttl), value);
        let (mut update, mut cells, row) = (
            PartitionUpdateBuilder::new(),
            RowBuilder::new(),
            clustering(&table, row, 0),
        );
        let (long, short, tag) = (
            self.vector(topic, DIMENSION),
            self.vector(topic, 3),
            int(topic),
        );
        let (pad, nan) = (vec![0; self.rng.index(2_000)], vec![0xff; long.len()]);
        match self.rng.below(40) {
            0 if partition > 0 => update.delete_partition(at),
            1 => update.row(row, cells.delete_row(at).take()),
            2 => update.row(
                row,
                cells
                    .tombstone(number(&table, "v"), time, at.deleted_at)
                    .take(),
            ),
            3 => update.row(row, cells.cell(number(&table, "v"), cell(&nan)).take()),
            4..8 => update.row(row, cells.cell(number(&table, "pad"), cell(&pad)).take()),
            8..14 => update.static_row(cells.cell(number(&table, "s"), cell(&short)).take()),
            _ => update.row(
                row,
                cells
                    .cell(number(&table, "tag"), cell(&tag))
                    .cell(number(&table, "v"), cell(&long))
                    .take(),
            ),
        };
        self.apply(partition, &mut update).await;
    }

    async fn flush(&self) {
        for store in &self.instance.shards {
            drop(store.flush().await);
        }
    }

    fn search(&self, column: &str, vector: Vec<u8>, limit: u64) -> ReadCommand {
        let table = &self.instance.table;
        let mut command = read_all(table, self.instance.env.clock.expiry_seconds());
        command.row_limit = Some(limit);
        command.nearest = Some(Arc::new(Nearest {
            column: table.column(column).unwrap().id(),
            similarity: self.similarity,
            vector: vector.into(),
            ranges: vec![(Token::MIN, Token::MAX)],
        }));
        command
    }

    fn with_tag(&self, mut command: ReadCommand, operator: Operator, tag: u64) -> ReadCommand {
        command.filter = vec![comparison(
            &self.instance.table,
            "tag",
            Predicate::Compare(operator, int(tag)),
        )]
        .into();
        command.statics = Statics::Fetch;
        command
    }

    /// What the index finds on a shard, and what a scan does.
    async fn both(&self, shard: usize, command: &ReadCommand) -> [Vec<Neighbour>; 2] {
        let (store, ranges) = (
            &self.instance.shards[shard],
            self.instance.owned_ranges(shard),
        );
        let found = async |table| {
            let searched = as_shard(store.search(&table, command, &ranges)).await;
            let response = searched.unwrap().result;
            Ranking::of_responses([&response], usize::MAX)
                .rows()
                .to_vec()
        };
        [
            found(Arc::clone(&self.instance.table)).await,
            found(Arc::new(plain_table())).await,
        ]
    }

    async fn compare(&mut self) -> Result<(), String> {
        let (column, dimension) = if self.rng.one_in(4) {
            ("s", 3)
        } else {
            ("v", DIMENSION)
        };
        let (topic, limit) = (self.rng.below(TOPICS), [1, 10, 100][self.rng.index(3)]);
        let vector = self.vector(topic, dimension);
        let (mut command, mut shard) = (self.search(column, vector, limit), self.rng.index(2));
        if self.rng.one_in(2) {
            let tag = self.rng.below(TOPICS);
            command = match self.rng.below(3) {
                0 => self.with_tag(command, Operator::Eq, tag),
                _ => self.with_tag(command, Operator::Lt, tag + 1),
            };
        }
        if self.rng.one_in(4) {
            command.partitions = Partitions::Keys(vec![key(0, 0)]);
            shard = shard_of(self.instance.table.token(&key(0, 0)), self.shards) as usize;
        }
        let [found, expected] = self.both(shard, &command).await;
        let difference = (0..limit as usize).find(|at| found.get(*at) != expected.get(*at));
        difference.map_or(Ok(()), |at| {
            Err(format!(
                "row {at} by {column} is {:?}, not {:?}",
                found.get(at),
                expected.get(at)
            ))
        })
    }

    async fn step(mut self) -> Self {
        let storage = self.instance.storage.clone();
        match self.rng.below(16) {
            0..3 => self.flush().await,
            3 => {
                let fault = Fault::Crash {
                    seed: self.rng.next_u64(),
                };
                self.world
                    .disk
                    .inject(Operation::Install, self.rng.below(3), fault);
                drop(tokio::time::timeout(Duration::from_millis(200), self.flush()).await);
                self.world.cut_power(Some(self.instance));
                self.instance = self.world.boot(self.shards).await.unwrap();
            }
            4 => tokio::time::sleep(Duration::from_secs(70)).await,
            5 => storage.compact().await.unwrap(),
            6 => {
                let table = indexed(&self.instance.table, self.similarity, self.width);
                alter(&mut self.world, &mut self.instance, table);
            }
            7 => storage.rebuild_index(
                self.instance.table.id,
                self.instance.table.indexes()[0].number,
            ),
            _ => {
                for _ in 0..300 {
                    self.write_at_random().await;
                }
            }
        }
        self
    }

    async fn rest(&self) {
        self.flush().await;
        await_builds(&self.instance).await;
        tokio::time::sleep(Duration::from_secs(300)).await;
        self.instance.storage.purge_tombstones().await.unwrap();
        self.instance.storage.compact().await.unwrap();
    }

    /// The keys of one kind in the index on `v`, without the kind.
    fn entries(&self, kind: u8) -> Vec<Vec<u8>> {
        let all = postings(&self.instance, self.instance.table.indexes()[0].number);
        all.iter()
            .filter_map(|(key, _)| Some(key.strip_prefix(&[kind])?.to_vec()))
            .collect()
    }

    /// Checks that postings, members and centroids agree, and returns the vectors that they name.
    fn members(&self) -> BTreeSet<Vec<u8>> {
        let (members, lists) = (self.entries(MEMBER), self.entries(CENTROID));
        assert!(
            members
                .iter()
                .all(|key| lists.iter().any(|list| key.starts_with(list)))
        );
        let named = BTreeSet::from_iter(members.iter().map(|key| key[8..].to_vec()));
        assert_eq!(named.len(), members.len(), "a vector is in two lists");
        let postings = self.entries(POSTING);
        assert!(
            postings
                .iter()
                .filter_map(|key| key.strip_prefix(cql_mutation::VECTOR_TERM))
                .eq(&named)
        );
        named
    }

    /// Recall@10 among the rows with a smaller tag, and the rows that a search has read.
    async fn recall(&mut self, tags: Option<u64>) -> (f64, u64) {
        let (mut hits, before) = (0, self.instance.shards[0].counters().vector_rows.get());
        for topic in 0..20 {
            let vector = self.vector(topic, DIMENSION);
            let command = self.search("v", vector, 10);
            let command = tags.map_or(command.clone(), |tags| {
                self.with_tag(command, Operator::Lt, tags)
            });
            let [found, expected] = self.both(0, &command).await;
            assert_eq!(found.len(), 10);
            hits += found
                .iter()
                .filter(|row| row.distance <= expected[9].distance)
                .count();
        }
        (
            hits as f64 / 200.0,
            (self.instance.shards[0].counters().vector_rows.get() - before) / 20,
        )
    }
}

/// Returns the codes that the last run of the node has scanned, and the lists at its end.
async fn check(seed: u64, bugs: InjectedBugs) -> Result<(u64, usize), String> {
    let mut world = World::new(seed);
    world.bugs = bugs;
    // Vectors that are whole, in parts of their rows, and in pieces.
    world.part_bytes = [PART_BYTES, 256, PART_BYTES, 24][seed as usize % 4];
    world.memtable_bytes = [128 << 10, 2 << 20][world.rng.index(2)];
    world.gc_grace_s = [0, 864_000][world.rng.index(2)];
    let mut run = Run::new(world, Similarity::ALL[seed as usize % 3].1, EXHAUSTIVE, 2).await;
    for _ in 0..24 {
        run = run.step().await;
        for _ in 0..3 {
            run.compare().await?;
        }
    }
    run.rest().await;
    let (grown, lists) = (run.members(), run.entries(CENTROID).len());
    let table = indexed(&run.instance.table, run.similarity, run.width);
    alter(&mut run.world, &mut run.instance, table);
    run.rest().await;
    assert!(
        grown == run.members(),
        "seed {seed}: a new index has other vectors"
    );
    Ok((
        run.instance
            .shards
            .iter()
            .map(|store| store.counters().vector_codes.get())
            .sum(),
        lists,
    ))
}

#[test]
fn a_search_gives_the_rows_that_a_scan_ranks_first() {
    let mut runs = Vec::new();
    let is_covered = test_seeds::cover(0..8, |seed| {
        let found = run(check(seed, InjectedBugs::NONE));
        runs.push(found.unwrap_or_else(|error| panic!("seed {seed}: {error}")));
        let large = runs
            .iter()
            .filter(|(codes, lists)| *codes > 1_000 && *lists > 1);
        large.count() > test_seeds::by_length(0, 3)
    });
    assert!(is_covered, "{runs:?}");
}

#[test]
fn a_search_that_misses_sealed_memtables_gives_other_rows() {
    let bug = InjectedBugs::only(node_storage::bugs::SearchWithoutSealedMemtables);
    test_seeds::search("vectors SearchWithoutSealedMemtables", |seed| {
        run(check(seed, bug)).err()
    });
}

/// Ten thousand rows, of which the last 2,000 are not flushed.
async fn loaded(topic_and_tag: impl Fn(u64) -> (u64, u64)) -> Run {
    // The rows that a search reads depend on the lists, and these on the rows of each flush. So
    // the test chooses those, and no memtable fills.
    let mut world = World::new(1);
    world.memtable_bytes = 64 << 20;
    let mut run = Run::new(world, Similarity::Cosine, SearchWidth::default(), 1).await;
    for row in 0..10_000 {
        if row > 0 && row % 2_000 == 0 {
            run.flush().await;
        }
        let (topic, tag) = topic_and_tag(row);
        let vector = run.vector(topic, DIMENSION);
        run.put((row, 0), tag, &vector).await;
    }
    run
}

#[test]
fn filters_keep_the_recall_and_read_few_rows() {
    run(async {
        // The filters exclude the topics that are searched for.
        let mut run = loaded(|row| (TOPICS - 1 - row * TOPICS / 10_000, row / 10)).await;
        for tags in [None, Some(1), Some(50), Some(100), Some(500), Some(999)] {
            let (recall, rows) = run.recall(tags).await;
            let least = if tags.is_some() { 0.97 } else { 0.95 };
            assert!(
                recall >= least && rows < 500,
                "{tags:?}: {recall}, {rows} rows"
            );
        }
    });
}

#[rstest]
fn a_repeated_filter_reads_no_stored_postings_and_at_most_four_times_the_rows(
    #[values(false, true)] is_far: bool,
) {
    run(async {
        let mut run = loaded(|row| {
            let topic = row % TOPICS;
            let far = (TOPICS - 1 - topic) / 4;
            (topic, if is_far { far } else { row / TOPICS % 10 })
        })
        .await;
        run.flush().await;
        let (_, unfiltered_rows) = run.recall(None).await;
        let postings = |run: &Run| run.instance.shards[0].counters().postings_visited.get();
        // A tenth of the rows pass the first filter, and half of them the second.
        for tags in [1, 5] {
            run.recall(Some(tags)).await;
            let before = postings(&run);
            let (recall, rows) = run.recall(Some(tags)).await;
            assert_eq!(postings(&run), before);
            assert!(
                recall >= 0.97 && rows <= 4 * unfiltered_rows,
                "{tags}: {recall}, {rows} rows against {unfiltered_rows}"
            );
        }
    });
}

#[test]
fn a_cached_filter_finds_a_row_that_begins_to_pass_before_and_after_its_flush() {
    run(async {
        let mut run = Run::new(World::new(1), Similarity::Cosine, EXHAUSTIVE, 1).await;
        let vectors = Vec::from_iter((0..1_200).map(|row| run.vector(row % TOPICS, DIMENSION)));
        for (row, vector) in (0..).zip(&vectors) {
            run.put((row, 0), row % 2, vector).await;
        }
        run.flush().await;
        for row in [0_u64, 2, 4] {
            let vector = &vectors[usize::try_from(row).unwrap()];
            let command = run.with_tag(run.search("v", vector.clone(), 10), Operator::Eq, 1);
            let [before, _] = run.both(0, &command).await;
            run.put((row, 0), 1, vector).await;
            for _ in 0..2 {
                let [found, expected] = run.both(0, &command).await;
                assert_eq!(found, expected);
                assert_ne!(found, before);
                run.flush().await;
            }
        }
    });
}

#[test]
fn a_search_that_needs_the_disk_leaves_its_shard() {
    run(async {
        let mut run = Run::new(World::new(1), Similarity::Cosine, EXHAUSTIVE, 1).await;
        for row in 0..1_000 {
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), row % 2, &vector).await;
        }
        run.flush().await;
        let vector = run.vector(0, DIMENSION);
        let all = run.search("v", vector, 10);
        let filtered = run.with_tag(all.clone(), Operator::Eq, 1);
        for period in [1, 50] {
            run.world.disk.miss_cache_every(Some(period));
            for command in [&all, &filtered] {
                let [found, expected] = run.both(0, command).await;
                assert_eq!((found.len(), &found), (10, &expected));
            }
        }
        let counters = run.instance.shards[0].counters();
        assert!(counters.vector_codes.get() > 0 && counters.disk_reads.get() > 0);
    });
}

#[test]
fn deleted_rows_widen_a_search_until_it_has_its_limit() {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..2_000 {
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        run.flush().await;
        for partition in 12..2_000 {
            let deletion = run.deletion();
            run.apply(
                partition,
                PartitionUpdateBuilder::new().delete_partition(deletion),
            )
            .await;
        }
        assert!(run.recall(None).await.0 >= 0.95);
        run.rest().await;
        assert_eq!((run.members().len(), run.entries(CENTROID).len()), (12, 1));
    });
}

/// Each round overwrites the rows of the one before, and adds as many. All its flushes begin with the same lists.
#[test]
fn shards_flush_side_by_side_and_keep_the_lists_whole() {
    const ROWS: u64 = 1_500;
    run(async {
        let mut world = World::on(EngineKind::Sstable, 1);
        world.memtable_bytes = 64 << 20;
        let mut run = Run::new(world, Similarity::Cosine, EXHAUSTIVE, 3).await;
        for round in 1..=3 {
            for row in 0..round * ROWS {
                let vector = run.vector((row + round) % TOPICS, DIMENSION);
                run.put((row, 0), 0, &vector).await;
            }
            let counters = run.instance.storage.counters();
            let waits = counters.lock_waits.get();
            let flush = |shard: usize| run.instance.shards[shard].flush();
            let ((first, second), third) = both(both(flush(0), flush(1)), flush(2)).await;
            first.and(second).and(third).unwrap();
            assert_eq!(counters.lock_waits.get(), waits);
            assert_eq!(counters.index_build_rows.get(), 0);
            assert_eq!(run.members().len() as u64, round * ROWS);
        }
        run.world.cut_power(Some(run.instance));
        run.instance = run.world.boot(3).await.unwrap();
        let vector = run.vector(0, DIMENSION);
        let command = run.search("v", vector, 100);
        for shard in 0..3 {
            let [found, expected] = run.both(shard, &command).await;
            assert_eq!((found.len(), found), (100, expected));
        }
    });
}

/// One write has more bytes of vectors, or of other postings, than the memory for postings, and there is none to borrow.
#[rstest]
#[case::vectors(120, 0)]
#[case::other_postings(10, 800)]
fn a_memtable_with_vectors_sends_no_index_back_to_its_build(
    #[case] vectors: u64,
    #[case] tags: u64,
) {
    run(async {
        let mut world = World::new(1);
        world.memtable_bytes = 64 << 10;
        let mut run = Run::new(world, Similarity::Cosine, EXHAUSTIVE, 1).await;
        let (table, time) = (Arc::clone(&run.instance.table), run.deletion().timestamp);
        let mut update = PartitionUpdateBuilder::new();
        for row in 0..vectors + tags {
            let (column, value) = if row < vectors {
                ("v", run.vector(row % TOPICS, DIMENSION))
            } else {
                ("tag", int(row).to_vec())
            };
            let mut cells = RowBuilder::new();
            cells.set(number(&table, column), time, &value);
            update.row(clustering(&table, row, 0), cells.take());
        }
        run.apply(1, &mut update).await;
        run.flush().await;
        await_builds(&run.instance).await;
        assert_eq!(run.instance.storage.counters().index_build_rows.get(), 0);
        assert_eq!(run.members().len() as u64, vectors);
    });
}

/// The share of a flush is half of the budget of memtables, and one write exceeds it.
#[test]
fn a_memtable_counts_the_copies_of_vectors_beyond_the_share_of_its_flush() {
    const ROWS: u64 = 200;
    let unflushed = |memtable_bytes: u64| {
        run(async move {
            let mut world = World::new(1);
            world.memtable_bytes = memtable_bytes;
            let mut run = Run::new(world, Similarity::Cosine, EXHAUSTIVE, 1).await;
            let (table, time) = (Arc::clone(&run.instance.table), run.deletion().timestamp);
            let mut update = PartitionUpdateBuilder::new();
            for row in 0..ROWS {
                let (mut cells, vector) = (RowBuilder::new(), run.vector(0, DIMENSION));
                cells.set(number(&table, "v"), time, &vector);
                update.row(clustering(&table, row, 0), cells.take());
            }
            run.apply(1, &mut update).await;
            run.instance.shards[0].status().unflushed_bytes
        })
    };
    let copies = ROWS * 4 * u64::from(DIMENSION);
    assert!(unflushed(64 << 10) > unflushed(64 << 20) + copies);
}

#[test]
fn vectors_go_with_their_tablet_and_their_table() {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..1_000 {
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        run.flush().await;
        run.instance
            .storage
            .drop_range(SpaceRange {
                last: Token(0),
                ..SpaceRange::whole(SPACE)
            })
            .await
            .unwrap();
        run.rest().await;
        let kept = (0..1_000).filter(|row| run.instance.table.token(&key(*row, 0)) > Token(0));
        assert_eq!(run.members().len(), kept.count());
        run.instance
            .storage
            .drop_range(SpaceRange::whole(SPACE))
            .await
            .unwrap();
        run.instance.storage.compact().await.unwrap();
        assert_eq!(postings(&run.instance, 0), BTreeSet::new());
    });
}

#[rstest]
fn a_damaged_index_is_scanned_around_and_rebuilt(
    #[values(MEMBER, CENTROID, HEADER)] kind: u8,
    #[values(false, true)] is_flushed_first: bool,
) {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..1_200 {
            if row == 700 {
                run.flush().await;
                let mut ingest = run.instance.storage.engine().ingest().unwrap();
                ingest
                    .put(&entry_key(kind, &run.entries(kind)[0]), b"?")
                    .unwrap();
                ingest.finish().unwrap();
            }
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        if is_flushed_first {
            run.flush().await;
        }
        assert!(run.recall(None).await.0 >= 0.95);
        run.rest().await;
        let (recall, rows) = run.recall(None).await;
        assert!(recall >= 0.95 && rows >= 10, "{recall}, {rows} rows");
    });
}

#[rstest]
fn lost_entries_are_rebuilt(#[values(0, MEMBER, CENTROID, HEADER)] kind: u8) {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..1_200 {
            if row == 700 {
                run.flush().await;
                let lost = entry_key(kind, &[])..entry_key(kind + 1, &[]);
                run.world.disk.lose(Path::new("/node/engine"), lost);
            }
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        run.flush().await;
        run.rest().await;
        assert!(run.instance.storage.engine().damage().lost.is_empty());
        let (recall, rows) = run.recall(None).await;
        assert!(recall >= 0.95 && rows >= 10, "{recall}, {rows} rows");
    });
}

#[test]
fn a_flush_rebuilds_an_index_that_has_lost_its_header() {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..1_200 {
            if row == 700 {
                run.flush().await;
                let lost = entry_key(HEADER, &[]);
                run.world.cut_power(Some(run.instance));
                assert!(run.world.disk.damage_key(Path::new("/node/engine"), &lost));
                run.instance = run.world.boot(1).await.unwrap();
            }
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        run.flush().await;
        assert!(run.recall(None).await.0 >= 0.95);
        run.rest().await;
        assert_eq!(run.members().len(), 1_200);
    });
}

#[test]
fn an_index_that_was_damaged_once_overlooks_no_later_loss() {
    run(async {
        let mut run = Run::with_defaults().await;
        let header = entry_key(HEADER, &[]);
        for row in 0..900 {
            if row == 300 {
                run.flush().await;
                let mut ingest = run.instance.storage.engine().ingest().unwrap();
                ingest.put(&header, b"?").unwrap();
                ingest.finish().unwrap();
            } else if row == 600 {
                run.rest().await;
            }
            let vector = run.vector(row % TOPICS, DIMENSION);
            run.put((row, 0), 0, &vector).await;
        }
        let lost = header..entry_key(HEADER + 1, &[]);
        run.world.disk.lose(Path::new("/node/engine"), lost);
        let written = |run: &Run| run.instance.storage.counters().postings_written.get();
        let before = written(&run);
        run.rest().await;
        assert_eq!(run.members().len(), 900);
        // A flush that had taken the index for empty would have stored lists of its 300 rows alone, with two entries for each.
        assert!(written(&run) - before < 2 * (900 + 300));
    });
}

#[test]
fn an_expired_member_does_not_replace_the_same_vector_written_again() {
    run(async {
        let mut run = Run::with_defaults().await;
        let vectors = Vec::from_iter((0..5_000).map(|_| run.vector(0, DIMENSION)));
        let (table, at) = (Arc::clone(&run.instance.table), run.deletion());
        for (row, vector) in (0..2_000).zip(&vectors) {
            let cell = CellRef::expiring(at.timestamp, 100, at.deleted_at.after(100), vector);
            let cells = RowBuilder::new().cell(number(&table, "v"), cell).take();
            run.apply(
                row,
                PartitionUpdateBuilder::new().row(clustering(&table, 0, 0), cells),
            )
            .await;
        }
        run.flush().await;
        run.instance.storage.pause_compactions(true);
        tokio::time::sleep(Duration::from_secs(200)).await;
        assert_eq!(run.entries(MEMBER).len(), 2_000);
        // A compaction has dropped the expired postings, and not yet reached their members.
        let mut ingest = run.instance.storage.engine().ingest().unwrap();
        for posting in run.entries(POSTING) {
            ingest.delete(&entry_key(POSTING, &posting)).unwrap();
        }
        ingest.finish().unwrap();
        // Some go to another list than before, and later splits move both members.
        for (row, vector) in (0..).zip(&vectors) {
            run.put((row, 0), 0, vector).await;
            if row % 1_000 == 999 {
                run.flush().await;
            }
        }
        run.instance.storage.pause_compactions(false);
        run.rest().await;
        assert_eq!(run.members().len(), vectors.len());
    });
}

#[test]
fn the_narrowest_condition_of_a_filter_names_its_rows() {
    run(async {
        let mut run = Run::with_defaults().await;
        let mut table = Table::clone(&run.instance.table);
        let mut index = table.indexes()[2].clone();
        (index.name, index.number) = ("c".into(), table.dependents.next_index);
        index.column = table.column("c").unwrap().id();
        table.dependents.indexes.push(index);
        table.dependents.next_index += 1;
        alter(&mut run.world, &mut run.instance, Arc::new(table));
        // Both conditions are wide, and the rows near topic 0 pass neither.
        for row in 0..7_000 {
            let vector = run.vector(if row < 1_000 { 0 } else { 1 + row % 9 }, DIMENSION);
            run.put(
                (row, u64::from(row >= 4_000)),
                u64::from(row >= 1_000),
                &vector,
            )
            .await;
        }
        run.rest().await;
        let vector = run.vector(0, DIMENSION);
        let mut command = run.with_tag(run.search("v", vector, 10), Operator::Eq, 1);
        let equal = |name| {
            comparison(
                &run.instance.table,
                name,
                Predicate::Compare(Operator::Eq, int(1)),
            )
        };
        command.filter = vec![equal("tag"), equal("c")].into();
        let [found, expected] = run.both(0, &command).await;
        assert_eq!((found.len(), &found), (10, &expected));
        assert!(run.instance.shards[0].counters().vector_rows.get() < 500);
    });
}

#[test]
fn a_search_in_a_partition_reads_no_range_of_the_whole_table() {
    run(async {
        let mut run = Run::with_defaults().await;
        for row in 0..6_000 {
            let (place, tag) = if row < 1_000 {
                ((0, row), row % 50)
            } else {
                ((row, 0), 0)
            };
            let vector = run.vector(row % 7, DIMENSION);
            run.put(place, tag, &vector).await;
        }
        let vector = run.vector(0, DIMENSION);
        let mut command = run.with_tag(run.search("v", vector, 10), Operator::Lt, 1);
        command.partitions = Partitions::Keys(vec![key(0, 0)]);
        let [found, expected] = run.both(0, &command).await;
        assert_eq!((found.len(), &found), (10, &expected));
        let postings = run.instance.shards[0].counters().postings_visited.get();
        assert!(postings < 10_000, "{postings}");
    });
}
