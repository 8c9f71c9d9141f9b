//! `messina backup list`, `verify`, `prune` and `rekey`, which need no cluster.

use std::time::Duration;

use encryption::MasterKeys;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_backup_format::{BackupId, Backups};
use node_env::{ColdSort as _, Deadline};
use node_nodetool::remote::{ProgressBar, size};
use node_repository::Fault;

use crate::repository::{Backup, Repository, backup_path, chunk_path, contents, omissions};
use crate::verify::{bad_chunks, report};
use crate::{restorable, scheduled};

const DELETES_AT_ONCE: usize = 16;
/// A read that fails after so long was retried, and the next would take as long.
const UNREADABLE_TIMEOUT: Duration = Duration::from_secs(10);

fn summary(backup: &Backup) -> String {
    let keyspaces = Vec::from_iter(backup.catalog.keyspaces.keys().map(String::as_str)).join(", ");
    let skipped = omissions(backup);
    format!(
        "{}, from cluster `{}` ({keyspaces}){skipped}",
        contents(&backup.catalog),
        backup.cluster
    )
}

/// The backups of both formats by their IDs, oldest first. Those of the nodes have a [`BackupId`].
async fn all_ids(
    repository: &Repository,
    of_nodes: &Backups,
) -> Result<Vec<(String, Option<BackupId>)>, String> {
    let mut ids = Vec::from_iter(repository.ids().await?.into_iter().map(|id| (id, None)));
    let others = of_nodes.ids().await?.into_iter();
    ids.extend(others.map(|id| (id.to_string(), Some(id))));
    ids.cold_sort();
    Ok(ids)
}

/// Fails if it cannot read a manifest, but first gives the list to `print`: a script may need the other backups just then.
pub(crate) async fn list(repository: &Repository, print: fn(&str)) -> Result<String, String> {
    let (mut lines, mut problems) = (Vec::new(), Vec::new());
    let (of_nodes, mut bases) = (Backups::new(repository.objects.clone()), Vec::new());
    for (id, scheduled_id) in all_ids(repository, &of_nodes).await? {
        let deadline = Deadline::after(UNREADABLE_TIMEOUT);
        let read = match scheduled_id {
            None => repository.backup(Some(&id)).await.map(|one| summary(&one)),
            Some(id) => of_nodes.root(id).await.map(|root| {
                bases.extend(scheduled::base(&root).map(|base| (id, base)));
                scheduled::summary(&root)
            }),
        };
        match read {
            Ok(text) => lines.push(format!("{id}  {text}")),
            // The nodes have pruned it since the listing.
            Err(error) if scheduled_id.is_some() && error.fault == Fault::Missing => {}
            Err(error) => {
                lines.push(format!("{id}  {error}"));
                let stops = matches!(error.fault, Fault::Refused | Fault::Unreachable)
                    && deadline.has_passed();
                problems.push(error.message);
                if stops {
                    problems
                        .push("The list has stopped at this file, which may be intact.".to_owned());
                    break;
                }
            }
        }
    }
    match repository.pending().await {
        Ok(pending) => lines.extend(pending.map(|backup| format!("{}  incomplete", backup.id))),
        Err(error) => {
            lines.push(error.to_string());
            problems.push(error.message);
        }
    }
    match restorable::lines(&repository.objects, &bases).await {
        Ok(span) => lines.extend(span),
        Err(error) => problems.push(error.message),
    }
    if !problems.is_empty() {
        print(&lines.join("\n"));
        Err(format!(
            "some manifests cannot be read:\n{}",
            problems.join("\n")
        ))
    } else if lines.is_empty() {
        Ok(format!("{} has no backups.", repository.name))
    } else {
        Ok(lines.join("\n"))
    }
}

pub(crate) async fn verify(
    repository: &Repository,
    id: Option<&str>,
    progress: &ProgressBar,
) -> Result<String, String> {
    let of_nodes = Backups::new(repository.objects.clone());
    let mut ids = all_ids(repository, &of_nodes).await?;
    ids.retain(|(own, _)| id.is_none_or(|id| id == own.as_str()));
    if let Some((_, Some(id))) = ids.last() {
        return scheduled::verify(&of_nodes, *id, progress).await;
    }
    let backup = repository.backup(id).await?;
    let bad = bad_chunks(repository, &backup.catalog, true, progress).await?;
    if !bad.is_empty() {
        return Err(report(&bad));
    }
    Ok(format!(
        "Backup {} is intact: {}.",
        backup.id,
        summary(&backup)
    ))
}

/// Opening the location for writes has already let the first of the keys open it.
pub(crate) async fn rekey(
    repository: &Repository,
    keys: &MasterKeys,
    retired: Option<&str>,
) -> Result<String, String> {
    let first = keys.current_id().to_string();
    let reinstated = if repository.objects.has_retired(first).await? {
        "\nThe first key was retired, and is no longer. If you did not mean that, put another key first, and retire it again."
    } else {
        ""
    };
    let ids = repository.objects.rekey(keys, retired).await?;
    let remedy = if ids.len() > 1 {
        "\nEach of them opens later backups too. Once no node or command needs an older key, repeat this command with --retire ID."
    } else {
        ""
    };
    Ok(format!(
        "The first key, {}, opens all backups in {}. Master keys that open them: {}.{reinstated}{remedy}",
        keys.current_id(),
        repository.name,
        ids.join(", ")
    ))
}

/// Keeps `keep` backups of each format, so that those of a frequent schedule do not push out those of a command. `ids` are
/// the scheduled backups of which the operator was told.
pub(crate) async fn prune(
    repository: &Repository,
    ids: &[BackupId],
    keep: usize,
    despite_incomplete: bool,
    progress: &ProgressBar,
) -> Result<String, String> {
    let of_nodes = Backups::new(repository.objects.clone());
    let mut lines = Vec::new();
    if ids.is_empty() || !repository.ids().await?.is_empty() {
        lines.push(prune_chunks(repository, keep, despite_incomplete).await?);
    }
    if !ids.is_empty() {
        lines.push(scheduled::prune(&of_nodes, ids, keep, progress).await?);
    }
    Ok(lines.join("\n"))
}

/// Returns the backup that a command has not finished, if a prune may go on beside it.
pub(crate) async fn check_pending(
    repository: &Repository,
    despite_incomplete: bool,
) -> Result<Option<Backup>, String> {
    match repository.pending().await? {
        Some(pending) if !despite_incomplete => Err(format!(
            "backup {} is running or was interrupted; prune after the next complete one, or with --despite-incomplete if that needs the space",
            pending.id
        )),
        pending => Ok(pending),
    }
}

/// Prunes the backups that commands have taken.
async fn prune_chunks(
    repository: &Repository,
    keep: usize,
    despite_incomplete: bool,
) -> Result<String, String> {
    // In this order, the files of a backup that begins or ends meanwhile are not among them.
    let mut unused = repository.stored_chunks().await?;
    if let Some(pending) = check_pending(repository, despite_incomplete).await? {
        // Resuming it writes again what it has not listed yet.
        for chunk in pending.catalog.chunks() {
            unused.remove(&repository.stored_id(chunk.id));
        }
    }
    // A listing removes the temporary files of crashed writes, and nothing else lists this folder.
    let mut pending_files = repository.objects.list("pending", None);
    while pending_files.try_next().await?.is_some() {}
    let ids = repository.ids().await?;
    if ids.is_empty() {
        return Err(format!("{} has no complete backup", repository.name));
    }
    let (old, kept) = ids.split_at(ids.len().saturating_sub(keep));
    for id in kept {
        for chunk in repository.backup(Some(id)).await?.catalog.chunks() {
            unused.remove(&repository.stored_id(chunk.id));
        }
    }
    for id in old {
        repository.delete(&backup_path(id)).await?;
    }
    let deletes =
        stream::iter(unused.keys()).map(async |id| repository.delete(&chunk_path(*id)).await);
    deletes
        .buffer_unordered(DELETES_AT_ONCE)
        .try_collect::<()>()
        .await?;
    Ok(format!(
        "Deleted {} of {} backups, and {} of data.",
        old.len(),
        ids.len(),
        size(unused.values().map(|file| file.bytes).sum())
    ))
}
