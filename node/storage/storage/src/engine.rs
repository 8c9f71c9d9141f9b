//! What lies between the node and its engine: the wrappers around it, and the forms in which it stores and summarizes rows.

mod blocking_guard;
pub(crate) mod compression;
pub(crate) mod operands;
pub(crate) mod panic_safe;
pub(crate) mod properties;
pub(crate) mod stored_rows;
