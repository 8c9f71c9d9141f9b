//! Where the tablets of a new table lie and how many there are, and what its client is told.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, cluster_of, isolate};
use crate::machine::{Machine, run};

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
        assert_eq!(
            create(&members[3], "k", "after").await,
            (String::new(), 64, 4)
        );
    });
}

#[test]
fn a_table_of_a_single_node_says_that_it_keeps_one_replica() {
    run(1, async {
        let (network, mut members) = cluster_of(1, 1, &[]).await;
        let three = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}";
        let warning = members[0].warnings(three).await;
        assert!(
            warning.contains("until the table is recreated"),
            "{warning}"
        );
        let (warning, ..) = create(&members[0], "k", "t").await;
        assert!(
            warning.contains("has 1 replica, and keyspace k asks for 3"),
            "{warning}"
        );
        for number in 2..=3 {
            members.push(Member::start(number, Machine::in_network(&network, number, 1)).await);
        }
        for member in &members {
            let read = member.request(Quorum, "SELECT p FROM k.t").await.map(drop);
            for response in [read, member.insert(Quorum, "k.t", 1).await] {
                let rejection = response.unwrap_err().to_string();
                assert!(rejection.contains("has 1 of the 3 replicas"), "{rejection}");
            }
        }
        let warning = members[0]
            .warnings(&keyspace("wide", 4, "{'enabled': true}"))
            .await;
        assert!(
            warning.contains("tables cannot be created in it"),
            "{warning}"
        );
        let alter = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";
        let warning = members[0].warnings(alter).await;
        assert!(warning.contains("datacenter1 keeps 3"), "{warning}");
        members[0].request(One, "DROP TABLE k.t").await.unwrap();
        assert_eq!(create(&members[0], "k", "t").await, (String::new(), 64, 3));
        members[1].insert(Quorum, "k.t", 1).await.unwrap();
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
            for statement in [
                &keyspace("plain", factor, "{'enabled': false}"),
                "ALTER KEYSPACE plain WITH tablets = {'enabled': false}",
            ] {
                assert!(first.warnings(statement).await.contains("has no effect"));
            }
            assert_eq!(create(first, "plain", "t").await.0, "");
        });
    }
}
