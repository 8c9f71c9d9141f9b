//! Verifies or loads the saved ranges or the archived writes of one task.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_types::TableId;
use futures_util::TryStreamExt as _;
use node_archive::{RUN_OBJECTS, SelectedTable, Selection, Unit, UnitReader};
use node_backup_format::restore::{Destination, Failure, Found, Table, Writes};
use node_backup_format::{Backups, ExtentReader, PartRef, Range};
use node_cluster::ClusterState;
use node_repository::Error;
use node_snapshot::{Chunk, Id, Scratch};

use crate::context::Node;
use crate::range_reader::{RangeReader, ReadError};
use crate::restore_error::{failure, is_bad_object};
use crate::restore_import::Importer;
use crate::restore_plan::folder_of;

pub(crate) struct TaskReader<'r> {
    pub(crate) node: &'r Node,
    pub(crate) backups: &'r Backups,
    /// By their saved IDs.
    pub(crate) tables: &'r BTreeMap<Id, Table>,
    pub(crate) bytes: &'r Cell<u64>,
}

fn range_failure(error: ReadError) -> Failure {
    match error {
        ReadError::Location(error) => failure(error),
        ReadError::Node(error) => Failure::Reader(error),
    }
}

/// The next batch of archived writes, as chunks after the saved IDs of their tables. `targets` has the tables that get them, by those IDs.
/// Each chunk lies in one tablet, or it would be sent to every node.
fn next_chunks(
    reader: &mut UnitReader,
    selection: &Selection,
    targets: &BTreeMap<Id, Table>,
    state: &ClusterState,
) -> Result<Option<Vec<(Id, Chunk)>>, Error> {
    let Some(batch) = reader.next_batch(selection)? else {
        return Ok(None);
    };
    let mut chunks = Vec::new();
    for (table, mutations) in batch {
        let Some(wanted) = targets.get(&Id::from(table.0)) else {
            continue;
        };
        let Some(destination) = &wanted.destination else {
            continue;
        };
        let map = state.tablets.get(TableId(destination.table.uuid()));
        let mut by_tablet = BTreeMap::<_, Vec<_>>::new();
        for mutation in mutations {
            if !wanted.needs_tokens(mutation.token.0, mutation.token.0) {
                continue;
            }
            let tablet = map.and_then(|map| map.tablet(mutation.token));
            let last = tablet.map(|tablet| tablet.last_token);
            by_tablet.entry(last).or_default().push(mutation);
        }
        let own = by_tablet.into_values().filter_map(Chunk::of_mutations);
        chunks.extend(own.map(|chunk| (Id::from(table.0), chunk)));
    }
    Ok(Some(chunks))
}

impl TaskReader<'_> {
    fn has_base(&self, table: Id) -> bool {
        self.tables.get(&table).is_some_and(|table| table.has_base)
    }

    fn needs_range(&self, range: &Range) -> bool {
        let table = self.tables.get(&range.table);
        table.is_some_and(|table| table.has_base && table.needs_tokens(range.first, range.last))
    }

    fn destination_of(&self, table: Id) -> Option<&Destination> {
        self.tables.get(&table)?.destination.as_ref()
    }

    /// The time of a download is mostly a wait, so each byte is charged a nanosecond instead.
    async fn pace_download(&self, bytes: u64) {
        self.bytes.update(|sum| sum.saturating_add(bytes));
        let budget = self.node.env.background.parallel_throttle("restores");
        let pause = budget.charge(Duration::from_nanos(bytes));
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns why a range cannot be read, if an object is bad.
    async fn find_damage(
        &self,
        extents: &ExtentReader,
        host: Id,
        range: &Range,
    ) -> Result<Option<String>, Failure> {
        if let Some(format) = &range.format {
            Scratch::check_format(&self.node.service.snapshots, format).map_err(Failure::Reader)?;
        }
        for extent in range.extents() {
            match extents.read(host, extent).await {
                Ok(_) => self.pace_download(extent.bytes.into()).await,
                Err(error) if is_bad_object(&error) => return Ok(Some(error.message)),
                Err(error) => return Err(failure(error)),
            }
        }
        Ok(None)
    }

    /// Compares the ranges of a part with their checksums. If the part itself is bad, so is all that it may have.
    pub(crate) async fn check_part(&self, host: Id, name: &PartRef) -> Result<Vec<Found>, Failure> {
        let mut all = Vec::<Found>::new();
        let part = match self.backups.part(host, name).await {
            Ok(part) => part,
            Err(error) if is_bad_object(&error) => {
                for table in self.tables.keys().copied() {
                    let (first, last) = ((table, i64::MIN), (table, i64::MAX));
                    if self.has_base(table) && name.overlaps(first, last) {
                        all.push(Found {
                            table,
                            first: name.first.max(first).1,
                            last: name.last.min(last).1,
                            damage: Some(error.message.clone()),
                        });
                    }
                }
                return Ok(all);
            }
            Err(error) => return Err(failure(error)),
        };
        let extents = ExtentReader::new(self.backups);
        for range in part.ranges.iter().filter(|one| self.needs_range(one)) {
            let damage = self.find_damage(&extents, host, range).await?;
            if let Some(open) = all.last_mut()
                && (open.table, open.last.checked_add(1)) == (range.table, Some(range.first))
                && open.damage.is_none()
                && damage.is_none()
            {
                open.last = range.last;
                continue;
            }
            all.push(Found {
                table: range.table,
                first: range.first,
                last: range.last,
                damage,
            });
        }
        Ok(all)
    }

    pub(crate) async fn load_part(
        &self,
        (host, name): (Id, &PartRef),
        skip: &[(Id, i64)],
        mut importer: Importer<'_>,
    ) -> Result<(), Failure> {
        let part = self.backups.part(host, name).await.map_err(failure)?;
        let (node, extents) = (self.node, ExtentReader::new(self.backups));
        for range in part.ranges {
            let is_wanted = self.needs_range(&range) && !skip.contains(&(range.table, range.first));
            let Some(destination) = self.destination_of(range.table).filter(|_| is_wanted) else {
                continue;
            };
            let snapshots = &node.service.snapshots;
            let mut reader = RangeReader::new(&node.env, snapshots, &extents, host, range);
            let mut next = Some(None);
            while let Some(cursor) = next {
                let (chunk, following) = reader.read(cursor).await.map_err(range_failure)?;
                if let Some(chunk) = chunk {
                    self.pace_download(chunk.info.bytes.into()).await;
                    importer.add_rows(destination, chunk, false).await?;
                }
                next = following.map(Some);
            }
        }
        importer.send_rows().await
    }

    async fn list_units(&self, writes: &Writes) -> Result<Vec<Unit>, Failure> {
        let (folder, repository) = (folder_of(&writes.first), &self.backups.repository);
        // A listing begins after a name, and this one comes just before the first.
        let mut after = writes.first.clone();
        after.pop();
        let (mut objects, mut units) = (repository.list(folder, Some(&after)), Vec::new());
        while let Some(object) = objects.try_next().await.map_err(failure)?
            && object.name <= writes.last
            && units.len() < writes.objects.saturating_add(16 * RUN_OBJECTS)
        {
            if object.name.ends_with("-writes") {
                units.push(Unit {
                    name: object.name,
                    bytes: object.bytes,
                    from: writes.from,
                    plain_from: writes.plain_from.unwrap_or(writes.from),
                    until: writes.until,
                });
            }
        }
        if units.len() < writes.objects || units.last().is_none_or(|one| one.name != writes.last) {
            return Err(Failure::Final(format!(
                "{}: archived writes from {} on have vanished since the restore began",
                repository.name(),
                writes.first
            )));
        }
        Ok(units)
    }

    /// Without an importer it only decodes the writes.
    pub(crate) async fn read_writes(
        &self,
        writes: &Writes,
        mut importer: Option<Importer<'_>>,
    ) -> Result<(), Failure> {
        let mut selection = Selection::new();
        for (id, table) in self.tables {
            let selected = SelectedTable {
                truncation: table.truncation,
                is_strongly_consistent: !table.is_eventually_consistent,
            };
            selection.insert(TableId(id.uuid()), selected);
        }
        let (tables, env) = (Arc::new((selection, self.tables.clone())), &self.node.env);
        let budget = env.background.parallel_throttle("restores");
        let damaged = |error: Error| {
            if is_bad_object(&error) {
                Failure::Final(format!(
                    "{error}\nMove that object out of the location; the restore then takes the writes from other nodes if it can."
                ))
            } else {
                failure(error)
            }
        };
        for unit in self.list_units(writes).await? {
            let opened = UnitReader::open(&self.backups.repository, &unit).await;
            let mut reader = opened.map_err(damaged)?;
            self.pace_download(unit.bytes).await;
            loop {
                let (tables, state) = (Arc::clone(&tables), self.node.service.states.load());
                let decode = move || {
                    let chunks = next_chunks(&mut reader, &tables.0, &tables.1, &state);
                    (reader, chunks)
                };
                let decoding = budget.offload(&env.spawn, "read archived writes", decode);
                let decoded = decoding.await;
                let (same, chunks) = decoded.map_err(|error| Failure::Reader(error.into()))?;
                reader = same;
                let Some(chunks) = chunks.map_err(damaged)? else {
                    break;
                };
                for (table, chunk) in chunks {
                    if let Some(importer) = &mut importer
                        && let Some(destination) = self.destination_of(table)
                    {
                        importer.add_rows(destination, chunk, true).await?;
                    }
                }
            }
        }
        match &mut importer {
            Some(importer) => importer.send_rows().await,
            None => Ok(()),
        }
    }
}
