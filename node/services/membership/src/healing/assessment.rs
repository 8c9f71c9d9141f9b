//! What self-healing does about the nodes that are down, or why it does nothing, in words. Pure.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_cluster::{ClusterFeature, Healing};
use node_group0::HealingStatus;
use node_topology::{BalancerInput, Blocker, suspension, unhealed_replicas};

/// What an assessment is about. When that changes, it is repeated at once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Subject {
    /// 0 if self-healing is off.
    pub(super) delay_s: u32,
    pub(super) down: BTreeSet<HostId>,
    /// The nodes that have been down for long.
    pub(super) overdue: BTreeSet<HostId>,
    pub(super) healing: Healing,
}

impl Subject {
    /// Whether there is nothing to do or to say.
    pub(super) fn is_quiet(&self) -> bool {
        self.overdue.is_empty() && self.healing.out.is_empty()
    }
}

#[derive(Debug, Default)]
pub(super) struct Assessment {
    pub(super) subject: Subject,
    pub(super) is_suspended: bool,
    pub(super) status: HealingStatus,
}

impl Assessment {
    pub(super) fn quiet(subject: Subject) -> Self {
        Self {
            is_suspended: false,
            status: HealingStatus {
                delay_s: subject.delay_s,
                ..HealingStatus::default()
            },
            subject,
        }
    }

    /// It looks at all tablets.
    pub(super) fn of(input: &BalancerInput<'_>, subject: Subject) -> Self {
        let (state, topology) = (input.state, &input.state.topology);
        let names = |hosts: &BTreeSet<HostId>| topology.format_addresses(hosts.iter().copied());
        let (mut unhealed, suspension) = (unhealed_replicas(input), suspension(state, input.down));
        unhealed.retain(|(host, _), _| input.down.contains(host));
        // The nodes whose replicas are due, and those that have none left.
        let mut due = BTreeSet::from_iter(unhealed.keys().map(|(host, _)| *host));
        due.extend(
            subject
                .overdue
                .iter()
                .filter(|host| !topology.is_out(**host)),
        );
        let out = input.down.iter().filter(|host| topology.is_out(**host));
        let healed = BTreeSet::from_iter(out.filter(|host| !due.contains(*host)).copied());
        let (serviced, due): (BTreeSet<_>, BTreeSet<_>) =
            (due.into_iter()).partition(|host| topology.healing.maintenance.contains_key(host));

        let (mut notices, mut is_blocked) = (Vec::new(), false);
        notices.extend(names(&serviced).map(|nodes| {
            format!("Self-healing leaves the replicas of {nodes} alone during the announced maintenance; `messina nodetool maintenance --end NODE` ends that")
        }));
        match (names(&due), &suspension) {
            (None, _) => {}
            (Some(nodes), _) if subject.delay_s == 0 => notices.push(format!(
                "Self-healing is off, so the replicas of {nodes} are not rebuilt; set self_healing_delay_in_s to turn it on"
            )),
            (Some(nodes), _) if !state.feature_enabled(ClusterFeature::SelfHealing) => {
                is_blocked = true;
                notices.push(format!(
                    "Self-healing needs all nodes to be upgraded, so the replicas of {nodes} are not rebuilt"
                ));
            }
            (Some(nodes), Some(suspension)) => {
                is_blocked = true;
                notices.push(format!(
                    "Self-healing is suspended, because {suspension}, so the replicas of {nodes} are not rebuilt; start the nodes, or remove those that are lost"
                ));
            }
            (Some(_), None) => {
                let mut groups = BTreeMap::<Option<Blocker>, (usize, BTreeSet<HostId>)>::new();
                for ((host, blocker), count) in unhealed {
                    if due.contains(&host) {
                        let (replicas, hosts) = groups.entry(blocker).or_default();
                        *replicas += count;
                        hosts.insert(host);
                    }
                }
                for (blocker, (replicas, hosts)) in groups {
                    let nodes = names(&hosts).unwrap_or_default();
                    is_blocked |= blocker.is_some();
                    notices.push(match blocker {
                        None => format!("Self-healing is rebuilding the replicas of {nodes}"),
                        Some(why) => format!(
                            "Self-healing cannot rebuild {replicas} of the replicas of {nodes}, because {why}; see docs/operations/self-healing.md"
                        ),
                    });
                }
            }
        }
        notices.extend(names(&healed).map(|nodes| {
            format!("Self-healing has rebuilt all replicas of {nodes}; start or remove each such node, since tombstones are kept for it for days, and no upgrade can finish without it")
        }));
        Self {
            is_suspended: suspension.is_some(),
            status: HealingStatus {
                delay_s: subject.delay_s,
                notices,
                is_blocked,
            },
            subject,
        }
    }
}
