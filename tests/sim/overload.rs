//! A shard with more work than time: who gets that time, and which requests are refused.
//!
//! Each executed request, and each step of one, takes a fixed virtual time. A refused request takes none.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::{ErrorCode, Response};
use futures_util::future::join_all;
use messina_tests::client::{SUPERUSER, cheap_hash};
use node_env::metrics::Reading;
use rstest::rstest;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::machine::{Client, Node, run};
use crate::pipeline::{Answer, Pipeline, boot, insert, roomy_machine};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// The requests in a second of a shard on which each costs a millisecond.
const CAPACITY: usize = 1_000;

/// That of a simulated machine.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

const POINT_READ: &str = "SELECT c FROM k.t WHERE p = 0 AND c = 0";

fn set_cost(node: &Node, cost: Duration) {
    let coordinator = node.shards[0].service.executor.coordinator();
    coordinator.scheduler().simulate_cost(cost);
}

/// Creates a service level, and a role of the same name that has it.
async fn create_level(admin: &mut Client, name: &str, options: &str) {
    let hash = cheap_hash(name);
    for statement in [
        format!("CREATE ROLE {name} WITH HASHED PASSWORD = '{hash}' AND LOGIN = true"),
        format!("GRANT ALL ON KEYSPACE k TO {name}"),
        format!("CREATE SERVICE LEVEL {name} WITH {options}"),
        format!("ATTACH SERVICE LEVEL {name} TO {name}"),
    ] {
        admin.query(&statement).await.unwrap();
    }
}

async fn stored_keys(client: &mut Client) -> BTreeSet<usize> {
    let rows = client.query("SELECT p FROM k.t").await.unwrap().cells();
    let keys = rows.into_iter().flatten().flatten();
    keys.map(|key| i32::from_be_bytes(key.try_into().unwrap()))
        .map(|key| usize::try_from(key).unwrap())
        .collect()
}

/// If the connections took turns in a circle, each request would wait for 40 time slices of over half a millisecond.
#[rstest]
#[case::floods(POINT_READ)]
#[case::scans("SELECT c FROM k.t")]
fn a_light_client_does_not_wait_for_each_of_40_heavy_ones(#[case] statement: &str) {
    run(1, async {
        let mut machine = roomy_machine();
        machine.options.query.request_bytes = 64 << 20;
        let (node, mut light) = boot(&mut machine).await;
        for key in 0..10 {
            light.query(&insert(key)).await.unwrap();
        }
        let mut heavy = Vec::new();
        for _ in 0..40 {
            heavy.push((Pipeline::of(&node, SUPERUSER).await, Cell::new(0)));
        }
        // A time slice is then about as long as a real one, and so is the credit of an idle connection in relation to it.
        set_cost(&node, Duration::from_micros(10));
        let load = heavy.iter_mut().map(|(pipeline, answered)| {
            pipeline.closed_loop(64, move |_| statement.to_owned(), answered)
        });
        let probes = async {
            sleep(200 * MILLISECOND).await;
            let mut slowest = Duration::ZERO;
            for _ in 0..10 {
                let began = Instant::now();
                let select = "SELECT c FROM k.t WHERE p IN (1, 2)";
                assert_eq!(light.query(select).await.unwrap().cells().len(), 2);
                slowest = slowest.max(began.elapsed());
                sleep(5 * MILLISECOND).await;
            }
            slowest
        };
        let slowest = tokio::select! {
            biased;
            slowest = probes => slowest,
            _ = join_all(load) => unreachable!(),
        };
        assert!(slowest <= 16 * MILLISECOND, "{slowest:?}");
        assert!(heavy.iter().all(|(_, answered)| answered.get() > 0));
    });
}

/// How many reads each connection gets answered in a second, given its role and its requests in flight.
async fn compete(node: &Node, connections: &[(&str, usize)]) -> Vec<usize> {
    let mut clients = Vec::new();
    for (role, concurrency) in connections {
        clients.push((Pipeline::of(node, role).await, *concurrency, Cell::new(0)));
    }
    set_cost(node, Duration::from_micros(100));
    let load = clients.iter_mut().map(|(pipeline, concurrency, answered)| {
        pipeline.closed_loop(*concurrency, |_| POINT_READ.to_owned(), answered)
    });
    timeout(SECOND, join_all(load)).await.unwrap_err();
    Vec::from_iter(clients.iter().map(|(_, _, answered)| answered.get()))
}

#[rstest]
fn service_levels_divide_a_shard_by_shares_and_not_by_connections(
    #[values((1, 6), (6, 1))] counts: (usize, usize),
) {
    run(1, async {
        let mut machine = roomy_machine().with_logins();
        let (node, mut admin) = boot(&mut machine).await;
        create_level(&mut admin, "high", "shares = 800").await;
        create_level(&mut admin, "low", "shares = 200").await;
        let mut connections = vec![("high", 128); counts.0];
        connections.extend(vec![("low", 128); counts.1]);
        let answered = compete(&node, &connections).await;
        let (high, low) = answered.split_at(counts.0);
        let (high, low): (usize, usize) = (high.iter().sum(), low.iter().sum());
        assert!(
            (75..=85).contains(&(100 * high / (high + low))),
            "{answered:?}"
        );
    });
}

#[test]
fn connections_of_one_level_get_equal_parts_however_much_they_send() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot(&mut machine).await;
        let connections = [64, 256, 1_024].map(|concurrency| (SUPERUSER, concurrency));
        let answered = compete(&node, &connections).await;
        let all: usize = answered.iter().sum();
        let is_a_third = |part: &usize| (30..=36).contains(&(*part * 100 / all));
        assert!(answered.iter().all(is_a_third), "{answered:?}");
    });
}

/// Sends writes at each rate for its seconds, whether or not they are answered. Request `n` writes the key `first_key + n`.
async fn open_loop(
    pipeline: &mut Pipeline,
    first_key: usize,
    phases: [(usize, usize); 2],
) -> Vec<(usize, Answer)> {
    const TICKS_PER_SECOND: usize = 50;
    let (mut answers, mut next_tick) = (Vec::new(), Instant::now());
    for (rate, seconds) in phases {
        for _ in 0..seconds * TICKS_PER_SECOND {
            for _ in 0..rate / TICKS_PER_SECOND {
                let key = first_key + pipeline.next_number();
                pipeline.query(&insert(key)).await;
            }
            next_tick += 20 * MILLISECOND;
            while let Ok(answer) = timeout_at(next_tick, pipeline.receive()).await {
                answers.push(answer.unwrap());
            }
        }
    }
    answers.extend(pipeline.drain().await);
    assert_eq!(pipeline.in_flight(), 0);
    Vec::from_iter(answers.into_iter().map(|it| (first_key + it.number, it)))
}

#[rstest]
fn twice_the_capacity_is_shed_without_effect_and_ends_with_the_load(
    #[values(1, 4)] connections: usize,
) {
    const SECONDS: usize = 6;
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut client) = boot(&mut machine).await;
        let mut pipelines = Vec::new();
        for _ in 0..connections {
            pipelines.push(Pipeline::of(&node, SUPERUSER).await);
        }
        set_cost(&node, MILLISECOND);
        let falls_at = Instant::now() + Duration::from_secs(SECONDS as u64);
        let phases = [(2 * CAPACITY, SECONDS), (CAPACITY / 5, 3)];
        let phases = phases.map(|(rate, seconds)| (rate / connections, seconds));
        let loads = pipelines.iter_mut().enumerate();
        let loads = loads.map(|(number, pipeline)| open_loop(pipeline, number << 16, phases));
        let answers = join_all(loads).await;
        set_cost(&node, Duration::ZERO);

        let (mut acknowledged, mut useful, mut refused) = (BTreeSet::new(), 0, 0);
        for (key, answer) in answers.into_iter().flatten() {
            if answer.sent_at >= falls_at + 2 * SECOND {
                let is_normal = answer.error().is_none() && answer.latency <= 20 * MILLISECOND;
                assert!(is_normal, "{answer:?}");
            }
            if answer.error().is_some() {
                assert_eq!(answer.error(), Some(ErrorCode::Overloaded), "{answer:?}");
                refused += 1;
                continue;
            }
            acknowledged.insert(key);
            let is_in_time = answer.latency <= WRITE_TIMEOUT;
            useful += usize::from(is_in_time && answer.sent_at + answer.latency <= falls_at);
        }
        assert!(useful >= SECONDS * CAPACITY * 7 / 10, "{useful} in time");
        assert!(refused >= SECONDS * CAPACITY / 2, "{refused} refused");
        let counters = &node.shards[0].service.counters;
        assert_eq!(counters.shed.get(), refused as u64);
        assert_eq!(counters.expired.get(), 0, "the shedding began late");
        let stored = stored_keys(&mut client).await;
        assert_eq!(stored.symmetric_difference(&acknowledged).next(), None);
    });
}

#[test]
fn a_loader_that_waits_less_than_a_quarter_of_the_timeout_gets_no_error() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot(&mut machine).await;
        let (mut loader, answered) = (Pipeline::of(&node, SUPERUSER).await, Cell::new(0));
        set_cost(&node, MILLISECOND);
        // Each write waits for about 0.4 s.
        let loading = loader.closed_loop(384, insert, &answered);
        timeout(4 * SECOND, loading).await.unwrap_err();
        let percent = 100 * answered.get() / (4 * CAPACITY);
        assert!((90..=110).contains(&percent), "{percent} % of the capacity");
    });
}

/// Sends so many writes at once to a shard on which each costs a millisecond.
async fn burst(node: &Node, role: &str, writes: usize) -> Pipeline {
    let mut pipeline = Pipeline::of(node, role).await;
    set_cost(node, MILLISECOND);
    for key in 0..writes {
        pipeline.query(&insert(key)).await;
    }
    pipeline
}

#[test]
fn a_batch_workload_waits_as_long_as_it_takes() {
    run(1, async {
        let mut machine = roomy_machine().with_logins();
        let (node, mut admin) = boot(&mut machine).await;
        create_level(&mut admin, "bulk", "workload_type = 'batch'").await;
        let answers = burst(&node, "bulk", 3 * CAPACITY).await.drain().await;
        assert_eq!(answers.len(), 3 * CAPACITY);
        assert!(answers.iter().all(|answer| answer.error().is_none()));
        assert!(answers.last().unwrap().latency > WRITE_TIMEOUT);
    });
}

#[test]
fn a_heartbeat_and_a_request_with_a_long_timeout_outlast_the_shedding() {
    const WRITES: usize = 3 * CAPACITY;
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut client) = boot(&mut machine).await;
        let mut pipeline = burst(&node, SUPERUSER, WRITES).await;
        let heartbeat = pipeline.heartbeat().await;
        let patient = format!("{} USING TIMEOUT 60s", insert(WRITES));
        let patient = pipeline.query(&patient).await;
        let ordinary = pipeline.query(&insert(WRITES + 1)).await;
        let answers = pipeline.drain().await;
        assert!(matches!(
            answers[heartbeat].response,
            Response::Supported(_)
        ));
        assert_eq!(answers[patient].error(), None);
        assert_eq!(answers[ordinary].error(), Some(ErrorCode::Overloaded));
        assert_eq!(stored_keys(&mut client).await.last(), Some(&WRITES));
    });
}

#[test]
fn a_request_whose_timeout_has_passed_in_the_queue_is_not_executed() {
    const WRITES: usize = CAPACITY / 4;
    run(1, async {
        let mut machine = roomy_machine();
        let (node, mut client) = boot(&mut machine).await;
        let mut pipeline = burst(&node, SUPERUSER, WRITES).await;
        let write = insert(WRITES);
        for statement in [
            format!("{write} USING TIMEOUT 100ms"),
            format!("{write} IF NOT EXISTS USING TIMEOUT 100ms"),
            format!("{POINT_READ} USING TIMEOUT 100ms"),
        ] {
            pipeline.query(&statement).await;
        }
        let answers = pipeline.drain().await;
        let (executed, expired) = answers.split_at(WRITES);
        assert!(executed.iter().all(|answer| answer.error().is_none()));
        for answer in expired {
            assert_eq!(answer.error(), Some(ErrorCode::Overloaded), "{answer:?}");
        }
        assert_eq!(node.shards[0].service.counters.expired.get(), 3);
        assert_eq!(stored_keys(&mut client).await.len(), WRITES);
    });
}

#[test]
fn the_metrics_show_the_wait_that_the_client_sees() {
    run(1, async {
        let mut machine = roomy_machine();
        let (node, _client) = boot(&mut machine).await;
        let counters = &node.shards[0].service.counters;
        let sums = || {
            [&counters.queue_times, &counters.latencies].map(|metric| match metric.read() {
                Reading::Histogram(histogram) => histogram.sum,
                other => panic!("{other:?}"),
            })
        };
        let before = sums();
        let answers = burst(&node, SUPERUSER, CAPACITY / 2).await.drain().await;
        let seen: Duration = answers.iter().map(|answer| answer.latency).sum();
        // The mean wait is about a quarter of a second.
        assert!(seen > 80 * SECOND, "{seen:?}");
        for (after, before) in sums().into_iter().zip(before) {
            let part = (after - before) / seen.as_secs_f64();
            assert!((0.9..1.1).contains(&part), "{part} of {seen:?}");
        }
    });
}
