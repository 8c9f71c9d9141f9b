//! Writing a row in one pass.

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime, length_u32};

use super::cell::{CellRef, CellValue, Deletion, Liveness};
use super::columns::RawColumn;
use super::format::{
    FLAG_CLUSTERING, FLAG_DELETION, FLAG_MARKER, FLAG_MARKER_EXPIRES, FLAG_WIDE, HEAD_COMPLEX,
    HEAD_COMPLEX_DELETION, HEAD_KIND_SHIFT, HEAD_SKIP_MASK, HEAD_TIME, KIND_EXPIRED, KIND_EXPIRING,
    KIND_LIVE, KIND_TOMBSTONE, ROW_FORMAT,
};
use super::front::WrittenClustering;
use crate::codec::{put_bytes, put_signed, put_varint};

/// The header size of a row with neither deletions nor expiry.
pub(crate) const HEADER_BYTES: usize = 9;

/// A longer path gets this much room behind it, for its cell.
const LONG_PATH_BYTES: usize = 64 << 10;

/// The front of a row: everything before its columns.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Header<'a> {
    pub(crate) liveness: Option<Liveness>,
    pub(crate) deletion: Option<Deletion>,
    pub(crate) clustering: Option<WrittenClustering<'a>>,
}

impl Header<'_> {
    /// Drops what the row deletion shadows.
    #[must_use]
    pub(crate) fn normalized(mut self) -> Self {
        if let Some(deletion) = self.deletion {
            self.liveness = self
                .liveness
                .filter(|marker| !deletion.shadows(marker.timestamp));
            self.clustering = self
                .clustering
                .filter(|written| !deletion.shadows(written.timestamp));
        }
        self
    }

    fn base(&self) -> Option<WriteTime> {
        let marker = self.liveness.map(|marker| marker.timestamp);
        marker.or(self.deletion.map(|deletion| deletion.timestamp))
    }

    #[inline]
    fn write(&self, base: WriteTime, out: &mut Vec<u8>) {
        let low = base.0.to_le_bytes();
        let wide = (base.0 << 8) >> 8 != base.0;
        let mut flags = if wide { FLAG_WIDE } else { 0 };
        if let Some(marker) = self.liveness {
            flags |= FLAG_MARKER;
            if marker.ttl != 0 {
                flags |= FLAG_MARKER_EXPIRES;
            }
        }
        if self.deletion.is_some() {
            flags |= FLAG_DELETION;
        }
        if self.clustering.is_some() {
            flags |= FLAG_CLUSTERING;
        }
        let [a, b, c, d, e, f, g, h] = low;
        if wide {
            out.extend_from_slice(&[ROW_FORMAT, flags, a, b, c, d, e, f, g, h]);
        } else {
            out.extend_from_slice(&[ROW_FORMAT, flags, a, b, c, d, e, f, g]);
        }
        if let Some(marker) = self.liveness
            && marker.ttl != 0
        {
            put_expiry(out, base, marker.ttl, marker.expires_at);
        }
        if let Some(deletion) = self.deletion {
            match self.liveness {
                Some(_) => put_deletion(out, base, deletion),
                None => put_second(out, base, deletion.deleted_at),
            }
        }
        if let Some(written) = self.clustering {
            put_time(out, base, written.timestamp);
            put_bytes(out, written.bytes);
        }
    }
}

/// Appends one row to a buffer: the header, then columns ascending, elements ascending.
///
/// Holds no reference to the buffer, so that a builder can own both.
#[derive(Debug, Clone, Default)]
pub(crate) struct RowWriter<'a> {
    header: Header<'a>,
    /// Known as soon as the header is written.
    base: Option<WriteTime>,
    next_number: u32,
    /// The complex column being written: where its body length is.
    open: Option<usize>,
}

impl<'a> RowWriter<'a> {
    /// Begins a row; `header` is written with the first thing that follows, or by [`RowWriter::finish`].
    pub(crate) fn new(header: Header<'a>) -> Self {
        Self {
            header,
            base: None,
            next_number: 0,
            open: None,
        }
    }

    /// Begins a row and writes its header, for a caller that knows the first thing that follows.
    pub(crate) fn begin(
        header: Header<'_>,
        first: WriteTime,
        out: &mut Vec<u8>,
    ) -> RowWriter<'static> {
        let base = header.base().unwrap_or(first);
        header.write(base, out);
        RowWriter {
            header: Header::default(),
            base: Some(base),
            next_number: 0,
            open: None,
        }
    }

    /// Whether a complex column is open.
    pub(crate) const fn is_open(&self) -> bool {
        self.open.is_some()
    }

    #[inline]
    fn base(&mut self, first: WriteTime, out: &mut Vec<u8>) -> WriteTime {
        match self.base {
            Some(base) => base,
            None => self.write_header(first, out),
        }
    }

    fn write_header(&mut self, first: WriteTime, out: &mut Vec<u8>) -> WriteTime {
        let base = self.header.base().unwrap_or(first);
        self.header.write(base, out);
        self.base = Some(base);
        base
    }

    /// Appends a simple column. `number` must be larger than those before.
    #[inline(always)]
    pub(crate) fn cell(&mut self, number: ColumnNumber, cell: &CellRef<'_>, out: &mut Vec<u8>) {
        let skipped = u32::from(number.0) - self.next_number;
        if let CellRef {
            ttl: 0,
            value: CellValue::Live(value),
            ..
        } = cell
            && self.base == Some(cell.timestamp)
            && let (Ok(skipped @ 0..HEAD_SKIP_MASK), Ok(len @ 0..0x80)) =
                (u8::try_from(skipped), u8::try_from(value.len()))
        {
            // The usual cell, without the branches of the general form.
            out.reserve(2 + value.len());
            out.extend_from_slice(&[skipped, len]);
            out.extend_from_slice(value);
            self.next_number = u32::from(number.0) + 1;
            return;
        }
        self.any_cell(number, cell, out);
    }

    #[inline(never)]
    fn any_cell(&mut self, number: ColumnNumber, cell: &CellRef<'_>, out: &mut Vec<u8>) {
        let base = self.base(cell.timestamp, out);
        self.put_head(number, cell_head(base, cell), out);
        put_cell(out, base, cell);
    }

    /// Appends a column as it lies in another row with the same base. Its number must be larger than those before.
    #[inline]
    pub(crate) fn raw(&mut self, column: &RawColumn<'_>, out: &mut Vec<u8>) {
        let base = self.base(column.base, out);
        debug_assert_eq!(
            base, column.base,
            "changing the base would change the timestamps"
        );
        self.put_head(column.number, column.kind, out);
        out.extend_from_slice(column.bytes);
    }

    /// Appends a simple column of another row: its bytes if both rows count times from the same base.
    #[inline]
    pub(crate) fn copy(&mut self, column: &RawColumn<'_>, out: &mut Vec<u8>) {
        if self.base(column.timestamp, out) == column.base {
            self.raw(column, out);
        } else if let Some(cell) = column.cell() {
            self.cell(column.number, &cell, out);
        }
    }

    /// The base time, if what was given so far decides it.
    pub(crate) fn known_base(&self) -> Option<WriteTime> {
        self.base.or(self.header.base())
    }

    /// Begins a complex column. Its elements and [`RowWriter::close_complex`] must follow.
    ///
    /// `first` is the write time of the first element, for a column without deletion.
    pub(crate) fn open_complex(
        &mut self,
        number: ColumnNumber,
        deletion: Option<Deletion>,
        first: WriteTime,
        out: &mut Vec<u8>,
    ) {
        let base = self.base(deletion.map_or(first, |deletion| deletion.timestamp), out);
        match deletion {
            None => self.put_head(number, HEAD_COMPLEX, out),
            Some(deletion) => {
                self.put_head(number, HEAD_COMPLEX | HEAD_COMPLEX_DELETION, out);
                put_deletion(out, base, deletion);
            }
        }
        self.open = Some(out.len());
        out.extend_from_slice(&[0; 4]);
    }

    /// Appends an element to the open column. `path` must be larger than those before.
    pub(crate) fn element(&mut self, path: &[u8], cell: &CellRef<'_>, out: &mut Vec<u8>) {
        let base = self.base(cell.timestamp, out);
        out.push(cell_head(base, cell));
        if path.len() > LONG_PATH_BYTES && path.len() > out.capacity() - out.len() {
            // Otherwise the few bytes behind the path would move it to a buffer of twice the size.
            out.reserve(path.len() + LONG_PATH_BYTES);
        }
        put_bytes(out, path);
        put_cell(out, base, cell);
    }

    /// Ends the open complex column, if there is one.
    pub(crate) fn close_complex(&mut self, out: &mut [u8]) {
        self.close_before(0, out);
    }

    /// Ends a row whose last value, of so many bytes, is still to be put behind what is written.
    pub(crate) fn finish_before(mut self, value_bytes: usize, out: &mut [u8]) {
        self.close_before(value_bytes, out);
    }

    fn close_before(&mut self, bytes: usize, out: &mut [u8]) {
        let Some(at) = self.open.take() else { return };
        let len = length_u32(out.len() - at - 4 + bytes);
        if let Some(slot) = out.get_mut(at..at + 4) {
            slot.copy_from_slice(&len.to_le_bytes());
        }
    }

    /// Ends the row.
    pub(crate) fn finish(mut self, out: &mut Vec<u8>) {
        self.close_complex(out);
        if self.base.is_none() {
            let alone = self
                .header
                .clustering
                .map_or(WriteTime(0), |written| written.timestamp);
            self.write_header(alone, out);
        }
    }

    #[inline]
    fn put_head(&mut self, number: ColumnNumber, bits: u8, out: &mut Vec<u8>) {
        put_head(&mut self.next_number, number, bits, out);
    }
}

/// Appends the head of a column; `next_number` is the one behind the column before it.
#[inline]
pub(super) fn put_head(next_number: &mut u32, number: ColumnNumber, bits: u8, out: &mut Vec<u8>) {
    let skipped = u32::from(number.0) - *next_number;
    *next_number = u32::from(number.0) + 1;
    match u8::try_from(skipped) {
        Ok(skipped) if skipped < HEAD_SKIP_MASK => out.push(bits | skipped),
        _ => {
            out.push(bits | HEAD_SKIP_MASK);
            put_varint(out, u64::from(skipped) - u64::from(HEAD_SKIP_MASK));
        }
    }
}

#[inline]
fn cell_head(base: WriteTime, cell: &CellRef<'_>) -> u8 {
    let kind = match cell.value {
        CellValue::Live(_) if cell.ttl == 0 => KIND_LIVE,
        CellValue::Live(_) => KIND_EXPIRING,
        CellValue::Tombstone { .. } => KIND_TOMBSTONE,
        CellValue::Expired => KIND_EXPIRED,
    };
    let time = if cell.timestamp == base { 0 } else { HEAD_TIME };
    (kind << HEAD_KIND_SHIFT) | time
}

/// The cell after its head (and, of an element, its path).
#[inline]
fn put_cell(out: &mut Vec<u8>, base: WriteTime, cell: &CellRef<'_>) {
    if cell.timestamp != base {
        put_time(out, base, cell.timestamp);
    }
    match cell.value {
        CellValue::Live(value) => {
            if cell.ttl != 0 {
                put_expiry(out, cell.timestamp, cell.ttl, cell.expires_at);
            }
            put_bytes(out, value);
        }
        CellValue::Tombstone { deleted_at } => put_second(out, cell.timestamp, deleted_at),
        // A time to live of 0 cannot expire; the smallest that can stands for it.
        CellValue::Expired => put_expiry(out, cell.timestamp, cell.ttl.max(1), cell.expires_at),
    }
}

#[inline]
fn put_time(out: &mut Vec<u8>, base: WriteTime, time: WriteTime) {
    put_signed(out, time.0.wrapping_sub(base.0));
}

fn put_deletion(out: &mut Vec<u8>, base: WriteTime, deletion: Deletion) {
    put_time(out, base, deletion.timestamp);
    put_second(out, deletion.timestamp, deletion.deleted_at);
}

/// Time to live, then expiry as the difference to write time plus time to live.
fn put_expiry(out: &mut Vec<u8>, timestamp: WriteTime, ttl: u32, expires_at: Seconds) {
    put_varint(out, u64::from(ttl));
    put_second(
        out,
        timestamp,
        Seconds(expires_at.0.wrapping_sub(i64::from(ttl))),
    );
}

fn put_second(out: &mut Vec<u8>, timestamp: WriteTime, second: Seconds) {
    put_signed(out, second.0.wrapping_sub(timestamp.seconds().0));
}
