//! The source's definition of a table, and the statements that give the target its columns and types.

use std::collections::BTreeMap;

use cql_client::{quote_identifier, quote_table};
use cql_types::CqlType;
use scylla::value::CqlTimestamp;

use crate::error::{Error, say};
use crate::fault::Fault;
use crate::feed::option::CdcOption;
use crate::migrate::booleans::tokens;
use crate::migrate::schema::{self, Described};
use crate::source::Cluster;
use crate::table::Table;

pub(super) struct Definition {
    /// It changes with the ID, the columns, the dropped columns, the options, and the indexes and views.
    fingerprint: Described,
    pub(super) id: String,
    pub(super) table: Table,
    pub(super) cdc: CdcOption,
    /// The table, its indexes and its views.
    pub(super) objects: Described,
    /// Columns with the last microsecond in which they may have been dropped.
    dropped: Vec<(String, i64)>,
}

async fn fingerprint(from: &Cluster, quoted: &str) -> Result<Described, Error> {
    from.query(&format!("DESCRIBE TABLE {quoted} WITH INTERNALS"), ())
        .await
}

impl Definition {
    pub(super) async fn load(from: &Cluster, keyspace: &str, name: &str) -> Result<Self, Error> {
        let quoted = quote_table(keyspace, name);
        // It comes first, so that a change during the other queries is noticed later.
        let fingerprint = fingerprint(from, &quoted).await?;
        let query = "SELECT column_name, dropped_time FROM system_schema.dropped_columns \
            WHERE keyspace_name = ? AND table_name = ?";
        let dropped: Vec<(String, CqlTimestamp)> = from.query(query, (keyspace, name)).await?;
        let micros = |time: CqlTimestamp| time.0.saturating_mul(1_000).saturating_add(999);
        let table = Table::load(&from.session, keyspace, name)
            .await
            .map_err(|e| from.blame(&e))?;
        Ok(Self {
            fingerprint,
            id: schema::id(from, &table).await?,
            cdc: CdcOption::load(from, &table).await?,
            objects: from.query(&format!("DESCRIBE TABLE {quoted}"), ()).await?,
            dropped: dropped
                .into_iter()
                .map(|(name, time)| (name, micros(time)))
                .collect(),
            table,
        })
    }

    pub(super) async fn is_current(&self, from: &Cluster) -> Result<bool, Error> {
        Ok(fingerprint(from, &self.table.quoted()).await? == self.fingerprint)
    }

    pub(super) fn dropped_until(&self) -> i64 {
        self.dropped
            .iter()
            .map(|(_, time)| *time)
            .max()
            .unwrap_or(i64::MIN)
    }

    fn statements(&self) -> impl Iterator<Item = &str> {
        self.objects.iter().filter_map(|object| object.3.as_deref())
    }

    /// The columns of each unique index.
    pub(super) fn unique_indexes(&self) -> Vec<Vec<usize>> {
        let statements = self
            .statements()
            .filter(|text| text.starts_with("CREATE UNIQUE INDEX"));
        let column = |item: String| {
            let name = item
                .strip_prefix("full(")
                .and_then(|name| name.strip_suffix(')'))
                .unwrap_or(&item);
            self.table
                .columns
                .iter()
                .position(|column| cql_types::quoted(&column.name) == name)
        };
        statements
            .filter_map(|text| items(text).into_iter().map(column).collect())
            .collect()
    }
}

/// What stands between the commas in the first parentheses of a statement.
fn items(statement: &str) -> Vec<String> {
    let (mut items, mut item, mut depth) = (Vec::new(), String::new(), 0);
    for token in tokens(statement).skip_while(|token| *token != "(").skip(1) {
        depth += i32::from(["(", "<", "[", "{"].contains(&token))
            - i32::from([")", ">", "]", "}"].contains(&token));
        if depth < 0 || depth == 0 && token == "," {
            items.push(std::mem::take(&mut item).trim().to_owned());
        } else {
            item.push_str(token);
        }
        if depth < 0 {
            break;
        }
    }
    items
}

/// The target's table of the same name.
pub(super) async fn load(to: &Cluster, table: &Table) -> Result<Table, Error> {
    Table::load(&to.session, &table.keyspace, &table.name)
        .await
        .map_err(|e| to.blame(&e))
}

/// Runs a statement on the target, and reports it.
pub(super) async fn execute(to: &Cluster, statement: &str) -> Result<(), Fault> {
    let refusal = |why| Fault::permanent(format!("the target refuses {statement}: {why}"));
    schema::execute(to, statement).await?.map_err(refusal)?;
    say(&format!("On the target: {statement}"));
    Ok(())
}

/// Drops the columns that the source has dropped after a time, even if it has added them again.
pub(super) async fn drop_columns(
    to: &Cluster,
    definition: &Definition,
    after: i64,
) -> Result<(), Fault> {
    let theirs = load(to, &definition.table).await?;
    let takes_times = to.takes_times(&theirs).await?;
    for (name, time) in definition.dropped.iter().filter(|(_, time)| *time > after) {
        if theirs
            .columns
            .iter()
            .any(|column| column.name == *name && !column.is_key())
        {
            // The present time would hide what the source has since written to a new column of this name.
            let using = takes_times.then(|| format!(" USING TIMESTAMP {time}"));
            let (table, column) = (theirs.quoted(), quote_identifier(name));
            execute(
                to,
                &format!(
                    "ALTER TABLE {table} DROP {column}{}",
                    using.unwrap_or_default()
                ),
            )
            .await?;
        }
    }
    Ok(())
}

pub(super) async fn add_columns(to: &Cluster, definition: &Definition) -> Result<(), Fault> {
    let theirs = load(to, &definition.table).await?;
    // Only `DESCRIBE` tells the mask of a column.
    let declarations = definition
        .statements()
        .next()
        .map(items)
        .unwrap_or_default();
    for column in definition
        .table
        .columns
        .iter()
        .filter(|column| !column.is_key())
    {
        if theirs.columns.iter().all(|other| other.name != column.name) {
            let start = format!("{} ", cql_types::quoted(&column.name));
            let declared = declarations
                .iter()
                .find_map(|item| item.strip_prefix(&start))
                .ok_or(Fault::Altered)?;
            execute(
                to,
                &format!(
                    "ALTER TABLE {} ADD {} {declared}",
                    theirs.quoted(),
                    column.quoted()
                ),
            )
            .await?;
        }
    }
    Ok(())
}

/// The fields of each user type, as they are declared.
async fn types(cluster: &Cluster, keyspace: &str) -> Result<BTreeMap<String, Vec<String>>, Error> {
    let query = "SELECT type_name, field_names, field_types FROM system_schema.types WHERE keyspace_name = ?";
    let rows: Vec<(String, Vec<String>, Vec<String>)> = cluster.query(query, (keyspace,)).await?;
    let field = |(name, ty): (&String, String)| format!("{} {ty}", quote_identifier(name));
    Ok(rows
        .into_iter()
        .map(|(name, names, types)| (name, names.iter().zip(types).map(field).collect()))
        .collect())
}

/// If the table has a user type, adds the types and fields that the target's keyspace lacks.
pub(super) async fn add_types(from: &Cluster, to: &Cluster, table: &Table) -> Result<(), Fault> {
    if !table
        .columns
        .iter()
        .any(|column| column.ty.any(&|ty| matches!(ty, CqlType::Udt { .. })))
    {
        return Ok(());
    }
    let keyspace = &table.keyspace;
    let (ours, theirs) = (types(from, keyspace).await?, types(to, keyspace).await?);
    if ours.keys().any(|name| !theirs.contains_key(name)) {
        // It has each type after those that it uses.
        let describe = format!("DESCRIBE KEYSPACE {}", quote_identifier(keyspace));
        let mut described: Described = from.query(&describe, ()).await?;
        described.retain(|object| object.1 == "type");
        schema::create(to, keyspace, &described).await?;
    }
    for (name, known) in &theirs {
        for field in ours.get(name).into_iter().flatten().skip(known.len()) {
            execute(
                to,
                &format!("ALTER TYPE {} ADD {field}", quote_table(keyspace, name)),
            )
            .await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_split_outside_of_names_types_and_masks() {
        let columns = [
            r#""a,"")" map<int, int> static"#,
            "b text MASKED WITH f(1, ',)')",
            "PRIMARY KEY (b, c)",
        ];
        let statement = format!(
            "CREATE TABLE k.t (\n    {}\n) WITH CLUSTERING ORDER BY (c ASC)",
            columns.join(",\n    ")
        );
        assert_eq!(items(&statement), columns);
    }
}
