//! Responds to what operators ask about the node and its cluster. Nothing here changes either.

mod monitoring;
mod progress;
mod ring;

pub use monitoring::MonitoringAdmin;
pub use progress::{PlanWaits, ProgressAdmin};
pub use ring::RingAdmin;
