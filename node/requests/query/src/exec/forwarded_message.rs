//! The statement of a transaction on its way to its leader, and the result on its way back.
//!
//! `docs/internals/transactions.md` has both formats.

use bytes::{Buf as _, Bytes};
use cql_mutation::ReadResult;
use cql_plan::{BindContext, KeyLimits, RowSink};
use cql_types::{Bound, Seconds, Uuid, WriteTime, length_u32};
use node_coordinator::Evaluation;

use super::offload::VALUES_PER_SLICE;

/// A leader plans and binds a statement within one time slice.
const STATEMENT_BYTES_MAX: usize = VALUES_PER_SLICE;
const TEXT_BYTES_MAX: usize = VALUES_PER_SLICE / 4;

/// A result is sent to the client after the write, so it must be sure to fit a frame.
const RESULT_BYTES_MAX: usize = 1 << 20;

/// These stand in the place of a length.
const NULL: u32 = u32::MAX;
const UNSET: u32 = u32::MAX - 1;
const BEGIN_ROW: u32 = u32::MAX - 2;

/// All that a leader needs to evaluate a transaction as its coordinator would. The coordinator has authorized it.
#[derive(Debug)]
pub(super) struct ForwardedStatement<'s> {
    /// The version of the coordinator's schema.
    pub(super) schema: Uuid,
    /// The ID of the columns by which the coordinator describes the result.
    pub(super) columns: [u8; 16],
    pub(super) context: BindContext,
    /// Whether the client gets masked values.
    pub(super) shows_masks: bool,
    /// The coordinator's [guardrails on sizes](node_auth::Guardrails::large_data), if they apply to the table.
    pub(super) size_limits: [Option<u32>; 5],
    pub(super) keyspace: Option<&'s str>,
    pub(super) text: &'s str,
    /// The values of the markers, and the results of the functions that were called before it was bound.
    pub(super) values: Vec<Bound<&'s [u8]>>,
}

fn put_value(out: &mut Vec<u8>, value: Bound<&[u8]>) {
    match value {
        Bound::Value(bytes) => {
            out.extend(length_u32(bytes.len()).to_le_bytes());
            out.extend_from_slice(bytes);
        }
        Bound::Null => out.extend(NULL.to_le_bytes()),
        Bound::Unset => out.extend(UNSET.to_le_bytes()),
    }
}

fn take_value<'b>(bytes: &mut &'b [u8]) -> Option<Bound<&'b [u8]>> {
    Some(match bytes.try_get_u32_le().ok()? {
        NULL => Bound::Null,
        UNSET => Bound::Unset,
        length => {
            let (value, rest) = bytes.split_at_checked(length as usize)?;
            *bytes = rest;
            Bound::Value(value)
        }
    })
}

fn take_text<'b>(bytes: &mut &'b [u8]) -> Option<&'b str> {
    match take_value(bytes)? {
        Bound::Value(text) if text.len() <= TEXT_BYTES_MAX => std::str::from_utf8(text).ok(),
        Bound::Value(_) | Bound::Null | Bound::Unset => None,
    }
}

impl<'s> ForwardedStatement<'s> {
    /// Returns `None` if it is too large to be forwarded.
    pub(super) fn encode(&self) -> Option<Vec<u8>> {
        if self.text.len() > TEXT_BYTES_MAX {
            return None;
        }
        let BindContext {
            timestamp,
            node_time,
            now,
            unique,
            statement,
            key_limits,
        } = self.context;
        let mut out = Vec::with_capacity(256 + self.text.len());
        out.extend(self.schema.as_bytes());
        out.extend(self.columns);
        for time in [timestamp.0, node_time, now.0] {
            out.extend(time.to_le_bytes());
        }
        out.extend(unique.to_le_bytes());
        for number in [statement, key_limits.partitions, key_limits.rows] {
            out.extend(number.to_le_bytes());
        }
        out.push(self.shows_masks.into());
        for limit in self.size_limits {
            out.extend(limit.unwrap_or(NULL).to_le_bytes());
        }
        for text in [self.keyspace.unwrap_or_default(), self.text] {
            put_value(&mut out, Bound::Value(text.as_bytes()));
        }
        for value in &self.values {
            put_value(&mut out, *value);
        }
        (out.len() <= STATEMENT_BYTES_MAX).then_some(out)
    }

    /// Returns `None` if it is malformed.
    pub(super) fn decode(mut bytes: &'s [u8]) -> Option<Self> {
        if bytes.len() > STATEMENT_BYTES_MAX {
            return None;
        }
        let schema = Uuid::from_u128(bytes.try_get_u128().ok()?);
        let columns = bytes.try_get_u128().ok()?.to_be_bytes();
        let context = BindContext {
            timestamp: WriteTime(bytes.try_get_i64_le().ok()?),
            node_time: bytes.try_get_i64_le().ok()?,
            now: Seconds(bytes.try_get_i64_le().ok()?),
            unique: bytes.try_get_u64_le().ok()?,
            statement: bytes.try_get_u16_le().ok()?,
            key_limits: KeyLimits {
                partitions: bytes.try_get_u16_le().ok()?,
                rows: bytes.try_get_u16_le().ok()?,
            },
        };
        let shows_masks = bytes.try_get_u8().ok()? != 0;
        let mut size_limits = [None; 5];
        for limit in &mut size_limits {
            *limit = Some(bytes.try_get_u32_le().ok()?).filter(|most| *most != NULL);
        }
        let keyspace = Some(take_text(&mut bytes)?).filter(|name| !name.is_empty());
        let (text, mut values) = (take_text(&mut bytes)?, Vec::new());
        while !bytes.is_empty() {
            values.push(take_value(&mut bytes)?);
        }
        Some(Self {
            schema,
            columns,
            context,
            shows_masks,
            size_limits,
            keyspace,
            text,
            values,
        })
    }
}

/// Encodes the result of a forwarded transaction.
pub(super) struct ResultWriter {
    out: Vec<u8>,
    is_too_large: bool,
}

impl ResultWriter {
    /// It begins with the counts of what was read.
    pub(super) fn new(found: &[ReadResult]) -> Self {
        let mut out = Vec::with_capacity(128);
        out.push(0);
        let counts: [u64; 3] = [
            found.iter().map(ReadResult::row_count).sum(),
            found.iter().map(|one| one.stats.rows_scanned).sum(),
            found.iter().map(|one| one.stats.tombstones).sum(),
        ];
        for count in counts {
            out.extend(count.to_le_bytes());
        }
        Self {
            out,
            is_too_large: false,
        }
    }

    fn has_room(&mut self, value_bytes: usize) -> bool {
        self.is_too_large |= self.out.len() + size_of::<u32>() + value_bytes > RESULT_BYTES_MAX;
        !self.is_too_large
    }

    /// Returns `None` if the result is too large.
    pub(super) fn finish(mut self, has_writes: bool) -> Option<Bytes> {
        *self.out.first_mut()? = has_writes.into();
        (!self.is_too_large).then(|| self.out.into())
    }
}

impl RowSink for ResultWriter {
    fn begin_row(&mut self) {
        if self.has_room(0) {
            self.out.extend(BEGIN_ROW.to_le_bytes());
        }
    }

    fn cell(&mut self, value: Option<&[u8]>) {
        if self.has_room(value.map_or(0, <[u8]>::len)) {
            put_value(&mut self.out, value.map_or(Bound::Null, Bound::Value));
        }
    }
}

/// What the leader has found, and the cells for [`write_result`]. A transaction counts as applied if it has written.
pub(super) fn decode_result(mut bytes: &[u8]) -> Option<(Evaluation, &[u8])> {
    let evaluation = Evaluation {
        is_applied: bytes.try_get_u8().ok()? != 0,
        rows: bytes.try_get_u64_le().ok()?,
        rows_scanned: bytes.try_get_u64_le().ok()?,
        tombstones: bytes.try_get_u64_le().ok()?,
        found: None,
    };
    Some((evaluation, bytes))
}

/// Returns `None` if the cells are malformed.
pub(super) fn write_result(mut cells: &[u8], sink: &mut impl RowSink) -> Option<()> {
    while !cells.is_empty() {
        if let Some(rest) = cells.strip_prefix(&BEGIN_ROW.to_le_bytes()) {
            sink.begin_row();
            cells = rest;
            continue;
        }
        match take_value(&mut cells)? {
            Bound::Value(value) => sink.cell(Some(value)),
            Bound::Null => sink.cell(None),
            Bound::Unset => return None,
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement<'s>(text: &'s str, value: &'s [u8]) -> ForwardedStatement<'s> {
        ForwardedStatement {
            schema: Uuid::from_u128(1),
            columns: *b"0123456789abcdef",
            context: BindContext {
                timestamp: WriteTime(2),
                node_time: 3,
                now: Seconds(4),
                unique: 5,
                statement: 6,
                key_limits: KeyLimits {
                    partitions: 7,
                    rows: 8,
                },
            },
            shows_masks: true,
            size_limits: [Some(0), None, Some(9), None, None],
            keyspace: Some("k"),
            text,
            values: vec![Bound::Null, Bound::Unset, Bound::Value(value)],
        }
    }

    #[test]
    fn a_statement_survives_its_encoding_and_no_prefix_passes_for_it() {
        let sent = statement("text", b"value");
        let (bytes, expected) = (sent.encode().unwrap(), format!("{:?}", Some(&sent)));
        for length in 0..=bytes.len() {
            let decoded = format!("{:?}", ForwardedStatement::decode(&bytes[..length]));
            assert_eq!(decoded == expected, length == bytes.len());
        }
    }

    #[test]
    fn a_large_statement_is_not_forwarded() {
        let text = "x".repeat(TEXT_BYTES_MAX + 1);
        assert_eq!(statement(&text, b"").encode(), None);
        let value = vec![0; STATEMENT_BYTES_MAX];
        assert_eq!(statement("text", &value).encode(), None);
    }

    #[test]
    fn a_result_survives_its_encoding_unless_it_is_too_large() {
        let result = |value: &[u8]| {
            let mut writer = ResultWriter::new(&[]);
            for cell in [Some(value), None] {
                writer.begin_row();
                writer.cell(cell);
            }
            writer.finish(true)
        };
        let bytes = result(b"value").unwrap();
        let ((evaluation, cells), mut again) =
            (decode_result(&bytes).unwrap(), ResultWriter::new(&[]));
        assert_eq!(write_result(cells, &mut again), Some(()));
        assert_eq!(again.finish(evaluation.is_applied).unwrap(), bytes);
        let truncated = &cells[..cells.len() - 1];
        assert_eq!(write_result(truncated, &mut ResultWriter::new(&[])), None);
        assert_eq!(result(&vec![0; RESULT_BYTES_MAX]), None);
    }
}
