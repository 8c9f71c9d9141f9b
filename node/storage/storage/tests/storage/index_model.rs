//! An index gives the rows of a scan, whatever happens to its table; and at rest it has the postings of a new one.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use backend::Direction;
use backend_memory::{Fault, Operation};
use cql_mutation::{PageLimit, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{Space, Token};
use node_env::simulation::run;
use node_env::{InjectedBug, InjectedBugs, Rng as _};
use node_storage::{ExportCursor, LiveRows, PART_BYTES, SmallRows, SpaceRange, WriteBatch};
use rstest::rstest;

use crate::indexed_table::{Generator, SHORT_TTL_S, plain_table, with_new_indexes};
use crate::world::{Instance, SPACE, World, shard_of};

const SHARDS: u32 = 2;

/// Rows are copied from here, as a stream does it.
const SOURCE: Space = Space(SPACE.0 + 1);

/// The keys without their prefix, and the values, of an index's postings.
pub(crate) fn postings(instance: &Instance, number: u32) -> BTreeSet<(Vec<u8>, Vec<u8>)> {
    let prefix = |number: u32| {
        [Space::POSTINGS.0, SPACE.0, number]
            .map(u32::to_be_bytes)
            .concat()
    };
    let (start, end) = (prefix(number), prefix(number + 1));
    let snapshot = instance.storage.engine().snapshot();
    let mut scan = snapshot
        .scan(
            Bound::Included(&start),
            Bound::Excluded(&end),
            Direction::Forward,
        )
        .unwrap();
    std::iter::from_fn(|| scan.next().unwrap())
        .map(|(key, value)| (key[start.len()..].to_vec(), value.to_vec()))
        .collect()
}

pub(crate) async fn await_builds(instance: &Instance) {
    let is_built = |index: &cql_schema::Index| {
        instance
            .storage
            .index_status(instance.table.id, index.number)
            .is_built
    };
    for _ in 0..100_000 {
        if instance.table.indexes().iter().all(is_built) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("a build does not end");
}

pub(crate) fn alter(world: &mut World, instance: &mut Instance, table: Arc<Table>) {
    instance.storage.set_indexes([(SPACE, Arc::clone(&table))]);
    (world.table, instance.table) = (Arc::clone(&table), table);
}

struct Run {
    world: World,
    instance: Instance,
    random: Generator,
    /// Without indexes, so that reads of it scan.
    plain: Arc<Table>,
    /// Whether the shards have exchanged their ranges.
    is_swapped: bool,
}

impl Run {
    async fn new(seed: u64, bugs: InjectedBugs) -> Self {
        let (mut world, mut random) = (World::new(seed), Generator::new(seed));
        world.bugs = bugs;
        world.part_bytes = [24, 100, PART_BYTES][random.rng.index(3)];
        world.memtable_bytes = [24 << 10, 1 << 20, 1 << 20][random.rng.index(3)];
        world.gc_grace_s = [0, 864_000][random.rng.index(2)];
        world.segment_bytes = 64 << 10;
        world.table = with_new_indexes(&plain_table(), |_| !random.rng.one_in(8));
        let instance = world.boot(SHARDS).await.unwrap();
        Self {
            world,
            instance,
            random,
            plain: Arc::new(plain_table()),
            is_swapped: false,
        }
    }

    fn store(&self, range: usize) -> &node_storage::ShardStore {
        &self.instance.shards[range ^ usize::from(self.is_swapped)]
    }

    async fn write(&mut self, count: u64) {
        for _ in 0..count {
            let mutation = self
                .random
                .mutation(self.instance.env.clock.expiry_seconds());
            let store = self.store(shard_of(mutation.token, SHARDS) as usize);
            let batch = WriteBatch::of(SPACE, mutation);
            store.admit(batch.encoded_len()).await.unwrap();
            store.apply(batch).unwrap();
        }
    }

    async fn import(&mut self, space: Space) {
        let now = self.instance.env.clock.expiry_seconds();
        let mutations = (0..30)
            .map(|_| (space, self.random.mutation(now)))
            .collect();
        self.instance.storage.import(mutations).await.unwrap();
    }

    async fn stream(&mut self) {
        self.import(SOURCE).await;
        let (storage, mut cursor) = (
            &self.instance.storage,
            Some(ExportCursor::before(Token::MIN)),
        );
        let mut batch = storage.import_batch();
        while let Some(from) = cursor {
            let chunk = storage
                .export(
                    self.plain.id,
                    SpaceRange::whole(SOURCE),
                    &from,
                    4_096,
                    SmallRows::Stored,
                )
                .unwrap();
            chunk
                .mutations
                .into_iter()
                .for_each(|mutation| batch.add(SPACE, mutation));
            batch.add_stored(SPACE, chunk.rows);
            cursor = chunk.next;
        }
        storage.install(batch).await.unwrap();
    }

    async fn swap_shards(&mut self) {
        for range in 0..2 {
            let rows = self
                .store(range)
                .share_unflushed(&self.instance.owned_ranges(range))
                .await;
            self.store(1 - range).attach_unflushed(rows.unwrap());
        }
        self.is_swapped ^= true;
    }

    /// The power goes during one of the next ingests, or after them.
    async fn crash(mut self) -> Self {
        let fault = Fault::Crash {
            seed: self.random.rng.next_u64(),
        };
        self.world
            .disk
            .inject(Operation::Install, self.random.rng.below(4), fault);
        drop(tokio::time::timeout(Duration::from_millis(200), self.flush()).await);
        self.world.cut_power(Some(self.instance));
        self.instance = self.world.boot(SHARDS).await.unwrap();
        self.is_swapped = false;
        self
    }

    async fn flush(&self) {
        for store in &self.instance.shards {
            drop(store.flush().await);
        }
    }

    async fn step(mut self) -> Self {
        let storage = self.instance.storage.clone();
        match self.random.rng.below(20) {
            0..3 => self.flush().await,
            3 | 4 => return self.crash().await,
            5 => self.import(SPACE).await,
            6 => self.stream().await,
            7 => self.swap_shards().await,
            8 => tokio::time::sleep(Duration::from_secs(70)).await,
            9 => storage.compact().await.unwrap(),
            10 => {
                let table = with_new_indexes(&self.instance.table, |_| self.random.rng.one_in(5));
                alter(&mut self.world, &mut self.instance, table);
            }
            11 => {
                let indexes = self.instance.table.indexes();
                storage.rebuild_index(
                    self.plain.id,
                    indexes[self.random.rng.index(indexes.len())].number,
                );
            }
            _ => self.write(25).await,
        }
        self
    }

    /// The rows of all pages, which take turns among the tables; and the digest of the rejected rows.
    async fn read(
        &self,
        tables: &[&Arc<Table>],
        range: usize,
        mut command: ReadCommand,
    ) -> (Vec<String>, u128) {
        let (mut rows, mut rejected) = (Vec::new(), 0_u128);
        let owned_ranges = self.instance.owned_ranges(range);
        for table in tables.iter().cycle().take(10_000) {
            let result = self
                .store(range)
                .read(table, &command, &owned_ranges, LiveRows)
                .await
                .unwrap()
                .result;
            assert!(result.row_count() <= command.page.rows);
            rows.extend(result.iter().map(|row| {
                let cells = [row.partition.static_row, row.row]
                    .map(|row| row.map(|row| cql_mutation::digest_128(row.as_bytes())));
                format!(
                    "{:x?}",
                    (
                        row.partition.token,
                        row.clustering.map(cql_mutation::ClusteringKey::new),
                        cells
                    )
                )
            }));
            rejected = rejected.wrapping_add(result.stats.rejected);
            match result.more {
                None => return (rows, rejected),
                more => command.resume = more,
            }
        }
        panic!("the pages of {command:?} do not end");
    }

    async fn compare(&mut self) -> Result<(), String> {
        let mut command = self.random.read(self.instance.env.clock.expiry_seconds());
        let range = self.random.rng.index(2);
        if let Partitions::Keys(keys) = &mut command.partitions {
            keys.retain(|key| shard_of(self.plain.token(key), SHARDS) as usize == range);
        }
        let expected = self.read(&[&self.plain], range, command.clone()).await;
        for rows in [1, 2, 5_000] {
            let visits = [u64::MAX, u64::MAX, 3, 20][self.random.rng.index(4)];
            command.page = PageLimit {
                rows,
                visits,
                ..PageLimit::NONE
            };
            let tables = [&self.instance.table, &self.plain];
            let tables = &tables[..if self.random.rng.one_in(4) { 2 } else { 1 }];
            let found = self.read(tables, range, command.clone()).await;
            if found != expected {
                return Err(format!(
                    "{command:?}\ngave {found:?}\nand a scan {expected:?}"
                ));
            }
        }
        Ok(())
    }

    async fn rest(&self) {
        self.flush().await;
        await_builds(&self.instance).await;
        tokio::time::sleep(Duration::from_secs(u64::from(SHORT_TTL_S) * 2)).await;
        self.instance.storage.purge_tombstones().await.unwrap();
        self.instance.storage.compact().await.unwrap();
    }

    async fn compare_with_new_indexes(&mut self) -> Result<(), String> {
        self.rest().await;
        let old = Arc::clone(&self.instance.table);
        let before = Vec::from_iter(
            old.indexes()
                .iter()
                .map(|index| postings(&self.instance, index.number)),
        );
        alter(
            &mut self.world,
            &mut self.instance,
            with_new_indexes(&old, |_| true),
        );
        self.rest().await;
        for (index, before) in old.indexes().iter().zip(before) {
            let new = self
                .instance
                .table
                .indexes()
                .iter()
                .find(|new| new.name == index.name)
                .unwrap();
            let after = postings(&self.instance, new.number);
            if let Some(posting) = before.symmetric_difference(&after).next() {
                return Err(format!(
                    "{}: {posting:x?} is surplus: {}",
                    index.name,
                    before.contains(posting)
                ));
            }
        }
        assert!(
            (0..old.dependents.next_index)
                .all(|dropped| postings(&self.instance, dropped).is_empty())
        );
        Ok(())
    }
}

/// Returns how many searches the last run of the node has made.
async fn check(seed: u64, bugs: InjectedBugs) -> Result<u64, String> {
    let mut run = Run::new(seed, bugs).await;
    for _ in 0..30 {
        run = run.step().await;
        for _ in 0..4 {
            run.compare().await?;
        }
    }
    if !bugs.any() {
        run.compare_with_new_indexes().await?;
    }
    Ok(run
        .instance
        .shards
        .iter()
        .map(|store| store.counters().index_searches.get())
        .sum())
}

#[test]
fn an_index_gives_the_rows_of_a_scan() {
    let mut searches = 0;
    let is_covered = test_seeds::cover(0..16, |seed| {
        searches += run(check(seed, InjectedBugs::NONE))
            .unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        searches > test_seeds::by_length(100, 500)
    });
    assert!(is_covered, "only {searches} searches");
}

#[rstest]
fn a_broken_index_gives_other_rows(
    #[values(
        node_storage::bugs::PostingsInSecondIngest,
        node_index::bugs::PostingWithoutPath,
        node_storage::bugs::TrustPostings,
        node_index::bugs::IntersectBeforeUnion
    )]
    bug: InjectedBug,
) {
    test_seeds::search(&format!("index_model {bug:?}"), |seed| {
        run(check(seed, InjectedBugs::only(bug))).err()
    });
}

also_on_sstable!(an_index_gives_the_rows_of_a_scan,);
