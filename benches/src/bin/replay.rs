//! Commit log replay rate after `kill -9`.
//!
//! Writes rows, kills the node, and times each restart up to its first response, minus a startup on an empty directory.
//! The node flushes when its log grows long, so only a part is replayed; the table says how much.
//! The rate per CPU second counts all threads of the node, and depends least on other load.
//!
//! Goal: 500 MB/s. The log is in the page cache, so this measures the node, not the disk.

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::rows::{Rows, rows_in};
use messina_benches::stats::{Table, mib, ms};
use messina_benches::stopwatch::Stopwatch;

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Commit log replay rate after kill -9",
        [
            arguments::program(),
            option::<u64>("megabytes", "MiB of keys and values to write").default_value("512"),
            arguments::value_bytes().default_value("1000"),
            option::<String>(
                "memory",
                "Memory of the node [default: 8 times --megabytes]",
            ),
            arguments::smp().default_value("2"),
            option::<u32>("runs", "Restarts to time").default_value("3"),
        ],
    );
    let megabytes: u64 = arguments.get("megabytes")?;
    let value_bytes: usize = arguments.get("value")?;
    let memory = arguments
        .optional("memory")
        .unwrap_or(format!("{}MB", megabytes * 8));
    let smp = arguments.get::<u16>("smp")?.to_string();
    let runs: u32 = arguments.get("runs")?;
    let options = ["--memory", memory.as_str(), "--smp", &smp];
    let watch = Stopwatch::start();
    let mut node = Node::spawn(&arguments.program()?, &options);
    let mut connection = node.connect()?;
    let empty_start = watch.elapsed();
    let empty_cpu_time = node.usage().cpu_time()?;
    let mut rows = Rows::create(&mut connection, value_bytes)?;
    let count = rows_in(megabytes, value_bytes)?;
    rows.write(&mut connection, 0..count)?;
    drop(connection);
    let mut table = Table::new(&[
        "start",
        "ms",
        "replayed MiB",
        "MiB/s",
        "MiB/CPU s",
        "resident MiB",
    ]);
    table.row([
        "empty".to_owned(),
        format!("{:.0}", ms(empty_start)),
        "0".to_owned(),
        "".to_owned(),
        "".to_owned(),
        "".to_owned(),
    ]);
    for run in 1..=runs {
        node.kill();
        let watch = Stopwatch::start();
        node.restart();
        drop(node.connect()?);
        let start = watch.elapsed();
        let cpu_time = node.usage().cpu_time()?.saturating_sub(empty_cpu_time);
        let replayed = node.metric("messina_replay_bytes_total")? / mib_bytes();
        let time = start.saturating_sub(empty_start).as_secs_f64();
        table.row([
            format!("after kill {run}"),
            format!("{:.0}", ms(start)),
            format!("{replayed:.1}"),
            format!("{:.0}", replayed / time),
            format!("{:.0}", replayed / cpu_time.as_secs_f64()),
            format!("{:.0}", mib(node.usage().resident()?)),
        ]);
    }
    table.print();
    Ok(())
}

fn mib_bytes() -> f64 {
    f64::from(1 << 20)
}
