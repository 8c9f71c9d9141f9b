//! Writes a connection's responses, and deals with a client that does not take them.
//!
//! The responses of a blocked connection are charged to it alone, as far as the budget for blocked connections goes. Beyond
//! that they keep their read memory, and connections are closed to make room.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt as _;
use node_coordinator::LargeSlot;
use node_env::{Deadline, Stopwatch, injected_bug};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::coop::unconstrained;

use super::state::{Blocked, CloseReason, Connection};
use crate::outbound::{Observers, WriteEnd};
use crate::progress::Progress;

/// How long a client may take nothing of what it is sent.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a client may stall, or keep read memory that others wait for, while blocked connections exceed their budget.
const STALL_MAX: Duration = Duration::from_secs(1);

/// How long a client may stall in an oversized response while another waits for its slot. A driver pauses for a while to
/// decode such a response.
const LARGE_STALL_MAX: Duration = Duration::from_secs(3);

/// What it must take within that time, so that a trickle cannot keep the slot for minutes.
const LARGE_BYTES_MIN: usize = 4 << 20;

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    /// Writes what the socket takes at once; gives whether more could be written now.
    #[inline]
    pub(super) fn write(&mut self) -> Result<bool, CloseReason> {
        let (mut end, mut written) = (WriteEnd::Done, 0);
        if self.outbound.byte_count() > 0 {
            if self.service.fail_stop.is_ended() {
                return Err(CloseReason::ByFailStop);
            }
            let observers = Observers {
                counters: &self.service.counters,
                recorder: &self.service.executor.recorder,
                client: self.session.client,
            };
            self.writable.take();
            let writing = poll_fn(|_| {
                let (socket, now) = (Pin::new(&mut self.socket), || self.slice.now());
                let context = &mut self.writable.context();
                Poll::Ready(self.outbound.write(socket, context, now, &observers))
            });
            // The requests may have spent the task's coop budget, and the socket would then look blocked.
            let Some(result) = unconstrained(writing).now_or_never() else {
                unreachable!("a write never waits");
            };
            (end, written) = result.map_err(CloseReason::Io)?;
        }
        if self.outbound.bytes.is_empty() {
            // The response to STARTUP is the last one outside of a segment.
            self.outbound.segments = self.session.segments;
        }
        if end == WriteEnd::Blocked || self.blocked.is_some() {
            self.follow_socket(end, written)?;
        } else {
            self.client_memory
                .update(self.requests(), self.response_bytes());
        }
        self.count_in_flight();
        let bytes = self.client_memory.bytes() + self.inbound.byte_count();
        self.client
            .memory_bytes
            .store(bytes as u64, Ordering::Relaxed);
        Ok(end == WriteEnd::More)
    }

    /// Accounts for a socket that is blocked, or was at the last write.
    #[cold]
    fn follow_socket(&mut self, end: WriteEnd, written: usize) -> Result<(), CloseReason> {
        if end == WriteEnd::Done {
            self.blocked = None;
            self.client_memory.update_blocked(0);
            self.client_memory
                .update(self.requests(), self.response_bytes());
            self.set_held_up(false);
            return Ok(());
        }
        self.charge_blocked();
        self.set_held_up(self.is_output_full());
        let blocked = self.blocked.get_or_insert_with(|| Blocked {
            progress: Progress::begin(),
            large_progress: Progress::in_steps_of(LARGE_BYTES_MIN),
            deadline: Deadline::after(WRITE_TIMEOUT),
            keeps_read_memory: None,
        });
        let since = blocked.keeps_read_memory.unwrap_or_else(Stopwatch::start);
        blocked.keeps_read_memory = self.outbound.has_read_memory().then_some(since);
        blocked.progress.count(written);
        blocked.large_progress.count(written);
        if written > 0 {
            blocked.deadline = Deadline::after(WRITE_TIMEOUT);
        }
        let Blocked {
            progress,
            large_progress,
            deadline,
            keeps_read_memory,
        } = *blocked;
        if deadline.has_passed() {
            let why = format!("the client read no response for {WRITE_TIMEOUT:?}");
            return Err(CloseReason::Io(io::Error::new(
                io::ErrorKind::TimedOut,
                why,
            )));
        }
        let read_memory = self.service.executor.coordinator().read_memory();
        let is_in_the_way = self.client_memory.exceeds_blocked_limit()
            || keeps_read_memory.is_some_and(|since| since.elapsed() >= STALL_MAX)
                && read_memory.is_wanted()
            || self.client_memory.exceeds_blocked_budget() && progress.has_stalled_for(STALL_MAX)
            || large_progress.has_stalled_for(LARGE_STALL_MAX)
                && self.outbound.large_slots().any(LargeSlot::is_wanted);
        if is_in_the_way {
            self.service.counters.evicted.add(1);
            return Err(CloseReason::Stalled(self.outbound.byte_count()));
        }
        Ok(())
    }

    /// Moves the charge for the output from the shard's read memory to the budget for blocked connections, if that has room.
    fn charge_blocked(&mut self) {
        self.client_memory.update(0, self.unsynced.byte_count());
        // The slots bound oversized responses.
        let has_slot =
            self.outbound.has_oversized() || self.outbound.large_slots().next().is_some();
        let bytes = if has_slot {
            0
        } else {
            self.outbound.byte_count()
        };
        self.client_memory.update_blocked(bytes);
        if !self.client_memory.exceeds_blocked_budget() {
            self.outbound.release_read_memory();
        }
    }

    /// Whether the requests in flight wait for the socket, which only an injected bug makes them do.
    #[inline]
    pub(super) fn stops_requests(&self) -> bool {
        self.blocked.is_some() && injected_bug!(self.service.bugs, BlockedSocketStopsRequests)
    }

    /// When a blocked socket must be looked at again, even if nothing happens.
    pub(super) fn next_socket_check(&self) -> Option<Deadline> {
        Some(self.blocked.as_ref()?.progress.next_check(STALL_MAX))
    }
}
