//! A tablet on its way to other replicas: who is read, written and streamed to in each stage.
//!
//! ```text
//! allow_write_both_read_old ─► write_both_read_old ─► streaming ─► write_both_read_new ─► use_new ─► cleanup ─► end_migration
//!             └────────────────────────┴──────────────────┤                 └─► write_both_read_old_fallback_cleanup
//!                                                         └─► cleanup_target ◄──────────────┘
//!                                                                   └─► revert_migration
//! ```
//!
//! A barrier separates the stages, so a coordinator and a replica differ by one at most. Two more steps keep the last copy of a
//! tablet whose other replicas are excluded: from `use_new` to `cleanup_target`, and from the fallback to `write_both_read_new`.

use std::sync::Arc;

use cql_types::{HostId, Uuid, WriteTime};
use system_tables::types::{TabletStage, TabletTransition};

use crate::tablet::{Tablet, TabletReplica};
use crate::topology::Topology;

/// A tablet's way to other replicas. At most one replica is added, and at most one leaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transition {
    /// How far it has come.
    pub stage: TabletStage,
    /// All replicas afterwards, also those that stay.
    pub new_replicas: Vec<TabletReplica>,
    /// A migration copies the leaving replica; a rebuild merges all. See also
    /// [`Transition::is_healing`].
    pub kind: TabletTransition,
    /// Unique; also the id of its session.
    pub id: Uuid,
    /// The version of the topology that began the stage.
    pub version: i64,
    /// When it began, by the clock of group 0.
    pub started: WriteTime,
    /// Why the tablet moves, for the operator.
    pub reason: Arc<str>,
}

/// The replicas that serve a tablet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaSets<'t> {
    /// Those that are read at ONE. Higher levels read what is written.
    pub read: &'t [TabletReplica],
    /// Those that are written.
    pub write: &'t [TabletReplica],
    /// A second set that is written, and must reach the consistency level by itself.
    pub pending: Option<&'t [TabletReplica]>,
    /// Whether one node has all of the tablet's data, and no other is about to get any.
    pub is_single: bool,
}

/// What a node stores of a tablet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// As much as any replica.
    Complete,
    /// New writes, and what the transition with this id has streamed so far.
    Pending(Uuid),
}

/// Who copies a tablet from whom. Each receiver pulls from each source but itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamPlan {
    /// The nodes that are read.
    pub sources: Vec<HostId>,
    /// The nodes that are written; none if there is no source.
    pub receivers: Vec<HostId>,
}

impl Transition {
    /// The session under which data is streamed, while it is open.
    #[must_use]
    pub fn session(&self) -> Option<Uuid> {
        matches!(
            self.stage,
            TabletStage::WriteBothReadOld | TabletStage::Streaming
        )
        .then_some(self.id)
    }

    /// Whether it rebuilds the replica of a node that was marked out, from the other replicas.
    #[must_use]
    pub fn is_healing(&self) -> bool {
        self.kind == TabletTransition::RebuildV2
    }

    /// Whether it ends with the replicas that it began with.
    #[must_use]
    pub fn is_rolling_back(&self) -> bool {
        matches!(
            self.stage,
            TabletStage::WriteBothReadOldFallbackCleanup
                | TabletStage::CleanupTarget
                | TabletStage::RevertMigration
        )
    }
}

fn on(replicas: &[TabletReplica], host: HostId) -> Option<TabletReplica> {
    replicas
        .iter()
        .find(|replica| replica.host == host)
        .copied()
}

fn first_not_in(these: &[TabletReplica], others: &[TabletReplica]) -> Option<TabletReplica> {
    these
        .iter()
        .find(|one| on(others, one.host).is_none())
        .copied()
}

impl Tablet {
    /// Whether every quorum of some replicas has a member that is neither marked out nor excluded.
    /// Those members then have all that a quorum has acknowledged, and their fence keeps the others
    /// from forming a quorum.
    #[must_use]
    pub fn keeps_quorums(&self, replicas: &[TabletReplica], topology: &Topology) -> bool {
        let is_in =
            |one: &&TabletReplica| !topology.is_out(one.host) && !topology.is_excluded(one.host);
        let data_center = |one: &TabletReplica| {
            let node = topology.nodes.get(&one.host);
            node.map(|node| node.data_center.as_str())
        };
        // Exactly half of a data center is no LOCAL_QUORUM. A Raft group has no local quorums.
        let keeps_local_quorums = |out: &TabletReplica| {
            let all = replicas.iter();
            let local = all.filter(|one| data_center(one) == data_center(out));
            2 * local.clone().filter(is_in).count() >= local.count()
        };
        let mut out = replicas.iter().filter(|one| topology.is_out(one.host));
        2 * replicas.iter().filter(is_in).count() > replicas.len()
            && (self.raft_group.is_some() || out.all(keeps_local_quorums))
    }

    /// Whether its transition does not wait for a node: the node is marked out, and the old and the
    /// new replicas both [keep their quorums](Self::keeps_quorums).
    #[must_use]
    pub fn bypasses(&self, host: HostId, topology: &Topology) -> bool {
        topology.is_out(host)
            && self.keeps_quorums(&self.replicas, topology)
            && (self.transition.iter()).all(|one| self.keeps_quorums(&one.new_replicas, topology))
    }

    /// Whether it has a group that can elect no leader any more, because half of its voters were removed from the cluster.
    #[must_use]
    pub fn has_lost_majority(&self, topology: &Topology) -> bool {
        self.lacks_majority(|host| topology.is_excluded(host))
    }

    /// Whether it has a group of which half the voters or more are absent.
    #[must_use]
    pub fn lacks_majority(&self, is_absent: impl Fn(HostId) -> bool) -> bool {
        let is_lost = |voters: &[TabletReplica]| {
            2 * voters.iter().filter(|one| is_absent(one.host)).count() >= voters.len()
        };
        // The voters change at some time in `use_new`.
        let is_changing = self
            .transition
            .as_ref()
            .is_some_and(|one| one.stage == TabletStage::UseNew);
        self.raft_group.is_some()
            && (is_lost(self.replica_sets().write) || is_changing && is_lost(&self.replicas))
    }

    /// The replica that its transition adds.
    #[must_use]
    pub fn pending_replica(&self) -> Option<TabletReplica> {
        first_not_in(&self.transition.as_ref()?.new_replicas, &self.replicas)
    }

    /// The replica that its transition takes away.
    #[must_use]
    pub fn leaving_replica(&self) -> Option<TabletReplica> {
        first_not_in(&self.replicas, &self.transition.as_ref()?.new_replicas)
    }

    /// What a node must store of it in its current stage; `None` if nothing.
    #[must_use]
    pub fn storage_on(&self, host: HostId) -> Option<(TabletReplica, Completeness)> {
        let complete = |replica| Some((replica, Completeness::Complete));
        let old = on(&self.replicas, host);
        let Some(transition) = &self.transition else {
            return complete(old?);
        };
        match (old, on(&transition.new_replicas, host), transition.stage) {
            (None, None, _)
            | (Some(_), None, TabletStage::Cleanup | TabletStage::EndMigration)
            | (None, Some(_), TabletStage::RevertMigration) => None,
            (Some(old), ..) => complete(old),
            (
                None,
                Some(new),
                TabletStage::UseNew | TabletStage::Cleanup | TabletStage::EndMigration,
            ) => complete(new),
            (None, Some(new), _) => Some((new, Completeness::Pending(transition.id))),
        }
    }

    /// The streams of its transition.
    #[must_use]
    pub fn stream_plan(&self, topology: &Topology) -> StreamPlan {
        let Some(transition) = &self.transition else {
            return StreamPlan::default();
        };
        let usable = |replicas: &[TabletReplica]| {
            let hosts = replicas.iter().map(|replica| replica.host);
            Vec::from_iter(hosts.filter(|host| !topology.is_excluded(*host)))
        };
        let rebuild_sources = || {
            let mut sources = usable(&self.replicas);
            sources.retain(|host| !(transition.is_healing() && self.bypasses(*host, topology)));
            sources
        };
        let leaving = self.leaving_replica();
        let (sources, receivers) = match (self.pending_replica(), transition.kind) {
            (Some(pending), TabletTransition::Migration) => {
                (usable(leaving.as_slice()), usable(&[pending]))
            }
            (Some(pending), _) => (rebuild_sources(), usable(&[pending])),
            // Without it, a quorum that has acknowledged a write may be too few for the smaller set.
            (None, _) if leaving.is_some_and(|leaving| topology.is_excluded(leaving.host)) => {
                (usable(&self.replicas), usable(&transition.new_replicas))
            }
            (None, _) => (usable(leaving.as_slice()), usable(&transition.new_replicas)),
        };
        // Its leader gives every voter what is committed, and a new one copies any of them.
        if self.raft_group.is_some() {
            return StreamPlan {
                sources: rebuild_sources(),
                receivers: usable(self.pending_replica().as_slice()),
            };
        }
        if sources.is_empty() || sources.len() == 1 && sources == receivers {
            return StreamPlan::default();
        }
        StreamPlan { sources, receivers }
    }

    /// Who is read and written in its current stage.
    #[must_use]
    #[inline]
    pub fn replica_sets(&self) -> ReplicaSets<'_> {
        let old = &self.replicas[..];
        let Some(transition) = &self.transition else {
            return ReplicaSets {
                read: old,
                write: old,
                pending: None,
                is_single: old.len() == 1,
            };
        };
        let new = &transition.new_replicas[..];
        let (read, write, pending) = match transition.stage {
            TabletStage::WriteBothReadOld
            | TabletStage::RebuildRepair
            | TabletStage::Streaming
            | TabletStage::WriteBothReadOldFallbackCleanup => (old, old, Some(new)),
            TabletStage::WriteBothReadNew => (new, old, Some(new)),
            TabletStage::UseNew | TabletStage::Cleanup | TabletStage::EndMigration => {
                (new, new, None)
            }
            TabletStage::AllowWriteBothReadOld
            | TabletStage::CleanupTarget
            | TabletStage::RevertMigration
            | TabletStage::Repair
            | TabletStage::EndRepair
            | TabletStage::Restore => (old, old, None),
        };
        ReplicaSets {
            read,
            write,
            pending,
            is_single: false,
        }
    }
}
