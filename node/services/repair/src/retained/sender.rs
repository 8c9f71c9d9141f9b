//! The returned node's side of a delivery: reads its retained ranges, and ends its purge holds.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, Token, Uuid, length_usize};
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::{self, StreamExt as _};
use node_cluster::{ClusterState, PurgeHold, RetainedRange, TokenRanges};
use node_env::{Backoff, Deadline, Rng as _, Stopwatch, injected_bug};
use node_group0::{DeliveryStatus, HealingChange};
use node_replica::LossCause;
use node_rpc::body;
use node_storage::{ExportCursor, RepairChunk, RepairRead, SpaceRange};
use serde::de::DeserializeOwned;
use serde_bytes::ByteBuf;
use tokio::time::sleep;

use super::context::DeliveryContext;
use super::message::{Comparison, Request, Target, call};
use super::replica::{policy, serve};
use crate::context::CHUNK_BYTES_MAX;
use crate::error::NodeError;
use crate::local_session::hosts_of;
use crate::message::{decode_hashes, encode_hashes, encode_mutation};

/// While other nodes have purge holds, a node looks for its own no more often than this.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Between two attempts. One node sends these rows, so it needs no jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));

/// So many attempts fail before health tells of it. Tablets that move make the first ones fail.
const QUIET_FAILURES: u32 = 6;

const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// About the most bytes of rows in one request.
const WRITE_BYTES: usize = 128 << 10;

/// While the replicas cannot take rows, so many bytes are read to find out whether there are any.
const PROBE_BYTES: u64 = 4 << 10;

/// Delivers the tables that have a hold for this node, whenever it is in.
pub(super) async fn run(node: &DeliveryContext) {
    let sender = Sender {
        node,
        seed: node.env.rng("retained rows").next_u64(),
        done: RefCell::default(),
    };
    let (mut states, mut failures) = (node.states.subscribe(), 0_u32);
    loop {
        let (holds, local, is_out) = {
            let state = states.load();
            let local = state.local.host_id;
            let holds = PurgeHold::all(&state.system_cache);
            (holds, local, state.topology.is_out(local))
        };
        let (mut has_tried, mut failure) = (false, None);
        for hold in holds.iter().filter(|hold| hold.host == local && !is_out) {
            let outcome = Box::pin(sender.deliver_table(hold)).await;
            (has_tried, failure) = (true, failure.or(outcome.err()));
        }
        failures = failure.as_ref().map_or(0, |_| failures.saturating_add(1));
        sender.set_obstacle(failure.filter(|_| failures > QUIET_FAILURES));
        if has_tried {
            sleep(BACKOFF.without_jitter(failures)).await;
            continue;
        }
        sender.done.take();
        if !holds.is_empty() {
            sleep(LOOK_INTERVAL).await;
        }
        while !PurgeHold::any(&states.changed().await.system_cache) {}
    }
}

const fn space_range(range: &RetainedRange) -> SpaceRange {
    SpaceRange {
        space: range.space,
        first: range.first,
        last: range.last,
    }
}

struct Sender<'n> {
    node: &'n DeliveryContext,
    /// Of the hashes.
    seed: u64,
    /// The tokens that a later attempt need not read again.
    done: RefCell<BTreeMap<RetainedRange, TokenRanges>>,
}

impl Sender<'_> {
    fn update_status(&self, change: impl FnOnce(&mut DeliveryStatus)) {
        self.node.group0.reports().delivery.publish_with(|old| {
            let mut status = DeliveryStatus::clone(old);
            change(&mut status);
            Arc::new(status)
        });
    }

    fn set_obstacle(&self, obstacle: Option<String>) {
        let known = self.node.group0.reports().delivery.load();
        if known.obstacle.is_none()
            && let Some(error) = &obstacle
        {
            tracing::warn!(
                error,
                "failed to deliver the rows of replicas that were rebuilt without this node; retrying"
            );
        }
        if known.obstacle != obstacle {
            self.update_status(|status| status.obstacle = obstacle);
        }
    }

    fn mark_done(&self, range: &RetainedRange, first: Token, last: Token) {
        let mut done = self.done.borrow_mut();
        done.entry(*range).or_default().add(first, last);
    }

    /// Delivers all retained ranges of a table and of its CDC log, and ends its hold.
    async fn deliver_table(&self, hold: &PurgeHold) -> Result<(), String> {
        let (node, state) = (self.node, self.node.states.load());
        let tables = || state.with_log(hold.table);
        let ranges = Vec::from_iter(
            tables().flat_map(|id| RetainedRange::of_table(&state.system_cache, id)),
        );
        for table in tables().filter_map(|id| state.schema.table_by_id(id)) {
            // The others were truncated, or delivered under an earlier hold.
            let is_valid = |range: &&RetainedRange| {
                range.table == table.id
                    && range.held_at == hold.held_at
                    && (range.truncation == state.truncation(table.id)
                        || injected_bug!(node.env.bugs, DeliverTruncatedRows))
            };
            let valid = Vec::from_iter(ranges.iter().filter(is_valid).copied());
            let delivered = self.deliver_ranges(&state, table, &valid).await;
            delivered.map_err(|why| format!("{}.{}: {why}", table.keyspace, table.name))?;
            if !valid.is_empty() {
                self.report(table);
            }
        }
        let change = HealingChange::Delivered(hold.table, ranges.into_iter().collect());
        let ended = node.group0.change_healing(change).await;
        ended.map_err(|error| error.to_string())
    }

    /// Tells the operator how a table has ended, before its rows are discarded.
    fn report(&self, Table { keyspace, name, .. }: &Table) {
        let status = self.node.group0.reports().delivery.load();
        match status.too_old_rows.get(&format!("{keyspace}.{name}")) {
            Some(rows) => tracing::warn!(
                %keyspace,
                table = %name,
                rows,
                "discarding rows that are too old to be delivered; each was deleted or overwritten meanwhile, or is a write that only this node had"
            ),
            None => tracing::info!(
                %keyspace,
                table = %name,
                "delivered the rows of replicas that were rebuilt without this node"
            ),
        }
    }

    async fn deliver_ranges(
        &self,
        state: &ClusterState,
        table: &Table,
        ranges: &[RetainedRange],
    ) -> Result<(), String> {
        let pieces = self.pieces(state, table, ranges);
        if pieces.is_empty() {
            return Ok(());
        }
        let unflushed: Arc<[SpaceRange]> = ranges.iter().map(space_range).collect();
        let shards = self.node.shards.iter();
        let flushed = try_join_all(shards.map(|one| one.flush_ranges(Arc::clone(&unflushed))));
        flushed.await.map_err(|error| error.to_string())?;
        let deliveries =
            stream::iter(pieces).map(|(range, tokens)| self.deliver_piece(table, range, tokens));
        let mut deliveries = deliveries.buffer_unordered(self.node.shards.len());
        // One tablet that moves must not hold up the others.
        let mut outcome = Ok(());
        while let Some(delivered) = deliveries.next().await {
            outcome = outcome.and(delivered);
        }
        outcome
    }

    /// The tokens that are left to deliver, cut at the ends of tablets.
    fn pieces(
        &self,
        state: &ClusterState,
        table: &Table,
        ranges: &[RetainedRange],
    ) -> Vec<(RetainedRange, (Token, Token))> {
        let (losses, mut pieces) = (self.node.storage.for_repair().lost_ranges(), Vec::new());
        let mut done = self.done.borrow_mut();
        for range in ranges {
            let done = done.entry(*range).or_default();
            // A lost block may have had tombstones, so the rows beside it cannot be trusted.
            for lost in losses
                .iter()
                .filter_map(|one| one.within(space_range(range)))
            {
                if done.first_gap(lost.first, lost.last).is_some() {
                    tracing::warn!(
                        keyspace = %table.keyspace,
                        table = %table.name,
                        first_token = lost.first.0,
                        last_token = lost.last.0,
                        "discarding damaged rows of a replica that was rebuilt without this node; writes that only this node had there are lost"
                    );
                    done.add(lost.first, lost.last);
                }
            }
            let mut next = Some(range.first);
            while let Some((first, last)) = next.and_then(|next| done.first_gap(next, range.last)) {
                let tablet = state
                    .tablets
                    .get(table.id)
                    .and_then(|map| map.tablet(first));
                let last = tablet.map_or(last, |tablet| last.min(tablet.last_token));
                pieces.push((*range, (first, last)));
                next = last.next();
            }
        }
        pieces
    }

    /// Where the rows of some tokens go, if all replicas can take them now.
    fn target(&self, range: &RetainedRange, first: Token, last: Token) -> Result<Target, String> {
        let (state, down) = (self.node.states.load(), self.node.liveness.down.load());
        let map = state.tablets.get(range.table);
        let hosts = map.and_then(|map| map.tablet(first)).map(hosts_of);
        let hosts = hosts.unwrap_or_default();
        let truncation = if injected_bug!(self.node.env.bugs, DeliverTruncatedRows) {
            state.truncation(range.table)
        } else {
            range.truncation
        };
        let target = Target {
            table: range.table.0.as_u128(),
            truncation: truncation.0,
            held_at: range.held_at.0,
            tokens: (first.0, last.0),
            replicas: hosts.iter().map(|host| host.0.as_u128()).collect(),
        };
        let is_excluded = |host: &HostId| state.topology.is_excluded(*host);
        if !target.is_current(&state) || hosts.iter().all(is_excluded) {
            return Err("a tablet is moving".to_owned());
        }
        let absent = hosts
            .iter()
            .filter(|host| down.contains(*host) && !is_excluded(host));
        match state.topology.format_addresses(absent.copied()) {
            Some(nodes) => Err(format!("a replica is down ({nodes})")),
            None => Ok(target),
        }
    }

    async fn deliver_piece(
        &self,
        table: &Table,
        range: RetainedRange,
        (first, last): (Token, Token),
    ) -> Result<(), String> {
        let (node, mut next) = (self.node, Some(ExportCursor::before(first)));
        let throttle = node.throttle();
        while let Some(from) = next {
            let target = self.target(&range, from.token, last);
            let bytes = match &target {
                Ok(_) => (node.storage.memtable_bytes() / 32).min(CHUNK_BYTES_MAX),
                Err(_) => PROBE_BYTES,
            };
            let read = RepairRead {
                table: range.table,
                range: SpaceRange {
                    space: range.space,
                    first,
                    last,
                },
                from: from.clone(),
                bytes: length_usize(bytes),
                policy: policy(node.env.clock.purge_seconds()),
                seed: self.seed,
            };
            let (now, watch) = (read.policy.now.0, Stopwatch::start());
            let snapshot = node.storage.for_repair().snapshot(false);
            let reading = move || snapshot.read_chunk(&read);
            let (budget, spawn) = (&node.env.background, &node.env.spawn);
            let chunk = budget.measure(spawn, "read retained rows", reading).await;
            let (chunk, work) = chunk.map_err(|error| error.to_string())?;
            let chunk = chunk.map_err(|error| error.to_string())?;
            let pause = throttle.charge_weighted(work, watch.elapsed());
            let hashes = encode_hashes(chunk.hashes(None));
            if !hashes.is_empty() {
                let mut target = target?;
                target.tokens.1 = chunk.next.as_ref().map_or(last, |next| next.token).0;
                let comparison = Comparison {
                    from: from.into(),
                    bytes,
                    seed: self.seed,
                    now,
                    hashes,
                };
                self.deliver_chunk(table, &target, &comparison, &chunk)
                    .await?;
            }
            next = chunk.next;
            if let Some(token) = next.as_ref().and_then(|next| next.token.0.checked_sub(1)) {
                self.mark_done(&range, first, Token(token));
            }
            sleep(pause).await;
        }
        self.mark_done(&range, first, last);
        Ok(())
    }

    async fn deliver_chunk(
        &self,
        table: &Table,
        target: &Target,
        comparison: &Comparison,
        chunk: &RepairChunk,
    ) -> Result<(), String> {
        let state = self.node.states.load();
        let hosts = target
            .replicas
            .iter()
            .map(|id| HostId(Uuid::from_u128(*id)));
        let hosts = Vec::from_iter(hosts.filter(|host| !state.topology.is_excluded(*host)));
        let deliveries = hosts.iter().map(async |host| {
            let delivered = self.deliver_to(*host, target, comparison, chunk).await;
            delivered.map_err(|error| {
                let node = state.topology.format_addresses([*host]);
                format!("{} {error}", node.unwrap_or_default())
            })
        });
        let (mut written, mut too_old) = (0, 0);
        for delivered in join_all(deliveries).await {
            let (sent, refused) = delivered?;
            written = sent.saturating_sub(refused).max(written);
            too_old = refused.max(too_old);
        }
        if written + too_old > 0 {
            self.count(table, written, too_old);
        }
        Ok(())
    }

    fn count(&self, table: &Table, written: u64, too_old: u64) {
        self.update_status(|status| {
            status.delivered_rows += written;
            if too_old > 0 {
                let name = format!("{}.{}", table.keyspace, table.name);
                *status.too_old_rows.entry(name).or_default() += too_old;
            }
        });
        if too_old > 0 && (table.view.is_some() || !table.views().is_empty()) {
            let backlog = self.node.coordinator.view_backlog();
            backlog.losses.note(Some(table.id), LossCause::NotDelivered);
        }
    }

    /// Returns how many rows of a chunk a replica has lacked, and how many of those were too old.
    async fn deliver_to(
        &self,
        host: HostId,
        target: &Target,
        comparison: &Comparison,
        chunk: &RepairChunk,
    ) -> Result<(u64, u64), NodeError> {
        self.pace(comparison.hashes.len()).await;
        let compare = Request::Compare(target.clone(), comparison.clone());
        let lacking: ByteBuf = self.call(host, &compare).await?;
        let rows = chunk.mutations(&BTreeSet::from_iter(decode_hashes(&lacking)))?;
        let (count, mut too_old) = (rows.len() as u64, 0_u64);
        let mut rows = rows.iter().map(|(_, row)| encode_mutation(row)).peekable();
        while rows.peek().is_some() {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while let Some(row) = rows.next_if(|_| bytes < WRITE_BYTES) {
                bytes += row.len();
                batch.push(row);
            }
            self.pace(bytes).await;
            let write = Request::Write(target.clone(), batch);
            too_old = too_old.saturating_add(self.call(host, &write).await?);
        }
        Ok((count, too_old.min(count)))
    }

    /// Waits until the throughput limit allows so many more bytes.
    async fn pace(&self, bytes: usize) {
        let pause = (self.node.stream_throttle)(bytes as u64);
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        host: HostId,
        request: &Request,
    ) -> Result<T, NodeError> {
        let (node, state) = (self.node, self.node.states.load());
        if host == state.local.host_id {
            let response = serve(node, host, &body::to_bytes(request)).await;
            return body::from_bytes::<Result<T, NodeError>>(&response)?;
        }
        let deadline = Deadline::after(CALL_TIMEOUT);
        call(&node.peers, &state, host, request, deadline).await
    }
}
