//! Three nodes: startup, idle cost, schema changes, a join, and leader failover.
//!
//! Each node has one shard and 2 GB.

use std::time::Duration;

use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::Pipeline;
use messina_benches::stats::{Samples, Table, ms, per_op};
use messina_benches::stopwatch::{Stopwatch, sleep};

/// Changes that are measured together.
const CHANGES: u64 = 100;
const OPTIONS: [&str; 4] = ["--smp", "1", "--memory", "2GB"];

fn start(arguments: &Arguments, count: u8) -> BenchResult<Vec<Node>> {
    let seed = Node::spawn(&arguments.program()?, &OPTIONS);
    let mut nodes = Vec::from_iter((2..=count).map(|number| seed.spawn_peer(number, &OPTIONS)));
    nodes.insert(0, seed);
    for node in &mut nodes {
        node.connect()?;
    }
    Ok(nodes)
}

/// What some work adds to the CPU time of all nodes, in milliseconds, and to a metric.
fn cost_of(
    nodes: &[Node],
    metric: &str,
    work: impl FnOnce() -> BenchResult,
) -> BenchResult<(f64, f64)> {
    let count = || {
        // Counts of the local store are a second old.
        sleep(Duration::from_millis(if metric.contains("local") {
            1_100
        } else {
            0
        }));
        nodes
            .iter()
            .map(|node| node.metric(metric))
            .sum::<BenchResult<f64>>()
    };
    let time = || {
        nodes
            .iter()
            .map(|node| node.usage().cpu_time())
            .sum::<BenchResult<Duration>>()
    };
    let (counted, began) = (count()?, time()?);
    work()?;
    Ok((ms(time()? - began), count()? - counted))
}

fn create(connection: &mut Pipeline, tables: std::ops::Range<u64>) -> BenchResult {
    for number in tables {
        connection.query(&format!(
            "CREATE TABLE k.t{number} (p int PRIMARY KEY, v text)"
        ))?;
    }
    Ok(())
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "Startup, idle cost, schema changes, a join and leader failover on three nodes",
        [
            arguments::program(),
            option::<u32>("runs", "Startups to time").default_value("7"),
            option::<u64>("idle", "Seconds to measure the idle cluster").default_value("20"),
            option::<u64>("tables", "Tables in the large schema").default_value("10000"),
        ],
    );
    let mut table = Table::new(&["measurement", "value"]);
    let mut note = |what: &str, figure: f64| table.row([what.to_owned(), format!("{figure:.2}")]);
    for count in [1, 3] {
        let mut samples = Samples::default();
        for _ in 0..arguments.get::<u32>("runs")? {
            let watch = Stopwatch::start();
            let _nodes = start(&arguments, count)?;
            samples.add(watch.elapsed());
        }
        note(&format!("{count} ready, ms"), ms(samples.percentile(500)));
    }

    let (mut nodes, idle) = (start(&arguments, 3)?, arguments.get::<u64>("idle")?);
    sleep(Duration::from_secs(2));
    let (time, messages) = cost_of(&nodes, "messina_rpc_requests_total", || {
        sleep(Duration::from_secs(idle));
        Ok(())
    })?;
    note(
        "idle CPU of all nodes, % of a core",
        per_op(time / 10.0, idle),
    );
    note("idle RPCs per second and node", per_op(messages, 3 * idle));

    let mut connection = nodes.first_mut().ok_or("no nodes")?.connect()?;
    connection.query(
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    )?;
    let mut made = 0;
    for tables in [100, arguments.get::<u64>("tables")?] {
        create(&mut connection, made..tables)?;
        made = tables + CHANGES;
        let (time, syncs) = cost_of(&nodes, "messina_local_store_log_syncs_total", || {
            let watch = Stopwatch::start();
            create(&mut connection, tables..made)?;
            note(
                &format!("CREATE TABLE at {tables}, ms"),
                per_op(ms(watch.elapsed()), CHANGES),
            );
            Ok(())
        })?;
        note("its CPU time on all nodes, ms", per_op(time, CHANGES));
        note("its log syncs per node", per_op(syncs, 3 * CHANGES));
    }

    let watch = Stopwatch::start();
    let mut fourth = nodes.first().ok_or("no nodes")?.spawn_peer(4, &OPTIONS);
    fourth.connect()?;
    note(
        "a new node installs a snapshot and serves, ms",
        ms(watch.elapsed()),
    );

    // The first node is the leader.
    let mut connection = nodes.last_mut().ok_or("no nodes")?.connect()?;
    drop(nodes.remove(0));
    let watch = Stopwatch::start();
    create(&mut connection, made..made + 1)?;
    note(
        "a schema change after kill -9 of the leader, ms",
        ms(watch.elapsed()),
    );
    table.print();
    Ok(())
}
