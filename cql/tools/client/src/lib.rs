//! What the client commands share: connection flags, a driver session, and quoting.
//!
//! A command adds [`args`] to its own, reads them with [`Options::from_matches`], and calls [`connect`] in a Tokio runtime that has I/O and timers.
//! One that needs two clusters uses [`prefixed_args`] and [`Options::from_prefixed_matches`].

mod connect;
pub mod described;
mod environment;
mod error;
mod kafka;
mod options;
mod quote;
mod routing;
mod token_file;

pub use connect::{connect, connect_with};
pub use cql_types::escape_controls;
pub use environment::{Environment, Job, TunnelError, Tunnels, offload};
pub use error::{Error, describe_failure, level_name};
pub use kafka::{KafkaError, KafkaOptions, KafkaRecord, KafkaTopic, SaslMechanism};
pub use options::{Address, Options, Tls, Verify, args, prefixed_args, seconds};
pub use quote::{quote_identifier, quote_literal, quote_table};
