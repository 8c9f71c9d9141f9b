//! Finds the snapshots that a restore reads.
//!
//! A node that learns of a DROP or TRUNCATE from a Raft snapshot keeps its replicas under a later tag than the others, and with
//! an older schema. So automatic snapshots are matched by their tables.

use std::collections::BTreeSet;

use node_snapshot::{Catalog, KeptTable, Manifest, Member, Names, Step};

use crate::cluster::Cluster;

/// The tag, by default that of the last DROP or TRUNCATE of something named, and the manifests, with the newest schema last.
pub(crate) async fn find(
    cluster: &Cluster<'_>,
    tag: Option<&str>,
    names: &Names,
) -> Result<(String, Vec<Manifest>), String> {
    let members = cluster.describe(names).await?.members;
    let kept: Vec<Vec<KeptTable>> = cluster
        .on_all(&members, Step::FindAutomatic(names.clone()))
        .await?;
    let mut kept = Vec::from_iter(kept.into_iter().flatten());
    kept.sort_by_key(|one| one.created_at);
    let (tag, candidates) = match tag {
        Some(tag) => (tag, Vec::from_iter(&kept)),
        None => {
            let mut seen = BTreeSet::new();
            let earliest = Vec::from_iter(kept.iter().filter(|one| seen.insert(one.incarnation)));
            let last = earliest.last().copied().ok_or_else(|| {
                format!(
                    "no node has an automatic snapshot of `{}`: it has expired or was cleared, or auto_snapshot was off; see `nodetool listsnapshots`. Views and indexes have none: create them again",
                    names.0.concat()
                )
            })?;
            (last.tag.as_str(), earliest)
        }
    };
    let tagged = candidates.into_iter().filter(|one| one.tag == tag);
    let wanted = BTreeSet::from_iter(tagged.map(|one| one.incarnation));
    let mut found = Vec::new();
    if wanted.is_empty() {
        found = manifests(cluster, &members, tag).await?;
        found.sort_by_key(|manifest| manifest.created_at);
    }
    let copies = kept.iter().filter(|one| wanted.contains(&one.incarnation));
    let tags = BTreeSet::from_iter(copies.map(|one| (one.created_at, one.tag.as_str())));
    for (_, tag) in tags.into_iter().rev() {
        for mut manifest in manifests(cluster, &members, tag).await? {
            let Catalog { keyspaces, tables } = &mut manifest.catalog;
            tables.retain(|table| wanted.contains(&(table.id, table.truncation)));
            keyspaces.retain(|name, _| tables.iter().any(|table| table.keyspace == *name));
            found.push(manifest);
        }
    }
    if found.len() < members.len() {
        cluster.warn(&format!(
            "only {} of {} nodes have the snapshot `{tag}`; writes and deletes that only the others had are missing", found.len(), members.len()
        ));
    }
    Ok((tag.to_owned(), found))
}

async fn manifests(
    cluster: &Cluster<'_>,
    members: &[Member],
    tag: &str,
) -> Result<Vec<Manifest>, String> {
    let found: Vec<Option<Manifest>> = cluster.on_all(members, Step::Find(tag.to_owned())).await?;
    let found = Vec::from_iter(found.into_iter().flatten());
    if found.is_empty() {
        return Err(format!(
            "no node has the snapshot `{tag}`; see `nodetool listsnapshots`"
        ));
    }
    Ok(found)
}
