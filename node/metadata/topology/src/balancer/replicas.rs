//! What cannot be switched off: rebuilding the replicas of excluded nodes, draining nodes, and reaching the factors.

use cql_types::HostId;

use super::planner::{Obstacle, Planner};
use super::rules::{Domain, Step, is_leaving};
use super::view::TabletView;

/// Takes replicas off excluded nodes.
pub(super) fn rebuild(planner: &mut Planner<'_>, view: TabletView<'_>) {
    let (rules, replicas) = (view.rules(), view.replicas());
    if let Some(step) = rules.rebuild(replicas) {
        if let Step::Replace(host, _) | Step::Abandon(host) = step
            && planner.topology.cancelled_removals.contains(&host)
        {
            planner.claim(view);
            planner.wait(Obstacle::CancelledRemoval, &[host]);
        } else if let Step::Replace(host, _) = step
            && has_joining_successor(planner, host)
        {
            // Another node would get the replica first, perhaps in the rack of a surviving one.
            planner.claim(view);
            planner.wait(Obstacle::NoSuccessor, &[host]);
        } else {
            take(planner, view, step);
        }
        return;
    }
    let hosts = replicas.iter().map(|replica| replica.host);
    let excluded = Vec::from_iter(hosts.filter(|host| planner.topology.is_excluded(*host)));
    if !excluded.is_empty() && rules.reach_factor(replicas).is_none() {
        planner.wait(Obstacle::NoSuccessor, &excluded);
    }
}

/// Whether a live node is about to take the place of this one.
fn has_joining_successor(planner: &Planner<'_>, host: HostId) -> bool {
    let topology = planner.topology;
    let successor = topology.successor(host);
    successor.is_some_and(|new| !topology.is_member(new) && topology.is_up(new, planner.input.down))
}

/// Takes replicas off leaving nodes.
pub(super) fn drain(planner: &mut Planner<'_>, view: TabletView<'_>) {
    for host in view.replicas().iter().map(|replica| replica.host) {
        if !planner.topology.nodes.get(&host).is_some_and(is_leaving) {
            continue;
        }
        match view.rules().drain(host, view.replicas()) {
            Ok(Some(step)) => return take(planner, view, step),
            Ok(None) => {}
            Err(domain) => {
                planner.undrainable.entry(host).or_insert_with(|| {
                    format!(
                        "no other node in {} can take its replicas of {}; add a node, lower the replication factor, or force",
                        domain.place(),
                        table_name(view)
                    )
                });
            }
        }
    }
}

/// Adds missing replicas and drops surplus ones.
pub(super) fn reach_factor(planner: &mut Planner<'_>, view: TabletView<'_>) {
    if let Some(step) = view.rules().reach_factor(view.replicas()) {
        take(planner, view, step);
    }
}

fn table_name(view: TabletView<'_>) -> String {
    format!("{}.{}", view.table.table.keyspace, view.table.table.name)
}

/// Takes a step if it can begin now. No later rule moves the tablet meanwhile.
fn take(planner: &mut Planner<'_>, view: TabletView<'_>, step: Step<'_>) {
    planner.claim(view);
    let keyspace = &view.table.keyspace.keyspace.name;
    let cause = |planner: &Planner<'_>, host| {
        let name = planner.name(host);
        if planner.topology.is_excluded(host) {
            format!("node {name} is excluded")
        } else if view.rules().staying(host).is_none() {
            format!("node {name} is leaving")
        } else {
            format!("node {name} shares its rack with another replica")
        }
    };
    match step {
        Step::Recreate => planner.recreate(view),
        Step::Replace(from, domain) => {
            if let Some(to) = receiver(planner, view, Some(from), domain) {
                planner.begin(view, Some(from), Some(to), |planner| cause(planner, from));
            }
        }
        Step::Abandon(from) => {
            planner.begin(view, Some(from), None, |planner| {
                format!("{}, and no node is free", cause(planner, from))
            });
        }
        Step::Add(domain) => {
            if let Some(to) = receiver(planner, view, None, domain) {
                planner.begin(view, None, Some(to), |_| {
                    format!(
                        "keyspace {keyspace} has replication factor {} in {}",
                        domain.factor,
                        domain.place()
                    )
                });
            }
        }
        Step::Shrink(hosts) => {
            if let Some(from) = most_dispensable(planner, view, &hosts) {
                planner.begin(view, Some(from), None, |_| {
                    format!("keyspace {keyspace} needs fewer replicas")
                });
            }
        }
    }
}

/// The node for a new replica: in another rack if there is one, at home if it can, else the least utilised.
fn receiver(
    planner: &mut Planner<'_>,
    view: TabletView<'_>,
    from: Option<HostId>,
    domain: &Domain<'_>,
) -> Option<HostId> {
    let (replicas, home) = (view.replicas(), view.home());
    let racks = view.rules().racks(domain, replicas, from);
    let apart = domain
        .free(replicas)
        .filter(|(_, node)| !racks.contains(&node.rack.as_str()));
    let mut candidates = Vec::from_iter(apart.map(|(host, _)| host));
    if candidates.is_empty() {
        candidates.extend(domain.free(replicas).map(|(host, _)| host));
    }
    let at_home = Vec::from_iter(
        home.iter()
            .copied()
            .filter(|host| candidates.contains(host)),
    );
    if view.table.keyspace.keyspace.uses_vnodes() && !at_home.is_empty() {
        candidates.clone_from(&at_home);
    }
    let least_utilised = |hosts: &[HostId]| {
        let ready = hosts
            .iter()
            .filter(|host| planner.obstacle(**host, view.bytes).is_none());
        let loads = ready.map(|host| (planner.usage.utilisation(*host, view.bytes as f64), *host));
        loads
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .map(|(_, host)| host)
    };
    if let Some(host) = least_utilised(&at_home).or_else(|| least_utilised(&candidates)) {
        return Some(host);
    }
    let is_full = |host: &HostId| {
        !planner.input.down.contains(host) && !planner.usage.could_store(*host, view.bytes)
    };
    let leaving = from.filter(|host| planner.topology.nodes.get(host).is_some_and(is_leaving));
    match leaving.filter(|_| candidates.iter().all(is_full)) {
        Some(host) => {
            let topology = planner.topology;
            planner.undrainable.entry(host).or_insert_with(|| {
                format!(
                    "the nodes that could take its replicas of {} have no disk space ({}); free some, or add a node",
                    table_name(view),
                    topology.format_addresses(candidates).unwrap_or_default()
                )
            });
        }
        None => planner.wait_for_receivers(&candidates),
    }
    None
}

/// The replica to drop: of an excluded node, a leaving one, one that shares its rack, one away from home, the most utilised.
fn most_dispensable(
    planner: &Planner<'_>,
    view: TabletView<'_>,
    hosts: &[HostId],
) -> Option<HostId> {
    let (rules, home) = (view.rules(), view.home());
    let ranked = hosts.iter().map(|&host| {
        let node = rules.staying(host);
        let shares_rack = node
            .zip(rules.domain_of(host))
            .is_some_and(|(node, domain)| {
                rules
                    .racks(domain, view.replicas(), Some(host))
                    .contains(&node.rack.as_str())
            });
        let rank = (
            planner.topology.is_excluded(host),
            node.is_none(),
            shares_rack,
            !home.contains(&host),
        );
        (rank, planner.usage.utilisation(host, 0.0), host)
    });
    ranked
        .max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)))
        .map(|(.., host)| host)
}
