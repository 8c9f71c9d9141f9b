//! Rows as merge operands, by which a flush reads nothing, in an engine that [supports them](backend::Feature::Merge).
//!
//! # Invariants
//! * Only whole rows of user tables, and their Paxos state, become operands. Headers, chunks, heads, parts and view rows are put.
//! * No operand lies above a head or a view row.
//! * A flush of operands purges nothing, since it does not know what their tombstones shadow.

pub(crate) mod operator;
pub(crate) mod rule;
mod write_times;
