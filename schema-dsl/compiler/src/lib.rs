//! The compiler of table descriptions: parser, checker, formatter, compatibility check and code generation.
//!
//! ```text
//!  *.tables ─ lex ─ parse ─► ast::File ─ check ─► model::Model ─┬─ codegen   Rust accessors
//!                    └──────── fmt ─► text                      └─ breaking  old model against new, by way of diff
//! ```
//!
//! The build script of the system tables calls [`build`], so an edit here rebuilds most of the node.
//! What a build does not need belongs to `schema-dsl`, which re-exports these modules and states
//! their invariants. Items that are hidden from the documentation are public for that crate only.

pub mod ast;
pub mod breaking;
pub mod build;
pub mod check;
#[doc(hidden)]
pub mod clause;
pub mod codegen;
pub mod codes;
pub mod definition;
pub mod diagnostic;
#[doc(hidden)]
pub mod diff;
pub mod fmt;
pub mod lex;
pub mod model;
pub mod names;
pub mod options;
pub mod parse;
pub mod source;

pub use check::compile;
pub use diagnostic::{Diagnostic, Severity};
pub use source::Sources;
