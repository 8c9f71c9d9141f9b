//! Rotates the master key of encryption at rest.

use std::sync::Arc;
use std::time::Duration;

use node_api::AdminError;
use node_env::{KeyHolder, offload};
use node_storage::{KeyringError, KeyringFile};

use crate::backup_keys::BackupKeys;

/// Loads the master keys again, and wraps the keyrings of the node and of the scheduled backups with the first one. The
/// former key may be lost, because the node has in its memory what that key has opened.
pub(crate) async fn rotate(
    at_rest: Option<(Arc<KeyHolder>, Arc<KeyringFile>)>,
    backups: &BackupKeys,
) -> Result<(), AdminError> {
    let rejected = |why: String| AdminError::Rejected { why };
    let failed = |why: String| AdminError::Failed { why };
    let Some((keys, file)) = at_rest else {
        if backups.repositories.encrypts() {
            return backups.rekey().await.map_err(failed);
        }
        let why = "the node does not encrypt its data; restart it with encryption_key_file or encryption_key_command";
        return Err(rejected(why.to_owned()));
    };
    let read = keys.read(Duration::ZERO).await;
    let given = read.map_err(|error| failed(error.to_string()))?;
    let masters = given.map_err(rejected)?;
    let job = move || file.rotate(&masters);
    match offload(&keys.env.spawn, "rotate the master key", job).await {
        Ok(Ok(())) => {}
        Ok(Err(KeyringError::File(error))) => {
            return Err(failed(format!(
                "{error}; keep both master keys and the node running, and run the command again"
            )));
        }
        Ok(Err(error)) => return Err(rejected(error.to_string())),
        Err(error) => return Err(failed(error.to_string())),
    }
    // This comes second, so that a location which is down does not keep the node on a key that has leaked.
    backups.rekey().await.map_err(|why| {
        failed(format!(
            "the node has the new master key, but the scheduled backups may still need the old one: {why}; keep both keys and the node running, \
             and run the command again, or `messina backup rekey`"
        ))
    })
}
