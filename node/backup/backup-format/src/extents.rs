//! Data objects. A long extent has one to itself, and short ones share a *pack*, so that small tables need few objects.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use node_repository::{Error, Fault};
use node_snapshot::Id;
use parking_lot::Mutex;

use crate::backups::Backups;
use crate::manifest::Extent;
use crate::names;

/// A shorter extent goes into a pack.
const PACKED_BYTES: usize = 512 << 10;

/// No pack is longer, which readers rely on. It is read whole, and stays while any of its extents is used.
const PACK_BYTES_MAX: usize = 2 << 20;

/// The extents of a part lie in the packs of several backups.
const CACHED_PACKS: usize = 8;

/// Writes the extents of one part.
pub struct ExtentWriter<'w> {
    backups: &'w Backups,
    host: Id,
    new_object: &'w dyn Fn() -> Id,
    pack: Option<(Id, Vec<u8>)>,
}

impl<'w> ExtentWriter<'w> {
    /// `new_object` must never return an ID twice.
    #[must_use]
    pub fn new(backups: &'w Backups, host: Id, new_object: &'w dyn Fn() -> Id) -> Self {
        Self {
            backups,
            host,
            new_object,
            pack: None,
        }
    }

    /// Adds bytes with this checksum. They are stored once [`Self::flush`] has returned.
    ///
    /// # Errors
    /// The repository's, after which no extent of this writer may be used.
    pub async fn add(&mut self, data: Bytes, checksum: Id) -> Result<Extent, Error> {
        let length = data.len();
        let extent = |object, offset: usize| Extent {
            object,
            offset: u32::try_from(offset).unwrap_or(u32::MAX),
            // The repository refuses an object that is longer.
            bytes: u32::try_from(length).unwrap_or(u32::MAX),
            checksum,
        };
        let new_object = self.new_object;
        if length >= PACKED_BYTES {
            let object = new_object();
            let name = names::data(self.host, object);
            self.backups.put(&name, data).await?;
            return Ok(extent(object, 0));
        }
        if self.pack.as_ref().map_or(0, |(_, pack)| pack.len()) + length > PACK_BYTES_MAX {
            self.flush().await?;
        }
        let (object, pack) = self.pack.get_or_insert_with(|| (new_object(), Vec::new()));
        let offset = pack.len();
        pack.extend_from_slice(&data);
        Ok(extent(*object, offset))
    }

    /// Stores the open pack.
    ///
    /// # Errors
    /// As [`Self::add`].
    pub async fn flush(&mut self) -> Result<(), Error> {
        if let Some((object, pack)) = self.pack.take() {
            let name = names::data(self.host, object);
            self.backups.put(&name, pack.into()).await?;
        }
        Ok(())
    }
}

/// A pack, after its host and its ID.
type CachedPack = ((Id, Id), Bytes);

/// Reads extents, and keeps the latest packs. Clones share them, so read the ranges of a part with one reader and in their order.
#[derive(Clone)]
pub struct ExtentReader {
    backups: Backups,
    packs: Arc<Mutex<VecDeque<CachedPack>>>,
}

fn slice_of(object: &Bytes, extent: &Extent) -> Option<Bytes> {
    let bytes = object.get(extent.offset as usize..usize::try_from(extent.end()).ok()?)?;
    (Id::checksum(bytes) == extent.checksum).then(|| object.slice_ref(bytes))
}

impl ExtentReader {
    /// Reads nothing yet.
    #[must_use]
    pub fn new(backups: &Backups) -> Self {
        Self {
            backups: backups.clone(),
            packs: Arc::default(),
        }
    }

    fn cached(&self, key: (Id, Id)) -> Option<Bytes> {
        let mut packs = self.packs.lock();
        let index = packs.iter().position(|(other, _)| *other == key)?;
        let (_, pack) = packs.remove(index)?;
        packs.push_back((key, pack.clone()));
        Some(pack)
    }

    fn remember(&self, key: (Id, Id), pack: &Bytes) {
        let mut packs = self.packs.lock();
        packs.push_back((key, pack.clone()));
        if packs.len() > CACHED_PACKS {
            packs.pop_front();
        }
    }

    /// The bytes of an extent of a node, which match its checksum.
    ///
    /// # Errors
    /// The repository's. Bytes can also go wrong on their way here, so an object is [`Fault::Damaged`] only if two reads agree.
    pub async fn read(&self, host: Id, extent: &Extent) -> Result<Bytes, Error> {
        let key = (host, extent.object);
        if let Some(bytes) = self.cached(key).and_then(|pack| slice_of(&pack, extent)) {
            return Ok(bytes);
        }
        let name = names::data(host, extent.object);
        let (bytes_max, mut first) = (PACK_BYTES_MAX.max(extent.bytes as usize), None);
        loop {
            let object = self.backups.get(&name, bytes_max).await?;
            if let Some(bytes) = slice_of(&object, extent) {
                if bytes.len() < PACKED_BYTES {
                    self.remember(key, &object);
                }
                return Ok(bytes);
            }
            let checksum = Id::checksum(&object);
            let (fault, why) = match first.replace(checksum) {
                None => continue,
                Some(first) if first == checksum => {
                    (Fault::Damaged, "it is damaged: checksum mismatch")
                }
                Some(_) => (
                    Fault::Unreachable,
                    "two reads returned different bytes; check the network, proxies and the storage server",
                ),
            };
            return Err(self.backups.repository.error(fault, &name, why));
        }
    }
}
