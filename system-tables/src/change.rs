//! Pending writes, and their write time.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use cql_mutation::{CellRef, Deletion, Liveness, Mutation, PartitionUpdateBuilder};
use cql_types::{Seconds, TableId, WriteTime};

use crate::catalog;
use crate::error::TableError;
use crate::home::{Group0, Home, HomeKind};

/// When something is written, and for how long.
///
/// Seconds of deletion and of expiry follow from the time of writing, so that a change is the same bytes wherever it
/// is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The time of writing.
    pub at: WriteTime,
    /// Seconds until the values expire, if not those of the table.
    pub ttl_s: Option<u32>,
}

impl Stamp {
    /// Written at `at`, for `ttl_s` seconds.
    #[must_use]
    pub const fn expiring(at: WriteTime, ttl_s: u32) -> Self {
        Self {
            at,
            ttl_s: Some(ttl_s),
        }
    }
}

impl From<WriteTime> for Stamp {
    fn from(at: WriteTime) -> Self {
        Self { at, ttl_s: None }
    }
}

/// A stamp as the cells of one table need it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CellTimes {
    timestamp: WriteTime,
    second: Seconds,
    ttl_s: u32,
}

impl CellTimes {
    pub(crate) fn new(table: &cql_schema::Table, stamp: Stamp) -> Self {
        let timestamp = stamp.at;
        let ttl_s = stamp.ttl_s.unwrap_or(table.options.default_time_to_live);
        Self {
            timestamp,
            second: timestamp.seconds(),
            ttl_s,
        }
    }

    fn expires_at(self) -> Seconds {
        self.second.after(self.ttl_s)
    }

    pub(crate) fn cell(self, value: &[u8]) -> CellRef<'_> {
        match self.ttl_s {
            0 => CellRef::live(self.timestamp, value),
            ttl => CellRef::expiring(self.timestamp, ttl, self.expires_at(), value),
        }
    }

    pub(crate) fn tombstone(self) -> CellRef<'static> {
        CellRef::tombstone(self.timestamp, self.second)
    }

    pub(crate) fn liveness(self) -> Liveness {
        match self.ttl_s {
            0 => Liveness::non_expiring(self.timestamp),
            ttl => Liveness::expiring(self.timestamp, ttl, self.expires_at()),
        }
    }

    pub(crate) fn deletion(self) -> Deletion {
        Deletion {
            timestamp: self.timestamp,
            deleted_at: self.second,
        }
    }
}

/// Changes to tables of one home, at most one mutation for each partition.
///
/// Code that takes changes takes those of one home, so that group 0 tables cannot be written by one node alone:
///
/// ```compile_fail,E0308
/// use cql_types::{Uuid, WriteTime};
/// use system_tables::{Change, Local, system::tablets};
///
/// fn write_locally(_change: Change<Local>) {}
///
/// let key = tablets::Key { table_id: Uuid::nil() };
/// write_locally(tablets::delete_partition(&key, WriteTime(1)));
/// ```
#[must_use = "a change does nothing until it is applied or committed"]
pub struct Change<H> {
    mutations: Vec<Mutation>,
    /// The first mistake; it comes out when the change is used.
    error: Option<TableError>,
    home: PhantomData<H>,
}

impl<H: Home> Change<H> {
    /// Nothing.
    pub const fn new() -> Self {
        Self {
            mutations: Vec::new(),
            error: None,
            home: PhantomData,
        }
    }

    pub(crate) fn of(result: Result<Mutation, TableError>) -> Self {
        match result {
            Ok(mutation) => Self {
                mutations: vec![mutation],
                error: None,
                home: PhantomData,
            },
            Err(error) => Self {
                mutations: Vec::new(),
                error: Some(error),
                home: PhantomData,
            },
        }
    }

    /// Adds another change; changes of one partition become one mutation.
    ///
    /// Costs a look at each mutation for each one added, which suits the few partitions of a command; rows of one
    /// partition are merged in one pass.
    pub fn add(&mut self, other: Self) -> &mut Self {
        self.error = self.error.take().or(other.error);
        for mutation in other.mutations {
            let same =
                |known: &&mut Mutation| known.table == mutation.table && known.key == mutation.key;
            match self.mutations.iter_mut().find(same) {
                Some(known) => {
                    let update = std::mem::take(&mut known.update);
                    known.update = update.merge(mutation.update);
                }
                None => self.mutations.push(mutation),
            }
        }
        self
    }

    /// This change and another.
    pub fn and(mut self, other: Self) -> Self {
        self.add(other);
        self
    }

    /// The same rows in other tables, which must have the same home, keys and columns.
    pub fn map_tables(mut self, map: impl Fn(TableId) -> TableId) -> Self {
        for mutation in &mut self.mutations {
            mutation.table = map(mutation.table);
        }
        self
    }

    /// Does it change nothing? A change with a mistake in it is not empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.error.is_none()
            && self
                .mutations
                .iter()
                .all(|mutation| mutation.update.is_empty())
    }

    /// Turns the change into the mutations that write it.
    ///
    /// # Errors
    /// [`TableFailure::Key`](crate::error::TableFailure::Key) or [`TableFailure::Value`](crate::error::TableFailure::Value): a key or value that cannot be stored; all or nothing.
    pub fn into_mutations(self) -> Result<Vec<Mutation>, TableError> {
        match self.error {
            Some(error) => Err(error),
            None => Ok(self.mutations),
        }
    }
}

/// Adds all changes at once. Adding thousands [one by one](Change::add) would take quadratic time.
impl<H: Home> FromIterator<Self> for Change<H> {
    fn from_iter<I: IntoIterator<Item = Self>>(changes: I) -> Self {
        let (mut all, mut indexes) = (Self::new(), BTreeMap::new());
        let mut builders: Vec<PartitionUpdateBuilder> = Vec::new();
        for change in changes {
            all.error = all.error.take().or(change.error);
            for mut mutation in change.mutations {
                let update = std::mem::take(&mut mutation.update);
                let partition = (mutation.table, mutation.key.clone());
                let index = *indexes.entry(partition).or_insert(builders.len());
                if let Some(builder) = builders.get_mut(index) {
                    builder.add(update);
                } else {
                    builders.push(PartitionUpdateBuilder::from(update));
                    all.mutations.push(mutation);
                }
            }
        }
        for (mutation, builder) in all.mutations.iter_mut().zip(builders) {
            mutation.update = builder.finish();
        }
        all
    }
}

/// Rows of group 0 tables, as a command of group 0 carries them.
///
/// Code that keeps tables takes these apart from a [`Change`] to its own, and from group 0 only.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Group0Rows {
    mutations: Vec<Mutation>,
}

impl Group0Rows {
    /// Takes mutations that were read from a command.
    ///
    /// # Errors
    /// The first table that is not a group 0 table, or not known to this version.
    pub fn decoded(mutations: Vec<Mutation>) -> Result<Self, TableId> {
        let is_agreed = |mutation: &Mutation| {
            catalog::find(mutation.table).is_some_and(|table| table.home() == HomeKind::Group0)
        };
        match mutations.iter().find(|mutation| !is_agreed(mutation)) {
            Some(other) => Err(other.table),
            None => Ok(Self { mutations }),
        }
    }

    /// The mutations that write these rows.
    #[must_use]
    pub fn mutations(&self) -> &[Mutation] {
        &self.mutations
    }
}

impl TryFrom<Change<Group0>> for Group0Rows {
    type Error = TableError;

    fn try_from(change: Change<Group0>) -> Result<Self, TableError> {
        let mutations = change.into_mutations()?;
        Ok(Self { mutations })
    }
}

impl From<Group0Rows> for Change<Group0> {
    fn from(rows: Group0Rows) -> Self {
        rows.mutations.into_iter().map(Ok).map(Self::of).collect()
    }
}

impl<H: Home> Default for Change<H> {
    fn default() -> Self {
        Self::new()
    }
}

impl<H: Home> fmt::Debug for Change<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Change")
            .field("home", &H::KIND)
            .field("mutations", &self.mutations)
            .field("error", &self.error)
            .finish()
    }
}

impl<H: Home> Extend<Self> for Change<H> {
    fn extend<I: IntoIterator<Item = Self>>(&mut self, changes: I) {
        for change in changes {
            self.add(change);
        }
    }
}
