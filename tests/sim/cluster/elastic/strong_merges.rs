//! Strongly consistent tablets merge: whatever fails, no write is lost or reordered, and no tablet stays frozen.

use std::cell::Cell;
use std::collections::BTreeSet;

use cql_types::Consistency::{One, Quorum};
use cql_types::{Token, WriteTime};
use messina::health::HealthMonitor;
use messina_sim::tablets::tablets;
use node_cluster::ClusterState;
use node_env::injection::Action;
use node_env::{Clock as _, Deadline, InjectedBugs};
use node_strong::Origin;
use node_topology::{TabletChange, emptied_ranges};
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::recovery::{give_up, recover_tablets};
use super::strong::{answer, leader_and_followers, strong_with};
use super::strong_loss::{VALUES, all, flush_shards, heals, restart_without_logs, set_all};
use super::{Cluster, HOLD, KEYS, SECOND, until};
use crate::machine::run;

pub(super) const TABLET_RAFT: &str = "rpc_receive_tablet_raft";
const BEFORE_ENDING: &str = "tablet_merge_before_ending";

/// The last token of the lower half.
pub(super) const MIDDLE: Token = Token(0);

pub(super) const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
pub(super) const UPDATE: &str = "UPDATE k.t SET v = 1 WHERE p = 0";

/// Commits a change of the tablets as the balancer would.
pub(super) async fn resize(member: &Member, change: TabletChange) {
    let action = node_topology::Action {
        table: member.state().schema.table("k", "t").unwrap().id,
        change,
        reason: "resize".into(),
    };
    let group0 = &member.node.shared.group0;
    group0.balance(vec![action]).await.unwrap();
}

/// Does what a restore does before it stores rows up to a time in all tablets.
pub(super) async fn cover_import(member: &Member, state: &ClusterState, time: WriteTime) {
    let table = state.schema.table("k", "t").unwrap().id;
    let ranges = BTreeSet::from([(Token::MIN, Token::MAX)]);
    let strong = &member.node.shared.strong;
    let covered = strong.cover(state, table, &ranges, (time, Origin::Import));
    covered.await.unwrap();
}

/// Takes the write times of all tablets an hour ahead of the clocks, as a restore can, and writes
/// the value 0. A group that then forgets its last write time acknowledges writes that never show.
pub(super) async fn write_ahead_of_clocks(cluster: &Cluster) {
    let member = &cluster.members[0];
    let time = WriteTime(member.machine.sim.clock.wall_micros() + 3_600_000_000);
    cover_import(member, &member.state(), time).await;
    set_all(cluster, 0).await;
}

/// Writes through a node while something happens. Each write must succeed, and be read at once.
pub(super) async fn write_during(member: &Member, work: impl Future<Output = ()>) {
    let is_over = Cell::new(false);
    let writes = async {
        for value in (0..).take_while(|_| !is_over.get()) {
            let key = value % KEYS;
            let update = format!("UPDATE k.t SET v = {value} WHERE p = {key}");
            member.run(One, &update).await;
            let select = format!("SELECT v FROM k.t WHERE p = {key}");
            assert_eq!(member.run(Quorum, &select).await, [value]);
            sleep(SECOND / 200).await;
        }
    };
    tokio::join!(writes, async {
        work.await;
        is_over.set(true);
    });
}

fn count(member: &Member) -> usize {
    tablets(&member.state()).len()
}

/// Three nodes with two tablets that could be one, and the value 0 in all rows.
async fn halves(bugs: InjectedBugs) -> Cluster {
    let cluster = strong_with(bugs, 3, 3, 1).await;
    cluster.stop_balancer().await;
    resize(cluster.node(1), TabletChange::Split(vec![MIDDLE])).await;
    // Until the preferred leaders lead.
    sleep(5 * SECOND).await;
    set_all(&cluster, 0).await;
    assert_eq!(count(cluster.node(1)), 2);
    cluster
}

async fn until_thawed(member: &Member) {
    let is_thawed = || member.state().tablets.frozen().next().is_none();
    until("no tablet is frozen", is_thawed).await;
}

/// Tries to merge the halves; returns whether they are one tablet.
async fn merge(cluster: &Cluster) -> bool {
    let first = &cluster.members[0];
    resize(first, TabletChange::Merge(vec![MIDDLE])).await;
    until_thawed(first).await;
    sleep(SECOND / 10).await;
    count(first) == 1
}

/// Lets the replicas agree to a merge, and holds its completion. Returns the leader of group 0, and another node.
async fn hold_merge(cluster: &Cluster) -> (u8, u8) {
    for member in &cluster.members {
        member.inject(BEFORE_ENDING, HOLD);
    }
    let leader = cluster.leader().await;
    resize(cluster.node(leader), TabletChange::Merge(vec![MIDDLE])).await;
    cluster.node(leader).hit(BEFORE_ENDING).await;
    (leader, 1 + leader % 3)
}

/// Lets that merge end, and leaves all other injections.
async fn release_merge(cluster: &Cluster, leader: u8) {
    for member in &cluster.members {
        let injections = &member.node.shared.env.injections;
        injections.disable(BEFORE_ENDING).unwrap();
    }
    until_thawed(cluster.node(leader)).await;
    sleep(SECOND).await;
}

/// Whether a linearizable read from the replica of each node gives these values.
async fn all_read(cluster: &Cluster, select: &str, values: &[i32]) -> bool {
    let mut is_same = true;
    for member in &cluster.members {
        is_same &= member.run(Quorum, select).await == values;
    }
    is_same
}

#[test]
fn the_balancer_merges_and_splits_again_without_failing_a_write() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        write_ahead_of_clocks(&cluster).await;
        let first = cluster.node(1);
        write_during(cluster.node(2), async {
            for wanted in [8, 1, 4, 1] {
                let option = format!("tablets = {{'min_tablet_count': {wanted}}}");
                first
                    .run(One, &format!("ALTER TABLE k.t WITH {option}"))
                    .await;
                until("the tablets follow", || count(first) == wanted).await;
            }
        })
        .await;
        sleep(SECOND).await;
        assert!(emptied_ranges(&first.state()).is_empty());
        for member in &cluster.members {
            assert_eq!(member.own_rows("raft_groups_snapshots").await, 1);
        }
        for number in 1..=3 {
            let machine = cluster.kill(number).await;
            cluster.start(number, machine).await;
        }
        sleep(5 * SECOND).await;
        set_all(&cluster, -1).await;
        assert!(all_read(&cluster, VALUES, &all(-1)).await);
    });
}

#[test]
fn a_frozen_tablet_takes_no_write() {
    assert_needed(node_strong::bugs::WriteWhileFrozen, async |bugs| {
        let cluster = halves(bugs).await;
        let (tablet_leader, followers) = leader_and_followers(&cluster);
        let (leader, _) = hold_merge(&cluster).await;
        assert!(all_read(&cluster, SELECT, &[0]).await, "reads go on");
        followers[0].inject(TABLET_RAFT, Action::Fail);
        let written = tablet_leader.request(One, UPDATE).await;
        release_merge(&cluster, leader).await;
        followers[0].end_injections();
        sleep(3 * SECOND).await;
        assert_eq!(count(tablet_leader), 1);
        all_read(&cluster, SELECT, &[i32::from(written.is_ok())]).await
    });
}

#[test]
fn a_lagging_replica_aborts_the_merge() {
    assert_needed(node_membership::bugs::MergeWithMajority, async |bugs| {
        let cluster = halves(bugs).await;
        let (tablet_leader, followers) = leader_and_followers(&cluster);
        followers[0].inject(TABLET_RAFT, Action::Fail);
        tablet_leader.run(One, UPDATE).await;
        if !merge(&cluster).await {
            // The tablet has thawed, and merges once the replica has caught up.
            tablet_leader.run(One, UPDATE).await;
            followers[0].end_injections();
            sleep(5 * SECOND).await;
            assert!(merge(&cluster).await);
        }
        followers[0].end_injections();
        sleep(3 * SECOND).await;
        all_read(&cluster, SELECT, &[1]).await
    });
}

#[test]
fn a_merged_tablet_writes_later_than_its_parts() {
    assert_needed(node_membership::bugs::MergeWithoutWriteTime, async |bugs| {
        let cluster = halves(bugs).await;
        write_ahead_of_clocks(&cluster).await;
        assert!(merge(&cluster).await);
        set_all(&cluster, 1).await;
        all_read(&cluster, VALUES, &all(1)).await
    });
}

#[test]
fn a_truncation_during_a_merge_holds() {
    run(1, async {
        let cluster = halves(InjectedBugs::NONE).await;
        let (leader, other) = hold_merge(&cluster).await;
        cluster.node(other).run(One, "TRUNCATE k.t").await;
        release_merge(&cluster, leader).await;
        assert_eq!(count(cluster.node(other)), 1);
        cluster.node(other).run(One, UPDATE).await;
        assert!(all_read(&cluster, VALUES, &[1]).await);
    });
}

#[test]
fn a_node_that_crashes_after_it_has_agreed_follows_the_merge_and_a_later_split() {
    run(1, async {
        let mut cluster = halves(InjectedBugs::NONE).await;
        write_ahead_of_clocks(&cluster).await;
        let (leader, other) = hold_merge(&cluster).await;
        let (_, machine) = cluster.lose(other).await;
        release_merge(&cluster, leader).await;
        assert_eq!(count(cluster.node(leader)), 1);
        let split = TabletChange::Split(vec![Token(i64::MIN / 2), MIDDLE]);
        resize(cluster.node(leader), split).await;
        sleep(5 * SECOND).await;
        cluster.members[0].run(One, UPDATE).await;
        cluster.start(other, machine).await;
        sleep(10 * SECOND).await;
        let mut values = all(0);
        values.pop();
        values.push(1);
        assert!(all_read(&cluster, VALUES, &values).await);
        assert_eq!(
            cluster.node(other).own_rows("raft_groups_snapshots").await,
            3
        );
    });
}

#[test]
fn the_next_leader_thaws_what_a_dead_one_has_frozen() {
    run(1, async {
        let mut cluster = halves(InjectedBugs::NONE).await;
        let (leader, other) = hold_merge(&cluster).await;
        cluster.lose(leader).await;
        release_merge(&cluster, other).await;
        sleep(3 * SECOND).await;
        assert_eq!(count(cluster.node(other)), 2);
        let strong = cluster.members.iter().map(|one| &one.node.shared.strong);
        let aborted = strong.map(|strong| strong.counters().merges_aborted.get());
        assert_eq!(aborted.sum::<u64>(), 1);
        set_all(&cluster, 1).await;
        assert!(all_read(&cluster, VALUES, &all(1)).await);
    });
}

#[test]
fn health_and_failed_writes_name_a_merge_that_does_not_end() {
    run(1, async {
        let cluster = halves(InjectedBugs::NONE).await;
        let (leader, other) = hold_merge(&cluster).await;
        let monitor = HealthMonitor::new(cluster.node(other).node.shared.clone());
        let problems = || monitor.data().problems().join("\n");
        assert!(!problems().contains("frozen"), "a merge may take a moment");
        sleep(6 * SECOND).await;
        let (said, range) = (problems(), format!("to {} of k.t", Token::MAX.0));
        assert!(said.contains("frozen") && said.contains(&range), "{said}");
        let refused = cluster.node(other).request(One, UPDATE).await.unwrap_err();
        assert!(refused.to_string().contains("frozen"), "{refused}");
        release_merge(&cluster, leader).await;
        assert!(!problems().contains("frozen"), "{}", problems());
        cluster.node(other).run(One, UPDATE).await;
    });
}

#[test]
fn an_import_waits_for_a_merge_and_its_time_holds_afterwards() {
    run(1, async {
        let cluster = halves(InjectedBugs::NONE).await;
        let (leader, other) = hold_merge(&cluster).await;
        sleep(SECOND).await;
        let (member, is_released) = (cluster.node(other), Cell::new(false));
        let time = WriteTime(member.machine.sim.clock.wall_micros() + 3_600_000_000);
        tokio::join!(
            async {
                cover_import(member, &member.state(), time).await;
                assert!(is_released.get(), "the merge has been told an earlier time");
            },
            async {
                sleep(2 * SECOND).await;
                is_released.set(true);
                release_merge(&cluster, leader).await;
            }
        );
        assert_eq!(count(member), 1);
        member.run(One, UPDATE).await;
        let select = "SELECT WRITETIME(v) FROM k.t WHERE p = 0";
        let rows = answer(member, select).await.unwrap();
        let cell = rows.into_iter().flatten().flatten().next().unwrap();
        assert!(i64::from_be_bytes(cell.try_into().unwrap()) > time.0);
    });
}

#[test]
fn a_recovery_of_group_0_thaws_the_tablets() {
    run(1, async {
        let mut cluster = halves(InjectedBugs::NONE).await;
        let (leader, survivor) = hold_merge(&cluster).await;
        give_up(&mut cluster, [leader, 1 + survivor % 3]).await;
        recover_tablets(cluster.node(survivor)).await;
        assert_eq!(count(cluster.node(survivor)), 2);
        assert!(all_read(&cluster, VALUES, &all(0)).await);
        set_all(&cluster, 1).await;
        assert!(all_read(&cluster, VALUES, &all(1)).await);
    });
}

#[test]
fn no_recovery_prefers_the_log_of_a_part_to_that_of_the_merged_tablet() {
    assert_needed(node_strong::bugs::ReportFrozenLog, async |bugs| {
        let cluster = halves(bugs).await;
        let (leader, behind) = hold_merge(&cluster).await;
        cluster
            .node(behind)
            .inject("rpc_receive_group0", Action::Fail);
        release_merge(&cluster, leader).await;
        sleep(3 * SECOND).await;
        let (asker, state) = (cluster.node(leader), cluster.node(leader).state());
        assert_eq!((count(asker), count(cluster.node(behind))), (1, 2));
        let (strong, table) = (
            &asker.node.shared.strong,
            state.schema.table("k", "t").unwrap(),
        );
        let log_end = async |number: u8| {
            let (host, deadline) = (cluster.node(number).host(), Deadline::after(SECOND));
            strong
                .log_end(&state, table, Token::MAX, host, deadline)
                .await
        };
        let merged = log_end(leader).await.unwrap();
        !(log_end(behind).await).is_ok_and(|part| part.rank() >= merged.rank())
    });
}

#[test]
fn a_node_that_loses_its_logs_after_it_has_agreed_is_rebuilt() {
    assert_needed(node_membership::bugs::MergeAfterLoss, async |bugs| {
        let mut cluster = halves(bugs).await;
        flush_shards(&cluster).await;
        set_all(&cluster, 1).await;
        let (leader, losing) = hold_merge(&cluster).await;
        restart_without_logs(&mut cluster, &[losing]).await;
        sleep(5 * SECOND).await;
        release_merge(&cluster, leader).await;
        assert_eq!(count(cluster.node(leader)), 1);
        heals(&cluster, 3, 1).await
    });
}

/// Takes the quorum from group 0, and leaves the tablets theirs.
fn silence_group_0(cluster: &Cluster) {
    for member in &cluster.members {
        member.inject("rpc_receive_group0", Action::Fail);
    }
}

#[test]
fn a_merge_is_called_off_without_group_0() {
    run(1, async {
        let cluster = halves(InjectedBugs::NONE).await;
        let expiring = "UPDATE k.t USING TTL 3 SET v = 7 WHERE p = 0";
        cluster.node(1).run(One, expiring).await;
        let (leader, other) = hold_merge(&cluster).await;
        silence_group_0(&cluster);
        let refused = cluster.node(other).request(One, UPDATE).await.unwrap_err();
        assert!(refused.to_string().contains("frozen"), "{refused}");
        for member in &cluster.members {
            let injections = &member.node.shared.env.injections;
            injections.disable(BEFORE_ENDING).unwrap();
        }
        sleep(5 * SECOND).await;
        // This condition must first put the expiry into the log.
        let conditional = "UPDATE k.t SET v = 8 WHERE p = 0 IF v = null";
        answer(cluster.node(other), conditional).await.unwrap();
        assert!(all_read(&cluster, SELECT, &[8]).await);
        set_all(&cluster, 1).await;
        assert!(all_read(&cluster, VALUES, &all(1)).await);
        assert_eq!(cluster.node(leader).state().tablets.frozen().count(), 2);

        cluster.members.iter().for_each(Member::end_injections);
        until_thawed(cluster.node(leader)).await;
        sleep(3 * SECOND).await;
        assert!(all_read(&cluster, VALUES, &all(1)).await);
    });
}

#[test]
fn replicas_that_no_leader_has_asked_thaw_and_a_later_one_keeps_their_writes() {
    run(1, async {
        let mut cluster = halves(InjectedBugs::NONE).await;
        for member in &cluster.members {
            member.inject("rpc_receive_tablet_operation", Action::Fail);
        }
        let (leader, other) = hold_merge(&cluster).await;
        silence_group_0(&cluster);
        let (_, machine) = cluster.lose(leader).await;
        for member in &cluster.members {
            let injections = &member.node.shared.env.injections;
            injections.disable("rpc_receive_tablet_operation").unwrap();
        }
        sleep(5 * SECOND).await;
        set_all(&cluster, 1).await;
        assert_eq!(cluster.node(other).state().tablets.frozen().count(), 2);

        cluster.members.iter().for_each(Member::end_injections);
        cluster.start(leader, machine).await;
        until_thawed(cluster.node(other)).await;
        sleep(10 * SECOND).await;
        assert!(all_read(&cluster, VALUES, &all(1)).await);
    });
}
