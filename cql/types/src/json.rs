//! Values as JSON, both ways, in the forms that the JSON page of Apache Cassandra's CQL reference lists.
//!
//! A type leads through the text, so numbers keep all their digits. Any value may also be given as a string that holds it.
//!
//! Cost: a text is scanned once for each level of its type.

mod read;
mod write;

pub use read::{fields, from_json};
pub use write::{object, to_json};
