//! Responds to the requests for files: opens the export of a part of a tablet, and reads its chunks.

use cql_types::Token;
use node_env::{Env, InjectionPoint};
use node_rpc::body;
use node_storage::{FileExport, FileStorage, SpaceRange, StorageError};

use crate::exports::Exports;
use crate::job::StreamJob;
use crate::message::{FileRequest, FileStep, Offer, transfer_id};

pub(crate) const BAD_FILE: InjectionPoint = InjectionPoint::new(
    "stream_bad_file",
    "a source sends a damaged chunk of files; with `value` `truncated` or `foreign`, such a one",
);

pub(crate) const BAD_OFFER: InjectionPoint = InjectionPoint::new(
    "stream_bad_offer",
    "a source sends a truncated description of its files",
);

/// A longer chunk has a value from before large rows were divided, which no response may take.
const CHUNK_BYTES_MAX: usize = 8 << 20;

/// One request on its source.
pub(crate) struct FileSource<'a> {
    pub(crate) env: &'a Env,
    pub(crate) storage: FileStorage,
    pub(crate) exports: &'a Exports,
    pub(crate) job: &'a StreamJob,
    pub(crate) request: &'a FileRequest,
}

impl FileSource<'_> {
    /// `range` is where this node has the tokens from that of the request's cursor on. Blocks.
    ///
    /// No error is one of the request: the receiver turns to other replicas, and in the end asks for
    /// rows, whose export reports the cause.
    pub(crate) fn respond(&self, range: SpaceRange, chunk_bytes: usize) -> Vec<u8> {
        match &self.request.step {
            FileStep::Open {
                format,
                until,
                bytes,
            } => {
                let last = Token(*until).clamp(range.first, range.last);
                let offer = self.open(format, SpaceRange { last, ..range }, *bytes);
                let mut response = body::to_bytes(&offer);
                if self.env.injections.enter(BAD_OFFER).is_some() {
                    response.pop();
                }
                response
            }
            FileStep::Read(cursor) => self.read(cursor, chunk_bytes).unwrap_or_else(|error| {
                self.note_failure(&error);
                Vec::new()
            }),
        }
    }

    fn note_failure(&self, error: &StorageError) {
        tracing::warn!(table = %self.job.table, %error, "cannot send a tablet as files");
    }

    fn open(&self, format: &str, range: SpaceRange, bytes_max: u64) -> Offer {
        let (job, request) = (self.job, self.request);
        let as_rows = Offer {
            last: range.last.0,
            bytes: None,
        };
        self.exports.remove(job, request);
        if self.storage.format().as_deref() != Some(format) {
            return as_rows;
        }
        let id = transfer_id(job.session, request.part);
        let export = self.storage.export(id, range, bytes_max);
        let Ok(Some(export)) = export.inspect_err(|error| self.note_failure(error)) else {
            return as_rows;
        };
        let offer = Offer {
            last: export.range.last.0,
            bytes: Some(export.bytes),
        };
        let now = self.env.clock.monotonic();
        if self.exports.insert((job, request), export, now) {
            offer
        } else {
            as_rows
        }
    }

    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, StorageError> {
        let now = self.env.clock.monotonic();
        let Some(export) = self.exports.get(self.job, self.request, now) else {
            return Ok(Vec::new());
        };
        let mut chunk = export.read(cursor, bytes)?;
        if chunk.len() > CHUNK_BYTES_MAX {
            return Ok(Vec::new());
        }
        if let Some(injected) = self.env.injections.enter(BAD_FILE) {
            match injected.get("value") {
                Some("truncated") => chunk.truncate(chunk.len() / 2),
                Some("foreign") => chunk = self.foreign_chunk(&export, bytes)?,
                Some(_) | None => chunk.iter_mut().take(1).for_each(|byte| *byte ^= 1),
            }
        }
        Ok(chunk)
    }

    /// An intact chunk of the same tokens, but of another transfer.
    fn foreign_chunk(&self, export: &FileExport, bytes: usize) -> Result<Vec<u8>, StorageError> {
        let id = !transfer_id(self.job.session, self.request.part);
        let other = self.storage.export(id, export.range, u64::MAX)?;
        other.map_or(Ok(Vec::new()), |other| other.read(&[], bytes))
    }
}
