//! Reads a checkpoint as the pieces of its engine.

use std::sync::Arc;

use backend::Engine;
use node_storage::{Pieces, list_pieces, piece_format};

use crate::catalog::SavedRange;
use crate::error::StepError;
use crate::manifest::{Content, Manifest};
use crate::store::Snapshots;

/// An open checkpoint whose engine has pieces.
pub struct Checkpoint {
    /// The format of its pieces.
    pub format: String,
    engine: Arc<dyn Engine>,
}

impl Checkpoint {
    /// Opens a snapshot; `None` if it can be read only as rows. Blocks.
    ///
    /// # Errors
    /// The files of the checkpoint cannot be read.
    pub fn open(snapshots: &Snapshots, manifest: &Manifest) -> Result<Option<Self>, StepError> {
        if manifest.content != Content::Checkpoint {
            return Ok(None);
        }
        let factory = snapshots.factory_of(&manifest.tag)?;
        let Some(format) = factory.and_then(piece_format) else {
            return Ok(None);
        };
        let engine = snapshots.checkpoint(&manifest.tag)?;
        Ok(Some(Self { format, engine }))
    }

    /// Lists what it has of a range. Blocks.
    ///
    /// # Errors
    /// Keys of the range are lost, or its files cannot be read.
    pub fn pieces_of(&self, range: &SavedRange) -> Result<Pieces, StepError> {
        Ok(list_pieces(&*self.engine, range.stored())?)
    }
}
