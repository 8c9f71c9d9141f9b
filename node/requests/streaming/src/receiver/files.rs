//! Pulls a tablet as files, part by part, and leaves to rows whatever does not come that way.
//!
//! If the files of the source are refused, another replica sends the rest. Its files never stand in
//! for the source's rows, since the source may have the only copy of a write.

use std::sync::Arc;

use bytes::Bytes;
use cql_types::{HostId, Token, length_usize};
use node_cluster::ClusterFeature;
use node_env::spawn::offload;
use node_env::{Rng as _, injected_bug};
use node_storage::{ExportCursor, FileImport, FileImportError, SpaceRange};
use tokio::time::sleep;

use super::{BEFORE_IMPORT, ReceiveError, Stream, fraction};
use crate::message::{ChunkError, FileRequest, FileStep, decode_offer, transfer_id};

/// A part has up to so many times the memory of a batch. This node's own rows of the part must fit
/// into that memory.
const PART_BATCHES: u64 = 8;

/// How often one part is begun again after its export has gone, as in a restart of the source.
const REOPENS_MAX: u32 = 2;

/// What files have brought of a tablet.
#[derive(Debug, Default)]
pub(super) struct CopiedFiles {
    /// The tokens for which the first source has sent all that it has, ascending.
    ranges: Vec<(Token, Token)>,
    /// Whether another replica has sent files.
    pub(super) has_other_replica: bool,
}

impl CopiedFiles {
    /// Moves a cursor behind the ranges that it is in; `None` if that is behind the token `last`.
    pub(super) fn skip(&self, mut cursor: ExportCursor, last: Token) -> Option<ExportCursor> {
        for (start, end) in &self.ranges {
            if (*start..=*end).contains(&cursor.token) {
                cursor = ExportCursor::before(end.next()?);
            }
        }
        (cursor.token <= last).then_some(cursor)
    }
}

/// One attempt to get the tokens from `range.first` on.
#[derive(Clone, Copy)]
struct Part {
    source: HostId,
    id: u64,
    /// Where this node stores them. Once the source has answered, it ends where the part does.
    range: SpaceRange,
}

/// How an attempt has ended.
enum Outcome {
    /// The tokens up to this one are installed.
    Installed(Token),
    /// They are left to rows.
    Skipped(Token),
    /// The source no longer has the export, or cannot read it.
    Gone,
    /// Its files are not what they should be.
    Refused(String),
    /// The rest of the tablet is left to rows, for this reason.
    NeedsRows(&'static str),
}

fn outcome_of(error: FileImportError) -> Result<Outcome, ReceiveError> {
    match error {
        FileImportError::Refused(why) => Ok(Outcome::Refused(why)),
        FileImportError::NeedsRows(why) => Ok(Outcome::NeedsRows(why)),
        FileImportError::Storage(error) => Err(error.into()),
    }
}

impl Stream<'_> {
    /// The format of this node's files, if it takes this tablet as files.
    fn file_format(&self) -> Option<String> {
        let (receiver, job) = (self.receiver, &self.job);
        let storage = receiver.storage.for_files();
        // A complete replica has most of the rows, and views must hear of each row that meets another.
        let takes_files = !job.is_replica
            && (!job.has_views || injected_bug!(receiver.env.bugs, FilesWithoutViewUpdates))
            && (receiver.takes_files)()
            && (receiver.states.load()).feature_enabled(ClusterFeature::FileStreams)
            && job.ranges.iter().all(|range| storage.accepts(range.space));
        storage.format().filter(|_| takes_files)
    }

    /// The first source, and then the other replicas, the nearest first. Those in another data center
    /// are left out while the source is in this one.
    fn file_sources(&self) -> Vec<HostId> {
        let (state, job) = (self.receiver.states.load(), &self.job);
        let Some(&source) = job.sources.first() else {
            return Vec::new();
        };
        let distance = |host: HostId| state.topology.distance(state.local.host_id, host);
        let map = state.tablets.get(job.table);
        // The copy of a strongly consistent tablet must have what its source has applied.
        let tablet = map
            .and_then(|map| map.tablet(job.last))
            .filter(|_| job.members.is_none());
        let replicas = tablet.into_iter().flat_map(|tablet| &tablet.replicas);
        let mut others = Vec::from_iter(replicas.map(|replica| replica.host).filter(|host| {
            *host != source
                && !state.topology.is_excluded(*host)
                && distance(*host) <= distance(source).max(1)
        }));
        others.sort_by_key(|host| distance(*host));
        others.insert(0, source);
        others
    }

    /// Installs as much of the tablet as comes as files.
    pub(super) async fn pull_files(&mut self) -> Result<CopiedFiles, ReceiveError> {
        let (receiver, job) = (self.receiver, Arc::clone(&self.job));
        let mut copied = CopiedFiles::default();
        let Some(format) = self.file_format() else {
            return Ok(copied);
        };
        let stands_in = injected_bug!(receiver.env.bugs, SkipSourceOfRefusedFiles);
        let mut first = job.first;
        let sources = self.file_sources();
        for (index, &source) in sources.iter().enumerate() {
            let mut reopens = 0;
            loop {
                let outcome = match self.pull_part(source, first, &format).await {
                    Err(
                        ReceiveError::SourceSilent
                        | ReceiveError::Refused(_)
                        | ReceiveError::SourceDamaged(_),
                    ) if index > 0 => break,
                    outcome => outcome?,
                };
                let last = match outcome {
                    Outcome::Installed(last) if index == 0 || stands_in => {
                        copied.ranges.push((first, last));
                        last
                    }
                    Outcome::Installed(last) => {
                        copied.has_other_replica = true;
                        last
                    }
                    // It may have another engine, and only the source sends rows.
                    Outcome::Skipped(_) if index > 0 && index + 1 < sources.len() => break,
                    Outcome::Skipped(last) => last,
                    Outcome::Gone if reopens < REOPENS_MAX => {
                        reopens += 1;
                        continue;
                    }
                    Outcome::Gone => break,
                    Outcome::Refused(error) => {
                        receiver.streams.counters().refused_files.add(1);
                        tracing::warn!(table = %job.table, last_token = job.last.0, from = %source, %error, "refused a file of a tablet; asking another replica, and then for rows; if this recurs, run `nodetool verify` on its sender and check the network");
                        break;
                    }
                    Outcome::NeedsRows(why) => {
                        tracing::info!(table = %job.table, last_token = job.last.0, why, "receiving the rest of a tablet as rows");
                        return Ok(copied);
                    }
                };
                match last.next().filter(|next| *next <= job.last) {
                    Some(next) => (first, reopens) = (next, 0),
                    None => return Ok(copied),
                }
            }
        }
        Ok(copied)
    }

    /// Pulls and installs the part that begins with a token.
    async fn pull_part(
        &mut self,
        source: HostId,
        first: Token,
        format: &str,
    ) -> Result<Outcome, ReceiveError> {
        let (receiver, job) = (self.receiver, Arc::clone(&self.job));
        let stored = job.range_of(first).ok_or(ChunkError::Foreign)?;
        // An earlier run of this node may have begun parts under the same session.
        let of_run = receiver.env.rng("parts of streams").next_u64();
        let mut part = Part {
            source,
            id: of_run.wrapping_add(receiver.streams.next_part()),
            range: SpaceRange { first, ..stored },
        };
        let memory_bytes = receiver.batch_bytes();
        let open = FileStep::Open {
            format: format.to_owned(),
            until: stored.last.0,
            bytes: PART_BATCHES * memory_bytes,
        };
        let response = self.fetch_files(part, open).await?;
        self.note_progress(part, response.len(), 0.0);
        let offer = match decode_offer(&response, first, stored.last) {
            Ok(offer) => offer,
            Err(error) => return Ok(Outcome::Refused(error.to_string())),
        };
        part.range.last = Token(offer.last);
        let Some(bytes) = offer.bytes else {
            return Ok(Outcome::Skipped(part.range.last));
        };
        // Before anything is written, so that a part which cannot fit fails the move at once.
        self.await_disk(usize::try_from(bytes).unwrap_or(usize::MAX))
            .await?;
        let (storage, id) = (
            receiver.storage.for_files(),
            transfer_id(job.session, part.id),
        );
        let range = part.range;
        let finds_newest =
            job.members.is_some() && !injected_bug!(receiver.env.bugs, FilesWithoutWriteTime);
        let begin = move || storage.import(id, range, length_usize(memory_bytes), finds_newest);
        match offload(&receiver.env.spawn, "begin to receive files", begin).await?? {
            Some(files) => self.receive_part(part, files, bytes).await,
            None => Ok(Outcome::Skipped(part.range.last)),
        }
    }

    async fn receive_part(
        &mut self,
        part: Part,
        mut files: FileImport,
        expected_bytes: u64,
    ) -> Result<Outcome, ReceiveError> {
        let (receiver, job) = (self.receiver, Arc::clone(&self.job));
        let mut received = 0;
        while let Some(cursor) = files.cursor().map(<[u8]>::to_vec) {
            let chunk = self
                .fetch_files(part, FileStep::Read(cursor.into()))
                .await?;
            let bytes = chunk.len();
            if bytes == 0 {
                return Ok(Outcome::Gone);
            }
            received += bytes as u64;
            self.note_progress(part, bytes, received as f64 / expected_bytes.max(1) as f64);
            self.await_disk(bytes).await?;
            let add = move || files.add(&chunk).map(|()| files);
            let adding = job.offload(&receiver.env, "store a chunk of files", add);
            files = match adding.await? {
                Ok(files) => files,
                Err(error) => return outcome_of(error),
            };
            let pause = receiver.streams.throttle(bytes as u64, (receiver.rate)());
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
        self.cover_time(files.newest()).await?;
        receiver.env.injections.pass(BEFORE_IMPORT).await?;
        // As for rows, the session is checked in the poll that queues the install.
        if !receiver.is_open(&job, &receiver.states.load()) {
            return Err(ReceiveError::SessionClosed);
        }
        if let Err(error) = files.install().await {
            return outcome_of(error);
        }
        receiver.streams.counters().file_bytes.add(received);
        Ok(Outcome::Installed(part.range.last))
    }

    async fn fetch_files(&self, part: Part, step: FileStep) -> Result<Bytes, ReceiveError> {
        let (receiver, cursor) = (self.receiver, ExportCursor::before(part.range.first));
        let mut request = self.request(cursor, false, (receiver.rate)());
        request.files = Some(FileRequest {
            receiver: receiver.states.load().local.host_id.0.as_u128(),
            part: part.id,
            step,
        });
        self.fetch(part.source, &request).await
    }

    /// Counts a response, after which this share of a part has come.
    fn note_progress(&self, part: Part, bytes: usize, share: f64) {
        let [before, after] = [part.range.first, part.range.last].map(|at| fraction(&self.job, at));
        let done = before + (after - before) * share.min(1.0);
        let of_all = done / self.job.sources.len() as f64;
        self.active.note_chunk(part.source, bytes as u64, of_all);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_pulled_only_where_no_files_have_come() {
        let copied = CopiedFiles {
            ranges: Vec::from([(0, 4), (5, 9), (20, 29)].map(|(a, b)| (Token(a), Token(b)))),
            has_other_replica: false,
        };
        let skip = |token| {
            let cursor = copied.skip(ExportCursor::before(Token(token)), Token(29));
            cursor.map(|cursor| cursor.token.0)
        };
        let expected = [Some(-1), Some(10), Some(10), Some(19), None];
        assert_eq!([-1, 0, 9, 19, 20].map(skip), expected);
    }
}
