//! What `coordinator` and `participant` share of transactions: their steps, their records, and the reports on them.
//!
//! `docs/internals/transactions.md` has the protocol and its reasons.

pub(crate) mod encoding;
pub(crate) mod injection_points;
pub(crate) mod limits;
pub(crate) mod overdue;
pub(crate) mod records;
pub(crate) mod report;
pub(crate) mod shared;
pub(crate) mod step;
