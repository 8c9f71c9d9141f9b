//! The share of CPU on threads that more cores cannot help, and the reads of flushes when no filter is in memory.
//!
//! One connection sends all requests, so most take a hop between shards, which adds to the parallel share.

use messina_benches::BenchResult;
use messina_benches::stats::Table;
use messina_benches::threads::{ThreadGroup, thread_groups};

use crate::server::{Server, Setup};
use crate::workloads::Workload;

/// A group with fewer threads than this counts as serial.
pub(crate) const SHARDS: u16 = 4;

pub(crate) fn run(setup: &Setup) -> BenchResult {
    let (keys, shards) = (setup.rows / 2, SHARDS.to_string());
    let options = [
        ["--smp", &shards],
        ["--memory", "256MB"],
        ["--components-memory-reclaim-threshold", "0"],
    ];
    let mut table = Table::new(&["engine", "serial share", "file reads per flushed row"]);
    for engine in &setup.engines {
        let mut server = Server::start(setup, engine, options.as_flattened())?;
        server.run(Workload::Insert, keys)?;
        server.run(Workload::Uniform { keys, reads: 0 }, keys / 2)?;
        server.settle()?;
        let groups = thread_groups(server.node.usage())?;
        let cpu = |counts: fn(&ThreadGroup) -> bool| -> f64 {
            let groups = groups.values().filter(|group| counts(group));
            groups.map(|group| group.cpu_seconds).sum()
        };
        let share = cpu(|group| group.threads < SHARDS) / cpu(|_| true);
        let reads = flush_reads(&server)?;
        let share = format!("{:.1} %", share * 100.0);
        table.row([engine.clone(), share, format!("{reads:.3}")]);
    }
    table.print();
    Ok(())
}

/// The system calls by which flushes have read files, for each flushed row.
pub(crate) fn flush_reads(server: &Server) -> BenchResult<f64> {
    let groups = thread_groups(server.node.usage())?;
    let flushing = ["flush", "merger"].map(|name| groups.get(name));
    let reads: u64 = flushing
        .into_iter()
        .flatten()
        .map(|group| group.reads)
        .sum();
    Ok(reads as f64 / server.node.metric("messina_flush_rows_total")?)
}
