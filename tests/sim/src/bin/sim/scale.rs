//! A large cluster without faults: it forms, idles, loses a rack, heals and grows.
//!
//! Every node is a real one with a copy of all tablets, so memory grows with nodes times tablets.
//! The tablets are nearly empty, and a move costs only its metadata and messages.

mod cluster;
mod costs;

use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgMatches, Command, arg, value_parser};
use tokio::time::sleep;

use crate::scenario::{catch_violation, on_large_stack};
use crate::world::Counts;
use cluster::{LargeCluster, Shape};
use costs::Costs;

/// The name of the subcommand.
pub(crate) const NAME: &str = "scale";

/// The default, which gives 200 nodes 100,000 tablets.
const TABLETS_PER_NODE: usize = 500;

/// Every node reports its load once in this time. Unused connections take a little longer to close.
const IDLE_PERIOD: Duration = Duration::from_secs(60);

pub(crate) fn command() -> Command {
    Command::new(NAME).about("Form a large cluster, lose a rack, heal and grow by a tenth; print what each phase costs").args([
        arg!(--nodes <NUMBER> "Number of nodes at first").value_parser(value_parser!(u16).range(4..=10_000)).default_value("20"),
        arg!(--tablets <NUMBER> "Least number of tablets, each with three replicas [default: 500 for each node]").value_parser(value_parser!(usize)),
        arg!(--racks <NUMBER> "Number of racks, of which that of the leader is lost").value_parser(value_parser!(u16).range(4..)).default_value("20"),
        arg!(--seed <NUMBER> "Seed of the run").value_parser(value_parser!(u64)).default_value("0"),
        arg!(--memory <GIB> "Stop if the process takes more memory").value_parser(value_parser!(u64)).default_value("18"),
    ])
}

pub(crate) fn main(arguments: &ArgMatches) -> ExitCode {
    let nodes = *arguments.get_one::<u16>("nodes").unwrap();
    let tablets = arguments.get_one::<usize>("tablets").copied();
    let shape = Shape {
        seed: *arguments.get_one("seed").unwrap(),
        nodes,
        racks: *arguments.get_one("racks").unwrap(),
        tablets: tablets.unwrap_or(TABLETS_PER_NODE * usize::from(nodes)),
        num_tokens: None,
        relaying: Default::default(),
    };
    let memory_max = arguments
        .get_one::<u64>("memory")
        .unwrap()
        .saturating_mul(1 << 30);
    match run(shape, IDLE_PERIOD, memory_max) {
        Ok(_) => ExitCode::SUCCESS,
        Err(why) => {
            println!("{why}");
            ExitCode::FAILURE
        }
    }
}

/// Prints each phase as it ends. Returns the replicas that each has moved, or what went wrong.
fn run(shape: Shape, idle_period: Duration, memory_max: u64) -> Result<Counts, String> {
    let phases = async move || {
        let mut cluster = LargeCluster::new(shape, memory_max);
        let mut costs = Costs::begin(&cluster);
        cluster.add_nodes(shape.nodes).await;
        costs.end_phase("join", &cluster);
        // Each node has dialed all others. Those connections close before the tablets take memory.
        sleep(idle_period + idle_period / 4).await;
        costs.end_phase("settle", &cluster);
        cluster.create_tablets().await;
        cluster.write_rows().await;
        costs.end_phase("create tablets", &cluster);
        sleep(idle_period).await;
        costs.end_phase("idle", &cluster);
        cluster.lose_rack().await;
        costs.end_phase("lose a rack", &cluster);
        cluster.await_healing().await;
        costs.end_phase("heal", &cluster);
        cluster.add_nodes(shape.nodes.div_ceil(10)).await;
        cluster.await_balance().await;
        costs.end_phase("grow", &cluster);
        cluster.check_rows().await;
        costs.moves
    };
    on_large_stack(|| {
        catch_violation(|| node_env::simulation::runtime(shape.seed).block_on(phases()))
    })
}

#[cfg(test)]
mod tests {
    use node_group0::RelayOptions;

    use super::*;

    #[test]
    fn a_cluster_with_relays_forms_heals_and_grows() {
        let shape = Shape {
            seed: 0,
            nodes: 8,
            racks: 4,
            tablets: 32,
            num_tokens: Some(2),
            relaying: RelayOptions {
                direct_nodes_max: 4,
                voters: 2,
            },
        };
        let moves = run(shape, Duration::from_secs(2), u64::MAX);
        let moves = moves.unwrap_or_else(|why| panic!("{why}"));
        assert!(moves["heal"] >= 8 && moves["grow"] > 0, "{moves:?}");
    }
}
