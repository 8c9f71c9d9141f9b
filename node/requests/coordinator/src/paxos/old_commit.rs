//! The update with which a commit is sent again.
//!
//! # Invariant
//! No replica records a commit without its effect: it would no longer finish the value that it has accepted, and a majority of
//! such replicas would look settled. But an old update must not undo a delete whose tombstone is purged. So an old commit
//! carries what is left of its update on a replica that has applied it.

use cql_mutation::cdc::Capture;
use cql_mutation::{
    PartitionUpdate, PartitionUpdateBuilder, Partitions, ReadCommand, Slice, Slices,
};
use cql_types::{Consistency, HostId};
use node_env::injected_bug;
use node_paxos::{Ballot, Value};
use node_replica::{ReadError, ReadMode, RequestContext, WriteCause, WriteError};

use super::round::Acceptors;
use super::service::Paxos;

/// A commit that is still on its way to some replicas costs no read. It counts as such for the grace of its table, within these
/// bounds in seconds.
const RECENT_MIN_S: u32 = 2;
const RECENT_MAX_S: u32 = 60;

/// The most rows, and about the most bytes, of one read.
const PAGE_ROWS: usize = 256;
const PAGE_BYTES: u64 = 256 << 10;

/// `holders` are acceptors that have the commit of `value` under `ballot`.
pub(super) async fn update_to_resend(
    paxos: &Paxos,
    acceptors: &Acceptors,
    holders: &[HostId],
    ballot: Ballot,
    value: &Value,
) -> Result<PartitionUpdate, WriteError> {
    let (table, token) = (&acceptors.partition.table, acceptors.partition.token);
    let (now, written) = (
        paxos.ballots.clock.expiry_seconds(),
        value.origin.0.seconds(),
    );
    if injected_bug!(paxos.bugs, CommitWithoutUpdate)
        && ballot.0.seconds() < now.before(table.options.gc_grace_seconds.max(3 * 3_600))
    {
        return Ok(PartitionUpdate::default());
    }
    let update = value.update()?;
    let grace_s = table
        .options
        .tombstone_gc
        .grace_s(table.options.gc_grace_seconds);
    let is_recent = if table.options.tombstone_gc.awaits_repair() {
        let is_past_grace = written < now.before(grace_s);
        written >= now.before(RECENT_MAX_S)
            && !acceptors
                .state
                .may_have_purged(table, token, written, is_past_grace)
    } else {
        written >= now.before(grace_s.clamp(RECENT_MIN_S, RECENT_MAX_S))
    };
    assert!(
        !holders.is_empty(),
        "no acceptor has the commit of {ballot:?}"
    );
    // A pending replica may not have been streamed the rows yet.
    let holder = acceptors.state.route(table.id).and_then(|route| {
        let mut complete = route.replica_sets(token).read.iter().map(|one| one.host);
        complete.find(|host| holders.contains(host))
    });
    let Some(holder) = holder.filter(|_| !is_recent) else {
        return Ok(update);
    };
    match Box::pin(read_rows(paxos, acceptors, holder, &update)).await {
        // What is left is not the write that the CDC log must show. Reads and repairs copy its records from the holders.
        Ok(Some(stored)) => Ok(PartitionUpdate {
            capture: Capture::without_records(table),
            ..update.surviving_in(&stored, now)
        }),
        // The partition must not stay blocked by a row that no response can hold.
        Ok(None) | Err(ReadError::RowOutgrowsPage | ReadError::Rejected(_)) => Ok(update),
        Err(error) => Err(WriteError::Unreachable(WriteCause::CommitUnreadable(
            error.to_string().into(),
        ))),
    }
}

/// What a replica has, dead or alive, of the rows of an update; `None` if a page ends before its first row.
async fn read_rows(
    paxos: &Paxos,
    acceptors: &Acceptors,
    host: HostId,
    update: &PartitionUpdate,
) -> Result<Option<PartitionUpdate>, ReadError> {
    let (table, key) = (&acceptors.partition.table, &acceptors.partition.key);
    let now = paxos.ballots.clock.expiry_seconds();
    let mut command = ReadCommand::all_of(table, Partitions::Keys(vec![key.clone()]), now);
    command.page.bytes = PAGE_BYTES;
    let (mut rest, mut stored) = (&update.rows[..], PartitionUpdateBuilder::new());
    loop {
        let asked = rest.iter().take(PAGE_ROWS).map(|(key, _)| key);
        if rest.is_empty() {
            // The static row comes with the first page.
            command.page.rows = 1;
        } else {
            command.slices = Slices::new(asked.clone().map(|key| Slice::row(key)));
        }
        let context = RequestContext {
            level: Consistency::One,
            deadline: acceptors.deadline,
            version: acceptors.fence.version,
        };
        let reading = paxos
            .remote
            .read_mutations(host, table, &command, ReadMode::Paged, context);
        let page = reading.await?.partitions.pop();
        let last = page.as_ref().and_then(|page| page.complete_to.as_ref());
        let count = asked
            .take_while(|key| last.is_none_or(|last| *key <= last))
            .count();
        if let Some(page) = page {
            stored.add(page.update);
        }
        rest = rest.get(count..).unwrap_or_default();
        if rest.is_empty() {
            return Ok(Some(stored.finish()));
        }
        if count == 0 {
            return Ok(None);
        }
    }
}
