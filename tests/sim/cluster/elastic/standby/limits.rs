//! What others cannot do with a table while it is copied, or after its source has dropped it.

use cql_types::Consistency::{One, Quorum};
use node_config::{Config, TtlPeriod};
use node_env::Clock as _;
use tokio::time::sleep;

use super::super::super::view_check::await_builds;
use super::super::{Cluster, SECOND, TABLE};
use super::{
    FOLLOWER, INSERT, PROMOTE, STRONG, is_refused, read_only, session, set_standby, writable,
};
use crate::machine::run;

#[test]
fn others_can_only_delete_until_a_unique_index_is_rebuilt() {
    run(1, async {
        let cluster = Cluster::new(1, 1, STRONG).await;
        let member = cluster.node(1);
        member.run(One, "CREATE UNIQUE INDEX ON k.t (v)").await;
        member
            .run(One, &set_standby("t", "copying", FOLLOWER, ""))
            .await;
        let mut follower = session(member, FOLLOWER).await;
        for statement in [INSERT, "INSERT INTO k.t (p, v) VALUES (1, 0)"] {
            follower.query(statement).await.unwrap();
        }
        let insert = "INSERT INTO k.t (p, v) VALUES (2, 2)";
        assert!(is_refused(
            member.request(Quorum, insert).await,
            "takes no values until"
        ));

        member.run(One, &writable("t")).await;
        sleep(10 * SECOND).await;
        assert!(is_refused(
            member.request(Quorum, insert).await,
            "rows violate it"
        ));
        follower
            .query("UPDATE k.t SET v = 3 WHERE p = 3")
            .await
            .unwrap();
        member
            .run(Quorum, "UPDATE k.t SET v = null WHERE p = 1")
            .await;
        await_builds(&cluster.members).await;
        member.run(Quorum, insert).await;
    });
}

#[test]
fn a_reader_of_the_feed_is_told_of_the_copy() {
    run(1, async {
        let table = format!("{TABLE} WITH cdc = {{'enabled': true}}");
        let cluster = Cluster::new(1, 1, &table).await;
        let member = cluster.node(1);
        member.run(One, &read_only("copying")).await;
        let read = member.request(Quorum, "SELECT p FROM CHANGES(k.t)").await;
        let why = "CDC is not enabled for the table while a follower copies it";
        assert!(is_refused(read, why));
    });
}

#[test]
fn no_row_of_a_detached_table_expires_until_the_promotion() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, e bigint TTL)";
        let cluster = Cluster::new(1, 1, table).await;
        let member = cluster.node(1);
        let soon = member.machine.sim.clock.wall_micros() / 1_000_000 + 10;
        member
            .run(One, &format!("INSERT INTO k.t (p, e) VALUES (0, {soon})"))
            .await;
        member.run(One, &read_only("detached")).await;
        let mut config = Config::clone(&member.node.shared.config.load());
        config.options.row_ttl_period_in_seconds = TtlPeriod(1);
        member.node.shared.config.publish(config);
        sleep(70 * SECOND).await;
        assert_eq!(member.keys("k.t").await, [0]);
        member.run(One, PROMOTE).await;
        sleep(60 * SECOND).await;
        assert!(member.keys("k.t").await.is_empty());
    });
}
