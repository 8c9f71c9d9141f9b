//! Increments of counters. What is stored is a total for each writer, so an increment needs a read before it is a change.

use std::marker::PhantomData;
use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, ColumnRef, CounterUpdate, Mutation, PartitionUpdateBuilder, Slice, Slices,
};
use cql_schema::ColumnNumber;
use cql_types::{PartitionKey, WriteTime};

use crate::cells::{Absent, COUNTER_WRITER, CellWriter};
use crate::change::{CellTimes, Change, Stamp};
use crate::error::{TableError, TableFailure, full_name};
use crate::home::{Distributed, Group0, Home, Local, ShardLocal};
use crate::keys::{KeyColumns, clustering_key, partition_key};
use crate::read::TableReader;
use crate::table::Table;

/// A home in which one writer after the other reads a table and changes it.
pub trait SingleWriter: Home {}

impl SingleWriter for Local {}
impl SingleWriter for ShardLocal {}
impl SingleWriter for Group0 {}

/// An amount that is to be added to a counter.
#[derive(Debug)]
#[must_use = "an increment does nothing until it is resolved and applied, or coordinated"]
pub struct Increment<H> {
    schema: Arc<cql_schema::Table>,
    /// Without a clustering key for a static counter.
    place: Result<(PartitionKey, Option<ClusteringKey>), TableError>,
    number: u16,
    by: i64,
    at: WriteTime,
    home: PhantomData<H>,
}

impl<H: Home> Table<H> {
    /// Adds to a counter of a row, or without `clustering` to a static one.
    pub fn increment(
        &self,
        key: &impl KeyColumns,
        clustering: Option<&impl KeyColumns>,
        number: u16,
        by: i64,
        at: WriteTime,
    ) -> Increment<H> {
        let schema = self.schema();
        let clustering = clustering.map(|row| clustering_key(schema, |out| row.write(out)));
        Increment {
            schema: Arc::clone(schema),
            place: partition_key(schema, key).and_then(|key| Ok((key, clustering.transpose()?))),
            number,
            by,
            at,
            home: PhantomData,
        }
    }
}

impl<H: Home> Increment<H> {
    fn into_mutation(self) -> Result<Mutation, TableError> {
        let (key, clustering) = self.place?;
        let times = CellTimes::new(&self.schema, Stamp::expiring(self.at, 0));
        let mut cells = CellWriter::new(&self.schema, times, Absent::Skip);
        cells.counter(self.number, self.by);
        let row = cells.finish()?.finish();
        let mut update = PartitionUpdateBuilder::new();
        match clustering {
            Some(clustering) => update.row(clustering, row),
            None => update.static_row(row),
        };
        Ok(Mutation::new(&self.schema, key, update.finish()))
    }
}

impl<H: SingleWriter> Increment<H> {
    /// The change that stores the new total, which wraps around as in CQL.
    ///
    /// Apply it before the next increment of this counter is resolved; otherwise only one of them counts.
    ///
    /// # Errors
    /// [`TableFailure::Key`], [`TableFailure::Store`].
    pub fn resolve(self, reader: &(impl TableReader + ?Sized)) -> Result<Change<H>, TableError> {
        let (key, clustering) = self.place?;
        let slices = Slices::new([clustering
            .as_ref()
            .map_or_else(Slice::all, |row| Slice::row(row))]);
        let stored = reader
            .partition(&self.schema, &key, &slices)
            .map_err(|source| TableFailure::Store {
                table: full_name(&self.schema),
                source,
            })?;
        let row = stored.as_ref().and_then(|stored| match &clustering {
            Some(wanted) => stored
                .rows
                .iter()
                .find(|(key, _)| key == wanted)
                .map(|(_, row)| row),
            None => stored.static_row.as_ref(),
        });
        let (mut by, mut at) = (self.by, self.at);
        if let Some(ColumnRef::Complex(totals)) =
            row.and_then(|row| row.as_ref().cell(ColumnNumber(self.number)))
            && let Some((_, cell)) = totals
                .elements()
                .find(|(writer, _)| *writer == COUNTER_WRITER)
        {
            let total = cell
                .live_value(reader.now())
                .and_then(|bytes| bytes.try_into().ok());
            by = by.wrapping_add(total.map_or(0, i64::from_be_bytes));
            // The new total must win, also against a clock that has stood still.
            at = at.max(WriteTime(cell.timestamp.0.saturating_add(1)));
        }
        let total = Self {
            place: Ok((key, clustering)),
            by,
            at,
            ..self
        };
        Ok(Change::of(total.into_mutation()))
    }
}

impl Increment<Distributed> {
    /// The update for a coordinator, which has a replica turn it into a total.
    ///
    /// # Errors
    /// [`TableFailure::Key`].
    pub fn into_update(self) -> Result<CounterUpdate, TableError> {
        self.into_mutation().map(CounterUpdate)
    }
}
