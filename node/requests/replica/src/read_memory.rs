//! The memory budget of reads: what the responses and copies of all reads in flight on a shard take together.
//!
//! ```text
//!  small permit ─ the rows exceed it ─► permit for the page ─ a row or an unpaged response exceeds it ─► large slot
//! ```
//!
//! A read waits only for the next step, and there is always room for one read to take that, so reads cannot deadlock.
//! While memory is plentiful, a read begins with the permit for its page, which saves a full page a round trip. It gives that back
//! if its first part has no row.
//!
//! Nothing here waits for a client: a connection takes the memory of a finished response over, and a flow whose client takes no
//! responses gets no more.

mod budget;
mod slots;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::PageLimit;
use node_env::Deadline;
use node_env::scheduler::{FlowId, Scheduler};

use self::budget::{Admission, Budget, Claim, LARGEST_PART, Reservation, Size};
pub use self::slots::LargeSlot;
use self::slots::Slots;
use crate::error::{ReadCause, ReadError};

/// Bytes with which a part of a page ends; only its last row may make it longer.
pub const PART_BYTES_MAX: u64 = 1 << 20;

/// The longest row in [`ReadMode::ShortRow`].
const SHORT_ROW_BYTES: u64 = 8 << 10;

/// Whether the coordinator has reserved memory for the response of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// It holds a [`ReadPermit`] for the page.
    Paged,
    /// It has a share of that permit, for one request of a wave. After [`ReadError::RowOutgrowsPage`] it retries with all of it.
    Wave,
    /// It reads one row without a permit. A longer response fails with [`ReadError::RowOutgrowsPage`], and the coordinator
    /// retries with a permit.
    ShortRow,
}

impl ReadMode {
    /// The limits of a read in [`ReadMode::ShortRow`].
    #[must_use]
    pub fn short_row_limit(limit: PageLimit) -> PageLimit {
        PageLimit {
            bytes: limit.bytes.min(2 * SHORT_ROW_BYTES),
            row_bytes: limit.row_bytes.min(SHORT_ROW_BYTES),
            ..limit
        }
    }

    /// The wire format has no field for the mode: all releases encode it in the row limit.
    pub(crate) fn decode(limit: &PageLimit) -> Self {
        if limit.row_bytes == SHORT_ROW_BYTES {
            Self::ShortRow
        } else {
            Self::Paged
        }
    }

    /// Storage measures only the rows that it reads in parts, so the size of a response is checked again.
    ///
    /// # Errors
    /// [`ReadError::RowOutgrowsPage`] if the response needs a permit that this mode lacks.
    #[inline]
    pub fn check_size(self, bytes: impl FnOnce() -> u64) -> Result<(), ReadError> {
        match self {
            Self::ShortRow if bytes() > SHORT_ROW_BYTES => Err(ReadError::RowOutgrowsPage),
            Self::ShortRow | Self::Paged | Self::Wave => Ok(()),
        }
    }
}

/// The response that a small permit covers.
const FIRST_BYTES: u64 = 16 << 10;
/// With less memory than this no page would hold a useful number of rows.
const MIN_BYTES: u64 = 1 << 20;
/// A read holds its response, and beside it either the copies of storage or the frame for the client, which are as large.
const RESPONSES_PER_READ: u64 = 2;

/// The slots for responses that exceed their permit; the shards of a node share them.
#[derive(Debug, Clone)]
pub struct LargeResponses {
    slots: Arc<Slots>,
    for_replica_reads: Arc<Slots>,
    row_bytes: u64,
}

impl LargeResponses {
    /// So many slots, but at least one, for rows of at most `row_bytes`.
    #[must_use]
    pub fn new(slots: usize, row_bytes: u64) -> Self {
        Self {
            slots: Slots::new(slots),
            for_replica_reads: Slots::new(1),
            row_bytes,
        }
    }

    /// The longest part of a page: the rows that fill a part, the longest row behind them, and their keys.
    #[must_use]
    pub fn part_bytes_max(&self) -> u64 {
        self.row_bytes.saturating_add(4 * PART_BYTES_MAX)
    }

    /// The one further slot, for a response to a coordinator that holds a slot itself while it waits.
    #[must_use]
    pub fn for_replica_reads(&self) -> Self {
        Self {
            slots: Arc::clone(&self.for_replica_reads),
            ..self.clone()
        }
    }
}

/// The memory for the reads of one shard.
pub struct ReadMemory {
    budget: Arc<Budget>,
    large: LargeResponses,
    /// Knows the level and the flow of the read that asks.
    scheduler: Rc<Scheduler>,
    /// Whether the future of [`ReadMemory::without_flow`] is being polled.
    ignores_flow: Cell<bool>,
}

/// Restores a flag when it is dropped, so also after a panic.
struct Restore<'c>(&'c Cell<bool>, bool);

impl Drop for Restore<'_> {
    fn drop(&mut self) {
        self.0.set(self.1);
    }
}

/// The memory reserved for one read; released when it is dropped.
#[derive(Debug)]
pub struct ReadPermit {
    reserved: Reservation,
    large: Option<Box<LargeSlot>>,
    response_bytes: u64,
    /// What `response_bytes` can grow to.
    page_bytes: u64,
    /// Whether it covers the page only because memory was plentiful.
    is_in_advance: bool,
}

/// The memory reserved for a paused call of a user-defined function; released when it is dropped.
#[derive(Debug)]
pub struct CallPermit {
    reserved: Reservation,
    flow: Option<FlowId>,
}

impl CallPermit {
    /// Makes it cover exactly so many bytes if the calls of its flow and its shard may hold them now, and returns whether it does.
    /// As much as a short row needs no memory.
    #[must_use]
    pub fn try_resize(&mut self, bytes: u64) -> bool {
        let bytes = if bytes > SHORT_ROW_BYTES { bytes } else { 0 };
        self.reserved.try_resize_call(self.flow, bytes)
    }

    /// Gives its memory back.
    pub fn release(&mut self) {
        self.reserved.try_resize_call(self.flow, 0);
    }
}

impl Drop for CallPermit {
    fn drop(&mut self) {
        self.release();
    }
}

impl ReadMemory {
    /// A budget of so many bytes, for the shard of `scheduler`.
    #[must_use]
    pub fn new(bytes: u64, large: LargeResponses, scheduler: Rc<Scheduler>) -> Self {
        Self {
            budget: Budget::new(bytes.max(MIN_BYTES)),
            large,
            scheduler,
            ignores_flow: Cell::new(false),
        }
    }

    /// What all reads may take.
    #[must_use]
    pub fn limit_bytes(&self) -> u64 {
        self.budget.limit
    }

    /// What reads take now.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.budget.used()
    }

    /// The most that reads have taken at one time.
    #[must_use]
    pub fn peak_bytes(&self) -> u64 {
        self.budget.peak()
    }

    /// Whether some read waits for memory that other flows hold.
    #[must_use]
    pub fn is_wanted(&self) -> bool {
        self.budget.is_wanted()
    }

    /// Notes whether the client of a flow has stopped taking its responses. Until that ends, the flow gets no memory and delays
    /// nobody. A flow that ends while it is blocked must be unblocked.
    pub fn set_blocked(&self, flow: FlowId, is_blocked: bool) {
        self.budget.set_blocked(flow, is_blocked);
    }

    /// Whether the flow that is being polled is blocked.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        self.budget.is_blocked(self.flow())
    }

    /// Runs reads that go on while their flow is blocked, because their caller holds something that others wait for.
    ///
    /// # Cancel safety
    /// As `reads`.
    pub async fn without_flow<F: Future>(&self, reads: F) -> F::Output {
        let mut reads = pin!(reads);
        poll_fn(|context| {
            let _outer = Restore(&self.ignores_flow, self.ignores_flow.replace(true));
            reads.as_mut().poll(context)
        })
        .await
    }

    /// Waits for a permit that a [`Pager`](crate::Pager) can grow to a page of at most `page_bytes`; where memory is small, to
    /// a smaller one. The deadline moves by the time for which the flow is blocked.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if there is none by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the position in the queue is lost.
    pub async fn begin(
        &self,
        page_bytes: u64,
        deadline: &mut Deadline,
    ) -> Result<ReadPermit, ReadError> {
        let page_bytes = self.page_bytes(page_bytes);
        if page_bytes > FIRST_BYTES
            && let Some(reserved) = self.budget.admit_if_plentiful(&self.claim(page_bytes))
        {
            return Ok(ReadPermit {
                is_in_advance: true,
                ..ReadPermit::new(reserved, page_bytes)
            });
        }
        let permit = self
            .acquire_pausing(page_bytes.min(FIRST_BYTES), deadline)
            .await?;
        Ok(ReadPermit {
            page_bytes,
            ..permit
        })
    }

    /// As [`ReadMemory::begin`], for a read that needs the permit for its whole page at once.
    ///
    /// # Errors
    /// The same.
    ///
    /// # Cancel safety
    /// The same.
    pub async fn acquire_pausing(
        &self,
        page_bytes: u64,
        deadline: &mut Deadline,
    ) -> Result<ReadPermit, ReadError> {
        let page_bytes = self.page_bytes(page_bytes);
        loop {
            match self.budget.admit(&self.claim(page_bytes)) {
                Admission::Granted(reserved) => return Ok(ReadPermit::new(reserved, page_bytes)),
                Admission::Queued(grant) => {
                    if let Ok(reserved) = self.wait(*deadline, grant).await? {
                        return Ok(ReadPermit::new(reserved, page_bytes));
                    }
                }
                Admission::Blocked(unblocked) => {
                    let left = deadline.remaining();
                    let _closed = unblocked.await;
                    *deadline = Deadline::after(left);
                }
            }
        }
    }

    /// As [`ReadMemory::acquire_pausing`], in a budget whose flows are never blocked.
    ///
    /// # Errors
    /// The same.
    ///
    /// # Cancel safety
    /// The same.
    pub async fn acquire(
        &self,
        page_bytes: u64,
        mut deadline: Deadline,
    ) -> Result<ReadPermit, ReadError> {
        self.acquire_pausing(page_bytes, &mut deadline).await
    }

    /// Waits until a permit covers its page. Meanwhile it holds no more than the `bytes` that the read has.
    ///
    /// Fails with [`ReadError::RowOutgrowsPage`] only while the flow is blocked. The read then begins again, so that the many
    /// small permits of such a flow do not all become pages.
    pub(crate) async fn grow(
        &self,
        permit: &mut ReadPermit,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        permit.is_in_advance = false;
        while permit.can_grow() {
            permit.reserved.release_above(bytes);
            permit.reserved = match self.budget.admit(&self.claim(permit.page_bytes)) {
                Admission::Granted(reserved) => reserved,
                Admission::Queued(grant) => match self.wait(deadline, grant).await? {
                    Ok(reserved) => reserved,
                    Err(_blocked) => continue,
                },
                Admission::Blocked(_) => return Err(ReadError::RowOutgrowsPage),
            };
            permit.response_bytes = permit.page_bytes;
        }
        Ok(())
    }

    /// Whether a read may keep so many `bytes` while it waits for its small permit to [grow](ReadMemory::grow). The permit
    /// must cover them, and the reads that wait like this must not keep short ones out.
    pub(crate) fn can_keep(&self, permit: &ReadPermit, bytes: u64) -> bool {
        bytes <= permit.response_bytes * RESPONSES_PER_READ && self.budget.has_few_small()
    }

    /// Makes the permit of a read that has found nothing so far a small one, if it has its page only in advance.
    pub(crate) fn release_unused(&self, permit: &mut ReadPermit) {
        if permit.is_in_advance
            && let Some(reserved) = self.budget.try_admit(&self.claim(FIRST_BYTES))
        {
            permit.reserved = reserved;
            permit.response_bytes = FIRST_BYTES;
            permit.is_in_advance = false;
        }
    }

    /// A permit for a response of so many bytes, if they are free now. It counts for no flow.
    #[must_use]
    #[inline]
    pub fn try_acquire(&self, response_bytes: u64) -> Option<ReadPermit> {
        let mut reserved = self.budget.empty();
        (response_bytes == 0 || reserved.try_add(response_bytes))
            .then(|| ReadPermit::new(reserved, response_bytes))
    }

    /// As [`ReadMemory::try_acquire`], for reading ahead. That can do without, so it takes nothing that a read waits for, and
    /// leaves a quarter of the budget to small permits.
    pub(crate) fn try_acquire_spare(&self, bytes: u64) -> Option<ReadPermit> {
        let is_spare = bytes == 0
            || self.used_bytes().saturating_add(bytes) <= self.limit_bytes() / 4 * 3
                && !self.is_wanted();
        is_spare.then(|| self.try_acquire(bytes)).flatten()
    }

    /// An empty permit for the calls of one request of the flow that is being polled.
    #[must_use]
    pub fn call_permit(&self) -> CallPermit {
        CallPermit {
            reserved: self.budget.empty(),
            flow: self.scheduler.current_flow(),
        }
    }

    /// The most bytes that a single row may have in any response.
    #[must_use]
    pub fn largest_row_bytes(&self) -> u64 {
        self.large.row_bytes
    }

    /// The most bytes that a single row may have in a response with this permit.
    pub fn row_bytes(&self, permit: &ReadPermit) -> u64 {
        if permit.is_large() {
            self.large.row_bytes
        } else if permit.can_grow() {
            PageLimit::TENTATIVE_ROW_BYTES
        } else {
            permit.response_bytes
        }
    }

    /// Waits for a slot for a large response. Meanwhile, and from then on, it holds no more than the `bytes` that it has,
    /// so that smaller reads go on.
    ///
    /// # Errors
    /// [`ReadError::Overloaded`] if it may not by the deadline.
    ///
    /// # Cancel safety
    /// Safe; the position in the queue is lost.
    pub async fn acquire_large(
        &self,
        permit: &mut ReadPermit,
        bytes: u64,
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        self.acquire_slot(permit, bytes, deadline, false).await
    }

    /// As [`ReadMemory::acquire_large`]. A read that `can_restart` does not wait for its client while it holds memory and its
    /// time runs: as in [`ReadMemory::grow`], it fails with [`ReadError::RowOutgrowsPage`] if its flow is blocked.
    pub(crate) async fn acquire_slot(
        &self,
        permit: &mut ReadPermit,
        bytes: u64,
        deadline: Deadline,
        can_restart: bool,
    ) -> Result<(), ReadError> {
        if permit.large.is_none() {
            permit.is_in_advance = false;
            permit.reserved.release_above(bytes);
            let flow = self.flow();
            let waiting = async {
                loop {
                    // Its response could only wait behind the others that the client has not taken.
                    if let Some(unblocked) = self.budget.when_unblocked(flow) {
                        if can_restart {
                            break None;
                        }
                        let _closed = unblocked.await;
                    }
                    let slot = self.large.slots.acquire(&self.budget, flow).await;
                    if !self.budget.is_blocked(flow) {
                        break Some(slot);
                    }
                }
            };
            let slot = self.wait(deadline, waiting).await?;
            permit.large = Some(Box::new(slot.ok_or(ReadError::RowOutgrowsPage)?));
        }
        Ok(())
    }

    fn page_bytes(&self, wanted: u64) -> u64 {
        wanted.min(self.limit_bytes() / LARGEST_PART / RESPONSES_PER_READ)
    }

    fn flow(&self) -> Option<FlowId> {
        let flow = self.scheduler.current_flow();
        flow.filter(|_| !self.ignores_flow.get())
    }

    fn claim(&self, response_bytes: u64) -> Claim {
        Claim {
            flow: self.flow(),
            share: self.scheduler.current(),
            size: if response_bytes <= FIRST_BYTES {
                Size::Small
            } else {
                Size::Page
            },
            bytes: response_bytes * RESPONSES_PER_READ,
        }
    }

    /// Memory that comes after the deadline is of no use, because nobody wants the rows any more.
    async fn wait<F: Future>(&self, deadline: Deadline, grant: F) -> Result<F::Output, ReadError> {
        let granted = deadline.run(grant).await.ok();
        granted
            .filter(|_| !deadline.has_passed())
            .ok_or_else(|| ReadError::Overloaded(ReadCause::MemoryExhausted(self.limit_bytes())))
    }
}

impl ReadPermit {
    #[inline]
    fn new(reserved: Reservation, response_bytes: u64) -> Self {
        Self {
            reserved,
            large: None,
            response_bytes,
            page_bytes: response_bytes,
            is_in_advance: false,
        }
    }

    /// The most bytes that a page may hold in it.
    pub fn response_bytes(&self) -> u64 {
        self.response_bytes
    }

    /// The same once it has grown.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.page_bytes
    }

    /// Whether it is a small one that does not cover its page yet.
    pub(crate) fn can_grow(&self) -> bool {
        self.response_bytes < self.page_bytes
    }

    /// Whether its response has one of the slots for large ones.
    pub fn is_large(&self) -> bool {
        self.large.is_some()
    }

    /// Gives the shard's memory back, and keeps only the slot of a large response.
    #[must_use]
    pub fn into_large_slot(self) -> Option<LargeSlot> {
        self.large.map(|slot| *slot)
    }

    /// Makes it cover a response of so many bytes if they are free now, and returns whether it does.
    /// A short row needs none, because a connection counts that much for each request.
    #[must_use]
    #[inline]
    pub fn try_cover(&mut self, bytes: u64) -> bool {
        bytes <= SHORT_ROW_BYTES || bytes <= self.response_bytes || self.try_grow(bytes)
    }

    #[cold]
    fn try_grow(&mut self, bytes: u64) -> bool {
        let has_grown = self.reserved.try_add(bytes - self.response_bytes);
        if has_grown {
            self.response_bytes = bytes;
        }
        has_grown
    }

    /// Nothing is left of the read but a response of so many bytes.
    #[must_use]
    pub fn shrink_to(mut self, bytes: usize) -> Self {
        self.reserved.release_above(bytes as u64);
        self
    }
}
