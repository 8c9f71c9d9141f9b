//! Refuses requests that have waited too long in the queue of their connection.
//!
//! A request whose timeout has passed has expired. That alone would leave every answer of an overloaded node at the edge of its
//! timeout. So once requests have been late for a second, which means that they waited for over a quarter of their timeout, the
//! late ones are shed too, as CoDel drops packets.
//!
//! Each connection is judged by its own queue. The scheduler is fair, so the queues that grow are those of the clients that ask
//! for more than their part, and those of levels with few shares grow first.

use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{ErrorBody, ErrorKind};
use node_coordinator::{CoordinatorOptions, RequestOptions};
use node_env::scheduler::Share;
use parking_lot::Mutex;

use crate::counters::RequestCounters;

/// A shorter wait is ignored, so that the requests of a shard that keeps up pay nothing here.
pub(crate) const WAIT_MIN: Duration = Duration::from_millis(5);

/// A request is late after this fraction of its timeout.
const LATE_DIVISOR: u32 = 4;

/// For how long requests may be late before they are shed. A burst or a single stall is over sooner.
const INTERVAL: Duration = Duration::from_secs(1);

/// Why a request is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error("the request has waited in the node's queue for its whole timeout of {0:?}")]
    Expired(Duration),
    #[error("the node is overloaded, and sheds requests that have waited for over {0:?}")]
    Shed(Duration),
}

/// The record of one connection's late requests.
#[derive(Debug, Default)]
pub(crate) struct Backlog(Mutex<Option<Episode>>);

/// A time in which each late request had arrived before the one ahead of it was taken up.
#[derive(Clone, Copy, Debug)]
struct Episode {
    first: Duration,
    last: Duration,
    /// The shortest wait that has made a request late. Otherwise writes, whose timeout is shorter, would all be shed before any
    /// read is.
    target: Duration,
}

impl Backlog {
    /// Judges a request that is taken up `now`. `usual` is what its `timeout` would be without `USING TIMEOUT`.
    fn judge(
        &self,
        now: Duration,
        waited: Duration,
        timeout: Duration,
        usual: Duration,
    ) -> Option<Refusal> {
        let mut known = self.0.lock();
        let arrival = now.saturating_sub(waited);
        // A client with one request in flight sends it just after the last response.
        let episode = known.filter(|episode| arrival <= episode.last + episode.target / 2);
        let shortest = episode.map_or(Duration::MAX, |episode| episode.target);
        let target = shortest.min(usual / LATE_DIVISOR);
        let limit = if timeout == usual {
            target
        } else {
            target.max(timeout / LATE_DIVISOR)
        };
        let mut is_shed = false;
        if waited > limit {
            let first = episode.map_or(now, |episode| episode.first);
            *known = Some(Episode {
                first,
                last: now,
                target,
            });
            is_shed = now >= first + INTERVAL;
        }
        if waited >= timeout {
            Some(Refusal::Expired(timeout))
        } else {
            is_shed.then_some(Refusal::Shed(limit))
        }
    }
}

/// The wait of the requests that have arrived together and are taken up together.
#[derive(Debug)]
pub(crate) struct Wait {
    pub(crate) now: Duration,
    pub(crate) waited: Duration,
    /// The node's timeouts.
    pub(crate) node: CoordinatorOptions,
    pub(crate) backlog: Arc<Backlog>,
    pub(crate) counters: Arc<RequestCounters>,
    pub(crate) level: Option<Arc<Share>>,
}

impl Wait {
    /// Takes the wait off the timeout of a request, or refuses that.
    #[cold]
    pub(crate) fn check(
        &self,
        options: &mut RequestOptions,
        usual: Duration,
    ) -> Result<(), ErrorBody> {
        let timeout = options.timeout.unwrap_or(usual);
        let Some(refusal) = self.backlog.judge(self.now, self.waited, timeout, usual) else {
            options.waited_millis = u32::try_from(self.waited.as_millis()).unwrap_or(u32::MAX);
            return Ok(());
        };
        self.counters.shed.add(1);
        if matches!(refusal, Refusal::Expired(_)) {
            self.counters.expired.add(1);
        }
        if let Some(level) = &self.level {
            level.counters.shed.add(1);
        }
        Err(ErrorBody::new(
            ErrorKind::Overloaded,
            format!(
                "{refusal}; it was not executed, so retry later or with fewer requests in flight"
            ),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: u64 = 2_000;
    const READ: u64 = 5_000;

    /// All times are in milliseconds.
    fn judge(
        backlog: &Backlog,
        now: u64,
        waited: u64,
        timeout: u64,
        usual: u64,
    ) -> Option<Refusal> {
        let [now, waited, timeout, usual] =
            [now, waited, timeout, usual].map(Duration::from_millis);
        backlog.judge(now, waited, timeout, usual)
    }

    fn shed(millis: u64) -> Option<Refusal> {
        Some(Refusal::Shed(Duration::from_millis(millis)))
    }

    /// Writes have been late from second 10 to second 11.
    fn overloaded() -> Backlog {
        let backlog = Backlog::default();
        for now in (10_000..11_000).step_by(100) {
            assert_eq!(judge(&backlog, now, 600, WRITE, WRITE), None);
        }
        assert_eq!(judge(&backlog, 11_000, 600, WRITE, WRITE), shed(500));
        backlog
    }

    #[test]
    fn a_queue_below_a_quarter_of_the_timeout_is_never_shed() {
        let backlog = Backlog::default();
        for now in (10_000..60_000).step_by(10) {
            assert_eq!(judge(&backlog, now, 1_250, READ, READ), None);
        }
    }

    #[test]
    fn separate_stalls_shed_nothing() {
        let backlog = Backlog::default();
        for now in (10_000..60_000).step_by(2_000) {
            assert_eq!(judge(&backlog, now, 1_500, WRITE, WRITE), None);
        }
    }

    #[test]
    fn reads_are_shed_with_the_writes_until_the_queue_is_short() {
        let backlog = overloaded();
        assert_eq!(judge(&backlog, 11_010, 600, READ, READ), shed(500));
        assert_eq!(judge(&backlog, 11_020, 400, WRITE, WRITE), None);
        assert_eq!(judge(&backlog, 13_000, 600, WRITE, WRITE), None);
    }

    #[test]
    fn using_timeout_decides_when_a_request_expires_or_is_shed() {
        let backlog = overloaded();
        assert_eq!(judge(&backlog, 11_010, 3_000, 60_000, WRITE), None);
        let expired = Some(Refusal::Expired(Duration::from_millis(50)));
        assert_eq!(judge(&backlog, 11_020, 60, 50, WRITE), expired);
        assert_eq!(judge(&backlog, 11_030, 400, WRITE, WRITE), None);
    }
}
