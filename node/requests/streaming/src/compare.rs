//! Lets a source send only what the receiver lacks.
//!
//! ```text
//! receiver: hashes a chunk of its own rows ─ request with a sketch ─► source: hashes its rows
//!           ◄── the fragments whose hashes the receiver lacks, or a status that asks again ──┘
//! ```
//!
//! Each request is complete, and is answered from one snapshot. So the source keeps no state, and
//! writes between two requests can cost bytes but hide no row. Only engines are read, so whatever
//! the receiver names is durable.

use std::collections::BTreeSet;

use cql_mutation::{Mutation, PurgePolicy};
use cql_types::{Seconds, TableId, Token, Uuid, WriteTime, length_usize};
use node_env::{Env, injected_bug};
use node_storage::sketch::{self, CELL_BYTES, LAYERS_MAX, cell_count};
use node_storage::{
    ExportChunk, ExportCursor, RepairChunk, RepairRead, SpaceRange, Storage, StorageError,
};

use crate::message::{ChunkError, ChunkRequest, Cursor, Flush, Known, encode_chunk};

/// The first sketch has 32 cells, which find about 16 differences.
const LAYERS_MIN: u8 = 6;

/// A sketch that was too short is followed by one of about four times its length.
const LAYERS_STEP: u8 = 3;

/// A flush on both nodes is worth its cost if more than one in so many bytes of a chunk differ.
const FLUSH_DIVISOR: usize = 32;

/// Values that have expired are left out after so many seconds, as compaction does.
const EXPIRY_MARGIN_S: u32 = 60;

/// A response of one byte, which no chunk is: the sketch does not decode.
const SKETCH_TOO_SHORT: u8 = 1;

/// Likewise: much differs, so both nodes should flush.
const FLUSH_WANTED: u8 = 2;

/// What a receiver has learned from the responses of one source.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Comparison {
    layers: u8,
    flush: Flush,
    chunks: u64,
    /// The number of the first chunk for which the source may ask for a flush.
    next_flush: u64,
}

impl Comparison {
    pub(crate) const fn new() -> Self {
        Self {
            layers: LAYERS_MIN,
            flush: Flush::Allowed,
            chunks: 0,
            next_flush: 0,
        }
    }

    /// Whether the receiver must flush before it describes the next chunk.
    pub(crate) fn needs_flush(self) -> bool {
        self.flush == Flush::First
    }

    /// What this node has of the chunk that a request begins, and how many bytes that is. Blocks.
    pub(crate) fn describe(
        self,
        (env, storage): (&Env, &Storage),
        request: &ChunkRequest,
        range: SpaceRange,
    ) -> Result<(Known, u64), StorageError> {
        let (bytes, now) = (length_usize(request.bytes.into()), expiry_time(env));
        let (chunk, end) = read((env, storage), request, range, bytes, now)?;
        let (layers, hashes) = self.summarize(chunk.hashes(end.as_ref()));
        let known = Known {
            end: end.map(Cursor::from),
            now: now.0,
            layers,
            hashes: hashes.into(),
            flush: self.flush,
        };
        Ok((known, chunk.byte_count() as u64))
    }

    /// A sketch and its number of layers, or the plain hashes if those are shorter.
    fn summarize(self, hashes: impl ExactSizeIterator<Item = u64>) -> (Option<u8>, Vec<u8>) {
        let plain_bytes = hashes.len() * size_of::<u64>();
        if self.layers <= LAYERS_MAX && cell_count(self.layers) * CELL_BYTES < plain_bytes {
            (Some(self.layers), sketch::encode(hashes, 0..self.layers))
        } else {
            (None, hashes.flat_map(u64::to_le_bytes).collect())
        }
    }

    /// Whether the response to `known` is a status, so that the chunk must be described again. That
    /// ends, because a chunk gets one flush, and plain hashes always decode.
    pub(crate) fn must_repeat(
        &mut self,
        known: &Known,
        response: &[u8],
    ) -> Result<bool, ChunkError> {
        let &[status] = response else {
            self.chunks += 1;
            self.layers = LAYERS_MIN.max(self.layers - 1);
            self.flush = if self.chunks < self.next_flush {
                Flush::Forbidden
            } else {
                Flush::Allowed
            };
            return Ok(false);
        };
        if status == SKETCH_TOO_SHORT && known.layers.is_some() {
            self.layers += LAYERS_STEP;
            if self.needs_flush() {
                self.flush = Flush::Forbidden;
            }
        } else if status == FLUSH_WANTED && known.flush == Flush::Allowed {
            // No flush helps if rows are really missing, so flushes become ever rarer.
            self.next_flush = 4 * (self.chunks + 1);
            (self.layers, self.flush) = (LAYERS_MIN, Flush::First);
        } else {
            return Err(ChunkError::Status(status));
        }
        Ok(true)
    }
}

/// The source's response to a request that asks for so many bytes. Blocks.
pub(crate) fn respond(
    (env, storage): (&Env, &Storage),
    (request, known): (&ChunkRequest, &Known),
    mut range: SpaceRange,
    bytes: usize,
) -> Result<Vec<u8>, StorageError> {
    let from = ExportCursor::from(request.cursor.clone());
    let asked_end = known.end.clone().map(ExportCursor::from);
    let asked_end = asked_end.filter(|end| *end > from);
    if let Some(end) = &asked_end {
        range.last = range.last.min(end.token);
    }
    // A value is dropped only if it has expired by the clocks of both nodes.
    let now = expiry_time(env).min(Seconds(known.now));
    // With a margin, so that a few more rows than the receiver has do not shorten the chunk.
    let (chunk, own_end) = read((env, storage), request, range, bytes + bytes / 2, now)?;
    // The chunk ends where the shorter one does, or rows that this node has not read are skipped.
    let next = if injected_bug!(env.bugs, CompareToEndOfReceiver) {
        asked_end
    } else {
        own_end.into_iter().chain(asked_end).min()
    };
    let Some(wanted) = missing(chunk.hashes(next.as_ref()), known) else {
        return Ok(vec![SKETCH_TOO_SHORT]);
    };
    let mutations = Vec::from_iter(chunk.mutations(&wanted)?.into_iter().map(|(_, one)| one));
    let differing: usize = mutations.iter().map(Mutation::encoded_len).sum();
    if known.flush == Flush::Allowed && differing > bytes / FLUSH_DIVISOR {
        return Ok(vec![FLUSH_WANTED]);
    }
    let mut chunk = ExportChunk {
        mutations,
        next,
        ..ExportChunk::default()
    };
    let table = TableId(Uuid::from_u128(request.table));
    storage.add_passed_deletions((table, range.space), &from, bytes, &mut chunk)?;
    Ok(encode_chunk(chunk))
}

/// Those of the source's hashes that the receiver lacks; `None` if its sketch does not tell.
pub(crate) fn missing(
    own: impl Iterator<Item = u64> + Clone,
    known: &Known,
) -> Option<BTreeSet<u64>> {
    let Some(layers) = known.layers else {
        let (theirs, _) = known.hashes.as_chunks();
        let theirs = BTreeSet::from_iter(theirs.iter().copied().map(u64::from_le_bytes));
        return Some(own.filter(|hash| !theirs.contains(hash)).collect());
    };
    let differing = sketch::difference(&sketch::encode(own.clone(), 0..layers), &known.hashes)?;
    Some(own.filter(|hash| differing.contains(hash)).collect())
}

fn expiry_time(env: &Env) -> Seconds {
    env.clock.purge_seconds().before(EXPIRY_MARGIN_S)
}

/// The fragments from the cursor of a request on, and the cursor before which they count. That is
/// `None` at the end of the tablet.
fn read(
    (env, storage): (&Env, &Storage),
    request: &ChunkRequest,
    range: SpaceRange,
    bytes: usize,
    now: Seconds,
) -> Result<(RepairChunk, Option<ExportCursor>), StorageError> {
    let (high, low) = Uuid::from_u128(request.session).as_u64_pair();
    // Every tombstone counts, since the receiver may have the rows that it deletes.
    let mut policy = PurgePolicy {
        now,
        ..PurgePolicy::NOTHING
    };
    if injected_bug!(env.bugs, CompareWithoutTombstones) {
        (policy.gc_before, policy.floor) = (Seconds::MAX, WriteTime::MAX);
    }
    let wanted = RepairRead {
        table: TableId(Uuid::from_u128(request.table)),
        range,
        from: request.cursor.clone().into(),
        bytes,
        policy,
        seed: high ^ low,
    };
    let mut chunk = storage.for_repair().snapshot(false).read_chunk(&wanted)?;
    let end = match chunk.next.take() {
        // A partition that fits into a chunk is read from one snapshot, with all its tombstones.
        Some(next) if next.token > wanted.from.token => Some(ExportCursor::before(next.token)),
        Some(next) => Some(next),
        // A tablet that was merged lies in several spaces.
        None => (range.last.next())
            .filter(|token| *token <= Token(request.last))
            .map(ExportCursor::before),
    };
    Ok((chunk, end))
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const CHUNK: [u8; 8] = [0; 8];

    fn known(comparison: Comparison, own: &[u64]) -> Known {
        let (layers, hashes) = comparison.summarize(own.iter().copied());
        Known {
            end: None,
            now: 0,
            layers,
            hashes: hashes.into(),
            flush: comparison.flush,
        }
    }

    #[test]
    fn the_source_finds_exactly_what_is_missing_with_bytes_in_proportion_to_the_difference() {
        for seed in 0..60 {
            let mut rng = SeededRng::new(seed);
            let [common, lacking, surplus] = [3_000, 1 + seed * seed, 1 + seed]
                .map(|most| Vec::from_iter((0..rng.below(most)).map(|_| rng.next_u64())));
            let receiver = [&common[..], &surplus[..]].concat();
            let (mut comparison, mut bytes) = (Comparison::new(), 0);
            let found = loop {
                let request = known(comparison, &receiver);
                bytes += request.hashes.len();
                if let Some(found) = missing(common.iter().chain(&lacking).copied(), &request) {
                    break found;
                }
                let status = [SKETCH_TOO_SHORT];
                assert!(comparison.must_repeat(&request, &status).unwrap());
            };
            assert_eq!(found, BTreeSet::from_iter(lacking.clone()), "seed {seed}");
            let differing = lacking.len() + surplus.len();
            assert!(bytes < 3_000 + 300 * differing, "seed {seed}: {bytes}");
        }
    }

    #[test]
    fn a_source_that_always_differs_gets_ever_fewer_flushes() {
        let (mut comparison, mut flushed) = (Comparison::new(), Vec::new());
        for chunk in 0..1_000 {
            let first = known(comparison, &[]);
            if first.flush == Flush::Allowed {
                assert!(comparison.must_repeat(&first, &[FLUSH_WANTED]).unwrap());
                assert!(comparison.needs_flush());
                flushed.push(chunk);
            }
            let last = known(comparison, &[]);
            assert!(!comparison.must_repeat(&last, &CHUNK).unwrap());
            assert!(!comparison.needs_flush());
        }
        assert_eq!(flushed, [0, 4, 20, 84, 340]);
    }

    #[test]
    fn a_source_cannot_have_a_chunk_repeated_forever() {
        let hashes = Vec::from_iter(0..1_000);
        for status in [0, SKETCH_TOO_SHORT, FLUSH_WANTED] {
            let mut comparison = Comparison::new();
            let refusal = (0..10).find_map(|_| {
                let request = known(comparison, &hashes);
                comparison.must_repeat(&request, &[status]).err()
            });
            assert!(matches!(refusal, Some(ChunkError::Status(_))), "{status}");
        }
    }
}
