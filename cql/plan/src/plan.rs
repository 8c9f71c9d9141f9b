//! Statement plans, as plain values: made by `compile`, read by `bind` and by EXPLAIN.

mod condition;
mod elements;
mod key_values;
mod prepared;
mod projection;
mod read;
mod restrictions;
mod schema_batch;
mod transaction;
mod write;

pub use prepared::{DescribePlan, ExplainPlan, Prepared, PreparedKind};
pub use projection::{Projection, ResultColumn};
pub use read::ReadPlan;
pub(crate) use read::{FeedPlan, NearestTerm, PositionTerm};
pub use schema_batch::SchemaBatchPlan;
pub use transaction::TransactionPlan;
pub use write::{BatchPlan, WritePlan};

pub(crate) use condition::{ConditionTerm, ConditionTest, Conditions};
pub(crate) use elements::{ElementSelector, NamedElements};
pub(crate) use key_values::{TupleSet, TupleTerm, ValueSet};
pub(crate) use projection::{Aggregated, Grouping, Item, PLAIN_CLUSTERING_MAX, PlainItem, Source};
pub(crate) use restrictions::{
    ClusteringRestriction, FilterTerm, FilterTest, Like, PrefixPart, RangeBound, RangeOp,
    Restrictions, TOKEN_NAME, TermsTest, TokenBound, TokenTerm,
};
pub(crate) use transaction::{
    LetPlan, ReferenceTest, Selected, TransactionResult, TransactionWrite,
};
pub(crate) use write::{Action, Index, JsonRow, ListEnd, Operation, Target};
