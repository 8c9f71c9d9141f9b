//! What spans crates: the tidy rules, golden scripts, simulation, real processes and drivers.
//!
//! The library holds what these tests share; the tests themselves are the folders beside `src`.
//!
//! ```text
//!  node/query, node/server: scripts ────────► client ─► machine (a node in the test's thread)
//!  golden/   scripts of statements and answers ─┐
//!  crash/    writers, kill -9, an oracle ───────┼─► client ─► node (a real process)
//!  drivers/  smoke tests of real drivers ───────┘
//!  sim/      single nodes and clusters on simulated files, clock and network
//!  bin/sim   clusters under all faults, as a program
//!  fuzz/     any bytes from another node
//!  tidy/     the tidy rules
//! ```

pub mod client;
pub mod fault_injection;
pub mod literal;
pub mod machine;
pub mod node;
pub mod render;
pub mod tablets;
pub mod tool;
