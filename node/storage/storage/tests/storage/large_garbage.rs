//! Dead large rows, their dropped columns and dead entries under long keys leave the engine, and nothing that is live does.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};
use std::path::Path;
use std::sync::Arc;

use backend::Direction;
use backend_memory::EngineKind;
use bytes::Bytes;
use cql_mutation::{
    CellRef, ClusteringKey, ColumnRef, Deletion, Mutation, PartitionUpdate, PartitionUpdateBuilder,
    Partitions, ReadCommand, RowBuilder,
};
use cql_schema::{ColumnId, ColumnNumber, MaterializedView, Table, View, ViewKind};
use cql_types::{PartitionKey, Seconds, Space, WriteTime};
use node_env::Rng as _;
use node_env::simulation::run;
use node_storage::{SpaceOptions, SpaceRange, WriteBatch};
use rstest::rstest;

use crate::expiry::pass;
use crate::large_rows::{FIXED, MAP};
use crate::model::Col;
use crate::real_engines::{Node, set_compaction};
use crate::world::{Instance, SPACE, World, clustering, key, number};

const GRACE_S: u32 = 100;
const TTL_S: u32 = 50;
const LIVENESS: ColumnNumber = ColumnNumber::VIEW_LIVENESS;

/// No part of it repeats, so compression leaves it as it is.
const SECRET: &[u8] = b"q7Zk2Xw9Lp4Vb8Nc1Md6Rf3Tg5Yh0JsA";

fn long_key() -> PartitionKey {
    PartitionKey::from_bytes(Bytes::from(vec![b'k'; 33_000])).unwrap()
}

/// Makes it a view that is keyed by a regular column.
fn into_view(table: &mut Table) {
    table.view = Some(Arc::new(View {
        base: table.id,
        hidden: Vec::new(),
        synchronous_updates: true,
        kind: ViewKind::Materialized(MaterializedView {
            base_name: "base".into(),
            key: vec![ColumnId::Cell(ColumnNumber(9))],
            includes_all_columns: true,
            where_clause: String::new(),
            selection: Vec::new(),
        }),
    }));
}

fn world(engine: EngineKind, seed: u64, is_view: bool) -> World {
    let mut world = World::on(engine, seed);
    let mut table = Table::clone(&crate::large_rows::world(seed, 0).table);
    if is_view {
        into_view(&mut table);
    }
    (world.table, world.gc_grace_s, world.part_bytes) = (table.into(), GRACE_S, 256);
    (world.memtable_bytes, world.segment_bytes) = (64 << 20, 1 << 20);
    world
}

async fn boot(world: &mut World) -> Instance {
    let instance = world.boot(1).await.unwrap();
    instance.storage.finalize().await.unwrap();
    instance
}

fn now(instance: &Instance) -> Deletion {
    Deletion {
        timestamp: instance.env.clock.write_time(),
        deleted_at: instance.env.clock.expiry_seconds(),
    }
}

fn cell(at: Deletion, ttl: u32, value: &[u8]) -> CellRef<'_> {
    match ttl {
        0 => CellRef::live(at.timestamp, value),
        _ => CellRef::expiring(at.timestamp, ttl, at.deleted_at.after(ttl), value),
    }
}

fn of_row(ck: i32, row: &mut RowBuilder) -> PartitionUpdate {
    PartitionUpdate::of_row(ClusteringKey::new(&clustering(ck)), row.take())
}

async fn import(instance: &Instance, key: PartitionKey, update: PartitionUpdate) {
    let mutations = vec![(SPACE, Mutation::new(&instance.table, key, update))];
    instance.storage.import(mutations).await.unwrap();
}

fn stored(instance: &Instance, space: Space) -> Vec<Bytes> {
    let start = space.0.to_be_bytes();
    let end = (space.0.checked_add(1)).map_or(vec![0xff; 64], |next| next.to_be_bytes().to_vec());
    let snapshot = instance.storage.engine().snapshot();
    let mut scan = snapshot
        .scan(Included(&start[..]), Excluded(&end[..]), Direction::Forward)
        .unwrap();
    let entries = std::iter::from_fn(|| scan.next().unwrap());
    entries.map(|(key, _)| key).collect()
}

/// The live elements of the map in each row of a partition, by clustering and path.
type Elements = BTreeMap<(Vec<u8>, u8), Vec<u8>>;

async fn read(instance: &Instance, key: PartitionKey) -> Elements {
    let now = now(instance).deleted_at;
    let command = ReadCommand::all_of(&instance.table, Partitions::Keys(vec![key]), now);
    let (output, mut found) = (instance.read(0, &command).await.unwrap(), Elements::new());
    for one in output.result.iter() {
        if let Some((ck, row)) = one.clustering.zip(one.row)
            && let Some(ColumnRef::Complex(map)) = row.cell(MAP)
        {
            for (path, cell) in map.elements() {
                let value = cell.live_value(now);
                found.extend(value.map(|value| ((ck.to_vec(), path[0]), value.to_vec())));
            }
        }
    }
    found
}

/// A row as its last writes have left it, with the second at which each thing expires.
#[derive(Default)]
struct ModelRow {
    elements: BTreeMap<u8, (Vec<u8>, Seconds)>,
    /// The generation of a view row.
    liveness: Option<(WriteTime, Seconds)>,
}

impl ModelRow {
    /// Changes the row at random, and returns that change.
    fn change(&mut self, world: &mut World, at: Deletion) -> RowBuilder {
        let (rng, mut row) = (&mut world.rng, RowBuilder::new());
        let expiry = |ttl| match ttl {
            0 => Seconds::MAX,
            _ => at.deleted_at.after(ttl),
        };
        let tombstone = CellRef::tombstone(at.timestamp, at.deleted_at);
        if rng.below(10) == 0 {
            *self = Self::default();
            row.delete_row(at);
            return row;
        }
        if let Some((generation, _)) = self.liveness.filter(|_| rng.below(4) == 0) {
            // It is pruned.
            *self = Self::default();
            let retraction = CellRef::tombstone(generation, at.deleted_at);
            row.element(LIVENESS, &[0], retraction);
            return row;
        }
        let is_view = world.table.view.is_some();
        if is_view {
            self.elements.clear();
        }
        let ttl = [0, TTL_S, TTL_S, 7 * TTL_S][rng.below(4) as usize];
        for path in 0..8_u8 {
            let length = [200, 200, 700][rng.below(3) as usize];
            let value = vec![rng.below(256) as u8; length];
            match rng.below(4) {
                0 => {}
                1 => {
                    self.elements.remove(&path);
                    row.element(MAP, &[path], tombstone);
                }
                _ => {
                    let ttl = if is_view { 0 } else { ttl };
                    row.element(MAP, &[path], cell(at, ttl, &value));
                    self.elements.insert(path, (value, expiry(ttl)));
                }
            }
        }
        if is_view {
            row.element(LIVENESS, &[0], cell(at, ttl, &[]));
            self.liveness = Some((at.timestamp, expiry(ttl)));
        } else {
            // No change is empty.
            row.element(MAP, &[8], tombstone);
        }
        row
    }

    fn live(&self, now: Seconds) -> impl Iterator<Item = (u8, Vec<u8>)> {
        let is_live = self.liveness.is_none_or(|(_, expiry)| expiry > now);
        let elements = self.elements.iter();
        let live = elements.filter(move |(_, (_, expiry))| is_live && *expiry > now);
        live.map(|(path, (value, _))| (*path, value.clone()))
    }
}

#[rstest]
fn only_what_is_dead_goes_and_all_of_it(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
    #[values(false, true)] is_view: bool,
    #[values(1, 2)] seed: u64,
) {
    run(async {
        let mut world = world(engine, seed, is_view);
        let mut instance = boot(&mut world).await;
        let keys = [key(1), long_key()];
        let mut model: [BTreeMap<i32, ModelRow>; 2] = Default::default();
        for step in 0..120 {
            match world.rng.below(12) {
                0..5 => {
                    // Each write has a later timestamp.
                    pass(1).await;
                    let (pk, ck) = (world.rng.below(2) as usize, world.rng.below(3) as i32);
                    let row = model[pk].entry(ck).or_default();
                    let update = of_row(ck, &mut row.change(&mut world, now(&instance)));
                    let mutation = Mutation::new(&instance.table, keys[pk].clone(), update);
                    let (batch, shard) = (WriteBatch::of(SPACE, mutation), &instance.shards[0]);
                    shard.admit(batch.encoded_len()).await.unwrap();
                    shard.durable(shard.apply(batch).unwrap()).await.unwrap();
                }
                5 | 6 => instance.shards[0].flush().await.unwrap(),
                7 | 8 => pass(world.rng.below(3 * u64::from(GRACE_S)) as u32).await,
                9 => instance.storage.compact().await.unwrap(),
                10 => instance.storage.purge_tombstones().await.unwrap(),
                _ => {
                    // The power goes at some point of a round.
                    let limit = std::time::Duration::from_micros(world.rng.below(2_000));
                    drop(tokio::time::timeout(limit, instance.storage.purge_tombstones()).await);
                    world.cut_power(Some(instance));
                    instance = boot(&mut world).await;
                }
            }
            for (key, rows) in keys.iter().zip(&model) {
                let now = now(&instance).deleted_at;
                let live = rows.iter().flat_map(|(ck, row)| {
                    let elements = row.live(now);
                    elements.map(move |(path, value)| ((clustering(*ck), path), value))
                });
                let expected = Elements::from_iter(live);
                assert!(
                    read(&instance, key.clone()).await == expected,
                    "step {step}"
                );
            }
        }
        // Everything expires, but in a view only the liveness column.
        pass(1).await;
        for key in &keys {
            for ck in 0..3 {
                let (mut row, at) = (RowBuilder::new(), now(&instance));
                for path in 0..8_u8 {
                    let ttl = if is_view { 0 } else { TTL_S };
                    row.element(MAP, &[path], cell(at, ttl, &[path; 700]));
                }
                if is_view {
                    row.element(LIVENESS, &[0], cell(at, TTL_S, &[]));
                }
                import(&instance, key.clone(), of_row(ck, &mut row)).await;
            }
        }
        instance.shards[0].flush().await.unwrap();
        pass(10 * GRACE_S).await;
        instance.storage.compact().await.unwrap();
        assert_eq!(stored(&instance, SPACE).len(), 0);
    });
}

/// Eight elements that lie in parts and pieces.
fn elements(column: ColumnNumber, at: Deletion, ttl: u32) -> RowBuilder {
    let mut row = RowBuilder::new();
    for path in 0..8_u8 {
        let value = vec![path; if path < 4 { 200 } else { 700 }];
        row.element(column, &[path], cell(at, ttl, &value));
    }
    row
}

fn without(column: ColumnNumber, at: Deletion) -> [(Space, SpaceOptions); 1] {
    let options = SpaceOptions {
        dropped: vec![(column, at.timestamp)],
        ..SpaceOptions::with_grace(GRACE_S)
    };
    [(SPACE, options)]
}

#[rstest]
fn expired_rows_go_without_a_compaction(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
) {
    run(async {
        let mut world = world(engine, 1, false);
        let instance = boot(&mut world).await;
        let (mut update, at) = (PartitionUpdateBuilder::new(), now(&instance));
        update.static_row(elements(FIXED, at, TTL_S).take());
        for ck in 0..3 {
            let row = elements(MAP, at, TTL_S).take();
            update.row(ClusteringKey::new(&clustering(ck)), row);
        }
        import(&instance, key(1), update.finish()).await;
        world.cut_power(Some(instance));
        let instance = boot(&mut world).await;
        instance.storage.pause_compactions(true);
        pass(3 * GRACE_S).await;
        assert_eq!(stored(&instance, SPACE).len(), 0);
        assert_eq!(stored(&instance, Space::CLEANUP).len(), 0);
    });
}

#[test]
fn the_key_of_a_row_leaves_the_index_after_its_table_is_forgotten() {
    run(async {
        let mut world = world(EngineKind::Memory, 1, false);
        let instance = boot(&mut world).await;
        let (storage, at) = (&instance.storage, now(&instance));
        import(&instance, key(1), of_row(1, &mut elements(MAP, at, 1_000))).await;
        storage.purge_tombstones().await.unwrap();
        assert_eq!(stored(&instance, Space::CLEANUP).len(), 1);
        storage.drop_range(SpaceRange::whole(SPACE)).await.unwrap();
        storage.compact().await.unwrap();
        pass(200).await;
        assert_eq!(storage.dead_ranges(), []);
        pass(1_200).await;
        assert_eq!(stored(&instance, Space::CLEANUP).len(), 0);
    });
}

/// Each piece says that it is of column 0, which is the static one here.
#[rstest]
fn a_dropped_column_takes_only_its_own_pieces(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
) {
    run(async {
        let mut world = world(engine, 1, false);
        let instance = boot(&mut world).await;
        let (mut update, at) = (PartitionUpdateBuilder::new(), now(&instance));
        import(&instance, key(1), of_row(1, &mut elements(MAP, at, 0))).await;
        let (keys, live) = (stored(&instance, SPACE), read(&instance, key(1)).await);
        update.static_row(elements(FIXED, at, 0).take());
        import(&instance, key(1), update.finish()).await;

        // The values that are written after the drop stay too.
        let earlier = Deletion {
            timestamp: WriteTime(at.timestamp.0 - 1),
            ..at
        };
        for options in [without(FIXED, at), without(MAP, earlier)] {
            instance.storage.set_space_options(options);
            instance.storage.compact().await.unwrap();
            assert_eq!(stored(&instance, SPACE), keys);
            assert_eq!(read(&instance, key(1)).await, live);
        }
        instance.storage.set_space_options(without(MAP, at));
        instance.storage.compact().await.unwrap();
        assert_eq!(stored(&instance, SPACE).len(), 0);
    });
}

#[test]
fn a_view_row_whose_liveness_column_is_lost_keeps_its_cells() {
    run(async {
        let mut world = world(EngineKind::Memory, 1, true);
        let instance = boot(&mut world).await;
        let at = now(&instance);
        let mut row = elements(MAP, at, 0);
        row.element(LIVENESS, &[0], cell(at, TTL_S, &[]));
        import(&instance, key(1), of_row(1, &mut row)).await;
        let keys = stored(&instance, SPACE);
        let snapshot = instance.storage.engine().snapshot();
        let has_liveness = |key: &&Bytes| {
            let value = snapshot.get(key).unwrap().unwrap();
            let part = cql_mutation::RowRef::trusted(&value);
            part.cell(LIVENESS).is_some()
        };
        let part = keys.iter().find(has_liveness).unwrap();
        drop(snapshot);
        let lost = part.to_vec()..[&part[..], &[0]].concat();
        world.disk.lose(Path::new("/node/engine"), lost);
        pass(3 * GRACE_S).await;
        instance.storage.purge_tombstones().await.unwrap();
        let snapshot = instance.storage.engine().snapshot();
        for key in keys.iter().filter(|key| *key != part) {
            assert!(snapshot.get(key).unwrap().is_some());
        }
    });
}

/// Release 0.5 would end a list at the first piece that is gone.
#[test]
fn lists_of_long_keys_stay_until_the_upgrade_is_finalized() {
    run(async {
        let mut world = world(EngineKind::Memory, 1, false);
        world.part_bytes = 1 << 20;
        let instance = world.boot(1).await.unwrap();
        let (at, value) = (now(&instance), vec![7; 200_000]);
        for (ck, ttl) in [(0, TTL_S), (1, 0), (2, TTL_S), (3, 0)] {
            let mut row = RowBuilder::new();
            row.element(MAP, &[0], cell(at, ttl, &value));
            import(&instance, long_key(), of_row(ck, &mut row)).await;
        }
        pass(3 * GRACE_S).await;
        for pieces in [4, 2] {
            instance.storage.compact().await.unwrap();
            assert_eq!(stored(&instance, SPACE).len(), pieces);
            assert_eq!(read(&instance, long_key()).await.len(), 2);
            instance.storage.finalize().await.unwrap();
        }
    });
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Erased {
    DroppedColumn,
    ExpiredRow,
    ExpiredUnderLongKey,
    ExpiredViewKey,
    PrunedViewRow,
}

#[rstest]
fn it_leaves_every_file_in_time(
    #[values("sstable", "lsm", "fjall")] engine: &str,
    #[values(
        Erased::DroppedColumn,
        Erased::ExpiredRow,
        Erased::ExpiredUnderLongKey,
        Erased::ExpiredViewKey,
        Erased::PrunedViewRow
    )]
    how: Erased,
) {
    const INTERVAL_S: u32 = 900;
    run(async {
        let is_view = matches!(how, Erased::ExpiredViewKey | Erased::PrunedViewRow);
        let alter = |table: &mut Table| {
            let interval = INTERVAL_S.to_string();
            set_compaction(table, &[("tombstone_compaction_interval", &interval)]);
            if is_view {
                into_view(table);
            }
        };
        let node = Node::start(engine, GRACE_S, alter).await;
        let (instance, at) = (&node.instance, node.deletion());
        instance.storage.finalize().await.unwrap();
        let (partition, ttl, padding) = match how {
            Erased::ExpiredRow => (key(1), GRACE_S, 300_000),
            Erased::ExpiredUnderLongKey => (long_key(), GRACE_S, 0),
            Erased::DroppedColumn | Erased::ExpiredViewKey | Erased::PrunedViewRow => {
                (key(1), 0, 300_000)
            }
        };
        let (mut row, value) = (RowBuilder::new(), [SECRET, &vec![0; padding]].concat());
        row.cell(number(Col::W), cell(at, ttl, &value));
        if is_view {
            let expires = how == Erased::ExpiredViewKey;
            let ttl = if expires { GRACE_S } else { 0 };
            row.element(LIVENESS, &[0], cell(at, ttl, &[]));
        }
        import(instance, partition, of_row(1, &mut row)).await;
        assert!(!node.files_with(SECRET).is_empty());
        if how == Erased::DroppedColumn {
            (instance.storage).set_space_options(without(number(Col::W), at));
        } else if how == Erased::PrunedViewRow {
            let mut row = RowBuilder::new();
            let retraction = CellRef::tombstone(at.timestamp, at.deleted_at);
            row.element(LIVENESS, &[0], retraction);
            import(instance, key(1), of_row(1, &mut row)).await;
        }
        // Tombstone GC, the purging of expired values and the compaction itself add some time.
        pass(GRACE_S + INTERVAL_S + 190).await;
        assert_eq!(node.files_with(SECRET), Vec::<String>::new());
        assert_eq!(stored(instance, SPACE).len(), 0);
    });
}
