//! `kill -9` while writers, readers and schema changes are at work; then everything that was acknowledged must be there.
//!
//! Each round runs on the data of the rounds before, with another number of shards; some rounds are killed again while they start.
//! Checked after each: acknowledged writes are there, nothing that was read has disappeared, rows are not torn, batches are whole, the schema is what was agreed.
//!
//! `MESSINA_CRASH_ROUNDS=200` runs more rounds, `MESSINA_CRASH_SEED=7` other ones; what is written depends on the seed, the moment of the kill on the machine too.

mod configuration;
mod encryption;
mod fail_stop;
mod indexes;
mod model;
mod old_formats;
mod updates;
mod writers;

use std::net::SocketAddr;
use std::time::Duration;

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::transactions::Rows;
use messina_tests::{HANG_TIMEOUT, program};
use node_env::Deadline;
use tokio::task::JoinSet;
use tokio::time::sleep;

use model::Rng;
use writers::{
    BatchWriter, RegisterReader, RegisterWriter, RowWriter, SchemaChanger, create_tables,
};

/// Shards of the rounds in turn.
const SHARDS: [u32; 4] = [1, 3, 3, 1];

/// Writers of each kind.
const WRITERS: i32 = 4;

/// Small segments and little memory, so that segments end and memtables are flushed under the writers.
/// A slow disk must not make a write time out, which would end its writer.
const ARGUMENTS: [&str; 8] = [
    "--write-request-timeout-in-ms=20000",
    "--counter-write-request-timeout-in-ms=20000",
    "--commitlog-segment-size-in-mb",
    "1",
    "--batch-size-fail-threshold-in-kb",
    "256",
    "--memory",
    "64MB",
];

/// Everybody who works on the node.
struct Clients {
    rows: Vec<RowWriter>,
    batches: Vec<BatchWriter>,
    registers: Vec<RegisterWriter>,
    readers: Vec<RegisterReader>,
    schema: Vec<SchemaChanger>,
}

/// Lets each of `people` work until the node dies, and gives them back.
macro_rules! at_work {
    ($people:expr, $address:expr) => {{
        let mut working = JoinSet::new();
        for mut each in $people.drain(..) {
            working.spawn(async move {
                let _node_died = each.work($address).await;
                each
            });
        }
        working
    }};
}

impl Clients {
    fn new(seed: u64) -> Self {
        let numbers = || 0..WRITERS;
        Self {
            rows: (seed..)
                .zip(numbers())
                .map(|(seed, pk)| RowWriter::new(pk, seed))
                .collect(),
            batches: numbers().map(BatchWriter::new).collect(),
            registers: numbers().map(RegisterWriter::new).collect(),
            readers: numbers().map(RegisterReader::new).collect(),
            schema: vec![SchemaChanger::new()],
        }
    }

    /// Works until `killed` has killed the node.
    async fn work(&mut self, address: SocketAddr, killed: impl Future<Output = ()>) {
        let rows = at_work!(self.rows, address);
        let batches = at_work!(self.batches, address);
        let registers = at_work!(self.registers, address);
        let readers = at_work!(self.readers, address);
        let schema = at_work!(self.schema, address);
        killed.await;
        self.rows = rows.join_all().await;
        self.batches = batches.join_all().await;
        self.registers = registers.join_all().await;
        self.readers = readers.join_all().await;
        self.schema = schema.join_all().await;
    }

    async fn check(&mut self, node: &Node) {
        let mut connection = node.connect().await;
        for writer in &mut self.rows {
            writer.check(&mut connection).await;
        }
        for writer in &mut self.batches {
            writer.check(&mut connection).await;
        }
        self.registers.sort_by_key(RegisterWriter::partition);
        self.readers.sort_by_key(RegisterReader::partition);
        for (writer, reader) in self.registers.iter_mut().zip(&self.readers) {
            writer.check(&mut connection, reader.seen).await;
        }
        for changer in &mut self.schema {
            changer.check(&mut connection).await;
        }
    }
}

async fn registers(connection: &mut Connection) -> Option<Rows> {
    let rows = connection.query("SELECT * FROM crash.registers").await;
    Some(rows.ok()?.cells())
}

fn from_environment(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[tokio::test]
async fn what_was_acknowledged_survives_kill_9() {
    survives_kill_9("sstable").await;
}

#[tokio::test]
async fn what_was_acknowledged_survives_kill_9_on_lsm() {
    survives_kill_9("lsm").await;
}

#[tokio::test]
async fn what_was_acknowledged_survives_kill_9_on_fjall() {
    survives_kill_9("fjall").await;
}

async fn survives_kill_9(backend: &str) {
    let rounds = from_environment("MESSINA_CRASH_ROUNDS", test_seeds::by_length(3, 6));
    let seed = from_environment("MESSINA_CRASH_SEED", 1);
    let mut rng = Rng::new(seed);
    let program = program();
    let arguments = [&ARGUMENTS[..], &["--backend", backend]].concat();
    let mut node = Node::start(program, SHARDS[0], &arguments).await;
    create_tables(&mut node.connect().await).await;
    let mut crowd = Clients::new(seed);
    for round in 1..=rounds {
        let lifetime = Duration::from_millis(30 + rng.next_below(900));
        let (address, mut observer) = (node.address(), node.connect().await);
        let before = registers(&mut observer).await.unwrap();
        crowd
            .work(address, async {
                // Otherwise a slow node would be killed before its first write, and lose nothing.
                let deadline = Deadline::after(HANG_TIMEOUT);
                while registers(&mut observer)
                    .await
                    .is_none_or(|now| now == before)
                {
                    assert!(!deadline.has_passed(), "nothing is written");
                    sleep(Duration::from_millis(5)).await;
                }
                sleep(lifetime).await;
                node.kill();
            })
            .await;
        let shards = SHARDS[usize::try_from(round).unwrap() % SHARDS.len()];
        if rng.next_below(3) == 0 {
            let early = Duration::from_millis(rng.next_below(60));
            node.start_and_kill(shards, early).await;
        }
        node.start_again(shards).await;
        crowd.check(&node).await;
        println!(
            "{backend}, round {round} of {rounds}: killed after {lifetime:?}, back with {shards} shards"
        );
    }
}
