//! The serial share of sustained writes to tables with an index or a view, when no Bloom filter is in memory.
//!
//! Goal: 2 %. With a vector index it must be at most 10 %.

use messina_benches::BenchResult;
use messina_benches::pipeline::{Next, Pipeline, execute};
use messina_benches::rows::{Rng, WINDOW};
use messina_benches::stats::Table;
use messina_benches::threads::{is_serial, thread_times};

use crate::serial::{SHARDS, flush_reads};
use crate::server::{Server, Setup};

/// With its key and its owner, a row without a vector has as many bytes as one of `cassandra-stress`.
const VALUE_BYTES: usize = 194;
const ROWS_PER_OWNER: u64 = 10;

const DIMENSION: usize = 384;
const CLUSTERS: u64 = 500;

struct Case {
    name: &'static str,
    definition: &'static str,
    has_vectors: bool,
}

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
    Case {
        name: "vector index",
        definition: "CREATE INDEX ON bench.rows (value) USING 'sai'",
        has_vectors: true,
    },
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
    Ok(())
}

/// Inserts rows, and then overwrites half as many. Only the default engine flushes on several threads.
fn measure(setup: &Setup, case: &Case) -> BenchResult<[String; 5]> {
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
    server.connection.query(case.definition)?;
    // The writes must not meet the build.
    server.settle()?;
    let before = seconds(&server)?;
    let writes = keys + keys / 2;
    write(&mut server.connection, case, keys, writes)?;
    server.settle()?;
    let after = seconds(&server)?;
    let total = after.cpu - before.cpu;
    let share = |seconds: f64| format!("{:.1} %", seconds / total * 100.0);
    Ok([
        case.name.to_owned(),
        format!("{:.1}", total * 1e6 / writes as f64),
        share(after.serial - before.serial),
        share(after.locked - before.locked),
        format!("{:.3}", flush_reads(&server)?),
    ])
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

fn seconds(server: &Server) -> BenchResult<Seconds> {
    let node = &server.node;
    let mut spent = Seconds {
        cpu: 0.0,
        serial: node.metric("messina_vector_serial_microseconds_total")? / 1e6,
        locked: node.metric("messina_vector_lock_microseconds_total")? / 1e6,
    };
    for (name, seconds) in thread_times(node.usage())? {
        spent.cpu += seconds;
        if is_serial(&name, SHARDS) {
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
