//! Disk space of a time series with a TTL and no grace: under a steady load, and after writes stop.
//!
//! Live data is the keys and values written within the last TTL; values are random. Nothing is flushed or compacted by hand.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::{Next, execute};
use messina_benches::rows::{KEYSPACE, Rng, WINDOW};
use messina_benches::stats::{Table, mib};
use messina_benches::stopwatch::{Stopwatch, sleep};

const SERIES: u64 = 1_000;
const KEY_BYTES: usize = 16;
const SAMPLE_EVERY: Duration = Duration::from_millis(50);

/// How long after the last expiry the space may take to come back.
const RETURN_MAX_S: u64 = 600;

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Disk space of a time series with a TTL",
        [
            arguments::program(),
            option::<u64>("ttl", "Seconds that a row lives").default_value("300"),
            option::<u64>("seconds", "Seconds of writing").default_value("900"),
            option::<u64>("rate", "Rows per second").default_value("400"),
            arguments::value_bytes().default_value("1000"),
            arguments::memory(),
            arguments::sync().default_value("periodic"),
        ],
    );
    let (ttl, seconds, rate): (u64, u64, u64) = (
        arguments.get("ttl")?,
        arguments.get("seconds")?,
        arguments.get("rate")?,
    );
    let mut value = vec![0; arguments.get("value")?];
    let live_bytes = ttl * rate * (KEY_BYTES + value.len()) as u64;
    let mut node = Node::spawn_with(&arguments, 1)?;
    let mut connection = node.connect()?;
    connection.query(KEYSPACE)?;
    connection.query(&format!(
        "CREATE TABLE bench.series (id bigint, time bigint, value blob, PRIMARY KEY (id, time)) \
         WITH default_time_to_live = {ttl} AND gc_grace_seconds = 0"
    ))?;
    let insert =
        connection.prepare("INSERT INTO bench.series (id, time, value) VALUES (?, ?, ?)")?;
    let (mut rng, mut written, mut samples) = (Rng::new(1), 0, Vec::new());
    let watch = Stopwatch::start();
    while watch.elapsed().as_secs() < seconds {
        let due = watch.elapsed().as_secs() * rate;
        connection.run(WINDOW, |out, stream| {
            if written >= due {
                return Next::End;
            }
            written += 1;
            value.fill_with(|| rng.next_u64().to_be_bytes()[0]);
            execute(
                out,
                stream,
                &insert,
                &[
                    &(written % SERIES).to_be_bytes(),
                    &written.to_be_bytes(),
                    &value,
                ],
            );
            Next::Written
        })?;
        if watch.elapsed().as_secs() >= ttl {
            samples.push(node.engine_bytes()?);
        }
        sleep(SAMPLE_EVERY);
    }
    let since_expiry = || watch.elapsed().as_secs().saturating_sub(seconds + ttl);
    while node.engine_bytes()? > live_bytes / 100 && since_expiry() < RETURN_MAX_S {
        sleep(SAMPLE_EVERY);
    }
    samples.sort_unstable();
    let ratio = |percent: usize| {
        let sample = samples.get(samples.len().saturating_sub(1) * percent / 100);
        sample.map_or_else(String::new, |bytes| {
            format!("{:.2}", mib(*bytes) / mib(live_bytes))
        })
    };
    let mut table = Table::new(&[
        "live MiB",
        "files / live, median",
        "p95",
        "peak",
        "MiB left",
        "s after the last expiry",
    ]);
    table.row([
        format!("{:.0}", mib(live_bytes)),
        ratio(50),
        ratio(95),
        ratio(100),
        format!("{:.1}", mib(node.engine_bytes()?)),
        since_expiry().to_string(),
    ]);
    table.print();
    Ok(())
}
