//! Lists the backups of a location for a command that does not read it itself.

use futures_util::{StreamExt as _, stream};
use node_backup_format::Backups;
use node_backup_format::restore::Listed;
use node_repository::{Error, Fault};

use crate::restore_error::is_bad_object;

/// A schedule keeps no more by count.
const LISTED_MAX: usize = 10_000;
const READS_AT_ONCE: usize = 16;

/// The newest backups, the oldest first.
pub(crate) async fn list_backups(backups: &Backups) -> Result<Vec<Listed>, Error> {
    let ids = backups.ids().await?;
    let older = ids.len().saturating_sub(LISTED_MAX);
    let reads = stream::iter(ids.into_iter().skip(older));
    let reads = reads.map(move |id| async move { (id, backups.root(id).await) });
    let (mut roots, mut all) = (reads.buffered(READS_AT_ONCE), Vec::new());
    while let Some((id, root)) = roots.next().await {
        all.push(match root {
            Ok(root) => Listed {
                id,
                ended_at: root.ended_at,
                is_base: root.timeline.is_some(),
                keyspaces: root.keyspaces.clone(),
                bytes: root.bytes(),
                warnings: root.warnings.clone(),
            },
            // It was pruned since the listing.
            Err(error) if error.fault == Fault::Missing => continue,
            Err(error) if is_bad_object(&error) => Listed {
                id,
                ended_at: i64::MAX,
                is_base: false,
                keyspaces: Vec::new(),
                bytes: 0,
                warnings: vec![error.message],
            },
            Err(error) => return Err(error),
        });
    }
    Ok(all)
}
