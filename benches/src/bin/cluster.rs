//! What three nodes cost beside one: the start, doing nothing, a change of the schema, and the loss of the leader.
//!
//! `--runs` (7) starts, `--idle` (20) seconds, changes at 100 and at `--tables` (10000) tables. Nodes have one shard and 2 GB.

use std::time::Duration;

use messina_benches::Outcome;
use messina_benches::arguments::Arguments;
use messina_benches::figures::{Samples, Table, each, ms};
use messina_benches::pipeline::Pipeline;
use messina_benches::process::Node;
use messina_benches::stopwatch::{Stopwatch, pause};

/// Changes that are measured together.
const CHANGES: u64 = 100;
const OPTIONS: [&str; 4] = ["--smp", "1", "--memory", "2GB"];

fn start(arguments: &Arguments, count: u8) -> Outcome<Vec<Node>> {
    let mut nodes = Node::spawn_cluster(count, &arguments.program()?, &OPTIONS)?;
    for node in &mut nodes {
        node.connect()?;
    }
    Ok(nodes)
}

/// What some work adds to the processor time of all nodes, in milliseconds, and to a metric.
fn spent(nodes: &[Node], metric: &str, work: impl FnOnce() -> Outcome) -> Outcome<(f64, f64)> {
    let count = || {
        // Counts of the local store are a second old.
        pause(Duration::from_millis(if metric.contains("local") {
            1_100
        } else {
            0
        }));
        nodes
            .iter()
            .map(|node| node.metric(metric))
            .sum::<Outcome<f64>>()
    };
    let time = || {
        nodes
            .iter()
            .map(|node| node.usage().processor())
            .sum::<Outcome<Duration>>()
    };
    let (counted, began) = (count()?, time()?);
    work()?;
    Ok((ms(time()? - began), count()? - counted))
}

fn create(connection: &mut Pipeline, tables: std::ops::Range<u64>) -> Outcome {
    for number in tables {
        connection.query(&format!(
            "CREATE TABLE k.t{number} (p int PRIMARY KEY, v text)"
        ))?;
    }
    Ok(())
}

fn main() -> Outcome {
    let arguments = Arguments::read(&["program", "runs", "idle", "tables"])?;
    let mut table = Table::new(&["what", "figure"]);
    let mut note = |what: &str, figure: f64| table.row([what.to_owned(), format!("{figure:.2}")]);
    for count in [1, 3] {
        let mut samples = Samples::default();
        for _ in 0..arguments.or("runs", 7)? {
            let watch = Stopwatch::start();
            let _nodes = start(&arguments, count)?;
            samples.add(watch.elapsed());
        }
        note(&format!("{count} ready, ms"), ms(samples.percentile(500)));
    }

    let (mut nodes, idle) = (start(&arguments, 3)?, arguments.or("idle", 20)?);
    pause(Duration::from_secs(2));
    let (time, messages) = spent(&nodes, "messina_rpc_requests_total", || {
        pause(Duration::from_secs(idle));
        Ok(())
    })?;
    note("idle, % of a processor for all", each(time / 10.0, idle));
    note("idle, messages a second and node", each(messages, 3 * idle));

    let mut connection = nodes.first_mut().ok_or("no nodes")?.connect()?;
    connection.query(
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
    )?;
    let mut made = 0;
    for tables in [100, arguments.or("tables", 10_000)?] {
        create(&mut connection, made..tables)?;
        made = tables + CHANGES;
        let (time, syncs) = spent(&nodes, "messina_local_store_log_syncs_total", || {
            let watch = Stopwatch::start();
            create(&mut connection, tables..made)?;
            note(
                &format!("CREATE TABLE at {tables}, ms"),
                each(ms(watch.elapsed()), CHANGES),
            );
            Ok(())
        })?;
        note("its processor time on all nodes, ms", each(time, CHANGES));
        note("its syncs of the log on each", each(syncs, 3 * CHANGES));
    }

    let watch = Stopwatch::start();
    let mut fourth = nodes.first().ok_or("no nodes")?.spawn_peer(4, &OPTIONS)?;
    fourth.connect()?;
    note(
        "a new node is given all tables and serves, ms",
        ms(watch.elapsed()),
    );

    // The founder leads.
    let mut connection = nodes.last_mut().ok_or("no nodes")?.connect()?;
    drop(nodes.remove(0));
    let watch = Stopwatch::start();
    create(&mut connection, made..made + 1)?;
    note(
        "a change after kill -9 of the leader, ms",
        ms(watch.elapsed()),
    );
    table.print();
    Ok(())
}
