//! Wires up the archive of writes.

use std::sync::Arc;

use node_archive::{Archive, ArchiveContext, Archiver};
use node_backup_jobs::read_marker;
use node_config::Config;
use node_env::{Env, Published, TaskGroup};
use node_repository::Repositories;
use node_snapshot::encode_archived_schema;
use node_storage::Storage;
use node_strong::StrongHandle;

use super::group0::StartedGroup0;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// It comes before the replay, which deletes the logs whose end the last run had not archived.
pub(super) async fn start(
    env: &Env,
    (storage, group0, strong): (&Storage, &StartedGroup0, &StrongHandle),
    (repositories, config): (&Repositories, &Published<Config>),
    tasks: &TaskGroup,
) -> Result<Archive, BootError> {
    let config = config.clone();
    let (strong, states) = (strong.clone(), Arc::clone(&group0.published));
    // A cluster without strongly consistent tables need not wait for the start of their groups.
    let unresolved_since = Box::new(move || {
        let any = states.load().tablets.strongly_consistent().next();
        any.map_or(i64::MAX, |_| strong.transactions().unresolved_since())
    });
    let context = ArchiveContext {
        env: env.clone(),
        storage: storage.clone(),
        published: Arc::clone(&group0.published),
        group0: group0.handle.clone(),
        is_joining: group0.is_joining,
        repositories: repositories.clone(),
        spool_limit: Box::new(move || config.load().options.backup_archive_spool_size.0),
        describe_schema: encode_archived_schema,
        read_marker,
        unresolved_since,
    };
    let (archive, archiver) = Archiver::open(context).await;
    spawn_until_stopped(tasks, "archive of writes", archiver.run())?;
    Ok(archive)
}
