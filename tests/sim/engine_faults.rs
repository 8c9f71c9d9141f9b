//! A fault-injecting engine panics, fails or is slow at every call: no acknowledged write is lost, and the node keeps running.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use messina_sim::fault_injection::EngineFault::{FailAfter, FailBefore, PanicAfter, PanicBefore};
use messina_sim::fault_injection::{EngineFault, FaultPlan};
use node_env::files::Crash;
use node_env::spawn::SimSpawnOptions;
use rstest::rstest;
use test_seeds::by_length;

use crate::machine::{Client, Machine, Node, run};

/// Calls of the engine between two places where a fault is injected; a prime, so that rounds of calls are met in all places.
/// `MESSINA_SIM_EVERY=1` runs every call.
const CALL_STRIDE: u64 = 37;

/// Longer than anything may take.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Rows that a client tries to write.
const ROWS: i32 = 60;

/// A machine with an engine of this fault plan, a node on it and a table.
async fn begin(machine: &mut Machine) -> Node {
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int, c int, v text, PRIMARY KEY (p, c)) WITH gc_grace_seconds = 0",
    ] {
        client.query(statement).await.unwrap();
    }
    node
}

/// Does a bit of everything that wants the engine; the rows that were acknowledged.
async fn work(node: &Node) -> BTreeSet<i32> {
    let mut acknowledged = BTreeSet::new();
    let mut client: Option<Client> = None;
    for row in 0..ROWS {
        let Some(open) = &mut client else {
            // Whatever has closed the last one.
            client = node.connect(0).await.ok();
            continue;
        };
        let partition = row % 5;
        let text = format!("INSERT INTO k.t (p, c, v) VALUES ({partition}, {row}, 'value {row}')");
        match open.query(&text).await {
            Ok(_) => drop(acknowledged.insert(row)),
            Err(_) => client = None,
        }
        if let (Some(open), 0) = (&mut client, row % 4) {
            let text = match row % 3 {
                0 => "SELECT * FROM k.t".to_owned(),
                1 => format!("SELECT v FROM k.t WHERE p = {partition} AND c = 1"),
                _ => format!("DELETE FROM k.t WHERE p = 9 AND c > {row}"),
            };
            if open.query(&text).await.is_err() {
                client = None;
            }
        }
        if row % 6 == 5 {
            let store = node.shards[0].replica.store();
            // A flush that fails is tried again until it works.
            drop(tokio::time::timeout(Duration::from_secs(5), store.flush()).await);
        }
        if row % 20 == 19 {
            let clean_up = node.shared.storage.purge_tombstones();
            drop(tokio::time::timeout(Duration::from_secs(5), clean_up).await);
        }
    }
    acknowledged
}

/// The rows that are there.
async fn rows(node: &Node) -> BTreeSet<i32> {
    let mut client = node.connect(0).await.unwrap();
    let cells = client.query("SELECT c FROM k.t").await.unwrap().cells();
    cells
        .into_iter()
        .map(|row| {
            let bytes = row.into_iter().next().unwrap().unwrap();
            i32::from_be_bytes(bytes[..].try_into().unwrap())
        })
        .collect()
}

/// Runs one fault; false if the engine was not called so often.
async fn run_scenario(fault: EngineFault, first: u64, count: u64) -> bool {
    let what = format!("{fault:?} at call {first}, {count} times");
    let mut machine = Machine::new(first);
    let fault_plan = Arc::new(FaultPlan::default());
    machine.fault_plan = Some(Arc::clone(&fault_plan));
    let node = begin(&mut machine).await;
    fault_plan.inject(fault, first, count);
    let acknowledged = tokio::select! {
        acknowledged = work(&node) => Some(acknowledged),
        () = tokio::time::sleep(TIMEOUT) => panic!("{what}: the node hangs"),
    };
    let was_injected = fault_plan.clear();
    let serves = async {
        let mut client = node.connect(0).await.unwrap();
        client.query("SELECT v FROM k.t WHERE p = 1").await.unwrap();
        node.shards[0].replica.store().flush().await.unwrap();
    };
    let serves = tokio::time::timeout(TIMEOUT, serves).await;
    assert_eq!(node.shared.env.fail_stop.reason(), None, "{what}");
    assert_eq!(node.panicked().await, None, "{what}");
    assert!(serves.is_ok(), "{what}: the node does not serve");
    machine
        .crash(Some(node), Crash::Power { seed: first }, first)
        .await;
    let node = machine.boot(1).await.unwrap();
    let (there, acknowledged) = (rows(&node).await, acknowledged.unwrap_or_default());
    let lost: Vec<_> = acknowledged.difference(&there).collect();
    assert!(
        lost.is_empty(),
        "{what}: {lost:?} were acknowledged and are gone"
    );
    machine.crash(Some(node), Crash::Process, first).await;
    was_injected
}

#[rstest]
fn an_engine_that_panics_or_fails_at_any_call_loses_nothing(
    #[values(PanicBefore, PanicAfter, FailBefore, FailAfter)] fault: EngineFault,
    #[values(1, u64::MAX)] count: u64,
) {
    let every = crate::number("MESSINA_SIM_EVERY").unwrap_or(CALL_STRIDE);
    let places = (0..).map(|place| place * every);
    let places = places.take_while(|first| run(*first, run_scenario(fault, *first, count)));
    let places = places.count();
    println!("{places} places");
    assert!(places > 5, "the engine is hardly ever called");
}

#[rstest]
fn a_start_on_a_failing_engine_fails_or_works_and_loses_nothing(
    #[values(PanicBefore, PanicAfter, FailBefore, FailAfter)] fault: EngineFault,
) {
    for first in (0..20).step_by(by_length(3, 1)) {
        run(first, async {
            let mut machine = Machine::new(first);
            let fault_plan = Arc::new(FaultPlan::default());
            machine.fault_plan = Some(Arc::clone(&fault_plan));
            let node = begin(&mut machine).await;
            let acknowledged = work(&node).await;
            assert_eq!(acknowledged.len(), usize::try_from(ROWS).unwrap() - 1);
            machine.crash(Some(node), Crash::Process, first).await;
            fault_plan.inject(fault, first, 1);
            let node = match tokio::time::timeout(TIMEOUT, machine.boot(1)).await {
                Ok(booted) => booted.ok(),
                Err(_) => panic!("{fault:?} at call {first}: the start hangs"),
            };
            machine.crash(node, Crash::Process, first).await;
            fault_plan.clear();
            let node = machine.boot(1).await.unwrap();
            assert!(rows(&node).await.is_superset(&acknowledged));
            machine.crash(Some(node), Crash::Process, first).await;
        });
    }
}

#[test]
fn an_engine_that_is_slow_at_every_call_loses_nothing() {
    for seed in 0..by_length(1, 5) {
        run(seed, async {
            let slow = Duration::from_millis(1)..Duration::from_millis(300);
            let mut machine = Machine::with_delays(
                seed,
                SimSpawnOptions {
                    foreground: slow.clone(),
                    background: slow,
                    ..SimSpawnOptions::default()
                },
            );
            let node = begin(&mut machine).await;
            let acknowledged = work(&node).await;
            assert!(!acknowledged.is_empty(), "it refuses everything");
            machine.crash(Some(node), Crash::Power { seed }, seed).await;
            let node = machine.boot(1).await.unwrap();
            assert!(rows(&node).await.is_superset(&acknowledged));
            machine.crash(Some(node), Crash::Process, seed).await;
        });
    }
}
