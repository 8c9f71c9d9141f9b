//! Compiles and runs the Java bodies of user-defined functions.
//!
//! ```text
//!  body ─lexer─► tokens ─parser─► ast ─check─► instructions ─interpreter─► result
//!                                        └────── library ──────┘
//! ```
//!
//! # Invariants
//! * A body computes what it computes in Cassandra, or [`compile`] refuses it. `docs/reference/java.md` lists the
//!   exceptions.
//! * A body reaches nothing but its arguments, the statement's time and the request's seed: there is no clock, I/O or reflection.
//! * Work and memory are charged before they are spent, unless they are linear in what has been charged.
//! * Every recursion has a fixed bound, whatever the body and its values are.

#![expect(
    clippy::cast_possible_truncation,
    reason = "Java's narrowing conversions are Rust's, and the limits keep lengths within 31 bits"
)]

mod ast;
mod check;
mod constants;
mod error;
mod interpreter;
mod lexer;
mod library;
mod limits;
mod operators;
mod parser;
mod program;
mod regex;
mod runtime;
mod time;
mod type_budget;
mod types;
mod value;

pub use check::Signature;
pub use error::{CompileError, Failure};
pub use library::library_members;
pub use limits::{BODY_BYTES_MAX, MEMORY_MAX, STEPS_MAX};
pub use program::{Budget, Program, State, compile};
pub use regex::parser::parse_pattern;
pub use runtime::float_text::float_text;
