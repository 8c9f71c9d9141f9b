//! What the DROP of a large table frees at once, and what is rewritten after it, while a smaller table stays.

use messina_benches::BenchResult;
use messina_benches::stats::Table;

use crate::server::{Server, Setup};
use crate::workloads::Workload;

const WRITTEN: &str = "messina_engine_compaction_written_bytes_total";

pub(crate) fn run(setup: &Setup) -> BenchResult {
    let options = [
        "--smp",
        "2",
        "--memory",
        "512MB",
        "--auto-snapshot",
        "false",
    ];
    let heading = [
        "engine",
        "MB before DROP",
        "at once",
        "when idle",
        "rewritten",
    ];
    let mut table = Table::new(&heading);
    for engine in &setup.engines {
        let mut server = Server::start(setup, engine, &options)?;
        server.run(Workload::Documents, setup.rows / 10)?;
        server.run(Workload::Insert, setup.rows * 2)?;
        server.settle()?;
        let (before, written) = (server.node.engine_bytes()?, server.node.metric(WRITTEN)?);
        server.connection.query("DROP TABLE bench.rows")?;
        let at_once = server.node.engine_bytes()?;
        server.settle()?;
        let rewritten = server.node.metric(WRITTEN)? - written;
        let sizes = [before, at_once, server.node.engine_bytes()?];
        let [before, at_once, idle] = sizes.map(|bytes| format!("{:.1}", bytes as f64 / 1e6));
        let rewritten = format!("{:.2}", rewritten / 1e6);
        table.row([engine.clone(), before, at_once, idle, rewritten]);
    }
    table.print();
    Ok(())
}
