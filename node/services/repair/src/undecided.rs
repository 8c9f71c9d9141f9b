//! Finds the Paxos values that this node has accepted without seeing their commits.

use cql_types::{PartitionKey, TableId, Token, length_usize};
use node_cluster::ClusterState;
use node_paxos::{Ballot, ProposerId, state_row};
use node_storage::{ExportCursor, RepairSnapshot, SmallRows, SpaceRange, Storage};

use crate::context::CHUNK_BYTES_MAX;
use crate::error::NodeError;

pub(crate) struct Undecided {
    pub(crate) key: PartitionKey,
    pub(crate) token: Token,
    pub(crate) ballot: Ballot,
    /// The ballot of its first proposal, which is its write time.
    pub(crate) origin: Ballot,
}

/// The values in the next page of the Paxos state of a range of a table, and where that ends. Blocks.
pub(crate) fn undecided_page(
    storage: &Storage,
    snapshot: &RepairSnapshot,
    (state, table): (&ClusterState, TableId),
    range: SpaceRange,
    from: &ExportCursor,
) -> Result<(Vec<Undecided>, Option<ExportCursor>), NodeError> {
    let export = |from: &ExportCursor, bytes| {
        storage.export_from(
            &snapshot.rows(),
            table,
            range.companion(),
            from,
            bytes,
            SmallRows::Decoded,
        )
    };
    let mut page = export(from, length_usize(CHUNK_BYTES_MAX / 8))?;
    // The row of a large value comes in pieces, which mean something only together.
    while let Some(inside) = page.next.take_if(|next| !next.cell.is_empty()) {
        let rest = export(&inside, 1)?;
        page.mutations.extend(rest.mutations);
        page.next = rest.next;
    }
    let mut found = Vec::new();
    for pieces in page.mutations.chunk_by(|a, b| a.key == b.key) {
        let rows = pieces
            .iter()
            .flat_map(|piece| &piece.update.rows)
            .map(|(_, row)| row.clone());
        let Some((row, first)) = rows.reduce(|a, b| a.merged(&b)).zip(pieces.first()) else {
            continue;
        };
        let settled = state
            .tablets
            .get(table)
            .and_then(|map| map.repair_times(first.token).paxos_settled_before);
        let acceptor = state_row::parse(row.as_ref(), ProposerId(0))?;
        let proposal = acceptor
            .in_progress()
            .filter(|proposal| Some(proposal.ballot.0) >= settled);
        found.extend(proposal.and_then(|proposal| {
            Some(Undecided {
                key: first.key.clone(),
                token: first.token,
                ballot: proposal.ballot,
                origin: proposal.value.as_ref()?.origin,
            })
        }));
    }
    Ok((found, page.next))
}
