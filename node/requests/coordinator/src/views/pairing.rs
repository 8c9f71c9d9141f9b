//! Which view replica gets the assertions of a base replica. Pure.
//!
//! All base replicas derive the same from a write, so each view replica needs it from only one. Pairing saves messages and
//! decides nothing else: in doubt, an update goes to all.

use cql_types::HostId;
use smallvec::SmallVec;

/// The partner of the base replica `host`; `None` if some view replica would be left without one.
///
/// In each data center, nodes in both lists pair with themselves, and the others by position.
pub(super) fn partner<'d>(
    host: HostId,
    base: &[HostId],
    view: &[HostId],
    data_center: impl Fn(HostId) -> &'d str,
) -> Option<HostId> {
    let unpaired = |these: &[HostId], others: &[HostId]| {
        let mut hosts: SmallVec<HostId, 4> = these
            .iter()
            .copied()
            .filter(|one| !others.contains(one))
            .collect();
        hosts.sort_by_key(|one| data_center(*one));
        hosts
    };
    // Where the data centers have different counts, as with SimpleStrategy, some pairs cross them.
    let (senders, receivers) = (unpaired(base, view), unpaired(view, base));
    if senders.len() != receivers.len() || !base.contains(&host) {
        return None;
    }
    let pair = senders
        .iter()
        .zip(receivers)
        .find(|(sender, _)| **sender == host);
    Some(pair.map_or(host, |(_, receiver)| receiver))
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    /// Nodes from 10 on are in another data center.
    fn partners(base: &[u128], view: &[u128]) -> Vec<Option<u128>> {
        let [base, view] = [base, view]
            .map(|hosts| Vec::from_iter(hosts.iter().map(|one| HostId(Uuid::from_u128(*one)))));
        let data_center = |host: HostId| if host.0.as_u128() < 10 { "near" } else { "far" };
        Vec::from_iter(
            base.iter()
                .map(|host| partner(*host, &base, &view, data_center).map(|one| one.0.as_u128())),
        )
    }

    #[test]
    fn each_view_replica_has_one_partner_in_its_data_center() {
        assert_eq!(partners(&[1, 2, 3], &[3, 4, 1]), [1, 4, 3].map(Some));
        assert_eq!(partners(&[1, 11, 2], &[12, 3, 4]), [3, 12, 4].map(Some));
        assert_eq!(partners(&[1, 2], &[1, 2, 3]), [None, None]);
    }
}
