//! A hostile engine: it panics, fails and is slow at every call, and no acknowledged write is lost by it. The node goes on.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use messina_tests::hostile::{Misdeed, Mood};
use node_env::files::Crash;
use node_env::spawn::SimSpawnOptions;

use crate::machine::{Client, Machine, Node, run};

/// Calls of the engine between two places where it turns hostile; a prime, so that rounds of calls are met in all places.
/// `MESSINA_SIM_EVERY=1` plays every call.
const EVERY: u64 = 37;

/// Longer than anything may take.
const PATIENCE: Duration = Duration::from_secs(300);

/// Rows that a client tries to write.
const ROWS: i32 = 60;

/// A machine with an engine of this mood, a node on it and a table.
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

/// Plays one misdeed; false if the engine was not called so often.
async fn play(misdeed: Misdeed, first: u64, count: u64) -> bool {
    let what = format!("{misdeed:?} at call {first}, {count} times");
    let mut machine = Machine::new(first);
    let mood = Arc::new(Mood::default());
    machine.mood = Some(Arc::clone(&mood));
    let node = begin(&mut machine).await;
    mood.turn(misdeed, first, count);
    let acknowledged = tokio::select! {
        acknowledged = work(&node) => Some(acknowledged),
        () = tokio::time::sleep(PATIENCE) => panic!("{what}: the node hangs"),
    };
    let was_hostile = mood.calm();
    let serves = async {
        let mut client = node.connect(0).await.unwrap();
        client.query("SELECT v FROM k.t WHERE p = 1").await.unwrap();
        node.shards[0].replica.store().flush().await.unwrap();
    };
    let serves = tokio::time::timeout(PATIENCE, serves).await;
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
    was_hostile
}

#[test]
fn an_engine_that_panics_or_fails_at_any_call_loses_nothing() {
    for misdeed in Misdeed::ALL {
        for count in [1, u64::MAX] {
            let every = crate::number("MESSINA_SIM_EVERY").unwrap_or(EVERY);
            let places = (0..).map(|place| place * every);
            let places = places.take_while(|first| run(*first, play(misdeed, *first, count)));
            let places = places.count();
            println!("{misdeed:?}, {count} times: {places} places");
            assert!(places > 5, "{misdeed:?}: the engine is hardly ever called");
        }
    }
}

#[test]
fn a_start_on_a_failing_engine_fails_or_works_and_loses_nothing() {
    for misdeed in Misdeed::ALL {
        for first in 0..20 {
            run(first, async {
                let mut machine = Machine::new(first);
                let mood = Arc::new(Mood::default());
                machine.mood = Some(Arc::clone(&mood));
                let node = begin(&mut machine).await;
                let acknowledged = work(&node).await;
                assert_eq!(acknowledged.len(), usize::try_from(ROWS).unwrap() - 1);
                machine.crash(Some(node), Crash::Process, first).await;
                mood.turn(misdeed, first, 1);
                let node = match tokio::time::timeout(PATIENCE, machine.boot(1)).await {
                    Ok(booted) => booted.ok(),
                    Err(_) => panic!("{misdeed:?} at call {first}: the start hangs"),
                };
                machine.crash(node, Crash::Process, first).await;
                mood.calm();
                let node = machine.boot(1).await.unwrap();
                assert!(rows(&node).await.is_superset(&acknowledged));
                machine.crash(Some(node), Crash::Process, first).await;
            });
        }
    }
}

#[test]
fn an_engine_that_is_slow_at_every_call_loses_nothing() {
    for seed in 0..5 {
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
