//! The other form of an answer: what a replica has, dead or alive, to be compared with what others have.
//!
//! A [`ReadResult`](super::ReadResult) holds what is live, and nobody can say which of two is right about a row that only one
//! of them has: it may be new, or the other one may know that it was deleted. Here every deletion is there, no row is left
//! out by a filter or a limit, and the answer says up to where it knows everything.
//!
//! ```text
//! format 01   00, or 01 and the key of the last partition   count of partitions
//! partition   length, key   00, or 01 and the last position   partition update, as in a mutation
//! ```
//!
//! An answer with [narrowed](super::narrow) rows has format 02, and lists them behind the update of each partition.

use std::collections::BTreeMap;

use cql_schema::Table;
use cql_types::{PartitionKey, Token};

use super::partition_state::{slices_after, slices_up_to};
use super::remaining::RemainingPartitions;
use super::{Order, ReadCommand, RowName};
use crate::clustering::{ClusteringKey, Slice};
use crate::codec::{
    DecodeError, OrTruncated as _, Reader, put_bytes, put_option, put_varint, take_option,
};
use crate::large::CellPosition;
use crate::update::PartitionUpdate;

const ROWS_FORMAT: u8 = 1;
const NARROWED_FORMAT: u8 = 2;
const WHAT: &str = "the rows of a replica";

/// One replica's rows for a command, up to where it stopped reading; made by
/// [`Reconciler::finish_rows`](super::Reconciler::finish_rows).
///
/// It may stop in every partition, where PER PARTITION LIMIT or DISTINCT had enough, and goes on with the next one then.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReplicaRows {
    /// The partitions of which it has something, in the order of the command.
    pub partitions: Vec<PartitionRows>,
    /// The last partition that it knows of; `None` if it has looked at all.
    pub complete_to: Option<(Token, PartitionKey)>,
}

/// One replica's data for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionRows {
    /// The token of `key`; not in the bytes.
    pub token: Token,
    /// The partition key.
    pub key: PartitionKey,
    /// Its deletion, its static row if that is read, the range tombstones in the slices of the command, and the rows in them
    /// with all of their cells, unless they are narrowed.
    pub update: PartitionUpdate,
    /// The rows that are narrowed, each with the place from which cells that are not wanted are left out, if any are.
    pub narrowed: BTreeMap<RowName, Option<CellPosition>>,
    /// The last position that it knows of in reading order; `None` if it has looked at all that is asked for.
    pub complete_to: Option<ClusteringKey>,
}

impl ReplicaRows {
    /// Whether some row is narrowed.
    #[must_use]
    pub fn is_narrowed(&self) -> bool {
        self.partitions.iter().any(|one| !one.narrowed.is_empty())
    }

    /// The bytes of its rows and deletions, as they are encoded.
    #[must_use]
    pub fn byte_count(&self) -> u64 {
        let updates = self.partitions.iter().map(|one| one.update.encoded_len());
        updates.sum::<usize>() as u64
    }

    /// Appends the bytes that go to another node.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let is_narrowed = self.is_narrowed();
        out.push(if is_narrowed {
            NARROWED_FORMAT
        } else {
            ROWS_FORMAT
        });
        put_option(
            self.complete_to.as_ref().map(|(_, key)| key.as_bytes()),
            out,
        );
        put_varint(out, self.partitions.len() as u64);
        for partition in &self.partitions {
            put_bytes(out, partition.key.as_bytes());
            put_option(partition.complete_to.as_deref(), out);
            partition.update.encode(out);
            if is_narrowed {
                put_varint(out, partition.narrowed.len() as u64);
                for (row, cut) in &partition.narrowed {
                    put_option(row.as_deref(), out);
                    put_option(cut.as_deref(), out);
                }
            }
        }
    }

    /// Reads the answer to `command` that fills `bytes`. What is allocated is bounded by a small multiple of them.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong with the bytes, and also if they are in order but no answer to the command: with
    /// partitions or rows that were not asked for, in another order, or without any progress.
    pub fn decode(bytes: &[u8], command: &ReadCommand, table: &Table) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let format = reader.byte().or_truncated(WHAT)?;
        let is_narrowed = format == NARROWED_FORMAT && command.narrowing.is_some();
        if format != ROWS_FORMAT && !is_narrowed {
            return Err(DecodeError::UnknownFormat {
                what: WHAT,
                found: format,
            });
        }
        let remaining = RemainingPartitions::new(command);
        let foreign = DecodeError::Invalid {
            what: "a replica returned a partition that was not requested",
        };
        let complete_to = take_option(&mut reader)?.map(|key| read_key(key, table));
        let complete_to = complete_to.transpose()?;
        let count = reader.count(4).or_truncated(WHAT)?;
        // Not reserved: the shortest partition has a fraction of the bytes that it takes here.
        let mut partitions: Vec<PartitionRows> = Vec::new();
        for _ in 0..count {
            let mut partition = PartitionRows::decode(&mut reader, command, table)?;
            if is_narrowed {
                partition.decode_narrowed(&mut reader, command)?;
            }
            let place = remaining.rank(partition.token, &partition.key);
            let place = place.ok_or(foreign)?;
            let last = partitions.last();
            let last = last.and_then(|last| remaining.rank(last.token, &last.key));
            if last.is_some_and(|last| place <= last) {
                return Err(DecodeError::NotAscending {
                    what: "the partitions of a replica",
                });
            }
            partitions.push(partition);
        }
        reader.finish(WHAT)?;
        if let Some((token, key)) = &complete_to {
            let end = remaining.rank(*token, key).ok_or(foreign)?;
            let last = partitions.last();
            let last = last.and_then(|last| remaining.rank(last.token, &last.key));
            if last.is_some_and(|last| end < last) {
                return Err(DecodeError::Invalid {
                    what: "a replica returned a partition past its reported end position",
                });
            }
        }
        Ok(Self {
            partitions,
            complete_to,
        })
    }
}

impl PartitionRows {
    fn decode(
        reader: &mut Reader<'_>,
        command: &ReadCommand,
        table: &Table,
    ) -> Result<Self, DecodeError> {
        let (token, key) = read_key(reader.bytes().or_truncated(WHAT)?, table)?;
        let complete_to = take_option(reader)?.map(ClusteringKey::new);
        let update = PartitionUpdate::decode(reader)?;
        let partition = Self {
            token,
            key,
            update,
            narrowed: BTreeMap::new(),
            complete_to,
        };
        partition.check(command)?;
        Ok(partition)
    }

    fn decode_narrowed(
        &mut self,
        reader: &mut Reader<'_>,
        command: &ReadCommand,
    ) -> Result<(), DecodeError> {
        for _ in 0..reader.count(2).or_truncated(WHAT)? {
            let row = take_option(reader)?.map(ClusteringKey::new);
            let cut = take_option(reader)?.map(CellPosition::from);
            let narrowing = command.narrowing.as_deref();
            let cursor = narrowing.and_then(|narrowing| narrowing.cursor(&self.key, &row));
            if cursor
                .zip(cut.as_ref())
                .is_some_and(|(cursor, cut)| cut <= cursor)
            {
                return Err(DecodeError::Invalid {
                    what: "a replica truncated a row before its resume position",
                });
            }
            self.narrowed.insert(row, cut);
        }
        Ok(())
    }

    /// Refuses what the command did not ask for.
    fn check(&self, command: &ReadCommand) -> Result<(), DecodeError> {
        let invalid = |what| Err(DecodeError::Invalid { what });
        let resume = command.resume.as_deref();
        let resume = resume.filter(|position| position.key == self.key);
        let done = resume.and_then(|position| position.clustering.as_ref());
        if let (Some(done), Some(last)) = (done, &self.complete_to) {
            let gets_on = match command.order {
                Order::Forward => done < last,
                Order::Reverse => last < done,
            };
            if !gets_on {
                return invalid("a replica stopped before its resume position");
            }
        }
        let slices = slices_after(command, &self.key, resume);
        let slices = slices_up_to(&slices, command.order, self.complete_to.as_ref());
        let PartitionUpdate {
            capture: _,
            deletion: _,
            static_row,
            tombstones,
            rows,
        } = &self.update;
        let is_asked = |start: &[u8], end: &[u8]| {
            slice_at(&slices, start).is_some_and(|slice| end <= slice.end.as_bytes())
        };
        if static_row.is_some() && !command.wants_statics() {
            return invalid("a replica returned a static row that was not requested");
        }
        if !rows.iter().all(|(key, _)| is_asked(key, key)) {
            return invalid("a replica returned a row that was not requested");
        }
        if !tombstones
            .iter()
            .all(|range| is_asked(range.start, range.end))
        {
            return invalid("a replica returned a range tombstone that was not requested");
        }
        Ok(())
    }
}

/// The slice that has a position.
fn slice_at<'s>(slices: &'s [Slice], position: &[u8]) -> Option<&'s Slice> {
    let at = slices.partition_point(|slice| slice.end.as_bytes() <= position);
    slices.get(at).filter(|slice| slice.contains(position))
}

fn read_key(key: &[u8], table: &Table) -> Result<(Token, PartitionKey), DecodeError> {
    let key = PartitionKey::from_slice(key);
    let key = key.map_err(|_| DecodeError::Invalid {
        what: "a replica returned an invalid partition key",
    })?;
    Ok((table.token(&key), key))
}
