//! `--only` and `--except`.

use node_snapshot::{Catalog, Names, SavedTable};

/// What a command is about.
pub(crate) struct Selection {
    pub(crate) only: Names,
    /// `KEYSPACE`, or `KEYSPACE.NAME` of a table, a view, an index, or else of functions.
    pub(crate) except: Vec<String>,
}

impl Selection {
    pub(crate) fn excepts(&self, table: &SavedTable) -> bool {
        self.except.contains(&table.keyspace) || self.except.contains(&table.full_name())
    }

    /// Removes the rest from a catalog. A name that matches nothing is an error, because it may be a typo.
    pub(crate) fn apply(&self, catalog: &mut Catalog) -> Result<(), String> {
        catalog.select(&self.only)?;
        for name in &self.except {
            let is_known = match name.split_once('.') {
                None => catalog.keyspaces.contains_key(name),
                Some((keyspace, own)) => catalog.tables.iter().any(|table| {
                    table.keyspace == keyspace
                        && (table.name == own || table.dependents.iter().any(|one| one.name == own))
                }),
            };
            if !is_known && !remove_functions(catalog, name) {
                return Err(format!(
                    "--except: `{name}` is none of the chosen keyspaces, tables, views, indexes and functions"
                ));
            }
        }
        catalog
            .keyspaces
            .retain(|name, _| !self.except.contains(name));
        catalog.tables.retain(|table| !self.excepts(table));
        for table in &mut catalog.tables {
            let is_wanted =
                |name: &str| !self.except.contains(&format!("{}.{name}", table.keyspace));
            table.dependents.retain(|one| is_wanted(&one.name));
        }
        if catalog.keyspaces.is_empty() && !self.except.is_empty() {
            return Err("--except leaves nothing".to_owned());
        }
        Ok(())
    }
}

/// Returns whether there were functions or aggregates of this `KEYSPACE.NAME`.
fn remove_functions(catalog: &mut Catalog, name: &str) -> bool {
    let (keyspace, own) = name.split_once('.').unwrap_or_default();
    catalog.keyspaces.get_mut(keyspace).is_some_and(|keyspace| {
        let count = keyspace.functions.len();
        keyspace.functions.retain(|one| one.name != own);
        keyspace.functions.len() < count
    })
}
