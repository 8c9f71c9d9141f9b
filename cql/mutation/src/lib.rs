//! Cells, rows, tombstones, partitions; how they merge; what a read asks for and how it is filtered.
//!
//! Rows live as bytes: the stored form, the log form, the form in a memtable and the form in an answer
//! are the same self-contained bytes, so data moves by copying and is never taken apart on its way.
//! `docs/internals/row-format.md` has every byte.
//!
//! ```text
//!  write   RowBuilder ─► RowBuf ─► PartitionUpdate ─► Mutation ─► bytes: log, other shards, other nodes
//!                                                        └─► memtable: merge, shadow
//!          Mutation or its bytes ─► RowMutation, a view of one row ─► log, memtable
//!          bytes of mutations ─► BorrowedBatch, a view of their rows ─► log, memtable
//!  flush   merge with the older row, purge ─► engine
//!  read    ReadCommand ─► Reconciler ◄─ RowSource (memtables, engine) ─► ReadResult
//!                                        └ several replicas: ReplicaRows ─► reconcile ─► ReadResult, repairs
//!  both    ConditionalUpdate, CounterUpdate ─► ReadCommand; with its ReadResult ─► PartitionUpdate
//!  views   Mutation, stored rows ─► ViewUpdater ─► mutations of a materialized view or global index
//! ```
//!
//! Everything is pure: no clock, no randomness, no I/O. The `now` of a read comes with its command, that of a
//! purge with its policy, and merging knows none.
//!
//! # Invariants
//! * [`merge()`], [`PartitionUpdate::merge`] and [`RangeTombstones::merge`] are commutative, associative and
//!   idempotent, down to the bytes; so replaying a log or flushing twice changes nothing.
//! * Merging first and shadowing later gives what shadowing first gives.
//! * Bytes from a disk, a peer or a client never panic and never make us allocate more than a small
//!   multiple of their length; unknown formats and flags are errors, unknown columns are skipped by readers.
//!
//! # Cost
//! A row is one allocation and 19 bytes of overhead for five columns written together.
//! Walking costs about 2 ns a column, merging about 20 ns; a row that a read shows as it is, is copied.

mod row;

mod large;
mod merge;
mod purge;

mod borrowed_batch;
mod clustering;
mod header;
mod mutation;
mod range;
mod row_mutation;
mod update;

mod collection;
mod global_index;
mod list_equality;
mod postings;
mod read;
mod terms;

pub mod cdc;
mod conditional;
mod counter;
mod expiry;
mod fragments;
mod ordered;
mod surviving;
mod view;

mod codec;
mod digest;
mod owned;

pub use borrowed_batch::{BorrowedBatch, BorrowedMutation};
pub use clustering::{ClusteringKey, PARTITION_END, PARTITION_START, Slice, Slices};
pub use codec::DecodeError;
pub use collection::{
    LIST_MIDDLE, assemble_cell_metadata, assemble_collection, element_cells, field_path,
    is_named_by_key,
};
pub use conditional::{
    Calculation, ColumnCondition, Condition, ConditionError, ConditionalResult, ConditionalUpdate,
    ListChange, ListOperation, RowTest, Sign, ValueTest, check_not_null, read_not_null,
};
pub use counter::{CounterFold, CounterUpdate, CounterWriter};
pub use digest::digest_128;
pub use expiry::expiry_of_row;
pub use fragments::{FragmentPage, fragments_table};
pub use global_index::{IndexEntry, index_partition};
pub use header::{PARTITION_HEADER_FORMAT, PartitionHeader, RangeChunks};
pub use large::{
    CellPacker, CellPosition, LargeRow, LongValue, PART_BYTES, RowPart, RowParts,
    WHOLE_ROW_PARTS_MAX, cell_position, generation_of_parts, head_of, liveness_of_parts,
    merge_heads, merge_window, purge, row_of_head, shadow, shadow_part, single_cells,
};
pub use list_equality::ListEquality;
pub use merge::{SHORT_ROW_BYTES, Shadowed, is_worth_deferring, merge, replaces};
pub use mutation::{
    MUTATION_FORMAT, Mutation, MutationHeader, MutationsByPartition, is_one_partition,
};
pub use ordered::merge_in_order;
pub use owned::{Cell, Column, Row, Value};
pub use postings::{
    ANALYSIS_VERSION, IndexedRow, Lookup, OVERFLOW_TERM, Posting, Postings, TermSet, VECTOR_TERM,
    lookups, prefix_end,
};
pub use purge::{PurgePolicy, Purged, purge_dropped};
pub use range::{
    RANGE_CHUNK_FORMAT, RangeTombstone, RangeTombstoneRef, RangeTombstoneRuns, RangeTombstones,
};
pub use read::{
    Candidates, ColumnSet, Comparison, CrossPartitionMerge, CrossPartitionOrder, DirectRead,
    Filter, FilterColumn, FilterRow, FirstRanges, InList, IndexedCondition, LiveRowSink, NamedRows,
    Narrowing, Nearest, Neighbour, Operator, Order, PageLimit, PartitionAction, PartitionHead,
    PartitionRows, Partitions, Position, Predicate, Progress, Ranking, ReadCommand, ReadResult,
    ReadStats, Reconciled, Reconciler, ReplicaRows, ResultPartition, ResultRow, ResultRows, Rounds,
    RowCopies, RowName, RowRead, RowSelection, RowSource, Scorer, ShortRead, SortedRows, SourceEnd,
    Statics, UniqueLookup, WrittenRows, is_prefix_pattern, may_omit_shadowed, merge_wanted,
    reconcile, reconcile_narrowed, slices_after,
};
pub use row::{
    CellRef, CellValue, Cells, ColumnRef, ComplexRef, Deletion, Elements, Liveness, PlainRow,
    PlainValues, ROW_FORMAT, RowBuf, RowBuilder, RowRef, VersionBuf, VersionRef, WrittenClustering,
};
pub use row_mutation::RowMutation;
pub use terms::{TERM_BYTES_MAX, TermMatch, TermTest, analyze, encode_term};
pub use update::{LongCell, OmittedValue, PartitionUpdate, PartitionUpdateBuilder};
pub use view::{
    BaseRewrite, DerivedRows, Difference, Mismatch, PrimaryKey, ViewComparer, flat_row,
};
pub use view::{StrongView, ViewRow, ViewRowError, rewrite_cells};
pub use view::{ViewBudget, ViewUpdate, ViewUpdater, ViewUpdates, retraction_of, view_generation};
