//! Watches the cluster for the log, the status, the metrics, `/health` and `/ready`.

mod alarms;
mod availability;
mod cluster;
mod conversions;
mod freezes;
mod outages;
mod rebuilds;
mod restores;
mod shedding;
mod stalls;
mod standby;
mod stop;
mod stop_check;
mod tablets;
pub(crate) mod words;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_api::Task;
use node_env::offload;
use node_liveness::Phase;
use parking_lot::Mutex;

use crate::LOGGER;
use crate::context::MonitorContext;
use alarms::{Alarms, Event};
use availability::Assessment;
use freezes::Freezes;
use outages::Outages;
use restores::{Restore, Restores};
use shedding::{Shed, Shedding};
use standby::StandbyTables;

pub use availability::DataHealth;
pub(crate) use availability::lacking_series;
pub use cluster::ClusterHealth;
pub use stop_check::{Response, Standing, StopCheck};

/// Between two looks at the cluster.
const PERIOD: Duration = Duration::from_millis(500);

/// A node's view of its cluster. Clones share it.
#[derive(Clone)]
pub struct HealthMonitor {
    node: Arc<MonitorContext>,
    is_election_overdue: Arc<AtomicBool>,
    assessment: Arc<Mutex<Arc<Assessment>>>,
    restores: Arc<Mutex<Restores>>,
    freezes: Arc<Mutex<Freezes>>,
    shedding: Arc<Mutex<Shedding>>,
    standby: Arc<Mutex<StandbyTables>>,
}

impl HealthMonitor {
    /// For a node that has started.
    #[must_use]
    pub fn new(node: impl Into<Arc<MonitorContext>>) -> Self {
        Self {
            node: node.into(),
            is_election_overdue: Arc::default(),
            assessment: Arc::default(),
            restores: Arc::default(),
            freezes: Arc::default(),
            shedding: Arc::default(),
            standby: Arc::default(),
        }
    }

    /// The cluster at this moment.
    #[must_use]
    pub fn now(&self) -> ClusterHealth {
        let node = &self.node;
        let shed = self
            .shedding
            .lock()
            .observe(Shed::of(node), node.env.clock.monotonic());
        ClusterHealth::of(node, self.is_election_overdue.load(Ordering::Relaxed), shed)
    }

    /// What clients can do at this moment. It looks at tablets only if they or the nodes have changed since the last call.
    #[must_use]
    pub fn data(&self) -> DataHealth {
        let (node, clock) = (&self.node, &self.node.env.clock);
        // Whoever holds the lock reads the inputs, so no older state follows a newer one.
        let mut assessment = self.assessment.lock();
        let (state, now) = (node.published.load(), clock.monotonic());
        let (outages, wall_millis) = (Outages::of(node, &state), clock.request_time().millis());
        if !assessment.is_of(&state, &outages) {
            *assessment = Arc::new(assessment.next(&state, outages, now));
        }
        let mut restores = self.restores.lock();
        restores.observe(&state, now, wall_millis);
        let mut standby = self.standby.lock();
        standby.observe(&state.schema);
        DataHealth {
            assessment: Arc::clone(&assessment),
            restores: restores.unfinished(&node.backups.restores, now),
            rebuilds: rebuilds::rebuild_problems(&state),
            conversions: conversions::conversion_problems(&state).collect(),
            frozen: self.freezes.lock().observe(&state, now),
            standby: standby.health(&node.standby_positions, now, wall_millis),
            now,
            wall_millis,
        }
    }

    /// The unfinished restores, and the latest that have ended.
    #[must_use]
    pub fn restore_tasks(&self) -> Vec<Task> {
        let mut tasks = Vec::from_iter(self.data().restores.iter().map(Restore::task));
        tasks.extend(self.restores.lock().ended.iter().cloned());
        tasks
    }

    /// Follows the cluster until the node stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn watch(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(
                self.log_faults(),
                self.follow_data(),
                stalls::watch(&self.node)
            );
        })
    }

    /// Notes when tablets begin to lack something, whether or not anybody asks. Control must not look at all tablets itself.
    async fn follow_data(&self) {
        let (node, mut seen) = (&self.node, None);
        while *node.liveness.phase.load() != Phase::Stopping {
            let state = node.published.load();
            let inputs = Some((state.version, Outages::of(node, &state)));
            drop(state);
            if inputs != seen {
                let monitor = self.clone();
                let assess = move || drop(monitor.data());
                let done = offload(&node.env.spawn, "assess the tablets", assess).await;
                seen = inputs.filter(|_| done.is_ok());
            }
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// Logs when a fault of the cluster begins and when it ends.
    async fn log_faults(&self) {
        let mut alarms = Alarms::default();
        while *self.node.liveness.phase.load() != Phase::Stopping {
            for event in alarms.observe(&self.now(), self.node.env.clock.monotonic()) {
                match event {
                    Event::Raised(text) => tracing::warn!(target: LOGGER, "{text}"),
                    Event::Cleared(text) => tracing::info!(target: LOGGER, "{text}"),
                }
            }
            self.is_election_overdue
                .store(alarms.is_election_overdue(), Ordering::Relaxed);
            tokio::time::sleep(PERIOD).await;
        }
    }
}
