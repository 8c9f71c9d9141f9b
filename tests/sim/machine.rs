//! The runtime that a scenario is run on.

use std::future::Future;

pub(crate) use messina_sim::machine::{Client, Machine, Node};
use node_env::simulation::runtime;

/// Runs a scenario on the runtime of its seed.
pub(crate) fn run<T>(seed: u64, scenario: impl Future<Output = T>) -> T {
    runtime(seed).block_on(scenario)
}
