//! A role that is dropped and created again is another role.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use messina_sim::machine::Machine;
use node_cluster::ClusterFeature;
use node_env::SeededRng;
use node_env::injection::{Action, Parameters, Times};
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, INSERT, Member, cluster, isolate, texts};
use crate::machine::run;

/// The new role has the same password, and every right.
async fn recreate_ann(member: &Member) {
    for statement in [
        "DROP ROLE ann",
        "CREATE USER ann WITH PASSWORD 'ann' SUPERUSER",
    ] {
        member.request(One, statement).await.unwrap();
    }
}

#[test]
fn a_session_survives_changes_of_its_role_but_not_a_new_role_of_that_name() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let member = &members[0];
        let mut former = member.node.log_in(0, "ann").await.unwrap();
        for statement in [
            "ALTER ROLE ann WITH PASSWORD = 'other' AND LOGIN = false",
            "ALTER ROLE ann WITH LOGIN = true",
            "CREATE ROLE IF NOT EXISTS ann",
            "CREATE ROLE staff",
            "GRANT staff TO ann",
            "DROP ROLE staff",
        ] {
            member.request(One, statement).await.unwrap();
        }
        former.query(INSERT).await.unwrap();
        recreate_ann(member).await;
        // The connection is closed, so there is no error code.
        assert_eq!(former.query(INSERT).await.unwrap_err().code(), None);
        let mut current = member.node.log_in(0, "ann").await.unwrap();
        current.query(INSERT).await.unwrap();
        let ids = "SELECT role FROM system.messina_role_ids WHERE role IN ('ann', 'staff')";
        assert_eq!(texts(&mut current, ids).await, ["ann"]);
    });
}

#[test]
fn a_node_that_sees_both_changes_in_a_snapshot_tells_the_roles_apart() {
    const READ: &str = "SELECT key FROM system.local";
    run(1, async {
        let (network, members) = cluster(3).await;
        let grant = "GRANT DROP ON k.t TO ann";
        members[0].request(One, grant).await.unwrap();
        let lagging = &members[2].node;
        let mut idle = lagging.log_in(0, "ann").await.unwrap();
        let mut writer = lagging.log_in(1, "ann").await.unwrap();
        isolate(&network, 3);
        sleep(HEAL_TIMEOUT).await;
        recreate_ann(&members[0]).await;
        // More entries follow than a log keeps behind its snapshot.
        for number in 0..10 {
            let create = format!("CREATE ROLE r{number}");
            members[0].request(One, &create).await.unwrap();
        }
        for member in &members[..2] {
            let group0 = &member.node.shared.group0;
            group0.snapshot(HEAL_TIMEOUT).await.unwrap();
        }
        idle.query(READ).await.unwrap();
        // It is admitted under the former role, and can reach the log only under the new one.
        let (dropped, ()) = tokio::join!(writer.query("DROP TABLE k.t"), async {
            sleep(Duration::from_secs(1)).await;
            network.heal();
        });
        dropped.unwrap_err();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(idle.query(READ).await.unwrap_err().code(), None);
        let mut current = lagging.log_in(0, "ann").await.unwrap();
        current.query(INSERT).await.unwrap();
    });
}

#[test]
fn a_waiting_poll_gets_no_row_as_the_new_role() {
    const POLL: &str = "SELECT p FROM CHANGES(k.feed) WHERE position > 0x USING TIMEOUT 1h";
    run(1, async {
        let (_network, members) = cluster(1).await;
        let member = &members[0];
        for statement in [
            "CREATE TABLE k.feed (p int PRIMARY KEY) WITH cdc = {'enabled': true}",
            "GRANT SELECT ON k.feed TO ann",
        ] {
            member.request(One, statement).await.unwrap();
        }
        let mut former = member.node.log_in(0, "ann").await.unwrap();
        let (response, ()) = tokio::join!(former.query(POLL), async {
            sleep(Duration::from_secs(2)).await;
            recreate_ann(member).await;
            let insert = "INSERT INTO k.feed (p) VALUES (1)";
            member.request(One, insert).await.unwrap();
        });
        assert_eq!(response.unwrap_err().code(), Some(ErrorCode::Unauthorized));
    });
}

#[test]
fn roles_are_told_apart_before_the_cluster_stores_ids() {
    const READ: &str = "SELECT key FROM system.local";
    run(1, async {
        let (network, feature) = (SimNetwork::new(SeededRng::new(1)), ClusterFeature::RoleIds);
        let machine = Machine::in_network(&network, 1, 1).with_logins();
        let value = Parameters::from([("value".to_owned(), feature.name().to_owned())]);
        let injections = &machine.injections;
        injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        let member = Member::start(1, machine).await;
        sleep(Duration::from_secs(2)).await;
        let create = "CREATE USER ann WITH PASSWORD 'ann'";
        member.request(One, create).await.unwrap();
        let mut former = member.node.log_in(0, "ann").await.unwrap();
        let alter = "ALTER USER ann WITH PASSWORD 'other'";
        member.request(One, alter).await.unwrap();
        former.query(READ).await.unwrap();
        recreate_ann(&member).await;
        assert_eq!(former.query(READ).await.unwrap_err().code(), None);
        let mut current = member.node.log_in(0, "ann").await.unwrap();
        let ids = "SELECT role FROM system.messina_role_ids";
        assert!(texts(&mut current, ids).await.is_empty());
    });
}
