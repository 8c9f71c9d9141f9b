//! TLS for clients and between nodes; the only crate that names the library.
//!
//! A handshake signs and verifies for up to some milliseconds, so its steps run in a [`FairOffload`](node_env::FairOffload) beside the shards.
//! Records are encrypted on the thread of their connection, one for all frames of a write.
//!
//! [`ClientTls`] and [`NodeTls`] are values. New certificates make new ones, and connections that are open keep theirs.

mod algorithms;
mod certificate;
mod client_failure;
mod clients;
mod cql_client;
mod credentials;
mod end_entity;
mod errors;
mod handshake;
mod https;
mod identity;
mod internode;
mod pem;
#[cfg(test)]
mod tests;
mod truststore;
mod verifier;

pub use client_failure::ClientFailure;
pub use clients::{CertificateNames, ClientTls, TlsSession};
pub use cql_client::{CqlClientTls, PemFile, SYSTEM_BUNDLES, Verification};
pub use credentials::{Credentials, check_cipher_suites};
pub use errors::{TlsError, explain_error};
pub use handshake::{TLS_HANDSHAKE, TLS_HANDSHAKE_FAILURE};
pub use https::HttpsTls;
pub use internode::NodeTls;
pub use truststore::Truststore;
