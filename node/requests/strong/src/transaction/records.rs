//! The records of transactions in Raft entries and snapshots; see `docs/internals/transactions.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Buf as _;
use cql_mutation::Mutation;
use cql_types::{TableId, Token, Uuid, WriteTime};
use node_replica::MessageError;
use node_transactions::{Command, Decision, Mode, Partition, Prepared, Record, TransactionId};

use crate::sized::{put_mutations, put_sized, take_partition_mutations, take_sized};
use crate::transaction::limits::TransactionLimits;

const PREPARED: u8 = 1;
const COMMITTED: u8 = 2;
const ABORTED: u8 = 3;
const FORGOTTEN: u8 = 4;

/// The first byte of the records of a snapshot.
const SNAPSHOT_FORMAT: u8 = 1;

/// What a record or its change takes at most, beside partitions and mutations.
pub(crate) const RECORD_OVERHEAD: usize = 72;

/// The most bytes of the records of one group. Its snapshot has them all, and is one message.
const GROUP_BYTES_MAX: usize = 4 << 20;

/// The snapshot must fit one commit log frame, beside the members of the group.
pub(crate) fn group_bytes_max(entry_bytes_max: usize) -> usize {
    GROUP_BYTES_MAX.min(entry_bytes_max / 4 * 3)
}

/// The write of a prepared transaction to one token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WriteIntent {
    /// The last truncation of the table when it was prepared. A later one makes it void.
    pub(crate) truncation: WriteTime,
    /// The time of its record, which its mutations have until the commit.
    pub(crate) time: WriteTime,
    pub(crate) mutations: Vec<Mutation>,
}

pub(crate) type Records = node_transactions::Records<Arc<WriteIntent>>;

/// The change of one record by an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecordChange {
    pub(crate) token: Token,
    pub(crate) id: TransactionId,
    pub(crate) command: Command<Arc<WriteIntent>>,
}

/// A write with its commit time.
pub(crate) type CommittedWrite = (Arc<WriteIntent>, WriteTime);

impl WriteIntent {
    /// As [`Self::committed_at`], but without a copy if its own record has given the commit time.
    pub(crate) fn into_committed(self: Arc<Self>, time: WriteTime) -> Vec<Mutation> {
        let Self {
            time: prepared,
            mut mutations,
            ..
        } = match Arc::try_unwrap(self) {
            Ok(write) => write,
            Err(shared) => return shared.committed_at(time),
        };
        for one in mutations.iter_mut().filter(|_| time != prepared) {
            one.update = one.update.delayed(time.0.saturating_sub(prepared.0));
        }
        mutations
    }

    /// The mutations at the commit time. This needs no schema, so all replicas get the same.
    pub(crate) fn committed_at(&self, time: WriteTime) -> Vec<Mutation> {
        let delay = time.0.saturating_sub(self.time.0);
        Vec::from_iter(self.mutations.iter().map(|one| Mutation {
            key: one.key.clone(),
            update: one.update.delayed(delay),
            ..*one
        }))
    }
}

fn by_table(partitions: &[Partition]) -> impl Iterator<Item = &[Partition]> {
    partitions.chunk_by(|a, b| a.table == b.table)
}

pub(crate) fn partitions_bytes(partitions: &[Partition]) -> usize {
    by_table(partitions).map(|run| 20 + 8 * run.len()).sum()
}

/// No encoding of a record with these mutations is longer, apart from its partitions.
pub(crate) fn write_bytes(mutations: &[Mutation]) -> usize {
    let written: usize = mutations.iter().map(|one| 4 + one.encoded_len()).sum();
    RECORD_OVERHEAD + written
}

/// No encoding of the record is longer, apart from its partitions.
pub(crate) fn prepared_bytes(prepared: &Prepared<Arc<WriteIntent>>) -> usize {
    write_bytes(prepared.write.as_ref().map_or(&[], |one| &one.mutations))
}

/// As [`prepared_bytes`], for any record.
pub(crate) fn record_bytes(record: &Record<Arc<WriteIntent>>) -> usize {
    match record {
        Record::Prepared(prepared) => prepared_bytes(prepared),
        Record::Committed(..) => RECORD_OVERHEAD,
    }
}

/// Every prepare lists all partitions, so a table is named only once.
pub(crate) fn put_partitions(out: &mut Vec<u8>, partitions: &[Partition]) {
    put_sized(out, |out| {
        for run in by_table(partitions) {
            out.extend(run.iter().take(1).flat_map(|one| one.table.0.as_bytes()));
            put_sized(out, |out| {
                out.reserve(8 * run.len());
                for one in run {
                    out.extend_from_slice(&one.token.0.to_le_bytes());
                }
            });
        }
    });
}

pub(crate) fn take_partitions(bytes: &mut &[u8]) -> Result<Arc<[Partition]>, MessageError> {
    let (mut bytes, mut partitions) = (take_sized(bytes)?, Vec::new());
    while !bytes.is_empty() {
        let table = TableId(Uuid::from_u128(bytes.try_get_u128()?));
        let (tokens, []) = take_sized(&mut bytes)?.as_chunks() else {
            return Err(MessageError::Truncated);
        };
        let tokens = tokens.iter().map(|one| Token(i64::from_le_bytes(*one)));
        partitions.extend(tokens.map(|token| Partition { table, token }));
    }
    let is_valid = (1..=TransactionLimits::Follower.partitions()).contains(&partitions.len());
    let partitions = is_valid.then(|| partitions.into());
    partitions.ok_or(MessageError::Inconsistent)
}

/// The partitions that an entry or a snapshot has listed so far. Further records of a transaction have an empty list.
#[derive(Default)]
pub(crate) struct Listed(BTreeMap<TransactionId, Arc<[Partition]>>);

impl Listed {
    fn put(&mut self, out: &mut Vec<u8>, id: TransactionId, partitions: &Arc<[Partition]>) {
        let is_listed = self.0.insert(id, Arc::clone(partitions)).is_some();
        put_partitions(out, if is_listed { &[] } else { partitions });
    }

    fn take(
        &mut self,
        bytes: &mut &[u8],
        id: TransactionId,
    ) -> Result<Arc<[Partition]>, MessageError> {
        if let Some(listed) = self.0.get(&id) {
            let partitions = take_sized(bytes)?.is_empty().then(|| Arc::clone(listed));
            return partitions.ok_or(MessageError::Inconsistent);
        }
        Ok(Arc::clone(
            self.0.entry(id).or_insert(take_partitions(bytes)?),
        ))
    }
}

fn put_key(out: &mut Vec<u8>, token: Token, id: TransactionId) {
    out.extend(token.0.to_le_bytes());
    out.extend(id.0.to_be_bytes());
}

fn take_key(bytes: &mut &[u8]) -> Result<(Token, TransactionId), MessageError> {
    let token = Token(bytes.try_get_i64_le()?);
    Ok((token, TransactionId(bytes.try_get_u128()?)))
}

fn put_prepared(
    out: &mut Vec<u8>,
    id: TransactionId,
    prepared: &Prepared<Arc<WriteIntent>>,
    listed: &mut Listed,
) {
    out.push(PREPARED);
    out.extend(prepared.time.0.to_le_bytes());
    out.extend(prepared.archive_time.to_le_bytes());
    listed.put(out, id, &prepared.partitions);
    put_sized(out, |out| {
        if let Some(write) = &prepared.write {
            out.extend(write.truncation.0.to_le_bytes());
            put_mutations(out, &write.mutations);
        }
    });
}

fn take_prepared(
    bytes: &mut &[u8],
    id: TransactionId,
    listed: &mut Listed,
) -> Result<Prepared<Arc<WriteIntent>>, MessageError> {
    let (time, archive_time) = (WriteTime(bytes.try_get_i64_le()?), bytes.try_get_i64_le()?);
    let partitions = listed.take(bytes, id)?;
    let (mut intent, mut write, mut mode) = (take_sized(bytes)?, None, Mode::Shared);
    if !intent.is_empty() {
        mode = Mode::Exclusive;
        write = Some(Arc::new(WriteIntent {
            truncation: WriteTime(intent.try_get_i64_le()?),
            time,
            mutations: take_partition_mutations(intent)?,
        }));
    }
    Ok(Prepared {
        partitions,
        mode,
        write,
        time,
        archive_time,
    })
}

impl RecordChange {
    /// The archive time of the record that it adds.
    pub(crate) const fn archive_time(&self) -> Option<i64> {
        match &self.command {
            Command::Prepare(prepared) => Some(prepared.archive_time),
            Command::Resolve(_) | Command::Forget { .. } => None,
        }
    }

    /// The mutations that it prepares.
    pub(crate) fn mutations(&self) -> &[Mutation] {
        match &self.command {
            Command::Prepare(prepared) => prepared.write.as_ref().map_or(&[], |one| &one.mutations),
            Command::Resolve(_) | Command::Forget { .. } => &[],
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>, listed: &mut Listed) {
        put_key(out, self.token, self.id);
        match &self.command {
            Command::Prepare(prepared) => put_prepared(out, self.id, prepared, listed),
            Command::Resolve(Decision::Commit(time)) => {
                out.push(COMMITTED);
                out.extend(time.0.to_le_bytes());
            }
            Command::Resolve(Decision::Abort) => out.push(ABORTED),
            Command::Forget { is_known } => out.extend([FORGOTTEN, u8::from(*is_known)]),
        }
    }

    pub(crate) fn decode(bytes: &mut &[u8], listed: &mut Listed) -> Result<Self, MessageError> {
        let (token, id) = take_key(bytes)?;
        let command = match bytes.try_get_u8()? {
            PREPARED => Command::Prepare(take_prepared(bytes, id, listed)?),
            COMMITTED => Command::Resolve(Decision::Commit(WriteTime(bytes.try_get_i64_le()?))),
            ABORTED => Command::Resolve(Decision::Abort),
            FORGOTTEN => Command::Forget {
                is_known: bytes.try_get_u8()? != 0,
            },
            other => return Err(MessageError::UnknownVersion(other.into())),
        };
        Ok(Self { token, id, command })
    }
}

/// Before the first record of a group it adds nothing, so that older releases can read the snapshot.
pub(crate) fn put_records(out: &mut Vec<u8>, records: &Records) {
    if !records.is_empty() || records.archive_time != 0 {
        out.push(SNAPSHOT_FORMAT);
        out.extend(records.archive_time.to_le_bytes());
    }
    let mut listed = Listed::default();
    for (token, id, record) in records.iter() {
        put_key(out, token, id);
        match record {
            Record::Prepared(prepared) => put_prepared(out, id, prepared, &mut listed),
            Record::Committed(time, partitions) => {
                out.push(COMMITTED);
                out.extend(time.0.to_le_bytes());
                listed.put(out, id, partitions);
            }
        }
    }
}

/// A commit raises the last write time, so no commit that the snapshot has forgotten is later than that.
pub(crate) fn take_records(
    mut bytes: &[u8],
    last_time: WriteTime,
) -> Result<Records, MessageError> {
    let (mut records, mut listed) = (Vec::new(), Listed::default());
    let archive_time = match bytes.try_get_u8() {
        Ok(SNAPSHOT_FORMAT) => bytes.try_get_i64_le()?,
        Ok(other) => return Err(MessageError::UnknownVersion(other.into())),
        Err(_) => 0,
    };
    while !bytes.is_empty() {
        let key @ (_, id) = take_key(&mut bytes)?;
        let record = match bytes.try_get_u8()? {
            PREPARED => Record::Prepared(take_prepared(&mut bytes, id, &mut listed)?),
            COMMITTED => {
                let time = WriteTime(bytes.try_get_i64_le()?);
                Record::Committed(time, listed.take(&mut bytes, id)?)
            }
            other => return Err(MessageError::UnknownVersion(other.into())),
        };
        records.push((key, record));
    }
    let mut records = Records::restore(records, last_time);
    records.archive_time = archive_time;
    Ok(records)
}
