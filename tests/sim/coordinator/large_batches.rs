//! Logged batches about as large as a log takes: written whole, or refused before anything is.

use std::sync::Arc;

use cql_mutation::{ClusteringKey, Liveness, Mutation, PartitionUpdate, RowBuilder};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, ShardId, WriteTime};
use messina_sim::machine::Machine;
use node_coordinator::{WriteError, WriteKind};
use node_env::simulation::run;

fn insert(table: &Table, number: i32) -> Mutation {
    let mut row = RowBuilder::new();
    row.liveness(Liveness::non_expiring(WriteTime(1)));
    let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.take());
    let key = PartitionKey::from_components(&[&number.to_be_bytes()]).unwrap();
    Mutation::new(table, key, update)
}

#[test]
fn a_batch_that_does_not_fit_into_the_log_of_a_shard_is_refused() {
    run(async {
        let mut machine = Machine::new(1);
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for text in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
        ] {
            client.query(text).await.unwrap();
        }
        let coordinator = node.shards.first().unwrap().service.executor.coordinator();
        let state = coordinator.state();
        let table = Arc::clone(state.schema.table("k", "t").unwrap());
        // Nearly all of it is for one shard.
        let inserts = (0..).map(|number| insert(&table, number));
        let (mut first, mut second) = (Vec::new(), Vec::new());
        for insert in inserts.take(2_000) {
            match state.owner(table.id, insert.token).unwrap() {
                ShardId(0) => first.push(insert),
                _ => second.push(insert),
            }
        }
        let (mut written, mut refused) = (0, 0);
        let most = machine.options.storage.log.body_max();
        let usual = first.first().unwrap().encoded_len();
        for count in most / (usual + 10)..=most / usual + 1 {
            let rows = first.iter().take(count).chain(second.first());
            let rows = rows.cloned().collect();
            let outcome =
                coordinator.write(&state, rows, Consistency::One.into(), WriteKind::Logged);
            match coordinator
                .await_write(outcome.unwrap(), Consistency::One.into())
                .await
            {
                Ok(_) => written += 1,
                Err(WriteError::Rejected { .. }) => refused += 1,
                Err(error) => panic!("{count} rows: {error}"),
            }
        }
        assert!(written > 0 && refused > 0, "{written}, {refused}");
    });
}
