//! Rows with values of a column that a recovery under release 0.4 has taken back stay usable.

use cql_mutation::{CellRef, ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
use cql_schema::ColumnNumber;
use cql_types::Consistency::One;
use cql_types::{PartitionKey, WriteTime};
use node_env::InjectedBugs;

use super::super::Cluster;
use crate::machine::run;

#[test]
fn a_row_with_a_value_of_a_lost_column_is_repaired() {
    run(1, async {
        let definition = "CREATE TABLE k.t (p int PRIMARY KEY, v int)";
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, definition).await;
        let (first, state) = (cluster.node(1), cluster.node(1).state());
        let (table, value) = (state.schema.table("k", "t").unwrap(), 7_i32.to_be_bytes());
        let mut row = RowBuilder::new();
        for number in 0..=table.next_column() {
            row.cell(ColumnNumber(number), CellRef::live(WriteTime(1), &value));
        }
        let update = PartitionUpdate::of_row(ClusteringKey::new(&[]), row.finish());
        let key = PartitionKey::from_components(&[&value]).unwrap();
        let mutation = Mutation::new(table, key, update);
        let space = state.space(table.id, mutation.token).unwrap();
        let storage = &first.node.shared.storage;
        storage.import(vec![(space, mutation)]).await.unwrap();

        assert_eq!(first.repair_all().await, 2);
        assert_eq!(first.repair_all().await, 0, "the replicas agree");
        for member in &cluster.members {
            assert_eq!(member.run(One, "SELECT v FROM k.t").await, [7]);
        }
    });
}
