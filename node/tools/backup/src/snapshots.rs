//! Finds the snapshots that a restore reads.
//!
//! A node that learns of a DROP or TRUNCATE from a Raft snapshot keeps its replicas under a later tag than the others, and with
//! an older schema. So automatic snapshots are matched by their tables.

use std::collections::BTreeSet;

use node_env::{ColdFromIter as _, ColdSort as _};
use node_snapshot::{
    Catalog, Id, KeptTable, Manifest, Member, Names, Step, is_of_deleted_replicas,
};

use crate::cluster::Cluster;

/// A table between two truncations: its ID and the earlier one.
pub(crate) type Incarnation = (Id, i64);

/// A snapshot on the nodes that have it.
pub(crate) struct Found {
    pub(crate) tag: String,
    /// The newest schema comes last.
    pub(crate) manifests: Vec<Manifest>,
    pub(crate) is_automatic: bool,
}

/// The named tables in the snapshots of DROP and TRUNCATE, each with its node, the oldest first.
pub(crate) async fn kept(
    cluster: &Cluster<'_>,
    members: &[Member],
    names: &Names,
) -> Result<Vec<(Id, KeptTable)>, String> {
    let mut kept = Vec::new();
    for (member, tables) in cluster
        .on_present::<Vec<KeptTable>>(members, Step::FindAutomatic(names.clone()))
        .await?
    {
        kept.extend(tables.into_iter().map(|table| (member.host, table)));
    }
    kept.cold_sort_by_key(|(_, table)| table.created_at);
    Ok(kept)
}

pub(crate) async fn by_tag(
    cluster: &Cluster<'_>,
    members: &[Member],
    tag: &str,
    names: &Names,
) -> Result<Found, String> {
    let kept = kept(cluster, members, names).await?;
    let tagged = kept.iter().filter(|(_, one)| one.tag == tag);
    let wanted = BTreeSet::cold_from_iter(tagged.map(|(_, one)| one.incarnation));
    if !wanted.is_empty() {
        return automatic(cluster, members, &kept, tag, &wanted).await;
    }
    if is_of_deleted_replicas(tag) {
        cluster.warn("this snapshot has only the replicas that an ALTER KEYSPACE deleted, each as it was at that moment; other tablets and later writes are not in it");
    }
    let mut manifests = manifests(cluster, members, tag).await?;
    manifests.cold_sort_by_key(|manifest| manifest.created_at);
    warn_of_missing(cluster, members, tag, &manifests);
    Ok(Found {
        tag: tag.to_owned(),
        manifests,
        is_automatic: false,
    })
}

/// The snapshots of these tables, under whatever tags the nodes have them.
pub(crate) async fn automatic(
    cluster: &Cluster<'_>,
    members: &[Member],
    kept: &[(Id, KeptTable)],
    tag: &str,
    wanted: &BTreeSet<Incarnation>,
) -> Result<Found, String> {
    let copies = kept
        .iter()
        .filter(|(_, one)| wanted.contains(&one.incarnation));
    let tags = BTreeSet::cold_from_iter(copies.map(|(_, one)| (one.created_at, one.tag.as_str())));
    let mut found = Vec::new();
    for (_, tag) in tags.into_iter().rev() {
        for mut manifest in manifests(cluster, members, tag).await? {
            let Catalog { keyspaces, tables } = &mut manifest.catalog;
            tables.retain(|table| wanted.contains(&(table.id, table.truncation)));
            keyspaces.retain(|name, _| tables.iter().any(|table| table.keyspace == *name));
            found.push(manifest);
        }
    }
    warn_of_missing(cluster, members, tag, &found);
    Ok(Found {
        tag: tag.to_owned(),
        manifests: found,
        is_automatic: true,
    })
}

fn warn_of_missing(cluster: &Cluster<'_>, members: &[Member], tag: &str, found: &[Manifest]) {
    if found.len() < members.len() {
        cluster.warn(&format!(
            "only {} of {} nodes have the snapshot `{tag}`; writes and deletes that only the others had are missing", found.len(), members.len()
        ));
    }
}

async fn manifests(
    cluster: &Cluster<'_>,
    members: &[Member],
    tag: &str,
) -> Result<Vec<Manifest>, String> {
    let found = cluster
        .on_present::<Option<Manifest>>(members, Step::Find(tag.to_owned()))
        .await?;
    let found = Vec::from_iter(found.into_iter().filter_map(|(_, manifest)| manifest));
    if found.is_empty() {
        return Err(format!(
            "no node has the snapshot `{tag}`; `messina backup status` lists the snapshots"
        ));
    }
    Ok(found)
}
