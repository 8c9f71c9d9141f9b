//! `--only` and `--except`.

use node_snapshot::{Catalog, Names, SavedTable};
use serde::{Deserialize, Serialize};

/// What a command is about. Field names are file format.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Selection {
    pub(crate) only: Names,
    /// `KEYSPACE`, or `KEYSPACE.NAME` of a table, a view, an index, or else of functions.
    pub(crate) except: Vec<String>,
}

impl Selection {
    pub(crate) fn excepts(&self, table: &SavedTable) -> bool {
        self.except.contains(&table.keyspace) || self.except.contains(&table.full_name())
    }

    pub(crate) fn includes(&self, table: &SavedTable) -> bool {
        self.only.has(&table.keyspace, Some(&table.name)) && !self.excepts(table)
    }

    /// Whether it has all that `asked` has, whichever tables there are.
    pub(crate) fn covers(&self, asked: &Self) -> bool {
        let is_in = |name: &str, names: &[String]| {
            let keyspace = name.split_once('.').map_or(name, |(keyspace, _)| keyspace);
            names.iter().any(|one| one == name || one == keyspace)
        };
        let is_asked = |name: &str| {
            let (keyspace, table) = name.split_once('.').unzip();
            asked.only.has(keyspace.unwrap_or(name), table) && !is_in(name, &asked.except)
        };
        let (own, names) = (&self.only.0, &asked.only.0);
        let has_names = !names.is_empty() && names.iter().all(|name| is_in(name, own));
        (own.is_empty() || has_names) && !self.except.iter().any(|name| is_asked(name))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A word that begins with `-` is one of `--except`.
    fn selection(words: &str) -> Selection {
        let mut selection = Selection::default();
        for word in words.split_whitespace() {
            match word.strip_prefix('-') {
                Some(name) => selection.except.push(name.to_owned()),
                None => selection.only.0.push(word.to_owned()),
            }
        }
        selection
    }

    #[test]
    fn a_selection_covers_only_what_lies_within_it() {
        for (own, asked, covers) in [
            ("", "k.t", true),
            ("k", "", false),
            ("k", "k.t", true),
            ("k.t", "k", false),
            ("k.t", "k.t l", false),
            ("-k.t", "", false),
            ("-k.t", "k", false),
            ("-k.t", "k.u", true),
            ("-k.t", "-k", true),
            ("-k", "k.t", false),
        ] {
            assert_eq!(
                selection(own).covers(&selection(asked)),
                covers,
                "{own} | {asked}"
            );
        }
    }
}
