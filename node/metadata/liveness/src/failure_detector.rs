//! A failure detector with fixed timeouts.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::Topology;

/// Tracks when each peer was last heard, and its last message `M`. Times are those of any one clock that never goes back.
#[derive(Debug)]
pub struct FailureDetector<M = ()> {
    peers: BTreeMap<HostId, Peer<M>>,
}

#[derive(Debug)]
struct Peer<M> {
    /// Silence before this time does not count.
    watched_since: Option<Duration>,
    last: Option<(Duration, M)>,
}

impl<M> Default for FailureDetector<M> {
    fn default() -> Self {
        Self {
            peers: BTreeMap::new(),
        }
    }
}

impl<M> FailureDetector<M> {
    /// Starts to expect messages from a node, which gets a full timeout to send one. Later calls have no effect.
    pub fn watch(&mut self, host: HostId, now: Duration) {
        self.peer(host).watched_since.get_or_insert(now);
    }

    /// Records a message from a node.
    pub fn record(&mut self, host: HostId, message: M, now: Duration) {
        self.peer(host).last = Some((now, message));
    }

    /// Records a message that a relay has heard at an earlier time, unless a later one is known.
    pub fn record_relayed(&mut self, host: HostId, message: M, at: Duration) {
        let last = &mut self.peer(host).last;
        if last.as_ref().is_none_or(|(known, _)| *known < at) {
            *last = Some((at, message));
        }
    }

    /// Whether a node has been silent for `timeout` or longer. One that was neither watched nor heard is silent since time zero.
    #[must_use]
    pub fn is_down(&self, host: HostId, now: Duration, timeout: Duration) -> bool {
        let since = self.peers.get(&host).and_then(|peer| {
            let heard = peer.last.as_ref().map(|(at, _)| *at);
            heard.max(peer.watched_since)
        });
        has_expired(since.unwrap_or_default(), now, timeout)
    }

    /// The last message of a node, unless it is `timeout` old or older.
    #[must_use]
    pub fn last_message(&self, host: HostId, now: Duration, timeout: Duration) -> Option<&M> {
        let (at, message) = self.peers.get(&host)?.last.as_ref()?;
        (!has_expired(*at, now, timeout)).then_some(message)
    }

    /// When a node was last heard, if it ever was.
    #[must_use]
    pub fn last_heard(&self, host: HostId) -> Option<Duration> {
        Some(self.peers.get(&host)?.last.as_ref()?.0)
    }

    /// See [`Topology::evict_unknown_peers`].
    pub fn evict_unknown_peers(&mut self, topology: &Topology) {
        topology.evict_unknown_peers(&mut self.peers);
    }

    fn peer(&mut self, host: HostId) -> &mut Peer<M> {
        self.peers.entry(host).or_insert(Peer {
            watched_since: None,
            last: None,
        })
    }
}

fn has_expired(since: Duration, now: Duration, timeout: Duration) -> bool {
    assert!(
        since <= now,
        "the clock went back from {since:?} to {now:?}"
    );
    now - since >= timeout
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(1));

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_node_is_down_from_the_timeout_until_its_next_message() {
        let mut detector = FailureDetector::default();
        assert!(!detector.is_down(HOST, at(1), at(2)));
        assert!(detector.is_down(HOST, at(2), at(2)));
        detector.record(HOST, "hello", at(5));
        assert!(!detector.is_down(HOST, at(6), at(2)));
        assert_eq!(detector.last_message(HOST, at(6), at(2)), Some(&"hello"));
        assert!(detector.is_down(HOST, at(7), at(2)));
        assert_eq!(detector.last_message(HOST, at(7), at(2)), None);
        assert!(!detector.is_down(HOST, at(7), at(10)));
    }

    #[test]
    fn a_new_node_gets_one_full_timeout() {
        let mut detector = FailureDetector::default();
        detector.record(HOST, (), at(1));
        detector.watch(HOST, at(10));
        detector.watch(HOST, at(11));
        assert!(!detector.is_down(HOST, at(11), at(2)));
        assert_eq!(detector.last_message(HOST, at(11), at(2)), None);
        assert!(detector.is_down(HOST, at(12), at(2)));
    }

    #[test]
    fn unknown_peers_do_not_pile_up() {
        let mut detector = FailureDetector::default();
        for number in 1..5_000 {
            detector.evict_unknown_peers(&Topology::default());
            detector.record(HostId(Uuid::from_u128(number)), (), at(0));
            assert!(detector.peers.len() <= 1_001);
        }
    }
}
