//! `messina nodetool` against a real node.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::program;
use serde_json::{Value, json};

use crate::cluster::virtual_tables::select;
use crate::cluster::{OPTIONS, cluster};

async fn run(node: &Node, line: &str) -> Result<String, String> {
    node.nodetool(&Vec::from_iter(line.split(' '))).await
}

async fn json(node: &Node, line: &str) -> Value {
    serde_json::from_str(&run(node, &format!("{line} --json")).await.unwrap()).unwrap()
}

#[tokio::test]
async fn commands_print_json_and_settings_take_effect() {
    let node = &cluster(&[1], &["--log-format=json"]).await[0];
    for line in [
        "status",
        "status k",
        "ring",
        "ring k t",
        "describering k t",
        "getendpoints k t 1",
        "gossipinfo",
        "info",
        "version",
        "ready",
        "clientstats",
        "clientstats --all",
        "netstats",
        "tasks",
        "viewcheck k",
        "cluster cleanup",
        "removenode status",
        "resetlocalschema",
        "verify",
        "compactionstats",
    ] {
        json(node, line).await;
    }
    assert_eq!(json(node, "status k t").await[0]["tokens"], 16);
    assert_eq!(
        json(node, "describecluster").await["leader_address"],
        node.address().ip().to_string()
    );
    for (set, get, expected) in [
        (
            "setstreamthroughput 200",
            "getstreamthroughput -m",
            "24.0 MiB/s",
        ),
        ("setstreamthroughput 201", "getstreamthroughput", "201 Mb/s"),
        ("reloadconfig", "getstreamthroughput", "unlimited"),
        ("settimeout read 7000", "gettimeout read", "read: 7000 ms"),
        ("setmaxhintwindow 5", "getmaxhintwindow", "window: 5 ms"),
        ("disablehandoff", "statushandoff", "is not running"),
        ("enablehandoff", "statushandoff", "is running"),
        ("tasks user-ttl --set 9", "tasks user-ttl", ": 9"),
        (
            "setlogginglevel compaction DEBUG",
            "getlogginglevels",
            "DEBUG",
        ),
    ] {
        assert_eq!(run(node, set).await.unwrap(), "");
        let printed = run(node, get).await.unwrap();
        assert!(printed.contains(expected), "{set}: {printed}");
    }
    run(node, "setlogginglevel").await.unwrap();
    assert_eq!(json(node, "getlogginglevels").await["node_storage"], "INFO");
    assert!(
        run(node, "settimeout read 0")
            .await
            .unwrap_err()
            .contains("must be from 1")
    );
    assert!(
        run(node, "enablebackup")
            .await
            .unwrap_err()
            .contains("backup.md")
    );

    let log = node.log();
    // The last line may be half written.
    let lines = log.rsplit_once('\n').unwrap().0.lines();
    let lines = Vec::from_iter(lines.map(|line| serde_json::from_str::<Value>(line).unwrap()));
    assert!(
        lines
            .iter()
            .any(|line| line["level"] == "INFO" && line["fields"]["shards"] == 1)
    );
}

#[tokio::test]
async fn disablebinary_closes_the_port_and_its_connections() {
    let node = &cluster(&[2], &[]).await[0];
    for _ in 0..2 {
        let mut client = node.connect().await;
        client.query("SELECT * FROM k.t").await.unwrap();
        run(node, "disablebinary").await.unwrap();
        assert_eq!(run(node, "statusbinary").await.unwrap(), "not running\n");
        assert!(
            run(node, "ready")
                .await
                .unwrap_err()
                .contains("enablebinary")
        );
        assert!(run(node, "health").await.unwrap().starts_with("degraded"));
        client.event().await.unwrap_err();
        Connection::open(node.address()).await.unwrap_err();
        let squatter = std::net::TcpListener::bind(node.address()).unwrap();
        assert!(
            run(node, "enablebinary")
                .await
                .unwrap_err()
                .contains("in use")
        );
        drop(squatter);
        for line in ["enablebinary", "enablebinary", "ready"] {
            run(node, line).await.unwrap();
        }
    }
    run(node, "drain").await.unwrap();
    assert!(
        run(node, "enablebinary")
            .await
            .unwrap_err()
            .contains("drained")
    );
    assert_eq!(run(node, "statusgossip").await.unwrap(), "not running\n");
}

#[tokio::test]
async fn compactions_pause_until_writes_would_suffer_and_are_recorded() {
    let node = &cluster(&[1], &[]).await[0];
    let mut client = node.connect().await;
    run(node, "disableautocompaction").await.unwrap();
    // Also waits for a compaction that had begun.
    run(node, "compact").await.unwrap();
    let before = json(node, "compactionstats").await;
    assert_eq!(before["auto_compaction"], false);
    let mut most_runs = 0;
    for flushes in 0.. {
        assert!(flushes < 500, "the backlog grows without bound");
        client
            .query("INSERT INTO k.t (p) VALUES (1)")
            .await
            .unwrap();
        run(node, "flush k t").await.unwrap();
        let now = json(node, "compactionstats").await;
        if now["completed"] != before["completed"] {
            break;
        }
        most_runs = now["sorted_runs"].as_u64().unwrap().max(most_runs);
    }
    assert!(most_runs >= 24, "compacted at {most_runs} runs");
    run(node, "compact k t").await.unwrap();
    let newest = &json(node, "compactionhistory").await["CompactionHistory"][0];
    let query = format!(
        "keyspace_name, columnfamily_name, bytes_out, compaction_properties['compaction_type'] AS kind FROM system.compaction_history WHERE id = {}",
        newest["id"].as_str().unwrap()
    );
    let expected = json!({"keyspace_name": "k", "columnfamily_name": "t", "bytes_out": newest["bytes_out"], "kind": "Major compaction"});
    assert_eq!(select(&mut client, &query, None).await, [expected]);
    run(node, "enableautocompaction").await.unwrap();
    assert_eq!(
        run(node, "statusautocompaction").await.unwrap(),
        "running\n"
    );
}

#[tokio::test]
async fn an_engine_with_its_own_threads_cannot_pause() {
    let options = [&OPTIONS[..], &["--backend=fjall"]].concat();
    let node = Node::start(program(), 1, &options).await;
    assert!(
        run(&node, "disableautocompaction")
            .await
            .unwrap_err()
            .contains("cannot be paused")
    );
}

fn damage_data_files(directory: &Path) {
    for entry in directory.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            damage_data_files(&path);
        } else if path.extension().is_some_and(|end| end == "sst") {
            File::options()
                .write(true)
                .open(path)
                .unwrap()
                .write_all_at(b"damage", 50)
                .unwrap();
        }
    }
}

#[tokio::test]
async fn verify_finds_damage() {
    let node = &cluster(&[1], &[]).await[0];
    for line in ["disableautocompaction", "compact", "verify"] {
        run(node, line).await.unwrap();
    }
    damage_data_files(&node.workdir());
    let refusal = run(node, "verify").await.unwrap_err();
    assert!(refusal.contains("damaged places"), "{refusal}");
}
