//! Reads the archived writes between a base backup and a time.

use std::collections::BTreeMap;

use cql_mutation::Mutation;
use cql_types::TableId;
use futures_util::TryStreamExt as _;
use node_repository::{Error, Fault, Repository};
use serde::{Deserialize, Serialize};

use crate::base::Base;
use crate::format::{Blocks, Record, table_of};
use crate::index::hosts;
use crate::names::{self, FOLDER, Item};
use crate::runs::Runs;

/// A batch takes blocks until its mutations have this length, which is that of a backup's chunk.
const BATCH_BYTES: usize = 2 << 20;

/// One object, and the times in it that count. Any node can load it, in any order and any number of times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unit {
    /// The name of the object.
    pub name: String,
    /// The length of the object: about 8 MiB at most, or that of its largest write.
    pub bytes: u64,
    /// The first time.
    pub from: i64,
    /// The first time for tables without transactions.
    pub plain_from: i64,
    /// The last time.
    pub until: i64,
}

/// A table to read, in the schema of the restored time.
#[derive(Clone, Copy, Debug)]
pub struct SelectedTable {
    /// The table's last truncation.
    pub truncation: i64,
    /// Whether it can have transactions, and so records that are archived long after their time.
    pub is_strongly_consistent: bool,
}

impl SelectedTable {
    fn needs(self, record: &Record<'_>, unit: &Unit) -> bool {
        // An older write is in the backup, or was deleted before it. Its tombstone may be neither there nor in the replayed objects.
        let from = if self.is_strongly_consistent {
            unit.from
        } else {
            unit.plain_from
        };
        record.truncation == self.truncation && (from..=unit.until).contains(&record.time)
    }
}

/// The tables to read.
pub type Selection = BTreeMap<TableId, SelectedTable>;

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
        let mut runs = Runs::of_one_object(*base, time);
        while let Some(object) = objects.try_next().await? {
            if let Some((_, Item::Entry(_, entry))) = names::parse(&object.name) {
                runs.add(entry, object.name, object.bytes);
            }
        }
        all.extend(runs.finish().into_iter().map(|run| Unit {
            name: run.first,
            bytes: run.bytes,
            from: base.loads_from(),
            plain_from: base.replays_from(),
            until: run.until,
        }));
    }
    Ok(all)
}

type Batch = BTreeMap<TableId, Vec<Mutation>>;

/// Adds the mutations of a block that count, and returns their length.
pub(crate) fn select(
    mut block: &[u8],
    unit: &Unit,
    tables: &Selection,
    found: &mut Batch,
) -> Result<usize, Error> {
    let damaged = |why: &str| Error::new(Fault::Damaged, format!("it is damaged: {why}"));
    let mut bytes = 0;
    while !block.is_empty() {
        let record = Record::take(&mut block).ok_or_else(|| damaged("a record is truncated"))?;
        let table = table_of(record.mutation).ok_or_else(|| damaged("a record has no table"))?;
        if tables
            .get(&table)
            .is_some_and(|one| one.needs(&record, unit))
        {
            let mutation = Mutation::decode(record.mutation);
            let mutation = mutation.map_err(|error| damaged(&error.to_string()))?;
            found.entry(table).or_default().push(mutation);
            bytes += record.mutation.len();
        }
    }
    Ok(bytes)
}

/// Yields the mutations of a unit. It holds the object, and about 2 MiB of its mutations at a time.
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

    /// The next mutations that count, by table and in the order of their tokens; `None` at the end.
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
        let (mut found, mut bytes) = (Batch::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(block) = self.blocks.next_block().map_err(named)?
        {
            bytes += select(&block, unit, tables, &mut found).map_err(named)?;
        }
        for mutations in found.values_mut() {
            mutations.sort_by_key(|mutation| mutation.token);
        }
        Ok((!found.is_empty()).then_some(found))
    }
}
