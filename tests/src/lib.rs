//! What spans crates: the house rules, golden scripts, simulation, real processes and drivers.
//!
//! The library holds what these tests share; the tests themselves are the folders beside `src`.
//!
//! ```text
//!  node/query, node/server: scripts ────────► client ─► machine (a node in the test's thread)
//!  golden/   scripts of statements and answers ─┐
//!  crash/    writers, kill -9, an oracle ───────┼─► client ─► node (a real process)
//!  drivers/  dialogues of real drivers ─────────┘
//!  sim/      single nodes and clusters on simulated files, clock and network
//!  bin/sim   clusters under all faults, as a program
//!  fuzz/     any bytes from another node
//!  tidy/     the house rules
//! ```

pub mod client;
pub mod hostile;
pub mod literal;
pub mod machine;
pub mod node;
pub mod render;
