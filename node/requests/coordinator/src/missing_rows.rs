//! Writes saved rows back into a partition that lacks them. `docs/internals/backup.md` argues why that overwrites nothing.
//!
//! A Raft leader tests that the rows are missing, and gives them its write time. In an eventually consistent table they get the
//! lowest time that wins over their tombstones, so any write that a reader could see wins over them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    Cell, CellRef, CellValue, ClusteringKey, Column, ColumnRef, ColumnSet, Condition,
    ConditionalResult, ConditionalUpdate, Deletion, Mutation, PageLimit, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, Row, RowBuf, RowBuilder, RowName, RowRef,
    RowTest, Slice, Slices, Statics, flat_row, rewrite_cells,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{Consistency, HostId, PartitionKey, Seconds, WriteTime};
use futures_util::future::join_all;
use node_env::Deadline;
use node_replica::{
    ApplyError, LogPosition, ReadError, ReadMode, ReadPage, RequestContext, WriteCause, WriteError,
};

use crate::coordinator::Coordinator;
use crate::paxos::{CasError, CasOptions, CasOutcome};
use crate::plan::WriteKind;

/// With a limit of rows, a page among many tombstones ends before its timeout.
const PAGE: PageLimit = PageLimit {
    rows: 1_000,
    bytes: ConditionalUpdate::SHORT_READ_BYTES,
    ..PageLimit::NONE
};

/// What has become of a saved row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Insertion {
    /// Reads find it.
    Written {
        /// Whether its write time is ahead of the clock, so that it hides ordinary writes.
        is_in_the_future: bool,
    },
    /// A client has written or deleted it meanwhile, or it has expired.
    LeftAlone,
    /// It is not back, for this reason.
    Refused(String),
}

/// What has become of the saved static columns of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaticRow {
    /// Some static column has a value.
    Present,
    /// They have gone with their partition or table.
    Missing,
    /// They are null beside other rows, which may be on purpose.
    Null,
}

/// One partition of a table that may lack rows. Its methods take either the static row, or other rows in ascending order.
pub struct PartitionRestore<'p> {
    /// The coordinator of this shard.
    pub coordinator: &'p Rc<Coordinator>,
    /// The table, which has no counters.
    pub table: &'p Arc<Table>,
    /// The partition.
    pub key: &'p PartitionKey,
    /// When the restore began. Later deletions stay in effect.
    pub began: WriteTime,
}

/// What the replicas have of some rows, dead or alive.
struct Stored {
    update: PartitionUpdate,
    /// Each replica, and whether it has responded.
    replicas: Vec<(HostId, bool)>,
}

impl Stored {
    /// A row, and the deletion of its range or partition.
    fn row_named(&self, name: &RowName) -> (Option<RowBuf>, Option<Deletion>) {
        let update = &self.update;
        match name {
            Some(key) => (Some(flat_row(update, key)), update.deletion_at(key)),
            None => (update.static_row.clone(), update.deletion),
        }
    }

    /// Whether a client has deleted a row, or set a column of it to null, since a time.
    fn is_deleted_since(&self, name: &RowName, since: WriteTime) -> bool {
        let (row, covering) = self.row_named(name);
        let mut deletions = row.map_or_else(Vec::new, |row| deletions_in(row.as_ref()));
        deletions.extend(covering);
        deletions.iter().any(|one| is_made_after(*one, since))
    }
}

impl PartitionRestore<'_> {
    /// Returns those of the given rows that exist.
    ///
    /// # Errors
    /// Too few replicas respond.
    pub async fn existing_rows(
        &self,
        rows: &[ClusteringKey],
    ) -> Result<BTreeSet<ClusteringKey>, ReadError> {
        let mut existing = BTreeSet::new();
        if rows.is_empty() {
            return Ok(existing);
        }
        let mut command = self.read_of(rows);
        loop {
            let page = self.read_live(&command).await?;
            let found = page.parts.iter().flatten();
            existing.extend(found.filter_map(|one| one.clustering.map(ClusteringKey::new)));
            command.resume = page.more;
            if command.resume.is_none() {
                return Ok(existing);
            }
        }
    }

    /// Looks for a saved static row. `was_emptied` says that the table was truncated or dropped since it was saved.
    ///
    /// # Errors
    /// Too few replicas respond.
    pub async fn find_static_row(
        &self,
        saved: RowRef<'_>,
        was_emptied: bool,
    ) -> Result<StaticRow, ReadError> {
        let Some(has_static_row) = self.has_static_row().await? else {
            return Ok(StaticRow::Missing);
        };
        if has_static_row {
            return Ok(StaticRow::Present);
        }
        let stored = self.read_stored(&[]).await?.update;
        let deleted = stored.deletion.map(|deletion| deletion.timestamp);
        let has_gone = was_emptied || deleted >= saved.max_timestamp();
        Ok(if has_gone && stored.static_row.is_none() {
            StaticRow::Missing
        } else {
            StaticRow::Null
        })
    }

    /// Reads the tombstones of missing rows, and gives the rows their write times. It reports those that it leaves out.
    ///
    /// # Errors
    /// Too few replicas respond, in all or in a data center.
    pub async fn time_rows(
        &self,
        rows: Vec<(RowName, Row)>,
        report: &dyn Fn(&RowName, Insertion),
    ) -> Result<Vec<(RowName, RowBuf)>, String> {
        let stored = self.read_stored(&clustering_keys(&rows)).await;
        let stored = stored.map_err(|error| error.to_string())?;
        self.check_data_centers(&stored)?;
        let mut timed = Vec::new();
        for (name, row) in rows {
            match self.time_row(&stored, &name, row) {
                Ok(row) => timed.push((name, row)),
                Err(insertion) => report(&name, insertion),
            }
        }
        Ok(timed)
    }

    /// Writes those of the timed rows that are still missing, and reports each row.
    ///
    /// # Errors
    /// Replicas or a leader are not available. It can be repeated.
    pub async fn insert_rows(
        &self,
        rows: &[(RowName, RowBuf)],
        report: &dyn Fn(&RowName, Insertion),
    ) -> Result<(), CasError> {
        if rows.len() > 1 && self.write_if_missing(rows).await?.is_none() {
            return self.confirm_rows(rows, report).await;
        }
        for row in rows {
            let one = std::slice::from_ref(row);
            match self.write_if_missing(one).await? {
                None => self.confirm_rows(one, report).await?,
                Some(insertion) => report(&row.0, insertion),
            }
        }
        Ok(())
    }

    /// A row that only an unread data center has is not missing, and a majority of all replicas need not include it.
    fn check_data_centers(&self, stored: &Stored) -> Result<(), String> {
        let state = self.coordinator.state();
        let replicas = stored.replicas.iter().filter_map(|(host, has_responded)| {
            let node = state.topology.nodes.get(host)?;
            Some((node.data_center.as_str(), *has_responded))
        });
        match unread_data_center(replicas) {
            Some(name) if !self.table.is_strongly_consistent => Err(format!(
                "most replicas in the data center {name} do not respond, and may have newer writes at LOCAL_QUORUM; \
                 bring them up, or take that data center out of the keyspace's replication"
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn now(&self) -> Seconds {
        self.coordinator.clock.expiry_seconds()
    }

    /// Tests for these rows. Without any, it reads the static row and the first other one.
    fn read_of(&self, rows: &[ClusteringKey]) -> ReadCommand {
        let partition = Partitions::Keys(vec![self.key.clone()]);
        let mut command = ReadCommand::all_of(self.table, partition, self.now());
        command.page = PAGE;
        if rows.is_empty() {
            let statics = self.table.statics().iter();
            command.columns = statics.map(|column| column.number).collect();
            command.row_limit = Some(1);
        } else {
            command.slices = Slices::new(rows.iter().map(|key| Slice::row(key)));
            (command.columns, command.statics) = (ColumnSet::new(), Statics::Skip);
        }
        command
    }

    /// The level of its reads and writes, and whether a write can be conditional.
    fn level(&self) -> (Consistency, bool) {
        let route = self.coordinator.state().route(self.table.id);
        let Some(route) = route.filter(|_| !self.table.is_strongly_consistent) else {
            return (Consistency::Quorum, true);
        };
        let factors = route.factors();
        if route.replica_sets(self.table.token(self.key)).is_single {
            (Consistency::One, factors.total == 1)
        } else {
            // A round at SERIAL is not safe beside those of clients at LOCAL_SERIAL.
            (Consistency::Quorum, factors.total == factors.local)
        }
    }

    async fn read_live(&self, command: &ReadCommand) -> Result<ReadPage, ReadError> {
        let read = |level: Consistency| {
            let (state, table) = (self.coordinator.state(), Arc::clone(self.table));
            self.coordinator
                .read_async(state, table, command.clone(), level.into())
        };
        let (level, _) = self.level();
        // Most drivers write at LOCAL_ONE, so a single replica may have a row or its deletion.
        if level == Consistency::Quorum
            && !self.table.is_strongly_consistent
            && let Ok(page) = read(Consistency::All).await
        {
            return Ok(page);
        }
        read(level).await
    }

    /// `None` if the partition has no row of any kind.
    async fn has_static_row(&self) -> Result<Option<bool>, ReadError> {
        let mut command = self.read_of(&[]);
        loop {
            let page = self.read_live(&command).await?;
            let first = page.parts.iter().flatten().next();
            let found = first.map(|one| one.partition.static_row.is_some());
            command.resume = page.more;
            if found.is_some() || command.resume.is_none() {
                return Ok(found);
            }
        }
    }

    /// Merges all replicas that respond, which must be a majority.
    async fn read_stored(&self, rows: &[ClusteringKey]) -> Result<Stored, ReadError> {
        let (state, token) = (self.coordinator.state(), self.table.token(self.key));
        let route = state.route(self.table.id);
        let mut hosts = route.map_or_else(Vec::new, |route| route.read_hosts(token).collect());
        let is_up = |host: &HostId| self.coordinator.paxos.remote.is_up(&state, *host);
        let replicas = hosts.len();
        // What an excluded node has never comes back.
        let mut unread = hosts.clone();
        unread.retain(|host| !state.topology.is_excluded(*host));
        // Without a majority, the calls to the others say why.
        if 2 * hosts.iter().copied().filter(is_up).count() > replicas {
            hosts.retain(is_up);
        }
        drop(state);
        let responses = join_all(hosts.iter().map(|host| self.read_replica(*host, rows))).await;
        let (mut merged, mut errors) = (PartitionUpdateBuilder::new(), Vec::new());
        let mut responders = Vec::new();
        for (host, response) in hosts.iter().zip(responses) {
            match response {
                Ok(update) => {
                    merged.add(update);
                    responders.push((*host, true));
                    unread.retain(|other| other != host);
                }
                Err(error) => errors.push(error),
            }
        }
        let responded = responders.len();
        if let Some(error) = errors.pop().filter(|_| 2 * responded <= replicas) {
            return Err(error);
        }
        responders.extend(unread.into_iter().map(|host| (host, false)));
        Ok(Stored {
            update: merged.finish(),
            replicas: responders,
        })
    }

    async fn read_replica(
        &self,
        host: HostId,
        mut rows: &[ClusteringKey],
    ) -> Result<PartitionUpdate, ReadError> {
        let (remote, mut stored) = (
            &self.coordinator.paxos.remote,
            PartitionUpdateBuilder::new(),
        );
        loop {
            let deadline = Deadline::after(self.coordinator.options.get().read_timeout);
            let context =
                RequestContext::new(&self.coordinator.state(), Consistency::One, deadline);
            let mut command = self.read_of(rows);
            (command.columns, command.row_limit) = (ColumnSet::all_of(self.table), None);
            if rows.is_empty() {
                command.page.rows = 1;
            }
            let reading =
                remote.read_mutations(host, self.table, &command, ReadMode::Paged, context);
            let Some(page) = reading.await?.partitions.pop() else {
                return Ok(stored.finish());
            };
            stored.add(page.update);
            let last = page.complete_to;
            let done = rows.partition_point(|key| last.as_ref().is_none_or(|last| key <= last));
            rows = rows.get(done..).unwrap_or_default();
            if rows.is_empty() {
                return Ok(stored.finish());
            }
            if done == 0 {
                return Err(ReadError::RowOutgrowsPage);
            }
        }
    }

    fn time_row(&self, stored: &Stored, name: &RowName, saved: Row) -> Result<RowBuf, Insertion> {
        let (table, now) = (self.table, self.now());
        let (found, covering) = stored.row_named(name);
        let found = found.as_ref().map(RowBuf::as_ref);
        let found = found.filter(|row| !row.is_empty());
        let deletion = covering.max(found.and_then(RowRef::deletion));
        if found.is_some_and(|row| is_visible(table, row, now))
            || stored.is_deleted_since(name, self.began)
        {
            return Err(Insertion::LeftAlone);
        }
        let row = if table.is_strongly_consistent {
            retimed(saved, now, &|_, _| ConditionalUpdate::UNASSIGNED)
        } else {
            let deleted = deletion.map(|one| one.timestamp);
            let deleted = deleted.max(found.and_then(RowRef::max_timestamp));
            let written = RowBuf::from(&saved).as_ref().max_timestamp();
            let purged = self.purged_until();
            // Either time could be wrong: the saved one may lose to that replica's tombstone, and a later one win over its write.
            let is_unsure = stored
                .replicas
                .iter()
                .any(|(_, has_responded)| !has_responded);
            if is_unsure && purged.is_some() && deleted < written {
                let why = "it has no tombstone, and a replica that does not respond may have a deletion or a newer write; bring that up";
                return Err(Insertion::Refused(why.to_owned()));
            }
            let in_views = purged.filter(|_| table.derives_view_updates());
            let floor = time_floor(deleted, written, in_views);
            let why = "its tombstone has the greatest possible timestamp, so no write can win";
            let floor = floor.ok_or_else(|| Insertion::Refused(why.to_owned()))?;
            retimed(saved, now, &|number, time| {
                let void = number.and_then(|number| table.column_by_number(number)?.void_until);
                let valid = void.map_or(floor, |until| WriteTime(until.0.saturating_add(1)));
                time.max(floor).max(valid)
            })
        };
        row.ok_or(Insertion::LeftAlone)
    }

    /// A view, or a replica that was not read, may still have a tombstone that the others have purged. That is older than this.
    /// `None` if the table was truncated so recently that it has purged nothing since.
    fn purged_until(&self) -> Option<WriteTime> {
        let options = &self.table.options;
        let grace = options.tombstone_gc.grace_s(options.gc_grace_seconds);
        let purged = self.now().before(grace).0.saturating_add(1);
        let purged = WriteTime(purged.saturating_mul(1_000_000));
        let truncation = self.coordinator.state().truncation(self.table.id);
        (truncation < purged).then_some(purged.min(self.began))
    }

    /// Writes all rows or none. Returns why it has written none.
    async fn write_if_missing(
        &self,
        rows: &[(RowName, RowBuf)],
    ) -> Result<Option<Insertion>, CasError> {
        match self.write_rows(rows).await {
            Ok(is_applied) => Ok((!is_applied).then_some(Insertion::LeftAlone)),
            Err(CasError::Refused(error))
                if error.is_rejection()
                    && !matches!(error, WriteError::Rejected(WriteCause::NoTable(_))) =>
            {
                Ok(Some(Insertion::Refused(error.to_string())))
            }
            Err(error) => Err(error),
        }
    }

    async fn write_rows(&self, rows: &[(RowName, RowBuf)]) -> Result<bool, CasError> {
        let (coordinator, mut update) = (self.coordinator, PartitionUpdate::default());
        for (name, row) in rows {
            match name {
                Some(key) => update.rows.push((key.clone(), row.clone())),
                None => update.static_row = Some(row.clone()),
            }
        }
        let (level, is_conditional) = self.level();
        if !is_conditional {
            let write = vec![Mutation::new(self.table, self.key.clone(), update)];
            let outcome = coordinator.write(
                &coordinator.state(),
                write,
                level.into(),
                WriteKind::Unlogged,
            );
            let writing =
                coordinator.await_write(outcome.map_err(CasError::Refused)?, level.into());
            let position = writing.await.map_err(CasError::Refused)?;
            return self.await_durable(position).await.map(|()| true);
        }
        let options = CasOptions {
            serial: Consistency::Serial,
            commit: level,
            timeout: None,
            waited: Duration::ZERO,
            read_limit: PageLimit::NONE,
        };
        let (table, update) = (Arc::clone(self.table), self.conditional(rows, update));
        let outcome = coordinator.cas(&coordinator.state(), table, Arc::new(update), options)?;
        let result = match outcome {
            CasOutcome::Local(result, position) => {
                self.await_durable(position).await?;
                result
            }
            CasOutcome::Pending(pending) => pending.await?,
        };
        Ok(matches!(result, ConditionalResult::Applied { .. }))
    }

    fn conditional(
        &self,
        rows: &[(RowName, RowBuf)],
        update: PartitionUpdate,
    ) -> ConditionalUpdate {
        let test = if self.table.is_strongly_consistent {
            RowTest::NotExists
        } else {
            RowTest::Missing
        };
        let conditions = rows.iter().map(|(name, _)| Condition {
            row: name.clone(),
            test: test.clone(),
        });
        let mut read = self.read_of(&clustering_keys(rows));
        read.page.rows = u64::MAX;
        read.page.row_bytes = ConditionalUpdate::SHORT_READ_BYTES;
        ConditionalUpdate {
            read,
            key: self.key.clone(),
            conditions: conditions.collect(),
            lists: Vec::new(),
            calculations: Vec::new(),
            update,
            is_transaction: false,
            returns_rows: false,
            tests_not_null: false,
        }
    }

    async fn await_durable(&self, position: LogPosition) -> Result<(), CasError> {
        let durable = self.coordinator.durable_at(position).await;
        durable.map_err(|error| CasError::Refused(ApplyError::Log(error).into()))
    }

    /// Reads written rows again, because a write that loses to a tombstone succeeds too.
    async fn confirm_rows(
        &self,
        rows: &[(RowName, RowBuf)],
        report: &dyn Fn(&RowName, Insertion),
    ) -> Result<(), CasError> {
        let (keys, is_strong) = (clustering_keys(rows), self.table.is_strongly_consistent);
        let (mut existing, mut has_static_row) = (BTreeSet::new(), false);
        if !is_strong && keys.is_empty() {
            has_static_row = self.has_static_row().await.map_err(CasError::Read)? == Some(true);
        } else if !is_strong {
            existing = self.existing_rows(&keys).await.map_err(CasError::Read)?;
        }
        let is_found = |name: &RowName| {
            let key = name.as_ref();
            is_strong || key.map_or(has_static_row, |key| existing.contains(key))
        };
        let stored = if rows.iter().all(|(name, _)| is_found(name)) {
            None
        } else {
            let reading = Box::pin(self.read_stored(&keys));
            Some(reading.await.map_err(CasError::Read)?)
        };
        let now = self.now();
        for (name, row) in rows {
            let is_deleted = |stored: &Stored| stored.is_deleted_since(name, self.began);
            let insertion = if is_found(name) {
                let time = row.as_ref().max_timestamp().map(WriteTime::seconds);
                Insertion::Written {
                    is_in_the_future: time > Some(now.after(1)),
                }
            } else if row.as_ref().is_live(now) && !stored.as_ref().is_some_and(is_deleted) {
                let why =
                    "it was written, but an older deletion that has arrived meanwhile hides it";
                Insertion::Refused(why.to_owned())
            } else {
                Insertion::LeftAlone
            };
            report(name, insertion);
        }
        Ok(())
    }
}

fn clustering_keys<T>(rows: &[(RowName, T)]) -> Vec<ClusteringKey> {
    rows.iter().filter_map(|(name, _)| name.clone()).collect()
}

/// The tombstones of a row, of its columns and of their elements.
fn deletions_in(row: RowRef<'_>) -> Vec<Deletion> {
    let of_cell = |cell: CellRef<'_>| match cell.value {
        CellValue::Tombstone { deleted_at } => Some(Deletion {
            timestamp: cell.timestamp,
            deleted_at,
        }),
        CellValue::Live(_) | CellValue::Expired => None,
    };
    let mut deletions = Vec::from_iter(row.deletion());
    for (_, column) in row.cells() {
        match column {
            ColumnRef::Simple(cell) => deletions.extend(of_cell(cell)),
            ColumnRef::Complex(complex) => {
                deletions.extend(complex.deletion);
                deletions.extend(complex.elements().filter_map(|(_, cell)| of_cell(cell)));
            }
        }
    }
    deletions
}

/// A tombstone knows only the second in which it was made. Within that its timestamp decides, unless that is of another time.
fn is_made_after(deletion: Deletion, time: WriteTime) -> bool {
    let micros = deletion.timestamp.0.saturating_sub(time.0);
    deletion.deleted_at > time.seconds()
        || (deletion.deleted_at == time.seconds() && (1..1_000_000).contains(&micros))
}

/// A data center in which the replicas that have not responded are a local quorum.
fn unread_data_center<'d>(replicas: impl Iterator<Item = (&'d str, bool)>) -> Option<&'d str> {
    let mut leads = BTreeMap::<&str, i32>::new();
    for (name, has_responded) in replicas {
        *leads.entry(name).or_default() += if has_responded { 1 } else { -1 };
    }
    let unread = leads.into_iter().find(|(_, lead)| *lead < 0);
    unread.map(|(name, _)| name)
}

/// Whether a reader sees a stored row, which may have cells of dropped columns.
fn is_visible(table: &Table, row: RowRef<'_>, now: Seconds) -> bool {
    let mut cells = RowBuilder::new();
    rewrite_cells(table, row, &ColumnSet::all_of(table), now, &mut cells);
    row.liveness().is_some_and(|marker| marker.is_live(now)) || !cells.finish().as_ref().is_empty()
}

/// The least write time for a row whose newest tombstone has the time `deleted`; `None` if none is above that.
/// If that tombstone is older than what was `written`, another one has deleted the row, and may have been purged.
fn time_floor(
    deleted: Option<WriteTime>,
    written: Option<WriteTime>,
    purged_until: Option<WriteTime>,
) -> Option<WriteTime> {
    let above = match deleted {
        Some(time) => WriteTime(time.0.checked_add(1)?),
        None => WriteTime::MIN,
    };
    let purged_until = purged_until.filter(|_| deleted < written);
    Some(purged_until.map_or(above, |time| time.max(above)))
}

/// Makes a TTL what is left of it, which CDC then shows. Returns false if nothing is.
fn shorten_ttl(ttl: &mut u32, expires_at: Seconds, now: Seconds) -> bool {
    if *ttl == 0 {
        return true;
    }
    let left = expires_at.0.saturating_sub(now.0);
    *ttl = u32::try_from(left).map_or(*ttl, |left| left.min(*ttl));
    left > 0
}

/// What is still live of a row that a read has returned, with new write times. The marker has no column number.
fn retimed(
    mut row: Row,
    now: Seconds,
    time_of: &dyn Fn(Option<ColumnNumber>, WriteTime) -> WriteTime,
) -> Option<RowBuf> {
    let mut newest = None::<WriteTime>;
    let mut keeps = |number: Option<u16>, time: &mut WriteTime, ttl: &mut u32, expires_at| {
        *time = time_of(number.map(ColumnNumber), *time);
        newest = newest.max(Some(*time));
        shorten_ttl(ttl, expires_at, now)
    };
    row.deletion = None;
    row.liveness
        .take_if(|one| !keeps(None, &mut one.timestamp, &mut one.ttl, one.expires_at));
    row.columns.retain(|number, column| {
        let mut keeps = |cell: &mut Cell| {
            keeps(
                Some(*number),
                &mut cell.timestamp,
                &mut cell.ttl,
                cell.expires_at,
            )
        };
        match column {
            Column::Simple(cell) => keeps(cell),
            Column::Complex { deletion, elements } => {
                *deletion = None;
                elements.retain(|_, cell| keeps(cell));
                !elements.is_empty()
            }
        }
    });
    if let Some((time, _)) = &mut row.written_clustering {
        *time = newest?;
    }
    (row.liveness.is_some() || !row.columns.is_empty()).then(|| RowBuf::from(&row))
}

#[cfg(test)]
mod tests {
    use cql_mutation::Liveness;

    use super::*;

    #[test]
    fn a_row_gets_the_least_time_that_wins_over_its_tombstones() {
        let floor = |deleted: Option<i64>, purged: Option<i64>| {
            let written = Some(WriteTime(10));
            time_floor(deleted.map(WriteTime), written, purged.map(WriteTime)).map(|time| time.0)
        };
        assert_eq!(floor(Some(10), Some(99)), Some(11));
        assert_eq!(floor(Some(9), Some(99)), Some(99));
        assert_eq!(floor(None, Some(99)), Some(99));
        assert_eq!(floor(None, None), Some(i64::MIN));
        assert_eq!(floor(Some(i64::MAX), None), None);
    }

    #[test]
    fn a_deletion_in_the_second_of_the_start_is_dated_by_its_timestamp() {
        let is_later = |timestamp, second| {
            let deletion = Deletion {
                timestamp: WriteTime(timestamp),
                deleted_at: Seconds(second),
            };
            is_made_after(deletion, WriteTime(7_500_000))
        };
        assert!(is_later(7_600_000, 7));
        assert!(is_later(1, 8));
        assert!(!is_later(7_400_000, 7));
        assert!(!is_later(7_600_000, 6));
        assert!(!is_later(i64::MAX, 7));
    }

    #[test]
    fn a_null_that_is_written_after_the_start_counts_as_a_deletion() {
        let null = CellRef::tombstone(WriteTime(8_000_000), Seconds(8));
        let update = PartitionUpdate {
            static_row: Some(RowBuilder::new().cell(ColumnNumber(0), null).take()),
            ..PartitionUpdate::default()
        };
        let replicas = Vec::new();
        let stored = Stored { update, replicas };
        assert!(stored.is_deleted_since(&None, WriteTime(7_000_000)));
        assert!(!stored.is_deleted_since(&None, WriteTime(9_000_000)));
    }

    #[test]
    fn the_read_must_meet_each_local_quorum() {
        let unread = |west: &[bool]| {
            let west = west.iter().map(|has_responded| ("west", *has_responded));
            unread_data_center([("east", true); 3].into_iter().chain(west))
        };
        assert_eq!(unread(&[true, true, false]), None);
        assert_eq!(unread(&[true, false]), None);
        assert_eq!(unread(&[true, false, false]), Some("west"));
        assert_eq!(unread(&[false]), Some("west"));
    }

    #[test]
    fn cells_keep_their_expiry_and_expired_ones_are_left_out() {
        let expiring = |at| CellRef {
            ttl: 50,
            expires_at: Seconds(at),
            ..CellRef::live(WriteTime(1), b"a")
        };
        let saved = RowBuilder::new()
            .liveness(Liveness::expiring(WriteTime(1), 50, Seconds(100)))
            .cell(ColumnNumber(0), expiring(100))
            .cell(ColumnNumber(1), expiring(130))
            .take();
        let at = |now| retimed(saved.as_ref().into(), Seconds(now), &|_, _| WriteTime(7));
        let left = Row::from(at(100).unwrap().as_ref());
        assert_eq!(left.to_string(), "1=0x61@7+30s/130");
        assert!(at(130).is_none());
    }
}
