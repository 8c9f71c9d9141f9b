//! Rows that no room for reads holds: one is read at a time, whatever shards are asked.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    CellRef, ClusteringKey, Mutation, PartitionUpdate, PartitionUpdateBuilder, Partitions,
    ReadCommand, RowBuilder, Slice, Slices,
};
use cql_types::{Consistency, PartitionKey, Seconds, WriteTime};
use messina_sim::machine::{Client, Machine, Node};
use node_coordinator::{Coordinator, PendingRead, ReadError, ReadPage, WriteKind};
use node_env::Deadline;
use node_env::simulation::run;

/// A value fits into a segment of the simulated log.
const VALUE_BYTES: usize = 30_000;
const VALUES: u16 = 20;

fn coordinator(node: &Node, shard: usize) -> &Rc<Coordinator> {
    let shard = node.shards.get(shard).unwrap();
    shard.service.executor.coordinator()
}

async fn create(node: &Node, table: &str) -> Client {
    let mut client = node.connect(0).await.unwrap();
    for text in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        table,
    ] {
        client.query(text).await.unwrap();
    }
    client
}

async fn write(node: &Node, update: PartitionUpdate) {
    let coordinator = coordinator(node, 0);
    let state = coordinator.state();
    let table = state.schema.table("k", "t").unwrap();
    let mutation = Mutation::new(table, key(), update);
    let written = coordinator.write(
        &state,
        vec![mutation],
        Consistency::One.into(),
        WriteKind::Unlogged,
    );
    let position = coordinator
        .await_write(written.unwrap(), Consistency::One.into())
        .await
        .unwrap();
    coordinator.durable_at(position).await.unwrap();
}

/// Writes a row of 600 KB, in columns of their own.
async fn write_large_row(node: &Node) {
    let columns: Vec<String> = (0..VALUES).map(|n| format!("c{n} blob")).collect();
    let columns = columns.join(", ");
    create(
        node,
        &format!("CREATE TABLE k.t (p int PRIMARY KEY, {columns})"),
    )
    .await;
    let state = coordinator(node, 0).state();
    for column in state.schema.table("k", "t").unwrap().regulars() {
        let mut row = RowBuilder::new();
        row.set(column.number, WriteTime(1), &[7; VALUE_BYTES]);
        let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
        write(node, update).await;
    }
}

fn key() -> PartitionKey {
    PartitionKey::from_components(&[&1_i32.to_be_bytes()]).unwrap()
}

fn read(node: &Node, shard: usize) -> PendingRead {
    let coordinator = coordinator(node, shard);
    let state = coordinator.state();
    let table = Arc::clone(state.schema.table("k", "t").unwrap());
    let mut command = ReadCommand::all_of(&table, Partitions::Keys(vec![key()]), Seconds(0));
    command.slices = Slices::new(vec![Slice::row(&[])]);
    coordinator.read_async(state, table, command, Consistency::One.into())
}

fn is_whole(page: &ReadPage) -> bool {
    page.byte_count() > VALUE_BYTES as u64 * u64::from(VALUES)
}

#[test]
fn one_large_row_is_read_at_a_time_on_all_shards_together() {
    run(async {
        let mut machine = Machine::new(1);
        let node = machine.boot(2).await.unwrap();
        write_large_row(&node).await;
        let first = read(&node, 0).await.unwrap();
        assert!(is_whole(&first));
        // Its client has not taken the answer yet.
        let mut second = read(&node, 1);
        let while_first = Deadline::after(Duration::from_secs(1));
        assert!(while_first.run(&mut second).await.is_err());
        drop(first);
        let second = second.await.unwrap();
        assert!(is_whole(&second));
        let third = read(&node, 1).await.unwrap_err();
        assert!(matches!(third, ReadError::Overloaded { .. }), "{third}");
    });
}

/// The static row is as large, and nobody asks for more of it than an element.
#[test]
fn a_large_static_row_is_read_only_as_far_as_it_is_asked_for() {
    run(async {
        let mut machine = Machine::new(2);
        let node = machine.boot(2).await.unwrap();
        let table =
            "CREATE TABLE k.t (p int, c int, v int, m map<int, blob> STATIC, PRIMARY KEY (p, c))";
        let mut client = create(&node, table).await;
        let state = coordinator(&node, 0).state();
        let map = state.schema.table("k", "t").unwrap().statics()[0].number;
        for element in 0..i32::from(VALUES) {
            let mut row = RowBuilder::new();
            let value = CellRef::live(WriteTime(1), &[7; VALUE_BYTES]);
            row.element(map, &element.to_be_bytes(), value);
            let mut update = PartitionUpdateBuilder::new();
            update.static_row(row.take());
            write(&node, update.finish()).await;
        }
        let whole = read(&node, 0).await.unwrap();
        assert!(is_whole(&whole));
        // Its client has not taken the answer yet, so there is no room for another one.
        for rows in [0, 1] {
            for (text, bytes) in [
                ("SELECT count(*) FROM k.t", 8),
                ("SELECT p FROM k.t", 4),
                ("SELECT DISTINCT p FROM k.t", 4),
                ("SELECT v FROM k.t WHERE p = 1", 4 * rows),
                ("SELECT m[3] FROM k.t WHERE p = 1", VALUE_BYTES),
            ] {
                let answer = client.query(text).await.unwrap();
                let cells = answer.cells();
                let cells: Vec<_> = cells.iter().flatten().collect();
                assert_eq!(cells.len(), 1, "{text}");
                let found = cells[0].as_ref().map_or(0, Vec::len);
                assert_eq!(found, bytes, "{text}");
            }
            let row = "INSERT INTO k.t (p, c, v) VALUES (1, 1, 1)";
            client.query(row).await.unwrap();
        }
        drop(whole);
    });
}
