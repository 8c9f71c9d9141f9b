//! Zstandard for the tables that ask for it.
//!
//! Tables share the engine's files, whose blocks have LZ4. So rows are compressed one by one, above the engine, and a
//! dictionary that is trained on the rows of their space stands in for their neighbours. All other code sees plain rows.
//!
//! A dictionary is durable before a row uses it, and stays as long as its space. Flushes compress with the newest one, and
//! compactions bring older rows to it, or back to plain ones.

pub(crate) mod catalog;
pub(crate) mod codec;
pub(crate) mod compaction;
pub(crate) mod engine;
pub(crate) mod stored;
pub(crate) mod training;
