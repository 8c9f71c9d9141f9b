//! The system keyspaces as rows of `system_schema`, and the lists of system tables.
//!
//! These rows are rebuilt at every start and live in the cache only, so that another version of the program never finds
//! stale ones.

use cql_mutation::{ColumnSet, Mutation};
use cql_schema::{KeyspaceKind, Replication, Table, TableOptions};
use cql_types::{Space, WriteTime};
use system_tables::system::{large_cells, large_partitions, large_rows};
use system_tables::{AnyTable, Change, HomeKind, TableError, catalog, system_schema};

use crate::schema_rows::rows_of_keyspace;
use crate::system_cache::SystemTableCache;

/// Before every write of a user: what is written at this time gives way to anything.
pub(crate) const EARLIEST: WriteTime = WriteTime(1);

/// The definitions of the node's system keyspaces.
///
/// # Errors
/// A description does not fit its own table: a defect of the program.
pub fn system_keyspace_rows() -> Result<Vec<Mutation>, TableError> {
    let mut mutations = Vec::new();
    for mut keyspace in catalog::keyspaces() {
        // cqlsh's COPY needs a replica for each token, and drivers compute none for `LocalStrategy`. Any node will do.
        if let "system_auth" | "system_distributed" = &*keyspace.name {
            keyspace.replication = Replication::Simple { rf: 1 };
        }
        match keyspace.kind {
            // Drivers that know virtual keyspaces look for them elsewhere.
            KeyspaceKind::Virtual => {}
            KeyspaceKind::System | KeyspaceKind::User => {
                mutations.extend(rows_of_keyspace(&keyspace, EARLIEST).into_mutations()?);
            }
        }
    }
    Ok(mutations)
}

/// The defaults of options that older versions of the program did not write: drivers want a value there.
///
/// `now` is above the write time of every row and below that of every change to come.
///
/// # Errors
/// The tables of the schema are damaged.
pub fn missing_option_defaults(
    system_cache: &SystemTableCache,
    now: WriteTime,
) -> Result<Vec<Mutation>, TableError> {
    let default = TableOptions::default();
    let mut change = Change::new();
    for partition in system_schema::tables::scan(system_cache)? {
        let key = &partition.key;
        for row in &partition.rows {
            let place = &row.clustering();
            if row.additional_write_policy.is_none() {
                let policy = &default.additional_write_policy;
                change.add(system_schema::tables::set_additional_write_policy(
                    key, place, policy, now,
                ));
            }
            if row.read_repair.is_none() {
                let read_repair = &default.read_repair;
                change.add(system_schema::tables::set_read_repair(
                    key,
                    place,
                    read_repair,
                    now,
                ));
            }
        }
    }
    change.into_mutations()
}

/// The tables that the local store keeps, each with the number of its space.
pub fn stored_tables() -> impl Iterator<Item = (Space, &'static dyn AnyTable)> {
    tables_at_home(&[HomeKind::Local, HomeKind::Group0])
}

/// The tables that group 0 replicates.
pub fn group0_tables() -> impl Iterator<Item = &'static dyn AnyTable> {
    tables_at_home(&[HomeKind::Group0]).map(|(_, table)| table)
}

/// The tables of which every shard keeps a part, each with the number of its space.
pub(crate) fn shard_tables() -> impl Iterator<Item = (Space, &'static dyn AnyTable)> {
    // Their rows are generated on demand, like those of virtual tables.
    let generated = [
        large_cells::TABLE.id(),
        large_partitions::TABLE.id(),
        large_rows::TABLE.id(),
    ];
    tables_at_home(&[HomeKind::ShardLocal])
        .filter(move |(_, table)| !generated.contains(&table.id()))
}

fn tables_at_home(
    homes: &'static [HomeKind],
) -> impl Iterator<Item = (Space, &'static dyn AnyTable)> {
    let tables = catalog::tables().iter().copied();
    let tables = tables.filter(|table| homes.contains(&table.home()));
    tables.filter_map(|table| Some((Space(table.declaration().space?), table)))
}

/// The columns of a stored table that the cache has: all but those that its description leaves on the disk.
#[must_use]
pub fn cached_columns(table: &Table) -> ColumnSet {
    let described = catalog::find(table.id);
    let is_on_disk = |column| described.is_some_and(|table| table.declaration().is_on_disk(column));
    let columns = table.statics().iter().chain(table.regulars());
    let numbers = columns.map(|column| column.number);
    numbers.filter(|number| !is_on_disk(*number)).collect()
}

#[cfg(test)]
mod tests {
    use cql_schema::{Keyspace, Replication};
    use cql_types::CqlType;
    use system_tables::system;

    use super::*;

    #[test]
    fn tables_of_older_versions_show_the_defaults_of_later_options() {
        let table = Table::builder("k", "t").partition_key("p", CqlType::Int);
        let replication = [("class", "SimpleStrategy"), ("replication_factor", "1")];
        let replication = Replication::from_map(replication).unwrap();
        let keyspace =
            Keyspace::new("k", KeyspaceKind::User, replication).with_table(table.build().unwrap());
        let mut rows = rows_of_keyspace(&keyspace, WriteTime(10));
        let key = system_schema::tables::Key {
            keyspace_name: "k".to_owned(),
        };
        let place = system_schema::tables::Clustering {
            table_name: "t".to_owned(),
        };
        for clear in [
            system_schema::tables::clear_additional_write_policy,
            system_schema::tables::clear_read_repair,
        ] {
            rows.add(clear(&key, &place, WriteTime(11)));
        }
        let system_cache = SystemTableCache::default().with(&rows.into_mutations().unwrap());

        let later = missing_option_defaults(&system_cache, WriteTime(12)).unwrap();
        let system_cache = system_cache.with(&later);
        let row = system_schema::tables::read_row(&system_cache, &key, &place);
        let row = row.unwrap().unwrap();
        assert_eq!(row.additional_write_policy.as_deref(), Some("99p"));
        assert_eq!(row.read_repair.as_deref(), Some("BLOCKING"));
        // What is there is left alone.
        let later = missing_option_defaults(&system_cache, WriteTime(13)).unwrap();
        assert_eq!(later, []);
    }

    #[test]
    fn the_cache_has_no_raft_commands() {
        let table = system::raft::TABLE.schema();
        let cached = cached_columns(table);
        let columns = table.statics().iter().chain(table.regulars());
        let missing = columns.filter(|column| !cached.contains(column.number));
        let missing: Vec<&str> = missing.map(|column| &*column.name).collect();
        assert_eq!(missing, ["data"]);
    }

    #[test]
    fn every_table_that_is_stored_has_a_space() {
        let missing: Vec<String> = catalog::tables()
            .iter()
            .filter(|table| {
                table.home() != HomeKind::Virtual && table.declaration().space.is_none()
            })
            .map(|table| format!("{}.{}", table.schema().keyspace, table.schema().name))
            .collect();
        assert_eq!(
            missing,
            Vec::<String>::new(),
            "give them a line `space ...`"
        );
    }
}
