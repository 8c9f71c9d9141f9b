//! Table descriptions from and to CQL, and the plan that takes one schema to another.
//!
//! `schema-dsl` re-exports this crate and tests it. It is apart so that `messina copy`, which compares schemas too,
//! is not built again when a command or the template of a typed client changes.

pub mod cql;

pub mod import;

pub mod plan;

#[doc(no_inline)]
pub use schema_compiler::{
    Diagnostic, Severity, Sources, ast, codes, definition, diagnostic, diff, fmt, lex, model,
    names, options, parse, source,
};
