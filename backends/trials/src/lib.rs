//! Disks that fail for real, for engines on real files: a loss of power at every sync, and a full disk.
//!
//! What a conformance check cannot do to an engine that it only knows by its trait. Each trial is the `main` of a test
//! without a harness, because it wants a process of its own:
//!
//! ```text
//! fn main() {
//!     backend_trials::power_loss::main(&MyFactory::default(), Needed::Every);
//! }
//! ```
//!
//! Linux only; elsewhere, and where a process may not trace or mount, the trial says that it is skipped, and passes.
#![expect(
    clippy::print_stdout,
    reason = "a test without a harness reports by itself"
)]

pub mod full_disk;
mod harness;
pub mod power_loss;

pub use harness::skip;
