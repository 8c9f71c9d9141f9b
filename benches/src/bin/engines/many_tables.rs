//! A node with many tables of one row each: the files of their flush, and its startup and memory.

use messina_benches::BenchResult;
use messina_benches::stats::{Samples, Table, mib, ms};
use messina_benches::stopwatch::Stopwatch;

use crate::server::{Server, Setup};

const STARTS: usize = 5;

pub(crate) fn run(setup: &Setup) -> BenchResult {
    let tables = setup.rows / 200;
    let heading = [
        "engine",
        "tables",
        "files",
        "flush, ms",
        "startup, ms",
        "resident, MiB",
    ];
    let mut table = Table::new(&heading);
    for engine in &setup.engines {
        let mut server = Server::start(setup, engine, &["--smp", "2", "--memory", "1024MB"])?;
        for number in 0..tables {
            let create = format!("CREATE TABLE bench.t{number} (id int PRIMARY KEY, value text)");
            server.connection.query(&create)?;
        }
        server.settle()?;
        for number in 0..tables {
            let insert = format!("INSERT INTO bench.t{number} (id, value) VALUES ({number}, 'a')");
            server.connection.query(&insert)?;
        }
        let watch = Stopwatch::start();
        server.node.nodetool("flush")?;
        let flush = watch.elapsed();
        server.settle()?;
        let files = server.node.metric("messina_engine_files")?;
        let mut starts = Samples::default();
        for _ in 0..STARTS {
            server.node.kill();
            let watch = Stopwatch::start();
            server.node.restart();
            server.node.connect()?.query("SELECT * FROM bench.t0")?;
            starts.add(watch.elapsed());
        }
        table.row([
            engine.clone(),
            tables.to_string(),
            files.to_string(),
            format!("{:.0}", ms(flush)),
            format!("{:.0}", ms(starts.percentile(500))),
            format!("{:.0}", mib(server.node.usage().resident()?)),
        ]);
    }
    table.print();
    Ok(())
}
