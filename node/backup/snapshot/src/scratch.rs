//! A temporary database, in which a node of any engine turns the pieces of a saved range into rows.

use std::ops::ControlFlow;
use std::sync::Arc;

use backend::{Engine, Import, OpenOptions, Snapshot};
use bytes::Bytes;
use cql_types::Space;
use node_storage::{import_pieces, imported_rows, offline_hooks};
use parking_lot::Mutex;

use crate::catalog::SavedRange;
use crate::chunk::Chunk;
use crate::disk_space::check_disk;
use crate::error::StepError;
use crate::format::Id;
use crate::reader::read_engine;
use crate::step::Cursor;
use crate::store::{SYNC_SNAPSHOT, Snapshots};

const CACHE_BYTES: u64 = 4 << 20;

#[derive(Default)]
struct Open {
    rows: Option<Arc<dyn Snapshot>>,
    import: Option<Box<dyn Import>>,
    engine: Option<Arc<dyn Engine>>,
}

/// The database of one range. Its directory is that of a snapshot without a manifest, so a start removes what a drop has not.
///
/// All methods block.
pub struct Scratch {
    snapshots: Arc<Snapshots>,
    tag: String,
    range: SavedRange,
    open: Mutex<Open>,
}

fn unknown_format(format: &str) -> StepError {
    StepError::Permanent(format!(
        "the backup has files of the format `{format}`, which no engine of this program reads; use a newer Messina, or a program with the engine that wrote them"
    ))
}

impl Scratch {
    /// Finds out whether the node can read pieces of a format.
    ///
    /// # Errors
    /// No engine reads it.
    pub fn check_format(snapshots: &Snapshots, format: &str) -> Result<(), StepError> {
        let factory = snapshots.factory_for_pieces(format);
        factory.map(drop).ok_or_else(|| unknown_format(format))
    }

    /// Prepares for the pieces with these IDs, which have so many bytes.
    ///
    /// # Errors
    /// No engine reads that format, or the disk lacks the space.
    pub fn create(
        snapshots: &Arc<Snapshots>,
        format: &str,
        range: SavedRange,
        ids: &[u128],
        bytes: u64,
    ) -> Result<Self, StepError> {
        let factory = snapshots.factory_for_pieces(format);
        let factory = factory.ok_or_else(|| unknown_format(format))?;
        check_disk(snapshots, bytes).map_err(StepError::Permanent)?;
        let this = Self {
            snapshots: Arc::clone(snapshots),
            tag: snapshots.scratch_tag(),
            range,
            open: Mutex::default(),
        };
        let (env, directory) = (&snapshots.env, snapshots.path(&this.tag, "data"));
        env.files.create_dir_all(&directory, SYNC_SNAPSHOT)?;
        let options = OpenOptions {
            directory,
            cache_bytes: CACHE_BYTES,
        };
        let engine = factory.open_with_keyring(&options, offline_hooks(), env.keyring.clone())?;
        let import = import_pieces(&*engine, this.range.stored(), ids)?;
        *this.open.lock() = Open {
            rows: None,
            import: Some(import),
            engine: Some(engine),
        };
        Ok(this)
    }

    /// Verifies and stores the next chunk of the pieces.
    ///
    /// # Errors
    /// It is damaged or out of order, or the disk is full.
    pub fn add_chunk(&self, chunk: &[u8]) -> Result<(), StepError> {
        check_disk(&self.snapshots, chunk.len() as u64).map_err(StepError::Permanent)?;
        let mut open = self.open.lock();
        let import = open.import.as_mut().ok_or(backend::Error::Closed)?;
        Ok(import.add(chunk, &mut |_, _| ControlFlow::Continue(()))?)
    }

    /// Makes the rows readable after the last chunk.
    ///
    /// # Errors
    /// A chunk is missing, or a dictionary is invalid.
    pub fn complete(&self, dictionaries: &[Bytes]) -> Result<(), StepError> {
        let mut open = self.open.lock();
        let import = open.import.as_deref().ok_or(backend::Error::Closed)?;
        let rows = imported_rows(import, Space(self.range.space), dictionaries)?;
        open.rows = Some(rows);
        Ok(())
    }

    /// Returns a chunk unless there were no rows, and a cursor unless the range has ended.
    ///
    /// # Errors
    /// The pieces are incomplete or damaged.
    pub fn read_rows(
        &self,
        table: Id,
        cursor: Option<Cursor>,
    ) -> Result<(Option<Chunk>, Option<Cursor>), StepError> {
        let rows = self.open.lock().rows.clone();
        let rows = rows.ok_or(backend::Error::IngestFailed)?;
        read_engine(&self.snapshots.storage, &rows, table, &self.range, cursor)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let (snapshots, tag) = (Arc::clone(&self.snapshots), self.tag.clone());
        let mut open = std::mem::take(self.open.get_mut());
        let remove = move || {
            drop((open.rows.take(), open.import.take()));
            if let Some(engine) = open.engine.take() {
                let _is_closed = engine.close();
            }
            snapshots.remove_data(&tag);
        };
        let spawn = &self.snapshots.env.spawn;
        if let Err(error) = spawn.offload_job("remove a scratch database", Box::new(remove)) {
            tracing::warn!(%error, "failed to delete a scratch database; the next start retries");
        }
    }
}
