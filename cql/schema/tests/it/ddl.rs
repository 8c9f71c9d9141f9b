//! Golden scripts of schema changes: what each statement does, tells, or is refused with.
//!
//! The lines of a block are one command; see `Command::read` for the words.

#![expect(
    clippy::unwrap_used,
    reason = "a script that cannot be run fails its test"
)]

use std::sync::Arc;

use cql_schema::{
    Change, DataCenter, Diff, Internals, Keyspace, KeyspaceKind, Proposer, Replication, Schema,
    apply, describe_keyspace, describe_keyspace_only, describe_table,
};
use cql_types::{TableId, Uuid, WriteTime, timeuuid_from};
use goldenscript::{Block, Context, Runner};

use crate::support::{self, Command};

#[rstest::rstest]
#[case("keyspaces")]
#[case("tables")]
#[case("columns")]
#[case("options")]
#[case("types")]
#[case("describe")]
#[case("tablets")]
#[case("transactional_mode")]
#[case("cdc")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");
    goldenscript::run(&mut Session::new(), format!("{folder}/{name}")).unwrap();
}

impl Runner for Session {
    type Command = goldenscript::Command;

    fn run(
        &mut self,
        line: &Self::Command,
        _: &Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        self.lines.push(line.name.clone());
        Ok(String::new())
    }

    fn end_block(&mut self, _: &Block) -> Result<String, Box<dyn std::error::Error>> {
        let lines = std::mem::take(&mut self.lines);
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        Ok(self.answer(&lines))
    }
}

struct Session {
    /// Of the command that is being read.
    lines: Vec<String>,
    schema: Schema,
    ids: Ids,
}

struct Ids {
    next: i64,
    data_centers: Vec<DataCenter>,
}

impl Proposer for Ids {
    fn table_id(&mut self) -> TableId {
        self.next += 1;
        TableId(Uuid::from_u128(self.next.unsigned_abs().into()))
    }
    fn version(&mut self) -> Uuid {
        self.next += 1;
        timeuuid_from(self.next, [0; 6], 0)
    }
    fn write_time(&self) -> WriteTime {
        WriteTime(1_000_000)
    }
    fn data_centers(&self) -> Vec<DataCenter> {
        self.data_centers.clone()
    }
}

/// A data center with four nodes.
fn data_center(name: &str) -> DataCenter {
    DataCenter {
        name: Arc::from(name),
        nodes: 4,
    }
}

impl Session {
    fn new() -> Self {
        let system = Keyspace::new("system", KeyspaceKind::System, Replication::Local);
        let schema = Schema::from_parts(vec![system], Uuid::nil());
        let ids = Ids {
            next: 0,
            data_centers: vec![data_center("dc1"), data_center("dc2")],
        };
        Self {
            lines: Vec::new(),
            schema,
            ids,
        }
    }

    fn answer(&mut self, lines: &[&str]) -> String {
        match Command::read(lines) {
            Command::DataCenters(names) => {
                self.ids.data_centers = names.iter().map(|name| data_center(name)).collect();
                "ok".to_owned()
            }
            Command::DescribeKeyspace(name) => {
                let keyspace = self.schema.keyspace(&name).unwrap();
                describe_keyspace(keyspace, Internals::Hide)
            }
            Command::DescribeTable(keyspace, name, internals) => {
                describe_table(self.schema.table(&keyspace, &name).unwrap(), internals)
            }
            Command::Columns(keyspace, name) => self.columns(&keyspace, &name),
            Command::Change(change) => self.change(&change),
        }
    }

    fn columns(&self, keyspace: &str, name: &str) -> String {
        let table = self.schema.table(keyspace, name).unwrap();
        let mut out = String::new();
        for column in table.columns() {
            let number = match column.number {
                cql_schema::ColumnNumber::KEY => {
                    format!("position {} {:?}", column.position, column.order)
                }
                number => format!("number {number}"),
            };
            let void = column
                .void_until
                .map_or_else(String::new, |time| format!(" void until {time}"));
            out += &format!(
                "{} {}: {} {number}{void}\n",
                column.kind.as_str(),
                column.name,
                column.ty
            );
            assert_eq!(table.column(&column.name), Some(column));
        }
        for dropped in &table.dropped {
            out += &format!(
                "dropped {}: {} at {}\n",
                dropped.name, dropped.ty, dropped.dropped_at
            );
        }
        out + &format!("next number {}\n", table.next_column())
    }

    fn change(&mut self, change: &Change) -> String {
        let delta = match apply(change, &self.schema, &mut self.ids) {
            Ok(delta) => delta,
            Err(error) => {
                let at = error
                    .subject
                    .as_ref()
                    .map(|word| format!("\nat {word}"))
                    .unwrap_or_default();
                return format!("{:?}: {error}{at}", error.kind);
            }
        };
        let mut out = String::new();
        for diff in &delta.keyspaces {
            out += &format!(
                "{}\n",
                support::diff("keyspace", diff, describe_keyspace_only)
            );
        }
        for diff in &delta.types {
            out += &format!(
                "{}\n",
                support::diff("type", diff, |def| def.name.to_string())
            );
        }
        for diff in &delta.tables {
            out += &format!(
                "{}\n",
                support::diff("table", diff, |table| table.name.to_string())
            );
        }
        for table in delta.tables.iter().filter_map(Diff::after) {
            if let Some(log) = table.dependents.cdc_log {
                let former = log
                    .former_ttl
                    .map(|(ttl, until)| format!(", TTL {ttl} until {until}"));
                out += &format!(
                    "log of {}, generation {}{}\n",
                    log.created_at,
                    log.generation,
                    former.unwrap_or_default()
                );
            }
        }
        for event in &delta.events {
            let name = event
                .name
                .as_ref()
                .map(|name| format!(" {name}"))
                .unwrap_or_default();
            let (change, target) = (event.change.as_str(), event.target.as_str());
            out += &format!("event {change} {target} {}{name}\n", event.keyspace);
        }
        for warning in &delta.warnings {
            out += &format!("warning: {warning}\n");
        }
        if delta.uses_tablet_options() {
            out += "uses tablet options\n";
        }
        if delta.is_empty() {
            assert_eq!(delta.schema.version(), self.schema.version());
            out += "nothing\n";
        } else {
            assert_ne!(delta.schema.version(), self.schema.version());
        }
        self.schema = delta.schema;
        self.check_invariants();
        out
    }

    /// What holds in every schema that a change leads to.
    fn check_invariants(&self) {
        for keyspace in self.schema.keyspaces() {
            for table in keyspace.tables.values() {
                assert!(Arc::ptr_eq(
                    table,
                    self.schema.table_by_id(table.id).unwrap()
                ));
                let log = self.schema.cdc_log_of(table).map(|log| &**log);
                assert_eq!(log, cql_schema::cdc::log_table(table).unwrap().as_ref());
                for column in table.columns() {
                    column.ty.any(&|ty| {
                        if let cql_types::CqlType::Udt { def, .. } = ty {
                            assert_eq!(
                                Some(def),
                                keyspace.types.get(&def.name),
                                "a stale user type"
                            );
                        }
                        false
                    });
                }
                for column in table.statics().iter().chain(table.regulars()) {
                    assert!(column.number.0 < table.next_column());
                    assert_eq!(table.column_by_number(column.number), Some(column));
                }
            }
        }
        assert_eq!(
            self.schema.tables().count(),
            self.schema
                .keyspaces()
                .map(|keyspace| keyspace.tables.size())
                .sum::<usize>()
        );
    }
}
