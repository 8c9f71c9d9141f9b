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
        self.0.insert(
            host,
            Lease {
                version,
                from,
                until,
            },
        );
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
}
