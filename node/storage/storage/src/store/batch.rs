//! A batch: what becomes one frame of the log and visible in one turn.
//!
//! Its bytes, the body of a frame, are in `docs/internals/storage-format.md`.

use cql_mutation::{BorrowedBatch, LongCell, Mutation, OmittedValue, RowBuf, RowMutation};
use cql_types::{Space, WriteTime, length_u32};

use crate::commitlog::TIME_BYTES;
use crate::commitlog::frame::{SharedValue, u32_at, u64_at};
use crate::layout::value::take_bytes;

/// The bytes before the mutations: the assigned time and their count.
const HEADER_BYTES: usize = 12;

/// The bytes before each mutation: its space and its length.
const PREFIX_BYTES: usize = 8;

/// The time that the archive of writes gives one mutation, in place of that of its frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveTime {
    /// The position of the mutation in its batch.
    pub mutation: u32,
    /// Microseconds since 1970.
    pub time: i64,
}

impl ArchiveTime {
    /// The bytes that one takes behind the mutations of a frame.
    pub const BYTES: usize = 12;

    #[inline]
    pub(crate) fn encode_all(times: &[Self], out: &mut Vec<u8>) {
        for one in times {
            out.extend_from_slice(&one.mutation.to_le_bytes());
            out.extend_from_slice(&one.time.to_le_bytes());
        }
    }

    fn decode(bytes: &[u8; Self::BYTES]) -> Self {
        let [a, b, c, d, time @ ..] = *bytes;
        Self {
            mutation: u32::from_le_bytes([a, b, c, d]),
            time: i64::from_le_bytes(time),
        }
    }
}

/// Changes that are logged together and become visible together.
#[derive(Clone, Debug, Default)]
pub struct WriteBatch {
    /// Each change, and the space it goes to.
    pub mutations: Vec<(Space, Mutation)>,
    /// The largest write time (µs) in the batch that this node's clock assigned; the clock starts above it after a restart.
    pub assigned: Option<WriteTime>,
}

impl WriteBatch {
    /// A batch of one change.
    #[must_use]
    pub fn of(space: Space, mutation: Mutation) -> Self {
        Self {
            mutations: vec![(space, mutation)],
            assigned: None,
        }
    }

    /// About the bytes that the batch takes in the log; never less.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        Self::bytes_of(self.mutations.iter().map(|(_, mutation)| mutation))
    }

    /// As [`WriteBatch::encoded_len`], of the batch that these changes would make.
    #[must_use]
    pub fn bytes_of<'m>(mutations: impl IntoIterator<Item = &'m Mutation>) -> usize {
        let each = mutations.into_iter();
        let bytes = each.map(|mutation| PREFIX_BYTES + mutation.encoded_len());
        HEADER_BYTES + bytes.sum::<usize>()
    }

    /// As [`WriteBatch::bytes_of`], for a mutation of one row.
    #[inline]
    pub(crate) fn bytes_of_row(mutation: &RowMutation<'_>) -> usize {
        HEADER_BYTES + PREFIX_BYTES + mutation.encoded_len()
    }

    /// Appends the bytes of a batch that has one mutation of one row.
    #[inline]
    pub(crate) fn encode_row(
        space: Space,
        mutation: &RowMutation<'_>,
        assigned: Option<WriteTime>,
        out: &mut Vec<u8>,
    ) {
        put_header(assigned, 1, out);
        put_mutation(space, out, |out| {
            mutation.encode(out);
            0
        });
    }

    /// As [`WriteBatch::bytes_of`], for borrowed mutations.
    pub(crate) fn bytes_of_borrowed(batch: &BorrowedBatch<'_>) -> usize {
        HEADER_BYTES + PREFIX_BYTES * batch.mutations().len() + batch.encoded_len()
    }

    /// Appends the bytes of a batch whose mutations are encoded already. `spaces` has one for each.
    pub(crate) fn encode_borrowed(
        spaces: &[Space],
        batch: &BorrowedBatch<'_>,
        assigned: Option<WriteTime>,
        out: &mut Vec<u8>,
    ) {
        put_header(assigned, spaces.len(), out);
        for (space, mutation) in spaces.iter().zip(batch.mutations()) {
            put_mutation(*space, out, |out| {
                out.extend_from_slice(mutation.as_bytes());
                0
            });
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(out, |mutation, out| {
            mutation.encode(out);
            0
        });
    }

    /// Takes long values out of rows of more than `row_bytes`, so that log and memtable can share them. `None` if there are
    /// none, as a rule.
    pub(crate) fn share_long(&mut self, row_bytes: usize) -> Option<SharedBody> {
        let is_long = |row: &RowBuf| row.as_bytes().len() > row_bytes;
        let updates = self.mutations.iter().map(|(_, mutation)| &mutation.update);
        let mut rows = updates.flat_map(|update| {
            let rows = update.rows.iter().map(|(_, row)| row);
            rows.chain(&update.static_row)
        });
        if !rows.any(is_long) {
            return None;
        }
        let (mut bytes, mut left_out) = (Vec::new(), Vec::<OmittedValue>::new());
        self.encode_with(&mut bytes, |mutation, out| {
            let known = left_out.len();
            mutation.encode_without_long(row_bytes, out, &mut left_out);
            let new = left_out.iter().skip(known);
            new.map(|value| value.bytes).sum()
        });
        let take = |(_, mutation): &mut (Space, Mutation)| mutation.update.take_long(row_bytes);
        let cells: Vec<Vec<LongCell>> = self.mutations.iter_mut().map(take).collect();
        let values = cells.iter().flatten().map(LongCell::value);
        let shared = left_out.iter().zip(values);
        let shared = shared.map(|(left_out, bytes)| SharedValue {
            at: left_out.at,
            bytes,
        });
        Some(SharedBody {
            bytes,
            shared: shared.collect(),
            cells,
        })
    }

    /// `encode` appends a mutation and answers how many bytes of it are shared.
    fn encode_with(
        &self,
        out: &mut Vec<u8>,
        mut encode: impl FnMut(&Mutation, &mut Vec<u8>) -> usize,
    ) {
        put_header(self.assigned, self.mutations.len(), out);
        for (space, mutation) in &self.mutations {
            put_mutation(*space, out, |out| encode(mutation, out));
        }
    }
}

#[inline]
fn put_header(assigned: Option<WriteTime>, mutations: usize, out: &mut Vec<u8>) {
    // No clock has ever told this time.
    out.extend_from_slice(&assigned.unwrap_or(WriteTime::MIN).0.to_le_bytes());
    out.extend_from_slice(&length_u32(mutations).to_le_bytes());
}

/// `encode` appends the mutation and returns how many bytes of it are shared.
#[inline]
fn put_mutation(space: Space, out: &mut Vec<u8>, encode: impl FnOnce(&mut Vec<u8>) -> usize) {
    out.extend_from_slice(&space.0.to_le_bytes());
    let at = out.len();
    out.extend_from_slice(&[0; 4]);
    let shared = encode(out);
    let length = length_u32(out.len() - at - 4 + shared);
    if let Some(field) = out.get_mut(at..at + 4) {
        field.copy_from_slice(&length.to_le_bytes());
    }
}

/// The body of a frame whose long values are not copied into it.
pub(crate) struct SharedBody {
    pub(crate) bytes: Vec<u8>,
    pub(crate) shared: Vec<SharedValue>,
    /// The same values for the memtable, for each mutation of the batch.
    pub(crate) cells: Vec<Vec<LongCell>>,
}

/// The body of a frame, read piece by piece.
pub(crate) struct BatchReader<'a> {
    pub(crate) assigned: Option<WriteTime>,
    left: u32,
    bytes: &'a [u8],
    at: usize,
}

impl<'a> BatchReader<'a> {
    /// `None` if the bytes are no batch.
    pub(crate) fn new(bytes: &'a [u8]) -> Option<Self> {
        let assigned = WriteTime(u64_at(bytes, 0)?.cast_signed());
        let left = u32_at(bytes, 8)?;
        Some(Self {
            assigned: (assigned != WriteTime::MIN).then_some(assigned),
            left,
            bytes,
            at: HEADER_BYTES,
        })
    }

    /// The time that the log has put behind the mutations, if it was captured, and the times of single mutations.
    pub(crate) fn times(mut self) -> Option<(i64, impl Iterator<Item = ArchiveTime>)> {
        while let Some(next) = self.next() {
            next?;
        }
        let (own, time) = self.bytes.get(self.at..)?.as_chunks();
        let time: [u8; TIME_BYTES] = time.try_into().ok()?;
        Some((
            i64::from_le_bytes(time),
            own.iter().map(ArchiveTime::decode),
        ))
    }

    /// The next space and the bytes of its mutation; `None` at the end, `Some(None)` if the bytes end too early.
    pub(crate) fn next(&mut self) -> Option<Option<(Space, &'a [u8])>> {
        self.left = self.left.checked_sub(1)?;
        let Some(space) = u32_at(self.bytes, self.at) else {
            return Some(None);
        };
        self.at += 4;
        Some(take_bytes(self.bytes, &mut self.at).map(|mutation| (Space(space), mutation)))
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{
        CellRef, ClusteringKey, Liveness, PartitionUpdate, PartitionUpdateBuilder, RowBuilder,
    };
    use cql_schema::ColumnNumber;
    use cql_types::{PartitionKey, Partitioner, TableId, Uuid};

    use super::*;

    fn mutation(update: PartitionUpdate) -> Mutation {
        let key = PartitionKey::from_components(&[b"k"]).unwrap();
        Mutation {
            table: TableId(Uuid::from_bytes([1; 16])),
            token: Partitioner::Murmur3.token(key.as_bytes()),
            partitioner: Partitioner::Murmur3,
            key,
            update,
        }
    }

    fn batch() -> WriteBatch {
        let mut element = RowBuilder::new();
        element.element(
            ColumnNumber(4),
            b"key",
            CellRef::live(WriteTime(5), &[1; 9_000]),
        );
        let mut inserted = RowBuilder::new();
        inserted.liveness(Liveness::non_expiring(WriteTime(5)));
        for (column, bytes) in [(0, 10), (1, 8_000), (2, 20)] {
            inserted.set(ColumnNumber(column), WriteTime(5), &vec![2; bytes]);
        }
        let mut update = PartitionUpdateBuilder::new();
        update
            .row(ClusteringKey::new(b"a"), inserted.take())
            .row(ClusteringKey::new(b"b"), element.take())
            .static_row(
                RowBuilder::new()
                    .set(ColumnNumber(9), WriteTime(5), &[3; 7_000])
                    .take(),
            );
        let short = RowBuilder::new()
            .set(ColumnNumber(1), WriteTime(5), b"short")
            .take();
        let short = PartitionUpdate::of_row(ClusteringKey::new(b"a"), short);
        WriteBatch {
            mutations: [short.clone(), update.finish(), short]
                .map(|update| (Space(1_025), mutation(update)))
                .into(),
            assigned: Some(WriteTime(5)),
        }
    }

    #[test]
    fn a_row_is_logged_as_the_batch_of_its_mutation() {
        let mut batch = batch();
        batch.mutations.truncate(1);
        let (space, mutation) = &batch.mutations[0];
        let row = RowMutation::of(mutation).unwrap();
        let (mut expected, mut bytes) = (Vec::new(), Vec::new());
        batch.encode(&mut expected);
        WriteBatch::encode_row(*space, &row, batch.assigned, &mut bytes);
        assert_eq!(bytes, expected);
        assert_eq!(WriteBatch::bytes_of_row(&row), batch.encoded_len());
    }

    #[test]
    fn borrowed_mutations_are_logged_as_the_batch_of_owned_ones() {
        let mut batch = batch();
        batch.mutations[1].1.update.static_row = None;
        batch.mutations[2].0 = Space(1_027);
        let (mut spaces, mut encodings) = (Vec::new(), Vec::new());
        for (space, mutation) in &batch.mutations {
            let mut bytes = Vec::new();
            mutation.encode(&mut bytes);
            spaces.push(*space);
            encodings.push(bytes);
        }
        let mut borrowed = BorrowedBatch::default();
        for bytes in &encodings {
            borrowed = borrowed.with_mutation(bytes).unwrap();
        }
        let (mut expected, mut bytes) = (Vec::new(), Vec::new());
        batch.encode(&mut expected);
        WriteBatch::encode_borrowed(&spaces, &borrowed, batch.assigned, &mut bytes);
        assert_eq!(bytes, expected);
        assert_eq!(
            WriteBatch::bytes_of_borrowed(&borrowed),
            batch.encoded_len()
        );
    }

    /// The log has the bytes that it would have with copies, and shares them with the memtable.
    #[test]
    fn long_values_are_shared_and_not_copied() {
        let mut batch = batch();
        let mut expected = Vec::new();
        batch.encode(&mut expected);
        assert!(batch.share_long(10_000).is_none());
        let body = batch.share_long(1_000).unwrap();
        assert!(
            body.bytes.len() < 500,
            "{} bytes are copied",
            body.bytes.len()
        );
        let cells: Vec<_> = body.cells.iter().flatten().collect();
        let lengths = body.shared.iter().map(|value| value.bytes.len());
        assert!(lengths.eq([7_000, 8_000, 9_000]));
        for (value, cell) in body.shared.iter().zip(cells) {
            assert_eq!(value.bytes.as_ptr(), cell.value().as_ptr());
        }
        let mut whole = body.bytes;
        for value in body.shared.iter().rev() {
            whole.splice(value.at..value.at, value.bytes.iter().copied());
        }
        assert_eq!(whole, expected);
    }
}
