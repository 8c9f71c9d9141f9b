//! The environment of a node: clock, RNG, tasks, files and DNS, each with a real and a simulated implementation.
//!
//! ```text
//!   trait     real            simulated                         what the rest of the node uses
//!   Clock     SystemClock     SimClock (virtual, can jump)      NodeClock: ignores jumps, unique write times
//!   Rng       seeded by OS    seeded by the test                SeededRng, one stream per user
//!   Files     RealFiles       SimFiles (forgets, tears, fails)  Arc<dyn Files>
//!   Resolver  SystemResolver  SimResolver (a mutable table)     Env::resolve
//!   Spawn     RealSpawn       SimSpawn, StepSpawn               Arc<dyn Spawn>
//! ```
//!
//! Each trait has one conformance suite that all its implementations pass. [`Env`] bundles them for a node,
//! `SimMachine` for a simulated one. The simulated ones need the feature `simulation`.
//! Timers are tokio's: with a paused runtime they are virtual.
//! The crate also has what every part of a node needs: task ownership ([`TaskGroup`], [`Deadline`]), shared snapshots
//! ([`Published`]), [`metrics`](mod@metrics), fault injection ([`Injections`], [`InjectedBugs`]) and stopping on a fatal
//! error ([`FailStop`]). Retries take their delays from [`Backoff`].
//! A [`TaskManager`] lists long jobs, and a [`Throttle`] keeps each to the [`BackgroundBudget`].
//! [`polls`] measures how long tasks keep a shard, and a [`YieldTimer`] tells long work when to yield.
//! Nothing here is global: many nodes live in one process when simulated.

mod backoff;
pub mod clock;
mod cold;
mod cpu_watch;

mod deadline;
mod env;
mod fail_stop;
mod fair_offload;
mod fast_paths;
pub mod files;
mod injected_bug;
pub mod injection;

mod key_holder;
mod key_source;
mod latency;
mod memory_budget;
pub mod metrics;
mod node_clock;
mod pause;
pub mod polls;
mod process_memory;
mod published;
mod resolver;
pub mod rng;
mod sampling;
pub mod scheduler;
mod shard_scope;
#[cfg(feature = "simulation")]
mod sim_machine;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod spawn;
pub mod task_manager;
mod tasks;
mod throttle;
mod yield_timer;

pub use backoff::Backoff;
#[cfg(feature = "simulation")]
pub use clock::SimClock;
pub use clock::{Clock, SystemClock};
pub use cold::{ColdCollect, ColdFromIter, ColdSort};
pub use cpu_watch::CpuWatch;
pub use deadline::{Deadline, DeadlinePassed, Stopwatch};
pub use encryption::Keyring;
pub use env::Env;
pub use fail_stop::FailStop;
pub use fair_offload::{FairOffload, FairPermit, FairSemaphore, client_network};
pub use fast_paths::FastPaths;
#[cfg(feature = "simulation")]
pub use files::SimFiles;
pub use files::{File, FileError, FileErrorKind, Files, RealFiles, SyncPoint};
pub use injected_bug::{InjectedBug, InjectedBugs};
pub use injection::{Injected, InjectionPoint, Injections};
pub use key_holder::{GivenKeys, KeyHolder};
pub use key_source::{KeySource, KeySourceError};
pub use latency::LatencyHistogram;
pub use memory_budget::{FlushPermit, MemoryBudget, MemoryReservation};
pub use metrics::{Counter, Metric};
pub use node_clock::{ClockStatus, ConditionalTimes, NodeClock, PeerClock};
pub use pause::Pause;
pub use process_memory::ProcessMemory;
pub use published::{Published, Reader, Setting};
#[cfg(feature = "simulation")]
pub use resolver::SimResolver;
pub use resolver::{Resolver, SystemResolver};
pub use rng::{Rng, SeededRng};
pub use sampling::Sampling;
pub use shard_scope::ShardScope;
#[cfg(feature = "simulation")]
pub use sim_machine::SimMachine;
pub use spawn::{Loop, LoopHandle, LoopPoll, Phase, Priority, Spawn, Waker, offload};
pub use task_manager::TaskManager;
pub use tasks::{GroupClosed, TaskGroup, TaskPanic};
#[cfg(feature = "simulation")]
pub use throttle::keep_busy;
pub use throttle::{BackgroundBudget, BudgetCounters, Throttle};
pub use yield_timer::YieldTimer;

/// Whether this build has the `simulation` feature, which the program that ships lacks.
pub const HAS_SIMULATION: bool = cfg!(feature = "simulation");

/// Compiles items only with this crate's feature `simulation`. A feature of the caller's own would have to be turned on by the
/// tests of every crate above it.
#[cfg(feature = "simulation")]
#[macro_export]
macro_rules! simulation_only {
    ($($item:item)*) => { $($item)* };
}

/// Drops items, because this build lacks the feature `simulation`.
#[cfg(not(feature = "simulation"))]
#[macro_export]
macro_rules! simulation_only {
    ($($item:item)*) => {};
}
