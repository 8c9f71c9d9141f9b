//! Memory use of a small node while it loads far more data than it has memory.
//!
//! Keeps 256 requests in flight, then waits for flushes and compactions to finish.
//! Goal: at most 160 MB resident.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::rows::{Rows, micros_per_op, rows_in};
use messina_benches::stats::{Table, mib, rate};
use messina_benches::stopwatch::Stopwatch;

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Memory use while loading far more data than the node has memory",
        [
            arguments::program(),
            option::<u64>("megabytes", "MiB of keys and values to load").default_value("2048"),
            arguments::value_bytes().default_value("1000"),
            arguments::memory(),
            arguments::smp().default_value("2"),
            arguments::sync().default_value("batch"),
        ],
    );
    let megabytes: u64 = arguments.get("megabytes")?;
    let value_bytes: usize = arguments.get("value")?;
    let mut node = Node::spawn_with(&arguments, arguments.get("smp")?)?;
    let mut connection = node.connect()?;
    let mut rows = Rows::create(&mut connection, value_bytes)?;
    let usage = node.usage();
    let before = usage.resident()?;
    let cpu_time_before = usage.cpu_time()?;
    let count = rows_in(megabytes, value_bytes)?;
    let watch = Stopwatch::start();
    rows.write(&mut connection, 0..count)?;
    let loading = watch.elapsed();
    let loading_cpu_time = usage.cpu_time()? - cpu_time_before;
    usage.wait_until_idle()?;
    let settled = watch.elapsed().saturating_sub(Duration::from_secs(3));
    let cpu_time = usage.cpu_time()? - cpu_time_before;
    let mut table = Table::new(&["measurement", "value"]);
    let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
    row("rows", count.to_string());
    row("rows/s", format!("{:.0}", rate(count, loading)));
    row("loading, s", format!("{:.1}", loading.as_secs_f64()));
    row("until idle, s", format!("{:.1}", settled.as_secs_f64()));
    row(
        "CPU µs/row, loading",
        micros_per_op(loading_cpu_time, count),
    );
    row("CPU µs/row, until idle", micros_per_op(cpu_time, count));
    row("resident before, MiB", format!("{:.1}", mib(before)));
    row(
        "peak resident, MiB",
        format!("{:.1}", mib(usage.resident_peak()?)),
    );
    row(
        "resident after, MiB",
        format!("{:.1}", mib(usage.resident()?)),
    );
    row("loaded, MiB", megabytes.to_string());
    row(
        "on disk after, MiB",
        format!("{:.1}", mib(node.disk_bytes()?)),
    );
    table.print();
    Ok(())
}
