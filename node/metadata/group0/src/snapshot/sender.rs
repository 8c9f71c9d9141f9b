//! Sends snapshots to other nodes, a chunk for each request.

use std::collections::BTreeMap;

use cql_mutation::ReadCommand;
use cql_types::HostId;
use node_cluster::{SystemTableCache, group0_tables};
use serde_bytes::ByteBuf;

use super::fetch::{CHUNK_LIMIT, SnapshotMeta};
use crate::features;
use crate::message::{SnapshotChunk, SnapshotRequest};
use crate::raft_group::RaftGroup;
use crate::recovery::markers::UpgradeState;
use crate::state_machine::StateMachine;

/// A snapshot is retained for so many ticks after the last request for it.
const RETENTION_TICKS: u64 = 100;

/// The snapshots that other nodes are fetching.
#[derive(Debug, Default)]
pub(crate) struct SnapshotSender {
    transfers: BTreeMap<HostId, Transfer>,
}

#[derive(Debug)]
struct Transfer {
    id: u64,
    meta: SnapshotMeta,
    tables: SystemTableCache,
    /// The tick of the last request.
    requested_at: u64,
}

impl SnapshotSender {
    /// The chunk for a request; `None` if this node cannot serve it. The first request of a transfer takes the snapshot.
    pub(crate) fn handle_request(
        &mut self,
        from: HostId,
        request: &SnapshotRequest,
        raft: &mut RaftGroup,
        machine: &StateMachine,
        tick: u64,
    ) -> Option<SnapshotChunk> {
        let known = self.transfers.get(&from);
        if known.is_none_or(|transfer| transfer.id != request.transfer) {
            if machine.applied() < request.min_index {
                return None;
            }
            let snapshot = raft.take_snapshot(machine.applied())?;
            let tables = machine.state().system_cache.group0_part();
            let transfer = Transfer {
                id: request.transfer,
                meta: SnapshotMeta {
                    snapshot,
                    schema_version: machine.state().schema.version(),
                    digest: tables.digest(),
                    is_before_upgrade: machine.upgrade != UpgradeState::PostRaft,
                },
                tables,
                requested_at: tick,
            };
            self.transfers.insert(from, transfer);
        }
        let transfer = self.transfers.get_mut(&from)?;
        transfer.requested_at = tick;
        transfer.read(request, machine.versions.features)
    }

    /// Drops the snapshots that nobody fetches any more.
    pub(crate) fn on_tick(&mut self, tick: u64) {
        self.transfers
            .retain(|_, transfer| transfer.requested_at + RETENTION_TICKS > tick);
    }
}

impl Transfer {
    /// `None` if the request is invalid for a version with these features.
    fn read(&self, request: &SnapshotRequest, supported: &[&str]) -> Option<SnapshotChunk> {
        let mut command = ReadCommand::decode(&request.read).ok()?;
        // The sender decides how large a chunk may be.
        command.page = CHUNK_LIMIT;
        let table = group0_tables().find(|table| table.id() == command.table)?;
        if features::of_table(table.id())
            .is_some_and(|feature| !supported.contains(&feature.name()))
        {
            return None;
        }
        let mut rows = Vec::new();
        self.tables.read(&command, table.schema()).encode(&mut rows);
        let snapshot = &self.meta.snapshot;
        Some(SnapshotChunk {
            transfer: request.transfer,
            sequence: request.sequence,
            index: snapshot.index,
            term: snapshot.term,
            members: ByteBuf::from(snapshot.members.encode()),
            schema_version: self.meta.schema_version.as_u128(),
            digest: self.meta.digest,
            is_before_upgrade: self.meta.is_before_upgrade,
            rows: ByteBuf::from(rows),
        })
    }
}
