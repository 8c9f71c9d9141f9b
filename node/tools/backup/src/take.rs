//! Takes a snapshot on all nodes, for a backup or before a merge.

use std::cell::RefCell;
use std::collections::BTreeMap;

use node_snapshot::{
    CUT_ATTEMPTS, Catalog, CutScope, CutStep, Id, Manifest, Member, Names, SavedRange, SavedTable,
    Step, StepError, Take, covers, has_replicas, may_lose_quorum_writes,
};

use crate::cluster::{Cluster, is_passing};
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

/// Why nodes have no snapshot.
type Failures = BTreeMap<Id, String>;

/// For a step that has had its retries.
fn give_up(error: StepError) -> StepError {
    StepError::Permanent(error.into())
}

impl ClusterSnapshot<'_> {
    /// Returns the ranges that the nodes have, and the addresses of those that have none. After an error, nothing is left of it.
    pub(crate) async fn take(&self) -> Result<(Catalog, Vec<String>), StepError> {
        let (cluster, failures) = (self.cluster, RefCell::default());
        let mut attempts = 0;
        let taken = loop {
            attempts += 1;
            let attempt = async || self.attempt(&failures, attempts < CUT_ATTEMPTS).await;
            if let Some(taken) = cluster.retry(attempt).await.transpose() {
                break taken;
            }
        };
        if taken.is_err() {
            clear(cluster, &self.tag).await;
        }
        let (catalog, mut hosts) = (taken?, cluster.absent());
        for (host, why) in failures.into_inner() {
            cluster.warn(&format!(
                "{why}; going on with the other replicas, without the writes and deletions that only that node has"
            ));
            hosts.insert(host);
        }
        Ok((
            catalog,
            hosts
                .into_iter()
                .map(|host| cluster.address(host))
                .collect(),
        ))
    }

    /// Tablets keep moving meanwhile, so the result counts only if each replica of one moment is in its node's snapshot.
    /// Returns `None` if it `may_repeat`, and another attempt is likely to keep transactions whole where this one has not.
    async fn attempt(
        &self,
        failures: &RefCell<Failures>,
        may_repeat: bool,
    ) -> Result<Option<Catalog>, StepError> {
        let cluster = self.cluster;
        let description = cluster
            .describe(&self.selection.only)
            .await
            .map_err(give_up)?;
        let (mut catalog, mut members) = (description.catalog, description.members);
        self.selection
            .apply(&mut catalog)
            .map_err(StepError::Permanent)?;
        members.retain(|member| {
            !failures.borrow().contains_key(&member.host) && !catalog.tables.is_empty()
        });
        let names = if self.selection.except.is_empty() {
            self.selection.only.clone()
        } else {
            Names(catalog.tables.iter().map(SavedTable::full_name).collect())
        };
        let scope = |hosts| CutScope {
            tag: self.tag.clone(),
            names: names.clone(),
            hosts,
        };
        let hosts = cluster
            .present(&members)
            .iter()
            .map(|one| one.host)
            .collect();
        let begin = cluster.step::<bool>(Step::Cut(CutStep::Begin(scope(hosts))));
        let is_cut = description.needs_cut && begin.await.map_err(give_up)?;
        let taken = self.take_each(&members, names.clone(), failures).await?;
        let mut warning = None::<String>;
        if description.needs_cut {
            let hosts = taken.iter().map(|(member, _)| member.host).collect();
            warning = cluster
                .step(Step::Cut(CutStep::Verify(scope(hosts))))
                .await
                .map_err(give_up)?;
        }
        if warning.is_some() && is_cut && may_repeat {
            return self.discard(taken).await.map(|()| None);
        }
        let mut thin = Vec::new();
        for table in &mut catalog.tables {
            let replicas = std::mem::take(&mut table.ranges);
            let Some(ranges) = saved_ranges(table, &replicas, &taken) else {
                self.discard(taken).await?;
                return Err(StepError::Transient(format!(
                    "the schema or the tablets of {} changed during the snapshot",
                    table.full_name()
                )));
            };
            table.ranges = ranges;
            if table.ranges.is_empty() && replicas.is_empty() {
                cluster.warn(&format!(
                    "{} has no replicas; only its schema is saved",
                    table.full_name()
                ));
            }
            if !replicas.is_empty() && !covers(&table.ranges, i64::MIN, i64::MAX) {
                let causes =
                    String::from_iter(failures.borrow().values().map(|why| format!("{why}\n")));
                return Err(StepError::Permanent(format!(
                    "{causes}all replicas of a tablet of {} are down or have no snapshot; bring one back, or leave the table out with --except",
                    table.full_name()
                )));
            }
            let is_left_out =
                |replica: &&SavedRange| taken.iter().all(|(member, _)| member.host != replica.host);
            let mut tablets = replicas.chunk_by(|one, next| one.first == next.first);
            if tablets.any(|all| {
                may_lose_quorum_writes(all.iter().filter(is_left_out).count(), all.len())
            }) {
                thin.push(&*table);
            }
        }
        thin.into_iter()
            .for_each(|table| warn_of_quorum_writes(cluster, table));
        if let Some(warning) = warning {
            cluster.warn(&warning);
        }
        Ok(Some(catalog))
    }

    async fn take_each(
        &self,
        members: &[Member],
        names: Names,
        failures: &RefCell<Failures>,
    ) -> Result<Vec<(Member, Manifest)>, StepError> {
        let take = Take {
            tag: self.tag.clone(),
            names,
            ttl: self.ttl,
            skip_flush: false,
        };
        let mut taken = Vec::new();
        for (member, response) in self
            .cluster
            .on_each::<Manifest>(members, Step::Take(take))
            .await
            .map_err(give_up)?
        {
            match response {
                Ok(manifest) => taken.push((member, manifest)),
                Err(error) if is_passing(&error) && !self.skips_down_nodes => {
                    return Err(StepError::Permanent(format!(
                        "{error}; try again, or save the other replicas with --skip-down-nodes"
                    )));
                }
                Err(error) => drop(failures.borrow_mut().insert(member.host, error.into())),
            }
        }
        Ok(taken)
    }

    async fn discard(&self, taken: Vec<(Member, Manifest)>) -> Result<(), StepError> {
        let members = Vec::from_iter(taken.into_iter().map(|(member, _)| member));
        let cleared = self
            .cluster
            .on_each::<Vec<String>>(&members, Step::Clear(self.tag.clone()));
        for (_, cleared) in cleared.await.map_err(give_up)? {
            cleared.map_err(give_up)?;
        }
        Ok(())
    }
}

/// The ranges of a table in the snapshots, ascending; `None` if one has another state of the table, or lacks a replica.
fn saved_ranges(
    table: &SavedTable,
    replicas: &[SavedRange],
    taken: &[(Member, Manifest)],
) -> Option<Vec<SavedRange>> {
    let mut ranges = Vec::new();
    for (member, manifest) in taken {
        let own = manifest
            .catalog
            .table(&table.keyspace, &table.name)
            .filter(|own| has_replicas(own, member.host, table, replicas))?;
        ranges.extend(own.ranges.iter().map(|range| SavedRange {
            chunks: None,
            ..*range
        }));
    }
    ranges.sort_by_key(|range| range.first);
    Some(ranges)
}
