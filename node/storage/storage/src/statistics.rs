//! What a node knows about its stored data without reading it: what is large, and what expires when.
//!
//! Ingests and compactions report through an `observer`. The `worker` thread acts on the reports, and saves them in a `file`.

pub(crate) mod file;
pub(crate) mod observer;
pub(crate) mod shared;
pub(crate) mod worker;
