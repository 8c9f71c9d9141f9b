//! From the tree of a statement to its plan: names are looked up, types are checked, and what is wrong has its place in the
//! text.

mod access;
mod advice;
mod assignment;
mod cell_metadata;
mod clustering;
mod condition;
mod constraint;
mod counter;
mod ddl;
mod describe;
mod drop_unsupported;
mod explain;
mod feed;
mod fragments;
mod function;
mod group;
mod index_hints;
mod list;
mod mask;
mod modify;
mod nearest;
mod parameterize;
mod prepare;
mod reference;
mod relation;
mod resolve;
mod restriction_kind;
mod schema_batch;
mod select;
mod selector;
mod stored_rows;
mod token;
mod transaction;
mod user_code;
mod view;

pub use counter::BatchContents;
pub use explain::PlanSummary;
pub use parameterize::prepare_parameterized;
pub use prepare::{prepare, prepare_for_follower};
pub use schema_batch::{DdlError, apply_ddl, compile_ddl};
pub use user_code::UserCode;
