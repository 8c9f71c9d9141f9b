//! Peak resident memory under a mixed load, and what a large scan does to the row cache.
//!
//! Loads a key-value table and a time series of equal size, and reads a set of hot rows before and
//! after a scan of both. Then it mixes overwrites, point reads, slices and full scans.
//! Goal: the peak stays within `--memory`, and the scan does not lower the hit rate.

use std::time::Duration;

use bytes::BytesMut;
use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::{Next, Pipeline, execute};
use messina_benches::rows::{Rng, Rows, WINDOW, rows_in};
use messina_benches::stats::{MIB, Table, mib, per_op};
use messina_benches::stopwatch::Stopwatch;

/// The rows of a partition of the time series.
const POINTS: u64 = 1_000;

/// The values of the hot rows take this part of the memory, which is more than the memtables leave.
const HOT_PERCENT: u64 = 40;

const SCANS: [&str; 2] = ["SELECT * FROM bench.rows", "SELECT * FROM bench.series"];
const PAGE_ROWS: i32 = 5_000;

/// The mixed load reads a page of a scan after so many other requests.
const REQUESTS_PER_PAGE: u64 = 2_000;

/// The prepared statements, and the keys that they take.
struct Load {
    /// The rows of each table.
    rows: u64,
    hot_rows: u64,
    write_row: Vec<u8>,
    read_row: Vec<u8>,
    write_point: Vec<u8>,
    read_slice: Vec<u8>,
    value: Vec<u8>,
    rng: Rng,
}

/// Sends `count` requests, which `request` writes by their number.
fn send(
    connection: &mut Pipeline,
    count: u64,
    mut request: impl FnMut(&mut BytesMut, i16, u64),
) -> BenchResult {
    let mut numbers = 0..count;
    connection.run(WINDOW, |out, stream| {
        let Some(number) = numbers.next() else {
            return Next::End;
        };
        request(out, stream, number);
        Next::Written
    })
}

fn point_key(number: u64) -> [[u8; 8]; 2] {
    [number / POINTS, number % POINTS].map(u64::to_be_bytes)
}

impl Load {
    /// Creates both tables, and fills them.
    fn create(
        connection: &mut Pipeline,
        rows: u64,
        hot_rows: u64,
        value_bytes: usize,
    ) -> BenchResult<Self> {
        Rows::create(connection, value_bytes)?.write(connection, 0..rows)?;
        connection.query(
            "CREATE TABLE bench.series (id bigint, at bigint, value blob, PRIMARY KEY (id, at))",
        )?;
        let mut load = Self {
            rows,
            hot_rows,
            write_row: connection.prepare("INSERT INTO bench.rows (key, value) VALUES (?, ?)")?,
            read_row: connection.prepare("SELECT value FROM bench.rows WHERE key = ?")?,
            write_point: connection
                .prepare("INSERT INTO bench.series (id, at, value) VALUES (?, ?, ?)")?,
            read_slice: connection
                .prepare("SELECT value FROM bench.series WHERE id = ? AND at >= ? LIMIT 100")?,
            value: vec![0; value_bytes],
            rng: Rng::new(7),
        };
        send(connection, rows, |out, stream, number| {
            let [id, at] = point_key(number);
            load.rng.fill(&mut load.value);
            execute(out, stream, &load.write_point, &[&id, &at, &load.value]);
        })?;
        Ok(load)
    }

    /// Reads each hot row `passes` times, and returns the percentage of row cache hits in the last pass.
    fn read_hot_rows(
        &self,
        node: &Node,
        connection: &mut Pipeline,
        passes: u32,
    ) -> BenchResult<f64> {
        let hits = || node.metric("messina_row_cache_hits_total");
        let mut before = 0.0;
        for _ in 0..passes {
            before = hits()?;
            send(connection, self.hot_rows, |out, stream, key| {
                execute(out, stream, &self.read_row, &[&key.to_be_bytes()]);
            })?;
        }
        Ok(per_op(100.0 * (hits()? - before), self.hot_rows))
    }

    /// The load has eight overwrites, eleven point reads and one slice in twenty requests.
    fn write_mixed_request(&mut self, out: &mut BytesMut, stream: i16, number: u64) {
        let (any, hot) = (self.rng.below(self.rows), self.rng.below(self.hot_rows));
        let ([id, at], key) = (point_key(any), any.to_be_bytes());
        self.rng.fill(&mut self.value);
        match number % 20 {
            0..6 => execute(out, stream, &self.write_row, &[&key, &self.value]),
            6..8 => execute(out, stream, &self.write_point, &[&id, &at, &self.value]),
            8..16 => execute(out, stream, &self.read_row, &[&hot.to_be_bytes()]),
            16..19 => execute(out, stream, &self.read_row, &[&key]),
            _ => execute(out, stream, &self.read_slice, &[&id, &at]),
        }
    }

    fn mix(&mut self, connection: &mut Pipeline, duration: Duration) -> BenchResult {
        let watch = Stopwatch::start();
        while watch.elapsed() < duration {
            scan(connection, |connection| {
                send(connection, REQUESTS_PER_PAGE, |out, stream, number| {
                    self.write_mixed_request(out, stream, number);
                })?;
                Ok(watch.elapsed() < duration)
            })?;
        }
        Ok(())
    }
}

/// Scans both tables, for as long as `after_page` returns true.
fn scan(
    connection: &mut Pipeline,
    mut after_page: impl FnMut(&mut Pipeline) -> BenchResult<bool>,
) -> BenchResult {
    for statement in SCANS {
        let mut after = None;
        loop {
            let page = connection.page(statement, PAGE_ROWS, after.as_deref())?;
            if !after_page(connection)? {
                return Ok(());
            }
            after = page.metadata.paging_state;
            if after.is_none() {
                break;
            }
        }
    }
    Ok(())
}

fn parse_arguments() -> Arguments {
    Arguments::parse(
        "Peak resident memory under a mixed load, and the row cache's hit rate around a large scan",
        [
            arguments::program(),
            option::<u64>("memory", "Memory of the node, in MiB").default_value("256"),
            option::<u64>("times", "The data, as a multiple of the memory").default_value("3"),
            option::<u64>("seconds", "Duration of the mixed load").default_value("20"),
            arguments::value_bytes().default_value("500"),
            arguments::smp().default_value("2"),
            arguments::sync().default_value("periodic"),
        ],
    )
}

fn main() -> BenchResult {
    let arguments = parse_arguments();
    let (megabytes, value_bytes): (u64, usize) =
        (arguments.get("memory")?, arguments.get("value")?);
    let rows = rows_in(megabytes * arguments.get::<u64>("times")? / 2, value_bytes)?;
    let hot_rows = rows_in(megabytes * HOT_PERCENT / 100, value_bytes)?;
    if !(1..=rows).contains(&hot_rows) {
        return Err("the tables have too few rows; raise --memory or --times".into());
    }
    let (memory, smp) = (
        format!("{megabytes}MB"),
        arguments.get::<u16>("smp")?.to_string(),
    );
    let sync: String = arguments.get("sync")?;
    let options = [
        "--memory",
        &memory,
        "--smp",
        &smp,
        "--commitlog-sync",
        &sync,
    ];
    let mut node = Node::spawn_with_api(&arguments.program()?, &options);
    let mut connection = node.connect()?;
    let mut table = Table::new(&[
        "after",
        "hits of hot rows, %",
        "row cache, MiB",
        "block cache, MiB",
        "memtables, MiB",
        "reclaimed, MiB",
        "resident, MiB",
        "peak resident, MiB",
        "peak, % of memory",
    ]);
    let mut report = |step: &str, hits: f64| -> BenchResult {
        let size = |name: &str| {
            node.metric(name)
                .map(|bytes| format!("{:.0}", bytes / MIB as f64))
        };
        let peak = mib(node.usage().resident_peak()?);
        table.row([
            step.to_owned(),
            format!("{hits:.1}"),
            size("messina_row_cache_bytes")?,
            size("messina_engine_cache_bytes")?,
            size("messina_memtable_bytes")?,
            size("messina_cache_reclaimed_bytes")?,
            format!("{:.0}", mib(node.usage().resident()?)),
            format!("{peak:.0}"),
            format!("{:.0}", per_op(100.0 * peak, megabytes)),
        ]);
        Ok(())
    };
    let mut load = Load::create(&mut connection, rows, hot_rows, value_bytes)?;
    node.nodetool("flush")?;
    report("the load", load.read_hot_rows(&node, &mut connection, 4)?)?;
    scan(&mut connection, |_| Ok(true))?;
    report(
        "a full scan",
        load.read_hot_rows(&node, &mut connection, 1)?,
    )?;
    load.mix(
        &mut connection,
        Duration::from_secs(arguments.get("seconds")?),
    )?;
    report(
        "the mixed load",
        load.read_hot_rows(&node, &mut connection, 1)?,
    )?;
    report(
        "more point reads",
        load.read_hot_rows(&node, &mut connection, 4)?,
    )?;
    table.print();
    Ok(())
}
