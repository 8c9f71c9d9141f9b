//! Reads the archived writes between a base backup and a time.

use std::collections::BTreeMap;

use cql_mutation::Mutation;
use cql_types::TableId;
use futures_util::TryStreamExt as _;
use node_repository::{Error, Fault, Repository};
use serde::{Deserialize, Serialize};

use crate::format::{Blocks, Record, table_of};
use crate::index::hosts;
use crate::names::{self, FOLDER, Item};
use crate::runs::Runs;
use crate::span::Base;

/// One object, and the times in it that count. Any node can load it, in any order and any number of times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The name of the object.
    pub name: String,
    /// The length of the object: about 8 MiB at most, or that of its largest write.
    pub bytes: u64,
    /// The first time.
    pub from: i64,
    /// The last time.
    pub until: i64,
}

/// The tables to read, each with its last truncation in the schema of the restored time.
pub type Selection = BTreeMap<TableId, i64>;

/// Lists each object of a restore of `time` from `base`, in the order of the names.
///
/// It cannot tell whether the archive has all objects, and those of a large cluster do not fit into memory. A restore therefore
/// uses [`crate::Index::load_with_runs`].
///
/// # Errors
/// The location fails.
pub async fn units(repository: &Repository, base: &Base, time: i64) -> Result<Vec<Unit>, Error> {
    let mut all = Vec::new();
    for host in hosts(repository, base.timeline).await? {
        let folder = format!("{FOLDER}/{}/nodes/{host}", base.timeline);
        let mut objects = repository.list(&folder, None);
        let mut runs = Runs::of_one_object(base.replays_from()..=time);
        while let Some(object) = objects.try_next().await? {
            if let Some((_, Item::Entry(_, entry))) = names::parse(&object.name) {
                runs.add(entry, object.name, object.bytes);
            }
        }
        all.extend(runs.finish().into_iter().map(|run| Unit {
            name: run.first,
            bytes: run.bytes,
            from: run.from,
            until: run.until,
        }));
    }
    Ok(all)
}

/// The mutations of a block that count, by table and in the order of their tokens.
pub(crate) fn select(
    mut block: &[u8],
    unit: &Unit,
    tables: &Selection,
) -> Result<BTreeMap<TableId, Vec<Mutation>>, Error> {
    let damaged = |why: &str| Error::new(Fault::Damaged, format!("it is damaged: {why}"));
    let mut found = BTreeMap::<TableId, Vec<Mutation>>::new();
    while !block.is_empty() {
        let record = Record::take(&mut block).ok_or_else(|| damaged("a record is truncated"))?;
        let table = table_of(record.mutation).ok_or_else(|| damaged("a record has no table"))?;
        if (unit.from..=unit.until).contains(&record.time)
            && tables.get(&table) == Some(&record.truncation)
        {
            let mutation = Mutation::decode(record.mutation);
            let mutation = mutation.map_err(|error| damaged(&error.to_string()))?;
            found.entry(table).or_default().push(mutation);
        }
    }
    for mutations in found.values_mut() {
        mutations.sort_by_key(|mutation| mutation.token);
    }
    Ok(found)
}

/// Yields the mutations of a unit. It holds the object, and one block of about 2 MiB at a time.
#[derive(Debug)]
pub struct UnitReader {
    repository: Repository,
    unit: Unit,
    blocks: Blocks,
}

impl UnitReader {
    /// Reads the object, and verifies all of it.
    ///
    /// # Errors
    /// The location fails, or the object is missing or damaged.
    pub async fn open(repository: &Repository, unit: &Unit) -> Result<Self, Error> {
        Ok(Self {
            blocks: Blocks::get(repository, &unit.name, unit.bytes).await?,
            repository: repository.clone(),
            unit: unit.clone(),
        })
    }

    /// The mutations of the next block that has any, by table and in the order of their tokens; `None` at the end.
    /// They have the column numbers of their table. It decompresses and decodes, so call it on an offload thread.
    ///
    /// # Errors
    /// The object is damaged.
    pub fn next_batch(
        &mut self,
        tables: &Selection,
    ) -> Result<Option<BTreeMap<TableId, Vec<Mutation>>>, Error> {
        let (repository, unit) = (&self.repository, &self.unit);
        let named = |error: Error| repository.error(error.fault, &unit.name, &error);
        while let Some(block) = self.blocks.next_block().map_err(named)? {
            let found = select(&block, unit, tables).map_err(named)?;
            if !found.is_empty() {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}
