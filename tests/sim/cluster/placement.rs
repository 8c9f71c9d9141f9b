//! Where the tablets of a new table lie and how many there are, and what its client is told.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, cluster_of, isolate};
use crate::machine::run;

/// Creates a table; gives its warnings, the number of its tablets, and that of its nodes.
async fn create(member: &Member, keyspace: &str, table: &str) -> (String, usize, usize) {
    let warnings = member
        .warnings(&format!(
            "CREATE TABLE {keyspace}.{table} (p int PRIMARY KEY)"
        ))
        .await;
    let state = member.node.shared.published.load();
    let id = state.schema.table(keyspace, table).unwrap().id;
    let tablets = state.tablets.get(id).unwrap().tablets();
    let replicas = tablets.iter().flat_map(|tablet| &tablet.replicas);
    (
        warnings,
        tablets.len(),
        BTreeSet::from_iter(replicas.map(|replica| replica.host)).len(),
    )
}

fn keyspace(name: &str, factor: u32, tablets: &str) -> String {
    format!(
        "CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {factor}}} AND tablets = {tablets}"
    )
}

#[test]
fn new_tables_avoid_a_node_that_is_long_down_if_they_can() {
    run(1, async {
        let (network, members) =
            cluster_of(4, 1, &[&keyspace("wide", 4, "{'enabled': true}")]).await;
        isolate(&network, 4);
        sleep(Duration::from_secs(5)).await;
        let (warning, _, nodes) = create(&members[0], "k", "during_restart").await;
        assert!(
            nodes == 4 && warning.contains("has replicas on nodes that are down (127.0.0.4)"),
            "{nodes}: {warning}"
        );

        sleep(HEAL_TIMEOUT).await;
        let (warning, _, nodes) = create(&members[1], "k", "t").await;
        assert!(
            nodes == 3 && warning.contains("has no replicas on nodes that are down (127.0.0.4)"),
            "{nodes}: {warning}"
        );
        members[0].request(All, "SELECT p FROM k.t").await.unwrap();
        members[0].request(One, "TRUNCATE k.t").await.unwrap();
        let (warning, _, nodes) = create(&members[1], "wide", "t").await;
        assert!(
            nodes == 4 && warning.contains("ALL and TRUNCATE fail"),
            "{nodes}: {warning}"
        );

        network.heal();
        sleep(HEAL_TIMEOUT).await;
        let (warning, _, nodes) = create(&members[3], "k", "after").await;
        assert_eq!((&*warning, nodes), ("", 4));
    });
}

#[test]
fn a_table_of_a_single_node_says_that_it_lacks_replicas() {
    run(1, async {
        let (_network, members) = cluster_of(1, 1, &[]).await;
        let only = &members[0];
        let three = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}";
        let warning = only.warnings(three).await;
        assert!(
            warning.contains("get the missing replicas when nodes join"),
            "{warning}"
        );
        let (warning, ..) = create(only, "k", "t").await;
        assert!(
            warning.contains("has 1 replica, and keyspace k asks for 3"),
            "{warning}"
        );
        let read = only.request(Quorum, "SELECT p FROM k.t").await.map(drop);
        for response in [read, only.insert(Quorum, "k.t", 1).await] {
            let rejection = response.unwrap_err().to_string();
            assert!(rejection.contains("has 1 of the 3 replicas"), "{rejection}");
        }
        only.insert(One, "k.t", 1).await.unwrap();
    });
}

#[test]
fn a_keyspace_says_how_many_tablets_its_tables_have() {
    for nodes in [1, 3] {
        run(1, async {
            let (_network, members) = cluster_of(nodes, 1, &[]).await;
            let (first, factor) = (&members[0], nodes.into());
            for (initial, count) in [(1, 1), (3, 4), (128, 128), (131_072, 0)] {
                let name = format!("k{initial}");
                assert_eq!(
                    first
                        .warnings(&keyspace(
                            &name,
                            factor,
                            &format!("{{'initial': {initial}}}")
                        ))
                        .await,
                    ""
                );
                let (warning, tablets, _) = create(first, &name, "t").await;
                if count == 0 {
                    assert!(
                        warning.contains(&format!("has {tablets} tablets")),
                        "{warning}"
                    );
                } else {
                    assert_eq!((&*warning, tablets), ("", count));
                }
                first.insert(All, &format!("{name}.t"), 1).await.unwrap();
                assert_eq!(first.keys(&format!("{name}.t")).await, [1]);
            }
            let vnodes = keyspace("plain", factor, "{'enabled': false}");
            assert_eq!(first.warnings(&vnodes).await, "");
            let alter = "ALTER KEYSPACE k1 WITH tablets = {'enabled': false}";
            let refusal = first.request(One, alter).await.unwrap_err().to_string();
            assert!(refusal.contains("cannot be switched"), "{refusal}");
            assert_eq!(create(first, "plain", "t").await.0, "");
        });
    }
}
