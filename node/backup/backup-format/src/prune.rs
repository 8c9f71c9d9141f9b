//! Deletes old backups: first their roots, and then for each node what no kept backup uses.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_repository::{Error, Fault};
use node_snapshot::Id;
use serde::{Deserialize, Serialize};

use crate::backup_id::BackupId;
use crate::backups::{Backups, ROOT_BYTES_MAX};
use crate::listing::{Pace, REQUEST_BYTES, Window, report_work};
use crate::names;
use crate::pins::{check_followers, check_no_lost_pin, is_pinned, pinned};

const DELETES_AT_ONCE: usize = 16;

/// The backups that [`expire`] has left. Field names are wire format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// The complete ones, ascending. All that follow the last one stay too, since they may be running.
    ids: Vec<BackupId>,
}

impl Kept {
    /// The complete backups, ascending.
    #[must_use]
    pub fn ids(&self) -> &[BackupId] {
        &self.ids
    }

    fn is_later(&self, id: BackupId) -> bool {
        self.ids.last().is_none_or(|newest| id > *newest)
    }

    fn keeps(&self, id: BackupId) -> bool {
        self.is_later(id) || self.ids.contains(&id)
    }
}

/// What a sweep has deleted. Field names are wire format.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Swept {
    /// The data objects.
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// Deletes the backups for which `is_expired` holds, but not the newest, the newest that has all replicas, the newest that has a table whole, one that may be
/// such but whose root cannot be read, or a pinned one. Their data needs a [`sweep`] of each of [`Backups::hosts`].
/// Several processes may do this at once.
///
/// # Errors
/// The repository's.
pub async fn expire(
    backups: &Backups,
    is_expired: &dyn Fn(BackupId) -> bool,
) -> Result<Kept, Error> {
    let (all, mut ids) = (backups.ids().await?, Vec::new());
    let Some((newest, older)) = all.split_last() else {
        return Ok(Kept { ids });
    };
    check_followers(backups, *newest).await?;
    let written = backups.repository.head(&names::root(*newest)).await?;
    let now = written.map_or(i64::MIN, |root| root.modified);
    let whole = newest_with_all_replicas(backups, &all).await?;
    for id in older {
        if !is_expired(*id) || whole.contains(id) || !remove_root(backups, *id, now).await? {
            ids.push(*id);
        }
    }
    ids.push(*newest);
    let kept = Kept { ids };
    check_no_lost_pin(backups, &|id| kept.keeps(id), now).await?;
    remove_folders(backups, names::CLUSTER, &kept).await?;
    Ok(kept)
}

/// The backups that [`expire`] would delete now if all had expired, ascending. It changes nothing.
///
/// # Errors
/// The repository's.
pub async fn expirable(backups: &Backups) -> Result<Vec<BackupId>, Error> {
    let mut ids = backups.ids().await?;
    let whole = newest_with_all_replicas(backups, &ids).await?;
    let Some(newest) = ids.pop() else {
        return Ok(ids);
    };
    let written = backups.repository.head(&names::root(newest)).await?;
    let held = pinned(backups, written.map_or(i64::MIN, |root| root.modified)).await?;
    ids.retain(|id| !whole.contains(id) && !held.contains(id));
    Ok(ids)
}

/// That backup, and the later ones that may be it because their roots cannot be read. The other later backups lack the writes that
/// only their missing replicas had, but one of them may be the last that has a table whole.
async fn newest_with_all_replicas(
    backups: &Backups,
    ids: &[BackupId],
) -> Result<Vec<BackupId>, Error> {
    // These are the tables that lack tokens in all backups so far.
    let (mut candidates, mut lacking) = (Vec::new(), None::<Vec<Id>>);
    for &id in ids.iter().rev() {
        match backups.root(id).await {
            Ok(root) if root.has_all_replicas() => {
                candidates.push(id);
                break;
            }
            Err(error) if !error.fault.is_of_object() => return Err(error),
            Err(error) if error.fault != Fault::Missing => candidates.push(id),
            Ok(root) => {
                let tables = lacking
                    .get_or_insert_with(|| root.missing.iter().map(|one| one.table).collect());
                if tables.iter().any(|table| root.has_whole(*table)) {
                    candidates.push(id);
                }
                tables.retain(|table| !root.has_whole(*table));
            }
            Err(_) => {}
        }
    }
    Ok(candidates)
}

/// Returns whether the backup is gone.
async fn remove_root(backups: &Backups, id: BackupId, now: i64) -> Result<bool, Error> {
    if is_pinned(backups, id, now).await? {
        return Ok(false);
    }
    let name = names::root(id);
    let root = match backups.get(&name, ROOT_BYTES_MAX).await {
        Ok(root) => Some(root),
        Err(error) if error.fault.is_of_object() => None,
        Err(error) => return Err(error),
    };
    backups.delete(&name).await?;
    if let Some(root) = root
        && is_pinned(backups, id, now).await?
    {
        backups.put(&name, root).await?;
        return Ok(false);
    }
    Ok(true)
}

/// Deletes what a folder has of the backups that are not kept, also of those that never ended.
async fn remove_folders(backups: &Backups, folder: &str, kept: &Kept) -> Result<(), Error> {
    let objects = backups.repository.list(folder, None);
    let remove = |object: node_repository::Object| async move {
        match names::backup_in(folder, &object.name) {
            Some(id) if !kept.keeps(id) => backups.delete(&object.name).await,
            Some(_) | None => Ok(()),
        }
    };
    let removals = objects.map_ok(remove).try_buffer_unordered(DELETES_AT_ONCE);
    removals.try_collect::<()>().await
}

/// Deletes the manifests and the data objects of a node that no kept backup uses. It may run at any time after [`expire`].
///
/// # Errors
/// The repository's. If a manifest of a kept backup cannot be read, nobody knows what it uses, and no further object is deleted.
pub async fn sweep(
    backups: &Backups,
    host: Id,
    kept: &Kept,
    pace: Pace<'_>,
) -> Result<Swept, Error> {
    remove_folders(backups, &names::manifests(host), kept).await?;
    let (mut swept, mut after) = (Swept::default(), None);
    loop {
        let mut window = Window::list(backups, host, after).await?;
        (window.objects).retain(|object| !kept.is_later(BackupId::of_object(object.id)));
        if window.objects.is_empty() {
            break;
        }
        for id in &kept.ids {
            let marked = mark(backups, host, *id, &mut window, pace).await;
            marked.map_err(|error| explain(error, *id))?;
        }
        let unused = window.objects.iter().filter(|object| !object.is_used);
        let mut deletes = stream::iter(unused)
            .map(|object| async move {
                let deleted = backups.delete(&names::data(host, object.id)).await;
                deleted.map(|()| object.bytes)
            })
            .buffer_unordered(DELETES_AT_ONCE);
        while let Some(bytes) = deletes.try_next().await? {
            (swept.objects, swept.bytes) = (swept.objects + 1, swept.bytes + bytes);
            report_work(pace, REQUEST_BYTES).await;
        }
        after = window.last;
        if after.is_none() {
            break;
        }
    }
    let mut records = backups.repository.list(&names::damage_folder(host), None);
    while let Some(record) = records.try_next().await? {
        if let Some(object) = names::last_id(&record.name) {
            let name = names::data(host, object);
            if backups.repository.head(&name).await?.is_none() {
                backups.delete(&record.name).await?;
            }
        }
    }
    Ok(swept)
}

fn explain(error: Error, id: BackupId) -> Error {
    if !matches!(error.fault, Fault::Missing | Fault::Damaged) {
        return error;
    }
    let message = format!(
        "{error}; no data is pruned while backup {id} is kept, so wait until it expires, or delete {}",
        names::root(id)
    );
    Error::new(error.fault, message)
}

async fn mark(
    backups: &Backups,
    host: Id,
    id: BackupId,
    window: &mut Window,
    pace: Pace<'_>,
) -> Result<(), Error> {
    let root = backups.root(id).await?;
    let Some(node) = root.node(host) else {
        return Ok(());
    };
    for name in backups.node(id, node).await?.parts {
        let part = backups.part(host, &name).await?;
        for extent in part.extents() {
            if let Some(object) = window.find(extent.object) {
                object.is_used = true;
            }
        }
        report_work(pace, name.bytes as u64).await;
    }
    Ok(())
}
