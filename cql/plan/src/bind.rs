//! A plan meets the values of a request: mutations, a read command, and the cells of the answer.

mod applied;
mod calls;
mod cells;
mod condition;
mod conditional;
mod constraint;
mod describe;
mod feed;
mod json;
mod keys;
mod list;
mod nearest;
mod project;
mod read;
mod read_before_write;
mod row_sink;
mod single_row;
mod slices;
mod timeout;
mod token;
mod transaction;
mod write;

pub use applied::{APPLIED, FailureResult, FailureRows};
pub use calls::ComputedValues;
pub use conditional::{BoundConditional, ConditionalBinder};
pub use constraint::check_restored_value;
pub use describe::DescribedObject;
pub use feed::{BoundFeed, FeedFrom};
pub use project::{Groups, PartialStates, PlainRows, RangeAggregates, RowContext, RowCursor};
pub use read::Paging;
pub use read_before_write::{ListUpdates, ReadBeforeWrite, Writes};
pub use row_sink::RowSink;
pub(crate) use timeout::literal_timeout;
pub use transaction::{BoundTransaction, TransactionKeys};
