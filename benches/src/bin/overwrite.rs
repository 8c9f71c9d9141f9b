//! CPU cost of overwriting rows that are mostly not in memory.
//!
//! Loads rows in key order, then overwrites uniformly drawn ones, 256 in flight. CPU time includes flushes and compactions until the server is idle.
//! By default the memtables and caches (90 MB) hold a quarter of the data. Give a server measured with `--address` as much.

use std::net::SocketAddr;
use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::Pipeline;
use messina_benches::rows::{Rng, Rows, micros_per_op, rows_in};
use messina_benches::stats::{Table, mib, rate};
use messina_benches::stopwatch::Stopwatch;
use messina_benches::usage::Usage;

fn parse_arguments() -> Arguments {
    Arguments::parse(
        "CPU cost of overwriting rows that are mostly not in memory",
        [
            arguments::program(),
            option::<u64>("megabytes", "MiB of keys and values to load").default_value("384"),
            arguments::value_bytes().default_value("200"),
            option::<u64>("operations", "Overwrites [default: one per row]"),
            arguments::memory(),
            arguments::smp().default_value("1"),
            arguments::sync().default_value("periodic"),
            option::<SocketAddr>(
                "address",
                "IP:PORT of a running local CQL server to measure",
            )
            .requires("pid"),
            option::<u32>("pid", "Process id of that server").requires("address"),
        ],
    )
}

fn main() -> BenchResult {
    let arguments = parse_arguments();
    let value_bytes: usize = arguments.get("value")?;
    let keys = rows_in(arguments.get("megabytes")?, value_bytes)?;
    let operations = arguments.optional("operations").unwrap_or(keys);
    // Holds the node, if it is ours, until the end.
    let (_node, mut connection, usage) = match arguments.optional("address") {
        Some(address) => {
            let pid = arguments.get("pid")?;
            (None, Pipeline::open(address)?, Usage::of(pid))
        }
        None => {
            let mut node = Node::spawn_with(&arguments, arguments.get("smp")?)?;
            let connection = node.connect()?;
            let usage = node.usage();
            (Some(node), connection, usage)
        }
    };
    let mut rows = Rows::create(&mut connection, value_bytes)?;
    let mut table = Table::new(&[
        "step",
        "operations",
        "ops/s",
        "CPU µs/op",
        "CPU µs/op until idle",
        "idle after s",
        "resident MiB",
    ]);
    let mut rng = Rng::new(7);
    let overwrites = (0..operations).map(|_| rng.below(keys));
    let steps: [(&str, u64, Box<dyn Iterator<Item = u64>>); 2] = [
        ("insert", keys, Box::new(0..keys)),
        ("overwrite", operations, Box::new(overwrites)),
    ];
    for (step, count, numbers) in steps {
        let before = usage.cpu_time()?;
        let watch = Stopwatch::start();
        rows.write(&mut connection, numbers)?;
        let time = watch.elapsed();
        let cpu_time = usage.cpu_time()? - before;
        usage.wait_until_idle()?;
        let idle = watch
            .elapsed()
            .saturating_sub(time + Duration::from_secs(3));
        table.row([
            step.to_owned(),
            count.to_string(),
            format!("{:.0}", rate(count, time)),
            micros_per_op(cpu_time, count),
            micros_per_op(usage.cpu_time()? - before, count),
            format!("{:.0}", idle.as_secs_f64()),
            format!("{:.0}", mib(usage.resident()?)),
        ]);
    }
    table.print();
    Ok(())
}
