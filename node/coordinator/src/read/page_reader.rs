//! Reads pages within one deadline and at one level, from the shards and replicas that own their partitions.

use std::sync::Arc;

use cql_mutation::ReadCommand;
use cql_schema::Table;
use cql_types::Consistency;
use node_replica::{
    LocalShards, Pager, ReadDeadline, ReadError, ReadHosts, ReadMemory, ReadMode, ReadPage,
    ReadPermit, RoutedParts, Scope, route_read,
};

use super::executor::ReplicatedReader;

/// What the reads of one request share.
pub(super) struct PageReader<'r> {
    pub(super) local: &'r LocalShards,
    pub(super) replicated: &'r ReplicatedReader,
    pub(super) memory: &'r ReadMemory,
    pub(super) level: Consistency,
    pub(super) scope: Scope,
    pub(super) deadline: ReadDeadline,
}

impl PageReader<'_> {
    /// Routes a command by the current state, and reads a page of it.
    pub(super) async fn read(
        &self,
        table: &Arc<Table>,
        command: ReadCommand,
        permit: ReadPermit,
    ) -> Result<ReadPage, ReadError> {
        let parts = route_read(&self.local.state(), table, &command, self.scope)?;
        self.read_parts(table, command, parts, permit).await
    }

    /// Reads a page of a command that is routed.
    pub(super) async fn read_parts(
        &self,
        table: &Arc<Table>,
        command: ReadCommand,
        parts: RoutedParts,
        permit: ReadPermit,
    ) -> Result<ReadPage, ReadError> {
        let pager = Pager {
            local: self.local,
            read_replicas: async |hosts: &ReadHosts, part: &ReadCommand| {
                self.replicated
                    .read(
                        hosts,
                        table,
                        part,
                        self.level,
                        ReadMode::Paged,
                        self.deadline.at,
                    )
                    .await
            },
            memory: self.memory,
            table,
            scope: self.scope,
            // Without a limit of rows nobody could resume, so the response is whole.
            may_end: command.page.rows != u64::MAX,
            deadline: self.deadline,
        };
        pager.read_page(command, parts, permit).await
    }
}

/// One permit serves all reads of the page: waiting for a second one while holding the first could deadlock.
pub(super) fn split(mut page: ReadPage) -> (ReadPage, ReadPermit) {
    match page.permit.take() {
        Some(permit) => (page, permit),
        None => unreachable!("a pager returns its permit with the page"),
    }
}
