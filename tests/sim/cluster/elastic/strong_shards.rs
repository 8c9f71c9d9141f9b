//! Strongly consistent tablets move between the shards of a running node, and their Raft state goes along.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::Consistency::{One, Quorum};
use cql_types::{Token, WriteTime};
use messina_sim::tablets::tablets;
use node_env::injection::Action;
use node_env::{Clock as _, Deadline, InjectedBugs};
use node_group0::NodeOperation;
use node_topology::TabletChange;
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::strong::{leader_and_followers, strong_with};
use super::strong_loss::{VALUES, all, set_all};
use super::strong_merges::{
    MIDDLE, SELECT, TABLET_RAFT, UPDATE, cover_import, resize, write_ahead_of_clocks, write_during,
};
use super::{Cluster, HOLD, SECOND, TIMEOUT, until};
use crate::machine::run;

const POINTS: [&str; 3] = [
    "tablet_move_before_storing",
    "tablet_move_before_deleting",
    "tablet_move_before_starting",
];

/// One tablet on all of so many nodes, with write times ahead of the clocks.
async fn one_tablet(bugs: InjectedBugs, nodes: u8) -> Cluster {
    let cluster = strong_with(bugs, nodes, nodes.into(), 1).await;
    cluster.stop_balancer().await;
    write_ahead_of_clocks(&cluster).await;
    cluster
}

/// Gives the tablet of a token to the other shard of a node that has two.
pub(super) async fn switch_shard(member: &Member, token: Token) {
    let state = member.state();
    let table = state.schema.table("k", "t").unwrap().id;
    let from = state.tablets.get(table).unwrap();
    let from = from.shard_on(member.host(), 2, token).unwrap().0;
    member
        .node
        .move_tablet(token, from, 1 - from)
        .await
        .unwrap();
}

fn moves(member: &Member) -> u64 {
    member.node.shared.strong.counters().shard_moves.get()
}

async fn restart(cluster: &mut Cluster, number: u8, shards: u32) {
    let mut machine = cluster.kill(number).await;
    let node = machine.boot(shards).await.unwrap();
    cluster.members.push(Member {
        number,
        machine,
        node,
    });
    sleep(3 * SECOND).await;
}

/// Whether the value 1 is written and read.
async fn takes_writes(cluster: &Cluster) -> bool {
    set_all(cluster, 1).await;
    cluster.members[0].run(Quorum, VALUES).await == all(1)
}

#[test]
fn leaders_and_followers_move_without_failing_a_write() {
    for nodes in [1, 3] {
        run(1, async {
            let mut cluster = one_tablet(InjectedBugs::NONE, nodes).await;
            if nodes > 1 {
                // It has one shard, and may be the leader.
                restart(&mut cluster, 2, 2).await;
                sleep(5 * SECOND).await;
            }
            write_during(cluster.node(1), async {
                for round in 1..=3 {
                    for member in &cluster.members {
                        switch_shard(member, MIDDLE).await;
                        until("the group has followed", || moves(member) == round).await;
                        sleep(SECOND / 10).await;
                    }
                }
            })
            .await;
            for member in &cluster.members {
                assert_eq!(member.own_rows("raft_groups_snapshots").await, 1);
            }
        });
    }
}

#[test]
fn the_balancer_lets_a_group_rest_between_the_moves_of_its_members() {
    run(1, async {
        let mut cluster = one_tablet(InjectedBugs::NONE, 3).await;
        restart(&mut cluster, 2, 2).await;
        sleep(5 * SECOND).await;
        // Neighbours have different shards on every node, so a merge must move all three members.
        // The balancer moves them only in a table of more than 32 tablets.
        let node = cluster.node(1);
        let cuts = Vec::from_iter((-31..32).map(|number| Token(number << 58)));
        resize(node, TabletChange::Split(cuts.clone())).await;
        for member in &cluster.members {
            sleep(3 * SECOND).await;
            for token in cuts.iter().step_by(2) {
                switch_shard(member, *token).await;
            }
        }
        sleep(3 * SECOND).await;

        let (mut before, deadline) = (node.state(), Deadline::after(TIMEOUT));
        let mut rests: BTreeMap<Token, Deadline> = BTreeMap::new();
        node.operate(NodeOperation::SetBalancing(true))
            .await
            .unwrap();
        loop {
            assert!(!deadline.has_passed(), "no group has moved two members");
            let now = node.state();
            for tablet in tablets(&now).iter() {
                let token = tablet.last_token;
                let old = tablets(&before)
                    .iter()
                    .find(|old| old.last_token == token)
                    .unwrap();
                let moved = old
                    .replicas
                    .iter()
                    .filter(|one| !tablet.replicas.contains(one))
                    .count();
                assert!(moved <= 1, "{moved} members have moved together");
                if moved == 1
                    && let Some(rest) = rests.insert(token, Deadline::after(SECOND))
                {
                    assert!(rest.has_passed(), "the group has not rested");
                    return;
                }
            }
            before = now;
            sleep(SECOND / 100).await;
        }
    });
}

#[test]
fn a_crash_at_any_step_leaves_one_copy_of_the_raft_state() {
    for point in POINTS {
        run(1, async {
            let mut cluster = one_tablet(InjectedBugs::NONE, 1).await;
            cluster.node(1).inject(point, HOLD);
            switch_shard(cluster.node(1), MIDDLE).await;
            cluster.node(1).hit(point).await;
            restart(&mut cluster, 1, 2).await;
            assert_eq!(cluster.node(1).run(Quorum, VALUES).await, all(0), "{point}");
            assert!(takes_writes(&cluster).await, "{point}");
            assert_eq!(cluster.node(1).own_rows("raft_groups_snapshots").await, 1);
        });
    }
}

#[test]
fn a_tablet_that_is_split_and_moved_again_on_its_way_arrives() {
    run(1, async {
        let cluster = one_tablet(InjectedBugs::NONE, 1).await;
        let node = cluster.node(1);
        node.inject(POINTS[1], HOLD);
        switch_shard(node, MIDDLE).await;
        node.hit(POINTS[1]).await;
        resize(node, TabletChange::Split(vec![MIDDLE])).await;
        switch_shard(node, MIDDLE).await;
        node.end_injections();
        until("the lower half has moved back", || moves(node) == 2).await;
        assert!(takes_writes(&cluster).await);
        assert_eq!(node.own_rows("raft_groups_snapshots").await, 2);
    });
}

#[test]
fn an_import_finds_the_leader_that_has_moved_since_it_began() {
    run(1, async {
        let cluster = one_tablet(InjectedBugs::NONE, 1).await;
        let (node, before) = (cluster.node(1), cluster.node(1).state());
        switch_shard(node, MIDDLE).await;
        until("the group has followed", || moves(node) == 1).await;
        let time = WriteTime(node.machine.sim.clock.wall_micros());
        cover_import(node, &before, time).await;
        assert!(takes_writes(&cluster).await);
    });
}

#[test]
fn a_node_spreads_its_tablets_over_more_shards_and_gathers_them_on_fewer() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 1, 1, 16).await;
        write_ahead_of_clocks(&cluster).await;
        for (shards, value) in [4, 3, 1].into_iter().zip(1..) {
            restart(&mut cluster, 1, shards).await;
            let (node, state) = (cluster.node(1), cluster.node(1).state());
            let used = tablets(&state)
                .iter()
                .map(|tablet| tablet.replicas[0].shard_of(shards));
            assert_eq!(BTreeSet::from_iter(used).len(), shards as usize);
            let groups = node.own_rows("raft_groups_snapshots").await;
            assert_eq!(groups, tablets(&state).len());
            set_all(&cluster, value).await;
            assert_eq!(node.run(Quorum, VALUES).await, all(value));
        }
    });
}

#[test]
fn the_new_shard_waits_for_the_one_that_has_the_raft_state() {
    assert_needed(node_strong::bugs::RunGroupOnTwoShards, async |bugs| {
        let cluster = one_tablet(bugs, 1).await;
        let node = cluster.node(1);
        node.inject(POINTS[0], HOLD);
        switch_shard(node, MIDDLE).await;
        node.request(One, UPDATE).await.is_err() || node.run(Quorum, SELECT).await == [1]
    });
}

#[test]
fn the_raft_state_is_durable_on_its_new_shard() {
    assert_needed(node_strong::bugs::MoveGroupInMemory, async |bugs| {
        let mut cluster = one_tablet(bugs, 1).await;
        switch_shard(cluster.node(1), MIDDLE).await;
        until("the group has followed", || moves(cluster.node(1)) == 1).await;
        restart(&mut cluster, 1, 2).await;
        takes_writes(&cluster).await
    });
}

#[test]
fn a_child_takes_along_the_rows_that_its_parent_has_applied_on_another_shard() {
    assert_needed(node_strong::bugs::MoveGroupWithoutRows, async |bugs| {
        let cluster = one_tablet(bugs, 3).await;
        let (leader, followers) = leader_and_followers(&cluster);
        let has_two_shards = |member: &&Member| member.state().local.shards == 2;
        let lagging = followers.into_iter().find(has_two_shards).unwrap();
        lagging.inject(TABLET_RAFT, Action::Fail);
        set_all(&cluster, 1).await;
        resize(leader, TabletChange::Split(vec![MIDDLE])).await;
        sleep(SECOND).await;
        switch_shard(lagging, MIDDLE).await;
        lagging.end_injections();
        until("the child has followed", || moves(lagging) == 1).await;
        sleep(3 * SECOND).await;
        lagging.run(Quorum, VALUES).await == all(1)
    });
}
