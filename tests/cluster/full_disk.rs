//! Nodes whose disks are really full: a small tmpfs, and a file of another program that takes its last byte.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::cluster::storage::{metric, until};
use crate::cluster::{OPTIONS, post, request, until_all_are_up};

const ROW_BYTES: usize = 50_000;

struct SmallDisk(TempDir);

impl SmallDisk {
    /// `None`, with a note, where the test may not mount.
    fn mount(mebibytes: u32) -> Option<Self> {
        let disk = Self(TempDir::new().unwrap());
        let size = format!("size={mebibytes}m");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &size, "tmpfs"]);
        let output = mount.arg(disk.0.path()).output();
        if output.is_ok_and(|output| output.status.success()) {
            return Some(disk);
        }
        backend_trials::skip("full disk, a node", "cannot mount a tmpfs");
        None
    }

    /// Puts some directories of a node on this disk.
    fn link(&self, workdir: &Path, names: &[&str]) {
        fs::create_dir_all(workdir).unwrap();
        for name in names {
            fs::create_dir(self.0.path().join(name)).unwrap();
            symlink(self.0.path().join(name), workdir.join(name)).unwrap();
        }
    }

    fn fill(&self) {
        let mut options = File::options();
        let file = options.create(true).append(true);
        let mut file = file.open(self.0.path().join("other")).unwrap();
        while file.write_all(&[0; 4_096]).is_ok() {}
    }

    fn free(&self) {
        File::create(self.0.path().join("other")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let mut unmount = Command::new("umount");
        drop(unmount.arg("--lazy").arg(self.0.path()).output());
    }
}

/// The last node has these directories on the small disk.
async fn start(disk: &SmallDisk, names: &[&str], nodes: u8, backend: &str) -> Vec<Node> {
    let link = |number, workdir: &Path| {
        if number == nodes {
            disk.link(workdir, names);
        }
    };
    let options = [&OPTIONS[..], &["--backend", backend, "--num-tokens", "4"]].concat();
    let shards = vec![1; nodes.into()];
    let nodes = Node::start_cluster_on(link, program(), &shards, &options).await;
    until_all_are_up(&nodes).await;
    nodes
}

async fn cql(node: &Node, statement: &str) -> Result<usize, String> {
    let result = node.connect().await.query(statement).await;
    let is_read = statement.starts_with("SELECT");
    result
        .map(|result| if is_read { result.cells().len() } else { 0 })
        .map_err(|error| error.to_string())
}

async fn create(node: &Node, keyspace: &str, factor: u8, more: &str, tables: &[&str]) {
    let replication =
        format!("{{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}");
    let statement = format!(
        "CREATE KEYSPACE {keyspace} WITH replication = {replication} AND tablets = {{'initial': 2}} {more}"
    );
    cql(node, &statement).await.unwrap();
    for table in tables {
        let statement = format!("CREATE TABLE {keyspace}.{table} (p int PRIMARY KEY, v blob)");
        cql(node, &statement).await.unwrap();
    }
}

/// Writes a value that does not compress.
async fn insert(node: &Node, table: &str, key: usize) -> Result<usize, String> {
    let random = RandomState::new();
    let words = (0..ROW_BYTES / 8).map(|at| format!("{:016x}", random.hash_one(at)));
    let value = String::from_iter(words);
    cql(
        node,
        &format!("INSERT INTO {table} (p, v) VALUES ({key}, 0x{value})"),
    )
    .await
}

async fn count(node: &Node, table: &str) -> usize {
    cql(node, &format!("SELECT p FROM {table}")).await.unwrap()
}

async fn health(node: &Node) -> String {
    node.api("GET", "/health").await.unwrap().1
}

async fn until_health_says(node: &Node, text: &str) {
    until(async || health(node).await.contains(text)).await;
}

/// The node may free some space meanwhile, such as that of old commit logs.
async fn fill_until_full(disk: &SmallDisk, node: &Node) {
    until(async || {
        disk.fill();
        metric(node, "messina_disk_full").await == 1
    })
    .await;
}

#[rstest]
#[case("sstable", "DROP TABLE k.big")]
#[case("lsm", "DROP TABLE k.big")]
#[case("fjall", "TRUNCATE k.big")]
#[tokio::test]
async fn a_node_that_has_filled_its_disk_can_be_emptied(
    #[case] backend: &str,
    #[case] statement: &str,
) {
    let Some(disk) = SmallDisk::mount(32) else {
        return;
    };
    let node = &start(&disk, &["data"], 1, backend).await[0];
    create(node, "k", 1, "", &["big", "small"]).await;
    let (mut small_rows, mut has_warned) = (0, false);
    // Every file gets rows of both tables, and the small one is larger than the free space.
    for key in 0.. {
        let table = if key % 4 == 0 { "k.small" } else { "k.big" };
        match insert(node, table, key).await {
            Ok(_) => small_rows += usize::from(key % 4 == 0),
            Err(error) => {
                assert!(error.contains("is full; writes resume"), "{error}");
                break;
            }
        }
        if key % 40 == 39 {
            node.nodetool(&["flush"]).await.unwrap();
        }
        has_warned = has_warned || health(node).await.contains("almost full");
    }
    assert!(has_warned);
    assert_eq!(count(node, "k.small").await, small_rows);
    cql(node, statement).await.unwrap();
    until_health_says(node, "1 snapshot holds").await;
    node.nodetool(&["clearsnapshot", "--all"]).await.unwrap();
    until_health_says(node, r#""ok""#).await;
    insert(node, "k.small", 1).await.unwrap();
    node.nodetool(&["verify"]).await.unwrap();
    assert_eq!(count(node, "k.small").await, small_rows + 1);
}

#[rstest]
#[case("sstable", &["data", "commitlog"])]
#[case("lsm", &["data", "commitlog"])]
#[case("fjall", &["data"])]
#[tokio::test]
async fn a_disk_that_another_program_has_filled_stops_only_new_data(
    #[case] backend: &str,
    #[case] directories: &[&str],
) {
    let Some(disk) = SmallDisk::mount(96) else {
        return;
    };
    let node = &mut start(&disk, directories, 1, backend).await.remove(0);
    create(node, "k", 1, "", &["t"]).await;
    create(node, "s", 1, "AND consistency = 'global'", &["t"]).await;
    for key in 0..10 {
        insert(node, "k.t", key).await.unwrap();
        insert(node, "s.t", key).await.unwrap();
    }
    node.kill();
    disk.fill();
    node.start_again(1).await;
    node.nodetool(&["flush"]).await.unwrap();
    for table in ["k.t", "s.t"] {
        fill_until_full(&disk, node).await;
        let refusal = insert(node, table, 100).await.unwrap_err();
        assert!(refusal.contains("is full"), "{refusal}");
        disk.fill();
        let delete = format!("DELETE FROM {table} WHERE p = 0");
        cql(node, &delete).await.unwrap();
        assert_eq!(count(node, table).await, 9);
    }
    let backups = node.workdir().with_file_name("backups");
    disk.fill();
    node.tool("backup", &[backups.to_str().unwrap()], &[])
        .await
        .unwrap();
    for line in ["snapshot -t a", "clearsnapshot --all", "compact", "cleanup"] {
        disk.fill();
        let words = Vec::from_iter(line.split(' '));
        node.nodetool(&words).await.expect(line);
    }
    disk.free();
    until_health_says(node, r#""ok""#).await;
    for table in ["k.t", "s.t"] {
        insert(node, table, 100).await.unwrap();
        assert_eq!(count(node, table).await, 10);
    }
}

#[tokio::test]
async fn a_full_node_can_leave() {
    let Some(disk) = SmallDisk::mount(512) else {
        return;
    };
    let nodes = start(&disk, &["data", "commitlog"], 2, "sstable").await;
    create(&nodes[0], "k", 1, "", &["t"]).await;
    create(&nodes[0], "s", 1, "AND consistency = 'global'", &["t"]).await;
    for key in 0..20 {
        insert(&nodes[0], "k.t", key).await.unwrap();
        insert(&nodes[0], "s.t", key).await.unwrap();
    }
    fill_until_full(&disk, &nodes[1]).await;
    nodes[1].nodetool(&["decommission"]).await.unwrap();
    for table in ["k.t", "s.t"] {
        assert_eq!(count(&nodes[0], table).await, 20);
    }
}

#[tokio::test]
async fn a_majority_goes_on_without_a_full_replica() {
    let Some(disk) = SmallDisk::mount(512) else {
        return;
    };
    let nodes = start(&disk, &["data"], 3, "sstable").await;
    create(&nodes[0], "k", 3, "", &["t"]).await;
    create(&nodes[0], "s", 3, "AND consistency = 'global'", &["t"]).await;
    fill_until_full(&disk, &nodes[2]).await;
    let at_quorum =
        async |node, statement: &str| request(node, Consistency::Quorum, statement).await;
    for table in ["k.t", "s.t"] {
        for key in 0..8 {
            // A full leader refuses until it has made way.
            let insert = format!("INSERT INTO {table} (p) VALUES ({key})");
            until(async || at_quorum(&nodes[2], &insert).await.is_ok()).await;
        }
        let all = format!("SELECT p FROM {table}");
        assert_eq!(at_quorum(&nodes[2], &all).await.unwrap(), 8);
    }
}

#[tokio::test]
async fn a_full_node_coordinates_writes_and_is_read_without_its_repair() {
    let Some(disk) = SmallDisk::mount(512) else {
        return;
    };
    let nodes = start(&disk, &["data"], 2, "sstable").await;
    create(&nodes[0], "k", 2, "", &["t"]).await;
    fill_until_full(&disk, &nodes[1]).await;
    insert(&nodes[1], "k.t", 0).await.unwrap();
    until(async || metric(&nodes[1], "messina_hints_dropped_total").await > 0).await;
    for node in &nodes {
        for select in ["SELECT p FROM k.t WHERE p = 0", "SELECT * FROM k.t"] {
            assert_eq!(request(node, Consistency::Quorum, select).await.unwrap(), 1);
        }
    }
    let error = nodes[0].nodetool(&["repair", "k"]).await.unwrap_err();
    assert!(error.contains("is full"), "{error}");
}

#[tokio::test]
async fn a_full_node_repairs_the_other_replicas() {
    let Some(disk) = SmallDisk::mount(512) else {
        return;
    };
    let nodes = start(&disk, &["data"], 2, "sstable").await;
    create(&nodes[0], "k", 2, "", &["t"]).await;
    post(&nodes[1], "/v2/config/max_hint_window_in_ms?value=0").await;
    post(&nodes[1], "/v2/error_injection/injection/rpc_send_write").await;
    for key in 0..4 {
        insert(&nodes[1], "k.t", key).await.unwrap();
    }
    fill_until_full(&disk, &nodes[1]).await;
    let on_first = async || request(&nodes[0], Consistency::One, "SELECT p FROM k.t").await;
    assert_eq!(on_first().await.unwrap(), 0);
    nodes[1].nodetool(&["repair", "k"]).await.unwrap();
    assert_eq!(on_first().await.unwrap(), 4);
}

#[tokio::test]
async fn an_undo_needs_little_space_and_goes_on_without_a_full_replica() {
    let Some(disk) = SmallDisk::mount(96) else {
        return;
    };
    let nodes = start(&disk, &["data"], 3, "sstable").await;
    create(&nodes[0], "k", 3, "", &["t"]).await;
    create(&nodes[0], "s", 3, "AND consistency = 'global'", &["t"]).await;
    create(&nodes[0], "one", 1, "", &[]).await;
    let table = "CREATE TABLE one.t (p int PRIMARY KEY) WITH tablets = {'min_tablet_count': 8}";
    cql(&nodes[0], table).await.unwrap();
    for table in ["k.t", "s.t", "one.t"] {
        for key in 0..20 {
            let insert = format!("INSERT INTO {table} (p) VALUES ({key})");
            request(&nodes[0], Consistency::Quorum, &insert)
                .await
                .unwrap();
        }
    }
    let truncate_and_undo = async |table| {
        cql(&nodes[0], &format!("TRUNCATE {table}")).await.unwrap();
        nodes[0].tool("restore", &["--undo", table], &[]).await
    };
    let summary = truncate_and_undo("k.t").await.unwrap();
    assert!(!summary.contains("lacks"), "{summary}");

    fill_until_full(&disk, &nodes[2]).await;
    let address = nodes[2].address().ip();
    for table in ["k.t", "s.t"] {
        let summary = truncate_and_undo(table).await.unwrap();
        assert!(summary.contains(&format!("{address} lacks")), "{summary}");
        for node in &nodes {
            let all = format!("SELECT p FROM {table}");
            assert_eq!(request(node, Consistency::Quorum, &all).await.unwrap(), 20);
        }
    }
    // The only replica cannot be left out.
    let error = truncate_and_undo("one.t").await.unwrap_err();
    assert!(error.contains("The restore is incomplete"), "{error}");
    disk.free();
    until(async || metric(&nodes[2], "messina_disk_full").await == 0).await;
    nodes[0]
        .tool("restore", &["--undo", "one.t"], &[])
        .await
        .unwrap();
    assert_eq!(count(&nodes[0], "one.t").await, 20);
}

#[tokio::test]
async fn commands_report_a_flush_that_cannot_succeed() {
    let Some(disk) = SmallDisk::mount(32) else {
        return;
    };
    let node = &mut start(&disk, &["data"], 1, "sstable").await.remove(0);
    create(node, "k", 1, "", &["t"]).await;
    insert(node, "k.t", 0).await.unwrap();
    node.signal(Signal::STOP);
    File::create(node.workdir().join("data/reserve")).unwrap();
    disk.fill();
    node.signal(Signal::CONT);
    for command in ["flush", "snapshot", "compact", "cleanup"] {
        let error = node.nodetool(&[command]).await.unwrap_err();
        assert!(error.contains("keep failing: could not"), "{error}");
    }
    assert_eq!(count(node, "k.t").await, 1);
    disk.free();
    until_health_says(node, r#""ok""#).await;
    node.nodetool(&["flush"]).await.unwrap();
}

#[tokio::test]
async fn a_node_knows_of_the_full_disk_of_its_peer() {
    let Some(disk) = SmallDisk::mount(32) else {
        return;
    };
    let nodes = start(&disk, &["data"], 2, "sstable").await;
    create(&nodes[0], "k", 2, "", &["t"]).await;
    fill_until_full(&disk, &nodes[1]).await;
    until_health_says(&nodes[0], "read-only at QUORUM: 2 of 2 tablets of k.t").await;
    assert!(!health(&nodes[0]).await.contains("unavailable"));
    disk.free();
    until_health_says(&nodes[0], r#""ok""#).await;
}

#[tokio::test]
async fn a_full_commit_log_disk_leaves_room_for_the_schema() {
    let Some(disk) = SmallDisk::mount(24) else {
        return;
    };
    let node = &mut start(&disk, &["commitlog"], 1, "sstable").await.remove(0);
    create(node, "k", 1, "", &["t", "other"]).await;
    insert(node, "k.t", 0).await.unwrap();
    node.kill();
    disk.fill();
    node.start_again(1).await;
    cql(node, "DROP TABLE k.other").await.unwrap();
    assert_eq!(count(node, "k.t").await, 1);
    disk.free();
    until_health_says(node, r#""ok""#).await;
    insert(node, "k.t", 1).await.unwrap();
}

#[tokio::test]
async fn damage_is_named_and_ends_with_its_table() {
    let node = &mut Node::start(program(), 1, &OPTIONS).await;
    create(node, "k", 1, "", &["t"]).await;
    for key in 0..20 {
        insert(node, "k.t", key).await.unwrap();
    }
    node.nodetool(&["compact"]).await.unwrap();
    let files = fs::read_dir(node.workdir().join("data/engine")).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|end| end == "sst"));
    let largest = files.max_by_key(|path| fs::metadata(path).unwrap().len());
    let file = File::options().write(true).open(largest.unwrap()).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"damage", 10 * ROW_BYTES as u64).unwrap();

    let finding = node.nodetool(&["verify"]).await.unwrap_err();
    assert!(finding.contains("rows of k.t are affected"), "{finding}");
    let problems = health(node).await;
    assert!(problems.contains("not restored yet (in k.t)"), "{problems}");
    cql(node, "DROP TABLE k.t").await.unwrap();
    node.nodetool(&["clearsnapshot", "--all"]).await.unwrap();
    until_health_says(node, r#""ok""#).await;
}
