//! Repair with processes and real data files.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use cql_protocol::Consistency::{self, All, One};
use messina_tests::node::Node;
use rstest::rstest;

use crate::cluster::elastic::settle;
use crate::cluster::storage::{metric, until};
use crate::cluster::{cluster, inject, post, request};

const ROWS: usize = 6_000;
const SELECT: &str = "SELECT c FROM k.r WHERE v > '' ALLOW FILTERING";

async fn write(node: &Node, level: Consistency, rows: impl Iterator<Item = usize>, version: usize) {
    for rows in Vec::from_iter(rows).chunks(100) {
        let text = |row: usize| {
            String::from_iter((1..13).map(|part| {
                format!(
                    "{:016x}",
                    (row + version * ROWS)
                        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
                        .wrapping_pow(part)
                )
            }))
        };
        let inserts = rows.iter().map(|row| {
            format!(
                "INSERT INTO k.r (p, c, v) VALUES ({}, {row}, '{}');",
                row / 2_000,
                text(*row)
            )
        });
        request(
            node,
            level,
            &format!(
                "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                String::from_iter(inserts)
            ),
        )
        .await
        .unwrap();
    }
}

/// The newest data file with many rows in a directory of the engine.
fn newest_large_file(node: &Node, tables: &str) -> Option<PathBuf> {
    let files = node.workdir().join("data/engine").join(tables).read_dir();
    let files = files.unwrap().map(Result::unwrap);
    // A running node may delete a file meanwhile.
    let large = files.filter(|file| file.metadata().is_ok_and(|it| it.len() > 150_000));
    let numbered = large.filter_map(|file| {
        let name = file.file_name().into_string().unwrap();
        let number = name.trim_end_matches(".sst").parse::<u64>().ok()?;
        Some((number, file.path()))
    });
    numbered.max().map(|(_, path)| path)
}

fn damage(path: &Path) {
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(b"damage", 80_000).unwrap();
}

/// The rows written, and the bytes on the wire for each 1,000 of one replica.
async fn repair(nodes: &[Node]) -> (String, u64) {
    let counts = async || {
        (
            metric(&nodes[0], "messina_repair_network_bytes_total").await,
            metric(&nodes[0], "messina_repair_read_bytes_total").await,
        )
    };
    let (before, output, after) = (
        counts().await,
        nodes[0]
            .nodetool(&["repair", "-full", "k", "r"])
            .await
            .unwrap(),
        counts().await,
    );
    (output, 1_000 * (after.0 - before.0) / (after.1 - before.1))
}

#[rstest]
#[case("sstable", "")]
#[case("lsm", "tables")]
#[case("fjall", "database/keyspaces/1/tables")]
#[tokio::test]
async fn differences_cost_little_traffic_and_a_damaged_block_comes_back(
    #[case] engine: &str,
    #[case] tables: &str,
) {
    let mut nodes = cluster(
        &[1, 2, 1],
        &[
            "--hinted-handoff-enabled=false",
            "--num-tokens=1",
            "--backend",
            engine,
        ],
    )
    .await;
    let table = "CREATE TABLE k.r (p int, c int, v text, w int, PRIMARY KEY (p, c)) WITH tombstone_gc = {'mode': 'immediate'}";
    request(&nodes[0], One, table).await.unwrap();
    write(&nodes[0], All, 0..ROWS, 0).await;
    let (output, equal) = repair(&nodes).await;
    assert!(output.contains(" 0 rows written"), "{output}");

    inject(&nodes[1], "rpc_receive_write").await;
    write(&nodes[0], Consistency::Quorum, (0..ROWS).step_by(100), 1).await;
    let (output, different) = repair(&nodes).await;
    assert!(
        output.contains(" 60 rows written") && different - equal < 40,
        "{output}: {equal}, {different}"
    );
    nodes[1]
        .api("DELETE", "/v2/error_injection/injection")
        .await
        .unwrap();
    assert!(
        nodes[0]
            .metrics()
            .await
            .unwrap()
            .contains("messina_table_repair_age_seconds{")
    );

    // The newest file deletes rows of older ones, and no replica keeps a tombstone.
    if engine != "fjall" {
        nodes[2].nodetool(&["disableautocompaction"]).await.unwrap();
    }
    write(&nodes[0], All, (0..2_000).step_by(2), 2).await;
    let deleted = Vec::from_iter((1..2_000).step_by(4).map(|row| row.to_string()));
    for rows in deleted.chunks(50) {
        request(
            &nodes[0],
            All,
            &format!("DELETE FROM k.r WHERE p = 0 AND c IN ({})", rows.join(",")),
        )
        .await
        .unwrap();
    }
    for node in &nodes {
        post(node, "/storage_service/flush").await;
    }
    // Or the restore would copy their tombstones, and each replica would purge them at another time.
    for node in &nodes[..2] {
        node.nodetool(&["compact"]).await.unwrap();
    }
    if engine == "fjall" {
        // Or the newest file might be the unfinished output of its worker.
        nodes[2].nodetool(&["compact"]).await.unwrap();
    }
    nodes[2].kill();
    damage(&newest_large_file(&nodes[2], tables).unwrap());
    nodes[2].start_again(1).await;
    for node in &nodes {
        post(node, "/v2/config/auto_repair_enabled?value=false").await;
    }
    nodes[2].nodetool(&["verify"]).await.unwrap_err();
    nodes[2].nodetool(&["compact"]).await.unwrap();
    let (_, status) = nodes[2].api("GET", "/messina/status").await.unwrap();
    assert!(status.contains("lost with a damaged block"), "{status}");
    let kept = Vec::from_iter((0..2_000).step_by(8).map(|row| row.to_string()));
    // Without its deletion, an outdated row must not merge with a new write.
    crate::cluster::until_all_are_up(&nodes).await;
    for rows in Vec::from_iter(deleted.iter().step_by(2).chain(&kept).cloned()).chunks(50) {
        request(
            &nodes[0],
            All,
            &format!(
                "UPDATE k.r SET w = 1 WHERE p = 0 AND c IN ({})",
                rows.join(",")
            ),
        )
        .await
        .unwrap();
    }
    post(&nodes[2], "/storage_service/flush").await;
    // Nor is the new write read without the cells that were lost.
    for row in &kept {
        let select =
            format!("SELECT c FROM k.r WHERE p = 0 AND c = {row} AND v > '' ALLOW FILTERING");
        assert_ne!(request(&nodes[2], One, &select).await, Ok(0), "row {row}");
    }
    post(&nodes[2], "/v2/config/auto_repair_enabled?value=true").await;
    until(async || metric(&nodes[2], "messina_repair_restored_ranges_total").await > 0).await;
    until(async || nodes[2].nodetool(&["verify"]).await.is_ok()).await;
    let (output, _) = repair(&nodes).await;
    assert!(output.contains(" 0 rows written"), "{output}");
    for node in &nodes {
        assert_eq!(request(node, One, SELECT).await, Ok(ROWS - deleted.len()));
    }
}

/// No client reads the block, and nobody asks for a verification or a repair.
#[rstest]
#[case("sstable", "")]
#[case("lsm", "tables")]
#[case("fjall", "database/keyspaces/1/tables")]
#[tokio::test]
async fn the_background_verification_finds_a_cold_block_and_repair_restores_it(
    #[case] engine: &str,
    #[case] tables: &str,
) {
    let mut nodes = cluster(&[1; 3], &["--num-tokens=1", "--backend", engine]).await;
    let table = "CREATE TABLE k.r (p int, c int, v text, w int, PRIMARY KEY (p, c))";
    request(&nodes[0], One, table).await.unwrap();
    write(&nodes[0], All, 0..ROWS, 0).await;
    nodes[2].nodetool(&["compact"]).await.unwrap();
    nodes[2].kill();
    damage(&newest_large_file(&nodes[2], tables).unwrap());
    nodes[2].start_again(1).await;
    let node = &nodes[2];
    post(node, "/v2/config/verify_interval_in_seconds?value=1").await;
    // A request for the metrics would make the node sample the table, and so meet the block.
    until(async || node.log().contains("restored a damaged range")).await;
    let tasks = async || node.nodetool(&["tasks", "list", "compaction"]).await;
    until(async || tasks().await.unwrap().contains("background verify")).await;
    until(async || node.nodetool(&["verify"]).await.is_ok()).await;
    assert_eq!(request(node, One, SELECT).await, Ok(ROWS));
}

/// Nothing but the stream reads the block, and nobody asks for a repair.
#[tokio::test]
async fn a_decommission_ends_although_it_meets_a_damaged_block() {
    let options = ["--auto-repair-enabled=false", "--num-tokens=1"];
    let mut nodes = cluster(&[1; 4], &options).await;
    let table = "CREATE TABLE k.r (p int, c int, v text, w int, PRIMARY KEY (p, c))";
    request(&nodes[0], One, table).await.unwrap();
    post(
        &nodes[0],
        "/storage_service/tablets/balancing?enabled=false",
    )
    .await;
    settle(&nodes).await;
    write(&nodes[0], All, 0..ROWS, 0).await;
    for node in &nodes {
        post(node, "/storage_service/flush").await;
        node.nodetool(&["compact"]).await.unwrap();
    }
    let has_rows = |node: &Node| newest_large_file(node, "").is_some();
    let index = nodes.iter().rposition(has_rows).unwrap();
    nodes[index].kill();
    damage(&newest_large_file(&nodes[index], "").unwrap());
    nodes[index].start_again(1).await;
    settle(&nodes).await;

    let mut leaving = nodes.remove(index);
    leaving.nodetool(&["decommission"]).await.unwrap();
    assert!(leaving.exit().await.success());
    let log = leaving.log();
    assert!(log.contains("restored a damaged range"), "{log}");
    for node in &nodes {
        assert_eq!(request(node, One, SELECT).await, Ok(ROWS));
    }
}

#[rstest]
#[tokio::test]
async fn a_repair_after_one_percent_of_new_rows_reads_three_percent(
    #[values("sstable", "lsm", "fjall")] engine: &str,
) {
    let nodes = cluster(&[1; 3], &["--num-tokens=1", "--backend", engine]).await;
    let table = "CREATE TABLE k.r (p int, c int, v text, w int, PRIMARY KEY (p, c))";
    request(&nodes[0], One, table).await.unwrap();
    write(&nodes[0], All, (0..ROWS).filter(|row| row % 100 != 0), 0).await;
    for node in &nodes {
        post(node, "/storage_service/flush").await;
        node.nodetool(&["compact"]).await.unwrap();
    }
    let read = async || metric(&nodes[1], "messina_repair_read_bytes_total").await;
    let repair = async || nodes[0].nodetool(&["repair", "k", "r"]).await.unwrap();
    let first = repair().await;
    assert!(first.contains(" 0 of them incrementally"), "{first}");
    let all = read().await;

    write(&nodes[0], All, (0..ROWS).step_by(100), 0).await;
    let second = repair().await;
    assert!(second.contains(" 0 rows written"), "{second}");
    let again = read().await - all;
    assert!(
        0 < again && again <= all * 3 / 100,
        "{again} of {all}: {second}"
    );
    let metrics = nodes[1].metrics().await.unwrap();
    assert!(metrics.contains("messina_table_full_repair_age_seconds{"));
}

#[tokio::test]
async fn nodetool_shows_how_far_a_repair_is() {
    const POINT: &str = "/v2/error_injection/injection/repair_before_write";
    let nodes = cluster(&[1; 3], &["--hinted-handoff-enabled=false"]).await;
    inject(&nodes[1], "rpc_receive_write").await;
    request(
        &nodes[0],
        Consistency::Quorum,
        "INSERT INTO k.t (p) VALUES (1)",
    )
    .await
    .unwrap();
    for node in &nodes {
        post(node, &format!("{POINT}?action=await_message")).await;
    }
    let mut command = nodes[0].spawn_tool("nodetool", &["repair", "k", "t"]);
    command.until_it_says("tablets left").await;
    for node in &nodes {
        node.api("DELETE", POINT).await.unwrap();
    }
    command.until_it_says("Repair of k finished").await;
}

#[rstest]
#[case("lsm", "tables")]
#[case("fjall", "database/keyspaces/1/tables")]
#[tokio::test]
async fn a_node_starts_with_a_damaged_block_between_rows_and_postings(
    #[case] engine: &str,
    #[case] tables: &str,
) {
    let mut nodes = cluster(&[1], &["--num-tokens=1", "--backend", engine]).await;
    let node = &mut nodes[0];
    for statement in [
        "CREATE TABLE k.r (p int, c int, v text, w int, PRIMARY KEY (p, c))",
        "CREATE INDEX ON k.r (c) USING 'sai'",
    ] {
        request(node, One, statement).await.unwrap();
    }
    write(node, One, 0..1_000, 0).await;
    post(node, "/storage_service/flush").await;
    node.nodetool(&["compact"]).await.unwrap();
    node.kill();
    let files = node.workdir().join("data/engine").join(tables).read_dir();
    let largest = files
        .unwrap()
        .map(Result::unwrap)
        .max_by_key(|file| file.metadata().unwrap().len());
    let path = largest.unwrap().path();
    // The first key of the postings' space is a mark, which a start reads.
    let bytes = std::fs::read(&path).unwrap();
    let mark = bytes
        .windows(4)
        .position(|bytes| bytes == [0xff, 0xff, 0xff, 0xfd]);
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(b"bad", mark.unwrap() as u64).unwrap();
    node.start_again(1).await;
    assert!(node.log().contains("looking for the damaged block"));
}
