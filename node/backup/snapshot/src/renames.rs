//! Finds saved tables and columns in a cluster that has renamed them since.
//!
//! **A name that an operator gives to a restore means the table that has it now.** So a saved table takes its present name before
//! anything is chosen by name. Only one that no longer exists is known by its saved name.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::KeyspaceKind;
use cql_syntax::{
    ExprKind, IndexTarget, Left, Name, Selectors, StatementKind, TableOption, parse_statement,
};
use cql_types::quoted;
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, ColdSort as _};

use crate::catalog::{Catalog, SavedColumn, SavedTable, is_saved};
use crate::format::Id;
use crate::journal::Loss;

/// Tells whether a table of some ID has been renamed between two states.
#[derive(Debug, Clone, Copy)]
struct Age {
    created_with_id: Option<i64>,
    truncation: i64,
    renames: u32,
}

impl Age {
    const fn of(table: &SavedTable) -> Self {
        Self {
            created_with_id: table.created_with_id,
            truncation: table.truncation,
            renames: table.renames,
        }
    }

    /// A table that was created anew `WITH ID` is another one, whose columns may have other numbers.
    fn is_renamed_in(self, later: Self) -> bool {
        let is_same_table = match (self.created_with_id, later.created_with_id) {
            // Release 0.5 has saved only the truncation with which such a table begins.
            (None, Some(created)) => created <= self.truncation,
            (own, theirs) => own == theirs,
        };
        is_same_table && self.renames < later.renames
    }
}

#[derive(Debug, Clone)]
struct LiveTable {
    keyspace: String,
    name: String,
    age: Age,
}

/// The present names of a cluster's tables.
#[derive(Debug, Clone, Default)]
pub struct LiveTables(BTreeMap<Id, LiveTable>);

impl LiveTables {
    /// Those that a node knows.
    #[must_use]
    pub fn of_state(state: &ClusterState) -> Self {
        let keyspaces = state.schema.keyspaces();
        let users = keyspaces.filter(|keyspace| keyspace.kind == KeyspaceKind::User);
        let tables = users.flat_map(|keyspace| keyspace.tables.values());
        let tables = tables.filter(|table| is_saved(table)).map(|table| {
            let live = LiveTable {
                keyspace: table.keyspace.to_string(),
                name: table.name.to_string(),
                age: Age {
                    created_with_id: state.created_with_id(table.id).map(|time| time.0),
                    truncation: state.truncation(table.id).0,
                    renames: table.renames,
                },
            };
            (table.id.0.into(), live)
        });
        Self(tables.cold_collect())
    }

    /// Those that a node has described.
    #[must_use]
    pub fn of_catalog(catalog: &Catalog) -> Self {
        let tables = catalog.tables.iter().map(|table| {
            let live = LiveTable {
                keyspace: table.keyspace.clone(),
                name: table.name.clone(),
                age: Age::of(table),
            };
            (table.id, live)
        });
        Self(tables.cold_collect())
    }

    /// What a saved table is called now, if it or a column of it has been renamed.
    pub(crate) fn name_of(&self, saved: &SavedTable) -> Option<&str> {
        let live = self.0.get(&saved.id)?;
        (live.keyspace == saved.keyspace && Age::of(saved).is_renamed_in(live.age))
            .then_some(live.name.as_str())
    }

    /// Gives the saved tables their present names. A dropped one whose name has gone to another of them gets the suffix `_dropped`.
    pub fn follow(&self, catalog: &mut Catalog) {
        let mut taken = BTreeSet::new();
        for table in &mut catalog.tables {
            if let Some(name) = self.name_of(table).filter(|name| *name != table.name) {
                table.take_name(name);
                taken.insert(table.full_name());
            }
        }
        if taken.is_empty() {
            return;
        }
        let saved = catalog.tables.iter().map(SavedTable::full_name);
        let live = self.0.values();
        let live = live.map(|one| format!("{}.{}", one.keyspace, one.name));
        let mut used: BTreeSet<String> = saved.chain(live).cold_collect();
        for table in &mut catalog.tables {
            if table.saved_as.is_none() && taken.contains(&table.full_name()) {
                let mut name = format!("{}_dropped", table.name);
                while !used.insert(format!("{}.{name}", table.keyspace)) {
                    name.push('_');
                }
                table.take_name(&name);
            }
        }
        let tables = &mut catalog.tables;
        tables.cold_sort_by(|a, b| (&a.keyspace, &a.name).cmp(&(&b.keyspace, &b.name)));
    }

    /// Lets a loss in a table that still exists name that table as it is called now.
    pub(crate) fn follow_loss(&self, loss: &mut Loss) {
        let id = loss.incarnation.map(|(id, _)| id).or(loss.table_id);
        let is_same = |live: &&LiveTable| {
            let both = loss.incarnation.zip(live.age.created_with_id);
            live.keyspace == loss.keyspace
                && live.age.renames > 0
                && both.is_none_or(|((_, truncation), created)| created <= truncation)
        };
        if let Some(live) = id.and_then(|id| self.0.get(&id)).filter(is_same) {
            if loss.incarnation.is_some() {
                loss.name.clone_from(&live.name);
            }
            if let Some(create) = &mut loss.create {
                let [old, new] = [&loss.table, &live.name]
                    .map(|name| format!("{}.{}", quoted(&loss.keyspace), quoted(name)));
                let is_view = create.starts_with("CREATE MATERIALIZED VIEW");
                replace_name(
                    create,
                    if is_view { "\n    FROM" } else { " ON" },
                    &old,
                    &new,
                );
            }
            loss.table.clone_from(&live.name);
        }
    }
}

/// The saved statements are those of DESCRIBE, where a name comes before any text of a user.
pub fn replace_name(statement: &mut String, keyword: &str, old: &str, new: &str) -> bool {
    let old = format!("{keyword} {old}");
    statement
        .find(&old)
        .map(|at| statement.replace_range(at..at + old.len(), &format!("{keyword} {new}")))
        .is_some()
}

/// Renames what a statement is about, whose name follows `word` and the kind of the object: `ON COLUMN k.t.c`.
pub fn replace_subject(statement: &mut String, word: &str, old: &str, new: &str) -> bool {
    let kind = statement.split(' ').skip_while(|one| *one != word).nth(1);
    let keywords = format!("{word} {}", kind.unwrap_or_default());
    replace_name(statement, &keywords, old, new)
}

impl SavedTable {
    fn take_name(&mut self, name: &str) {
        self.saved_as = Some(self.name.clone());
        if !self.rename(&self.keyspace.clone(), name) {
            tracing::warn!(
                table = name,
                "a saved statement lacks the name of its table"
            );
        }
    }

    /// Renames it, also in its statements and in those of its indexes and views. Returns whether each had the old name.
    #[must_use]
    pub fn rename(&mut self, keyspace: &str, name: &str) -> bool {
        let qualified = |keyspace, name| format!("{}.{}", quoted(keyspace), quoted(name));
        let (old, new) = (
            qualified(&self.keyspace, &self.name),
            qualified(keyspace, name),
        );
        let mut is_renamed = replace_name(&mut self.create, "CREATE TABLE", &old, &new);
        for statement in self.annotations.iter_mut().chain(&mut self.grants) {
            is_renamed &= replace_subject(statement, "ON", &old, &new);
        }
        for dependent in &mut self.dependents {
            let is_view = dependent.create.starts_with("CREATE MATERIALIZED VIEW");
            let keyword = if is_view { "\n    FROM" } else { " ON" };
            is_renamed &= replace_name(&mut dependent.create, keyword, &old, &new);
        }
        (self.keyspace, self.name) = (keyspace.to_owned(), name.to_owned());
        is_renamed
    }

    /// Whether the other is this very table after a rename, so that names say nothing about its columns.
    pub(crate) fn is_renamed_in(&self, other: &Self) -> bool {
        self.id == other.id && Age::of(self).is_renamed_in(Age::of(other))
    }

    /// What stands for one of its columns in `target`. In the table itself, that is the column with its number or its place in the
    /// key, whatever that is called now. In any other, it is the one with its name.
    #[must_use]
    pub fn column_in<'t>(&self, column: &SavedColumn, target: &'t Self) -> Option<&'t SavedColumn> {
        let mut theirs = target.columns.iter();
        match column.number {
            Some(number) if self.is_renamed_in(target) => {
                theirs.find(|other| other.number == Some(number))
            }
            // The key comes first in both.
            None if self.id == target.id => {
                let place = self.columns.iter().position(|own| own.name == column.name);
                theirs.nth(place?).filter(|other| other.number.is_none())
            }
            Some(_) | None => theirs.find(|other| other.name == column.name),
        }
    }

    /// Lets its indexes and views name their columns as `live` does, if that is the same table.
    ///
    /// A dropped column gets a name that `live` lacks, so that nothing is built on another column in its place.
    pub fn follow_columns(&mut self, live: &Self) {
        if self.id != live.id {
            return;
        }
        let mut renames = BTreeMap::new();
        for column in &self.columns {
            let is_taken = || live.columns.iter().any(|one| one.name == column.name);
            let name = match self.column_in(column, live) {
                Some(own) if own.name != column.name => own.name.clone(),
                None if is_taken() => format!("{} (dropped)", column.name),
                Some(_) | None => continue,
            };
            renames.insert(column.name.as_str(), name);
        }
        for dependent in self.dependents.iter_mut().filter(|_| !renames.is_empty()) {
            rename_columns(&mut dependent.create, &renames);
        }
    }
}

/// Renames the columns in the CREATE statement of an index or a view, all at once.
fn rename_columns(create: &mut String, renames: &BTreeMap<&str, String>) {
    // A restore reports a statement that does not parse when it runs it.
    let Ok(statement) = parse_statement(create) else {
        return;
    };
    let mut names = column_names(&statement.kind);
    names.cold_sort_by_key(|name| std::cmp::Reverse(name.span.start));
    for name in names {
        if let Some(new) = renames.get(name.as_str()) {
            let place = name.span.start as usize..name.span.end as usize;
            create.replace_range(place, &quoted(new));
        }
    }
}

fn column_names(statement: &StatementKind) -> Vec<&Name> {
    let mut names = Vec::new();
    if let StatementKind::CreateIndex(index) = statement {
        for target in &index.targets {
            match target {
                IndexTarget::Columns(key) => names.extend(key),
                IndexTarget::Column(name)
                | IndexTarget::Keys(name)
                | IndexTarget::Values(name)
                | IndexTarget::Entries(name)
                | IndexTarget::Full(name) => names.push(name),
            }
        }
    }
    if let StatementKind::CreateView(view) = statement {
        if let Selectors::List(selectors) = &view.selectors {
            for selector in selectors {
                if let ExprKind::Column(name) = &selector.expr.kind {
                    names.push(name);
                }
            }
        }
        for relation in &view.relations {
            match &relation.left {
                Left::Column(column)
                | Left::Element { column, .. }
                | Left::Field { column, .. }
                | Left::Coalesce { column, .. } => {
                    names.push(column);
                }
                Left::Columns(several) | Left::Token(several) => names.extend(several),
                Left::Index(_) => {}
            }
        }
        names.extend(&view.primary_key.partition);
        names.extend(&view.primary_key.clustering);
        for option in &view.options {
            if let TableOption::ClusteringOrder(orders, _) = option {
                names.extend(orders.iter().map(|(name, _)| name));
            }
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Dependent, Names};
    use crate::columns::ColumnMap;

    /// The columns are numbered in their order, after the key `p`.
    fn table(id: u128, name: &str, columns: &[&str]) -> SavedTable {
        let column = |name: &str, kind: &str, number| SavedColumn {
            name: name.to_owned(),
            definition: format!("{kind} int"),
            number,
            void_until: None,
            is_masked: false,
        };
        let cells = columns.iter().zip(0..).filter(|(name, _)| !name.is_empty());
        let cells = cells.map(|(name, number)| column(name, "regular", Some(number)));
        SavedTable {
            keyspace: "k".to_owned(),
            name: name.to_owned(),
            saved_as: None,
            id: Id(id),
            version: Id(0),
            truncation: 0,
            created_with_id: None,
            renames: 0,
            create: format!("CREATE TABLE k.{name} (p int PRIMARY KEY)"),
            comment: String::new(),
            restore: None,
            is_being_copied: false,
            is_read_only: false,
            is_followed: false,
            columns: [column("p", "partition_key", None)]
                .into_iter()
                .chain(cells)
                .collect(),
            dropped: Vec::new(),
            types: BTreeSet::new(),
            functions: Vec::new(),
            annotations: Vec::new(),
            dependents: Vec::new(),
            grants: vec![format!("GRANT SELECT ON TABLE k.{name} TO 'r'")],
            disk_bytes: 0,
            ranges: Vec::new(),
        }
    }

    fn renamed(id: u128, name: &str, columns: &[&str]) -> SavedTable {
        SavedTable {
            renames: 1,
            ..table(id, name, columns)
        }
    }

    fn catalog<const N: usize>(tables: [SavedTable; N]) -> Catalog {
        Catalog {
            tables: tables.into(),
            ..Catalog::default()
        }
    }

    fn numbers(saved: &SavedTable, target: &SavedTable) -> Vec<(u16, u16)> {
        Vec::from_iter(ColumnMap::new(saved, target).unwrap().numbers)
    }

    #[test]
    fn saved_tables_take_their_present_names_and_a_dropped_one_gives_way() {
        let mut saved = catalog([table(1, "a", &[]), table(2, "b", &[]), table(3, "c", &[])]);
        let live = catalog([
            renamed(1, "b", &[]),
            renamed(3, "d", &[]),
            table(4, "c", &[]),
        ]);
        LiveTables::of_catalog(&live).follow(&mut saved);
        let found = saved.tables.iter().map(|one| (one.id.0, one.name.as_str()));
        assert_eq!(
            Vec::from_iter(found),
            [(1, "b"), (2, "b_dropped"), (3, "d")]
        );
        assert_eq!(saved.tables[2].grants, ["GRANT SELECT ON TABLE k.d TO 'r'"]);
        let error = saved.select(&Names(vec!["k.c".to_owned()])).unwrap_err();
        assert!(error.contains("is now `k.d`"), "{error}");
    }

    #[test]
    fn columns_go_by_number_into_the_table_itself_and_by_name_into_any_other() {
        let saved = table(1, "t", &["a", "b"]);
        assert_eq!(
            numbers(&saved, &renamed(1, "t", &["b", "a"])),
            [(0, 0), (1, 1)]
        );
        assert_eq!(numbers(&saved, &renamed(1, "t", &["", "a"])), [(1, 1)]);
        assert_eq!(
            numbers(&saved, &table(2, "t", &["b", "a"])),
            [(0, 1), (1, 0)]
        );
        let again = SavedTable {
            created_with_id: Some(5),
            truncation: 5,
            ..renamed(1, "t", &["b", "a"])
        };
        assert_eq!(numbers(&saved, &again), [(0, 1), (1, 0)]);
    }

    #[test]
    fn saved_indexes_and_views_follow_renamed_columns_and_never_take_another() {
        let mut saved = table(1, "t", &["a", "b", "c"]);
        let statements = [
            "CREATE INDEX a ON k.t (a);",
            "CREATE INDEX c ON k.t (c);",
            "CREATE MATERIALIZED VIEW k.a AS SELECT a, p, b FROM k.t WHERE a IS NOT NULL AND p = 1 PRIMARY KEY (p, a) WITH CLUSTERING ORDER BY (a DESC);",
        ];
        saved.dependents.extend(statements.map(|create| Dependent {
            name: String::new(),
            create: create.to_owned(),
            view: None,
            is_building: false,
            is_violated: false,
            grants: Vec::new(),
        }));
        saved.follow_columns(&renamed(1, "t", &["b", "c", ""]));
        assert_eq!(
            Vec::from_iter(saved.dependents.iter().map(|one| one.create.as_str())),
            [
                "CREATE INDEX a ON k.t (b);",
                "CREATE INDEX c ON k.t (\"c (dropped)\");",
                "CREATE MATERIALIZED VIEW k.a AS SELECT b, p, c FROM k.t WHERE b IS NOT NULL AND p = 1 PRIMARY KEY (p, b) WITH CLUSTERING ORDER BY (b DESC);",
            ]
        );
    }
}
