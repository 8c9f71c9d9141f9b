//! Reads the next parts of a page in parallel: one request for the keys of each owner, or one for each token range.
//!
//! ```text
//!  parts      a1 b1 a2 c1 b2 a3
//!  requests   a1 a2 a3 │ b1 b2 │ c1     each with a share of the page
//!  result     a1 b1 a2 c1               up to the first part that is incomplete, fails or reaches a limit
//! ```
//!
//! The pager reads that part alone. So a wave never ends a page, and the rows, positions and errors are those of reading one
//! part after the other. No request outlives its wave, and none is awaited before the page has reached one of its parts.

use std::collections::VecDeque;

use cql_mutation::{PageLimit, Partitions, Position, ReadCommand, ReadResult};
use cql_types::PartitionKey;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::Deadline;
use node_storage::LogPosition;

use crate::error::{FetchError, ReadError};
use crate::read_routing::{ReadPart, RoutedPart};

/// The most requests of a wave.
pub(crate) const REQUESTS_MAX: usize = 32;

/// About the most rows and partitions that a wave looks at. That work is lost if the page ends in its first part.
pub(crate) const VISITS_MAX: u64 = 1 << 19;

/// A share of fewer rows would too often cut a response short.
const ROWS_MIN: u64 = 16;

/// Storage copies no more bytes from its memtables than a response may have, and needs about so many for a short partition.
const KEY_BYTES: u64 = 1 << 10;

/// A request that may hang for rows which the page does not need gets the remaining time divided by this.
const TIMEOUT_DIVISOR: u32 = 4;

/// The inner error is that of a shard, with which the page may be able to continue.
pub(crate) type PartResponse = Result<Result<(ReadResult, LogPosition), FetchError>, ReadError>;

/// How many keys or ranges a wave may have.
#[derive(Clone, Copy)]
pub(crate) struct WaveSize {
    pub(crate) total: u64,
    /// Parts share a request up to this size.
    pub(crate) request: u64,
}

/// What a wave may take.
#[derive(Clone, Copy)]
pub(crate) struct WaveLimits {
    /// The limit that the result of the wave stays below.
    pub(crate) room: PageLimit,
    /// Whether its requests are [tentative](PageLimit::is_tentative).
    pub(crate) is_tentative: bool,
    /// Whether the page has a limit of visits, so that they must be counted exactly.
    pub(crate) counts_visits: bool,
    /// From then on no range is continued, because the page is about to end.
    pub(crate) page_end: Deadline,
    pub(crate) deadline: Deadline,
}

/// How a wave has ended.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    /// The result has all parts.
    Complete,
    /// The result ends before or within a part.
    Cut,
    /// The result is empty. Parts of this size fit, but their cost cannot be told from that of later ones.
    Indivisible { fitting: u64 },
    /// As `Cut`, because a response did not come in time.
    Late,
}

/// The result of a wave.
pub(crate) struct Gathered {
    /// If they end within a part, `more` says where it goes on.
    pub(crate) rows: ReadResult,
    pub(crate) depends_on: LogPosition,
    /// The number of parts that are complete.
    pub(crate) parts: usize,
    pub(crate) outcome: Outcome,
}

/// The requests for the next parts of a page.
pub(crate) struct Wave<'w> {
    requests: Vec<Request<'w>>,
    /// The request of each part, in the order of the page.
    order: Vec<usize>,
    size: u64,
    limits: WaveLimits,
}

/// One range, or some parts with keys of one owner.
struct Request<'w> {
    first: &'w RoutedPart,
    parts: Vec<&'w ReadPart>,
    size: u64,
}

/// The response to a [`Request`].
#[derive(Default)]
struct Response {
    /// One for each complete part with keys, or the successive responses for a range.
    results: VecDeque<ReadResult>,
    depends_on: LogPosition,
    /// Why there are no more results.
    error: Option<ReadError>,
    /// The number of its parts that the page must take if it takes any, because the first result has the cost of all.
    indivisible: usize,
    /// The number of its parts that the page has taken.
    taken: usize,
}

impl<'w> Wave<'w> {
    /// Groups the first parts by their owners. Returns `None` if that gives fewer than two requests.
    pub(crate) fn plan(
        parts: &'w VecDeque<RoutedPart>,
        most: WaveSize,
        limits: WaveLimits,
    ) -> Option<Self> {
        let mut requests: Vec<Request<'w>> = Vec::new();
        let (mut order, mut total) = (Vec::new(), 0);
        for routed in parts {
            let (part, size) = (&routed.part, routed.part.size());
            if part.resume.is_some() || total + size > most.total {
                break;
            }
            let has_keys = matches!(part.partitions, Partitions::Keys(_));
            let shared = requests.iter_mut().enumerate().find(|(_, request)| {
                has_keys
                    && request.size + size <= most.request
                    && request.first.part.target.is_same(&part.target)
                    && request.first.routed_at == routed.routed_at
            });
            if let Some((index, request)) = shared {
                request.parts.push(part);
                request.size += size;
                order.push(index);
            } else if requests.len() < REQUESTS_MAX {
                order.push(requests.len());
                requests.push(Request {
                    first: routed,
                    parts: vec![part],
                    size,
                });
            } else {
                break;
            }
            total += size;
        }
        (requests.len() > 1).then_some(Self {
            requests,
            order,
            size: total,
            limits,
        })
    }

    /// The bytes by which all responses together may exceed the one that the permit of the page covers.
    pub(crate) fn excess_bytes(&self) -> u64 {
        let bytes = |limit: PageLimit| limit.bytes.saturating_add(limit.row_bytes);
        let shares = self.requests.iter().map(|one| bytes(self.share_of(one)));
        let all = shares.fold(0, u64::saturating_add);
        all.saturating_sub(bytes(self.limits.room))
    }

    /// The limits of all responses to a request.
    fn share_of(&self, request: &Request<'_>) -> PageLimit {
        let room = self.limits.room;
        let share = |all: u64| (all.saturating_mul(request.size) / self.size).max(1);
        // Parts differ, and only bytes need memory.
        let ample = |all: u64| share(all).saturating_mul(2);
        let (bytes, row_bytes) = if self.limits.is_tentative {
            // With fewer bytes than that row, a replica would lower the row limit, and so lose the mark.
            let least = (PageLimit::TENTATIVE_ROW_BYTES + 1).max(request.size * KEY_BYTES);
            (share(room.bytes).max(least), PageLimit::TENTATIVE_ROW_BYTES)
        } else {
            (share(room.bytes), share(room.row_bytes))
        };
        PageLimit {
            rows: ample(room.rows).max(ROWS_MIN).min(room.rows),
            bytes,
            tombstones: room.tombstones,
            visits: ample(VISITS_MAX).min(room.visits),
            row_bytes,
        }
    }

    fn wait_deadline(&self) -> Deadline {
        Deadline::after(self.limits.deadline.remaining() / TIMEOUT_DIVISOR)
    }

    /// Sends all requests, and joins their results in the order of the parts. `command` has the limits of one response.
    ///
    /// # Errors
    /// A part that the page has reached has timed out, so there is no time to read it again.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn gather(
        &self,
        command: &ReadCommand,
        send: &impl AsyncFn(&RoutedPart, &ReadCommand) -> PartResponse,
    ) -> Result<Gathered, ReadError> {
        let mut pending = FuturesUnordered::new();
        let mut responses: Vec<Option<Response>> = Vec::new();
        for (index, request) in self.requests.iter().enumerate() {
            pending.push(async move { (index, self.ask(request, command, send).await) });
            responses.push(None);
        }
        let (mut room, wait_deadline) = (self.limits.room, self.wait_deadline());
        // Behind an empty result even a single one is copied, so the page does not keep the rest of its response.
        let (mut results, mut depends_on) = (vec![ReadResult::default()], LogPosition::NONE);
        let (mut parts, mut fitting, mut outcome) = (0_usize, 0_u64, Outcome::Complete);
        while let Some(&index) = self.order.get(parts) {
            let (Some(request), Some(slot)) = (self.requests.get(index), responses.get_mut(index))
            else {
                unreachable!("a part of a wave has no request")
            };
            let is_shared = request.parts.len() > 1;
            let Some(response) = slot else {
                let next = if is_shared {
                    wait_deadline.run(pending.next()).await.ok().flatten()
                } else {
                    pending.next().await
                };
                let Some((index, response)) = next else {
                    outcome = Outcome::Late;
                    break;
                };
                if let Some(slot) = responses.get_mut(index) {
                    *slot = Some(response);
                }
                continue;
            };
            let next = response.results.pop_front();
            if next.is_none()
                && !is_shared
                && let Some(error) = response.error.take()
                && (matches!(error, ReadError::Timeout(_)) || self.limits.deadline.has_passed())
            {
                return Err(error);
            }
            let left = next.as_ref().and_then(|next| room.remaining_after(next));
            let (Some(next), Some(left)) = (next, left) else {
                outcome = Outcome::Cut;
                break;
            };
            if next.more.is_none() {
                fitting += request
                    .parts
                    .get(response.taken)
                    .map_or(0, |one| one.size());
                response.taken += 1;
                parts += 1;
            }
            (room, depends_on) = (left, depends_on.max(response.depends_on));
            results.push(next);
        }
        drop(pending);
        let is_divided = |one: &Response| (1..one.indivisible).contains(&one.taken);
        if responses.iter().flatten().any(is_divided) {
            results.clear();
            parts = 0;
            if !matches!(outcome, Outcome::Late) {
                outcome = Outcome::Indivisible { fitting };
            }
        }
        Ok(Gathered {
            rows: ReadResult::whole(results),
            depends_on,
            parts,
            outcome,
        })
    }

    /// Sends a request. A range is read on for as long as its responses stay below its share.
    async fn ask(
        &self,
        request: &Request<'_>,
        command: &ReadCommand,
        send: &impl AsyncFn(&RoutedPart, &ReadCommand) -> PartResponse,
    ) -> Response {
        let (mut left, visits) = (self.share_of(request), command.page.visits);
        let mut command = command.clone();
        command.partitions = request.partitions();
        let mut response = Response::default();
        loop {
            command.page = PageLimit {
                visits: left.visits.min(visits),
                ..left
            };
            // The page may end within the results so far.
            let sent = if response.results.is_empty() {
                Ok(send(request.first, &command).await)
            } else {
                self.wait_deadline()
                    .run(send(request.first, &command))
                    .await
            };
            let (rows, position) = match sent {
                Ok(Ok(Ok(found))) => found,
                Ok(Err(error)) => {
                    response.error = Some(error);
                    return response;
                }
                Ok(Ok(Err(_))) | Err(_) => return response,
            };
            response.depends_on = response.depends_on.max(position);
            if matches!(command.partitions, Partitions::Keys(_)) {
                request.divide(&rows, self.limits.counts_visits, &mut response);
                return response;
            }
            command.resume.clone_from(&rows.more);
            if rows.more.is_some() {
                // Resuming where the share has cut a response would read a partition at two times that is otherwise read at one.
                let Some(remaining) = left.remaining_after(&rows) else {
                    return response;
                };
                left = remaining;
            }
            response.results.push_back(rows);
            if command.resume.is_none() || self.limits.page_end.has_passed() {
                return response;
            }
        }
    }
}

impl Request<'_> {
    fn keys_of_parts(&self) -> impl Iterator<Item = &[PartitionKey]> {
        self.parts.iter().map(|part| match &part.partitions {
            Partitions::Keys(keys) => keys.as_slice(),
            Partitions::Range { .. } => &[],
        })
    }

    fn partitions(&self) -> Partitions {
        match &self.first.part.partitions {
            Partitions::Keys(_) => {
                Partitions::Keys(self.keys_of_parts().flatten().cloned().collect())
            }
            range @ Partitions::Range { .. } => range.clone(),
        }
    }

    /// The number of parts that are complete in rows which end at a position.
    fn parts_before(&self, end: &Position) -> usize {
        let mut parts = self.keys_of_parts().enumerate();
        let found = parts.find(|(_, keys)| keys.contains(&end.key));
        found.map_or(0, |(index, keys)| {
            index + usize::from(end.clustering.is_none() && keys.last() == Some(&end.key))
        })
    }

    /// Gives `response` the rows of each part that is complete.
    fn divide(&self, rows: &ReadResult, counts_visits: bool, response: &mut Response) {
        let Some(mut results) = rows.split_by_keys(self.keys_of_parts()) else {
            return;
        };
        if let Some(end) = &rows.more {
            results.truncate(self.parts_before(end));
        }
        if let Some(first) = results.first_mut() {
            first.stats = rows.stats;
        }
        // These decide errors, warnings, digests and the end of a page, so they must not count for rows that are left out.
        if counts_visits || rows.stats.tombstones > 0 || rows.stats.rejected != 0 {
            response.indivisible = self.parts.len();
        }
        response.results = results.into();
    }
}
