//! Empties the tables that `--replace` restores into, so that no newer write or tombstone hides a saved row.
//!
//! A truncation keeps the table's ID, permissions, views and indexes. The marker that comes before it makes the nodes keep its
//! snapshot, and tells a later run whether it has happened.

use node_snapshot::{Names, SavedTable, Step};

use crate::cluster::Cluster;
use crate::load::mark;
use crate::preflight::{Plan, check_replicas};
use crate::session::replace_marker;
use crate::snapshots;
use crate::source::Source;

pub(crate) async fn empty_tables(
    cluster: &Cluster<'_>,
    source: &Source,
    plan: &Plan,
) -> Result<(), String> {
    let mut marked = Vec::new();
    for saved in &source.catalog.tables {
        let target = plan.live.catalog.table(&saved.keyspace, &saved.name);
        if let Some(target) = target.filter(|_| plan.replaced.contains(&saved.full_name())) {
            let marker = replace_marker(source, saved, target);
            mark(cluster, target, Some(marker)).await?;
            marked.push((target, marker));
        }
    }
    if marked.is_empty() {
        return Ok(());
    }
    // A node would not see the markers if it applied them together with the truncations.
    let applied = cluster.on_present::<()>(&plan.live.members, Step::Barrier);
    applied.await?;
    // A node may have failed since the plan was made.
    for (target, _) in &marked {
        check_replicas(cluster, target)?;
    }
    for (target, marker) in marked {
        let step = Step::Truncate {
            table: target.id,
            truncation: target.truncation,
            restore: marker.id,
        };
        let truncated = cluster.step::<()>(step).await;
        truncated.map_err(|why| format!("cannot empty {}: {why}", target.full_name()))?;
    }
    Ok(())
}

/// For each table that this run or an earlier one has emptied, a line for the summary that says how to get its rows back. It names
/// the snapshots at once, because the command may be killed before its end.
pub(crate) async fn ways_back(
    cluster: &Cluster<'_>,
    plan: &Plan,
    address_flags: &str,
) -> Result<String, String> {
    let names = Names([plan.replaced.as_slice(), plan.resumed.as_slice()].concat());
    if names.0.is_empty() {
        return Ok(String::new());
    }
    let kept = snapshots::kept(cluster, &plan.live.members, &names).await?;
    let way_back = |table: &SavedTable| {
        let name = table.full_name();
        let is_new = plan.replaced.contains(&name);
        let own = kept.iter().map(|(_, one)| one).filter(|one| {
            let (id, truncation) = one.incarnation;
            id == table.id && (truncation == table.truncation || !is_new)
        });
        // Of the nodes' tags for the last truncation, the first is that of the statement itself.
        let last = own.min_by_key(|one| std::cmp::Reverse(one.incarnation.1))?;
        let tag = &last.tag;
        let note = format!("the snapshot `{tag}` keeps the former rows of {name}");
        cluster.progress.note(&note);
        Some(format!(
            "\nThe snapshot `{tag}` has {name} as it was before it was emptied. To take the replacement back, add the same credentials \
             and TLS flags as now, and run: messina restore {address_flags} {name} --at {tag} --replace"
        ))
    };
    let tables = plan.live.catalog.tables.iter();
    let tables = tables.filter(|table| names.0.contains(&table.full_name()));
    Ok(tables.filter_map(way_back).collect())
}
