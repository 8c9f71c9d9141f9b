//! Renames what is restored, and creates its keyspaces, types, functions, tables and roles.

use std::collections::BTreeSet;

use cql_syntax::{ColumnMask, StatementKind};
use cql_types::quoted;
use node_env::{ColdFromIter as _, ColdSort as _};
use node_snapshot::{
    Catalog, Dependent, Description, RestoreMarker, SavedKeyspace, SavedTable, Step, StepError,
    keyspace_statements, replace_name, replace_subject,
};

use crate::cluster::Cluster;

pub(crate) fn qualified(keyspace: &str, name: &str) -> String {
    format!("{}.{}", quoted(keyspace), quoted(name))
}

/// A mask calls a function of its table's keyspace. Any text of a user can come before it, so the statement is parsed.
fn replace_mask_keyspaces(create: &mut String, old: &str, new: &str) -> bool {
    let Ok(StatementKind::CreateTable(table)) =
        cql_syntax::parse_statement(create).map(|one| one.kind)
    else {
        return false;
    };
    for column in table.columns.iter().rev() {
        if let Some(ColumnMask::Call(function, _)) = &column.mask
            && let Some(keyspace) = function
                .keyspace
                .as_ref()
                .filter(|name| name.as_str() == old)
        {
            create.replace_range(
                keyspace.span.start as usize..keyspace.span.end as usize,
                &quoted(new),
            );
        }
    }
    true
}

/// Gives the one keyspace, or the one table, another name. Permissions do not follow.
pub(crate) fn rename(catalog: &mut Catalog, name: &str) -> Result<(), String> {
    let (keyspace, new_table) = name
        .split_once('.')
        .map_or((name, None), |(keyspace, table)| (keyspace, Some(table)));
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    if !is_name(keyspace) || !new_table.is_none_or(is_name) {
        return Err(
            "--as takes KEYSPACE or KEYSPACE.TABLE, of letters, digits and underscores".to_owned(),
        );
    }
    let only = catalog.keyspaces.pop_first().filter(|_| {
        catalog.keyspaces.is_empty() && (new_table.is_none() || catalog.tables.len() == 1)
    });
    let (old_keyspace, mut saved) = only
        .ok_or("--as renames one keyspace or one table; name it, as in `restore NAME --as NEW`")?;
    let (old, new) = (quoted(&old_keyspace), quoted(keyspace));
    let mut is_renamed = replace_name(&mut saved.create, "CREATE KEYSPACE", &old, &new);
    for function in &mut saved.functions {
        is_renamed &= replace_subject(&mut function.create, "CREATE", &old, &new);
    }
    let of_types = saved.types.iter_mut().flat_map(|ty| &mut ty.annotations);
    for annotation in of_types.chain(&mut saved.annotations) {
        is_renamed &= replace_subject(annotation, "ON", &old, &new);
    }
    saved.grants.clear();
    catalog.keyspaces.insert(keyspace.to_owned(), saved);
    for table in &mut catalog.tables {
        let name = new_table.unwrap_or(&table.name).to_owned();
        let keeps_name = name == table.name;
        table.grants.clear();
        is_renamed &= table.rename(keyspace, &name);
        is_renamed &= table.functions.is_empty()
            || replace_mask_keyspaces(&mut table.create, &old_keyspace, keyspace);
        for dependent in &mut table.dependents {
            // Those of the original table may still have their names.
            let own = if keeps_name {
                dependent.name.clone()
            } else {
                format!("{name}_{}", dependent.name)
            };
            let (create, old) = (&mut dependent.create, &dependent.name);
            is_renamed &= replace_name(
                create,
                "CREATE MATERIALIZED VIEW",
                &qualified(&old_keyspace, old),
                &qualified(keyspace, &own),
            ) || replace_name(create, "INDEX", &quoted(old), &quoted(&own));
            dependent.name = own;
            dependent.grants.clear();
        }
    }
    if is_renamed {
        Ok(())
    } else {
        Err("the saved schema cannot be renamed: a statement lacks its name".to_owned())
    }
}

pub(crate) fn set_replication(keyspace: &mut SavedKeyspace, map: &str) -> Result<(), String> {
    let parts = keyspace
        .create
        .split_once('{')
        .and_then(|(before, rest)| Some((before, rest.rsplit_once("AND durable_writes")?.1)));
    let create = parts.map(|(before, after)| format!("{before}{map} AND durable_writes{after}"));
    let create = create.filter(|create| {
        map.trim_start().starts_with('{') && cql_syntax::parse_statement(create).is_ok()
    });
    let create = create.map(|create| without_foreign_leaders(create, map));
    keyspace.create = create.ok_or("--replication takes a map such as \"{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}\"")?;
    Ok(())
}

/// Leaves the option `leader_data_center` out of a statement if a replication map does not name that data center.
fn without_foreign_leaders(create: String, map: &str) -> String {
    let parts = create.split_once(" AND leader_data_center = ");
    let parts = parts.and_then(|(before, rest)| {
        let end = rest.rfind(" AND consistency").or_else(|| rest.rfind(';'))?;
        Some((before, rest.split_at(end)))
    });
    match parts {
        Some((before, (name, after))) if !map.contains(name) => {
            format!("{before}{after}")
        }
        Some(_) | None => create,
    }
}

/// The map of a statement of DESCRIBE.
pub(crate) fn replication(keyspace: &SavedKeyspace) -> &str {
    let rest = keyspace
        .create
        .split_once("replication = ")
        .map(|(_, rest)| rest);
    let map = rest.and_then(|rest| rest.rsplit_once("AND durable_writes"));
    map.map_or("", |(map, _)| map.trim())
}

pub(crate) fn is_strongly_consistent(keyspace: &SavedKeyspace) -> bool {
    keyspace.create.ends_with(" AND consistency = 'global';")
}

/// Whether a table is strongly consistent in this keyspace, by either's option.
pub(crate) fn has_raft_groups(keyspace: Option<&SavedKeyspace>, table: &SavedTable) -> bool {
    keyspace.is_some_and(is_strongly_consistent) || has_transactional_mode(table)
}

/// DESCRIBE prints the mode on the last line, and only if it is not off.
pub(crate) fn has_transactional_mode(table: &SavedTable) -> bool {
    let last = table.create.lines().next_back();
    last.is_some_and(|line| line.starts_with("    AND transactional_mode = "))
}

/// The option that gives a table its comment and a marker.
pub(crate) fn comment_option(table: &SavedTable, marker: Option<RestoreMarker>) -> String {
    let marker = marker.map(|marker| marker.to_string()).unwrap_or_default();
    format!("comment = '{}{marker}'", table.comment.replace('\'', "''"))
}

/// Values are not converted, so a type that exists must encode them alike. Either may have more added fields.
pub(crate) fn check_types(saved: &Catalog, live: &Catalog) -> Result<(), String> {
    for (name, keyspace) in &saved.keyspaces {
        for theirs in live.keyspaces.get(name).iter().flat_map(|live| &live.types) {
            let ours = keyspace.types.iter().find(|one| one.name == theirs.name);
            if ours.is_some_and(|ours| {
                ours.fields != theirs.fields
                    || ours.added.iter().zip(&theirs.added).any(|(a, b)| a != b)
            }) {
                return Err(format!(
                    "type {name}.{} was created or altered with other fields than the saved one; restore into another keyspace with --as",
                    theirs.name
                ));
            }
        }
    }
    Ok(())
}

/// A statement that creates something.
pub(crate) struct Statement {
    /// `keyspace k`, `table k.t` and so on.
    pub(crate) subject: String,
    text: String,
    /// With the saved column numbers, if none was dropped, rows need no decoding.
    column_order: Vec<String>,
    /// A table is created together with them, so that no write finds it without.
    unique_indexes: Vec<String>,
}

impl Statement {
    const fn new(subject: String, text: String) -> Self {
        Self {
            subject,
            text,
            column_order: Vec::new(),
            unique_indexes: Vec::new(),
        }
    }

    /// The error for the operator.
    pub(crate) fn failure(&self, why: &str) -> String {
        let remedy = if self.text.starts_with("CREATE KEYSPACE") {
            "\nTo choose another replication, use --replication."
        } else if ["CREATE FUNCTION", "CREATE AGGREGATE"]
            .iter()
            .any(|verb| self.text.starts_with(verb))
        {
            "\nTo leave it out, use --except KEYSPACE.NAME."
        } else {
            ""
        };
        format!("cannot create {}: {why}{remedy}", self.subject)
    }

    pub(crate) async fn run(&self, cluster: &Cluster<'_>) -> Result<(), StepError> {
        let step = Step::Execute {
            statement: self.text.clone(),
            column_order: self.column_order.clone(),
            unique_indexes: self.unique_indexes.clone(),
            awaits_rebuilds: true,
        };
        let warnings: Vec<String> = cluster.step(step).await?;
        // A node's warning speaks of "the table", because its client knows the statement.
        for warning in warnings {
            cluster.warn(&format!("{warning} ({})", self.subject));
        }
        Ok(())
    }
}

/// Those for the keyspaces, types, functions and tables that are missing. A table begins with its `marker`.
pub(crate) fn statements(
    saved: &Catalog,
    live: &Catalog,
    marker: impl Fn(&SavedTable) -> Option<RestoreMarker>,
) -> Vec<Statement> {
    let mut all = Vec::new();
    for (name, keyspace) in &saved.keyspaces {
        let texts = keyspace_statements(name, keyspace, live.keyspaces.get(name));
        all.extend(
            texts
                .into_iter()
                .map(|(subject, text)| Statement::new(subject, text)),
        );
    }
    for table in saved
        .tables
        .iter()
        .filter(|table| live.table(&table.keyspace, &table.name).is_none())
    {
        let mut columns = Vec::from_iter(&table.columns);
        columns.cold_sort_by_key(|column| column.number);
        let [old, new] = [table.restore, marker(table)]
            .map(|marker| format!("\n    AND {}\n", comment_option(table, marker)));
        // Only the name of a column could have the same text, and it comes earlier.
        let parts = table.create.rsplit_once(&old);
        let unique = table.dependents.iter().filter(|one| is_unique_index(one));
        all.push(Statement {
            subject: format!("table {}", table.full_name()),
            text: parts.map_or_else(
                || table.create.clone(),
                |(before, after)| [before, &new, after].concat(),
            ),
            column_order: columns.iter().map(|column| column.name.clone()).collect(),
            unique_indexes: unique.map(|index| index.create.clone()).collect(),
        });
        let subject = format!("table {}", table.full_name());
        all.extend(
            table
                .annotations
                .iter()
                .map(|text| Statement::new(subject.clone(), text.clone())),
        );
    }
    all
}

pub(crate) fn is_unique_index(dependent: &Dependent) -> bool {
    dependent.create.starts_with("CREATE UNIQUE INDEX ")
}

/// Those for the indexes and views of a table. Their subjects are `KEYSPACE.NAME`.
pub(crate) fn dependent_statements(table: &SavedTable) -> impl Iterator<Item = Statement> {
    table.dependents.iter().map(|dependent| {
        Statement::new(
            format!("{}.{}", table.keyspace, dependent.name),
            dependent.create.clone(),
        )
    })
}

/// The statements that would fail, and why. Nothing changes.
pub(crate) async fn failures<'s>(
    cluster: &Cluster<'_>,
    statements: &'s [Statement],
    is_from_scratch: bool,
) -> Result<Vec<(&'s Statement, String)>, StepError> {
    let step = Step::Plan {
        statements: statements
            .iter()
            .map(|statement| statement.text.clone())
            .collect(),
        is_from_scratch,
    };
    let errors: Vec<Option<String>> = cluster.step(step).await?;
    let both = statements.iter().zip(errors);
    Ok(both
        .filter_map(|(statement, why)| Some((statement, why?)))
        .collect())
}

/// The permissions on the keyspaces and tables that `except` lacks.
pub(crate) fn grants<'c>(saved: &'c Catalog, except: &Catalog) -> Vec<&'c String> {
    let keyspaces = saved
        .keyspaces
        .iter()
        .filter(|(name, _)| !except.keyspaces.contains_key(*name));
    let tables = saved
        .tables
        .iter()
        .filter(|table| except.table(&table.keyspace, &table.name).is_none());
    keyspaces
        .flat_map(|(_, keyspace)| &keyspace.grants)
        .chain(tables.flat_map(|table| &table.grants))
        .collect()
}

/// A permission on what exists may have been revoked, or an earlier run may have ended before granting it.
pub(crate) fn warn_of_missing_grants(cluster: &Cluster<'_>, saved: &Catalog, live: &Catalog) {
    let nothing = Catalog::default();
    let granted = BTreeSet::cold_from_iter(
        grants(live, &nothing)
            .into_iter()
            .chain(grants(saved, live)),
    );
    for grant in grants(saved, &nothing)
        .into_iter()
        .filter(|grant| !granted.contains(grant))
    {
        warn_of_skipped_grant(cluster, grant);
    }
}

pub(crate) fn warn_of_skipped_grant(cluster: &Cluster<'_>, grant: &str) {
    cluster.warn(&format!(
        "skipped `{grant}`: what already exists keeps its permissions"
    ));
}

/// Runs the statements that do not hold yet. One that conflicts with the cluster's own roles only warns.
pub(crate) async fn restore_access(
    cluster: &Cluster<'_>,
    statements: Vec<&String>,
    live: &Description,
) -> Result<(), String> {
    let present = BTreeSet::cold_from_iter(
        live.roles
            .iter()
            .chain(grants(&live.catalog, &Catalog::default())),
    );
    cluster.progress.begin("role statements", statements.len());
    for statement in statements {
        if !present.contains(statement) {
            // The options of a role have its password hash.
            let subject = statement.split(" WITH ").next().unwrap_or_default();
            match cluster.execute(statement.clone()).await {
                // A grant only warns that it holds already.
                Ok(_) if subject.starts_with("GRANT") => {}
                Ok(warnings) => {
                    for warning in warnings {
                        cluster.warn(&format!("`{subject}`: {warning}"));
                    }
                }
                Err(StepError::Permanent(why)) => {
                    cluster.warn(&format!("skipped `{subject}`: {why}"))
                }
                Err(StepError::Transient(why)) => return Err(why),
            }
        }
        cluster.progress.advance(1, 0);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_replication_keeps_the_data_center_of_leaders_only_if_it_names_that() {
        let map = |name| format!("{{'class': 'NetworkTopologyStrategy', '{name}': 3}}");
        for (name, is_kept) in [("east", true), ("west", false)] {
            let mut keyspace = SavedKeyspace {
                create: format!(
                    "CREATE KEYSPACE k WITH replication = {}  AND durable_writes = true AND leader_data_center = 'east' AND consistency = 'global';",
                    map("east")
                ),
                types: Vec::new(),
                functions: Vec::new(),
                annotations: Vec::new(),
                grants: Vec::new(),
            };
            set_replication(&mut keyspace, &map(name)).unwrap();
            assert_eq!(keyspace.create.contains("leader_data_center"), is_kept);
            assert!(is_strongly_consistent(&keyspace), "{}", keyspace.create);
        }
    }

    #[test]
    fn a_foreign_data_center_of_leaders_is_also_left_out_as_the_last_option() {
        let create = "AND durable_writes = true AND leader_data_center = 'east';";
        assert_eq!(
            without_foreign_leaders(create.to_owned(), "{'west': 3}"),
            "AND durable_writes = true;"
        );
        assert_eq!(
            without_foreign_leaders(create.to_owned(), "{'east': 3}"),
            create
        );
    }
}
