//! Group 0 changes beside full disks, failing syncs and limits: a change is refused and never comes back, or it is made, or
//! the node ends.

use std::time::Duration;

use backend_memory::Fault;
use cql_protocol::ErrorCode;
use messina_tests::client::one;
use node_env::files::{Crash, Fault as FileFault, SyncFault};
use node_storage::SYNC_LOG_FRAMES;

use crate::machine::{Client, Machine, Node, run};

const KEYSPACE: &str =
    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";

async fn machine_with_table(seed: u64) -> (Machine, Node, Client) {
    let mut machine = Machine::new(seed);
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    client.query(KEYSPACE).await.unwrap();
    let table = "CREATE TABLE k.t (p int PRIMARY KEY, v text)";
    client.query(table).await.unwrap();
    (machine, node, client)
}

async fn insert(client: &mut Client, keys: std::ops::Range<i32>) {
    for key in keys {
        let text = format!("INSERT INTO k.t (p, v) VALUES ({key}, 'acknowledged')");
        client.query_with(&text, &one()).await.unwrap();
    }
}

async fn count(client: &mut Client) -> usize {
    let response = client.query_with("SELECT p FROM k.t", &one()).await;
    response.unwrap().cells().len()
}

/// What a statement is refused with.
async fn rejection(client: &mut Client, text: &str) -> Option<ErrorCode> {
    client
        .query(text)
        .await
        .err()
        .map(|error| error.code().unwrap())
}

#[test]
fn a_truncation_that_a_full_disk_refused_takes_nothing_later() {
    run(1, async {
        let (mut machine, node, mut client) = machine_with_table(1).await;
        // The engine has no room for the next block of numbers for spaces, nor for flushes.
        machine.disk.refuse_writes(Some(Fault::NoSpace));
        let mut refused = None;
        for _ in 0..100 {
            refused = rejection(&mut client, "TRUNCATE k.t").await;
            if refused.is_some() {
                break;
            }
        }
        assert_eq!(refused, Some(ErrorCode::TruncateError));
        assert_eq!(node.shared.env.fail_stop.reason(), None);
        machine.disk.refuse_writes(None);
        insert(&mut client, 0..100).await;
        assert_eq!(count(&mut client).await, 100);
        // The group 0 log goes on, and the next change does not bring the refused one along.
        client
            .query("CREATE TABLE k.u (p int PRIMARY KEY)")
            .await
            .unwrap();
        assert_eq!(count(&mut client).await, 100);
        drop(client);
        machine.crash(Some(node), Crash::Process, 1).await;
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        assert_eq!(count(&mut client).await, 100);
    });
}

#[test]
fn a_truncation_whose_sync_failed_ends_the_node() {
    // Even seeds kill the process, and odd ones cut the power.
    for seed in 0..test_seeds::by_length(2, 6) {
        run(seed, async {
            let (mut machine, node, mut client) = machine_with_table(seed).await;
            insert(&mut client, 0..30).await;
            let fails = FileFault::Sync(Some(SYNC_LOG_FRAMES), SyncFault::Fail);
            machine.sim.files.inject(fails, 0);
            // Nobody can say what has become of it, so nothing is said.
            let response = client.query("TRUNCATE k.t").await;
            assert_eq!(response.unwrap_err().code(), None);
            let reason = node.shared.env.fail_stop.reason().unwrap();
            assert!(
                reason.contains("failed to persist group 0 entry"),
                "{reason}"
            );
            drop(client);
            let how = match seed % 2 {
                0 => Crash::Process,
                _ => Crash::Power { seed },
            };
            machine.crash(Some(node), how, seed).await;
            // Truncated or not, but not half, and not later.
            let node = machine.boot(1).await.unwrap();
            let mut client = node.connect(0).await.unwrap();
            let before = count(&mut client).await;
            assert!([0, 30].contains(&before), "{before}");
            insert(&mut client, 100..150).await;
            node.local.flush().await.unwrap();
            assert_eq!(count(&mut client).await, before + 50);
        });
    }
}

#[test]
fn a_change_that_is_some_bytes_too_long_is_rejected_and_harms_nothing() {
    run(1, async {
        let (mut machine, node, mut client) = machine_with_table(1).await;
        let comment = |bytes| format!("ALTER TABLE k.t WITH comment = '{}'", "x".repeat(bytes));
        // The largest comment that is possible, and everything around it.
        let (mut fits, mut is_too_long) = (1, 40_000);
        while is_too_long - fits > 1 {
            let bytes = usize::midpoint(fits, is_too_long);
            match rejection(&mut client, &comment(bytes)).await {
                None => fits = bytes,
                Some(code) => {
                    assert_eq!(code, ErrorCode::Invalid);
                    is_too_long = bytes;
                }
            }
        }
        assert!(fits > 10_000, "{fits}");
        // The edge moves by some bytes with what waits for the next frame.
        for bytes in fits - 150..fits + 150 {
            match rejection(&mut client, &comment(bytes)).await {
                None => fits = bytes,
                Some(code) => assert_eq!(code, ErrorCode::Invalid),
            }
        }
        assert_eq!(node.shared.env.fail_stop.reason(), None);
        drop(client);
        machine.crash(Some(node), Crash::Process, 1).await;
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let text = "SELECT comment FROM system_schema.tables WHERE keyspace_name = 'k'";
        let comments = client.query(text).await.unwrap().cells();
        assert_eq!(comments[0][0].as_ref().unwrap().len(), fits);
    });
}

#[test]
fn tablets_are_spread_in_commands_that_fit() {
    run(1, async {
        let (mut machine, node, mut client) = machine_with_table(1).await;
        for table in 0..40 {
            let text = format!("CREATE TABLE k.t{table} (p int PRIMARY KEY)");
            client.query(&text).await.unwrap();
        }
        drop(client);
        machine.crash(Some(node), Crash::Process, 1).await;
        // 41 tables with 32 tablets have more rows than a frame of this log takes.
        let node = machine.boot(32).await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let mut client = node.connect(0).await.unwrap();
        let text = "SELECT last_token FROM system.tablets";
        assert_eq!(client.query(text).await.unwrap().cells().len(), 41 * 32);
        let text = "SELECT description FROM system.group0_history";
        let history = client.query(text).await.unwrap().cells();
        let texts = history.iter().map(|row| row[0].as_ref().unwrap());
        let spreads = texts.filter(|text| text.starts_with(b"balance tablets"));
        assert!(spreads.count() > 1);
    });
}

#[test]
fn what_the_group0_log_remembers_is_bounded_by_bytes() {
    run(1, async {
        let (_machine, _node, mut client) = machine_with_table(1).await;
        for round in 0..400 {
            let comment = format!("{round:05}").repeat(2_000);
            let text = format!("ALTER TABLE k.t WITH comment = '{comment}'");
            client.query(&text).await.unwrap();
        }
        let text = "SELECT description FROM system.group0_history";
        let rows = client.query(text).await.unwrap().cells();
        let bytes: usize = rows.iter().flatten().flatten().map(Vec::len).sum();
        assert!((200_000..262_144).contains(&bytes), "{bytes}");
        // Entries are kept in the store only.
        let text = "SELECT data FROM system.raft";
        let rows = client.query(text).await.unwrap().cells();
        assert!(rows.iter().flatten().all(Option::is_none));
    });
}
