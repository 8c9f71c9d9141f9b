//! How long a shard's event loop stalls under writes, reads, flushes and compactions.
//!
//! One connection loads a one-shard node with uniform writes and reads, 256 in flight. Another sends OPTIONS every millisecond as a probe.
//! A probe's latency includes waiting for a CPU; five seconds of probes before the load show how much.
//! The rows *shard CPU* exclude that: they are the CPU time of the shard's thread between request and response.
//! That may span several polls, so it is an upper bound of the longest.
//!
//! Goal: 5 ms.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::Pipeline;
use messina_benches::rows::Rows;
use messina_benches::stats::{Samples, Table, ms};
use messina_benches::stopwatch::{Stopwatch, sleep};
use messina_benches::usage::ThreadClock;

/// Between two probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(1);

/// How long the idle node is probed.
const IDLE_DURATION: Duration = Duration::from_secs(5);

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Stalls of a shard's event loop under writes, reads, flushes and compactions",
        [
            arguments::program(),
            option::<f64>("minutes", "Duration of the load").default_value("10"),
            option::<u64>("keys", "Distinct keys").default_value("1000000"),
            arguments::value_bytes().default_value("200"),
            arguments::memory(),
            arguments::sync().default_value("periodic"),
        ],
    );
    let minutes: f64 = arguments.get("minutes")?;
    let keys: u64 = arguments.get("keys")?;
    let value_bytes: usize = arguments.get("value")?;
    let mut node = Node::spawn_with(&arguments, 1)?;
    let mut probe = node.connect()?;
    let mut loader = Pipeline::open(node.address())?;
    let mut rows = Rows::create(&mut loader, value_bytes)?;
    let mut shard = node.usage().thread("shard 0")?;
    let mut idle = Latencies::default();
    send_probes(&mut probe, &mut shard, &mut idle, IDLE_DURATION)?;
    let mut busy = Latencies::default();
    let stop = AtomicBool::new(false);
    let operations = std::thread::scope(|scope| -> BenchResult<u64> {
        let load = scope.spawn(|| {
            let keep_running = || !stop.load(Ordering::Relaxed);
            rows.mix(&mut loader, keys, keep_running)
                .map_err(|error| error.to_string())
        });
        let time = Duration::from_secs_f64(minutes * 60.0);
        let probed = send_probes(&mut probe, &mut shard, &mut busy, time);
        stop.store(true, Ordering::Relaxed);
        let operations = load.join().map_err(|_| "the load panicked")??;
        probed?;
        Ok(operations)
    })?;
    let mut table = Table::new(&[
        "node",
        "probes",
        "median ms",
        "p99 ms",
        "p99.9 ms",
        "max ms",
    ]);
    for (name, samples) in [
        ("idle", &mut idle.wall),
        ("idle, shard CPU", &mut idle.cpu_time),
        ("under load", &mut busy.wall),
        ("under load, shard CPU", &mut busy.cpu_time),
    ] {
        table.row([
            name.to_owned(),
            samples.count().to_string(),
            format!("{:.2}", ms(samples.percentile(500))),
            format!("{:.2}", ms(samples.percentile(990))),
            format!("{:.2}", ms(samples.percentile(999))),
            format!("{:.2}", ms(samples.percentile(1_000))),
        ]);
    }
    table.print();
    let mut table = Table::new(&["operations", "flushes", "compactions"]);
    table.row([
        operations.to_string(),
        node.metric("messina_memtable_flushes_total")?.to_string(),
        node.metric("messina_engine_compactions_total")?.to_string(),
    ]);
    table.print();
    Ok(())
}

/// Latencies of the probes.
#[derive(Default)]
struct Latencies {
    /// From request to response.
    wall: Samples,
    /// CPU time of the shard's thread meanwhile.
    cpu_time: Samples,
}

/// Sends probes for `time` and records their latencies.
fn send_probes(
    probe: &mut Pipeline,
    shard: &mut ThreadClock,
    latencies: &mut Latencies,
    time: Duration,
) -> BenchResult {
    let watch = Stopwatch::start();
    while watch.elapsed() < time {
        let before = shard.read()?;
        let request = Stopwatch::start();
        probe.ping()?;
        latencies.wall.add(request.elapsed());
        latencies.cpu_time.add(shard.read()?.saturating_sub(before));
        sleep(PROBE_INTERVAL);
    }
    Ok(())
}
