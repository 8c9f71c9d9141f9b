//! The disk space of snapshots.

use std::path::Path;
use std::time::Duration;

use cql_types::{Space, Token};
use node_storage::Storage;
use serde::{Deserialize, Serialize};

use crate::deleted_replicas::{estimate_bytes, is_of_deleted_replicas};
use crate::manifest::Content;
use crate::store::Snapshots;

/// Measuring looks at every file of every snapshot, and health checks ask often.
const MEASURE_EVERY: Duration = Duration::from_secs(10);

/// About the bytes that clearing all snapshots would free; `None` while another caller measures them. Blocks.
#[must_use]
pub fn held_bytes(snapshots: &Snapshots) -> Option<u64> {
    let mut held = snapshots.held.try_lock()?;
    let (now, count) = (snapshots.env.clock.monotonic(), snapshots.count());
    if !held.is_some_and(|(at, counted, _)| counted == count && now < at + MEASURE_EVERY) {
        let bytes = usage(snapshots).iter().map(|table| table.live).sum();
        *held = Some((snapshots.env.clock.monotonic(), count, bytes));
    }
    held.map(|(.., bytes)| bytes)
}

/// So many bytes are read of a table that is too small for the engine to measure.
const SAMPLE_BYTES: u64 = 64 << 10;

/// A table in a snapshot. Field names are wire format.
#[derive(Debug, Serialize, Deserialize)]
pub struct TableUsage {
    /// The snapshot.
    pub tag: String,
    /// The keyspace.
    pub keyspace: String,
    /// The table.
    pub table: String,
    /// Estimated bytes on disk.
    pub total: u64,
    /// Its share of the bytes that the snapshot keeps from being freed.
    pub live: u64,
    /// In milliseconds since the epoch.
    pub created_at: i64,
    /// The same, if it has a time to live that has begun.
    pub expires_at: Option<i64>,
    /// Where its files are; an automatic snapshot has none of its own.
    pub directory: Option<String>,
}

/// About the bytes of a space. Engines count whole blocks, so rows that share one with other tables are measured by reading them.
fn space_bytes(storage: &Storage, space: Space) -> u64 {
    let measured = storage.disk_bytes(space).filter(|bytes| *bytes > 0);
    measured.unwrap_or_else(|| {
        let sample = storage.sample(space, SAMPLE_BYTES).unwrap_or_default();
        let rows = sample.estimate(Token::MIN, Token::MAX);
        rows.partitions.saturating_mul(rows.partition_bytes)
    })
}

/// All tables of all snapshots. A file that several snapshots share counts for the first. Blocks.
#[must_use]
pub fn usage(snapshots: &Snapshots) -> Vec<TableUsage> {
    let (storage, mut counted, mut all) = (&snapshots.storage, None, Vec::new());
    let files = |directory: &Path| snapshots.env.files.bytes_by_inode(directory);
    for manifest in snapshots.all() {
        let own_bytes = (manifest.content != Content::Kept).then(|| {
            let counted =
                counted.get_or_insert_with(|| files(&storage.data_directory().join("engine")));
            let own = files(&snapshots.path(&manifest.tag, "data")).into_iter();
            own.filter(|(inode, bytes)| counted.insert(*inode, *bytes).is_none())
                .map(|(_, bytes)| u128::from(bytes))
                .sum::<u128>()
        });
        let directory = own_bytes.map(|_| {
            let path = snapshots.path(&manifest.tag, "data");
            let absolute = std::path::absolute(&path).unwrap_or(path);
            absolute.display().to_string()
        });
        let tables = &manifest.catalog.tables;
        let weights: u128 = tables
            .iter()
            .map(|table| u128::from(table.disk_bytes) + 1)
            .sum();
        for table in tables {
            let live = match own_bytes {
                Some(bytes) => u64::try_from(bytes * (u128::from(table.disk_bytes) + 1) / weights)
                    .unwrap_or(u64::MAX),
                None if is_of_deleted_replicas(&manifest.tag) => estimate_bytes(storage, table),
                None => table
                    .spaces()
                    .into_iter()
                    .map(|space| space_bytes(storage, space))
                    .fold(0, u64::saturating_add),
            };
            all.push(TableUsage {
                tag: manifest.tag.clone(),
                keyspace: table.keyspace.clone(),
                table: table.name.clone(),
                total: table.disk_bytes.max(live),
                live,
                created_at: manifest.created_at / 1_000,
                expires_at: snapshots.expires_at(&manifest).map(|at| at / 1_000),
                directory: directory.clone(),
            });
        }
    }
    all
}
