//! Reads a saved range as chunks of rows, on a node with any engine.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::try_join;
use node_backup_format::{Blob, ExtentReader, Range};
use node_env::Env;
use node_snapshot::{Chunk, Cursor, Id, SavedRange, Scratch, Snapshots, StepError};

/// No space has more.
const DICTIONARIES_MAX: usize = 8;

/// Why a range cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The location has failed, or an object is bad. In the second case another replica may do.
    #[error(transparent)]
    Location(#[from] node_repository::Error),
    /// This node lacks the disk space or fails, or it cannot decode what was saved.
    #[error(transparent)]
    Node(#[from] StepError),
}

/// Reads one range that a node has saved. It holds two extents in memory, and a range of pieces on disk until it is dropped.
pub struct RangeReader {
    env: Env,
    snapshots: Arc<Snapshots>,
    extents: ExtentReader,
    host: Id,
    range: Range,
    scratch: Option<Arc<Scratch>>,
}

fn invalid(what: &str) -> StepError {
    StepError::Permanent(format!("the manifest of the backup is invalid: {what}"))
}

impl RangeReader {
    /// Reads nothing yet. `host` is the node that has saved the range.
    #[must_use]
    pub fn new(
        env: &Env,
        snapshots: &Arc<Snapshots>,
        extents: &ExtentReader,
        host: Id,
        range: Range,
    ) -> Self {
        Self {
            env: env.clone(),
            snapshots: Arc::clone(snapshots),
            extents: extents.clone(),
            host,
            range,
            scratch: None,
        }
    }

    /// Returns the chunk at a cursor unless there were no rows, and the next cursor unless the range has ended.
    ///
    /// The first cursor is `None`. A cursor stays valid for any reader of the range, on any node. The first read of a reader
    /// downloads all pieces, wherever it begins.
    ///
    /// # Errors
    /// [`ReadError`]; the read may be repeated.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read(
        &mut self,
        cursor: Option<Cursor>,
    ) -> Result<(Option<Chunk>, Option<Cursor>), ReadError> {
        if self.range.blobs.is_empty() {
            return Ok((None, None));
        }
        let Some(format) = self.range.format.clone() else {
            return self.read_chunk(cursor).await;
        };
        let scratch = match self.scratch.clone() {
            Some(scratch) => scratch,
            None => Box::pin(self.download(format)).await?,
        };
        self.scratch = Some(Arc::clone(&scratch));
        let table = self.range.table;
        let read = self.on_thread(move || scratch.read_rows(table, cursor));
        read.await
    }

    /// Runs a job on an offload thread, within the budget for background work.
    async fn on_thread<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T, StepError> + Send + 'static,
    ) -> Result<T, ReadError> {
        let budget = self.env.background.parallel_throttle("restores");
        let running = budget.offload(&self.env.spawn, "read a saved range", job);
        Ok(running.await.map_err(StepError::from)??)
    }

    async fn read_whole(&self, blob: &Blob) -> Result<Bytes, ReadError> {
        let [extent] = blob.extents.as_slice() else {
            return Err(invalid("a chunk or a dictionary is not one extent").into());
        };
        Ok(self.extents.read(self.host, extent).await?)
    }

    async fn read_chunk(
        &self,
        cursor: Option<Cursor>,
    ) -> Result<(Option<Chunk>, Option<Cursor>), ReadError> {
        let Cursor::File(index) = cursor.unwrap_or(Cursor::File(0)) else {
            let why = "the cursor belongs to another range";
            return Err(StepError::Permanent(why.to_owned()).into());
        };
        let Some(blob) = self.range.blobs.get(index) else {
            return Ok((None, None));
        };
        let chunk = Chunk::parse(self.read_whole(blob).await?).map_err(StepError::from)?;
        if chunk.info.id != blob.id {
            return Err(invalid("it names another chunk than the object has").into());
        }
        let next = (index + 1 < self.range.blobs.len()).then_some(Cursor::File(index + 1));
        Ok((Some(chunk), next))
    }

    async fn download(&self, format: String) -> Result<Arc<Scratch>, ReadError> {
        let range = &self.range;
        if range.first > range.last || range.dictionaries.len() > DICTIONARIES_MAX {
            return Err(invalid("a range is out of bounds").into());
        }
        let saved = SavedRange {
            host: self.host,
            first: range.first,
            last: range.last,
            space: range.space,
            chunks: None,
        };
        let ids = Vec::from_iter(range.blobs.iter().map(|blob| blob.id.0));
        let (snapshots, bytes) = (Arc::clone(&self.snapshots), range.bytes());
        let create = move || Scratch::create(&snapshots, &format, saved, &ids, bytes);
        let scratch = Arc::new(self.on_thread(create).await?);
        // Each chunk is stored while the next one is downloaded.
        let mut last = None;
        for blob in &range.blobs {
            for extent in &blob.extents {
                let reading =
                    async { Ok::<_, ReadError>(self.extents.read(self.host, extent).await?) };
                let (next, ()) = try_join(reading, self.store(&scratch, last.take())).await?;
                last = Some(next);
            }
        }
        self.store(&scratch, last).await?;
        let mut dictionaries = Vec::new();
        for blob in &range.dictionaries {
            dictionaries.push(self.read_whole(blob).await?);
        }
        let shared = Arc::clone(&scratch);
        let completing = self.on_thread(move || shared.complete(&dictionaries));
        completing.await.map(|()| scratch)
    }

    async fn store(&self, scratch: &Arc<Scratch>, chunk: Option<Bytes>) -> Result<(), ReadError> {
        let Some(chunk) = chunk else {
            return Ok(());
        };
        let scratch = Arc::clone(scratch);
        self.on_thread(move || scratch.add_chunk(&chunk)).await
    }
}
