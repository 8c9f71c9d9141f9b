//! Lists, verifies and prunes the backups that nodes have taken, which have format 2.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use node_archive::Base;
use node_backup_format::{BackupId, Backups, Kept, Root, Verified, expire, sweep};
use node_nodetool::remote::{ProgressBar, size};
use node_repository::{Error, Fault};

/// How often a prune begins if the nodes delete one of its kept backups meanwhile.
const PRUNE_TRIES: u32 = 3;

/// A backup that a restore to a time can begin with, if writes were archived.
pub(crate) fn base(root: &Root) -> Option<Base> {
    Some(Base {
        timeline: root.timeline?,
        begin: root.began_at,
        end: root.ended_at,
        group0_time: root.group0_time,
        is_whole: root.is_whole(),
        lacks_cut: root.lacks_cut,
    })
}

pub(crate) fn summary(root: &Root) -> String {
    let tables = match root.tables {
        1 => "1 table".to_owned(),
        count => format!("{count} tables"),
    };
    let warnings = String::from_iter(root.warnings.iter().map(|warning| format!(", {warning}")));
    format!(
        "{tables}, {}, from cluster `{}` ({}), scheduled{}",
        size(root.bytes()),
        root.cluster,
        root.keyspaces.join(", "),
        warnings.replace('\n', " ")
    )
}

pub(crate) async fn verify(
    backups: &Backups,
    id: BackupId,
    progress: &ProgressBar,
) -> Result<String, String> {
    let root = backups.root(id).await?;
    backups.schema(id).await?;
    let mebibytes = |bytes: u64| usize::try_from(bytes >> 20).unwrap_or(usize::MAX);
    progress.begin("MiB", mebibytes(root.bytes()));
    let read = Cell::new(0_u64);
    let pace = |bytes: u64| {
        let before = read.replace(read.get().saturating_add(bytes));
        progress.advance(
            mebibytes(read.get()) - mebibytes(before),
            usize::try_from(bytes).unwrap_or(0),
        );
        Duration::ZERO
    };
    let mut all = Verified::default();
    for node in &root.nodes {
        all.absorb(node_backup_format::verify(backups, id, node, false, &pace).await?);
    }
    if all.bad_objects == 0 {
        return Ok(format!("Backup {id} is intact: {}.", summary(&root)));
    }
    if !backups.ids().await?.contains(&id) {
        return Err(format!("backup {id} was pruned while it was verified"));
    }
    Err(format!(
        "backup {id} has {} bad files:\n{}\nThe next backup uploads the content of missing files again, and of damaged ones once you have deleted them or a scheduled verification has found them.",
        all.bad_objects,
        all.examples.join("\n")
    ))
}

/// Deletes the archived writes from before the oldest kept backup, and returns their bytes.
async fn prune_archive(backups: &Backups, kept: &Kept) -> Result<u64, Error> {
    let mut before = None::<i64>;
    for &id in kept.ids() {
        let began_at = match backups.root(id).await {
            Ok(root) => root.began_at,
            Err(error) if matches!(error.fault, Fault::Damaged | Fault::Archived) => {
                id.millis().saturating_mul(1_000)
            }
            Err(error) => return Err(error),
        };
        before = Some(before.map_or(began_at, |before| before.min(began_at)));
    }
    let Some(before) = before else {
        return Ok(0);
    };
    // Only the cluster knows which timeline is the current one, so each keeps the few objects that it needs to go on.
    let timelines: BTreeSet<_> = node_archive::timelines(&backups.repository).await?;
    let pruned = node_archive::prune(&backups.repository, before, &timelines).await?;
    Ok(pruned.bytes)
}

/// Adds to the deleted bytes of data and of archived writes.
async fn delete_unused(
    backups: &Backups,
    kept: &Kept,
    progress: &ProgressBar,
    (data, archived): &mut (u64, u64),
) -> Result<(), Error> {
    *archived += prune_archive(backups, kept).await?;
    let hosts = backups.hosts().await?;
    progress.begin("nodes", hosts.len());
    for host in hosts {
        *data += sweep(backups, host, kept, &|_| Duration::ZERO).await?.bytes;
        progress.advance(1, 0);
    }
    Ok(())
}

/// Keeps the last `keep` of `ids`. It needs no lock, so the nodes may back up, archive and prune meanwhile.
pub(crate) async fn prune(
    backups: &Backups,
    ids: &[BackupId],
    keep: usize,
    progress: &ProgressBar,
) -> Result<String, String> {
    let (old, _) = ids.split_at(ids.len().saturating_sub(keep));
    let (mut bytes, mut tries) = ((0, 0), 1);
    let kept = loop {
        let kept = expire(backups, &|id| old.contains(&id)).await?;
        match delete_unused(backups, &kept, progress, &mut bytes).await {
            Ok(()) => break kept,
            Err(error) if error.fault == Fault::Missing && tries < PRUNE_TRIES => tries += 1,
            Err(error) => return Err(error.message),
        }
    };
    let spared = Vec::from_iter(
        old.iter()
            .filter(|id| kept.ids().contains(id))
            .map(ToString::to_string),
    );
    let mut text = format!(
        "Deleted {} of {} scheduled backups, {} of data, and {} of archived writes.",
        old.len() - spared.len(),
        ids.len(),
        size(bytes.0),
        size(bytes.1)
    );
    if !spared.is_empty() {
        text += &format!(
            "\nKept {} too: a restore or backup uses it, or no later backup has all replicas.",
            spared.join(", ")
        );
    }
    Ok(text)
}
