//! The serial share of sustained writes to tables with an index or a view, when no Bloom filter is in memory, and that of
//! building a vector index on existing rows.
//!
//! Goal for writes: 2 %. With a vector index it must be at most 10 %.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::pipeline::{Next, Pipeline, execute};
use messina_benches::rows::{Rng, WINDOW};
use messina_benches::stats::Table;
use messina_benches::stopwatch::{Stopwatch, sleep};
use messina_benches::threads::{is_serial, thread_times};

use crate::serial::{SHARDS, flush_reads};
use crate::server::{Server, Setup};

/// With its key and its owner, a row without a vector has as many bytes as one of `cassandra-stress`.
const VALUE_BYTES: usize = 194;
const ROWS_PER_OWNER: u64 = 10;

const DIMENSION: usize = 384;
const CLUSTERS: u64 = 500;

const POLL_PERIOD: Duration = Duration::from_millis(500);
const BUILD_TIMEOUT: Duration = Duration::from_secs(3_000);

struct Case {
    name: &'static str,
    definition: &'static str,
    has_vectors: bool,
}

const VECTOR_INDEX: Case = Case {
    name: "vector index",
    definition: "CREATE INDEX ON bench.rows (value) USING 'sai'",
    has_vectors: true,
};

const CASES: [Case; 4] = [
    Case {
        name: "attached index",
        definition: "CREATE INDEX ON bench.rows (owner) USING 'sai'",
        has_vectors: false,
    },
    Case {
        name: "global index",
        definition: "CREATE INDEX ON bench.rows (owner)",
        has_vectors: false,
    },
    Case {
        name: "view",
        definition: "CREATE MATERIALIZED VIEW bench.by_owner AS SELECT * FROM bench.rows \
                     WHERE owner IS NOT NULL AND key IS NOT NULL PRIMARY KEY (owner, key)",
        has_vectors: false,
    },
    VECTOR_INDEX,
];

pub(crate) fn run(setup: &Setup) -> BenchResult {
    let mut table = Table::new(&[
        "table with",
        "CPU µs/write",
        "serial share",
        "under the lock",
        "file reads per flushed row",
    ]);
    for case in &CASES {
        table.row(measure(setup, case)?);
    }
    table.print();
    let mut builds = Table::new(&["job", "CPU µs/row", "serial share", "under the lock"]);
    builds.row(measure_vector_build(setup)?);
    builds.print();
    Ok(())
}

/// A node with an empty table, and how many keys that is to get. Only the default engine flushes on several threads.
fn start(setup: &Setup, case: &Case) -> BenchResult<(Server, u64)> {
    let (value, keys, memory) = if case.has_vectors {
        let vector = format!("vector<float, {DIMENSION}>");
        (vector, setup.rows / 10, "1GB")
    } else {
        ("blob".to_owned(), setup.rows / 3, "256MB")
    };
    let shards = SHARDS.to_string();
    let options = [
        ["--smp", &shards],
        ["--memory", memory],
        ["--components-memory-reclaim-threshold", "0"],
    ];
    let mut server = Server::start(setup, "sstable", options.as_flattened())?;
    server.connection.query(&format!(
        "CREATE TABLE bench.rows (key bigint PRIMARY KEY, owner bigint, value {value})"
    ))?;
    Ok((server, keys))
}

/// Inserts rows, and then overwrites half as many.
fn measure(setup: &Setup, case: &Case) -> BenchResult<[String; 5]> {
    let (mut server, keys) = start(setup, case)?;
    server.connection.query(case.definition)?;
    // The writes must not meet the build.
    server.settle()?;
    let is_serial_thread = |name: &str| is_serial(name, SHARDS);
    let before = seconds(&server, is_serial_thread)?;
    let writes = keys + keys / 2;
    write(&mut server.connection, case, keys, writes)?;
    server.settle()?;
    let [cpu, serial, locked] = seconds(&server, is_serial_thread)?.cells(&before, writes);
    let reads = format!("{:.3}", flush_reads(&server)?);
    Ok([case.name.to_owned(), cpu, serial, locked, reads])
}

/// Inserts and flushes rows, and then creates the index. The compactions of its entries count too.
fn measure_vector_build(setup: &Setup) -> BenchResult<[String; 4]> {
    let (mut server, keys) = start(setup, &VECTOR_INDEX)?;
    write(&mut server.connection, &VECTOR_INDEX, keys, keys)?;
    server.settle()?;
    // The node's own flush worker may take slices, whose serial time the metric already has.
    let is_serial_thread = |name: &str| is_serial(name, SHARDS) && !name.starts_with("flush-");
    let before = seconds(&server, is_serial_thread)?;
    server.connection.query(VECTOR_INDEX.definition)?;
    let (watch, built) = (Stopwatch::start(), "SELECT * FROM system.\"IndexInfo\"");
    while server.connection.page(built, 1, None)?.count == 0 {
        if watch.elapsed() > BUILD_TIMEOUT {
            return Err("the build of the vector index does not end".into());
        }
        sleep(POLL_PERIOD);
    }
    server.settle()?;
    let [cpu, serial, locked] = seconds(&server, is_serial_thread)?.cells(&before, keys);
    Ok(["vector index build".to_owned(), cpu, serial, locked])
}

/// What a node has spent so far.
struct Seconds {
    /// The CPU time of all threads.
    cpu: f64,
    /// The part of it that more cores cannot take, and the waits of installs under the lock of vector lists.
    serial: f64,
    /// All the time under that lock. With few cores it includes waits for a CPU, and tasks that offload threads could take.
    locked: f64,
}

impl Seconds {
    /// The CPU µs for each of `count` rows since `before`, the serial share, and the share under the lock.
    fn cells(&self, before: &Self, count: u64) -> [String; 3] {
        let total = self.cpu - before.cpu;
        let share = |seconds: f64| format!("{:.1} %", seconds / total * 100.0);
        [
            format!("{:.1}", total * 1e6 / count as f64),
            share(self.serial - before.serial),
            share(self.locked - before.locked),
        ]
    }
}

fn seconds(server: &Server, is_serial_thread: impl Fn(&str) -> bool) -> BenchResult<Seconds> {
    let node = &server.node;
    let mut spent = Seconds {
        cpu: 0.0,
        serial: node.metric("messina_vector_serial_microseconds_total")? / 1e6,
        locked: node.metric("messina_vector_lock_microseconds_total")? / 1e6,
    };
    for (name, seconds) in thread_times(node.usage())? {
        spent.cpu += seconds;
        if is_serial_thread(&name) {
            spent.serial += seconds;
        }
    }
    Ok(spent)
}

/// Writes each key once, and then keys that are drawn uniformly. Every write changes the indexed columns.
fn write(connection: &mut Pipeline, case: &Case, keys: u64, writes: u64) -> BenchResult {
    let insert =
        connection.prepare("INSERT INTO bench.rows (key, owner, value) VALUES (?, ?, ?)")?;
    let (mut rng, mut numbers) = (Rng::new(keys), 0..writes);
    connection.run(WINDOW, |out, stream| {
        let Some(number) = numbers.next() else {
            return Next::End;
        };
        let key = if number < keys {
            number
        } else {
            rng.below(keys)
        };
        let owner = rng.below(keys.div_ceil(ROWS_PER_OWNER));
        let value = if case.has_vectors {
            clustered_vector(&mut rng)
        } else {
            let mut blob = vec![0; VALUE_BYTES];
            rng.fill(&mut blob);
            blob
        };
        let [key, owner] = [key, owner].map(u64::to_be_bytes);
        let values: [&[u8]; 3] = [&key, &owner, &value];
        execute(out, stream, &insert, &values);
        Next::Written
    })
}

/// The centre of a cluster plus as much noise, since embeddings are not uniform.
fn clustered_vector(rng: &mut Rng) -> Vec<u8> {
    let (mut centre, mut noise) = ([0_u8; DIMENSION], [0_u8; DIMENSION]);
    Rng::new(rng.below(CLUSTERS) + 1).fill(&mut centre);
    rng.fill(&mut noise);
    let pairs = centre.into_iter().zip(noise);
    pairs
        .flat_map(|(centre, noise)| (f32::from(centre) - f32::from(noise)).to_be_bytes())
        .collect()
}
