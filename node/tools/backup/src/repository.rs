//! The files of a location: `chunks/XX/CHECKSUM`, which all backups share, `backups/ID`, `pending/manifest` and `pending/heartbeat`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::PathBuf;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use node_nodetool::remote::size;
use node_repository::{Error, Fault, OBJECT_BYTES_MAX, Object, StorageClass};
use node_snapshot::{Catalog, Chunk, ChunkInfo, FormatError, Id, decode_document, encode_document};
use serde::{Deserialize, Serialize};

use crate::selection::Selection;

pub(crate) const READS_AT_ONCE: usize = 8;

const PENDING: &str = "pending/manifest";

/// The manifest of a backup. Field names are file format.
#[derive(Serialize, Deserialize)]
pub(crate) struct Backup {
    /// The time at which it began.
    pub(crate) id: String,
    pub(crate) cluster: String,
    /// The addresses of the nodes that were down, or took no snapshot.
    pub(crate) skipped: Vec<String>,
    /// Those of the nodes of which some replicas could not be read.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) partial: BTreeSet<String>,
    /// What the command has asked for. Release 0.5 neither writes nor reads it.
    #[serde(default)]
    pub(crate) selection: Option<Selection>,
    pub(crate) roles: Vec<String>,
    pub(crate) catalog: Catalog,
}

impl Backup {
    /// Of its snapshots.
    pub(crate) fn tag(&self) -> String {
        format!("backup-{}", self.id)
    }
}

/// `, without node 10.0.0.3`, or nothing.
pub(crate) fn omissions(backup: &Backup) -> String {
    let whole = backup
        .skipped
        .iter()
        .map(|node| format!(", without node {node}"));
    let partial = backup
        .partial
        .iter()
        .map(|node| format!(", without some replicas of node {node}"));
    whole.chain(partial).collect()
}

/// `3 tables, 1.50 GiB`.
pub(crate) fn contents(catalog: &Catalog) -> String {
    let bytes = size(
        catalog
            .chunks()
            .iter()
            .map(|chunk| u64::from(chunk.bytes))
            .sum(),
    );
    match catalog.tables.len() {
        1 => format!("1 table, {bytes}"),
        count => format!("{count} tables, {bytes}"),
    }
}

/// `stored` is a result of [`Repository::stored_id`].
pub(crate) fn chunk_path(stored: Id) -> String {
    format!("chunks/{:02x}/{stored}", stored.0 >> 120)
}

pub(crate) fn backup_path(id: &str) -> String {
    format!("backups/{id}")
}

const fn fault_of(error: &FormatError) -> Fault {
    match error {
        FormatError::Newer(_) => Fault::Unusable,
        FormatError::Damaged(_) => Fault::Damaged,
    }
}

/// What a listing says of a chunk's file.
#[derive(Clone, Copy)]
pub(crate) struct StoredChunk {
    pub(crate) bytes: u64,
    /// In seconds since the epoch.
    pub(crate) modified: i64,
    pub(crate) class: StorageClass,
}

/// The backups in one location.
pub(crate) struct Repository {
    pub(crate) objects: node_repository::Repository,
    /// As the command line has it.
    pub(crate) name: String,
    /// The absolute path, if the name is a relative one.
    pub(crate) resolved: Option<PathBuf>,
}

impl Repository {
    pub(crate) fn new(objects: node_repository::Repository, resolved: Option<PathBuf>) -> Self {
        Self {
            name: objects.name().to_owned(),
            objects,
            resolved,
        }
    }

    /// The name of the file of the chunk with this checksum. In an encrypted location it does not reveal the checksum.
    pub(crate) fn stored_id(&self, id: Id) -> Id {
        Id(self.objects.content_id(id.0))
    }

    /// The file of the chunk with this checksum.
    pub(crate) fn path_of(&self, id: Id) -> String {
        chunk_path(self.stored_id(id))
    }

    pub(crate) fn error(&self, fault: Fault, path: &str, why: impl Display) -> Error {
        self.objects.error(fault, path, why)
    }

    pub(crate) async fn read(&self, path: &str) -> Result<Option<Bytes>, Error> {
        self.objects.get(path, OBJECT_BYTES_MAX).await
    }

    /// Atomic and durable.
    pub(crate) async fn write(&self, path: &str, bytes: Bytes) -> Result<(), String> {
        // A manifest of this size lists about 14 million chunks, which hold about 25 TB in rows of 200 bytes before compression.
        if bytes.len() > OBJECT_BYTES_MAX {
            let why = "it would be too long to read; back up fewer tables at a time with --only";
            return Err(self.error(Fault::Refused, path, why).into());
        }
        self.objects.put(path, bytes).await.map_err(String::from)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), String> {
        self.objects.delete(path).await.map_err(String::from)
    }

    /// What `take` makes of the files below a folder.
    async fn list<T, C: Default + Extend<T>>(
        &self,
        folder: &str,
        take: impl Fn(&Object) -> Option<T>,
    ) -> Result<C, Error> {
        let (mut files, mut found) = (self.objects.list(folder, None), C::default());
        while let Some(file) = files.try_next().await? {
            found.extend(take(&file));
        }
        Ok(found)
    }

    /// By the results of [`Self::stored_id`].
    pub(crate) async fn stored_chunks(&self) -> Result<BTreeMap<Id, StoredChunk>, Error> {
        self.list("chunks", |file| {
            let id = Id::try_from(file.name.rsplit('/').next()?.to_owned()).ok()?;
            let stored = StoredChunk {
                bytes: file.bytes,
                modified: file.modified,
                class: file.class,
            };
            (chunk_path(id) == file.name).then_some((id, stored))
        })
        .await
    }

    /// Of the complete backups, oldest first.
    pub(crate) async fn ids(&self) -> Result<Vec<String>, Error> {
        let id = |file: &Object| {
            let id = file.name.strip_prefix("backups/");
            id.filter(|id| !id.contains('/') && id.parse::<jiff::Timestamp>().is_ok())
                .map(str::to_owned)
        };
        let ids: BTreeSet<String> = self.list("backups", id).await?;
        Ok(Vec::from_iter(ids))
    }

    async fn document(&self, path: &str) -> Result<Option<Backup>, Error> {
        let document = self.read(path).await?.map(|bytes| decode_document(&bytes));
        document
            .transpose()
            .map_err(|error| self.error(fault_of(&error), path, error))
    }

    /// By default the newest.
    pub(crate) async fn backup(&self, id: Option<&str>) -> Result<Backup, Error> {
        let path = match id {
            Some(id) => backup_path(id),
            None => backup_path(self.ids().await?.last().ok_or_else(|| Error {
                fault: Fault::Missing,
                message: format!("{} has no complete backup", self.name),
            })?),
        };
        let is_name = id.is_none_or(|id| !id.contains('/') && !id.starts_with('.'));
        let found = if is_name {
            self.document(&path).await?
        } else {
            None
        };
        match found {
            Some(backup) if backup.catalog.ranges().all(|range| range.chunks.is_some()) => {
                Ok(backup)
            }
            Some(_) => Err(self.error(Fault::Unusable, &path, "the backup is incomplete")),
            None => Err(self.error(
                Fault::Missing,
                &path,
                "there is no such backup; see `messina backup list`",
            )),
        }
    }

    /// The backup that is running or was interrupted.
    pub(crate) async fn pending(&self) -> Result<Option<Backup>, Error> {
        self.document(PENDING).await
    }

    pub(crate) async fn save_pending(&self, backup: &Backup) -> Result<(), String> {
        self.write(PENDING, encode_document(backup).into()).await
    }

    pub(crate) async fn clear_pending(&self) -> Result<(), String> {
        self.delete(PENDING).await
    }

    /// Writes the manifest, if all its chunks are there. Returns how many of them are archived by now.
    pub(crate) async fn commit(&self, backup: &Backup) -> Result<usize, String> {
        let (stored, mut archived) = (self.stored_chunks().await?, 0);
        for chunk in backup.catalog.chunks() {
            let file = stored
                .get(&self.stored_id(chunk.id))
                .filter(|file| file.bytes == u64::from(chunk.bytes));
            let file = file.ok_or_else(|| {
                let why = "it has vanished during the backup";
                self.error(Fault::Missing, &self.path_of(chunk.id), why)
            })?;
            archived += usize::from(file.class == StorageClass::Archive);
        }
        self.write(&backup_path(&backup.id), encode_document(backup).into())
            .await?;
        Ok(archived)
    }

    /// With a valid checksum. Bytes can also go wrong on their way here, so a file is called damaged only if two reads and the
    /// listing agree.
    pub(crate) async fn chunk(&self, info: ChunkInfo) -> Result<Chunk, Error> {
        let path = self.path_of(info.id);
        let read = async || self.objects.get_existing(&path, OBJECT_BYTES_MAX).await;
        let first = read().await?;
        if let Ok(chunk) = Chunk::from_file(first.clone(), info) {
            return Ok(chunk);
        }
        let second = read().await?;
        let error = match Chunk::from_file(second.clone(), info) {
            Ok(chunk) => return Ok(chunk),
            Err(error) => error,
        };
        let unreadable = |why: &str| {
            let why = format!("{why}; check the network, proxies and the storage server");
            Err(self.error(Fault::Unreachable, &path, why))
        };
        if first != second {
            return unreadable("two reads returned different bytes");
        }
        if second.len() != info.bytes as usize {
            let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
            let size = |file: &Object| (file.name == path).then_some(file.bytes);
            let listed: Vec<u64> = self.list(folder, size).await?;
            if listed.contains(&info.bytes.into()) {
                return unreadable("a read returned another length than the file has");
            }
        }
        Err(self.error(fault_of(&error), &path, error))
    }
}
