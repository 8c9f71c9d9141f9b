//! Automatic snapshots and checkpoints across a power loss, and the space that they hold.

use std::path::Path;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_types::{ShardId, Token};
use node_config::Ttl;
use node_env::files::Crash;
use node_rpc::Peers;
use node_snapshot::{
    Content, Manifest, Message, Names, Request, SYNC_SNAPSHOT, Step, StepError, Take, held_bytes,
    read_chunk, route,
};
use tokio::time::{sleep, timeout};

use crate::machine::{Machine, Node, run};

const SECOND: Duration = Duration::from_secs(1);
const ROWS: usize = 20;

/// Whether the unflushed row of a dropped table is kept after a power loss. If so, it must go when its snapshot expires.
fn is_kept(seed: u64, syncs: bool) -> bool {
    run(seed, async move {
        let mut machine = Machine::new(seed);
        let options = &mut machine.options.config.options;
        (options.auto_snapshot, options.auto_snapshot_ttl) = (true, Ttl(30));
        if !syncs {
            machine.sim.files.ignore_sync(SYNC_SNAPSHOT);
        }
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for statement in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "INSERT INTO k.t (p) VALUES (1)",
            "DROP TABLE k.t",
        ] {
            client.query(statement).await.unwrap();
        }
        machine.crash(Some(node), Crash::Power { seed }, seed).await;
        let Ok(node) = machine.boot(1).await else {
            return false;
        };
        let Some(&space) = node.shared.snapshots.kept().load().first() else {
            return false;
        };
        sleep(Duration::from_secs(10)).await;
        node.shared.requests[0].flush().await.unwrap();
        let storage = &node.shared.storage;
        let partitions = async || {
            storage.compact().await.unwrap();
            storage
                .sample(space, 1 << 20)
                .unwrap()
                .estimate(Token::MIN, Token::MAX)
                .partitions
        };
        assert_eq!(partitions().await, 1);
        sleep(Duration::from_secs(30)).await;
        assert_eq!(partitions().await, 0);
        true
    })
}

#[test]
fn a_running_node_rewrites_a_damaged_manifest() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.config.options.auto_snapshot = true;
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for statement in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "DROP TABLE k.t",
        ] {
            client.query(statement).await.unwrap();
        }
        sleep(SECOND).await;
        let tags = node.shared.snapshots.tags_with_prefix("dropped-");
        let path = format!("/node/snapshots/{}.manifest", tags[0]);
        assert!(machine.sim.files.flip(Path::new(&path), 40, 1));
        sleep(610 * SECOND).await;
        machine.crash(Some(node), Crash::Power { seed: 1 }, 1).await;
        let node = machine.boot(1).await.unwrap();
        assert_eq!(node.shared.snapshots.tags_with_prefix(""), tags);
    });
}

#[test]
fn an_automatic_snapshot_survives_a_power_loss_and_frees_its_space_in_time() {
    assert!(crate::seeds(4).all(|seed| is_kept(seed, true)));
    test_seeds::search("snapshots without their sync", |seed| {
        (!is_kept(seed, false)).then_some(())
    });
}

/// A node on `sstable` whose rows are flushed.
async fn with_rows(seed: u64) -> (Machine, Node) {
    let mut machine = Machine::new(seed);
    machine.engine = EngineKind::Sstable;
    machine.options.storage.part_bytes = node_storage::PART_BYTES;
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY)",
    ] {
        client.query(statement).await.unwrap();
    }
    for key in 0..ROWS {
        let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
        client.query(&insert).await.unwrap();
    }
    node.purge().await.unwrap();
    sleep(SECOND).await;
    (machine, node)
}

/// Whether the node says that it has taken the snapshot `tag`.
async fn take(node: &Node) -> bool {
    let step = Step::Take(Take {
        tag: "tag".to_owned(),
        names: Names(vec!["k".to_owned()]),
        ttl: 0,
        skip_flush: true,
    });
    let (node, hosts) = (&node.shared, Vec::new());
    let peers = Peers::new(node.endpoint.clone(), ShardId(0));
    let request = Message::encode(&Request { hosts, step }, &[]);
    let response = timeout(SECOND, route(node.backups(), &peers, request)).await;
    response.is_ok_and(|response| {
        let decoded = Message::<Result<Manifest, StepError>>::decode(response);
        decoded.unwrap().value.is_ok()
    })
}

/// How many rows the checkpoint `tag` has, if it exists.
fn saved_rows(node: &Node) -> Option<usize> {
    let snapshots = &node.shared.snapshots;
    let manifest = snapshots.get("tag")?;
    assert_eq!(manifest.content, Content::Checkpoint);
    let (table, count) = (manifest.catalog.table("k", "t")?, std::cell::Cell::new(0));
    for range in &table.ranges {
        let (chunk, more) = read_chunk(snapshots, &manifest, table.id, range.first, None).unwrap();
        assert!(more.is_none());
        let Some(chunk) = chunk else { continue };
        let _none = chunk.decode().unwrap().rows.filter_map(&|_| {
            count.set(count.get() + 1);
            None
        });
    }
    Some(count.get())
}

#[test]
fn a_checkpoint_takes_space_only_for_the_files_that_the_engine_has_replaced() {
    run(1, async {
        let (machine, node) = with_rows(1).await;
        assert!(take(&node).await);
        let (disk, snapshots) = (machine.sim.files.disk(), &node.shared.snapshots);
        let inodes = |directory: &str| {
            let files = disk.files_below(Path::new(directory)).into_iter();
            let sstables = files.filter(|file| file.path.extension() == Some("sst".as_ref()));
            Vec::from_iter(sstables.map(|file| file.inode))
        };
        let linked = inodes("/node/snapshots");
        assert!(!linked.is_empty() && linked == inodes("/node/engine"));
        let held_at_first = held_bytes(snapshots).unwrap();

        let mut client = node.connect(0).await.unwrap();
        client.query("TRUNCATE k.t").await.unwrap();
        node.purge().await.unwrap();
        sleep(20 * SECOND).await;
        assert_eq!(saved_rows(&node), Some(ROWS));
        let (held, used) = (held_bytes(snapshots).unwrap(), disk.used_bytes());
        assert!(held > held_at_first);
        snapshots.clear(None, Names::default()).await.unwrap();
        assert!(disk.used_bytes() + held <= used);
        assert_eq!(disk.files_below(Path::new("/node/snapshots")), []);
    });
}

#[test]
fn a_checkpoint_that_is_cut_at_any_step_is_whole_or_leaves_nothing() {
    let is_taken_within = |steps| {
        run(1, async {
            let (mut machine, node) = with_rows(1).await;
            machine.sim.files.go_down_after(steps);
            let is_taken = take(&node).await;
            let power = Crash::Power { seed: steps };
            machine.crash(Some(node), power, steps).await;
            let node = machine.boot(1).await.unwrap();
            let Some(rows) = saved_rows(&node) else {
                assert!(!is_taken, "step {steps}");
                let disk = machine.sim.files.disk();
                assert_eq!(disk.files_below(Path::new("/node/snapshots")), []);
                return false;
            };
            assert_eq!(rows, ROWS, "step {steps}");
            is_taken
        })
    };
    let steps = (0..100).position(is_taken_within);
    assert!(steps > Some(10), "{steps:?}");
}
