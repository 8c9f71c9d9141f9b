//! From the tree of a statement to its plan: names are looked up, types are checked, and what is wrong has its place in the
//! text.

mod drop_unsupported;
mod clustering;
mod assignment;
mod restriction_kind;
mod ddl;
mod describe;
mod explain;
mod cell_metadata;
mod group;
mod list;
mod modify;
mod prepare;
mod relation;
mod resolve;
mod select;
mod selector;
mod token;

pub use prepare::prepare;
