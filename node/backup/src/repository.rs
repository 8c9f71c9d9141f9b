//! The files of a location: `chunks/XX/CHECKSUM`, which all backups share, `backups/ID`, `pending/manifest` and `pending/heartbeat`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_api::nodetool::remote::{ProgressBar, size};
use node_snapshot::{Catalog, Chunk, ChunkInfo, Id, decode_document, encode_document};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use serde::{Deserialize, Serialize};

/// The manifest of about 20 TB.
pub(crate) const FILE_BYTES_MAX: usize = 1 << 30;

const READS_AT_ONCE: usize = 8;

/// A verification stops after so many bad files.
pub(crate) const PROBLEMS_MAX: usize = 20;

/// Every file is below one of these.
pub(crate) const FOLDERS: [&str; 3] = ["backups", "chunks", "pending"];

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

pub(crate) fn chunk_path(id: Id) -> Path {
    format!("chunks/{:02x}/{id}", id.0 >> 120).into()
}

pub(crate) fn backup_path(id: &str) -> Path {
    Path::from_iter(["backups", id])
}

/// The backups in one location.
pub(crate) struct Repository {
    store: Box<dyn ObjectStore>,
    pub(crate) name: String,
}

impl Repository {
    pub(crate) fn new(store: Box<dyn ObjectStore>, name: &str) -> Self {
        Self {
            store,
            name: name.trim_end_matches('/').to_owned(),
        }
    }

    fn problem(&self, path: &Path, why: impl std::fmt::Display) -> String {
        let mut why = why.to_string();
        if why.contains("<Code>NoSuchBucket</Code>") {
            return format!("{}: the bucket does not exist; create it first", self.name);
        }
        // After its message, the error of an S3 server may quote the key ID and the session token.
        if let Some(end) = why.find("</Message>") {
            why.truncate(end);
        }
        format!("{}/{path}: {why}", self.name)
    }

    pub(crate) async fn read(&self, path: &Path) -> Result<Option<Bytes>, String> {
        let bytes = match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Ok(file) if file.meta.size > FILE_BYTES_MAX as u64 => {
                return Err(self.problem(path, "it is damaged: it is too long"));
            }
            Ok(file) => file.bytes().await,
            Err(error) => Err(error),
        };
        bytes.map(Some).map_err(|error| self.problem(path, error))
    }

    /// Atomic and durable.
    pub(crate) async fn write(&self, path: &Path, bytes: Bytes) -> Result<(), String> {
        if bytes.len() > FILE_BYTES_MAX {
            return Err(self.problem(
                path,
                "it would be too long to read; back up fewer tables at a time with --only",
            ));
        }
        self.store
            .put(path, bytes.into())
            .await
            .map(drop)
            .map_err(|error| self.problem(path, error))
    }

    pub(crate) async fn delete(&self, path: &Path) -> Result<(), String> {
        match self.store.delete(path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.problem(path, error)),
        }
    }

    /// The lengths of the files below a folder that `key` knows.
    async fn list<K: Ord>(
        &self,
        folder: &str,
        key: fn(&Path) -> Option<K>,
    ) -> Result<BTreeMap<K, u64>, String> {
        let (folder, mut found) = (Path::from(folder), BTreeMap::new());
        let mut files = self.store.list(Some(&folder));
        while let Some(file) = files
            .try_next()
            .await
            .map_err(|error| self.problem(&folder, error))?
        {
            found.extend(key(&file.location).map(|key| (key, file.size)));
        }
        Ok(found)
    }

    /// Fails if the bucket is missing. Some S3 servers create one with the first write, which would hide a mistyped name.
    pub(crate) async fn check_exists(&self) -> Result<(), String> {
        self.list("backups", |_| None::<()>).await.map(drop)
    }

    /// The length of each chunk file.
    pub(crate) async fn stored_chunks(&self) -> Result<BTreeMap<Id, u64>, String> {
        self.list("chunks", |path| {
            Id::try_from(path.filename()?.to_owned())
                .ok()
                .filter(|id| chunk_path(*id) == *path)
        })
        .await
    }

    /// Of the complete backups, oldest first.
    pub(crate) async fn ids(&self) -> Result<Vec<String>, String> {
        let id = |path: &Path| {
            path.filename()
                .filter(|id| id.parse::<jiff::Timestamp>().is_ok() && backup_path(id) == *path)
                .map(str::to_owned)
        };
        Ok(self.list("backups", id).await?.into_keys().collect())
    }

    async fn document(&self, path: &Path) -> Result<Option<Backup>, String> {
        let bytes = self.read(path).await?;
        bytes
            .map(|bytes| decode_document(&bytes).map_err(|error| self.problem(path, error)))
            .transpose()
    }

    /// By default the newest.
    pub(crate) async fn backup(&self, id: Option<&str>) -> Result<Backup, String> {
        let path = match id {
            Some(id) => backup_path(id),
            None => backup_path(
                self.ids()
                    .await?
                    .last()
                    .ok_or_else(|| format!("{} has no complete backup", self.name))?,
            ),
        };
        match self.document(&path).await? {
            Some(backup) if backup.catalog.ranges().all(|range| range.chunks.is_some()) => {
                Ok(backup)
            }
            Some(_) => Err(self.problem(&path, "the backup is incomplete")),
            None => Err(self.problem(&path, "there is no such backup; see `messina backup list`")),
        }
    }

    /// The backup that is running or was interrupted.
    pub(crate) async fn pending(&self) -> Result<Option<Backup>, String> {
        self.document(&PENDING.into()).await
    }

    pub(crate) async fn save_pending(&self, backup: &Backup) -> Result<(), String> {
        self.write(&PENDING.into(), encode_document(backup).into())
            .await
    }

    pub(crate) async fn clear_pending(&self) -> Result<(), String> {
        self.delete(&PENDING.into()).await
    }

    /// Writes the manifest, if all its chunks are there.
    pub(crate) async fn commit(&self, backup: &Backup) -> Result<(), String> {
        let stored = self.stored_chunks().await?;
        if let Some(lost) = backup
            .catalog
            .chunks()
            .iter()
            .find(|chunk| stored.get(&chunk.id) != Some(&chunk.bytes.into()))
        {
            return Err(self.problem(&chunk_path(lost.id), "it has vanished during the backup"));
        }
        self.write(&backup_path(&backup.id), encode_document(backup).into())
            .await
    }

    /// With a valid checksum.
    pub(crate) async fn chunk(&self, info: ChunkInfo) -> Result<Chunk, String> {
        let path = chunk_path(info.id);
        let bytes = self
            .read(&path)
            .await?
            .ok_or_else(|| self.problem(&path, "it is missing"))?;
        Chunk::from_file(bytes, info).map_err(|error| self.problem(&path, error))
    }

    /// Reads all chunks of a catalog, and checks their checksums; if it `decodes`, also their rows. Returns the first bad ones.
    pub(crate) async fn bad_chunks(
        &self,
        catalog: &Catalog,
        decodes: bool,
        progress: &ProgressBar,
    ) -> BTreeMap<ChunkInfo, String> {
        let chunks = catalog.chunks();
        progress.begin("files to verify", chunks.len());
        let check = async |info: ChunkInfo| {
            let chunk = self.chunk(info).await?;
            if decodes {
                chunk
                    .decode()
                    .map_err(|error| self.problem(&chunk_path(info.id), error))?;
            }
            progress.advance(1, chunk.as_bytes().len());
            Ok(())
        };
        let problem = async |info| {
            let why: String = check(info).await.err()?;
            let mut tables = catalog.tables.iter();
            let table = tables.find(|table| {
                table
                    .ranges
                    .iter()
                    .any(|range| range.chunks.iter().flatten().any(|one| *one == info))
            });
            let name = table.map(|table| table.full_name()).unwrap_or_default();
            Some((info, format!("{why} (rows of {name})")))
        };
        let problems = stream::iter(chunks)
            .map(problem)
            .buffer_unordered(READS_AT_ONCE)
            .filter_map(std::future::ready);
        problems.take(PROBLEMS_MAX).collect().await
    }
}

/// The error for what [`Repository::bad_chunks`] has found.
pub(crate) fn damage(bad: &BTreeMap<ChunkInfo, String>) -> String {
    format!(
        "{}\nUse another backup, or --except for these tables. Delete damaged files, or later backups will reuse them.",
        Vec::from_iter(bad.values().map(String::as_str)).join("\n")
    )
}
