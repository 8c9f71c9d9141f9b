//! The one way in which commands and nodes reach a backup location.
//!
//! ```text
//! node ─► Repositories ─ threads, bytes in flight ─► Repository ─ encryption ─► Store: directory, S3 or memory
//! command ─────────────────────────────────────────► Repository
//! ```
//!
//! - A [`Location`] says where the objects are. It has no secrets, so it can be stored and sent.
//! - A [`Repository`] is an open location. It encrypts all objects or none, and its callers see the same names and sizes either way.
//! - [`Repositories`] opens locations with the credentials and keys of a node. The simulator gives it `SimStores`.
//!
//! The crate knows nothing of what the objects contain.

mod bucket;
mod credentials;
mod directory;
mod directory_listing;
mod election;
mod error;
mod http;
mod keyring;
mod library;
mod location;
mod objects;
mod real;
mod renewal;
mod repositories;
mod repository;
mod retirement;
mod s3_error;
#[cfg(false)] // For rustfmt, which does not see the declaration below.
mod sim;
mod storage_class;
mod store;
#[cfg(test)]
mod tests;
mod workers;
mod wrapped;

pub use credentials::{Credentials, fuzz_credentials};
pub use error::{Error, Fault};
pub use http::https_get;
pub use keyring::{Access, FORMAT_1_FOLDERS, has_encrypted_format_1};
pub use location::{AllowedLocations, Location};
pub use real::{RealStores, open_store};
pub use repositories::{Repositories, Resources};
pub use repository::Repository;
pub use storage_class::StorageClass;
pub use store::{Conditional, Listing, OBJECT_BYTES_MAX, Object, Store, Stores};

node_env::simulation_only! {
    mod sim;
    pub use sim::{SimFaults, SimStores};
}
