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
