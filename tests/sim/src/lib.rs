//! A node on a simulated machine, for the scenarios beside `src` and for the `sim` program.

pub mod changes;
pub mod engines;
pub mod fast_paths;
pub mod fault_injection;
pub mod machine;
pub mod tablets;

// It only turns on features, so cargo would take it for unused.
use workspace_hack as _;
