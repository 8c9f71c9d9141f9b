//! What the black-box tests share: the program, its processes, a CQL client, and a workload of transactions.
//!
//! The tests are the modules of `main.rs`, beside `src`. The simulator and the benchmarks use the
//! client too.

pub mod client;
pub mod literal;
pub mod node;
mod program;
pub mod render;
pub mod tool;
pub mod transactions;

pub use program::{is_test_program, program};

/// The limit of every wait for a condition in real time. It only ends a test that hangs, so no machine is too slow for it.
pub const HANG_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(5);
