//! Turns frames of the commit log into blocks of records. Ordinary mutations are copied without decoding.

use cql_mutation::Mutation;
use cql_types::Space;
use node_env::{InjectedBugs, injected_bug};
use node_paxos::{ProposerId, state_row};
use node_replica::batchlog_entry::{LATE, batch_in_entry};
use node_storage::{dated_mutations, has_assigned_time};
use system_tables::system::{batchlog_v2, messina_hints};

use crate::format::{Record, compress, table_of};
use crate::spaces::Spaces;

/// About the length of a block before compression. It fits into the processor's cache, and LZ4 looks back only 64 KiB.
const BLOCK_BYTES: usize = 120 << 10;

#[derive(Debug, Default)]
pub(crate) struct Packed {
    pub(crate) blocks: Vec<Vec<u8>>,
    /// The latest time of a record.
    pub(crate) newest: i64,
    /// The earliest time of a record of a strongly consistent table, which the chain may have passed.
    pub(crate) oldest: Option<i64>,
    /// Whether a mutation may be missing, because its space or its bytes were not understood.
    pub(crate) is_incomplete: bool,
}

pub(crate) struct Packer<'s> {
    spaces: &'s Spaces,
    raw: Vec<u8>,
    packed: Packed,
    pub(crate) bugs: InjectedBugs,
}

impl<'s> Packer<'s> {
    pub(crate) fn new(spaces: &'s Spaces) -> Self {
        Self {
            spaces,
            raw: Vec::new(),
            packed: Packed::default(),
            bugs: InjectedBugs::NONE,
        }
    }

    pub(crate) fn add_frame(&mut self, body: &[u8]) {
        for (time, space, mutation) in dated_mutations(body).into_iter().flatten() {
            let table = table_of(mutation).and_then(|id| *self.spaces.tables.get(&id)?);
            // A frame may be older than the conversion of its table.
            if table.is_some_and(|table| time > table.strong_since) {
                // Only the frames of Raft groups have an assigned time. A repair would give part of a transaction a time of its own.
                if !has_assigned_time(body) {
                    continue;
                }
                self.packed.oldest =
                    Some(self.packed.oldest.map_or(time, |oldest| oldest.min(time)));
            }
            self.add(time, space, mutation);
        }
    }

    pub(crate) fn add(&mut self, time: i64, space: Space, mutation: &[u8]) {
        let table = table_of(mutation);
        let is_hint = table == Some(messina_hints::TABLE.id());
        if is_hint || table == Some(batchlog_v2::TABLE.id()) {
            match Mutation::decode(mutation) {
                Ok(hints) if is_hint => self.add_only_copies(time, &hints),
                Ok(entry) => self.add_batch(time, entry),
                Err(_) => self.packed.is_incomplete = true,
            }
            return;
        }
        // A companion space has Paxos state, and so values that may never be decided.
        if space.0 < Space::FIRST_DYNAMIC.0 || space != space.primary() {
            if injected_bug!(self.bugs, ArchiveUncommittedEntry) {
                self.add_raft_entries(time, mutation);
            } else if injected_bug!(self.bugs, ArchiveUndecidedValue) {
                self.add_accepted_value(time, space, mutation);
            }
            return;
        }
        match self.spaces.get(space).map(|known| known.truncation) {
            Some(Some(truncation)) => self.push(time, truncation, mutation),
            Some(None) => {}
            None => self.packed.is_incomplete = true,
        }
    }

    /// A hint without a TTL has acknowledged a write at ANY that no replica has.
    fn add_only_copies(&mut self, time: i64, hints: &Mutation) {
        for (_, row) in &hints.update.rows {
            let hint = messina_hints::cell::MUTATION.get(row.as_ref());
            let Some(hint) = hint.filter(|hint| hint.ttl_s.is_none()) else {
                continue;
            };
            let truncation = messina_hints::cell::TRUNCATION.get(row.as_ref());
            let truncation = truncation.and_then(|cell| cell.value().ok());
            let (Some(truncation), Ok(mutation)) = (truncation, Mutation::decode(hint.bytes))
            else {
                self.packed.is_incomplete = true;
                continue;
            };
            self.add_undelivered(time, truncation, mutation);
        }
    }

    /// Adds a mutation that this node keeps for its replicas.
    pub(crate) fn add_undelivered(&mut self, time: i64, truncation: i64, mut mutation: Mutation) {
        drop(state_row::take(&mut mutation.update));
        // A table that is not known any more may be restored to a time before its DROP.
        if self.spaces.tables.get(&mutation.table) != Some(&None) {
            self.push_decoded(time, truncation, mutation);
        }
    }

    /// The entry of a logged batch is durable before any part is applied, so its one time makes the batch whole or absent.
    fn add_batch(&mut self, time: i64, entry: Mutation) {
        let written = entry.update.min_timestamp();
        let is_new = written.is_some_and(|at| u128::from(at.0.abs_diff(time)) <= LATE.as_micros());
        let Some((last_truncation, batch)) = batch_in_entry(&[entry]).filter(|_| is_new) else {
            return;
        };
        for mutation in batch {
            // The newest state may already have a TRUNCATE or DROP that came after this entry.
            let truncation = self
                .spaces
                .truncation_in_batch(mutation.table, last_truncation.0);
            if let Some(truncation) = truncation {
                self.push_decoded(time, truncation, mutation);
            }
        }
    }

    /// For an injected bug. A Raft entry has each mutation behind its length, so the search needs no format of the log.
    fn add_raft_entries(&mut self, time: i64, mut bytes: &[u8]) {
        while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
            if let Some(mutation) = rest.get(..u32::from_le_bytes(*length) as usize)
                && let Some(id) = table_of(mutation)
                && let Some(table) = self.spaces.tables.get(&id).copied().flatten()
                && table.is_strongly_consistent()
                && Mutation::decode(mutation).is_ok()
            {
                self.push(time, table.truncation, mutation);
            }
            bytes = bytes.get(1..).unwrap_or_default();
        }
    }

    /// For an injected bug.
    fn add_accepted_value(&mut self, time: i64, space: Space, bytes: &[u8]) {
        let known = self.spaces.get(space.primary());
        if let Some(truncation) = known.and_then(|known| known.truncation)
            && let Ok(mut mutation) = Mutation::decode(bytes)
            && let Some((_, row)) = mutation.update.rows.pop()
            && let Ok(state) = state_row::parse(row.as_ref(), ProposerId(0))
            && let Some(value) = state.accepted.and_then(|proposal| proposal.value)
            && let Ok(update) = value.update()
        {
            mutation.update = update;
            self.push_decoded(time, truncation, mutation);
        }
    }

    fn push_decoded(&mut self, time: i64, truncation: i64, mut mutation: Mutation) {
        // A restore writes no CDC log. Only replicas have taken the capture out of their frames.
        mutation.update.capture = None;
        let mut bytes = Vec::with_capacity(mutation.encoded_len());
        mutation.encode(&mut bytes);
        self.push(time, truncation, &bytes);
    }

    fn push(&mut self, time: i64, truncation: i64, mutation: &[u8]) {
        let dated = if injected_bug!(self.bugs, ArchiveByWriteTime) {
            let decoded = Mutation::decode(mutation).ok();
            let written = decoded.and_then(|one| one.update.min_timestamp());
            written.map_or(time, |at| at.0)
        } else {
            time
        };
        let record = Record {
            time: dated,
            truncation,
            mutation,
        };
        record.encode(&mut self.raw);
        self.packed.newest = self.packed.newest.max(time);
        if self.raw.len() >= BLOCK_BYTES {
            self.end_block();
        }
    }

    fn end_block(&mut self) {
        if !self.raw.is_empty() {
            self.packed.blocks.push(compress(&self.raw));
            self.raw.clear();
        }
    }

    /// Takes the blocks that are full, if there are any.
    pub(crate) fn take_full(&mut self) -> Option<Packed> {
        let rest = Packed {
            oldest: self.packed.oldest,
            ..Packed::default()
        };
        (!self.packed.blocks.is_empty()).then(|| std::mem::replace(&mut self.packed, rest))
    }

    pub(crate) fn finish(mut self) -> Packed {
        self.end_block();
        self.packed
    }
}
