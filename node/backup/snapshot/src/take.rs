//! Takes a snapshot on request: a checkpoint, or an export if the engine has none.

use std::sync::Arc;

use cql_types::TableId;
use node_cluster::ClusterState;
use node_env::Published;

use crate::catalog::{Catalog, SavedTable};
use crate::disk_space::check_disk;
use crate::error::StepError;
use crate::manifest::{Content, Manifest};
use crate::reader::read_engine;
use crate::store::{SYNC_SNAPSHOT, Snapshots};

/// Writes the data and the manifest, or leaves nothing. It calls `on_fixed` once no later flush can change the rows. Blocks.
///
/// A table that changes meanwhile fails it, unless it `omits_changed` tables and has others.
pub(crate) fn write_snapshot(
    snapshots: &Snapshots,
    states: &Published<ClusterState>,
    mut manifest: Manifest,
    omits_changed: bool,
    on_fixed: impl FnOnce(&Catalog),
) -> Result<Arc<Manifest>, StepError> {
    if let Err(error) = write_data(snapshots, states, &mut manifest, omits_changed, on_fixed)
        .and_then(|()| Ok(snapshots.save(&manifest)?))
    {
        snapshots.remove(&manifest.tag)?;
        return Err(error);
    }
    tracing::info!(
        tag = manifest.tag,
        tables = manifest.catalog.tables.len(),
        "took a snapshot"
    );
    let manifest = Arc::new(manifest);
    snapshots.register(&manifest);
    Ok(manifest)
}

fn write_data(
    snapshots: &Snapshots,
    states: &Published<ClusterState>,
    manifest: &mut Manifest,
    omits_changed: bool,
    on_fixed: impl FnOnce(&Catalog),
) -> Result<(), StepError> {
    let (storage, files, directory) = (
        &snapshots.storage,
        &snapshots.env.files,
        snapshots.path(&manifest.tag, "data"),
    );
    // A checkpoint takes a directory entry for each data file, and some small files.
    storage
        .disk()
        .make_room(storage.engine().cached_stats().files * 64);
    files.create_dir_all(&directory, SYNC_SNAPSHOT)?;
    manifest.is_encrypted = snapshots.env.keyring.is_some();
    if manifest.content == Content::Checkpoint {
        // This comes first, because a compaction may replace the last plain file while the checkpoint keeps it.
        let has_plain_files = storage.engine().unencrypted().files > 0;
        match storage.engine().checkpoint(&directory) {
            Ok(()) => manifest.is_encrypted &= !has_plain_files,
            // A wrapper may forward the declaration without the method, which release 0.5 never called.
            Err(backend::Error::Unsupported { .. }) => manifest.content = Content::Export,
            Err(error) => return Err(error.into()),
        }
    }
    if manifest.content == Content::Checkpoint {
        on_fixed(&manifest.catalog);
        for table in &mut manifest.catalog.tables {
            table.disk_bytes = table
                .spaces()
                .into_iter()
                .filter_map(|space| storage.disk_bytes(space))
                .sum();
        }
        return check_unchanged(snapshots, &states.load(), manifest, omits_changed);
    }
    let rows = storage.engine().snapshot();
    on_fixed(&manifest.catalog);
    check_unchanged(snapshots, &states.load(), manifest, omits_changed)?;
    for table in &mut manifest.catalog.tables {
        for range in &mut table.ranges {
            let (mut chunks, mut next) = (Vec::new(), Some(None));
            while let Some(cursor) = next {
                let (chunk, after) = read_engine(storage, &rows, table.id, range, cursor)?;
                next = after.map(Some);
                let Some(chunk) = chunk else { continue };
                check_disk(snapshots, chunk.info.bytes.into()).map_err(StepError::Permanent)?;
                snapshots
                    .write_file(&directory.join(chunk.info.id.to_string()), chunk.as_bytes())?;
                table.disk_bytes += u64::from(chunk.info.bytes);
                chunks.push(chunk.info);
            }
            range.chunks = Some(chunks);
        }
    }
    Ok(files.sync_dir(&directory, SYNC_SNAPSHOT)?)
}

/// The rows must have no column that the manifest lacks, and no range may have been discarded.
fn check_unchanged(
    snapshots: &Snapshots,
    state: &ClusterState,
    manifest: &mut Manifest,
    omits_changed: bool,
) -> Result<(), StepError> {
    let dead = snapshots.storage.dead_ranges();
    let has_changed = |table: &SavedTable| {
        let now = state.schema.table_by_id(TableId(table.id.uuid()));
        let mut ranges = table.ranges.iter().map(|range| range.stored());
        now.is_none_or(|now| now.version != table.version.uuid())
            || ranges.any(|range| {
                dead.iter().any(|dead| {
                    dead.space == range.space
                        && dead.first <= range.last
                        && range.first <= dead.last
                })
            })
    };
    let tables = &mut manifest.catalog.tables;
    let changed = tables.iter().find(|&table| has_changed(table));
    let Some(name) = changed.map(SavedTable::full_name) else {
        return Ok(());
    };
    tables.retain(|table| !has_changed(table));
    if omits_changed && !tables.is_empty() {
        return Ok(());
    }
    Err(StepError::Transient(format!(
        "the schema or the tablets of {name} changed during the snapshot; try again"
    )))
}
