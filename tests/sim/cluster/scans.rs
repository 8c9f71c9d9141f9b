//! Scans of replicas that have their tablets on several shards.

use std::ops::Bound;
use std::sync::Arc;

use cql_mutation::{Partitions, ReadCommand};
use cql_protocol::OutgoingParameters;
use cql_schema::Table;
use cql_types::Consistency::{All, One};
use cql_types::{PartitionKey, Seconds};

use super::{Member, cluster_of};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

fn table_of(member: &Member) -> Arc<Table> {
    let state = member.node.shared.published.load();
    Arc::clone(state.schema.table("k", "t").unwrap())
}

fn keys_by_token(table: &Table) -> Vec<i32> {
    let key = |p: &i32| PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
    let mut keys = Vec::from_iter(0..60);
    keys.sort_by_key(|p| table.token(&key(p)));
    keys
}

/// A coordinator limits the visits of each response of a replica.
#[test]
fn a_page_that_uses_up_its_visits_without_a_row_does_not_end_the_scan() {
    run(1, async {
        let (_network, members) = cluster_of(1, 1, &[TABLE]).await;
        let (member, table) = (&members[0], table_of(&members[0]));
        let mut keys = keys_by_token(&table);
        let last = keys.pop().unwrap();
        member.insert(All, "k.t", last).await.unwrap();
        for key in keys {
            let delete = format!("DELETE FROM k.t WHERE p = {key}");
            member.request(All, &delete).await.unwrap();
        }
        let coordinator = member.node.shards[0].service.executor.coordinator();
        for visits in 1..60 {
            let (start, end) = (Bound::Unbounded, Bound::Unbounded);
            let mut command =
                ReadCommand::all_of(&table, Partitions::Range { start, end }, Seconds(0));
            (command.page.rows, command.page.visits) = (100, visits);
            let mut rows = 0;
            loop {
                let (state, table) = (coordinator.state(), Arc::clone(&table));
                let reading = coordinator.read_async(state, table, command.clone(), One.into());
                let page = reading.await.unwrap();
                rows += page.row_count();
                command.resume = page.more;
                if command.resume.is_none() {
                    break;
                }
            }
            assert_eq!(rows, 1, "{visits} visits");
        }
    });
}

/// The second node has one shard, and the others have two.
#[test]
fn a_page_that_the_last_row_fills_is_no_digest_mismatch() {
    run(1, async {
        let (_network, members) = cluster_of(3, 1, &[TABLE]).await;
        let first = keys_by_token(&table_of(&members[0]))[0];
        members[0].insert(All, "k.t", first).await.unwrap();
        let parameters = OutgoingParameters {
            page_size: Some(1),
            ..OutgoingParameters::new(All)
        };
        for member in &members {
            let mut client = member.node.connect(0).await.unwrap();
            let page = client.query_with("SELECT p FROM k.t", &parameters).await;
            assert_eq!(page.unwrap().cells().len(), 1);
            assert_eq!(member.counters().digest_mismatches.get(), 0);
        }
    });
}
