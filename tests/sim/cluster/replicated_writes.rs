//! Writes that a shard coordinates together share messages, and succeed or fail each by itself.

use cql_mutation::{ClusteringKey, Liveness, Mutation, PartitionUpdate, RowBuilder};
use cql_types::Consistency::All;
use cql_types::{PartitionKey, WriteTime};
use node_coordinator::{WriteKind, WriteOutcome};
use node_env::injection::{Action, Parameters, Times};
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, cluster};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

/// Begins the inserts of these keys at ALL in one poll, and returns whether each has succeeded.
async fn insert_together(member: &Member, keys: impl Iterator<Item = i32>) -> Vec<bool> {
    let coordinator = member.node.shards[0].service.executor.coordinator();
    let state = coordinator.state();
    let table = state.schema.table("k", "t").unwrap();
    let outcomes = Vec::from_iter(keys.map(|key| {
        let mut row = RowBuilder::new();
        row.liveness(Liveness::non_expiring(WriteTime(1)));
        let update = PartitionUpdate::of_row(ClusteringKey::default(), row.finish());
        let key = PartitionKey::from_slice(&key.to_be_bytes()).unwrap();
        let mutations = vec![Mutation::new(table, key, update)];
        coordinator
            .write(&state, mutations, All.into(), WriteKind::Unlogged)
            .unwrap()
    }));
    let mut results = Vec::new();
    for outcome in outcomes {
        assert!(matches!(outcome, WriteOutcome::InFlight(_)));
        results.push(coordinator.await_write(outcome, All.into()).await.is_ok());
    }
    results
}

#[test]
fn a_failed_write_of_a_shared_message_gets_a_hint_and_fails_no_other() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        // The first write opens the connections.
        assert_eq!(insert_together(&members[0], 0..1).await, [true]);

        let injections = &members[2].node.shared.env.injections;
        let once = Times::Once { skip: 5 };
        injections
            .enable("rpc_receive_write", Action::Fail, once, Parameters::new())
            .unwrap();
        let counters = members[0].node.shared.endpoint.counters();
        let saved = || counters.calls.get() - counters.call_messages.get();
        let before = saved();
        let results = insert_together(&members[0], 1..21).await;
        assert_eq!(results.iter().filter(|is_ok| !**is_ok).count(), 1);
        // Two messages have carried 40 requests; the counters also have those of background work.
        assert!(saved() >= before + 30, "{} after {before}", saved());

        sleep(HEAL_TIMEOUT).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await.len(), 21);
        }
    });
}
