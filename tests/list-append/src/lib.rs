//! Checks that a history of transactions on lists is strictly serializable.
//!
//! The method is that of Elle (Kingsbury and Alvaro, VLDB 2020). Transactions read whole lists and append values that are unique, so
//! each read shows the order of all earlier writes to its key. That gives the dependencies between the transactions. The history is
//! strictly serializable if these, together with the order in real time, form no cycle.
//!
//! A cell with a TTL counts as a list of its own, to which its expiry appends one value at a moment that no client knows.

mod check;
mod graph;
mod history;
#[cfg(test)]
mod tests;

pub use check::{Anomaly, check};
pub use graph::Dependency;
pub use history::{Key, Outcome, Transaction, Value, expiring_cell};
