//! Which peers have said just now that they have no newer schema.
//!
//! The failure detector takes seconds to mark a peer down, and a schema change returns as soon as the others have marked this node
//! down. A heartbeat therefore vouches for the schema for a shorter time than that, by this node's monotonic clock.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, Uuid, timeuuid_micros};

/// More than two intervals of heartbeats, and less than the 1.5 s after a cut at which a peer may mark this node down.
const LEASE: Duration = Duration::from_millis(1_250);

/// After a pause or a partition, old heartbeats arrive from buffers. A new one follows within an interval.
const SETTLE: Duration = Duration::from_millis(600);

/// Anybody can send heartbeats, so expired leases are evicted beyond so many.
const LEASES_MAX: usize = 4_096;

#[derive(Clone, Copy)]
struct Lease {
    version: Uuid,
    from: Duration,
    until: Duration,
    /// Until then, the peer also vouches for half of the members, which it has heard as a relay.
    majority_until: Option<Duration>,
}

/// The last heartbeat of each peer.
#[derive(Default)]
pub(crate) struct SchemaLeases(BTreeMap<HostId, Lease>);

impl SchemaLeases {
    pub(crate) fn renew(&mut self, host: HostId, version: Uuid, now: Duration) {
        let from = match self.0.get(&host) {
            Some(last) if now <= last.until => last.from,
            Some(_) => now + SETTLE,
            None => now,
        };
        if self.0.len() >= LEASES_MAX {
            self.0.retain(|_, lease| now <= lease.until);
        }
        let until = now + LEASE;
        let majority_until = self.0.get(&host).and_then(|last| last.majority_until);
        self.0.insert(
            host,
            Lease {
                version,
                from,
                until,
                majority_until,
            },
        );
    }

    /// A relay has heard half of the members since `heard`. Its own lease has just been renewed.
    pub(crate) fn renew_majority(&mut self, relay: HostId, heard: Duration) {
        if let Some(lease) = self.0.get_mut(&relay) {
            lease.majority_until = Some(heard + LEASE);
        }
    }

    /// Whether half of the members have vouched to a relay for a schema that is no newer than its own.
    pub(crate) fn has_majority(&self, relay: HostId, now: Duration) -> bool {
        let until = self.0.get(&relay).and_then(|lease| lease.majority_until);
        until.is_some_and(|until| now <= until)
    }

    /// Whether a peer vouches that the schema version `own` is current.
    pub(crate) fn vouches(&self, host: HostId, own: &Uuid, now: Duration) -> bool {
        self.0.get(&host).is_some_and(|lease| {
            (lease.from..=lease.until).contains(&now)
                && timeuuid_micros(&lease.version) <= timeuuid_micros(own)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_that_were_held_up_vouch_for_nothing() {
        let (mut leases, host, version) = (SchemaLeases::default(), HostId::default(), Uuid::nil());
        let at = Duration::from_millis;
        leases.renew(host, version, at(0));
        assert!(leases.vouches(host, &version, at(1_000)));
        assert!(!leases.vouches(host, &version, at(1_500)));
        for _ in 0..3 {
            leases.renew(host, version, at(9_000));
        }
        assert!(!leases.vouches(host, &version, at(9_000)));
        leases.renew(host, version, at(9_500));
        assert!(leases.vouches(host, &version, at(9_700)));
    }

    #[test]
    fn a_relayed_majority_counts_from_when_it_was_heard() {
        let (mut leases, relay, version) =
            (SchemaLeases::default(), HostId::default(), Uuid::nil());
        let at = Duration::from_millis;
        leases.renew(relay, version, at(500));
        assert!(!leases.has_majority(relay, at(500)));
        leases.renew_majority(relay, at(0));
        leases.renew(relay, version, at(1_000));
        assert!(leases.has_majority(relay, at(1_250)));
        assert!(!leases.has_majority(relay, at(1_251)));
    }
}
