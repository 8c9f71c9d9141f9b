//! Reads and writes the documents of a location.

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use node_repository::{Error, Fault, OBJECT_BYTES_MAX, Repository};
use node_snapshot::{FormatError, Id, decode_document, encode_document};
use serde::Serialize;

use crate::backup_id::BackupId;
use crate::manifest::{NodeManifest, Part, PartRef, Root, SavedNode, SavedSchema};
use crate::names;

pub(crate) const ROOT_BYTES_MAX: usize = 16 << 20;

/// A listing is held in windows of so many objects, which take 16 MiB.
const WINDOW_OBJECTS: usize = 1 << 19;

/// The repository retries requests to S3, but not those to a directory, nor those that have timed out.
const TRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The backups of format 2 in a location.
///
/// The errors of all methods are those of the repository. A document that cannot be decoded is [`Fault::Damaged`], or
/// [`Fault::Unusable`] if it is of a newer release. All methods are cancel safe, but a write may still take effect afterwards.
#[derive(Debug, Clone)]
pub struct Backups {
    /// The location.
    pub repository: Repository,
    pub(crate) window: usize,
}

async fn retry<T, F: Future<Output = Result<T, Error>>>(
    request: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 1..TRIES {
        match request().await {
            Err(error) if error.fault == Fault::Unreachable => {}
            result => return result,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    request().await
}

impl Backups {
    /// Reads nothing yet.
    #[must_use]
    pub const fn new(repository: Repository) -> Self {
        Self {
            repository,
            window: WINDOW_OBJECTS,
        }
    }

    pub(crate) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        retry(|| self.repository.put(name, bytes.clone())).await
    }

    pub(crate) async fn get(&self, name: &str, bytes_max: usize) -> Result<Bytes, Error> {
        retry(|| self.repository.get_existing(name, bytes_max)).await
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        retry(|| self.repository.delete(name)).await
    }

    /// Reads a document that must exist. Each crate that awaits this compiles `decode` again if that is generic.
    pub async fn read<T>(
        &self,
        name: &str,
        bytes_max: usize,
        decode: fn(&[u8]) -> Result<T, FormatError>,
    ) -> Result<T, Error> {
        decode(&self.get(name, bytes_max).await?).map_err(|error| {
            let fault = match error {
                FormatError::Newer(_) => Fault::Unusable,
                FormatError::Damaged(_) => Fault::Damaged,
            };
            self.repository.error(fault, name, error)
        })
    }

    /// Writes a document, and returns its length.
    pub async fn write(&self, name: &str, value: &impl Serialize) -> Result<usize, Error> {
        let bytes = Bytes::from(encode_document(value));
        let length = bytes.len();
        self.put(name, bytes).await.map(|()| length)
    }

    /// The IDs of the complete backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<BackupId>, Error> {
        let (mut objects, mut ids) = (self.repository.list(names::ROOTS, None), Vec::new());
        while let Some(object) = objects.try_next().await? {
            let id = names::backup_in(names::ROOTS, &object.name);
            ids.extend(id.filter(|id| names::root(*id) == object.name));
        }
        ids.sort_unstable();
        Ok(ids)
    }

    /// The root manifest of a complete backup; otherwise the error is [`Fault::Missing`].
    pub async fn root(&self, id: BackupId) -> Result<Root, Error> {
        let name = names::root(id);
        let root = self.read(&name, ROOT_BYTES_MAX, Root::decode).await?;
        if root.id != id {
            let why = "it is damaged: it is the manifest of another backup";
            return Err(self.repository.error(Fault::Damaged, &name, why));
        }
        Ok(root)
    }

    /// Completes a backup whose nodes have written their manifests.
    pub async fn commit(&self, root: &Root, schema: &SavedSchema) -> Result<(), Error> {
        let (name, bytes) = (names::root(root.id), encode_document(root));
        if bytes.len() > ROOT_BYTES_MAX {
            let why = "it would be too long to read";
            return Err(self.repository.error(Fault::Refused, &name, why));
        }
        self.write(&names::schema(root.id), schema).await?;
        self.put(&name, bytes.into()).await
    }

    /// The schema, roles and permissions of a backup.
    pub async fn schema(&self, id: BackupId) -> Result<SavedSchema, Error> {
        // The crates that await this decode a catalog anyway, so a plain function would add a copy.
        self.read(&names::schema(id), OBJECT_BYTES_MAX, decode_document)
            .await
    }

    /// The manifest of a node in the backup `id`.
    pub async fn node(&self, id: BackupId, node: &SavedNode) -> Result<NodeManifest, Error> {
        let name = names::node_manifest(node.host, id, node.uploaded.manifest);
        self.read(&name, node.uploaded.manifest_bytes, NodeManifest::decode)
            .await
    }

    /// Writes the manifest of a node under a random number, and returns its length.
    pub async fn write_node(
        &self,
        (host, id, unique): (Id, BackupId, u64),
        manifest: &NodeManifest,
    ) -> Result<usize, Error> {
        let name = names::node_manifest(host, id, unique);
        self.write(&name, manifest).await
    }

    /// A part of the manifest of a node.
    pub async fn part(&self, host: Id, part: &PartRef) -> Result<Part, Error> {
        self.read(&names::part(host, part), part.bytes, Part::decode)
            .await
    }

    /// Writes a part whose objects are stored, and returns `name` with its length.
    pub async fn write_part(&self, host: Id, name: PartRef, part: &Part) -> Result<PartRef, Error> {
        let bytes = self.write(&names::part(host, &name), part).await?;
        Ok(PartRef { bytes, ..name })
    }

    /// The last `count` parts that a node has written for backups after `after`, the oldest backup first.
    pub async fn parts_after(
        &self,
        host: Id,
        after: Option<BackupId>,
        count: usize,
    ) -> Result<Vec<PartRef>, Error> {
        let (folder, mut parts) = (names::manifests(host), std::collections::VecDeque::new());
        let after = after.map(|id| names::after_all(&format!("{folder}/{id}")));
        let mut objects = self.repository.list(&folder, after.as_deref());
        while let Some(object) = objects.try_next().await? {
            parts.extend(names::parse_part(host, &object.name, object.bytes));
            if parts.len() > count {
                parts.pop_front();
            }
        }
        Ok(parts.into())
    }

    /// The nodes that have any object in the location, ascending.
    pub async fn hosts(&self) -> Result<Vec<Id>, Error> {
        let (mut objects, mut hosts) = (self.repository.list(names::NODES, None), Vec::new());
        while let Some(object) = objects.try_next().await? {
            let host = names::child(names::NODES, &object.name).and_then(names::parse_id);
            if let Some(host) = host.filter(|host| hosts.last() != Some(host)) {
                hosts.push(host);
                let after = names::after_all(&format!("{}/{host}", names::NODES));
                objects = self.repository.list(names::NODES, Some(&after));
            }
        }
        Ok(hosts)
    }
}
