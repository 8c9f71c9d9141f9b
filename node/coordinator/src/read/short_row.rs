//! Reads of one row from its replicas, in the hope that it is short.
//!
//! There are permits for a few pages at a time only, and so few would be on their way between nodes; a short row takes no more
//! than its request, which is counted.
//!
//! The usual read at QUORUM has the row on this shard, and needs one digest. That path takes one call and one timer.
//! A slow replica or disk, an error or a mismatch hands that call to the general read, which decides as if it had made it.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{PageLimit, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{HostId, Token};
use futures_util::future::{MaybeDone, maybe_done};
use node_cluster::VersionHold;
use node_env::Deadline;
use node_replica::messages::read::decode_digest;
use node_replica::messages::response::decode_read;
use node_replica::{
    Fallback, LogPosition, PointError, ReadError, ReadHosts, ReadMode, ReadPage, RequestContext,
    check_tombstones,
};
use node_rpc::CallError;

use super::executor::ReplicatedReader;
use super::outcome::PendingRead;
use super::paged::PagedReader;
use crate::plan::{ReadPath, Replicas};
use crate::traced_call::ReplicaCall;

/// The general read takes over long before the deadline, so that its timeout counts the same responses.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// A request for the digest of another node.
pub(super) struct SentDigest {
    pub(super) host: HostId,
    /// Of the topology that names it as a replica.
    pub(super) version: i64,
    /// By the monotonic clock.
    pub(super) at: Duration,
    call: MaybeDone<ReplicaCall>,
}

impl SentDigest {
    pub(super) async fn response(mut self) -> Result<Bytes, CallError> {
        (&mut self.call).await;
        match self.call {
            MaybeDone::Done(response) => response,
            MaybeDone::Future(_) | MaybeDone::Gone => unreachable!("the call has ended"),
        }
    }

    fn has_digest_of(&self, rows: &ReadResult) -> bool {
        let MaybeDone::Done(Ok(response)) = &self.call else {
            return false;
        };
        decode_read(response)
            .is_ok_and(|content| decode_digest(&content).ok() == Some(rows.digest()))
    }
}

/// The row of this shard, while it waits for the digest that confirms it.
struct LocalRow {
    rows: ReadResult,
    depends_on: LogPosition,
    sent: SentDigest,
    hand_over_at: Deadline,
    hold: Rc<VersionHold>,
}

/// What the read needs if it must be repeated.
struct ShortRowRead {
    reader: Rc<PagedReader>,
    token: Token,
    table: Arc<Table>,
    command: ReadCommand,
    /// That of the client.
    limit: PageLimit,
    replicas: Replicas,
    context: RequestContext,
}

impl PagedReader {
    /// Executes [`ReadPath::ShortRow`].
    pub(crate) fn read_short_row(
        self: &Rc<Self>,
        token: Token,
        replicas: Replicas,
        table: &Arc<Table>,
        command: &ReadCommand,
        context: RequestContext,
    ) -> PendingRead {
        let read = ShortRowRead::new(self, token, replicas, table, command, context);
        Box::pin(read.run(None))
    }

    /// Executes [`ReadPath::RowAndDigest`].
    pub(crate) fn read_row_and_digest(
        self: &Rc<Self>,
        token: Token,
        table: &Arc<Table>,
        command: &ReadCommand,
        context: RequestContext,
    ) -> PendingRead {
        let read = ShortRowRead::new(self, token, Replicas::Several, table, command, context);
        Box::pin(async move {
            // Not before the first poll: a client that reads no responses would hold the topology version.
            let replicated = &read.reader.replicated;
            let mut local = match replicated.begin_with_local_row(&read) {
                Ok(local) => local,
                Err(why) => return read.fall_back(None, why).await,
            };
            let confirmed = async {
                (&mut local.sent.call).await;
                local.sent.has_digest_of(&local.rows)
                    && replicated.local.durable_at(local.depends_on).await.is_ok()
            };
            let is_confirmed = local.hand_over_at.run(confirmed).await;
            if is_confirmed != Ok(true) {
                drop(local.hold);
                let why = is_confirmed.map_or(Fallback::SlowReplica, |_| Fallback::NotConfirmed);
                return read.fall_back(Some(local.sent), why).await;
            }
            let latency = replicated.clock.monotonic() - local.sent.at;
            let mut speculation = replicated.speculation.borrow_mut();
            speculation.record(latency);
            speculation.record_response(local.sent.host);
            check_tombstones(&local.rows.stats, &read.limit)?;
            Ok(ReadPage::of(local.rows, LogPosition::NONE))
        })
    }
}

impl ReplicatedReader {
    /// Nothing is sent unless this shard has the row at hand and one digest completes the level.
    #[inline]
    fn begin_with_local_row(&self, read: &ShortRowRead) -> Result<LocalRow, Fallback> {
        let (table, command, mode) = (&read.table, &read.command, ReadMode::ShortRow);
        // The state may be newer than that of the plan.
        let (state, shard) = (self.local.state(), self.local.shard());
        let route = state.route(table.id);
        let route = route.filter(|route| route.owner(read.token) == Some(shard));
        let route = route.ok_or(Fallback::TabletMoved)?;
        let hosts = ReadHosts::new(route.replica_sets(read.token), true);
        let hold = self.local.replica().hold_version();
        let version = hold.version();
        let chosen = self.choose_replicas(
            &hosts,
            table,
            command,
            mode,
            read.context.at_version(version),
        );
        let chosen = chosen.as_ref().map_err(|_| Fallback::OtherReplicas)?;
        let [nearest, host] = *chosen.hosts.first_chunk().ok_or(Fallback::OtherReplicas)?;
        let delay = self.speculation_delay(chosen);
        if nearest != state.local.host_id
            || !chosen.quorum.is_reached_by([nearest, host])
            || delay == Some(Duration::ZERO)
        {
            return Err(Fallback::OtherReplicas);
        }
        let found = self
            .local
            .replica()
            .read_inline(&state, &route, table, command, read.token);
        let found = found.map_err(|error| match error {
            PointError::Declined(why) => why,
            PointError::Failed(_) => Fallback::ReadFailed,
        })?;
        let rows = found.result;
        if rows.more.is_some() || mode.check_size(|| rows.byte_count() as u64).is_err() {
            return Err(Fallback::LongRow);
        }
        self.local.tracer().note_read(shard, &rows);
        let timeout = read.context.deadline.remaining();
        let wait = delay.unwrap_or(WAIT_MAX).min(WAIT_MAX).min(timeout / 2);
        let call = self
            .remote
            .try_send_digest_read(&state, host, command, version, timeout);
        let call = call.ok_or(Fallback::ConnectionNotReady)?;
        Ok(LocalRow {
            rows,
            depends_on: found.depends_on,
            sent: SentDigest {
                host,
                version,
                at: self.clock.monotonic(),
                call: maybe_done(call),
            },
            hand_over_at: Deadline::after(wait),
            hold,
        })
    }
}

impl ShortRowRead {
    #[inline]
    fn new(
        reader: &Rc<PagedReader>,
        token: Token,
        replicas: Replicas,
        table: &Arc<Table>,
        command: &ReadCommand,
        context: RequestContext,
    ) -> Self {
        let mut read = Self {
            reader: Rc::clone(reader),
            token,
            table: Arc::clone(table),
            command: command.clone(),
            limit: command.page,
            replicas,
            context,
        };
        read.command.page = ReadMode::short_row_limit(read.limit);
        read
    }

    /// Continues as a read from all replicas that the level needs.
    #[cold]
    fn fall_back(self, sent: Option<SentDigest>, why: Fallback) -> PendingRead {
        let path = ReadPath::ShortRow(self.token, self.replicas);
        self.reader.local.note_fallback(path, why);
        Box::pin(self.run(sent))
    }

    /// Reads the row from its replicas; a row that is not short is read again as a page.
    async fn run(mut self, sent: Option<SentDigest>) -> Result<ReadPage, ReadError> {
        let (reader, table, context) = (self.reader, self.table, self.context);
        let (replicated, mode) = (&reader.replicated, ReadMode::ShortRow);
        let row = if self.replicas == Replicas::StronglyConsistent {
            Box::pin(replicated.strong.read(&table, &self.command, mode, context)).await
        } else {
            let route = reader.local.state().route(table.id);
            let route = route.ok_or_else(|| ReadError::no_table(&table))?;
            let needs_several = self.replicas == Replicas::Several;
            let hosts = ReadHosts::new(route.replica_sets(self.token), needs_several);
            drop(route);
            replicated
                .read(sent, &hosts, &table, &self.command, mode, context)
                .await
        };
        let why = match row {
            Ok(row) if row.more.is_none() => {
                check_tombstones(&row.stats, &self.limit)?;
                return Ok(ReadPage::of(row, LogPosition::NONE));
            }
            Ok(_) | Err(ReadError::RowOutgrowsPage) => Fallback::LongRow,
            Err(error) if error.is_stale() => Fallback::TabletMoved,
            Err(error) => return Err(error),
        };
        self.command.page = self.limit;
        reader.fall_back(table, self.command, context, why).await
    }
}
