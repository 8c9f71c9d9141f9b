//! Which acceptors a round asks first, and how long it waits for them before it asks all.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use cql_types::HostId;
use node_env::Deadline;
use smallvec::SmallVec;

use crate::quorum::Quorum;
use crate::read::{ReplicatedReader, Speculation};

/// However slow rounds have been, a replica that has died costs no more than this.
const DELAY_MAX: Duration = Duration::from_millis(100);

/// Longer than the failure detector takes to mark a node down.
const AVOIDED_FOR: Duration = Duration::from_secs(10);

/// What one shard has learnt from its rounds.
#[derive(Default)]
pub(crate) struct MajorityChoice {
    latencies: RefCell<Speculation>,
    /// The last acceptor that a round has done without, and until when it is avoided.
    slow: Cell<Option<(HostId, Deadline)>>,
}

impl MajorityChoice {
    /// The nearest live acceptors that make a quorum.
    pub(super) fn choose(&self, quorum: &Quorum, reader: &ReplicatedReader) -> SmallVec<HostId, 3> {
        let voters: SmallVec<HostId, 3> = quorum.voters().collect();
        let mut nearest = reader.nearest_first(&voters);
        self.slow
            .set(self.slow.get().filter(|(_, until)| !until.has_passed()));
        if let Some((slow, _)) = self.slow.get() {
            nearest.sort_by_key(|host| *host == slow);
        }
        let mut chosen = SmallVec::new();
        for host in nearest {
            if quorum.needs(host, &chosen) {
                chosen.push(host);
            }
        }
        chosen
    }

    pub(super) fn delay(&self) -> Duration {
        (2 * self.latencies.borrow().percentile(99.0)).min(DELAY_MAX)
    }

    /// Notes a round that has succeeded, perhaps without one of the chosen acceptors.
    pub(super) fn record(&self, latency: Duration, missing: Option<HostId>) {
        match missing {
            // Its latency includes the delay, which would then grow with each such round.
            Some(host) => self.slow.set(Some((host, Deadline::after(AVOIDED_FOR)))),
            None => self.latencies.borrow_mut().record(latency),
        }
    }
}
