//! The view updates that a dead node had yet to send are made up for by a check.

use cql_types::Consistency::One;
use rstest::rstest;
use tokio::time::sleep;

use super::super::view_check::{
    DEFINITIONS, assert_agree, await_automatic_checks, await_builds, plant_two,
};
use super::{Cluster, SECOND};
use crate::machine::run;

#[rstest]
fn views_are_repaired_after_a_dead_node_is_gone(#[values(false, true)] is_replaced: bool) {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, DEFINITIONS[0]).await;
        for view in &DEFINITIONS[1..] {
            cluster.node(1).run(One, view).await;
        }
        sleep(SECOND).await;
        await_builds(&cluster.members).await;
        plant_two(&cluster.members).await;
        let (dead, _machine) = cluster.lose(3).await;
        if is_replaced {
            let mut machine = cluster.machine(4);
            machine.set_replaced(dead);
            cluster.start(4, machine).await;
        } else {
            let first = cluster.node(1);
            first.complete(first.removal(dead, true)).await.unwrap();
        }
        // A rebuild may have brought the missing rows, but nothing else takes the surplus ones away.
        assert!(await_automatic_checks(&cluster.members).await >= 4);
        assert_agree(cluster.node(2)).await;
    });
}
