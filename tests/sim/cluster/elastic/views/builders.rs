//! One replica of a base tablet builds its view rows for all, and the others step in when it cannot.

use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use cql_types::Token;
use node_cluster::{BuiltTokens, ClusterFeature};
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use rstest::rstest;
use tokio::time::sleep;

use super::super::{Cluster, SECOND, until};
use super::builds::{filled, statuses};
use super::shards::built_rows;
use super::{BASE, BY_A, INDEX, Member, insert};
use crate::machine::run;

const PAGE: &str = "view_build_step";
const PEER_READ: &str = "rpc_send_versions";

impl Cluster {
    fn total(&self, count: impl Fn(&Member) -> u64) -> u64 {
        self.members.iter().map(count).sum()
    }

    fn built_base_rows(&self) -> u64 {
        self.total(|member| built_rows(member).iter().sum())
    }

    fn hits_of(&self, point: &str) -> u64 {
        self.total(|member| member.node.shared.env.injections.state(point).unwrap().hits)
    }

    fn inject_everywhere(&self, point: &str, action: Action) {
        for member in &self.members {
            member.inject(point, action);
        }
    }

    /// Creates `by_a`, of which no node builds a page yet.
    async fn hold_build(&self) {
        self.inject_everywhere(PAGE, Action::Fail);
        self.node(1).run(One, BY_A).await;
        sleep(SECOND).await;
    }
}

fn is_builder(member: &Member) -> bool {
    let (state, view) = (member.state(), member.table_id("by_a").unwrap());
    let build = state.view_build_on(view, member.host(), |_| true).unwrap();
    build.due.iter().next().is_some()
}

#[rstest]
fn each_copy_of_a_row_is_read_once_and_written_once(#[values(BY_A, INDEX)] view: &str) {
    const ROWS: u64 = 300;
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 3, 0).await;
        cluster.stop_balancer().await;
        cluster.settle(3).await;
        // Each row has a view partition of its own, so each write is one mutation.
        for p in 0..i32::try_from(ROWS).unwrap() {
            cluster.node(1).run(All, &insert(p, 0, p)).await;
        }
        for point in [PAGE, PEER_READ] {
            cluster.inject_everywhere(point, Action::Delay(SECOND / 1_000));
        }
        let mutations = || cluster.total(|member| member.metric("messina_mutations_total"));
        let before = mutations();
        cluster.create_views(&[view]).await;
        assert_eq!(cluster.built_base_rows(), ROWS);
        assert_eq!(cluster.hits_of(PEER_READ), 2 * cluster.hits_of(PAGE));
        // System tables are written too.
        let written = mutations() - before;
        assert!((3 * ROWS..5 * ROWS).contains(&written), "{written}");
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn rows_that_only_one_replica_has_are_built() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 3, 0).await;
        cluster.stop_balancer().await;
        for member in &cluster.members {
            member.set_hints(|hints| hints.window = Duration::ZERO);
            member.inject("rpc_send_write", Action::Fail);
            for p in 0..10 {
                let row = insert(p, i32::from(member.number), 1);
                member.run(One, &row).await;
            }
            sleep(SECOND).await;
            member.end_injections();
        }
        // The build of an index repairs nothing, so no other replica derives these entries.
        cluster.create_views(&[INDEX]).await;
        for member in &cluster.members {
            assert_eq!(member.index_entries(1).await.unwrap().len(), 30);
        }
        cluster.create_views(&[BY_A]).await;
        let rows = cluster.node(1).run(Quorum, "SELECT p FROM k.by_a").await;
        assert_eq!(rows.len(), 30);
        cluster.assert_views_equal_base().await;
    });
}

#[rstest]
fn the_others_fill_the_view_while_its_builder_is_down(#[values(false, true)] is_replaced: bool) {
    run(1, async {
        let mut cluster = filled(InjectedBugs::NONE, 3, 3, 60).await;
        cluster.stop_balancer().await;
        cluster.hold_build().await;
        let builder = cluster.members.iter().find(|member| is_builder(member));
        let number = builder.unwrap().number;
        for member in cluster.members.iter().filter(|one| one.number != number) {
            member.end_injections();
        }
        sleep(10 * SECOND).await;
        assert_eq!(statuses(cluster.node(number)).await, ["STARTED"; 3]);
        let (dead, mut machine) = cluster.lose(number).await;
        sleep(20 * SECOND).await;
        let witness = &cluster.members[0];
        assert_eq!(witness.run(Quorum, "SELECT p FROM k.by_a").await.len(), 60);
        // The dead node may have rows that no other has.
        let built = witness.select(One, "SELECT * FROM system.built_views");
        assert!(built.await.is_empty());
        if is_replaced {
            machine = cluster.machine(4);
            machine.set_replaced(dead);
        }
        let number = if is_replaced { 4 } else { number };
        cluster.start(number, machine).await;
        cluster.node(number).end_injections();
        cluster.await_builds().await;
        cluster.settle(3).await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_build_ends_while_tablets_split_and_move() {
    run(1, async {
        let mut cluster = filled(InjectedBugs::NONE, 3, 3, 60).await;
        cluster.inject_everywhere(PAGE, Action::Delay(5 * SECOND));
        let split = "ALTER TABLE k.t WITH tablets = {'min_tablet_count': 16}";
        for statement in [BY_A, split] {
            cluster.node(1).run(One, statement).await;
        }
        cluster.join(4).await;
        let state = || cluster.node(1).state();
        let base = cluster.node(1).table_id("t").unwrap();
        let tablets = || state().tablets.get(base).unwrap().ranges().count();
        until("tablets split", || tablets() >= 16).await;
        cluster.members.iter().for_each(Member::end_injections);
        cluster.await_builds().await;
        cluster.settle(3).await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn nothing_of_a_dropped_view_counts_for_one_with_its_id() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 3, 60).await;
        cluster.stop_balancer().await;
        cluster.hold_build().await;
        let (first, late) = (cluster.node(1), cluster.node(3));
        late.end_injections();
        sleep(10 * SECOND).await;
        // The third node learns of both changes from one snapshot.
        late.inject("rpc_receive_group0", Action::Fail);
        let view = first.table_id("by_a").unwrap();
        first.run(One, "DROP MATERIALIZED VIEW k.by_a").await;
        first.run(One, &format!("{BY_A} WITH ID = '{view}'")).await;
        for member in [first, cluster.node(2)] {
            let group0 = &member.node.shared.group0;
            group0.snapshot(30 * SECOND).await.unwrap();
        }
        late.end_injections();
        late.inject(PAGE, Action::Fail);
        until("the third node knows the new view", || {
            late.state().created_with_id(view).is_some()
        })
        .await;
        sleep(10 * SECOND).await;

        let mut stale = BuiltTokens::default();
        stale.for_all.add(Token::MIN, Token(i64::MAX));
        let group0 = &first.node.shared.group0;
        group0.report_view_build(view, stale).await.unwrap();
        assert!(!first.state().is_view_built(view));

        cluster.members.iter().for_each(Member::end_injections);
        cluster.await_builds().await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn nobody_builds_for_a_replica_that_may_not_know_the_view() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 3, 30).await;
        cluster.stop_balancer().await;
        cluster.hold_build().await;
        for member in &cluster.members {
            member.end_injections();
            member.inject("rpc_send_await_schema", Action::Fail);
        }
        cluster.await_builds().await;
        assert_eq!(cluster.built_base_rows(), 3 * 30);
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn each_replica_builds_while_a_node_runs_the_previous_release() {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        let machine = cluster.machine(1);
        let feature = ClusterFeature::DataFormat6.name().to_owned();
        let value = Parameters::from([("value".to_owned(), feature)]);
        let injections = &machine.injections;
        injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        cluster.start(1, machine).await;
        cluster.join(2).await;
        cluster.join(3).await;
        let cluster = Cluster::found(cluster, 0, 3, BASE).await;
        cluster.stop_balancer().await;
        for p in 0..30 {
            cluster.node(1).run(All, &insert(p, 0, 1)).await;
        }
        cluster.create_views(&[BY_A]).await;
        assert_eq!(cluster.built_base_rows(), 3 * 30);
        cluster.assert_views_equal_base().await;
    });
}
