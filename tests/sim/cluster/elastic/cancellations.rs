//! Moves and removals that an operator cancels, and requests that name a node whose time is over.

use cql_types::Consistency::{All, One};
use messina_sim::tablets;
use node_group0::NodeOperation;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::Member;
use super::nodes::{assert_refused, refusal};
use super::{Cluster, HOLD, SECOND, TABLE, all_keys, begin_move};
use crate::machine::run;

#[test]
fn a_move_is_cancelled_while_it_streams() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_import", HOLD);
        begin_move(0, from, to).await;
        from.reach(0, Some(TabletStage::Streaming)).await;
        let id = tablets::tablet(&from.state(), 0)
            .transition
            .as_ref()
            .unwrap()
            .id;
        from.operate(NodeOperation::Cancel(id)).await.unwrap();
        from.reach(0, None).await;
        assert_eq!(tablets::replicas(&from.state(), 0), [from.host()]);
        assert_refused(
            from.operate(NodeOperation::Cancel(id)).await,
            "cannot be cancelled",
        );
        cluster.settle(1).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_cancelled_removal_rebuilds_nothing_until_it_is_repeated() {
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        cluster.fill(All).await;
        let (dead, _) = cluster.lose(3).await;
        for member in &cluster.members {
            member.inject("stream_before_import", HOLD);
        }
        let leader = cluster.node(cluster.leader().await);
        let id = leader
            .operate(leader.removal(dead, false))
            .await
            .unwrap()
            .unwrap();
        sleep(2 * SECOND).await;
        leader.operate(NodeOperation::Cancel(id)).await.unwrap();
        assert_refused(
            leader.node.shared.group0.await_request(id).await,
            "stays excluded",
        );
        let state = leader.state();
        for (.., transition) in state.tablets.transitions() {
            leader
                .operate(NodeOperation::Cancel(transition.id))
                .await
                .unwrap();
        }
        cluster.members.iter().for_each(Member::end_injections);
        sleep(10 * SECOND).await;
        assert!(
            leader.state().tablets_naming(dead) > 0 && !leader.state().tablets.has_transitions()
        );
        let waiting = leader.node.shared.plan().await.unwrap().waiting;
        assert!(
            waiting
                .concat()
                .contains(&format!("was cancelled ({dead})")),
            "{waiting:?}"
        );

        leader.complete(leader.removal(dead, false)).await.unwrap();
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
        assert_refused(
            leader.operate(leader.removal(dead, false)).await,
            "has already left",
        );
    });
}

#[test]
fn the_id_of_a_replaced_node_leads_to_its_successor() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(All).await;
        let (old, _) = cluster.lose(3).await;
        let mut machine = cluster.machine(4);
        machine.set_replaced(old);
        cluster.start(4, machine).await;
        cluster.settle(3).await;
        let (successor, _) = cluster.lose(4).await;
        let advice = format!("name {successor} instead");
        let leader = cluster.node(cluster.leader().await);
        assert_refused(leader.operate(leader.removal(old, true)).await, &advice);
        let mut again = cluster.machine(4);
        again.set_replaced(old);
        assert_refused(refusal(&mut again).await, &advice);
    });
}
