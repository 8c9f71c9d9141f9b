//! `system.size_estimates` on nodes that hold a part of a table each.

use cql_types::Consistency::One;

use super::cluster;
use crate::machine::run;

#[test]
fn each_node_estimates_the_tablets_that_it_holds() {
    run(1, async {
        let definitions = [
            "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
            "CREATE TABLE s.t (p int PRIMARY KEY)",
        ];
        let (_network, members) = cluster(1, &definitions).await;
        for batch in 0..15 {
            let inserts =
                (0..100).map(|key| format!("INSERT INTO s.t (p) VALUES ({});", batch * 100 + key));
            let batch = format!(
                "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                String::from_iter(inserts)
            );
            members[0].request(One, &batch).await.unwrap();
        }
        for member in &members {
            for shard in &member.node.shared.requests {
                shard.flush().await.unwrap();
            }
            let number = async |select: &str| member.request(One, select).await.unwrap()[0];
            let held = number(&format!(
                "SELECT CAST(count(*) AS int) FROM system.token_ring WHERE keyspace_name = 's' AND endpoint = '127.0.0.{}' ALLOW FILTERING",
                member.number
            ))
            .await;
            let all = number(
                "SELECT CAST(count(*) AS int) FROM system.token_ring WHERE keyspace_name = 's'",
            )
            .await;
            let of_table = "FROM system.size_estimates WHERE keyspace_name = 's'";
            assert_eq!(
                number(&format!("SELECT CAST(count(*) AS int) {of_table}")).await,
                held
            );
            let estimate = number(&format!(
                "SELECT CAST(sum(partitions_count) AS int) {of_table}"
            ))
            .await;
            let share = 1_500 * held / all;
            assert!(
                (share * 2 / 3..share * 3 / 2).contains(&estimate),
                "{estimate} of about {share}"
            );
        }
    });
}

#[test]
fn one_replica_lists_each_range() {
    run(1, async {
        let definitions = [
            "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 16}",
            "CREATE TABLE s.t (p int PRIMARY KEY)",
        ];
        let (_network, members) = cluster(1, &definitions).await;
        let count =
            "SELECT CAST(count(*) AS int) FROM system.size_estimates WHERE keyspace_name = 's'";
        let mut counts = Vec::new();
        for member in &members {
            counts.extend(member.request(One, count).await.unwrap());
        }
        counts.sort_unstable();
        assert_eq!(counts, [5, 5, 6]);
    });
}
