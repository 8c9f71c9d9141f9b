//! The cluster as a value: schema, nodes, tablets, replicas; immutable and pure.
//!
//! ```text
//! local store ── SystemTableCache ──► load ──► ClusterState ── Arc ──► every shard, every request
//!                    │                        │
//!                    └─ changed rows ─► reload┘    costs what has changed
//! ```
//!
//! A request loads the state once and uses it to its end; nothing here waits, locks or asks a clock.

mod drain;
mod schema_events;
mod system_cache;
mod incarnation;
mod identity;
mod load;
mod system_keyspaces;
mod placement;
mod reload;
mod schema_rows;
mod state;
mod tablet;
mod topology;

pub use drain::{Drain, VersionHold};
pub use schema_events::schema_events;
pub use system_cache::SystemTableCache;
pub use incarnation::truncation_id;
pub use identity::StoredIdentity;
pub use load::{LoadError, SCHEMA_VERSION_KEY, load};
pub use system_keyspaces::{group0_tables, cached_columns, system_keyspace_rows, stored_tables, missing_option_defaults};
pub use placement::{Seat, leave_out, place, usual_tablet_count};
pub use reload::{Reloaded, reload};
pub use schema_rows::{ColumnPart, rows_of_delta, rows_of_keyspace};
pub use state::{ClusterState, LocalNode, SpaceAssignment, history_key};
pub use tablet::{Tablet, TabletMap, TabletMapError, TabletReplica, Tablets};
pub use topology::{ClusterNode, NodeAddresses, Topology, topology_key};
