//! Takes the snapshots of all nodes at one cut through transactions, for a command, the schedule or nodetool.
//!
//! ```text
//! plan ─► begin a cut ─► snapshot on each node ─► compare the tables ─► verify the cut
//!   ▲                                                     │                   │
//!   └───────────────────── discard ◄──────────────────────┴───────────────────┘
//! ```

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use crate::cut_step::{CutScope, CutStep};
use crate::error::StepError;
use crate::format::Id;

/// How often the snapshots are taken if they fail [`CutStep::Verify`] although [`CutStep::Begin`] has succeeded.
const CUT_ATTEMPTS: u32 = 3;

/// What an attempt does about transactions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CutMode {
    /// It begins a cut, and verifies it.
    Drain,
    /// It only finds out whether the snapshots may have part of a transaction.
    Verify,
    /// No table takes transactions.
    Skip,
}

/// The snapshot of one node.
pub struct NodeSnapshot<T> {
    /// What the sender keeps of it.
    pub kept: T,
    /// A table that it has in another state than was planned; see [`changed_table`](crate::changed_table).
    pub changed: Option<String>,
}

/// The snapshot of each node that was asked, or why it has none after all retries.
pub type NodeSnapshots<T> = Vec<(Id, Result<NodeSnapshot<T>, StepError>)>;

/// Brings the steps of a cluster snapshot to the nodes, and has the policy for those that fail.
pub trait SnapshotSender {
    /// What is kept of each node's snapshot.
    type Kept;
    /// What ends the whole snapshot.
    type Error;

    /// Chooses the tag, the tables and the nodes of the next attempt.
    fn plan_attempt(&mut self) -> impl Future<Output = Result<(CutScope, CutMode), Self::Error>>;

    /// Has one node lead the others through a step of the cut.
    fn send_cut<T: DeserializeOwned>(
        &self,
        step: CutStep,
    ) -> impl Future<Output = Result<T, Self::Error>>;

    /// Has the nodes take their snapshots, all at once.
    fn take_snapshots(
        &self,
        scope: CutScope,
    ) -> impl Future<Output = Result<NodeSnapshots<Self::Kept>, Self::Error>>;

    /// Whether the others go on without a node that has failed, which they do by default.
    ///
    /// # Errors
    /// They do not.
    fn allow_missing_node(&self, _why: &StepError) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Makes way for another attempt on these nodes. If a table has `changed`, it fails once that has gone on for too long.
    fn discard_attempt(
        &mut self,
        hosts: Vec<Id>,
        changed: Option<String>,
    ) -> impl Future<Output = Result<(), Self::Error>>;
}

/// The snapshots of the last attempt.
pub struct TakenSnapshots<T> {
    /// The nodes that have one.
    pub nodes: Vec<(Id, T)>,
    /// The nodes that have failed in any attempt.
    pub failed: BTreeMap<Id, StepError>,
    /// Why the snapshots may have part of a transaction.
    pub cut_warning: Option<String>,
}

/// Takes snapshots until all have the planned tables, and a consistent cut if one can be had. A node that fails is not asked again.
///
/// # Errors
/// The sender's. The snapshots that were taken then stay.
///
/// # Cancel safety
/// Safe, but they stay too.
pub async fn take_cluster_snapshot<S: SnapshotSender>(
    sender: &mut S,
) -> Result<TakenSnapshots<S::Kept>, S::Error> {
    let (mut failed, mut failed_cuts) = (BTreeMap::<Id, StepError>::new(), 0_u32);
    loop {
        let (mut scope, mode) = sender.plan_attempt().await?;
        scope.hosts.retain(|host| !failed.contains_key(host));
        let (mut is_cut, mut responses) = (false, Vec::new());
        if !scope.hosts.is_empty() {
            if mode == CutMode::Drain {
                let step = CutStep::Begin(scope.clone());
                is_cut = sender.send_cut::<bool>(step).await?;
            }
            responses = sender.take_snapshots(scope.clone()).await?;
        }
        let (mut nodes, mut changed) = (Vec::new(), None::<String>);
        for (host, response) in responses {
            match response {
                Ok(snapshot) => {
                    changed = changed.or(snapshot.changed);
                    nodes.push((host, snapshot.kept));
                }
                Err(why) => {
                    sender.allow_missing_node(&why)?;
                    failed.insert(host, why);
                }
            }
        }
        scope.hosts = nodes.iter().map(|(host, _)| *host).collect();
        if changed.is_none() {
            let mut cut_warning = None::<String>;
            if mode != CutMode::Skip && !nodes.is_empty() {
                let step = CutStep::Verify(scope.clone());
                cut_warning = sender.send_cut::<Option<String>>(step).await?;
            }
            failed_cuts += u32::from(cut_warning.is_some());
            // Another attempt is unlikely to help if the cut has failed from its beginning.
            if cut_warning.is_none() || !is_cut || failed_cuts == CUT_ATTEMPTS {
                return Ok(TakenSnapshots {
                    nodes,
                    failed,
                    cut_warning,
                });
            }
        }
        sender.discard_attempt(scope.hosts, changed).await?;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::catalog::Names;

    /// Three nodes, of which the last one fails. A table changes during the first attempt, and no cut holds.
    #[derive(Default)]
    struct Unlucky {
        needs_all_nodes: bool,
        discarded: Vec<(Vec<Id>, Option<String>)>,
    }

    impl SnapshotSender for Unlucky {
        type Kept = ();
        type Error = String;

        async fn plan_attempt(&mut self) -> Result<(CutScope, CutMode), String> {
            let scope = CutScope {
                tag: "tag".to_owned(),
                names: Names::default(),
                hosts: vec![Id(1), Id(2), Id(3)],
            };
            Ok((scope, CutMode::Drain))
        }

        async fn send_cut<T: DeserializeOwned>(&self, step: CutStep) -> Result<T, String> {
            let response = match step {
                CutStep::Begin(_) => "true",
                CutStep::Verify(_) => "\"in part\"",
            };
            Ok(serde_json::from_str(response).unwrap())
        }

        async fn take_snapshots(&self, scope: CutScope) -> Result<NodeSnapshots<()>, String> {
            let is_first = self.discarded.is_empty();
            assert_eq!(scope.hosts.contains(&Id(3)), is_first);
            let take = |host: Id| {
                let changed = is_first.then(|| "k.t".to_owned());
                if host == Id(3) {
                    (host, Err(StepError::Transient("down".to_owned())))
                } else {
                    (host, Ok(NodeSnapshot { kept: (), changed }))
                }
            };
            Ok(scope.hosts.into_iter().map(take).collect())
        }

        fn allow_missing_node(&self, why: &StepError) -> Result<(), String> {
            if self.needs_all_nodes {
                return Err(why.to_string());
            }
            Ok(())
        }

        async fn discard_attempt(
            &mut self,
            hosts: Vec<Id>,
            changed: Option<String>,
        ) -> Result<(), String> {
            self.discarded.push((hosts, changed));
            Ok(())
        }
    }

    #[test]
    fn a_changed_table_and_a_failed_cut_are_repeated_without_the_failed_node() {
        let mut sender = Unlucky::default();
        let taken = take_cluster_snapshot(&mut sender).now_or_never();
        let taken = taken.unwrap().unwrap();
        assert_eq!(taken.nodes, [(Id(1), ()), (Id(2), ())]);
        assert_eq!(Vec::from_iter(taken.failed.into_keys()), [Id(3)]);
        assert_eq!(taken.cut_warning.as_deref(), Some("in part"));
        let causes = [Some("k.t".to_owned()), None, None];
        assert_eq!(
            sender.discarded,
            causes.map(|one| (vec![Id(1), Id(2)], one))
        );
    }

    #[test]
    fn the_policy_can_refuse_a_missing_node() {
        let mut sender = Unlucky {
            needs_all_nodes: true,
            ..Unlucky::default()
        };
        let taken = take_cluster_snapshot(&mut sender).now_or_never();
        assert_eq!(taken.unwrap().err().as_deref(), Some("down"));
    }
}
