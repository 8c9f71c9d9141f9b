//! The duration of a Prometheus scrape on a node with many tables, each of which has a row and was read. Goal: 200 ms.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::rows::KEYSPACE;
use messina_benches::stats::{Samples, Table, ms};
use messina_benches::stopwatch::{Stopwatch, sleep};

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "The duration of a scrape with many tables",
        [
            arguments::program(),
            option::<u32>("tables", "Tables to create").default_value("10000"),
            option::<u32>("runs", "Scrapes to time, five a second").default_value("25"),
        ],
    );
    let mut node = Node::spawn(&arguments.program()?, &["--memory", "2GB"]);
    let mut connection = node.connect()?;
    connection.query(KEYSPACE)?;
    for statement in [
        "CREATE TABLE bench.t# (p int PRIMARY KEY)",
        "INSERT INTO bench.t# (p) VALUES (1)",
        "SELECT p FROM bench.t# WHERE p = 1",
    ] {
        for table in 0..arguments.get::<u32>("tables")? {
            connection.query(&statement.replace('#', &table.to_string()))?;
        }
    }
    let mut scrapes = Samples::default();
    for _ in 0..arguments.get::<u32>("runs")? {
        sleep(Duration::from_millis(200));
        let watch = Stopwatch::start();
        node.metric("messina_table_read_seconds_count")?;
        scrapes.add(watch.elapsed());
    }
    let mut table = Table::new(&["median ms", "max ms"]);
    table.row([500, 1_000].map(|per_mille| format!("{:.1}", ms(scrapes.percentile(per_mille)))));
    table.print();
    Ok(())
}
