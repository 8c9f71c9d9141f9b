//! Uploads what the location lacks of a node's snapshot, several parts at once.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_backup_format::{
    BackupId, Backups, Blob, Distrusted, Extent, ExtentWriter, NodeManifest, Part, PartRef, Range,
    Unread, Uploaded, audit,
};
use node_env::{ColdSort as _, offload};
use node_snapshot::{Checkpoint, Id, Manifest, SavedRange, StepError, read_chunk};

use crate::bases::{Bases, Known};
use crate::context::{Node, step_error};
use crate::order::{Report, UploadOrder};
use crate::plan::{PlannedPart, plan_parts};
use crate::progress::Progress;

/// A piece is read and stored in chunks of about this size.
const PIECE_CHUNK_BYTES: usize = 8 << 20;

/// The first round may build on objects that are gone, and the second on objects that a sample shows to be damaged.
const ROUNDS: usize = 3;

/// A node with more unreadable ranges is left out as a whole.
const UNREAD_MAX: usize = 1_000;

/// Why a range is not saved.
enum Failure {
    /// The other replicas may have it.
    Unreadable(String),
    Other(StepError),
}

struct Upload<'u> {
    node: &'u Node,
    backups: &'u Backups,
    backup: BackupId,
    host: Id,
    progress: &'u Progress<'u>,
    manifest: Arc<Manifest>,
    checkpoint: Option<Arc<Checkpoint>>,
}

/// Where the blobs of one part go.
struct Output<'o> {
    known: Known,
    writer: ExtentWriter<'o>,
}

/// The parts of one round.
#[derive(Default)]
struct Saved {
    manifest: NodeManifest,
    unread: Vec<Unread>,
    bytes: u64,
    new_bytes: u64,
}

pub(crate) async fn run(
    node: &Node,
    backups: &Backups,
    order: &UploadOrder,
    progress: &Progress<'_>,
) -> Result<Report, StepError> {
    let (snapshots, host) = (Arc::clone(&node.service.snapshots), node.own_host());
    let manifest = snapshots.get(&order.tag).ok_or_else(|| {
        StepError::Permanent(format!(
            "snapshot `{}` was cleared or has expired",
            order.tag
        ))
    })?;
    let shared = Arc::clone(&manifest);
    let open = move || Checkpoint::open(&snapshots, &shared);
    let checkpoint = offload(&node.env.spawn, "open a checkpoint", open).await??;
    let upload = Upload {
        node,
        backups,
        backup: order.backup,
        host,
        progress,
        manifest,
        checkpoint: checkpoint.map(Arc::new),
    };
    let distrusted = Distrusted::load(backups, host, order.backup).await;
    let mut distrusted = distrusted.map_err(step_error)?;
    let pace = |bytes: u64| progress.charge_download(bytes);
    for _ in 0..ROUNDS {
        let bases = Bases::load(backups, host, order, &distrusted).await;
        let saved = upload.save_all(&bases.map_err(step_error)?).await?;
        let audited = audit(backups, host, &saved.manifest.parts, &mut distrusted, &pace).await;
        if !audited.map_err(step_error)? {
            tracing::warn!(
                "some objects of the backup are missing, damaged or archived; uploading their content again"
            );
            continue;
        }
        let unique = node.draw_unique();
        let written = backups.write_node((host, order.backup, unique), &saved.manifest);
        let uploaded = Uploaded {
            manifest: unique,
            manifest_bytes: written.await.map_err(step_error)?,
            bytes: saved.bytes,
            new_bytes: saved.new_bytes,
        };
        return Ok(Report::Upload(uploaded, saved.unread));
    }
    Err(StepError::Permanent(
        "objects vanish or are archived as soon as they are uploaded; exclude the location from lifecycle rules".to_owned(),
    ))
}

impl Upload<'_> {
    async fn save_all(&self, bases: &Bases<'_>) -> Result<Saved, StepError> {
        let catalog = &self.manifest.catalog;
        let (planned, total) = (plan_parts(catalog), catalog.ranges().count());
        let mut parts = stream::iter(&planned)
            .map(|part| self.save_part(bases, part))
            .buffer_unordered(self.node.parts_at_once);
        let (mut saved, mut done) = (Saved::default(), 0);
        self.progress.show("ranges", done, total);
        while let Some((name, part)) = parts.try_next().await? {
            for extent in part.extents() {
                let bytes = u64::from(extent.bytes);
                saved.bytes += bytes;
                if BackupId::of_object(extent.object) == self.backup {
                    saved.new_bytes += bytes;
                }
            }
            done += part.ranges.len() + part.unread.len();
            self.progress.show("ranges", done, total);
            saved.manifest.parts.push(name);
            saved.unread.extend(part.unread);
            if let Some(range) = saved.unread.get(UNREAD_MAX) {
                return Err(StepError::Permanent(range.why.clone()));
            }
        }
        saved.manifest.parts.cold_sort_by_key(|part| part.first);
        Ok(saved)
    }

    async fn save_part(
        &self,
        bases: &Bases<'_>,
        planned: &PlannedPart<'_>,
    ) -> Result<(PartRef, Part), StepError> {
        if let Some((name, part)) = bases.find_saved(planned).await.map_err(step_error)? {
            let bytes = part.ranges.iter().map(Range::bytes).sum();
            self.progress.count_bytes(bytes);
            return Ok((name, part));
        }
        let new_object = || self.backup.object(self.node.draw_unique());
        let mut output = Output {
            known: bases.known_blobs(planned).await.map_err(step_error)?,
            writer: ExtentWriter::new(self.backups, self.host, &new_object),
        };
        let mut part = Part::default();
        for &(table, saved) in &planned.ranges {
            let mut range = Range {
                table,
                first: saved.first,
                last: saved.last,
                space: saved.space,
                format: None,
                dictionaries: Vec::new(),
                blobs: Vec::new(),
            };
            let result = match &self.checkpoint {
                Some(checkpoint) => {
                    let saving = self.save_pieces(checkpoint, saved, &mut range, &mut output);
                    saving.await
                }
                None => self.save_rows(&mut range, &mut output).await,
            };
            match result {
                Ok(()) => part.ranges.push(range),
                Err(Failure::Unreadable(why)) => part.unread.push(Unread {
                    table,
                    first: saved.first,
                    last: saved.last,
                    why,
                }),
                Err(Failure::Other(error)) => return Err(error),
            }
        }
        output.writer.flush().await.map_err(step_error)?;
        let name = PartRef {
            backup: self.backup,
            first: planned.first,
            last: planned.last,
            unique: self.node.draw_unique(),
            bytes: 0,
        };
        let written = self.backups.write_part(self.host, name, &part).await;
        Ok((written.map_err(step_error)?, part))
    }

    /// Reads the snapshot on an offload thread, within the budget for background work.
    async fn read_snapshot<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T, StepError> + Send + 'static,
    ) -> Result<T, Failure> {
        let (budget, spawn) = (&self.progress.budget, &self.node.env.spawn);
        let read = budget
            .offload(spawn, "read a snapshot for a backup", job)
            .await;
        let read = read.map_err(|error| Failure::Other(error.into()))?;
        let snapshots = &self.node.service.snapshots;
        read.map_err(|error| match error {
            StepError::Permanent(why) if snapshots.get(&self.manifest.tag).is_some() => {
                Failure::Unreadable(why)
            }
            error @ (StepError::Permanent(_) | StepError::Transient(_)) => Failure::Other(error),
        })
    }

    async fn save_pieces(
        &self,
        checkpoint: &Arc<Checkpoint>,
        saved: &SavedRange,
        range: &mut Range,
        output: &mut Output<'_>,
    ) -> Result<(), Failure> {
        range.format = Some(checkpoint.format.clone());
        let (checkpoint, saved) = (Arc::clone(checkpoint), saved.clone());
        let listed = self
            .read_snapshot(move || checkpoint.pieces_of(&saved))
            .await?;
        if listed.pieces.is_empty() {
            return Ok(());
        }
        for dictionary in listed.dictionaries {
            let checksum = Id::checksum(&dictionary);
            let blob = self.save_blob(checksum, dictionary, checksum, output);
            range.dictionaries.push(blob.await?);
        }
        for piece in listed.pieces {
            let id = Id(piece.id());
            if let Some(blob) = self.reuse(id, output) {
                range.blobs.push(blob);
                continue;
            }
            let (mut extents, mut next) = (Vec::new(), Some(Vec::<u8>::new()));
            while let Some(cursor) = next {
                let piece = Arc::clone(&piece);
                let read = move || -> Result<_, StepError> {
                    let chunk = piece.read(&cursor, PIECE_CHUNK_BYTES)?;
                    Ok((Id::checksum(&chunk.bytes), chunk))
                };
                let (checksum, chunk) = self.read_snapshot(read).await?;
                let counters = &self.node.service.counters;
                counters.read_bytes.add(chunk.bytes.len() as u64);
                next = chunk.next;
                extents.push(self.store(chunk.bytes.into(), checksum, output).await?);
            }
            range.blobs.push(Blob { id, extents });
        }
        Ok(())
    }

    async fn save_rows(&self, range: &mut Range, output: &mut Output<'_>) -> Result<(), Failure> {
        let (table, first, mut next) = (range.table, range.first, Some(None));
        while let Some(cursor) = next {
            let snapshots = Arc::clone(&self.node.service.snapshots);
            let manifest = Arc::clone(&self.manifest);
            let read = move || -> Result<_, StepError> {
                let (chunk, after) = read_chunk(&snapshots, &manifest, table, first, cursor)?;
                let chunk = chunk.map(|chunk| (Id::checksum(chunk.as_bytes()), chunk));
                Ok((chunk, after))
            };
            let (chunk, after) = self.read_snapshot(read).await?;
            next = after.map(Some);
            if let Some((checksum, chunk)) = chunk {
                let counters = &self.node.service.counters;
                counters.read_bytes.add(u64::from(chunk.info.bytes));
                let blob =
                    self.save_blob(chunk.info.id, chunk.as_bytes().clone(), checksum, output);
                range.blobs.push(blob.await?);
            }
        }
        Ok(())
    }

    fn reuse(&self, id: Id, output: &Output<'_>) -> Option<Blob> {
        let extents = output.known.get(&id)?.clone();
        let bytes: u64 = extents.iter().map(|extent| u64::from(extent.bytes)).sum();
        self.node.service.counters.reused_bytes.add(bytes);
        self.progress.count_bytes(bytes);
        Some(Blob { id, extents })
    }

    async fn save_blob(
        &self,
        id: Id,
        data: Bytes,
        checksum: Id,
        output: &mut Output<'_>,
    ) -> Result<Blob, Failure> {
        if let Some(blob) = self.reuse(id, output) {
            return Ok(blob);
        }
        let extents = vec![self.store(data, checksum, output).await?];
        // The ranges of a table mostly have the same dictionaries.
        output.known.insert(id, extents.clone());
        Ok(Blob { id, extents })
    }

    async fn store(
        &self,
        data: Bytes,
        checksum: Id,
        output: &mut Output<'_>,
    ) -> Result<Extent, Failure> {
        let (service, bytes) = (&self.node.service, data.len() as u64);
        let added = output.writer.add(data, checksum).await;
        let extent = added.map_err(|error| Failure::Other(step_error(error)))?;
        service.counters.uploaded_bytes.add(bytes);
        self.progress.count_bytes(bytes);
        let pause = (service.throttle)(bytes);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        Ok(extent)
    }
}
