//! Large rows: a head, and parts that lie apart from it.
//!
//! ```text
//! position  number of the column, u16 big-endian, then the path of the element; positions order as bytes
//! head      format 02, else as a row: marker, row deletion, clustering as written, collection deletions
//! part      a row that holds only cells: those from its own position up to the position of the next part;
//!           where it is stored, a long value lies apart from it, in pieces (`pieces`)
//!
//!         head │ part at ''      │ part at 2 'k07' │ part at 2 'k31' │ part at 5 ''
//!              │ columns 0 and 1 │                 │                 │
//! ```
//!
//! The row is the merge of its head and its parts. Merging is commutative, so the holder of such a row changes, reads
//! and writes only the parts that an update or a reader touches, and never has the row in one piece.
//!
//! # Invariants
//! * Every cell has one home: the last part that begins at or before its position; if there is none, a new first part,
//!   which begins at the empty position. So a part may vanish, and its neighbour takes over what would belong to it.
//! * Where parts begin is decided when they are written. Two holders of versions of one row may divide it
//!   differently: [`merge_window`] brings them together piece by piece.
//! * A head stands for its parts: shadowing and purging it may leave nothing in it, but never take it away.
//! * A part in memory may hold what the deletions of its head shadow; the reader applies them.
//!   A stored part holds nothing of that, or purging the deletion would bring it back.

mod deletions;
mod generation;
mod head;
mod long_value;
mod pieces;
mod position;
mod row;
mod split;
mod window;

pub(crate) use deletions::Deletions;
pub use deletions::shadow_part;
pub use generation::{generation_of_parts, liveness_of_parts};
pub(crate) use head::liveness_of;
pub use head::{head_of, merge_heads, purge, row_of_head, shadow, single_cells};
pub(crate) use long_value::{long_value, take_long};
pub use pieces::LongValue;
pub(crate) use position::compare as compare_position;
pub use position::{CellPosition, cell_position};
pub use row::{LargeRow, RowParts};
pub use split::CellPacker;
pub(crate) use split::{CellWriter, PositionedCell, cells};
pub use window::{RowPart, merge_window};

/// How long parts usually are. Changing an element costs the part that it lies in; reading one, too.
pub const PART_BYTES: usize = 64 << 10;

/// A row of more parts than this is a large one.
pub const WHOLE_ROW_PARTS_MAX: usize = 4;
