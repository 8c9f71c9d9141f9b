//! Gives the location of scheduled backups a new master key. Backups often use the keys of the node, and an operator who has
//! rotated those removes the old one, which may be long before the next backup.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_cluster::backups::BackupState;
use node_env::Published;
use node_monitor::scheduled_location;
use node_repository::{Fault, Repositories};

const RETRY_PERIOD: Duration = Duration::from_secs(60);

/// The handles with which the location gets a new key.
#[derive(Clone)]
pub struct BackupKeys {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// Opens locations with the keys of the node.
    pub repositories: Repositories,
}

impl BackupKeys {
    /// Loads the keys of backups again, and lets the first one open the location, if there is a schedule.
    pub(crate) async fn rekey(&self) -> Result<(), String> {
        let found = BackupState::from_tables(&self.published.load().system_cache);
        let Some(backups) = found.map_err(|error| error.to_string())? else {
            return Ok(());
        };
        if backups.suspension.is_some() {
            return Err(
                "the schedule is suspended, so the node leaves its location alone".to_owned(),
            );
        }
        let (location, has_backup) = (scheduled_location(&backups), backups.last_good.is_some());
        match self.repositories.rekey(&location).await {
            // After a good backup, this would mean a directory that is not mounted.
            Err(error) if error.fault == Fault::Missing && !has_backup => Ok(()),
            result => result.map_err(|error| error.message),
        }
    }

    /// A copy of a cluster runs at other addresses, and must not give its keys to the location of the original.
    fn may_be_copy(&self) -> bool {
        let state = self.published.load();
        let found = BackupState::from_tables(&state.system_cache);
        matches!(found, Ok(Some(backups)) if !backups.has_current_addresses(&state))
    }

    /// Rekeys the location of a node that has started with several keys, since a start rotates too. It ends when that is done.
    pub fn rekey_after_start(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.rekey_with_retries())
    }

    async fn rekey_with_retries(self) {
        if !self.repositories.has_older_keys() {
            return;
        }
        let mut has_warned = false;
        loop {
            if !self.may_be_copy() {
                let Err(error) = self.rekey().await else {
                    return;
                };
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "the location of scheduled backups may still need an older master key, will retry; keep that key");
                }
            }
            tokio::time::sleep(RETRY_PERIOD).await;
        }
    }
}
