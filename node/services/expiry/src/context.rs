//! The handles of the service, and whether they allow it to delete.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Standby, Table};
use node_cluster::ClusterState;
use node_config::Config;
use node_env::{Env, Published, injected_bug};
use node_group0::Group0Handle;
use node_liveness::Liveness;

use crate::cutoff::Cutoff;
use crate::error::ExpiryError;
use crate::service::RowExpiry;

/// A schema change waits for this node until that is marked down, which takes longer than this.
const SCHEMA_LEASE: Duration = Duration::from_secs(1);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// The handles that row expiry uses.
#[derive(Clone)]
pub struct ExpiryContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that passes read barriers of group 0.
    pub group0: Group0Handle,
    /// The options that the node runs with.
    pub config: Published<Config>,
    pub liveness: Liveness,
    /// The scans, which all shards share.
    pub expiry: Arc<RowExpiry>,
}

impl ExpiryContext {
    /// Returns up to when the rows of a table expire, or why none may now.
    pub(crate) fn cutoff(&self, table: &Table) -> Result<Cutoff, ExpiryError> {
        if !self.config.load().options.row_ttl_enabled {
            return Err(ExpiryError::Disabled);
        }
        // A restore may bring a row before its renewal.
        let state = self.published.load();
        if state.restore_of(table).is_some() {
            return Err(ExpiryError::Restoring);
        }
        let standby = state.standby_of(table.id);
        if standby.is_some_and(Standby::suspends_expiry)
            && !injected_bug!(self.env.bugs, ExpireOnStandby)
        {
            return Err(ExpiryError::Standby);
        }
        Cutoff::now(&self.env)
    }

    /// Waits until this node has all schema changes that have returned to their clients.
    pub(crate) async fn confirm_schema(&self) -> Result<(), ExpiryError> {
        let asked = self.env.clock.monotonic();
        let mut lease = self.expiry.schema_lease.lock().await;
        if asked >= *lease {
            let began = self.env.clock.monotonic();
            let timeout = (asked + BARRIER_TIMEOUT).saturating_sub(began);
            self.group0.read_barrier(timeout).await?;
            *lease = began + SCHEMA_LEASE;
        }
        Ok(())
    }
}
