//! The CPU time of repairs, streams, builds and view checks, and how much of it more cores cannot help.
//!
//! Goals: threads that exist once for each node take at most 5 % of the CPU time of a repair, of
//! streaming and of a view build. A repair after 1 % of new rows reads at most 3 % of the bytes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cql_protocol::Consistency;
use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::{Next, Pipeline, execute_at};
use messina_benches::rows::{Rng, WINDOW};
use messina_benches::stats::Table;
use messina_benches::stopwatch::{Stopwatch, sleep};
use messina_benches::threads::{is_serial, thread_times};

const SHARDS: u16 = 4;
const REPLICAS: u8 = 3;

/// With its key and its indexed column, a row has as many bytes as one of `cassandra-stress`.
const VALUE_BYTES: usize = 194;
const ROW_BYTES: usize = 16 + VALUE_BYTES;

const POLL_PERIOD: Duration = Duration::from_millis(100);
const BUILD_TIMEOUT: Duration = Duration::from_secs(3_000);

const SCHEMA: [&str; 2] = [
    "CREATE KEYSPACE bench WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
    "CREATE TABLE bench.rows (key bigint PRIMARY KEY, owner bigint, value blob)",
];

/// A view costs far more for each row than the other jobs do, so its base table has fewer rows.
const ROWS_PER_BASE_ROW: u64 = 20;
const BASE: &str = "CREATE TABLE bench.base (key bigint PRIMARY KEY, owner bigint, value blob)";
const VIEW: &str = "CREATE MATERIALIZED VIEW bench.by_owner AS SELECT * FROM bench.base \
                    WHERE owner IS NOT NULL AND key IS NOT NULL PRIMARY KEY (owner, key)";
const INDEX: &str = "CREATE INDEX attached ON bench.rows (owner) USING 'sai'";

const REPAIR: &str =
    "/storage_service/tablets/repair?ks=bench&table=rows&tokens=all&await_completion=true";
const BALANCING: &str = "/storage_service/tablets/balancing?enabled=";
const QUIESCE: &str = "/storage_service/quiesce_topology";

/// What a job has taken on all nodes together.
struct Cost {
    time: Duration,
    /// CPU seconds by the name of the thread.
    threads: BTreeMap<String, f64>,
}

impl Cost {
    fn cpu(&self, counts: impl Fn(&str) -> bool) -> f64 {
        let threads = self.threads.iter().filter(|(name, _)| counts(name));
        threads.map(|(_, seconds)| seconds).sum()
    }

    /// `read` is the share of a full repair's bytes that a repair has read.
    fn row(&self, job: &str, bytes: f64, read: Option<f64>) -> [String; 7] {
        let percent = |share: f64| format!("{:.1} %", share * 100.0);
        let cpu = self.cpu(|_| true);
        let shards = (0..SHARDS).map(|shard| self.cpu(|name| name == format!("shard {shard}")));
        let busiest = shards.fold(0.0, f64::max) / self.cpu(|name| name.starts_with("shard "));
        [
            job.to_owned(),
            format!("{:.0}", bytes / 1e6),
            format!("{:.2}", self.time.as_secs_f64()),
            format!("{:.2}", cpu / (bytes / 1e9)),
            percent(self.cpu(|name| is_serial(name, SHARDS)) / cpu),
            percent(busiest),
            read.map(percent).unwrap_or_default(),
        ]
    }
}

struct Cluster {
    nodes: Vec<Node>,
}

impl Cluster {
    fn first(&self) -> BenchResult<&Node> {
        Ok(self.nodes.first().ok_or("no nodes")?)
    }

    fn post(&self, path: &str) -> BenchResult<String> {
        self.first()?.rest("POST", path)
    }

    fn add_node(&mut self, options: &[&str]) -> BenchResult {
        let number = u8::try_from(self.nodes.len() + 1)?;
        let mut node = self.first()?.spawn_peer_with_api(number, options);
        node.connect()?;
        self.nodes.push(node);
        Ok(())
    }

    fn metric(&self, name: &str) -> BenchResult<f64> {
        self.nodes.iter().map(|node| node.metric(name)).sum()
    }

    fn flush(&self) -> BenchResult {
        for node in &self.nodes {
            node.rest("POST", "/storage_service/flush")?;
        }
        Ok(())
    }

    fn threads(&self) -> BenchResult<BTreeMap<String, f64>> {
        let mut threads = BTreeMap::<String, f64>::new();
        for node in &self.nodes {
            for (name, seconds) in thread_times(node.usage())? {
                *threads.entry(name).or_default() += seconds;
            }
        }
        Ok(threads)
    }

    /// Waits until the work of earlier jobs has ended, and then measures `job` alone.
    fn measure(&self, job: impl FnOnce() -> BenchResult) -> BenchResult<Cost> {
        let cpu = || -> BenchResult<f64> { Ok(self.threads()?.values().sum()) };
        loop {
            let before = cpu()?;
            sleep(Duration::from_secs(1));
            if cpu()? - before < 0.1 && self.metric("messina_compaction_backlog_bytes")? == 0.0 {
                break;
            }
        }
        let (before, watch) = (self.threads()?, Stopwatch::start());
        job()?;
        let (time, mut threads) = (watch.elapsed(), self.threads()?);
        for (name, seconds) in &mut threads {
            *seconds = (*seconds - before.get(name).copied().unwrap_or_default()).max(0.0);
        }
        Ok(Cost { time, threads })
    }

    /// Also returns the bytes that the replicas have read.
    fn repair(&self, is_incremental: bool) -> BenchResult<(Cost, f64)> {
        const READ: &str = "messina_repair_read_bytes_total";
        let (before, path) = (
            self.metric(READ)?,
            format!("{REPAIR}&incremental={is_incremental}"),
        );
        let cost = self.measure(|| self.post(&path).map(drop))?;
        Ok((cost, self.metric(READ)? - before))
    }

    /// Runs a CREATE, waits until each node has a row in `listed_in`, and flushes what was built.
    fn build(&self, statement: &str, listed_in: &str) -> BenchResult<Cost> {
        let connections = self.nodes.iter().map(|one| Pipeline::open(one.address()));
        let mut connections = connections.collect::<BenchResult<Vec<Pipeline>>>()?;
        let select = format!("SELECT * FROM system.{listed_in}");
        self.measure(|| {
            let watch = Stopwatch::start();
            connections
                .first_mut()
                .ok_or("no nodes")?
                .query(statement)?;
            for connection in &mut connections {
                while connection.page(&select, 10, None)?.count == 0 {
                    if watch.elapsed() > BUILD_TIMEOUT {
                        return Err(format!("the build does not end: {statement}").into());
                    }
                    sleep(POLL_PERIOD);
                }
            }
            self.flush()
        })
    }

    fn check_view(&self) -> BenchResult {
        let response = self.post("/storage_service/view_check/bench/by_owner")?;
        let is_zero = |count| response.contains(&format!("\"{count}\":0"));
        if !["missing", "surplus", "different"].into_iter().all(is_zero) {
            return Err(format!("the view differs from its base table: {response}").into());
        }
        Ok(())
    }
}

/// Writes the rows with these keys to all replicas. Ten rows have the same owner.
fn load(connection: &mut Pipeline, table: &str, mut keys: Range<u64>) -> BenchResult {
    let insert = format!("INSERT INTO bench.{table} (key, owner, value) VALUES (?, ?, ?)");
    let insert = connection.prepare(&insert)?;
    let (mut rng, mut value) = (Rng::new(keys.end), [0; VALUE_BYTES]);
    connection.run(WINDOW, |out, stream| {
        let Some(key) = keys.next() else {
            return Next::End;
        };
        rng.fill(&mut value);
        let [key, owner] = [key, key / 10].map(u64::to_be_bytes);
        let values: [&[u8]; 3] = [&key, &owner, &value];
        execute_at(out, stream, Consistency::All, &insert, &values);
        Next::Written
    })
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "CPU time of repairs, streaming, builds and view checks, and its serial share",
        [
            arguments::program(),
            option::<u64>("rows", "Rows of 210 bytes, each with three replicas")
                .default_value("3000000"),
        ],
    );
    let rows: u64 = arguments.get("rows")?;
    let shards = SHARDS.to_string();
    let options: [[&str; 2]; 4] = [
        ["--smp", &shards],
        ["--memory", "1GB"],
        ["--commitlog-sync", "periodic"],
        ["--auto-repair-enabled", "false"],
    ];
    let options = options.as_flattened();
    let mut first = Node::spawn_with_api(&arguments.program()?, options);
    let mut connection = first.connect()?;
    let mut cluster = Cluster { nodes: vec![first] };
    for _ in 1..REPLICAS {
        cluster.add_node(options)?;
    }
    for statement in SCHEMA {
        connection.query(statement)?;
    }
    load(&mut connection, "rows", 0..rows)?;
    cluster.flush()?;
    cluster.post(QUIESCE)?;
    // A tablet that moves needs a full repair again, and the new node must start before its streams.
    cluster.post(&format!("{BALANCING}false"))?;

    let bytes_of = |rows: u64| f64::from(REPLICAS) * rows as f64 * ROW_BYTES as f64;
    let stored = bytes_of(rows);
    let mut table = Table::new(&[
        "job",
        "MB",
        "s",
        "CPU s/GB",
        "serial share",
        "busiest shard",
        "bytes read",
    ]);
    let (cost, all) = cluster.repair(false)?;
    table.row(cost.row("full repair", stored, Some(1.0)));
    load(&mut connection, "rows", rows..rows + rows / 100)?;
    cluster.flush()?;
    let (cost, read) = cluster.repair(true)?;
    table.row(cost.row("incremental repair", stored, Some(read / all)));

    cluster.add_node(options)?;
    let received = || cluster.metric("messina_streaming_received_bytes_total");
    let before = received()?;
    let cost = cluster.measure(|| {
        cluster.post(&format!("{BALANCING}true"))?;
        cluster.post(QUIESCE).map(drop)
    })?;
    let streamed = received()? - before;
    if streamed == 0.0 {
        return Err("the new node has received no tablet".into());
    }
    table.row(cost.row("streaming", streamed, None));

    // The bases of views and indexed tables are streamed as rows, so these come last.
    let base_rows = rows / ROWS_PER_BASE_ROW;
    connection.query(BASE)?;
    load(&mut connection, "base", 0..base_rows)?;
    cluster.flush()?;
    cluster.post(QUIESCE)?;
    let cost = cluster.build(VIEW, "built_views")?;
    table.row(cost.row("view build", bytes_of(base_rows), None));
    let cost = cluster.measure(|| cluster.check_view())?;
    table.row(cost.row("view check", bytes_of(base_rows), None));
    let cost = cluster.build(INDEX, "\"IndexInfo\"")?;
    table.row(cost.row("index build", stored, None));
    table.print();
    Ok(())
}
