//! The whole schema as one value.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cql_types::{TableId, UdtType, Uuid};

use crate::keyspace::Keyspace;
use crate::persistent_map::{MapChange, PersistentMap};
use crate::table::Table;

/// All keyspaces of a cluster, as of one schema version.
///
/// Immutable and cheap to clone; a change makes a new one that shares what did not change.
#[derive(Clone)]
pub struct Schema {
    inner: Arc<Inner>,
}

#[derive(Clone)]
struct Inner {
    keyspaces: BTreeMap<Arc<str>, Arc<Keyspace>>,
    by_id: PersistentMap<TableId, Table>,
    /// Those of them that are materialized views or the tables of global indexes.
    views: PersistentMap<TableId, Table>,
    version: Uuid,
}

impl Schema {
    /// A schema without any keyspace.
    #[must_use]
    pub fn empty(version: Uuid) -> Self {
        Self::from_parts(Vec::new(), version)
    }

    /// Puts keyspaces together, as read back from their stored rows.
    ///
    /// Of two keyspaces with one name, and of two tables with one id, the later wins.
    #[must_use]
    pub fn from_parts(keyspaces: Vec<Keyspace>, version: Uuid) -> Self {
        let keyspaces: BTreeMap<Arc<str>, Arc<Keyspace>> = keyspaces
            .into_iter()
            .map(|ks| (Arc::clone(&ks.name), Arc::new(ks)))
            .collect();
        let by_id: PersistentMap<TableId, Table> = keyspaces
            .values()
            .flat_map(|ks| ks.tables.values())
            .map(|table| (table.id, Arc::clone(table)))
            .collect();
        let views = by_id
            .iter()
            .filter(|(_, table)| table.view.is_some())
            .map(|(id, table)| (id, Arc::clone(table)))
            .collect();
        Self {
            inner: Arc::new(Inner {
                keyspaces,
                by_id,
                views,
                version,
            }),
        }
    }

    /// Whether both are the same in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.inner, &other.inner)
    }

    /// The tables that are new, gone or loaded anew since an earlier schema, by id. It costs what
    /// has changed if this schema was made from that one.
    #[must_use]
    pub fn tables_changed_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> Vec<MapChange<'a, TableId, Table>> {
        self.inner.by_id.changes_since(&before.inner.by_id)
    }

    /// The version all nodes compare to see whether they agree.
    #[must_use]
    pub fn version(&self) -> Uuid {
        self.inner.version
    }

    /// All keyspaces, by name.
    pub fn keyspaces(&self) -> impl ExactSizeIterator<Item = &Arc<Keyspace>> {
        self.inner.keyspaces.values()
    }

    /// All tables, by id.
    pub fn tables(&self) -> impl ExactSizeIterator<Item = &Arc<Table>> {
        self.inner.by_id.iter().map(|(_, table)| table)
    }

    /// The materialized views and the tables of global indexes, by id.
    pub fn views(&self) -> impl ExactSizeIterator<Item = &Arc<Table>> {
        self.inner.views.iter().map(|(_, table)| table)
    }

    /// The keyspace of that exact name.
    #[must_use]
    pub fn keyspace(&self, name: &str) -> Option<&Arc<Keyspace>> {
        self.inner.keyspaces.get(name)
    }

    /// The table of that exact name.
    #[must_use]
    pub fn table(&self, keyspace: &str, name: &str) -> Option<&Arc<Table>> {
        self.keyspace(keyspace)?.tables.get(name)
    }

    /// The table with that id.
    #[must_use]
    pub fn table_by_id(&self, id: TableId) -> Option<&Arc<Table>> {
        self.inner.by_id.get(id)
    }

    /// The materialized views of a table, and the tables of its global indexes.
    pub fn views_of<'a>(&'a self, base: &'a Table) -> impl Iterator<Item = &'a Arc<Table>> {
        base.views().iter().filter_map(|id| self.table_by_id(*id))
    }

    /// The CDC log of a table, even if CDC is disabled.
    #[must_use]
    pub fn cdc_log_of(&self, base: &Table) -> Option<&Arc<Table>> {
        self.table_by_id(base.dependents.cdc_log?.table)
    }

    /// The table whose permissions govern a table: the base table of a view or CDC log, else itself.
    #[must_use]
    pub fn base_of<'a>(&'a self, table: &'a Table) -> &'a Table {
        let id = table.view.as_ref().map(|view| view.base).or(table.cdc_base);
        let base = id.and_then(|id| self.table_by_id(id));
        base.map_or(table, |base| base)
    }

    /// The user type of that exact name.
    #[must_use]
    pub fn user_type(&self, keyspace: &str, name: &str) -> Option<&Arc<UdtType>> {
        self.keyspace(keyspace)?.types.get(name)
    }

    /// This schema with `keyspace` put in, or put in the place of the one with its name.
    #[must_use]
    pub fn with_keyspace(&self, keyspace: impl Into<Arc<Keyspace>>, version: Uuid) -> Self {
        let keyspace = keyspace.into();
        let old = self.keyspace(&keyspace.name);
        let has_same_tables = old.is_some_and(|old| old.tables.ptr_eq(&keyspace.tables));
        let both = old.into_iter().chain([&keyspace]);
        let both = both.filter(|_| !has_same_tables);
        self.with_tables(
            Arc::clone(&keyspace),
            both.flat_map(|one| one.tables.keys()),
            version,
        )
    }

    /// As [`Schema::with_keyspace`], if only the tables of these names are new, changed or gone; costs nothing for the others.
    #[must_use]
    pub fn with_tables(
        &self,
        keyspace: Arc<Keyspace>,
        names: impl IntoIterator<Item: AsRef<str>>,
        version: Uuid,
    ) -> Self {
        let mut inner = self.next(version);
        let names = Vec::from_iter(names);
        for old in names
            .iter()
            .filter_map(|name| self.table(&keyspace.name, name.as_ref()))
        {
            inner.remove_table(old.id);
        }
        for name in names {
            if let Some(new) = keyspace.tables.get(name.as_ref()) {
                inner.insert_table(new);
            }
        }
        inner.keyspaces.insert(Arc::clone(&keyspace.name), keyspace);
        Self {
            inner: Arc::new(inner),
        }
    }

    /// This schema without the keyspace of that name.
    #[must_use]
    pub fn without_keyspace(&self, name: &str, version: Uuid) -> Self {
        let mut inner = self.next(version);
        if let Some(keyspace) = inner.keyspaces.remove(name) {
            for table in keyspace.tables.values() {
                inner.remove_table(table.id);
            }
        }
        Self {
            inner: Arc::new(inner),
        }
    }

    fn next(&self, version: Uuid) -> Inner {
        Inner {
            version,
            ..Inner::clone(&self.inner)
        }
    }
}

impl Inner {
    fn insert_table(&mut self, table: &Arc<Table>) {
        self.by_id.insert(table.id, Arc::clone(table));
        if table.view.is_some() {
            self.views.insert(table.id, Arc::clone(table));
        }
    }

    fn remove_table(&mut self, id: TableId) {
        self.by_id.remove(id);
        self.views.remove(id);
    }
}

/// Names only: a schema may hold thousands of tables.
impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Schema")
            .field("version", &self.inner.version)
            .field("keyspaces", &self.inner.keyspaces.keys())
            .field("tables", &self.inner.by_id.len())
            .finish()
    }
}
