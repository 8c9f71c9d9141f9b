//! One row as self-contained bytes: stored, logged, kept in a memtable and sent in the same form.
//!
//! ```text
//! format  flags  base time   [marker]  [row deletion]  [written clustering]  columns ...
//!   01    1 byte 7 or 8 bytes
//!
//! column, simple   head  [number]  [time]  ttl, expiry | deleted at   length  value
//! column, complex  head  [number]  [deletion]  body length u32        elements ...
//! element          head  length path  [time]  ...                     as in a simple column
//! ```
//!
//! `docs/internals/row-format.md` has every byte. Times are differences to the base time, expiry and deletion
//! seconds differences to the second of their write time, column numbers differences to the
//! number before: a row of five columns written at one time costs 19 bytes beside its values.
//!
//! # Invariants of a row that [`RowRef::parse`] accepts, [`RowBuilder`] makes and [`merge`](crate::merge()) keeps
//! * Columns ascend by number, elements by path (bytes).
//! * Nothing in it is shadowed by its own row deletion or its own collection deletion.
//! * The base time is that of the marker; without one, of the row deletion; else of the first thing.
//!   So equal content is equal bytes.
//! * The write time of the clustering as written is at least that of everything written with it.
//!
//! Reading a row allocates nothing and costs about 2 ns a column.

mod builder;
mod cell;
mod check;
mod columns;
mod format;
mod front;
mod plain;
mod plain_row;
mod version;
mod view;
mod write;

pub use builder::RowBuilder;
pub use cell::{CellRef, CellValue, Deletion, Liveness};
pub(crate) use columns::RawColumn;
pub use columns::{Cells, ColumnRef, ComplexRef, Elements};
pub use format::ROW_FORMAT;
pub(crate) use format::{HEAD_FORMAT, REFERENCE_FORMAT};
pub(crate) use front::Front;
pub use front::WrittenClustering;
pub(crate) use plain_row::WantedCells;
pub use plain_row::{PlainRow, PlainValues};
pub use version::{VersionBuf, VersionRef};
pub use view::{RowBuf, RowRef};
pub(crate) use write::{HEADER_BYTES, Header, RowWriter};
