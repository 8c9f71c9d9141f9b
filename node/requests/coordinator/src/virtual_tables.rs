//! The interface to virtual tables: nothing of them is stored, and their rows are made when they are read.

use std::pin::Pin;
use std::sync::Arc;

use cql_mutation::{Mutation, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::TableId;
use node_replica::{ReadError, WriteError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The right to make rows.
pub type VirtualReadPermit = OwnedSemaphorePermit;

/// A response on its way.
pub type VirtualRead = Pin<Box<dyn Future<Output = Result<ReadResult, ReadError>>>>;

/// A write to a stored system table; durable when it ends.
pub type SystemWrite = Pin<Box<dyn Future<Output = Result<(), WriteError>>>>;

/// The virtual tables of a node, as one of its shards sees them.
pub trait VirtualTables {
    /// Whether a table is one of them.
    fn has(&self, table: TableId) -> bool;

    /// Limits how many reads make rows at a time.
    fn permits(&self) -> Arc<Semaphore>;

    /// Serves a read as a replica would, from the rows that there are at this moment; a later page may see those of an
    /// earlier one. The permit is released when the work is done, or soon after the response is dropped.
    fn read(
        &self,
        permit: VirtualReadPermit,
        table: &Arc<Table>,
        command: ReadCommand,
    ) -> VirtualRead;

    /// Does what clients have written, or nothing.
    ///
    /// # Errors
    /// [`WriteError::Rejected`] says what cannot be.
    fn write(&self, mutations: &[Mutation]) -> Result<(), WriteError>;

    /// Begins a superuser's write to stored system tables; `None` if the mutations have none of those.
    fn write_stored(&self, mutations: &[Mutation]) -> Option<SystemWrite>;
}
