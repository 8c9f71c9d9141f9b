//! In a large cluster, a few nodes relay the heartbeats of all others.
//!
//! ```text
//!  relay ── update: its own heartbeat, and what has changed since the node's version ──► node
//!        ◄─ response: the node's heartbeat, and its version ───────────────────────────
//! ```
//!
//! A relay calls all nodes at once, twice a second, and each round reports the responses of the
//! round before. So one age holds for all nodes, and an update has a constant size while nothing
//! changes. A relay reports only what it has heard itself.

mod message;
mod receiver;
mod sender;

pub use message::{RelayResponse, RelayUpdate};
pub(crate) use receiver::{Dropped, RelayedViews};
pub use sender::Relay;
