//! Values as JSON, both ways, in the forms that the JSON page of Apache Cassandra's CQL reference lists.
//!
//! A type leads through the text, so numbers keep all their digits. Any value may also be given as a string that holds it.
//!
//! Cost: a text is scanned once for each level of its type.

mod read;
mod write;

pub use read::{fields, from_json};
pub use write::{object, to_json};

/// The most bytes that so many may become, either way.
///
/// Two characters can stand for a user type with thousands of null fields, and the escapes in a key of a map double with each level.
fn bytes_max(given: usize) -> usize {
    given.saturating_add(2 << 10).min(1 << 20) * 64
}
