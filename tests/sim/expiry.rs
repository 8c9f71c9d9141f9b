//! The disk space of a steady load with a TTL, on the files of `lsm` and in simulated time.

use std::time::Duration;

use backend_lsm::LsmFactory;
use node_env::{Rng as _, SeededRng};
use node_storage::{LogOptions, PART_BYTES};
use tokio::time::sleep;

use crate::machine::{Machine, run};

const TTL_S: u64 = 600;

/// Of the one row that is written each second.
const VALUE_WORDS: u64 = 750;
const LIVE_BYTES: u64 = 8 * VALUE_WORDS * TTL_S;

/// A memtable holds 40 % of the live data, and a major compaction would double it.
#[test]
fn it_stays_below_twice_the_live_data_and_comes_back() {
    let folder = tempfile::TempDir::new().unwrap();
    run(1, async {
        let mut machine = Machine::new(1);
        let options = &mut machine.options.storage;
        (options.directory, options.memtable_bytes) =
            (folder.path().to_owned(), LIVE_BYTES * 8 / 5);
        (options.log, options.part_bytes) = (LogOptions::with_segments(1 << 20), PART_BYTES);
        let node = machine.boot_on(1, &LsmFactory::default()).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        for text in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            &format!(
                "CREATE TABLE k.t (p int, c int, v blob, PRIMARY KEY (p, c)) WITH default_time_to_live = {TTL_S} AND gc_grace_seconds = 0"
            ),
        ] {
            client.query(text).await.unwrap();
        }
        let storage = &node.shared.storage;
        let disk_bytes = || storage.engine().stats().disk_bytes;
        let (mut rng, mut seen) = (SeededRng::new(1), None);
        for second in 0..3 * TTL_S {
            let value =
                String::from_iter((0..VALUE_WORDS).map(|_| format!("{:016x}", rng.next_u64())));
            let insert = format!(
                "INSERT INTO k.t (p, c, v) VALUES ({}, {second}, 0x{value})",
                second % 50
            );
            let before = disk_bytes();
            client.query(&insert).await.unwrap();
            sleep(Duration::from_secs(1)).await;
            let steps = storage.compaction_log().history();
            let new = steps.iter().take_while(|step| Some(step.id) != seen);
            let output_bytes = new.map(|step| step.written_bytes).max().unwrap_or(0);
            let peak = before.max(disk_bytes()) + output_bytes;
            assert!(
                second < TTL_S || peak < 2 * LIVE_BYTES,
                "{peak} at {second} s"
            );
            seen = steps.first().map(|step| step.id);
        }
        let live = client
            .query("SELECT c FROM k.t")
            .await
            .unwrap()
            .cells()
            .len() as u64;
        assert!((TTL_S - 10..=TTL_S).contains(&live), "{live}");
        sleep(Duration::from_secs(2 * TTL_S)).await;
        assert!(disk_bytes() < LIVE_BYTES / 10);
    });
}
