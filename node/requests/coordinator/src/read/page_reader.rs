//! Reads pages within one deadline and at one level, from the shards and replicas that own their partitions.

use std::sync::Arc;
use std::time::Duration;

use cql_mutation::ReadCommand;
use cql_schema::Table;
use node_cluster::ClusterFeature;
use node_replica::{
    LocalShards, Pager, ReadDeadline, ReadError, ReadHosts, ReadMemory, ReadMode, ReadPage,
    ReadPermit, RequestContext, RoutedParts, route_read,
};

use super::executor::ReplicatedReader;
use super::late_scan::LateScan;
use crate::plan::Replicas;

/// What the reads of one request share.
pub(super) struct PageReader<'r> {
    pub(super) local: &'r LocalShards,
    pub(super) replicated: &'r ReplicatedReader,
    pub(super) memory: &'r ReadMemory,
    pub(super) replicas: Replicas,
    pub(super) context: RequestContext,
    /// The time that the page had in all.
    pub(super) timeout: Duration,
}

impl PageReader<'_> {
    pub(super) fn deadline(&self) -> ReadDeadline {
        ReadDeadline {
            at: self.context.deadline,
            timeout: self.timeout,
        }
    }

    /// Routes a command by the current state, and reads a page of it.
    pub(super) async fn read(
        &self,
        table: &Arc<Table>,
        command: ReadCommand,
        permit: ReadPermit,
    ) -> Result<ReadPage, ReadError> {
        let parts = route_read(&self.local.state(), table, &command, self.replicas.scope())?;
        // Its caller reads on within the same deadline, so a short page would only cost it time.
        self.read_parts(table, command, parts, permit, false, None)
            .await
    }

    /// Reserves memory for a command that is routed, as its rows need it, and reads a page.
    pub(super) async fn read_growing(
        &mut self,
        table: &Arc<Table>,
        command: ReadCommand,
        mut parts: RoutedParts,
    ) -> Result<ReadPage, ReadError> {
        let scan = LateScan::of(&command).filter(|_| may_end(&command));
        loop {
            let (memory, bytes) = (self.memory, command.page.bytes);
            // A replica of 0.5 would answer a small permit with rows from several snapshots of one partition.
            let may_grow = self
                .local
                .state()
                .feature_enabled(ClusterFeature::FINALIZED);
            let deadline = &mut self.context.deadline;
            let permit = if may_grow {
                memory.begin(bytes, deadline).await?
            } else {
                memory.acquire_pausing(bytes, deadline).await?
            };
            let reading =
                self.read_parts(table, command.clone(), parts, permit, true, scan.as_ref());
            match self.context.deadline.run(reading).await {
                // It has given back what it held, and begins again once its client takes responses.
                Ok(Err(ReadError::RowOutgrowsPage)) if memory.is_blocked() => {}
                Ok(page) => return page,
                Err(_) => return Err(self.deadline().timed_out()),
            }
            let state = self.local.state();
            self.context = self.context.at_version(state.topology.version);
            parts = route_read(&state, table, &command, self.replicas.scope())?;
        }
    }

    /// Reads a page of a command that is routed.
    async fn read_parts(
        &self,
        table: &Arc<Table>,
        command: ReadCommand,
        parts: RoutedParts,
        permit: ReadPermit,
        can_restart: bool,
        scan: Option<&LateScan<'_>>,
    ) -> Result<ReadPage, ReadError> {
        let pager = Pager {
            local: self.local,
            read_replicas: async |hosts: &ReadHosts, part: &ReadCommand, mode: ReadMode| {
                let late = scan.filter(|_| self.deadline().is_half_over());
                if let Some(end) = late.and_then(|scan| scan.end_within(part, mode)) {
                    return Ok(end);
                }
                let first_row = late.and_then(|scan| scan.first_row_of(part));
                let (replicated, part) = (self.replicated, first_row.as_deref().unwrap_or(part));
                if self.replicas == Replicas::StronglyConsistent {
                    Box::pin(replicated.strong.read(table, part, mode, self.context)).await
                } else {
                    replicated
                        .read(None, hosts, table, part, mode, self.context)
                        .await
                }
            },
            memory: self.memory,
            table,
            scope: self.replicas.scope(),
            may_end: may_end(&command),
            can_restart,
            deadline: self.deadline(),
        };
        pager.read_page(command, parts, permit).await
    }
}

/// Without a limit of rows nobody could resume, so the response is whole.
const fn may_end(command: &ReadCommand) -> bool {
    command.page.rows != u64::MAX
}

/// One permit serves all reads of the page: waiting for a second one while holding the first could deadlock.
pub(super) fn split(mut page: ReadPage) -> (ReadPage, ReadPermit) {
    match page.permit.take() {
        Some(permit) => (page, permit),
        None => unreachable!("a pager returns its permit with the page"),
    }
}
