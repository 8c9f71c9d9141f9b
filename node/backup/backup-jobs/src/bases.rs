//! What the location already has of a node's data: in a complete backup, in failed ones, and in this one before a restart.

use std::collections::BTreeMap;

use node_backup_format::{BackupId, Backups, Distrusted, Extent, Part, PartRef};
use node_repository::{Error, Fault};
use node_snapshot::Id;

use crate::order::UploadOrder;
use crate::plan::PlannedPart;

/// So many parts of unfinished backups are remembered, and so many of them are read for one new part.
const UNFINISHED_MAX: usize = 32_768;
const UNFINISHED_READ_MAX: usize = 16;

/// The extents of blobs, by their IDs.
pub(crate) type Known = BTreeMap<Id, Vec<Extent>>;

pub(crate) struct Bases<'b> {
    backups: &'b Backups,
    host: Id,
    order: &'b UploadOrder,
    distrusted: &'b Distrusted,
    complete: Vec<PartRef>,
    unfinished: Vec<PartRef>,
}

/// A manifest that is of no use only makes the upload larger.
fn if_usable<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    read.map(Some).or_else(|error| match error.fault {
        Fault::Missing | Fault::Damaged | Fault::Unusable | Fault::Archived => Ok(None),
        Fault::WrongKey | Fault::NotEncrypted | Fault::Refused | Fault::Unreachable => Err(error),
    })
}

async fn parts_in(backups: &Backups, host: Id, id: BackupId) -> Result<Vec<PartRef>, Error> {
    match backups.root(id).await?.node(host) {
        Some(node) => Ok(backups.node(id, node).await?.parts),
        None => Ok(Vec::new()),
    }
}

impl<'b> Bases<'b> {
    pub(crate) async fn load(
        backups: &'b Backups,
        host: Id,
        order: &'b UploadOrder,
        distrusted: &'b Distrusted,
    ) -> Result<Self, Error> {
        let complete = match order.base {
            Some(id) => if_usable(parts_in(backups, host, id).await)?,
            None => None,
        };
        let unfinished = backups.parts_after(host, order.newest, UNFINISHED_MAX);
        Ok(Self {
            backups,
            host,
            order,
            distrusted,
            complete: complete.unwrap_or_default(),
            unfinished: unfinished.await?,
        })
    }

    async fn read_part(&self, name: &PartRef) -> Result<Option<Part>, Error> {
        if_usable(self.backups.part(self.host, name).await)
    }

    /// The part itself, if this backup has saved it already.
    pub(crate) async fn find_saved(
        &self,
        planned: &PlannedPart<'_>,
    ) -> Result<Option<(PartRef, Part)>, Error> {
        let wanted = (self.order.backup, planned.first, planned.last);
        for name in &self.unfinished {
            if (name.backup, name.first, name.last) == wanted
                && let Some(part) = self.read_part(name).await?
                && !part.extents().any(|one| self.distrusted.refuses(one))
            {
                return Ok(Some((*name, part)));
            }
        }
        Ok(None)
    }

    /// The blobs that were saved of the tokens of a part, and that it may refer to.
    pub(crate) async fn known_blobs(&self, planned: &PlannedPart<'_>) -> Result<Known, Error> {
        let overlaps = |name: &&PartRef| name.overlaps(planned.first, planned.last);
        let unfinished = self.unfinished.iter().rev().filter(overlaps);
        let unfinished = unfinished.take(UNFINISHED_READ_MAX);
        let complete = self.complete.iter().filter(overlaps);
        // No prune reads the parts of an unfinished backup, so they do not keep the older objects that they refer to.
        let sources = (complete.map(|name| (name, None)))
            .chain(unfinished.map(|name| (name, self.order.newest)));
        let mut known = Known::new();
        for (name, written_after) in sources {
            let is_usable = |extent: &Extent| {
                Some(BackupId::of_object(extent.object)) > written_after
                    && !self.distrusted.refuses(extent)
            };
            for range in self.read_part(name).await?.unwrap_or_default().ranges {
                if (range.table, range.first) > planned.last
                    || (range.table, range.last) < planned.first
                {
                    continue;
                }
                for blob in range.dictionaries.into_iter().chain(range.blobs) {
                    if !blob.extents.is_empty() && blob.extents.iter().all(is_usable) {
                        known.entry(blob.id).or_insert(blob.extents);
                    }
                }
            }
        }
        Ok(known)
    }
}
