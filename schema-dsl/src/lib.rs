//! A compiler for table descriptions: parser, checker, formatter, compatibility check, documents, code generation.
//!
//! One `.tables` file describes system tables or an application's own tables.
//! Types and properties are CQL's; only what CQL lacks is new: names for tuple fields, enums, where a table lives,
//! documentation and history.
//!
//! ```text
//!  *.tables ─ lex ─ parse ─► ast::File ─ check ─► model::Model ─┬─ codegen   Rust accessors
//!                    │                                          ├─ cql       DDL
//!                    └──────── fmt ─► text                      ├─ doc       Markdown
//!                                                               ├─ graph     DOT
//!                                                               ├─ statements  types of declared CQL
//!                                                               ├─ breaking  old model against new
//!  DESCRIBE output ─ import ─► definition::Schema ─┬────────────┴─ plan      CQL from one to the other
//!                                                  └─► text
//! ```
//!
//! `plan` and `breaking` share one comparison, `diff`. The stages from `lex` to `codegen`, with `fmt` and `breaking`, are the crate `schema-compiler`, which is all that a
//! build script needs. `cql`, `import` and `plan` are the crate `schema-plan`. This crate re-exports both and adds the other tools.
//!
//! Every stage returns `(T, Vec<Diagnostic>)`: what it understood, and everything it found wrong.
//! Nothing stops at the first error, and a bad file never stops the checking of a good one.
//!
//! Invariants:
//! * diagnostics carry a stable code, a span, a cause and a hint, and come out sorted by place;
//! * `fmt` is idempotent, loses no comment, and refuses a file with syntax errors;
//! * the number of a column never depends on later columns, so that adding one moves no stored data;
//! * output is a function of the input text alone: no clock, no environment, no hash order.
//!
//! Cost: everything is linear in the text; a hundred tables take a few milliseconds.

pub mod doc;

#[cfg(feature = "generate")]
pub mod generate;

pub mod graph;

pub mod statements;

#[cfg(feature = "cli")]
pub mod cli;

#[cfg(feature = "cli")]
mod git;

#[cfg(feature = "lsp")]
pub mod lsp;

#[cfg(feature = "cli")]
mod cluster;

#[cfg(feature = "cli")]
mod console;

pub use statements::compile;

#[doc(hidden)]
pub use schema_compiler::diff;

#[doc(inline)]
pub use schema_compiler::{
    Diagnostic, Severity, Sources, ast, breaking, build, check, codegen, codes, definition,
    diagnostic, fmt, lex, model, names, options, parse, source,
};

#[doc(inline)]
pub use schema_plan::{cql, import, plan};
