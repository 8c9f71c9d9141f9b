//! Reads all that nodes have saved in backups.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_repository::{Error, Fault};
use node_snapshot::Id;
use serde::{Deserialize, Serialize};

use crate::backup_id::BackupId;
use crate::backups::Backups;
use crate::extents::ExtentReader;
use crate::listing::{Pace, report_work};
use crate::manifest::{PartRef, SavedNode};
use crate::names;

const PARTS_AT_ONCE: usize = 4;
const EXAMPLES_MAX: usize = 8;

/// What a verification has found. Field names are wire format.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Verified {
    /// The bytes of data that are intact.
    pub bytes: u64,
    /// About how many objects are missing, damaged or archived.
    pub bad_objects: u64,
    /// The errors of the first of them.
    pub examples: Vec<String>,
    /// How many of them have archived writes of a known time. Release 0.5 reports no times.
    #[serde(default)]
    pub dated_objects: u64,
    /// No backup that begins at this time or later needs any of those, in microseconds.
    #[serde(default)]
    pub needless_from: i64,
}

impl Verified {
    /// Adds the findings about other objects.
    pub fn absorb(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.bad_objects += other.bad_objects;
        self.dated_objects += other.dated_objects;
        self.needless_from = self.needless_from.max(other.needless_from);
        self.examples.extend(other.examples);
        self.examples.truncate(EXAMPLES_MAX);
    }

    /// The finding that one object is bad.
    #[must_use]
    pub fn of_bad_object(error: Error) -> Self {
        Self {
            bad_objects: 1,
            examples: vec![error.message],
            ..Self::default()
        }
    }

    /// The same of an object of the archive, which no backup needs that begins at `needless_from` or later.
    #[must_use]
    pub fn of_bad_writes(error: Error, needless_from: i64) -> Self {
        Self {
            dated_objects: 1,
            needless_from,
            ..Self::of_bad_object(error)
        }
    }

    fn of_error(error: Error) -> Result<Self, Error> {
        if !error.fault.is_of_object() {
            return Err(error);
        }
        Ok(Self::of_bad_object(error))
    }
}

/// Reads the manifest and the data of a node in the backup `id`, and compares them with their checksums.
///
/// If it `records_damage`, the location must be writable, and the next backup uploads the content of each bad object again.
///
/// # Errors
/// The location fails. A bad object is no error.
pub async fn verify(
    backups: &Backups,
    id: BackupId,
    node: &SavedNode,
    records_damage: bool,
    pace: Pace<'_>,
) -> Result<Verified, Error> {
    verify_after(backups, id, node, None, records_damage, pace).await
}

/// Reads what these nodes have saved in the backups before `end`, and records damage. What backups share is read once, as a part
/// of the oldest of them. [`verify_earlier_documents`] reports the roots that are skipped here.
///
/// # Errors
/// As [`verify`].
pub async fn verify_earlier(
    backups: &Backups,
    end: BackupId,
    hosts: &[Id],
    pace: Pace<'_>,
) -> Result<Verified, Error> {
    let (mut all, mut previous) = (Verified::default(), BTreeMap::<Id, BackupId>::new());
    for id in backups.ids().await?.into_iter().filter(|id| *id < end) {
        let root = match backups.root(id).await {
            Ok(root) => root,
            Err(error) if error.fault.is_of_object() => continue,
            Err(error) => return Err(error),
        };
        for node in hosts.iter().filter_map(|host| root.node(*host)) {
            let after = previous.get(&node.host).copied();
            let found = verify_after(backups, id, node, after, true, pace).await?;
            if add_unless_pruned(backups, id, found, &mut all).await? {
                previous.insert(node.host, id);
            }
        }
    }
    Ok(all)
}

/// Reads the roots and schemas of the backups before `end`.
///
/// # Errors
/// As [`verify`].
pub async fn verify_earlier_documents(backups: &Backups, end: BackupId) -> Result<Verified, Error> {
    let mut all = Verified::default();
    for id in backups.ids().await?.into_iter().filter(|id| *id < end) {
        for error in [backups.root(id).await.err(), backups.schema(id).await.err()]
            .into_iter()
            .flatten()
        {
            add_unless_pruned(backups, id, Verified::of_error(error)?, &mut all).await?;
        }
    }
    Ok(all)
}

/// Returns whether the findings count. They do not if a command has pruned the backup meanwhile.
async fn add_unless_pruned(
    backups: &Backups,
    id: BackupId,
    mut found: Verified,
    all: &mut Verified,
) -> Result<bool, Error> {
    if found.bad_objects > 0 && backups.repository.head(&names::root(id)).await?.is_none() {
        return Ok(false);
    }
    for example in &mut found.examples {
        *example = format!("backup {id}: {example}");
    }
    all.absorb(found);
    Ok(true)
}

/// Skips the objects that were written for the backup `after` or before it. A later backup has them only from that one.
async fn verify_after(
    backups: &Backups,
    id: BackupId,
    node: &SavedNode,
    after: Option<BackupId>,
    records_damage: bool,
    pace: Pace<'_>,
) -> Result<Verified, Error> {
    let manifest = match backups.node(id, node).await {
        Ok(manifest) => manifest,
        Err(error) => return Verified::of_error(error),
    };
    let mut parts = stream::iter(manifest.parts)
        .map(|part| verify_part(backups, node.host, part, after, records_damage, pace))
        .buffer_unordered(PARTS_AT_ONCE);
    let mut all = Verified::default();
    while let Some(found) = parts.try_next().await? {
        all.absorb(found);
    }
    Ok(all)
}

async fn verify_part(
    backups: &Backups,
    host: Id,
    name: PartRef,
    after: Option<BackupId>,
    records_damage: bool,
    pace: Pace<'_>,
) -> Result<Verified, Error> {
    let part = match backups.part(host, &name).await {
        Ok(part) => part,
        Err(error) => return Verified::of_error(error),
    };
    // In the order of the objects, each pack is read once.
    let mut extents = Vec::from_iter(part.extents().copied());
    extents.retain(|extent| Some(BackupId::of_object(extent.object)) > after);
    extents.sort_unstable();
    report_work(pace, name.bytes as u64).await;
    let (reader, mut found) = (ExtentReader::new(backups), Verified::default());
    let mut last_bad = None;
    for extent in &extents {
        if last_bad == Some(extent.object) {
            continue;
        }
        match reader.read(host, extent).await {
            Ok(bytes) => found.bytes += bytes.len() as u64,
            Err(error) => {
                // Every backup finds a missing object by itself.
                let needs_record = records_damage && error.fault != Fault::Missing;
                found.absorb(Verified::of_error(error)?);
                last_bad = Some(extent.object);
                if needs_record {
                    let record = names::damage(host, extent.object);
                    backups.put(&record, Bytes::from_static(b"\n")).await?;
                }
            }
        }
        report_work(pace, extent.bytes.into()).await;
    }
    Ok(found)
}
