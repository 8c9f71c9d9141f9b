//! Corruption of commit log files while the node is down, and of values in the engine.
//!
//! What damage has taken must be named, with the log that it was in, and the node must not start without it unless an
//! operator says so. An operator who has a copy of the file loses nothing.
//! One thing cannot always be told: when the power went as well, damage at the very end of a log may look like a write that
//! was cut short.

use std::collections::BTreeSet;
use std::path::Path;

use cql_protocol::ErrorCode;
use messina_tests::client::{ClientError, one};
use node_env::files::Crash;
use test_seeds::by_length;

use crate::machine::{Client, Machine, Node, run};
use crate::scenario::ScenarioConfig;
use crate::world::Coverage;
use crate::{cover, run_scenario_or_panic};

#[test]
fn nothing_is_lost_silently_when_logs_are_corrupted() {
    let mut coverage = Coverage::default();
    let is_covered = cover(25, |seed| {
        let config = ScenarioConfig {
            corrupts_logs: true,
            ..ScenarioConfig::new(seed)
        };
        coverage += run_scenario_or_panic(config).coverage;
        let least = coverage
            .corruptions_reported
            .min(coverage.corruptions_tolerated);
        least > by_length(1, 10)
    });
    println!("{coverage:?}");
    assert!(
        is_covered,
        "the scenarios exercised too little: {coverage:?}"
    );
}

/// Partitions of the table that is damaged.
const PARTITIONS: i32 = 20;

async fn rows(client: &mut Client, pk: i32) -> Result<BTreeSet<Vec<u8>>, ClientError> {
    let text = format!("SELECT ck FROM k.t WHERE pk = {pk}");
    let response = client.query_with(&text, &one()).await?;
    let cells = response.cells().into_iter().flatten();
    Ok(cells.flatten().collect())
}

async fn flush_and_clean_up(node: &Node) {
    for shard in &node.shards {
        shard.replica.store().flush().await.unwrap();
    }
    node.shared.storage.purge_tombstones().await.unwrap();
    node.shared.storage.compact().await.unwrap();
}

/// A table with rows, static rows, and deletions of rows, ranges and partitions, in the engine.
async fn fill(machine: &mut Machine) {
    let node = machine.boot(2).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for text in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (pk int, ck int, s int static, v int, PRIMARY KEY (pk, ck))",
    ] {
        client.query(text).await.unwrap();
    }
    for pk in 0..PARTITIONS {
        let mut texts = vec![format!("DELETE FROM k.t WHERE pk = {pk}")];
        let insert = |ck| format!("INSERT INTO k.t (pk, ck, s, v) VALUES ({pk}, {ck}, 1, 1)");
        texts.extend((0..5).map(insert));
        texts.push(format!("DELETE FROM k.t WHERE pk = {pk} AND ck > 2"));
        for text in texts {
            client.query(&text).await.unwrap();
        }
    }
    flush_and_clean_up(&node).await;
    drop(client);
    node.stop().await;
}

/// One stored value is damaged. Whether a read has reported it; `None` if it was one that the node cannot do without.
async fn run_with_corruption(seed: u64) -> Option<bool> {
    let mut machine = Machine::new(seed);
    // Only this engine loses single values, not blocks.
    machine.engine = backend_memory::EngineKind::Memory;
    fill(&mut machine).await;
    machine.crash(None, Crash::Process, seed).await;
    assert!(machine.disk.damage(Path::new("/node/engine"), seed));
    let node = match machine.boot(2).await {
        Ok(node) => node,
        Err(error) => {
            let why = error.to_string();
            assert!(why.contains("damaged"), "seed {seed}: {why}");
            return None;
        }
    };
    let mut client = node.connect(0).await.unwrap();
    let mut damaged = Vec::new();
    for pk in 0..PARTITIONS {
        match rows(&mut client, pk).await {
            Ok(rows) => assert_eq!(rows.len(), 3, "seed {seed}, partition {pk}"),
            Err(error) => {
                assert_eq!(error.code(), Some(ErrorCode::ReadFailure));
                damaged.push(pk);
            }
        }
    }
    assert!(damaged.len() <= 1, "seed {seed}: {damaged:?}");
    // Writes and maintenance continue everywhere, and what is rewritten can be read.
    for ck in 0..3 {
        for pk in 0..PARTITIONS {
            let text = format!("INSERT INTO k.t (pk, ck, s, v) VALUES ({pk}, {ck}, 2, 2)");
            client.query(&text).await.unwrap();
        }
        flush_and_clean_up(&node).await;
    }
    // No insert replaces a damaged range tombstone, so reads fail until the range is deleted again.
    for &pk in &damaged {
        if let Err(error) = rows(&mut client, pk).await {
            assert_eq!(error.code(), Some(ErrorCode::ReadFailure));
            let text = format!("DELETE FROM k.t WHERE pk = {pk} AND ck > 2");
            client.query(&text).await.unwrap();
            flush_and_clean_up(&node).await;
        }
    }
    for pk in 0..PARTITIONS {
        let rows = rows(&mut client, pk).await;
        let rows = rows.unwrap_or_else(|error| panic!("seed {seed}, partition {pk}: {error}"));
        let expected = if damaged.contains(&pk) { 3..=5 } else { 3..=3 };
        assert!(
            expected.contains(&rows.len()),
            "seed {seed}, partition {pk}"
        );
    }
    drop(client);
    node.stop().await;
    Some(!damaged.is_empty())
}

#[test]
fn a_damaged_value_costs_one_partition_and_stops_nobody() {
    // Most values are those of system tables, so each new one of them changes what a seed hits.
    let (mut seed, mut reported) = (0, 0);
    while seed < by_length(0, 36) || reported <= by_length(1, 10) {
        assert!(seed < 72, "{reported} of {seed}");
        reported += u32::from(run(seed, run_with_corruption(seed)) == Some(true));
        seed += 1;
    }
}
