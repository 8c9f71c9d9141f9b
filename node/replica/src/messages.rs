//! The bodies of the RPC verbs between coordinators and replicas. All releases must agree on these bytes; `testdata/verbs.txt`
//! pins them.

#[doc(hidden)]
pub mod fuzz;
mod fuzz_updates;
pub mod hints;
pub(crate) mod mutations;
pub mod read;
pub mod response;
pub mod traced;
pub mod update;
pub mod write;
