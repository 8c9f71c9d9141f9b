//! Startup time on an empty directory, and idle memory.
//!
//! Times a read of `system.local`, then an INSERT into a new table of a new keyspace; memory is that of the last run.
//! The node runs with its defaults, and the client tries to connect every 0.2 ms.
//! The goals of this benchmark are in `benches/performance/goals.py`.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::rows::KEYSPACE;
use messina_benches::stats::{Samples, Table, mib, ms};
use messina_benches::stopwatch::{Stopwatch, sleep};

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Startup time on an empty directory, and idle memory",
        [
            arguments::program(),
            option::<u32>("runs", "Startups to time").default_value("11"),
            option::<u64>("idle", "Seconds to wait before reading memory use").default_value("5"),
            arguments::smp(),
        ],
    );
    let program = arguments.program()?;
    let runs: u32 = arguments.get("runs")?;
    let idle = Duration::from_secs(arguments.get("idle")?);
    let smp = arguments.optional::<u16>("smp").map(|smp| smp.to_string());
    let options: Vec<&str> = smp.iter().flat_map(|smp| ["--smp", smp]).collect();
    let mut row = Samples::default();
    let mut insert = Samples::default();
    let mut resident = Vec::new();
    for run in 1..=runs {
        let watch = Stopwatch::start();
        let mut node = Node::spawn(&program, &options);
        let mut connection = node.connect()?;
        connection.query("SELECT key, host_id FROM system.local")?;
        row.add(watch.elapsed());
        connection.query(KEYSPACE)?;
        connection.query("CREATE TABLE bench.first (id int PRIMARY KEY, words text)")?;
        connection.query("INSERT INTO bench.first (id, words) VALUES (1, 'here')")?;
        insert.add(watch.elapsed());
        if run == runs {
            drop(connection);
            sleep(idle);
            resident = vec![node.usage().resident()?, node.usage().resident_peak()?];
        }
    }
    let mut table = Table::new(&["from startup to", "median ms", "max ms"]);
    for (what, samples) in [
        ("a row of system.local", &mut row),
        ("an acknowledged INSERT", &mut insert),
    ] {
        table.row([
            what.to_owned(),
            format!("{:.1}", ms(samples.percentile(500))),
            format!("{:.1}", ms(samples.percentile(1_000))),
        ]);
    }
    table.print();
    let mut table = Table::new(&["memory", "MiB"]);
    for (what, bytes) in ["resident when idle", "peak resident"].iter().zip(resident) {
        table.row([(*what).to_owned(), format!("{:.1}", mib(bytes))]);
    }
    table.print();
    Ok(())
}
