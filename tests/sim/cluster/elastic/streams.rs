//! Streams that are throttled, or that their receiver cannot store.

use cql_types::Consistency::{All, One};
use messina_sim::tablets::replicas;
use node_env::injection::Action;
use node_env::keep_busy;
use node_env::metrics::{Reading, Value};
use rstest::rstest;
use system_tables::types::TabletStage;
use tokio::time::{Instant, sleep};

use super::super::Member;
use super::{Cluster, SECOND, TABLE, all_keys, begin_move, end_move, move_tablet};
use crate::machine::run;

pub(super) fn streamed(member: &Member, name: &str) -> u64 {
    let (metrics, name) = (
        member.node.shared.streams.metrics(),
        format!("messina_streaming_{name}"),
    );
    let metric = metrics.iter().find(|metric| metric.name == name);
    match metric.map(|metric| &metric.reading) {
        Some(Reading::Counter(Value::Integer(value)) | Reading::Gauge(Value::Integer(value))) => {
            *value
        }
        other => panic!("{name} is {other:?}"),
    }
}

fn set_stream_rate(member: &Member, bytes_per_second: u64) {
    let mut options = *member.node.shared.balancing.load();
    options.stream_bytes_per_second = bytes_per_second;
    member.node.shared.balancing.publish(options);
}

#[test]
fn a_new_rate_counts_for_a_running_stream() {
    const RATE: u64 = 4 << 10;
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c int, v text, PRIMARY KEY (p, c))";
        let cluster = Cluster::new(2, 1, table).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (from, to, text) = (old[0], others[0], "x".repeat(1 << 10));
        for row in 0..100 {
            let insert = format!("INSERT INTO k.t (p, c, v) VALUES (0, {row}, '{text}')");
            from.run(One, &insert).await;
        }
        set_stream_rate(to, RATE);
        begin_move(0, from, to).await;
        sleep(10 * SECOND).await;
        let received = streamed(to, "received_bytes_total");
        assert!((8 * RATE..11 * RATE).contains(&received), "{received}");
        assert_eq!(streamed(to, "active"), 1);

        set_stream_rate(to, 0);
        let lifted = Instant::now();
        end_move(0, to).await;
        assert!(lifted.elapsed() < 3 * SECOND, "{:?}", lifted.elapsed());
        assert_eq!(to.run(One, "SELECT c FROM k.t").await.len(), 100);
        assert_eq!(
            ["active", "completed_total", "received_bytes_total"].map(|name| streamed(to, name)),
            [0, 1, streamed(from, "sent_bytes_total")]
        );
    });
}

#[rstest]
fn a_stream_keeps_to_the_budget_of_either_node(#[values(true, false)] is_source_busy: bool) {
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c int, v text, PRIMARY KEY (p, c))";
        let cluster = Cluster::new(2, 1, table).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (from, to, text) = (old[0], others[0], "x".repeat(4 << 10));
        for row in 0..100 {
            let insert = format!("INSERT INTO k.t (p, c, v) VALUES (0, {row}, '{text}')");
            from.run(One, &insert).await;
        }
        let busy = if is_source_busy { from } else { to };
        let budget = &busy.node.shared.env.background;
        keep_busy(budget, 1).await;
        let (began, before) = (Instant::now(), budget.counters().work_micros.get());
        begin_move(0, from, to).await;
        end_move(0, to).await;
        let work = u128::from(budget.counters().work_micros.get() - before);
        let (yielded, elapsed) = (
            budget.counters().yielded_micros.get(),
            began.elapsed().as_micros(),
        );
        // The receiver has few steps, and no later one makes up for a pause that is cut short.
        let factor = if is_source_busy { 75 } else { 40 };
        assert!(factor * work <= elapsed, "{work} µs in {elapsed}");
        assert!(
            work > 0 && u128::from(yielded) > 25 * work,
            "{yielded} µs for {work}"
        );
        assert_eq!(to.run(One, "SELECT c FROM k.t").await.len(), 100);
    });
}

#[test]
fn a_full_disk_at_the_receiver_stops_the_move_and_loses_nothing() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(One).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        // The leader has not heard of it yet.
        let files = &to.machine.sim.files;
        files.set_quota(Some(files.used() + (16 << 20)));
        begin_move(0, from, to).await;
        cluster.settle(1).await;
        assert_eq!(streamed(to, "failed_total"), 1);
        assert_eq!(replicas(&from.state(), 0), [from.host()]);
        cluster.assert_all_have(&all_keys()).await;

        files.set_quota(None);
        sleep(to.node.shared.balancing.load().load_interval * 2).await;
        move_tablet(0, from, to).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[rstest]
fn a_rollback_survives_the_death_of_the_leader(
    #[values(TabletStage::CleanupTarget, TabletStage::RevertMigration)] stage: TabletStage,
) {
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        cluster.stop_balancer().await;
        cluster.fill(All).await;
        let (leader, (old, others)) = (cluster.leader().await, cluster.replicas(0));
        let before = replicas(&old[0].state(), 0);
        others[0].inject("stream_before_import", Action::Fail);
        tokio::select! {
            biased;
            () = cluster.node(leader).reach(0, Some(stage)) => {}
            () = async { begin_move(0, old[0], others[0]).await; std::future::pending().await } => {}
        }
        let machine = cluster.kill(leader).await;
        cluster.leader().await;
        cluster.start(leader, machine).await;
        cluster.settle(2).await;
        sleep(SECOND).await;
        assert_eq!(replicas(&cluster.node(leader).state(), 0), before);
        cluster.assert_all_have(&all_keys()).await;
    });
}
