//! Takes a snapshot on all nodes, for a backup or before a merge.

use std::collections::BTreeMap;

use node_env::Deadline;
use node_snapshot::{
    Catalog, CutMode, CutScope, CutStep, Id, Manifest, Member, Names, NodeSnapshot, NodeSnapshots,
    SavedRange, SavedTable, SnapshotSender, Step, StepError, Take, TakenSnapshots, changed_table,
    covers, may_lose_quorum_writes, take_cluster_snapshot,
};
use serde::de::DeserializeOwned;

use crate::cluster::{Cluster, Response, is_passing};
use crate::coverage::warn_of_quorum_writes;
use crate::selection::Selection;

/// A time in microseconds, as part of a tag or a file name.
pub(crate) fn time_id(micros: i64) -> Result<String, String> {
    let time = jiff::Timestamp::from_microsecond(micros).map_err(|error| error.to_string())?;
    Ok(format!("{time:.3}").replace(['-', ':'], ""))
}

/// Removes a snapshot from the nodes that are up. A failure only warns.
pub(crate) async fn clear(cluster: &Cluster<'_>, tag: &str) {
    let clearing = async {
        let mut members = cluster.describe(&Names::default()).await?.members;
        members.retain(|member| !member.is_down);
        let cleared = cluster.on_each::<Vec<String>>(&members, Step::Clear(tag.to_owned()));
        cleared
            .await?
            .into_iter()
            .try_for_each(|(_, cleared)| cleared.map(drop))
    };
    if let Err(error) = clearing.await {
        cluster.warn(&format!(
            "the snapshot `{tag}` stays until it expires: {error}"
        ));
    }
}

/// A snapshot that has every tablet of the selected tables.
pub(crate) struct ClusterSnapshot<'s> {
    pub(crate) cluster: &'s Cluster<'s>,
    pub(crate) tag: String,
    /// In seconds.
    pub(crate) ttl: u32,
    pub(crate) selection: &'s Selection,
    /// A node that is up and fails is always left out.
    pub(crate) skips_down_nodes: bool,
}

/// For a step that has had its retries.
fn give_up(error: StepError) -> StepError {
    StepError::Permanent(error.into())
}

impl ClusterSnapshot<'_> {
    /// Returns the ranges that the nodes have, and the addresses of those that have none. After an error, nothing is left of it.
    pub(crate) async fn take(&self) -> Result<(Catalog, Vec<String>), StepError> {
        let cluster = self.cluster;
        let mut sender = CommandSender {
            snapshot: self,
            catalog: Catalog::default(),
            members: Vec::new(),
            give_up_at: None,
        };
        let taken = take_cluster_snapshot(&mut sender).await;
        let saved = taken.and_then(|taken| self.saved_catalog(sender.catalog, taken));
        if saved.is_err() {
            clear(cluster, &self.tag).await;
        }
        let ((catalog, failed), mut hosts) = (saved?, cluster.absent());
        for (host, why) in failed {
            cluster.warn(&format!(
                "{why}; going on with the other replicas, without the writes and deletions that only that node has"
            ));
            hosts.insert(host);
        }
        let addresses = hosts.into_iter().map(|host| cluster.address(host));
        Ok((catalog, addresses.collect()))
    }

    /// Puts the ranges of the snapshots in place of the planned replicas, and fails unless they have all tokens. Also returns the
    /// nodes that have failed.
    fn saved_catalog(
        &self,
        mut catalog: Catalog,
        taken: TakenSnapshots<Catalog>,
    ) -> Result<(Catalog, BTreeMap<Id, StepError>), StepError> {
        let (cluster, mut thin) = (self.cluster, Vec::new());
        let (mut hosts, mut saved) = (Vec::new(), BTreeMap::<Id, Vec<SavedRange>>::new());
        for (host, own) in taken.nodes {
            hosts.push(host);
            for table in own.tables {
                let ranges = table.ranges.into_iter().map(|range| SavedRange {
                    chunks: None,
                    ..range
                });
                saved.entry(table.id).or_default().extend(ranges);
            }
        }
        for table in &mut catalog.tables {
            let ranges = saved.remove(&table.id).unwrap_or_default();
            let replicas = std::mem::replace(&mut table.ranges, ranges);
            table.ranges.sort_by_key(|range| range.first);
            if table.ranges.is_empty() && replicas.is_empty() {
                cluster.warn(&format!(
                    "{} has no replicas; only its schema is saved",
                    table.full_name()
                ));
            }
            if !replicas.is_empty() && !covers(&table.ranges, i64::MIN, i64::MAX) {
                let causes = String::from_iter(taken.failed.values().map(|why| format!("{why}\n")));
                return Err(StepError::Permanent(format!(
                    "{causes}all replicas of a tablet of {} are down or have no snapshot; bring one back, or leave the table out with --except",
                    table.full_name()
                )));
            }
            let is_left_out = |replica: &&SavedRange| !hosts.contains(&replica.host);
            let mut tablets = replicas.chunk_by(|one, next| one.first == next.first);
            if tablets.any(|all| {
                may_lose_quorum_writes(all.iter().filter(is_left_out).count(), all.len())
            }) {
                thin.push(&*table);
            }
        }
        thin.into_iter()
            .for_each(|table| warn_of_quorum_writes(cluster, table));
        if let Some(warning) = &taken.cut_warning {
            cluster.warn(warning);
        }
        Ok((catalog, taken.failed))
    }
}

/// Sends the steps of one snapshot through the node that the command asks.
struct CommandSender<'s> {
    snapshot: &'s ClusterSnapshot<'s>,
    /// The selected tables with their replicas, as the last attempt has planned them.
    catalog: Catalog,
    members: Vec<Member>,
    /// Tables may keep changing until then.
    give_up_at: Option<Deadline>,
}

impl CommandSender<'_> {
    async fn on_hosts<T: DeserializeOwned>(
        &self,
        hosts: &[Id],
        step: Step,
    ) -> Result<Vec<(Member, Response<T>)>, StepError> {
        let mut members = self.members.clone();
        members.retain(|member| hosts.contains(&member.host));
        let responses = self.snapshot.cluster.on_each(&members, step).await;
        responses.map_err(give_up)
    }
}

impl SnapshotSender for CommandSender<'_> {
    type Kept = Catalog;
    type Error = StepError;

    async fn plan_attempt(&mut self) -> Result<(CutScope, CutMode), StepError> {
        let (cluster, selection) = (self.snapshot.cluster, self.snapshot.selection);
        let live = cluster.describe(&selection.only).await.map_err(give_up)?;
        (self.catalog, self.members) = (live.catalog, cluster.present(&live.members));
        selection
            .apply(&mut self.catalog)
            .map_err(StepError::Permanent)?;
        if self.catalog.tables.is_empty() {
            self.members.clear();
        }
        let names = if selection.except.is_empty() {
            selection.only.clone()
        } else {
            Names(
                self.catalog
                    .tables
                    .iter()
                    .map(SavedTable::full_name)
                    .collect(),
            )
        };
        let scope = CutScope {
            tag: self.snapshot.tag.clone(),
            names,
            hosts: self.members.iter().map(|member| member.host).collect(),
        };
        let mode = if live.needs_cut {
            CutMode::Drain
        } else {
            CutMode::Skip
        };
        Ok((scope, mode))
    }

    async fn send_cut<T: DeserializeOwned>(&self, step: CutStep) -> Result<T, StepError> {
        let response = self.snapshot.cluster.step(Step::Cut(step)).await;
        response.map_err(give_up)
    }

    async fn take_snapshots(&self, scope: CutScope) -> Result<NodeSnapshots<Catalog>, StepError> {
        let step = Step::Take(Take {
            tag: scope.tag,
            names: scope.names,
            ttl: self.snapshot.ttl,
            skip_flush: false,
        });
        let responses = self.on_hosts::<Manifest>(&scope.hosts, step).await?;
        let snapshots = responses.into_iter().map(|(member, response)| {
            let snapshot = response.map(|manifest| NodeSnapshot {
                changed: changed_table(&manifest.catalog, member.host, &self.catalog),
                kept: manifest.catalog,
            });
            (member.host, snapshot)
        });
        Ok(snapshots.collect())
    }

    fn allow_missing_node(&self, why: &StepError) -> Result<(), StepError> {
        if is_passing(why) && !self.snapshot.skips_down_nodes {
            return Err(StepError::Permanent(format!(
                "{why}; try again, or save the other replicas with --skip-down-nodes"
            )));
        }
        Ok(())
    }

    async fn discard_attempt(
        &mut self,
        hosts: Vec<Id>,
        changed: Option<String>,
    ) -> Result<(), StepError> {
        let (cluster, step) = (
            self.snapshot.cluster,
            Step::Clear(self.snapshot.tag.clone()),
        );
        for (_, cleared) in self.on_hosts::<Vec<String>>(&hosts, step).await? {
            cleared.map_err(give_up)?;
        }
        let Some(table) = changed else {
            return Ok(());
        };
        let error = StepError::Transient(format!(
            "the schema or the tablets of {table} changed during the snapshot"
        ));
        let pausing = cluster.pause(&error, &mut self.give_up_at, cluster.retry_timeout());
        if pausing.await { Ok(()) } else { Err(error) }
    }
}
