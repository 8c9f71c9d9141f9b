//! Pins keep a backup from being pruned while a restore reads it, or a new backup builds on it.
//!
//! A reader writes its pin and then reads the root. A prune deletes the root and then looks for pins. So at least one of them sees
//! what the other has done.

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use node_repository::{Error, Fault};
use node_snapshot::Id;

use crate::backup_id::BackupId;
use crate::backups::Backups;
use crate::manifest::Root;
use crate::names;

/// A pin ends once a backup was completed so long after the pin was last written. Both times are those of the store.
pub const PIN_SECONDS: i64 = 7 * 24 * 3_600;

fn name(id: BackupId, owner: Id) -> String {
    format!("{}/{id}/{owner}", names::PINS)
}

/// Pins a backup, or renews the pin of this owner, and returns its root. The archived writes since its snapshots stay too.
///
/// # Errors
/// The location is not writable, or the backup was pruned.
pub async fn pin(backups: &Backups, id: BackupId, owner: Id) -> Result<Root, Error> {
    let content = Bytes::from_static(b"\n");
    backups.put(&name(id, owner), content).await?;
    match backups.root(id).await {
        // The pin of a backup that is gone would stop prunes.
        Err(error) if error.fault == Fault::Missing => {
            unpin(backups, id, owner).await?;
            Err(error)
        }
        read => read,
    }
}

/// Removes a pin, which need not exist.
///
/// # Errors
/// The repository's.
pub async fn unpin(backups: &Backups, id: BackupId, owner: Id) -> Result<(), Error> {
    backups.delete(&name(id, owner)).await
}

/// Removes all pins of an owner.
///
/// # Errors
/// The repository's.
pub async fn unpin_all(backups: &Backups, owner: Id) -> Result<(), Error> {
    let mut pins = backups.repository.list(names::PINS, None);
    while let Some(pin) = pins.try_next().await? {
        if names::last_id(&pin.name) == Some(owner) {
            backups.delete(&pin.name).await?;
        }
    }
    Ok(())
}

/// The backups that have a pin which has not ended at `now`.
pub(crate) async fn pinned(backups: &Backups, now: i64) -> Result<Vec<BackupId>, Error> {
    let (mut pins, mut ids) = (backups.repository.list(names::PINS, None), Vec::new());
    while let Some(pin) = pins.try_next().await? {
        if pin.modified.saturating_add(PIN_SECONDS) > now {
            ids.extend(names::backup_in(names::PINS, &pin.name));
            ids.dedup();
        }
    }
    Ok(ids)
}

/// Whether a backup has a pin that has not ended at `now`. It deletes the others.
pub(crate) async fn is_pinned(backups: &Backups, id: BackupId, now: i64) -> Result<bool, Error> {
    let folder = format!("{}/{id}", names::PINS);
    let mut pins = backups.repository.list(&folder, None);
    while let Some(pin) = pins.try_next().await? {
        if pin.modified.saturating_add(PIN_SECONDS) > now {
            return Ok(true);
        }
        backups.delete(&pin.name).await?;
    }
    Ok(false)
}

/// Fails if a backup that is not kept has a pin. Another prune has then deleted its root for a moment, and writes it back.
pub(crate) async fn check_no_lost_pin(
    backups: &Backups,
    keeps: &dyn Fn(BackupId) -> bool,
    now: i64,
) -> Result<(), Error> {
    let mut pins = backups.repository.list(names::PINS, None);
    while let Some(pin) = pins.try_next().await? {
        if names::backup_in(names::PINS, &pin.name).is_some_and(|id| !keeps(id))
            && pin.modified.saturating_add(PIN_SECONDS) > now
        {
            let why = "it pins a backup that was just deleted; prune again, or delete this file if no restore runs";
            return Err(backups.repository.error(Fault::Refused, &pin.name, why));
        }
    }
    Ok(())
}

/// Records that the backup `id` builds on `newest` and on all that was written after it. Returns whether that is still the newest
/// complete backup; otherwise nothing may build on it.
///
/// A former leader may complete a failed backup at any time, and a prune would then delete what only the new one uses.
///
/// # Errors
/// The repository's.
pub async fn follow(
    backups: &Backups,
    id: BackupId,
    newest: Option<BackupId>,
) -> Result<bool, Error> {
    let content = Bytes::from_static(b"\n");
    backups.put(&names::follows(id, newest), content).await?;
    Ok(backups.ids().await?.last().copied() == newest)
}

/// Fails if a backup after `newest`, which may be running, began before `newest` was complete.
pub(crate) async fn check_followers(backups: &Backups, newest: BackupId) -> Result<(), Error> {
    let after = names::after_all(&format!("{}/{newest}", names::CLUSTER));
    let mut objects = backups.repository.list(names::CLUSTER, Some(&after));
    while let Some(object) = objects.try_next().await? {
        if let Some((id, followed)) = names::parse_follows(&object.name)
            && id > newest
            && followed < Some(newest)
        {
            let why = format!(
                "backup {id} began before backup {newest} was complete; prune after the next backup, or delete this file if none runs"
            );
            return Err(backups.repository.error(Fault::Refused, &object.name, why));
        }
    }
    Ok(())
}
