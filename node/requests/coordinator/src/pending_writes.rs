//! `system.messina_pending_writes`: the writes that this node has stored and may still replay, for those who wait for them.

use cql_mutation::ReadCommand;
use node_cluster::SystemTableCache;
use node_replica::{LogPosition, ReadCause, ReadError, ReadPage};
use system_tables::Timestamp;
use system_tables::system::messina_pending_writes::{Key, Row, TABLE, insert};

use crate::batchlog::BatchlogManager;
use crate::hints::HintManager;

pub(crate) async fn read(
    command: &ReadCommand,
    batchlog: &BatchlogManager,
    hints: &HintManager,
) -> Result<ReadPage, ReadError> {
    let failed = |why: String| ReadError::Failed(ReadCause::VirtualTable(why.into()));
    // Before the hints, since a batch at ANY becomes hints before its entry is removed.
    let batches = batchlog.oldest_entries_for_client().await.map_err(failed)?;
    if let Some(oldest) = batches.values().min() {
        batchlog.hasten_replay(*oldest);
    }
    if hints.backlog().only_copies().is_none() {
        let why = "the node has not read the hints of its previous run yet; try again";
        return Err(failed(why.to_owned()));
    }
    let batches = batches
        .into_iter()
        .map(|(table, logged)| ("batch", table.0, logged.0.saturating_mul(1_000)));
    let queues = hints.backlog().delivered_until().into_iter();
    let state = hints.local.state();
    let queues = queues.map(|(target, until)| {
        let is_up = target == state.local.host_id || hints.remote.is_up(&state, target);
        let kind = if is_up { "hint" } else { "hint_for_down_node" };
        (kind, target.0, until.millis().max(0))
    });
    // After the queues and the batches, since a replay is noted before it leaves them.
    let slow = hints.backlog().slow_replays().all().into_iter();
    let slow = slow.map(|(table, time)| ("slow_replay", table.0, time.millis()));
    // A client may not know which node it has reached. No stored hint is later than this time, even if the clock went back.
    let (host, time) = (state.local.host_id, hints.clock.write_time());
    let node = [("node", host.0, time.millis())];
    let (mut rows, now) = (SystemTableCache::default(), hints.clock.newest_time());
    for (kind, id, millis) in batches.chain(queues).chain(slow).chain(node) {
        let key = Key {
            kind: kind.to_owned(),
        };
        let since = Timestamp(millis);
        let mutations = insert(&key, &Row { id, since }, now).into_mutations();
        let mutations = mutations.map_err(|error| failed(error.to_string()))?;
        for mutation in &mutations {
            rows.apply(mutation);
        }
    }
    Ok(ReadPage::of(
        rows.read(command, TABLE.schema()),
        LogPosition::NONE,
    ))
}
