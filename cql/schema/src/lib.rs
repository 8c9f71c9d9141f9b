//! Immutable keyspaces, tables and types; a schema change is a pure function from a change and a schema to a delta.
//!
//! A [`Schema`] is a value: cloning it copies one pointer, and everyone who holds one sees the same
//! tables to the end of his work.
//! [`apply`] takes a [`Change`] (what a DDL statement asks for, with types and options still as text),
//! the schema of the moment and a [`Proposer`] (the source of fresh ids), checks every rule, and
//! answers with a [`Delta`]: the next schema, what changed in it object by object, and the events
//! that clients are told.
//! Nothing here reads a clock, draws a random number or knows how a schema is stored.
//!
//! Data flow: statement → `Change` → [`apply`] → `Delta` → (group 0 writes its rows) → the same
//! objects come back through [`Schema::from_parts`].
//!
//! Cost: finding a table by id or by name is a search in a sorted map; finding a column is a
//! binary search over a table's columns, by number one array access. A change copies the list of
//! keyspaces, the types and functions of one of them, and the paths to the tables that it changes.
//!
//! Invariants: column numbers are unique within a table for ever, also after DROP and ADD of the
//! same name; columns are ordered (partition key, clustering key, static by name, regular by name);
//! a table's types name only user types of its own keyspace, and those are always the current ones.
//! Materialized views and global indexes are tables of their keyspace too, and change in one delta with their base table.

mod annotation;
mod builder;
pub mod cdc;
mod cdc_state;
mod column;
mod constraint;
mod derived;
mod function;
mod index;
mod index_choice;
mod keyspace;
mod mask;
mod options;
mod persistent_map;
mod replication;
mod schema;
mod staging;
mod standby;
mod table;
mod types;
mod view;

mod apply;
mod batch;
mod change;
mod delta;
mod error;
mod function_definition;
mod names;

mod describe;

pub use annotation::{AnnotationKind, Annotations, TypePart};
pub use apply::{DataCenter, DryRun, Proposer, apply, cancel_conversion, finish_conversion};
pub use batch::{BATCH_STATEMENTS_MAX, check_batch_length, check_batch_step};
pub use builder::TableBuilder;
pub use change::{
    AlterKeyspace, AlterTable, AlterTableAction, AlterType, AlterTypeAction, AlterView, Annotate,
    AnnotationTarget, Change, ColumnDefinition, CreateAggregate, CreateFunction, CreateIndex,
    CreateKeyspace, CreateTable, CreateType, CreateView, DropFunction, DropIndex, DropKeyspace,
    DropTable, DropType, DropView, FailedBuild, IndexedColumn, LikeOptions, Properties,
    PropertyValue,
};
pub use column::{Column, ColumnId, ColumnKind, ColumnNumber, DroppedColumn};
pub use constraint::{Comparison, Constraint};
pub use delta::{ChangeKind, ChangeTarget, Delta, Diff, SchemaChange, function_events};
pub use derived::{ViewParts, index_table};
pub use describe::{
    Internals, describe_aggregate, describe_function, describe_index, describe_keyspace,
    describe_keyspace_only, describe_table, describe_table_briefly, describe_table_in,
    describe_type, describe_type_in, describe_virtual_table,
};
pub use error::{SchemaError, SchemaErrorKind};
pub use function::{Compiled, Signature, UserAggregate, UserFunction};
pub use function_definition::function_type;
pub use index::{
    Analysis, Case, Index, IndexClass, IndexParts, IndexTarget, Language, SasiMode, Tokenizer,
    VectorIndex,
};
pub use index_choice::{Lookup, choose_index};
pub use keyspace::{Keyspace, KeyspaceKind, Tablets};
pub use mask::Mask;
pub use options::{
    CdcOptions, MAX_TTL_SECONDS, OptionMap, Preimage, RateLimit, SpeculativeRetry, TableOptions,
    TabletOptions, TombstoneGc, TombstoneGcMode, TransactionalMode,
};
pub use persistent_map::{MapChange, MapEntries, MapKey, PersistentMap};
pub use replication::{Replication, ReplicationError};
pub use schema::Schema;
pub use staging::{STAGING_PREFIX, check_not_staging, is_staging_name};
pub use standby::{STANDBY_POSITIONS, STANDBY_POSITIONS_COMMENT, Standby, StandbyState};
pub use table::{Dependents, SystemWrites, Table, TableParts, TablePartsError};
pub use types::{RawUserType, resolve_user_types};
pub use view::{MaterializedView, View, ViewKind};
