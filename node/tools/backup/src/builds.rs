//! Waits for the builds of the views and global indexes of restored tables.

use std::collections::BTreeMap;
use std::time::Duration;

use node_env::Deadline;
use node_snapshot::{Dependent, Description, FailingBuild, Names, SavedTable, Step, StepError};

use crate::cluster::{Cluster, down};
use crate::schema::{has_raft_groups, is_unique_index};

const BUILD_INTERVAL: Duration = Duration::from_millis(250);

/// After so many looks at the builds, the operator is told how to find out whether one is stuck.
const LONG_BUILD_POLLS: u64 = 240;

/// All nodes are asked for their errors at one in so many looks.
const ERROR_POLLS: u64 = 4;

/// The tables whose views the nodes build now.
fn due_tables(live: &Description) -> impl Iterator<Item = &SavedTable> {
    let tables = live.catalog.tables.iter();
    tables.filter(|table| !live.rebuilds_views || table.restore.is_none())
}

/// Whether a build goes on that can end without the operator.
const fn can_end(dependent: &Dependent) -> bool {
    dependent.is_building && !dependent.is_violated
}

/// What clients notice of a strongly consistent view or unique index that is not built.
pub(crate) fn effect(live: &Description, dependent: &Dependent) -> &'static str {
    if !is_unique_index(dependent) {
        "cannot be read"
    } else if live.rebuilds_views {
        "refuses writes to its columns"
    } else {
        "admits duplicates"
    }
}

/// The errors that nodes have had at each look since their first, by address, and when they will have lasted for too long.
#[derive(Default)]
struct BuildErrors(BTreeMap<(String, FailingBuild), Deadline>);

impl BuildErrors {
    /// Asks the nodes, and returns the strongly consistent views that have failed for the retry timeout, each with the reason.
    async fn stalled(
        &mut self,
        cluster: &Cluster<'_>,
        live: &Description,
    ) -> Result<Vec<(String, String)>, StepError> {
        let building = due_tables(live)
            .filter(|table| has_raft_groups(live.catalog.keyspaces.get(&table.keyspace), table))
            .flat_map(|table| table.dependents.iter().map(|one| (&table.keyspace, one)));
        let building = Vec::from_iter(building.filter(|(_, one)| can_end(one)));
        // Only such a view proves that all nodes know the step.
        if building.is_empty() {
            return Ok(Vec::new());
        }
        let responses = cluster.on_each::<Vec<FailingBuild>>(&live.members, Step::FailingBuilds);
        let earlier = std::mem::take(&mut self.0);
        for (member, response) in responses.await? {
            // The next look notices a node that is down.
            for build in response.unwrap_or_default() {
                let key = (member.address.clone(), build);
                let deadline = earlier.get(&key).copied();
                let deadline = deadline.unwrap_or_else(|| Deadline::after(cluster.retry_timeout()));
                self.0.insert(key, deadline);
            }
        }
        let stalled = building.into_iter().filter_map(|(keyspace, one)| {
            let ((node, build), _) = self.0.iter().find(|((_, build), deadline)| {
                build.keyspace == *keyspace
                    && one.view.as_ref() == Some(&build.view)
                    && deadline.has_passed()
            })?;
            let mut why = format!(
                "its build keeps failing on node {node}: {}. It {} until it is built, \
                 which goes on by itself once the cause is gone; see `nodetool viewbuildstatus`",
                build.why,
                effect(live, one)
            );
            if !live.rebuilds_views {
                why += &format!(
                    ". If it existed before the restore, it lacks restored rows until you then run `nodetool viewcheck --repair {keyspace} {}`",
                    one.name
                );
            }
            Some((format!("{keyspace}.{}", one.name), why))
        });
        Ok(stalled.collect())
    }
}

/// Builds go on without the command, so it does not wait for a node that stays down, for builds that keep failing, or
/// for those that wait for the end of a restore. Returns the tables, and the names of the failing builds with the reasons.
pub(crate) async fn await_builds(
    cluster: &Cluster<'_>,
    names: &Names,
) -> Result<(Description, Vec<(String, String)>), StepError> {
    let building = |live: &Description| {
        let dependents = due_tables(live).flat_map(|table| &table.dependents);
        dependents.filter(|one| can_end(one)).count()
    };
    let look = async || {
        let live = cluster.describe(names).await?;
        match down(&cluster.present(&live.members)).first() {
            Some(node) if building(&live) > 0 => Err(StepError::Transient(format!(
                "node {node} is down, and views are not built yet"
            ))),
            Some(_) | None => Ok(live),
        }
    };
    let (mut polls, mut errors) = (0, BuildErrors::default());
    loop {
        polls += 1;
        if polls == LONG_BUILD_POLLS {
            cluster.progress.note("views are still being built; on each node, `nodetool tasks list view_build` shows their progress and what they wait for");
        }
        let live = match cluster.retry(&look).await {
            Ok(live) => live,
            Err(_) => cluster.describe(names).await?,
        };
        match (building(&live), down(&live.members).first()) {
            (0, _) => return Ok((live, Vec::new())),
            (_, Some(node)) => {
                cluster.warn(&format!(
                    "node {node} is down, so views and global indexes are still being built; see `nodetool viewbuildstatus`"
                ));
                return Ok((live, Vec::new()));
            }
            (_, None) if cluster.has_full_nodes() => {
                cluster.warn("views and global indexes are built when all nodes have disk space; see `nodetool viewbuildstatus`");
                return Ok((live, Vec::new()));
            }
            (count, None) => cluster.progress.begin("views to build", count),
        }
        if polls % ERROR_POLLS == 0 {
            let stalled = errors.stalled(cluster, &live).await?;
            if stalled.len() == building(&live) {
                return Ok((live, stalled));
            }
        }
        tokio::time::sleep(BUILD_INTERVAL).await;
    }
}
