//! Installs a Raft snapshot: a member that is new, or behind the log, copies the tablet from another.
//!
//! The rows are merged into what it has, and may be newer than the snapshot. Write times rise with the log, so applying the
//! entries behind the snapshot gives the same rows as everywhere. No tombstone that it lacks is purged yet: that waits for a
//! repair, in which every replica passes a read barrier.

use std::rc::Rc;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{Token, Uuid, WriteTime};
use node_env::{Deadline, injected_bug};
use node_raft::{IncomingSnapshot, Snapshot};
use node_streaming::{CoverTime, TabletCopy};

use crate::command::Machine;
use crate::context::{Completed, Context};
use crate::copy_source::{CopySource, FLUSH_TIMEOUT};
use crate::group::Group;
use crate::handle::{ASK_AGAIN_INTERVAL, Request};
use crate::membership::replica_of;
use crate::operation::{FlushRequest, Operation, Outcome, Refusal};
use crate::participant::archive_time;
use crate::request::Header;

/// Begins to copy the rows of a snapshot that the leader offers.
pub(crate) fn begin(group: &mut Group, offer: IncomingSnapshot, cx: &mut Context) {
    let (identity, route) = (group.identity, cx.route(group.identity));
    let source = replica_of(route.tablet(identity.last), offer.from);
    let table = cx.state.schema.table_by_id(identity.table);
    let (Some(source), Some(table), Ok(machine), true) = (
        source,
        table,
        Machine::decode(&offer.snapshot.data),
        group.unapplied.is_empty(),
    ) else {
        return cx.driver.snapshot_failed(group.id);
    };
    let header = Header::new(table, route.truncation());
    let copy = TabletCopy {
        group: Uuid::from_u128(group.id.0),
        table: identity.table,
        first: machine.first,
        last: identity.last,
        truncation: route.truncation(),
        member: identity.member.get(),
        source: source.host,
        source_member: offer.from.get(),
    };
    let Some(leader) = CopySource::leader(copy, offer.snapshot.index, cx) else {
        return cx.driver.snapshot_failed(group.id);
    };
    let follower = leader.nearer_follower(route.tablet(identity.last), cx);
    let (peers, streams, copies) = (
        Rc::clone(&cx.peers),
        Rc::clone(&cx.streams),
        Rc::clone(&cx.copies),
    );
    let cover = cover_time((table, route.truncation()), identity.last, cx);
    group.is_copying = true;
    cx.work.push(Box::pin(async move {
        let _permit = copies.acquire().await;
        let mut is_copied = false;
        for source in follower.iter().chain([&leader]) {
            if source.has_flushed(&peers, header).await {
                is_copied = streams.copy_tablet(&source.copy, &*cover).await;
            } else if source.copy.source == copy.source {
                let cause = "it does not flush the tablet; check its disk with `nodetool health`";
                streams.report_source(copy.source, Some(cause));
            }
            if is_copied {
                break;
            }
        }
        Completed::Copy {
            group: offer.group,
            member: identity.member,
            snapshot: is_copied.then(|| Box::new(offer.snapshot)),
        }
    }));
}

/// The rows may be newer than the snapshot, and this replica may be the last one before it has their entries.
fn cover_time(
    (table, truncation): (&Arc<Table>, WriteTime),
    token: Token,
    cx: &Context,
) -> Box<CoverTime> {
    let (handle, shard, table) = (cx.handle.clone(), cx.replica.shard(), Arc::clone(table));
    Box::new(move |time| {
        let (handle, table) = (handle.clone(), Arc::clone(&table));
        Box::pin(async move {
            let (raise, deadline) = (
                Arc::new(Operation::Raise(time)),
                Deadline::after(FLUSH_TIMEOUT),
            );
            loop {
                let raised =
                    handle.call(shard, (&table, truncation), token, &raise, None, deadline);
                match raised.await {
                    // The tablet is frozen for a merge, which this copy is about to abort, or a backup takes its snapshot.
                    Err(Refusal::Retry(Some(_))) if !deadline.has_passed() => {}
                    raised => return raised.is_ok(),
                }
                tokio::time::sleep(ASK_AGAIN_INTERVAL).await;
            }
        })
    })
}

/// Takes the snapshot whose rows are here; without one the leader offers another.
pub(crate) fn end(group: &mut Group, snapshot: Option<&Snapshot>, cx: &mut Context) {
    group.is_copying = false;
    let Some((snapshot, (mut machine, records))) =
        snapshot.and_then(|one| Some((one, Machine::decode_with_records(&one.data).ok()?)))
    else {
        return cx.driver.snapshot_failed(group.id);
    };
    if snapshot.index > group.applied {
        let before = group.watermarks();
        // The copied rows may be newer than the snapshot. With the snapshot's time alone, this
        // replica could later assign write times that those rows shadow.
        machine.last_time = machine.last_time.max(group.last_time());
        (group.machine, group.records) = (Some(machine), records);
        (group.applied, group.applied_term) = (snapshot.index, snapshot.term);
        group.unapplied.retain(|entry| entry.index > snapshot.index);
        group.watermarks().assert_follows(before, group.id);
        group.abandon_proposals(snapshot.index);
        archive_time::add_snapshot(&group.records, cx);
        group.store_snapshot(snapshot, machine, cx);
        cx.handle.counters().snapshots_installed.add(1);
    }
    cx.driver.snapshot_applied(group.id, snapshot);
}

/// For the source: gets all up to an index into the engine, from which streams read.
pub(crate) fn flush(group: &Group, wanted: FlushRequest, request: Request, cx: &Context) {
    // A follower may not know of a split yet, and take the index for one of the parent's log. Or it
    // may have skipped a later split, and lack the rows of the children.
    let own_log = group
        .machine
        .map(|machine| (Uuid::from_u128(group.id.0), machine.first));
    let has_rows =
        group.applied >= wanted.index && wanted.log.is_none_or(|log| Some(log) == own_log);
    let is_trusted = wanted.log.is_some() && injected_bug!(cx.bugs, CopyFromLaggingFollower);
    if !has_rows && !is_trusted {
        // A leader has restarted since it offered the snapshot, or a follower is behind.
        return request.responder.retry(None);
    }
    let (replica, ranges) = (
        Rc::clone(&cx.replica),
        cx.state.ranges_with_log(group.identity.table),
    );
    cx.work.push(Box::pin(async move {
        // The shards that the tablet has come from have sealed their memtables, and flush them.
        replica.await_tablet(request.table.id, request.token).await;
        let attached = replica.store().attached_rows();
        while !attached.is_flushed() {
            if request.responder.is_abandoned() {
                return Completed::Request;
            }
            tokio::time::sleep(ASK_AGAIN_INTERVAL).await;
        }
        match replica.store().flush_ranges(&ranges).await {
            Ok(()) => request.responder.respond(Ok(Outcome::Done)),
            Err(error) => {
                tracing::warn!(%error, "failed to flush a tablet for a member that copies it");
                request.responder.retry(None);
            }
        }
        Completed::Request
    }));
}
