//! Requests that wait for the disk: reads of data that no cache holds, and synced writes.
//!
//! One node runs for each set of flags. The nodes get their requests in rounds, one after the other,
//! so that noise slows all alike. Before each round of reads, the node's files are dropped from the
//! page cache, and a round is too short to bring back more than a small part of them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;
use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::{Next, Pipeline, execute};
use messina_benches::rows::{KEYSPACE, Rng, WINDOW};
use messina_benches::stats::{Samples, Table, mib, ms, per_op, rate};
use messina_benches::stopwatch::Stopwatch;

const PARTITION_ROWS: u64 = 1_000;
const SLICE_ROWS: u64 = 100;
const VALUE_BYTES: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    Point,
    Slice,
    Write,
}

/// The name, the request, and how many make a round. Writes come last, since they cause flushes.
const CASES: [(&str, Request, u64); 3] = [
    ("a point read", Request::Point, 4_000),
    ("a slice of 100 rows", Request::Slice, 1_500),
    ("a synced write", Request::Write, 4_000),
];

const HEADING: [&str; 9] = [
    "request",
    "in flight",
    "flags",
    "server CPU µs",
    "relative to the first",
    "requests/s",
    "p99 ms",
    "KiB from disk",
    "share on read threads",
];

struct Server {
    flags: String,
    node: Node,
    connection: Pipeline,
    point: Vec<u8>,
    slice: Vec<u8>,
    write: Vec<u8>,
    partitions: u64,
    /// The number of the next row that is written.
    written: u64,
    rng: Rng,
}

/// What a node has used since its start.
struct Used {
    cpu: Duration,
    disk_bytes: u64,
    thread_reads: f64,
}

/// The rounds of one case on one node.
struct Measured {
    before: Used,
    requests: u64,
    time: Duration,
    latencies: Samples,
}

impl Server {
    fn start(arguments: &Arguments, flags: &str) -> BenchResult<Self> {
        let memory: String = arguments.get("memory")?;
        let mut options = vec!["--smp", "1", "--memory", memory.as_str()];
        options.extend(["--commitlog-sync", "batch"]);
        options.extend(flags.split_whitespace());
        let mut node = Node::spawn_with_api(&arguments.program()?, &options);
        let mut connection = node.connect()?;
        connection.query(KEYSPACE)?;
        connection.query(
            "CREATE TABLE bench.cold (id bigint, moment bigint, value blob, PRIMARY KEY (id, moment))",
        )?;
        let select = "SELECT * FROM bench.cold WHERE id = ? AND moment";
        let point = connection.prepare(&format!("{select} = ?"))?;
        let slice = connection.prepare(&format!("{select} >= ? LIMIT {SLICE_ROWS}"))?;
        let write =
            connection.prepare("INSERT INTO bench.cold (id, moment, value) VALUES (?, ?, ?)")?;
        let rows: u64 = arguments.get("rows")?;
        let mut server = Self {
            flags: flags.to_owned(),
            node,
            connection,
            point,
            slice,
            write,
            partitions: rows.div_ceil(PARTITION_ROWS).max(1),
            written: 0,
            rng: Rng::new(1),
        };
        let rows = server.partitions * PARTITION_ROWS;
        server.send(Request::Write, rows, 4 * WINDOW, &mut Samples::default())?;
        server.node.nodetool("flush")?;
        server.node.nodetool("compact")?;
        Ok(server)
    }

    fn send(
        &mut self,
        request: Request,
        count: u64,
        in_flight: i16,
        latencies: &mut Samples,
    ) -> BenchResult {
        let (watch, mut left) = (Stopwatch::start(), 0..count);
        let sent = RefCell::new(BTreeMap::<i16, Duration>::new());
        let next = |out: &mut BytesMut, stream: i16| {
            if left.next().is_none() {
                return Next::End;
            }
            if request == Request::Write {
                let row = [self.written / PARTITION_ROWS, self.written % PARTITION_ROWS];
                let ([id, moment], mut value) = (row.map(u64::to_be_bytes), [0; VALUE_BYTES]);
                self.rng.fill(&mut value);
                self.written += 1;
                execute(out, stream, &self.write, &[&id, &moment, &value]);
            } else {
                let id = self.rng.below(self.partitions).to_be_bytes();
                let moment = self.rng.below(PARTITION_ROWS - SLICE_ROWS).to_be_bytes();
                let is_point = request == Request::Point;
                let statement = if is_point { &self.point } else { &self.slice };
                execute(out, stream, statement, &[&id, &moment]);
            }
            sent.borrow_mut().insert(stream, watch.elapsed());
            Next::Written
        };
        self.connection.run_observed(in_flight, next, |stream| {
            if let Some(sent) = sent.borrow().get(&stream) {
                latencies.add(watch.elapsed() - *sent);
            }
        })
    }

    fn used(&self) -> BenchResult<Used> {
        Ok(Used {
            thread_reads: self.node.metric("messina_reads_from_disk_total")?,
            cpu: self.node.usage().cpu_time()?,
            disk_bytes: self.node.usage().disk_read_bytes()?,
        })
    }
}

/// Runs rounds until each node has had about `time`.
fn measure(
    servers: &mut [Server],
    (request, round): (Request, u64),
    in_flight: i16,
    time: Duration,
) -> BenchResult<Vec<Measured>> {
    let mut all = Vec::new();
    for server in &mut *servers {
        // It opens the files and loads their indexes.
        server.send(request, round, WINDOW, &mut Samples::default())?;
        all.push(Measured {
            before: server.used()?,
            requests: 0,
            time: Duration::ZERO,
            latencies: Samples::default(),
        });
    }
    while all.iter().all(|measured| measured.time < time) {
        for (server, measured) in servers.iter_mut().zip(&mut all) {
            if request != Request::Write {
                server.node.evict_engine_files()?;
            }
            let watch = Stopwatch::start();
            server.send(request, round, in_flight, &mut measured.latencies)?;
            measured.time += watch.elapsed();
            measured.requests += round;
        }
    }
    Ok(all)
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Reads of data that no cache holds, and synced writes",
        [
            arguments::program(),
            arguments::memory(),
            option::<String>(
                "flags",
                "Sets of further flags, separated by semicolons; each gets a node",
            )
            .allow_hyphen_values(true)
            .default_value(""),
            option::<u64>("rows", "Rows of about 110 bytes").default_value("3000000"),
            option::<u64>("seconds", "The time of each case on each node").default_value("4"),
        ],
    );
    let flags: String = arguments.get("flags")?;
    let time = Duration::from_secs(arguments.get::<u64>("seconds")?.max(1));
    let mut servers = Vec::new();
    for flags in flags.split(';') {
        servers.push(Server::start(&arguments, flags.trim())?);
    }
    for server in &servers {
        server.node.usage().wait_until_idle()?;
    }
    let mut table = Table::new(&HEADING);
    for (name, request, round) in CASES {
        for in_flight in [WINDOW, 2] {
            let all = measure(&mut servers, (request, round), in_flight, time)?;
            let mut first = None;
            for (server, mut measured) in servers.iter().zip(all) {
                let (after, before) = (server.used()?, &measured.before);
                let each = |total: f64| per_op(total, measured.requests);
                let micros = each((after.cpu - before.cpu).as_secs_f64() * 1e6);
                let disk_kib = each(mib(after.disk_bytes - before.disk_bytes) * 1_024.0);
                let on_threads = each(after.thread_reads - before.thread_reads);
                table.row([
                    name.to_owned(),
                    in_flight.to_string(),
                    server.flags.clone(),
                    format!("{micros:.1}"),
                    format!("{:.2}", micros / *first.get_or_insert(micros)),
                    format!("{:.0}", rate(measured.requests, measured.time)),
                    format!("{:.2}", ms(measured.latencies.percentile(990))),
                    format!("{disk_kib:.1}"),
                    format!("{on_threads:.2}"),
                ]);
            }
        }
    }
    table.print();
    Ok(())
}
