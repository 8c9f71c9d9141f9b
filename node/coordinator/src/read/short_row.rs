//! Reads of one row from its replicas, in the hope that it is short.
//!
//! There are permits for a few pages at a time only, and so few would be on their way between nodes; a short row takes no more
//! than its request, which is counted.
//!
//! The usual read at QUORUM has the row on this shard, and needs one digest. It is tried first, with one call and one timer.
//! A slow replica or disk, an error or a mismatch hands that call to the general read, which decides as if it had made it.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{PageLimit, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Consistency, HostId, Token};
use futures_util::future::{MaybeDone, maybe_done};
use node_cluster::VersionHold;
use node_env::Deadline;
use node_replica::messages::read::decode_digest;
use node_replica::messages::response::decode_read;
use node_replica::{LogPosition, ReadError, ReadHosts, ReadMode, ReadPage, check_tombstones};
use node_rpc::{CallError, SentCall, verb};

use super::executor::ReplicatedReader;
use super::outcome::PendingRead;
use super::paged::PagedReader;
use crate::options::RequestOptions;
use crate::quorum::needs_one_replica;
use crate::remote_replicas::verb_supported;

/// The general read takes over long before the deadline, so that its timeout counts the same responses.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// A request for the digest of another node.
pub(super) struct SentDigest {
    pub(super) host: HostId,
    /// Of the topology that names it as a replica.
    pub(super) version: i64,
    /// By the monotonic clock.
    pub(super) at: Duration,
    call: MaybeDone<SentCall>,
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
    options: RequestOptions,
    deadline: Deadline,
}

impl PagedReader {
    pub(crate) fn read_short_row(
        self: &Rc<Self>,
        token: Token,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        let mut read = ShortRowRead {
            reader: Rc::clone(self),
            token,
            table: Arc::clone(table),
            command: command.clone(),
            limit: command.page,
            options,
            deadline: Deadline::after(self.page_timeout(command, options)),
        };
        read.command.page = ReadMode::short_row_limit(read.limit);
        Box::pin(async move {
            // Not before the first poll: a client that reads no responses would hold the topology version.
            let replicated = &read.reader.replicated;
            let Some(mut local) = replicated.begin_with_local_row(&read) else {
                return Box::pin(read.run(None)).await;
            };
            let confirmed = async {
                (&mut local.sent.call).await;
                local.sent.has_digest_of(&local.rows)
                    && replicated.local.durable_at(local.depends_on).await.is_ok()
            };
            if !matches!(local.hand_over_at.run(confirmed).await, Ok(true)) {
                drop(local.hold);
                return Box::pin(read.run(Some(local.sent))).await;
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
    /// `None`, and nothing is sent, unless this shard has the row at hand and one digest completes the level.
    #[inline]
    fn begin_with_local_row(&self, read: &ShortRowRead) -> Option<LocalRow> {
        let (table, command, level) = (&read.table, &read.command, read.options.level);
        let state = self.local.state();
        let is_plain = matches!(
            level,
            Consistency::Two | Consistency::Quorum | Consistency::LocalQuorum
        ) && !table.is_strongly_consistent
            && command.filter.is_empty()
            && command.digests_suffice()
            && self.local.tracer().current().is_none()
            && verb_supported(&state, &verb::DIGEST);
        let route = state.route(table.id).filter(|_| is_plain)?;
        if route.owner(read.token) != Some(self.local.shard()) {
            return None;
        }
        let hosts = ReadHosts::new(route.replica_sets(read.token), true);
        let hold = self.local.replica().hold_version();
        let (version, mode) = (hold.version(), ReadMode::ShortRow);
        let plan = self.plan(
            &hosts,
            table,
            command,
            level,
            mode,
            (version, read.deadline),
        );
        let plan = plan.as_ref().ok()?;
        let [nearest, host] = *plan.hosts.first_chunk()?;
        let delay = self.speculation_delay(plan);
        if nearest != state.local.host_id
            || !plan.quorum.is_reached_by([nearest, host])
            || delay == Some(Duration::ZERO)
        {
            return None;
        }
        let found = self.local.read_local_now(table, command, mode).ok()?;
        let (rows, depends_on) = found.filter(|(rows, _)| rows.more.is_none())?;
        let timeout = read.deadline.remaining();
        let wait = delay.unwrap_or(WAIT_MAX).min(WAIT_MAX).min(timeout / 2);
        let call = self
            .remote
            .try_send_digest_read(&state, host, command, (version, timeout))?;
        Some(LocalRow {
            rows,
            depends_on,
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
    /// The general read; a row that is not short is read again as a page.
    async fn run(mut self, sent: Option<SentDigest>) -> Result<ReadPage, ReadError> {
        let (reader, table, level) = (self.reader, self.table, self.options.level);
        let route = reader.local.state().route(table.id);
        let route = route.ok_or_else(|| ReadError::no_table(&table))?;
        let hosts = ReadHosts::new(route.replica_sets(self.token), !needs_one_replica(level));
        drop(route);
        let terms = (level, ReadMode::ShortRow);
        let replicated = &reader.replicated;
        match replicated
            .read_with(sent, &hosts, &table, &self.command, terms, self.deadline)
            .await
        {
            Ok(row) if row.more.is_none() => {
                check_tombstones(&row.stats, &self.limit)?;
                return Ok(ReadPage::of(row, LogPosition::NONE));
            }
            Ok(_) | Err(ReadError::RowOutgrowsPage) => {}
            Err(error) if error.is_stale() => {}
            Err(error) => return Err(error),
        }
        self.command.page = self.limit;
        let options = RequestOptions {
            timeout: Some(self.deadline.remaining()),
            ..self.options
        };
        reader
            .read_async(reader.local.state(), table, self.command, options)
            .await
    }
}
