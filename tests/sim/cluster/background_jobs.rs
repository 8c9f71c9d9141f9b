//! Background jobs that run at once stay within the budget of their node while requests wait,
//! and all of them finish.

use std::cell::Cell;
use std::time::Duration;

use cql_types::Consistency::All;
use futures_util::future::join_all;
use node_api::{Progress, RepairRequest, RepairTablets, TaskState};
use node_cluster::ClusterFeature;
use node_env::keep_busy;
use node_env::{Deadline, Stopwatch};
use tokio::time::sleep;

use super::view_check::{DEFINITIONS, await_builds};
use super::{Member, cluster};
use crate::machine::run;

const LIMIT_PERCENT: u32 = 10;
/// When a job begins, the others are still in pauses that were computed without it.
const TOLERATED_PERCENT: u128 = 12;
/// Repairs and checks are repeated for this long.
const WINDOW: Duration = Duration::from_secs(20);
const ROWS: i32 = 100;
/// Together the clients send a few hundred requests a second.
const CLIENTS: usize = 4;
const THINK_TIME: Duration = Duration::from_millis(10);

const NEW_VIEW: &str = "CREATE MATERIALIZED VIEW k.by_w AS SELECT p, c, w FROM k.t \
     WHERE w IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (w, p, c)";

/// This table gets an attached index, and a third replica that is streamed.
const MOVING: [&str; 2] = [
    "CREATE KEYSPACE m WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 2} \
     AND tablets = {'initial': 6}",
    "CREATE TABLE m.t (p int PRIMARY KEY, v int)",
];

const INDEX_AND_STREAM: [&str; 2] = [
    "CREATE INDEX ON m.t (v) USING 'sai'",
    "ALTER KEYSPACE m WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}",
];

/// What the jobs of one node have taken.
#[derive(Debug)]
struct Usage {
    elapsed_micros: u128,
    work_micros: u128,
    yielded_micros: u64,
    jobs_max: usize,
}

impl Usage {
    fn is_within_budget(&self) -> bool {
        100 * self.work_micros <= TOLERATED_PERCENT * self.elapsed_micros
    }
}

async fn start() -> Vec<Member> {
    let (_, members) = cluster(1, &[&DEFINITIONS[..2], &MOVING].concat()).await;
    await_builds(&members).await;
    for p in 0..ROWS {
        let insert = format!("INSERT INTO k.t (p, c, v, w) VALUES ({p}, 0, {p}, {p})");
        members[0].request(All, &insert).await.unwrap();
        let insert = format!("INSERT INTO m.t (p, v) VALUES ({p}, {p})");
        members[0].request(All, &insert).await.unwrap();
    }
    // Until the view has all rows, so that the checks find nothing to wait for.
    sleep(Duration::from_secs(5)).await;
    for shared in members.iter().map(|member| &member.node.shared) {
        assert!(
            shared
                .published
                .load()
                .feature_enabled(ClusterFeature::Repair)
        );
        let mut config = node_config::Config::clone(&shared.config.load());
        config.options.background_work_limit_percent = LIMIT_PERCENT;
        shared.config.publish(config);
    }
    members
}

async fn check(member: &Member, view: &str) {
    let result = messina::check_view(&member.node.shared, "k", view, false).await;
    assert_eq!(result.unwrap().missing, 0, "{view}");
}

async fn repair(member: &Member) {
    let request = RepairRequest {
        keyspace: "k".to_owned(),
        tablets: RepairTablets::All,
        ..RepairRequest::default()
    };
    let shared = &member.node.shared;
    let id = messina::request_repair(shared, &request).unwrap().task;
    let mut tasks = shared.repairs.tasks.list().into_iter();
    let task = tasks.find(|task| task.id == id).unwrap();
    assert_eq!(task.outcome().await, Ok(()));
    assert!(task.job.progress().tablets_done > 0);
}

/// Runs repairs, view checks, a view build and the jobs of `statements` at once on `member`, until
/// all have finished.
async fn run_jobs(members: &[Member], member: &Member, statements: &[&str]) -> Usage {
    // The budget samples the load when a job asks it, so this brings it up to date.
    check(member, "by_v").await;
    let budget = &member.node.shared.env.background;
    let (work, yielded) = (
        &budget.counters().work_micros,
        &budget.counters().yielded_micros,
    );
    let before = (work.get(), yielded.get());
    let (watch, end, jobs_max) = (Stopwatch::start(), Deadline::after(WINDOW), Cell::new(0));
    let repairs = async {
        while !end.has_passed() {
            repair(member).await;
        }
    };
    let checks = async {
        while !end.has_passed() {
            check(member, "by_v").await;
        }
    };
    let build = async {
        member.request(All, NEW_VIEW).await.unwrap();
        await_builds(members).await;
    };
    let others = async {
        for statement in statements {
            member.request(All, statement).await.unwrap();
        }
    };
    let count_jobs = async {
        while !end.has_passed() {
            jobs_max.set(budget.jobs().max(jobs_max.get()));
            sleep(THINK_TIME).await;
        }
    };
    tokio::join!(repairs, checks, build, others, count_jobs);
    Usage {
        elapsed_micros: watch.elapsed().as_micros(),
        work_micros: (work.get() - before.0).into(),
        yielded_micros: yielded.get() - before.1,
        jobs_max: jobs_max.get(),
    }
}

/// Reads through `member` for ever.
async fn read_lightly(member: &Member) {
    let client = async |_| {
        let mut client = member.node.connect(0).await.unwrap();
        loop {
            client
                .query("SELECT v FROM k.t WHERE p = 1 AND c = 0")
                .await
                .unwrap();
            sleep(THINK_TIME).await;
        }
    };
    join_all((0..CLIENTS).map(client)).await;
}

#[test]
fn jobs_share_the_budget_of_a_busy_node_and_finish() {
    run(1, async {
        let members = start().await;
        // This node has one shard.
        let member = &members[1];
        keep_busy(&member.node.shared.env.background, LIMIT_PERCENT).await;
        let usage = run_jobs(&members, member, &INDEX_AND_STREAM).await;
        assert!(usage.is_within_budget(), "{usage:?}");
        let streams = &member.node.shared.streams;
        assert!(streams.sent_bytes() + streams.received_bytes() > 0);
        assert!(usage.jobs_max >= 2 && usage.yielded_micros > 0, "{usage:?}");

        check(member, "by_w").await;
        let builds = member.node.shared.view_builds.list();
        let build = builds.iter().find(|task| task.table == "by_w").unwrap();
        assert_eq!(
            (&build.state, build.progress),
            (&TaskState::Done, Some(Progress::percent(100)))
        );
    });
}

#[test]
fn the_budget_does_not_slow_a_node_whose_requests_do_not_wait() {
    run(1, async {
        let members = start().await;
        let usage = tokio::select! {
            biased;
            () = read_lightly(&members[1]) => unreachable!("the clients have stopped"),
            usage = run_jobs(&members, &members[1], &[]) => usage,
        };
        assert!(usage.work_micros > 0, "{usage:?}");
        assert_eq!(usage.yielded_micros, 0);
    });
}

#[test]
fn the_class_of_background_jobs_follows_the_live_option() {
    run(1, async {
        let members = start().await;
        sleep(THINK_TIME).await;
        // Beside a level of 1,000 shares, these have a tenth of the time.
        assert_eq!(members[1].node.shared.env.background.share().weight(), 111);
    });
}
