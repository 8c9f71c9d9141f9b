//! The source's definition of a table, and the statements that give the target its columns and types.

use std::collections::BTreeMap;

use cql_client::{quote_identifier, quote_table};
use cql_types::CqlType;
use scylla::value::CqlTimestamp;

use crate::declaration::{Declaration, items};
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::feed::option::CdcOption;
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
    /// How often Messina has renamed it or its columns.
    pub(super) renames: u32,
    /// Columns with the last microsecond in which they may have been dropped.
    dropped: Vec<(String, i64)>,
}

async fn fingerprint(from: &Cluster, quoted: &str) -> Result<Described, Error> {
    from.query(&format!("DESCRIBE TABLE {quoted} WITH INTERNALS"), ())
        .await
}

async fn renames(from: &Cluster, table: &Table) -> Result<u32, Error> {
    let extensions = from.extensions(table).await?.unwrap_or_default();
    let bytes = extensions.get("messina_renames");
    let bytes = bytes.and_then(|bytes| bytes.first_chunk());
    Ok(bytes.map_or(0, |bytes| u32::from_be_bytes(*bytes)))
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
            renames: renames(from, &table).await?,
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
        // Two columns of one type can swap their names without changing the description.
        Ok(
            fingerprint(from, &self.table.quoted()).await? == self.fingerprint
                && renames(from, &self.table).await? == self.renames,
        )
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

    pub(super) fn declarations(&self) -> Vec<Declaration> {
        Declaration::all(self.statements().next().unwrap_or_default())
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

/// Their constraints come when the copy ends. Returns how many parts the target refused.
pub(super) async fn add_columns(to: &Cluster, definition: &Definition) -> Result<u64, Fault> {
    let mut refused = 0;
    let theirs = load(to, &definition.table).await?;
    // Only `DESCRIBE` tells the mask of a column.
    let declarations = definition.declarations();
    for column in definition
        .table
        .columns
        .iter()
        .filter(|column| !column.is_key())
    {
        if theirs.columns.iter().all(|other| other.name != column.name) {
            let declared = declarations
                .iter()
                .find(|one| one.name == column.name)
                .ok_or(Fault::Altered)?;
            execute(
                to,
                &format!(
                    "ALTER TABLE {} ADD {} {}",
                    theirs.quoted(),
                    column.quoted(),
                    declared.plain
                ),
            )
            .await?;
            if declared.is_ttl {
                let statement = format!("ALTER TABLE {} TTL {}", theirs.quoted(), column.quoted());
                if let Err(why) = schema::execute(to, &statement).await? {
                    say(&format!("REFUSED {statement}: {why}"));
                    refused += 1;
                }
            }
        }
    }
    Ok(refused)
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

/// Adds the types and functions that the table's columns and masks need.
pub(super) async fn add_dependencies(
    from: &Cluster,
    to: &Cluster,
    definition: &Definition,
) -> Result<(), Fault> {
    add_types(from, to, &definition.table).await?;
    let keyspace = &definition.table.keyspace;
    let call = format!(" MASKED WITH {}.", cql_types::quoted(keyspace));
    if definition.statements().any(|text| text.contains(&call)) {
        create_all(from, to, keyspace, &["type", "function"]).await?;
    }
    Ok(())
}

/// Creates the missing objects of these kinds. `DESCRIBE` has each after those that it uses.
async fn create_all(
    from: &Cluster,
    to: &Cluster,
    keyspace: &str,
    kinds: &[&str],
) -> Result<(), Error> {
    let describe = format!("DESCRIBE KEYSPACE {}", quote_identifier(keyspace));
    let mut described: Described = from.query(&describe, ()).await?;
    described.retain(|object| kinds.contains(&object.1.as_str()));
    schema::create(to, keyspace, &described).await.map(drop)
}

/// If the table has a user type, adds the types and fields that the target's keyspace lacks.
async fn add_types(from: &Cluster, to: &Cluster, table: &Table) -> Result<(), Fault> {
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
        create_all(from, to, keyspace, &["type"]).await?;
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

/// Names the `new` indexes and views that the target's table lacks, and counts them. They keep their names when their table is
/// renamed, so the target's table of the former name may have those.
pub(super) async fn report_missing(
    to: &Cluster,
    definition: &Definition,
    new: &Described,
) -> Result<u64, Error> {
    if definition.renames == 0 || new.is_empty() {
        return Ok(0);
    }
    let (quoted, mut missing) = (definition.table.quoted(), 0);
    let present: Described = to.query(&format!("DESCRIBE TABLE {quoted}"), ()).await?;
    for (_, kind, name, _) in new {
        if present.iter().all(|other| other.2 != *name) {
            say(&format!(
                "{quoted}: REFUSED {kind} {name}: the target has that name for another table; drop it there, and restart this command"
            ));
            missing += 1;
        }
    }
    Ok(missing)
}
