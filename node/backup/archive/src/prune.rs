//! Deletes what no restore from a kept base backup needs.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use node_cluster::HexId;
use node_repository::{Error, Object, Repository};

use crate::index::read_members;
use crate::names::{self, Document, FOLDER, Item, Kind, SKEW_MICROS};

const DELETES_AT_ONCE: usize = 16;

/// The listing of a chain ends at an object that is too new by less than this. If a clock has gone back after that object, a
/// later prune finds the rest. An object that is dated far ahead would hold up its chain until that time.
const NEAR_MICROS: i64 = 3_600_000_000;

/// What a prune has deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of objects.
    pub objects: u64,
    /// Their length.
    pub bytes: u64,
}

struct Deleter<'r> {
    repository: &'r Repository,
    names: Vec<String>,
    pruned: Pruned,
}

impl Deleter<'_> {
    async fn delete(&mut self, object: Object) -> Result<(), Error> {
        self.pruned.objects += 1;
        self.pruned.bytes += object.bytes;
        self.names.push(object.name);
        if self.names.len() < DELETES_AT_ONCE {
            return Ok(());
        }
        self.flush().await
    }

    async fn flush(&mut self) -> Result<(), Error> {
        let (names, mut deletes) = (std::mem::take(&mut self.names), Vec::new());
        for name in &names {
            deletes.push(self.repository.delete(name));
        }
        try_join_all(deletes).await.map(drop)
    }
}

/// The timelines that have any object.
///
/// # Errors
/// The location fails.
pub async fn timelines(repository: &Repository) -> Result<BTreeSet<HexId>, Error> {
    let (mut objects, mut found) = (repository.list(FOLDER, None), BTreeSet::new());
    while let Some(object) = objects.try_next().await? {
        if let Some((timeline, _)) = names::parse(&object.name)
            && found.insert(timeline)
        {
            objects = repository.list(FOLDER, Some(&format!("{FOLDER}/{timeline}/~")));
        }
    }
    Ok(found)
}

/// Deletes the part of the archive that only backups which began before `before` need.
///
/// `before` is the [beginning](crate::Base::begin) of the oldest kept backup. `timelines` has those of all kept backups, and the
/// current one. Nothing later than `before` is deleted in any timeline, so nodes may archive meanwhile. It can be repeated.
///
/// # Errors
/// The location fails. What is left is consistent.
pub async fn prune(
    repository: &Repository,
    before: i64,
    timelines: &BTreeSet<HexId>,
) -> Result<Pruned, Error> {
    let before = before.saturating_sub(SKEW_MICROS);
    let mut deleter = Deleter {
        repository,
        names: Vec::new(),
        pruned: Pruned::default(),
    };
    // The last old object of a chain shows that nothing is missing after it, and the last old document is still in effect.
    let mut last_entries = BTreeMap::<(HexId, HexId), Object>::new();
    let mut documents = BTreeMap::<(HexId, Document), Vec<Object>>::new();
    let mut objects = repository.list(FOLDER, None);
    while let Some(object) = objects.try_next().await? {
        match names::parse(&object.name) {
            Some((timeline, Item::Shared(document, change))) if change < before => {
                let old = documents.entry((timeline, document)).or_default();
                old.push(object);
            }
            Some((timeline, Item::Entry(host, entry))) if entry.newest < before => {
                // If group 0 was ahead of the clocks, only this entry says since when its document is in effect.
                let is_needed =
                    matches!(entry.kind, Kind::Refers { change, .. } if change >= before);
                if !is_needed && let Some(older) = last_entries.insert((timeline, host), object) {
                    deleter.delete(older).await?;
                }
            }
            Some((timeline, Item::Entry(host, entry)))
                if entry.newest < before.saturating_add(NEAR_MICROS) =>
            {
                let end = format!("{FOLDER}/{timeline}/nodes/{host}/~");
                objects = repository.list(FOLDER, Some(&end));
            }
            Some(_) | None => {}
        }
    }
    let mut members = BTreeMap::new();
    for (&(timeline, document), old) in &mut documents {
        if timelines.contains(&timeline)
            && let Some(kept) = old.pop()
            && document == Document::Members
        {
            match read_members(repository, &kept.name, Some(kept.bytes)).await {
                Ok(read) => drop(members.insert(timeline, read.nodes)),
                // Each chain then keeps its last object.
                Err(error) if error.fault.is_of_object() => {}
                Err(error) => return Err(error),
            }
        }
    }
    let mut referred = BTreeSet::new();
    for ((timeline, host), object) in last_entries {
        let nodes = members.get(&timeline);
        if !timelines.contains(&timeline) || nodes.is_some_and(|nodes| !nodes.contains_key(&host)) {
            deleter.delete(object).await?;
        } else if let Some((_, Item::Entry(_, entry))) = names::parse(&object.name)
            && let Kind::Refers {
                document, change, ..
            } = entry.kind
        {
            referred.insert(document.name(timeline, change));
        }
    }
    // No entry outlives its document.
    deleter.flush().await?;
    for old in documents.into_values() {
        for object in old {
            if !referred.contains(&object.name) {
                deleter.delete(object).await?;
            }
        }
    }
    deleter.flush().await?;
    Ok(deleter.pruned)
}
