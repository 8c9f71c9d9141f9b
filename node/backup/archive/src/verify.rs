//! Reads the objects of the archive, and compares them with their checksums.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use node_cluster::HexId;
use node_repository::{Error, Fault, Object, Repository};

use crate::format::Blocks;
use crate::index::hosts;
use crate::names::{self, FOLDER, Item, Kind, SKEW_MICROS};

const OBJECTS_AT_ONCE: usize = 4;

/// The nodes that have a chain in any of these timelines.
///
/// # Errors
/// The location fails.
pub async fn archiving_hosts(
    repository: &Repository,
    timelines: &BTreeSet<HexId>,
) -> Result<BTreeSet<HexId>, Error> {
    let mut all = BTreeSet::new();
    for timeline in timelines {
        all.extend(hosts(repository, *timeline).await?);
    }
    Ok(all)
}

/// Reads the writes of a node in a timeline. `on_read` gets the length or the error of each object, and returns a pause.
/// With an error it also gets a time: no backup that begins then or later needs that object.
///
/// # Errors
/// The location fails. A bad object is no error.
pub async fn verify_writes(
    repository: &Repository,
    timeline: HexId,
    host: HexId,
    on_read: &dyn Fn(Result<u64, (Error, i64)>) -> Duration,
) -> Result<(), Error> {
    let read = |object: Object| async move {
        let Some((_, Item::Entry(_, entry))) = names::parse(&object.name) else {
            return Ok(());
        };
        if entry.kind != Kind::Writes {
            return Ok(());
        }
        let needless_from = entry.newest.saturating_add(SKEW_MICROS + 1);
        let pause = match Blocks::get(repository, &object.name, object.bytes).await {
            Ok(_) => on_read(Ok(object.bytes)),
            // A command has pruned it. Any other missing object shows as a gap.
            Err(error) if error.fault == Fault::Missing => return Ok(()),
            Err(error) if error.fault.is_of_object() => on_read(Err((error, needless_from))),
            Err(error) => return Err(error),
        };
        tokio::time::sleep(pause).await;
        Ok(())
    };
    let objects = repository.list(&format!("{FOLDER}/{timeline}/nodes/{host}"), None);
    objects.try_for_each_concurrent(OBJECTS_AT_ONCE, read).await
}
