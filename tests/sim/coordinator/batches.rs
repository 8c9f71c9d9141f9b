//! Batches over several shards when something comes between: a table is dropped, tablets move, the commit log shrinks.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{
    ClusteringKey, Liveness, Mutation, PartitionUpdate, Partitions, ReadCommand, RowBuilder, Slice,
    Slices,
};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, Seconds, ShardId, Uuid, WriteTime};
use messina_sim::machine::{Machine, Node};
use node_coordinator::{Coordinator, ReadOutcome, ShardView, WriteError, WriteKind, WriteOutcome};
use node_env::Deadline;
use node_env::files::Crash;
use node_env::simulation::run;
use rstest::rstest;
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;
use system_tables::types::BatchStage;

/// Enough for every shard and several tablets.
const KEYS: i32 = 16;

/// Whatever is done later has been done by then.
const LATER: Duration = Duration::from_secs(60);

fn coordinator(node: &Node) -> &Rc<Coordinator> {
    let shard = node.shards.first().unwrap();
    shard.service.executor.coordinator()
}

fn partition(key: i32) -> PartitionKey {
    PartitionKey::from_components(&[&key.to_be_bytes()]).unwrap()
}

fn row_of(table: &Table, key: i32, value_bytes: usize) -> Mutation {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(1)));
    for column in table.regulars() {
        row.set(column.number, WriteTime(1), &vec![7; value_bytes]);
    }
    let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
    Mutation::new(table, partition(key), update)
}

async fn query(node: &Node, text: &str) -> Vec<i32> {
    let mut client = node.connect(0).await.unwrap();
    let answer = client.query(text).await.unwrap();
    let cells = answer.cells().into_iter().flatten().flatten();
    cells
        .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
        .collect()
}

async fn keys_written(node: &Node) -> BTreeSet<i32> {
    let keys = query(node, "SELECT p FROM k.t").await;
    keys.into_iter().collect()
}

async fn start_with_tables(machine: &mut Machine) -> Node {
    let node = machine.boot(2).await.unwrap();
    for text in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY, v blob)",
        "CREATE TABLE k.u (p int PRIMARY KEY)",
    ] {
        query(&node, text).await;
    }
    node
}

/// Writes a logged batch that arrived when the cluster was in this state.
async fn write_batch(
    node: &Node,
    arrived: &Rc<ShardView>,
    batch: Vec<Mutation>,
) -> Result<(), WriteError> {
    let coordinator = coordinator(node);
    let writing = coordinator.write(arrived, batch, Consistency::One.into(), WriteKind::Logged)?;
    coordinator
        .await_write(writing, Consistency::One.into())
        .await
        .map(drop)
}

#[rstest]
#[case::while_the_node_runs(false)]
#[case::at_the_next_start(true)]
fn a_refused_batch_is_not_finished_later(#[case] starts_again: bool) {
    run(async {
        let mut machine = Machine::new(1);
        let mut node = start_with_tables(&mut machine).await;
        let arrived = coordinator(&node).state();
        let table = |name| arrived.schema.table("k", name).unwrap();
        let mut batch: Vec<Mutation> = (0..KEYS).map(|key| row_of(table("t"), key, 1)).collect();
        batch.push(row_of(table("u"), 1, 0));
        query(&node, "DROP TABLE k.u").await;
        let refused = write_batch(&node, &arrived, batch).await.unwrap_err();
        assert!(matches!(refused, WriteError::Rejected { .. }), "{refused}");
        if starts_again {
            drop(arrived);
            machine.crash(Some(node), Crash::Process, 1).await;
            node = machine.boot(2).await.unwrap();
        }
        tokio::time::sleep(LATER).await;
        assert_eq!(keys_written(&node).await, BTreeSet::new());
    });
}

#[test]
fn an_unlogged_batch_that_is_written_in_part_is_not_called_refused() {
    run(async {
        let mut machine = Machine::new(1);
        let node = start_with_tables(&mut machine).await;
        let arrived = coordinator(&node).state();
        let table = |name| arrived.schema.table("k", name).unwrap();
        let mut batch: Vec<Mutation> = (0..KEYS).map(|key| row_of(table("t"), key, 1)).collect();
        batch.push(row_of(table("u"), 1, 0));
        query(&node, "DROP TABLE k.u").await;
        let coordinator = coordinator(&node);
        let writing = coordinator.write(
            &arrived,
            batch,
            Consistency::One.into(),
            WriteKind::Unlogged,
        );
        let failed = coordinator
            .await_write(writing.unwrap(), Consistency::One.into())
            .await
            .unwrap_err();
        // Who is told that nothing was written may send all of it again.
        assert!(matches!(failed, WriteError::Unknown { .. }), "{failed}");
        assert!(!keys_written(&node).await.is_empty());
    });
}

/// The changes of files that the write of a batch makes are fewer.
const CHANGES_MAX: u64 = 16;

/// How much of a batch is there after a crash `changes` into it, if its tablets parted after it had arrived.
fn written_of_parted(changes: u64) -> (usize, usize) {
    run(async {
        let mut machine = Machine::new(1);
        let node = start_with_tables(&mut machine).await;
        let arrived = coordinator(&node).state();
        let table = arrived.schema.table("k", "t").unwrap();
        let owner = |state: &ShardView, key| state.owner(table.id, table.token(&partition(key)));
        // Another shard has all of it, so that shard is sent the whole batch.
        let keys = (0..KEYS).filter(|key| owner(&arrived, *key) == Some(ShardId(1)));
        let keys: Vec<i32> = keys.collect();
        // Every shard has a log before the batch comes.
        for key in 0..KEYS {
            query(&node, &format!("INSERT INTO k.u (p) VALUES ({key})")).await;
        }
        let moved = table.token(&partition(*keys.first().unwrap()));
        node.move_tablet(moved, 1, 0).await.unwrap();
        let now = coordinator(&node).state();
        let owners: BTreeSet<_> = keys.iter().map(|key| owner(&now, *key)).collect();
        assert_eq!(owners, BTreeSet::from([Some(ShardId(0)), Some(ShardId(1))]));
        let batch = keys.iter().map(|key| row_of(table, *key, 1)).collect();
        machine.sim.files.go_down_after(changes);
        let patience = Deadline::after(Duration::from_secs(1));
        let answer = patience.run(write_batch(&node, &arrived, batch)).await;
        drop((arrived, now));
        let power = Crash::Power { seed: changes };
        machine.crash(Some(node), power, changes).await;
        let node = machine.boot(2).await.unwrap();
        let written = keys_written(&node).await.len();
        assert!(!matches!(answer, Ok(Ok(()))) || written == keys.len());
        (written, keys.len())
    })
}

#[test]
fn a_batch_is_whole_though_its_tablets_part_on_the_way() {
    let found: BTreeSet<_> = (0..CHANGES_MAX).map(written_of_parted).collect();
    let (_, all) = *found.first().unwrap();
    assert_eq!(found, BTreeSet::from([(0, all), (all, all)]));
}

/// An entry of the batch log as an earlier run leaves it: of one row, behind its length.
async fn leave_entry(node: &Node, written_at: i64, mutation: &Mutation) {
    let mut bytes = Vec::new();
    mutation.encode(&mut bytes);
    let mut data = u32::try_from(bytes.len()).unwrap().to_be_bytes().to_vec();
    data.append(&mut bytes);
    let key = batchlog_v2::Key {
        version: 1,
        stage: BatchStage::Initial,
        shard: 0,
    };
    let row = batchlog_v2::Row {
        written_at: Timestamp(written_at),
        id: Uuid::nil(),
        data,
    };
    let entry = batchlog_v2::insert(&key, &row, WriteTime(1));
    let coordinator = coordinator(node);
    let state = coordinator.state();
    let entry = entry.into_mutations().unwrap();
    let writing = coordinator.write(&state, entry, Consistency::One.into(), WriteKind::Unlogged);
    let position = coordinator
        .await_write(writing.unwrap(), Consistency::One.into())
        .await
        .unwrap();
    coordinator.durable_at(position).await.unwrap();
}

#[test]
fn a_batch_is_replayed_although_the_commit_log_has_become_too_small_for_it() {
    run(async {
        let mut machine = Machine::new(1);
        let node = start_with_tables(&mut machine).await;
        let state = coordinator(&node).state();
        let table = state.schema.table("k", "t").unwrap();
        for (written_at, key, value_bytes) in [(1, 1, 1), (2, 2, 20_000), (3, 3, 1)] {
            leave_entry(&node, written_at, &row_of(table, key, value_bytes)).await;
        }
        drop(state);
        machine.crash(Some(node), Crash::Process, 1).await;
        // The log takes frames of half a segment, so not the large row.
        machine.options.storage.log.segment_bytes = 16 << 10;
        let node = machine.boot(2).await.unwrap();
        assert_eq!(keys_written(&node).await, BTreeSet::from([1, 2, 3]));
        let entries = "SELECT shard FROM system.batchlog_v2";
        assert_eq!(query(&node, entries).await, [0; 0]);
        machine.crash(Some(node), Crash::Process, 1).await;
        let node = machine.boot(2).await.unwrap();
        assert_eq!(keys_written(&node).await, BTreeSet::from([1, 2, 3]));
    });
}

#[test]
fn a_write_that_has_moved_keeps_its_deadline() {
    run(async {
        let mut machine = Machine::new(1);
        let node = start_with_tables(&mut machine).await;
        let (coordinator, arrived) = (coordinator(&node), coordinator(&node).state());
        let table = arrived.schema.table("k", "t").unwrap();
        let token = |key| table.token(&partition(key));
        let keys = (0..KEYS).filter(|key| arrived.owner(table.id, token(*key)) == Some(ShardId(1)));
        let keys = Vec::from_iter(keys);
        node.move_tablet(token(keys[0]), 1, 0).await.unwrap();
        let batch = keys.iter().map(|key| row_of(table, *key, 1)).collect();
        let writing =
            coordinator.write(&arrived, batch, Consistency::One.into(), WriteKind::Logged);
        let Ok(WriteOutcome::OtherShard(request)) = writing else {
            panic!("it is not sent to its former shard");
        };
        let deadline = request.deadline();
        let response = coordinator.shard_response(request).await;
        // The response has taken most of the time, and then the disk hangs.
        tokio::time::sleep(deadline.remaining() * 3 / 4).await;
        machine.stall.hold(LATER);
        let again = coordinator.on_shard_write(response, Consistency::One, deadline);
        let written = coordinator.await_write(again.unwrap(), Consistency::One.into());
        let grace = Deadline::after(deadline.remaining() * 2);
        grace.run(written).await.expect("it waits").unwrap_err();
    });
}

#[test]
fn a_read_that_has_moved_keeps_its_deadline() {
    run(async {
        let mut machine = Machine::new(1);
        let node = start_with_tables(&mut machine).await;
        let (coordinator, arrived) = (coordinator(&node), coordinator(&node).state());
        let table = arrived.schema.table("k", "t").unwrap();
        let token = |key| table.token(&partition(key));
        let key_on = |shard| {
            let is_there = |key: &i32| arrived.owner(table.id, token(*key)) == Some(ShardId(shard));
            (0..KEYS).find(is_there).unwrap()
        };
        // The first write to a shard makes its commit log segment.
        let row = || vec![row_of(table, key_on(1), 1)];
        write_batch(&node, &arrived, row()).await.unwrap();
        // After any move, a shard sends back the reads that were routed before it.
        node.move_tablet(token(key_on(0)), 0, 1).await.unwrap();
        let keys = Partitions::Keys(vec![partition(key_on(1))]);
        let mut command = ReadCommand::all_of(table, keys, Seconds(0));
        command.slices = Slices::new(vec![Slice::row(&[])]);
        let reading = coordinator.read(&arrived, table, &command, Consistency::One.into());
        let Ok(ReadOutcome::OtherShard(request)) = reading else {
            panic!("it is not sent to the other shard");
        };
        let deadline = request.deadline();
        let response = coordinator.shard_response(request).await;
        // The response has taken most of the time, and then the read meets a row whose sync hangs.
        tokio::time::sleep(deadline.remaining() * 3 / 4).await;
        machine.stall.hold(LATER);
        let state = coordinator.state();
        let writing =
            Deadline::after(Duration::from_millis(10)).run(write_batch(&node, &state, row()));
        writing.await.unwrap_err();
        let again = coordinator.on_shard_read(response, Consistency::One, deadline);
        let page = coordinator.await_read(again.unwrap(), Consistency::One.into());
        let grace = Deadline::after(deadline.remaining() * 2);
        assert!(grace.run(page).await.expect("it waits").is_err());
    });
}
