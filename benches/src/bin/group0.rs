//! The CPU time of all nodes for one tablet move, in a table of 16 tablets and in one of 16,384.
//!
//! Goal: the large table costs at most twice as much as the small one.

use std::time::Duration;

use cql_types::Uuid;
use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::rows::KEYSPACE;
use messina_benches::stats::{Table, ms, per_op};

const OPTIONS: [&str; 4] = ["--smp", "2", "--memory", "2GB"];

/// A token of the first tablet, which begins on shard 0.
const TOKEN: i64 = i64::MIN + 1;

/// A shard of a node.
type Place = (Uuid, u32);

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "CPU time of a tablet move in a small table and in a large one",
        [
            arguments::program(),
            option::<u32>("tablets", "Tablets of the large table").default_value("16384"),
            option::<u64>("trips", "Moves there and back").default_value("100"),
        ],
    );
    let small = measure(&arguments, 16)?;
    let large = measure(&arguments, arguments.get("tablets")?)?;
    let mut table = Table::new(&["move", "small table, ms", "large table, ms", "ratio"]);
    let kinds = ["between shards", "between nodes"];
    for (kind, (small, large)) in kinds.into_iter().zip(small.into_iter().zip(large)) {
        let [small, large, ratio] = [small, large, large / small].map(|one| format!("{one:.2}"));
        table.row([kind.to_owned(), small, large, ratio]);
    }
    table.print();
    Ok(())
}

/// The milliseconds of a move between two shards, and of one between two nodes.
fn measure(arguments: &Arguments, tablets: u32) -> BenchResult<[f64; 2]> {
    let trips = arguments.get("trips")?;
    let mut first = Node::spawn_with_api(&arguments.program()?, &OPTIONS);
    let mut connection = first.connect()?;
    connection.query(KEYSPACE)?;
    connection.query(&format!(
        "CREATE TABLE bench.t (p int PRIMARY KEY) WITH tablets = {{'min_tablet_count': {tablets}}}"
    ))?;
    // The balancer adds the tablets that did not fit into the statement's command.
    first.usage().wait_until_idle()?;
    let found = first.metric("messina_tablets")?;
    if found < f64::from(tablets) {
        return Err(format!("the table has {found} tablets instead of {tablets}").into());
    }
    let own = *host_ids(&first)?.first().ok_or("no host ID")?;
    let within = cost_of_move(&first, &[&first], [(own, 0), (own, 1)], trips)?;

    // Otherwise the second node would get half of the tablets, and the moved one would go home.
    first.rest("POST", "/storage_service/tablets/balancing?enabled=false")?;
    let mut second = first.spawn_peer(2, &OPTIONS);
    second.connect()?;
    first.usage().wait_until_idle()?;
    let other = host_ids(&first)?.into_iter().find(|host| *host != own);
    let places = [(own, 0), (other.ok_or("no second node")?, 0)];
    let between = cost_of_move(&first, &[&first, &second], places, trips)?;
    Ok([within, between])
}

fn host_ids(node: &Node) -> BenchResult<Vec<Uuid>> {
    let response = node.rest("GET", "/storage_service/host_id")?;
    let words = response.split('"');
    Ok(Vec::from_iter(
        words.filter_map(|word| Uuid::parse_str(word).ok()),
    ))
}

/// The CPU time of `nodes` for one move between two places, in milliseconds.
fn cost_of_move(asked: &Node, nodes: &[&Node], places: [Place; 2], trips: u64) -> BenchResult<f64> {
    let [here, there] = places;
    let trip = || -> BenchResult {
        for ((from, from_shard), (to, to_shard)) in [(here, there), (there, here)] {
            let path = format!(
                "/storage_service/tablets/move?ks=bench&table=t&token={TOKEN}\
                 &src_host={from}&src_shard={from_shard}&dst_host={to}&dst_shard={to_shard}"
            );
            asked.rest("POST", &path)?;
        }
        Ok(())
    };
    let time = || {
        let times = nodes.iter().map(|node| node.usage().cpu_time());
        times.sum::<BenchResult<Duration>>()
    };
    // The first move after a table is created reads all its tablets once.
    trip()?;
    let began = time()?;
    for _ in 0..trips {
        trip()?;
    }
    Ok(per_op(ms(time()? - began), 2 * trips))
}
