//! The numbers in the bytes of a row; `docs/internals/row-format.md` draws them.

/// The format byte of a row.
pub const ROW_FORMAT: u8 = 1;
/// The format byte of the head of a large row, which is a row without cells: see [`large`](crate::large).
pub(crate) const HEAD_FORMAT: u8 = 2;
/// The format byte of what is stored in the place of a long value: see [`large`](crate::large).
pub(crate) const REFERENCE_FORMAT: u8 = 3;

/// Row has a marker.
pub(super) const FLAG_MARKER: u8 = 0x01;
/// The marker expires.
pub(super) const FLAG_MARKER_EXPIRES: u8 = 0x02;
/// Row has a row deletion.
pub(super) const FLAG_DELETION: u8 = 0x04;
/// Row has the clustering as written.
pub(super) const FLAG_CLUSTERING: u8 = 0x08;
/// The base time takes eight bytes, not seven.
pub(super) const FLAG_WIDE: u8 = 0x10;
/// All flags this version knows.
pub(super) const KNOWN_FLAGS: u8 =
    FLAG_MARKER | FLAG_MARKER_EXPIRES | FLAG_DELETION | FLAG_CLUSTERING | FLAG_WIDE;

/// Low bits of a column's head: how many numbers are skipped; 7 means that a varint follows.
pub(super) const HEAD_SKIP_MASK: u8 = 0x07;
/// Bits of a head that hold the kind of a cell.
pub(super) const HEAD_KIND_MASK: u8 = 0x18;
/// Bits of a head to shift the kind by.
pub(super) const HEAD_KIND_SHIFT: u8 = 3;
/// The cell's write time is not the base time.
pub(super) const HEAD_TIME: u8 = 0x20;
/// The column is complex.
pub(super) const HEAD_COMPLEX: u8 = 0x40;
/// In the head of a complex column: it has a collection deletion.
pub(super) const HEAD_COMPLEX_DELETION: u8 = 0x08;

/// Kind of cell: a value that stays.
pub(super) const KIND_LIVE: u8 = 0;
/// Kind of cell: a value that expires.
pub(super) const KIND_EXPIRING: u8 = 1;
/// Kind of cell: deleted.
pub(super) const KIND_TOMBSTONE: u8 = 2;
/// Kind of cell: expired, its bytes dropped.
pub(super) const KIND_EXPIRED: u8 = 3;
