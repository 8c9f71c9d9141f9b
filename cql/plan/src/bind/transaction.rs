//! A transaction with its values.
//!
//! ```text
//! TransactionPlan ─ bind(values) ─► BoundTransaction, and what it locks ─ evaluate(rows) ─► result, mutations
//! ```
//!
//! Binding finds all keys, and all errors that do not depend on the rows. Evaluation may run several times.

mod binder;
mod calls;
mod conditional;
mod evaluate;
mod reads;
mod references;

pub use binder::TransactionKeys;
pub use evaluate::BoundTransaction;
