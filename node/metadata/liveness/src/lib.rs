//! Which nodes are up: the failure detector, heartbeats, and the status events for clients.
//!
//! There is one [`FailureDetector`]. A node runs two instances of it, because they judge different evidence:
//!
//! | user | evidence | clock | timeouts |
//! |---|---|---|---|
//! | [`HeartbeatMonitor`] | a [`Heartbeat`], twice a second | monotonic | 2 s: down; 20 s: down for clients |
//! | group 0 | any group 0 message that it accepts | its ticks | 2 s: down; 10 s: loses its vote; 15 min: its join is aborted |
//!
//! A node whose group 0 waits for a stalled disk, or has lost Raft entries, still sends heartbeats and serves data, but must not
//! count as a live member. And the ticks of group 0 stop while it waits for its own disk, so that it does not blame its peers.
//!
//! In a large cluster, most heartbeats come through a [`Relay`]. It reports only what it has heard itself, so a node that is gone
//! does not come back by gossip. Nothing here reads a clock, waits or sends: the caller passes the time in.
//! The caller also publishes the results, in a [`Liveness`].

mod client_view;
mod damaged_tablets;
mod failure_detector;
#[doc(hidden)]
pub mod fuzz;
mod heartbeat;
mod liveness;
mod monitor;
mod relay;

pub use client_view::ClientView;
pub use damaged_tablets::DamagedTablets;
pub use failure_detector::FailureDetector;
pub use heartbeat::{HEARTBEAT_INTERVAL, Heartbeat, Impairment, Phase, StoppedGroups};
pub use liveness::{ClockSkews, Liveness};
pub use monitor::{HeartbeatMonitor, LivenessView, Recipient};
pub use relay::{Relay, RelayResponse, RelayUpdate};
