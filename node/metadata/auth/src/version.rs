//! The two versions of the tables of roles and service levels.
//!
//! They have the same columns, so all other code names version 2, and table ids are mapped at each read and write.

use std::borrow::Cow;

use cql_mutation::{PartitionUpdate, Slices};
use cql_types::{PartitionKey, Seconds, TableId};
use system_tables::error::StoreFailure;
use system_tables::read::Partitions;
use system_tables::types::UpgradeState;
use system_tables::{
    Group0, Table, TableError, TableReader, system, system_auth, system_distributed,
};

/// Version 1 and version 2 of each table.
static TABLES: [(&Table<Group0>, &Table<Group0>); 7] = [
    (&system_auth::roles::TABLE, &system::roles::TABLE),
    (
        &system_auth::role_members::TABLE,
        &system::role_members::TABLE,
    ),
    (
        &system_auth::role_attributes::TABLE,
        &system::role_attributes::TABLE,
    ),
    (
        &system_auth::role_permissions::TABLE,
        &system::role_permissions::TABLE,
    ),
    (
        &system_distributed::service_levels::TABLE,
        &system::service_levels_v2::TABLE,
    ),
    (
        &system_auth::network_permissions::TABLE,
        &system::network_permissions::TABLE,
    ),
    (
        &system_auth::cidr_permissions::TABLE,
        &system::cidr_permissions::TABLE,
    ),
];

/// A set of tables for roles and service levels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccessVersion {
    /// In `system_auth` and `system_distributed`.
    One = 1,
    /// In `system`.
    Two = 2,
}

impl AccessVersion {
    /// The version that is in force in a state of the upgrade.
    #[must_use]
    pub fn at(state: UpgradeState) -> Self {
        match state {
            UpgradeState::NotUpgraded | UpgradeState::BuildCoordinatorState => Self::One,
            UpgradeState::Done => Self::Two,
        }
    }

    /// Its tables, in the same order for both versions.
    #[must_use]
    pub fn tables(self) -> [TableId; 7] {
        TABLES.map(|pair| self.pick(pair).id())
    }

    /// Its counterpart of a table of either version; any other table is its own.
    #[must_use]
    pub fn table(self, id: TableId) -> TableId {
        self.find(id).map_or(id, Table::id)
    }

    /// Lets the accessors of version 2 read this version.
    pub(crate) fn reader(self, tables: &impl TableReader) -> impl TableReader {
        VersionReader {
            version: self,
            tables,
        }
    }

    fn find(self, id: TableId) -> Option<&'static Table<Group0>> {
        let pair = TABLES
            .iter()
            .find(|(one, two)| one.id() == id || two.id() == id)?;
        Some(self.pick(*pair))
    }

    fn schema(self, table: &cql_schema::Table) -> &cql_schema::Table {
        self.find(table.id).map_or(table, |own| own.schema())
    }

    fn pick<T>(self, (one, two): (T, T)) -> T {
        match self {
            Self::One => one,
            Self::Two => two,
        }
    }
}

/// `system.topology.upgrade_state`; `None` stands for `done`.
///
/// # Errors
/// The table is damaged.
pub fn stored_upgrade_state(tables: &impl TableReader) -> Result<Option<UpgradeState>, TableError> {
    let key = system::topology::Key {
        key: "topology".to_owned(),
    };
    Ok(system::topology::read_static(tables, &key)?.and_then(|row| row.upgrade_state))
}

struct VersionReader<'a, R> {
    version: AccessVersion,
    tables: &'a R,
}

impl<R: TableReader> TableReader for VersionReader<'_, R> {
    fn now(&self) -> Seconds {
        self.tables.now()
    }

    fn partition(
        &self,
        table: &cql_schema::Table,
        key: &PartitionKey,
        slices: &Slices,
    ) -> Result<Option<Cow<'_, PartitionUpdate>>, StoreFailure> {
        self.tables
            .partition(self.version.schema(table), key, slices)
    }

    fn partitions<'r>(&'r self, table: &cql_schema::Table) -> Result<Partitions<'r>, StoreFailure> {
        self.tables.partitions(self.version.schema(table))
    }
}
