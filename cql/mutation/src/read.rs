//! Reading: what is asked ([`ReadCommand`]), what is answered ([`ReadResult`]), and the pure way from one
//! to the other ([`Reconciler`]).
//!
//! ```text
//!  memtables ──► RowSource ─┐  for one partition at a time
//!  engine    ──► RowSource ─┼─► Reconciler ─► ReadResult (one buffer) ─► more: Position
//!  header, ranges ──────────┘   merge, shadow, expire, filter, count
//! ```
//!
//! The replica runs it on its shard; the owner of the sources decides when to yield, because the reconciler works in
//! steps, and counts what it does in them.
//!
//! A short slice of one partition takes a [`DirectRead`] instead, which copies no row before its result.
//!
//! Where several replicas answer and do not agree, each of them is asked for [`ReplicaRows`], with all that is dead, and
//! [`reconcile()`] runs the reconciler once more over these.

mod align;
mod candidates;
mod columns;
mod command;
mod cross_partition;
mod direct;
mod emit;
mod filter;
mod in_list;
mod indexed;
mod items;
mod large;
mod named_rows;
mod narrow;
mod nearest;
mod next_source;
mod page;
mod partition_state;
mod plain_rows;
mod position;
mod ranking;
mod reconcile;
mod remaining;
mod repair;
mod replicas;
mod result;
mod rounds;
mod row_read;
mod rows;
mod scorer;
mod selection;
mod source;
mod unique_lookup;
mod wanted;

pub use align::reconcile_narrowed;
pub use candidates::Candidates;
pub use columns::ColumnSet;
pub use command::{Order, Partitions, ReadCommand, Statics};
pub use cross_partition::{CrossPartitionMerge, CrossPartitionOrder};
pub use direct::{DirectRead, LiveRowSink, WrittenRows};
pub use filter::{Comparison, Filter, FilterColumn, FilterRow, Operator, Predicate};
pub use in_list::InList;
pub use indexed::{IndexedCondition, is_prefix_pattern};
pub(crate) use items::OwnedItems;
pub use named_rows::NamedRows;
pub use narrow::{Narrowing, RowName};
pub use nearest::Nearest;
pub use page::PageLimit;
pub use partition_state::slices_after;
pub use position::Position;
pub use ranking::{Neighbour, Ranking};
pub use reconcile::{PartitionAction, PartitionHead, Progress, Reconciler};
pub use replicas::{Reconciled, ShortRead, reconcile};
pub(crate) use result::{ITEM_PARTITION, ITEM_ROW};
pub use result::{ReadResult, ReadStats, ResultPartition, ResultRow, ResultRows};
pub use rounds::Rounds;
pub use row_read::RowRead;
pub use rows::{PartitionRows, ReplicaRows};
pub use scorer::Scorer;
pub use selection::RowSelection;
pub use source::{FirstRanges, RowCopies, RowSource, SortedRows, SourceEnd, may_omit_shadowed};
pub use unique_lookup::UniqueLookup;
pub use wanted::merge_wanted;
