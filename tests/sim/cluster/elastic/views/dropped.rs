//! A global index that is dropped while a node cannot learn of it.

use cql_mutation::index_partition;
use cql_protocol::OutgoingParameters;
use cql_schema::IndexTarget;
use cql_types::Consistency::{One, Quorum};
use cql_types::{CqlType, PartitionKey};
use node_cluster::ClusterState;
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::{Member, address, isolate};
use super::super::injected_bugs::assert_needed;
use super::super::leases::require_lease;
use super::super::{Cluster, SECOND};
use super::{INDEX, insert};
use crate::machine::run;

/// What happens to the node before it is asked.
#[derive(Clone, Copy)]
enum Then {
    Nothing,
    /// It sees a majority again, and still cannot catch up.
    ReachesFollower,
    /// It has not marked the others down yet.
    Restarts,
}

/// A value whose index partition this node has, and a key whose row it has not.
fn indexed_here_and_stored_elsewhere(state: &ClusterState) -> (i32, i32) {
    let (base, index) = (
        state.schema.table("k", "t").unwrap(),
        state.views().next().unwrap(),
    );
    let is_indexed_there = |a: &i32| {
        let key = index_partition(&CqlType::Int, IndexTarget::Whole, &[&a.to_be_bytes()]).unwrap();
        state.owner(index.id, index.token(&key)).is_some()
    };
    let is_stored_elsewhere = |p: &i32| {
        let key = PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
        state.owner(base.id, base.token(&key)).is_none()
    };
    let a = (0..100).find(is_indexed_there).unwrap();
    let p = (0..100).find(is_stored_elsewhere).unwrap();
    (a, p)
}

#[rstest]
fn a_node_that_is_cut_off_gives_no_partial_answer_from_it(
    #[values(Then::Nothing, Then::ReachesFollower, Then::Restarts)] then: Then,
) {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 3, 1, &[INDEX]).await;
        cluster.stop_balancer().await;
        let state = cluster.node(3).state();
        let (a, p) = indexed_here_and_stored_elsewhere(&state);
        let select = format!("SELECT p FROM k.t WHERE a = {a} ALLOW FILTERING");

        isolate(&cluster.network, 3);
        sleep(20 * SECOND).await;
        cluster.node(1).run(One, "DROP INDEX k.on_a").await;
        cluster.node(1).run(Quorum, &insert(p, 0, a)).await;

        match then {
            Then::Nothing => {}
            Then::ReachesFollower => {
                let follower = 3 - cluster.leader().await;
                cluster
                    .network
                    .set_cut(address(3), address(follower), false);
                sleep(10 * SECOND).await;
            }
            Then::Restarts => {
                let machine = cluster.kill(3).await;
                cluster.members.push(Member::start(3, machine).await);
            }
        }
        let stale = cluster.node(3);
        assert_eq!(stale.state().schema.version(), state.schema.version());
        let mut client = stale.node.connect(0).await.unwrap();
        let answer = client
            .query_with(&select, &OutgoingParameters::new(Quorum))
            .await;
        let error = answer.map(|rows| rows.cells()).unwrap_err().to_string();
        let is_refused = ["Unavailable", "ReadTimeout"].map(|kind| error.contains(kind));
        assert!(is_refused.contains(&true), "{error}");
        assert!(stale.run(One, &select).await.is_empty());
    });
}

/// It reaches two of the three replicas, but not the leader.
#[rstest]
fn a_node_that_is_behind_answers_by_a_scan(#[values(false, true)] catches_up: bool) {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 3, &[INDEX]).await;
        let leader = cluster.node(cluster.leader().await);
        let stale = cluster.node(1 + leader.number % 3);
        let cut = |is_cut| {
            cluster
                .network
                .set_cut(address(stale.number), address(leader.number), is_cut);
        };
        cut(true);
        sleep(10 * SECOND).await;
        leader.run(One, "DROP INDEX k.on_a").await;
        leader.run(Quorum, &insert(7, 0, 1)).await;
        sleep(SECOND).await;
        assert_eq!(stale.state().views().count(), 1);

        cut(!catches_up);
        let select = "SELECT p FROM k.t WHERE a = 1 ALLOW FILTERING";
        assert_eq!(stale.run(Quorum, select).await, [7]);
    });
}

/// It has not marked the others down yet, and has the index partition but not the row.
#[rstest]
fn a_node_that_has_just_been_cut_off_gives_no_partial_answer(
    #[values(0, 150, 300, 450)] millis: u32,
) {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 1, &[INDEX]).await;
        cluster.stop_balancer().await;
        let leader = cluster.node(cluster.leader().await);
        let stale = cluster.node(1 + leader.number % 3);
        let (a, p) = indexed_here_and_stored_elsewhere(&stale.state());
        sleep(SECOND * millis / 1_000).await;
        isolate(&cluster.network, stale.number);
        // The earliest moment at which a DROP can return without that node.
        let dropping = leader.run(One, "DROP INDEX k.on_a");
        let reading = async {
            sleep(SECOND * 3 / 2).await;
            leader.run(Quorum, &insert(p, 0, a)).await;
            let select = format!("SELECT p FROM k.t WHERE a = {a} ALLOW FILTERING");
            stale.request(Quorum, &select).await.unwrap_err();
        };
        tokio::join!(dropping, reading);
    });
}

/// The node's lease outlasts the `DROP`, and has ended after ten seconds.
#[rstest]
fn a_node_that_requires_a_lease_gives_no_partial_answer_at_one(#[values(0, 10)] seconds: u32) {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 1, &[INDEX]).await;
        cluster.stop_balancer().await;
        let leader = cluster.node(cluster.leader().await);
        let stale = cluster.node(1 + leader.number % 3);
        require_lease(stale, true);
        sleep(2 * SECOND).await;
        let (a, p) = indexed_here_and_stored_elsewhere(&stale.state());
        let select = format!("SELECT p FROM k.t WHERE a = {a} ALLOW FILTERING");
        assert!(stale.run(One, &select).await.is_empty());
        isolate(&cluster.network, stale.number);
        let dropping = leader.run(One, "DROP INDEX k.on_a");
        let reading = async {
            sleep(SECOND * 3 / 2 + seconds * SECOND).await;
            leader.run(Quorum, &insert(p, 0, a)).await;
            stale.request(One, &select).await.unwrap_err();
        };
        tokio::join!(dropping, reading);
    });
}

/// The two are cut off together, so the others may elect a leader and drop the index.
#[test]
fn a_leader_that_relays_no_majority_vouches_for_no_index() {
    assert_needed(node_coordinator::bugs::VouchWithoutMajority, async |bugs| {
        let table =
            "CREATE TABLE k.t (p int PRIMARY KEY, a int) WITH tablets = {'min_tablet_count': 16}";
        let cluster = Cluster::with_relays(bugs, (5, 5), 1, table).await;
        cluster.create_views(&[INDEX]).await;
        cluster.stop_balancer().await;
        sleep(2 * SECOND).await;
        let key =
            index_partition(&CqlType::Int, IndexTarget::Whole, &[&0_i32.to_be_bytes()]).unwrap();
        let has_entries = |member: &&Member| {
            let state = member.state();
            let index = state.views().next().unwrap();
            state.owner(index.id, index.token(&key)).is_some()
        };
        let (leader, owner) = (
            cluster.leader().await,
            cluster.members.iter().find(has_entries).unwrap().number,
        );
        let stale = if owner == leader {
            1 + leader % 5
        } else {
            owner
        };
        for far in (1..=5).filter(|far| ![leader, stale].contains(far)) {
            for near in [leader, stale] {
                cluster.network.set_cut(address(near), address(far), true);
            }
        }
        // The earliest moment at which a DROP can return without them.
        sleep(SECOND * 3 / 2).await;
        let select = "SELECT p FROM k.t WHERE a = 0 ALLOW FILTERING";
        cluster.node(stale).request(Quorum, select).await.is_err()
    });
}

/// It reaches all replicas, and hears of a newer schema that it cannot get.
#[test]
fn a_node_that_knows_it_is_behind_scans_at_one_too() {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 1, &[INDEX]).await;
        cluster.stop_balancer().await;
        let leader = cluster.node(cluster.leader().await);
        let stale = cluster.node(1 + leader.number % 3);
        let (a, p) = indexed_here_and_stored_elsewhere(&stale.state());
        stale.inject("rpc_receive_group0", Action::Fail);
        leader.run(One, "DROP INDEX k.on_a").await;
        leader.run(One, &insert(p, 0, a)).await;
        assert_eq!(stale.state().views().count(), 1);
        let select = format!("SELECT p FROM k.t WHERE a = {a} ALLOW FILTERING");
        assert_eq!(stale.run(One, &select).await, [p]);
    });
}
