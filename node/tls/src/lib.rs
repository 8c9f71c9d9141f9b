//! TLS for clients and between nodes; the only crate that names the library.
//!
//! A handshake signs and verifies for up to some milliseconds, so its steps run in a [`Lane`](node_env::Lane) beside the shards.
//! Records are encrypted on the thread of their connection, one for all frames of a turn.
//!
//! [`ClientTls`] and [`NodeTls`] are values. New certificates make new ones, and connections that are open keep theirs.

mod clients;
mod credentials;
mod handshake;
mod nodes;

pub use clients::{CertificateNames, ClientTls, Encrypted};
pub use credentials::{Credentials, TlsError};
pub use handshake::{TLS_HANDSHAKE, TLS_REFUSAL};
pub use nodes::NodeTls;
