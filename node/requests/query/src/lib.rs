//! Sessions, prepared statements, execution, result sets, events.
//!
//! ```text
//! socket ─► inbound ──► connection ─► exec ─► cql-plan ─► coordinator
//!    ▲                     ▲                                 │
//!    │                     └─ events                         │
//!    └───── outbound ◄─ unsynced ◄─ response ◄───────────────┘
//! ```
//!
//! Everything here belongs to one shard, but for the [`StatementCache`] and the `RequestMemory`, which the shards share.
//! Its counters and the list of its clients can be read from anywhere.
//!
//! # Cost of an EXECUTE that this shard owns
//! One cache look-up, one allocation for the key and one for the row (or the copied rows), no task, no queue; a share of
//! one read and one write of the socket.

mod arrivals;
mod arriving_queue;
mod audit;
mod authorization;
pub mod bugs;
mod client_memory;
mod client_registry;
mod clients;
mod connection;
mod counters;
mod events;
mod exec;
mod failure;
mod features;
mod held;
mod inbound;
mod latency;
mod limits;
mod login;
mod login_delay;
mod login_kind;
mod look_ahead;
mod network_access;
mod other_writes;
mod outbound;
mod password_login;
mod peek;
mod plan_cache;
mod policy;
mod progress;
mod rate_limit;
mod read_ahead;
mod read_only;
mod readmission;
mod request_memory;
mod responder;
mod response;
mod rights;
mod routing;
mod service;
mod session;
mod shedding;
mod standby_positions;
mod statement;
mod statement_cache;
mod statement_id;
pub mod stats;
mod time_slice;
mod unsynced;
mod values;

pub use audit::ANONYMOUS;
pub use client_registry::{ConnectedClient, ConnectedClients};
pub use clients::Clients;
pub use connection::{CloseReason, serve, serve_as};
pub use counters::{AccessCounters, OpenConnection, RequestCounters};
pub use cql_plan::KeyLimits;
pub use events::EventHub;
pub use exec::Executor;
pub use latency::Latencies;
pub use limits::{QueryLimits, QueryOptions};
pub use login::reject_connection;
pub use login_delay::{LoginAttempt, LoginDelayed};
pub use network_access::check_origin;
pub use password_login::{LoginThrottle, PasswordError, PasswordLogin};
pub use peek::fuzz_peek;
pub use policy::{Audit, Authentication, CertificateMapping, Policy, Selection};
pub use read_only::ReadOnlyQuery;
pub use routing::ShardAwareness;
pub use service::Service;
pub use statement_cache::StatementCache;

use cql_protocol::{SchemaChange, SchemaChangeKind, SchemaTarget};
use cql_schema::{ChangeKind, ChangeTarget};

/// A schema change as clients are told.
#[must_use]
pub fn schema_event(change: &cql_schema::SchemaChange) -> SchemaChange {
    let name = || change.name.as_deref().unwrap_or_default().to_owned();
    SchemaChange {
        change: match change.change {
            ChangeKind::Created => SchemaChangeKind::Created,
            ChangeKind::Updated => SchemaChangeKind::Updated,
            ChangeKind::Dropped => SchemaChangeKind::Dropped,
        },
        keyspace: change.keyspace.to_string(),
        target: match change.target {
            ChangeTarget::Keyspace => SchemaTarget::Keyspace,
            ChangeTarget::Table => SchemaTarget::Table(name()),
            ChangeTarget::Type => SchemaTarget::Type(name()),
            ChangeTarget::Function => SchemaTarget::Function {
                name: name(),
                argument_types: change.argument_types.clone(),
            },
            ChangeTarget::Aggregate => SchemaTarget::Aggregate {
                name: name(),
                argument_types: change.argument_types.clone(),
            },
        },
    }
}

#[cfg(test)]
mod tests;
