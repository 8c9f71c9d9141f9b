//! A global index that is dropped while a node cannot learn of it.

use cql_mutation::index_partition;
use cql_protocol::OutgoingParameters;
use cql_schema::IndexTarget;
use cql_types::Consistency::{One, Quorum};
use cql_types::{CqlType, PartitionKey};
use node_env::InjectedBugs;
use tokio::time::sleep;

use super::super::super::isolate;
use super::super::{Cluster, SECOND};
use super::{INDEX, insert};
use crate::machine::run;

#[test]
fn a_node_that_is_cut_off_gives_no_partial_answer_from_it() {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 1, &[INDEX]).await;
        cluster.stop_balancer().await;
        let (stale, state) = (cluster.node(3), cluster.node(3).state());
        let (base, index) = (
            state.schema.table("k", "t").unwrap(),
            state.views().next().unwrap(),
        );
        let is_indexed_there = |a: &i32| {
            let key =
                index_partition(&CqlType::Int, IndexTarget::Whole, &[&a.to_be_bytes()]).unwrap();
            state.owner(index.id, index.token(&key)).is_some()
        };
        let is_stored_elsewhere = |p: &i32| {
            let key = PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
            state.owner(base.id, base.token(&key)).is_none()
        };
        let a = (0..100).find(is_indexed_there).unwrap();
        let p = (0..100).find(is_stored_elsewhere).unwrap();
        let select = format!("SELECT p FROM k.t WHERE a = {a} ALLOW FILTERING");

        isolate(&cluster.network, 3);
        sleep(20 * SECOND).await;
        cluster.node(1).run(One, "DROP INDEX k.on_a").await;
        cluster.node(1).run(Quorum, &insert(p, 0, a)).await;

        let mut client = stale.node.connect(0).await.unwrap();
        let answer = client
            .query_with(&select, &OutgoingParameters::new(Quorum))
            .await;
        let error = answer.map(|rows| rows.cells()).unwrap_err().to_string();
        assert!(error.contains("Unavailable"), "{error}");
        assert!(stale.run(One, &select).await.is_empty());
    });
}
