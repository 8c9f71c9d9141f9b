//! A schema that statements change, as a session of a node would.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use cql_plan::{BindValues, CodeCache, PlanError, Prepared, PreparedKind, UserCode, prepare};
use cql_schema::{
    DataCenter, Delta, Keyspace, KeyspaceKind, Proposer, Replication, Schema, Table, apply,
};
use cql_syntax::parse_statement;
use cql_types::{Bound, CqlType, Partitioner, TableId, Uuid, WriteTime};

/// A slice of values as a sized type, for `dyn BindValues`.
#[allow(dead_code, reason = "not every test needs it")]
pub(crate) struct Values<'v>(pub(crate) &'v [Bound<&'v [u8]>]);

impl BindValues for Values<'_> {
    fn len(&self) -> usize {
        self.0.len()
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        BindValues::get(self.0, index)
    }
}

/// Ids that count up.
#[derive(Default)]
pub(crate) struct Ids(u128);

impl Proposer for Ids {
    fn table_id(&mut self) -> TableId {
        TableId(self.version())
    }
    fn version(&mut self) -> Uuid {
        self.0 += 1;
        Uuid::from_u128(self.0)
    }
    fn write_time(&self) -> WriteTime {
        WriteTime(1_000_000)
    }
    fn data_centers(&self) -> Vec<DataCenter> {
        vec![DataCenter {
            name: Arc::from("datacenter1"),
            nodes: 1,
        }]
    }
}

/// A schema, and the keyspace of USE.
pub(crate) struct Session {
    pub(crate) schema: Schema,
    pub(crate) keyspace: Option<String>,
    ids: Ids,
}

/// What came of one statement.
pub(crate) enum Outcome {
    /// It was prepared; nothing else happens in a session without data.
    Prepared(Box<Prepared>),
    /// It changed the schema.
    #[allow(dead_code, reason = "not every test needs it")]
    Changed(Box<Delta>),
    /// It was refused: the code and the text.
    Forbidden(String, String),
}

impl Session {
    /// With a keyspace `ks` in use and a table of the system.
    pub(crate) fn new() -> Self {
        let local = Table::builder("system", "local")
            .partition_key("key", CqlType::Text)
            .regular("cluster_name", CqlType::Text)
            .build()
            .unwrap();
        let system =
            Keyspace::new("system", KeyspaceKind::System, Replication::Local).with_table(local);
        let mut session = Self {
            schema: Schema::from_parts(vec![system], Uuid::nil()),
            keyspace: Some("ks".to_owned()),
            ids: Ids::default(),
        };
        session.run(
            "CREATE KEYSPACE ks WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        );
        session
    }

    /// Prepares a statement; one that changes the schema does so.
    pub(crate) fn run(&mut self, text: &str) -> Outcome {
        let statement = match parse_statement(text) {
            Ok(statement) => statement,
            Err(error) => return Outcome::Forbidden("SYNTAX".to_owned(), error.to_string()),
        };
        let prepared = prepare(&statement, &self.schema, self.keyspace.as_deref())
            .and_then(|prepared| self.compile(&prepared, text).map(|()| prepared));
        let prepared = match prepared {
            Ok(prepared) => prepared,
            Err(error) => {
                let code = format!("{:?}", error.kind).to_uppercase();
                return Outcome::Forbidden(code, error.render(text));
            }
        };
        match &prepared.kind {
            PreparedKind::Schema(change) => match apply(change, &self.schema, &mut self.ids) {
                Ok(delta) => {
                    self.schema = delta.schema.clone();
                    Outcome::Changed(Box::new(delta))
                }
                Err(error) => {
                    let kind = format!("{:?}", error.kind);
                    let code = kind.split([' ', '{']).next().unwrap().to_uppercase();
                    Outcome::Forbidden(code, error.to_string())
                }
            },
            PreparedKind::Use(keyspace) => {
                self.keyspace = Some(keyspace.to_string());
                Outcome::Prepared(Box::new(prepared))
            }
            _ => Outcome::Prepared(Box::new(prepared)),
        }
    }

    /// Compiles the code of a statement, as a node does once it is authorized.
    fn compile(&self, prepared: &Prepared, text: &str) -> Result<(), PlanError> {
        let Some(code) = UserCode::of(prepared, &self.schema) else {
            return Ok(());
        };
        let (cache, mut next) = (CodeCache::new(1 << 20), Some(0));
        while let Some(position) = next {
            next = code.compile_next(position, &cache, &self.schema, text)?;
        }
        Ok(())
    }

    /// Gives a table of `ks` another partitioner, which no statement can.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn repartition(&mut self, table: &str, partitioner: Partitioner) {
        let keyspace = self.schema.keyspace("ks").unwrap();
        let mut parts = keyspace.tables.get(table).unwrap().to_parts();
        parts.partitioner = partitioner;
        let keyspace = Keyspace::clone(keyspace).with_table(Table::from_parts(parts).unwrap());
        let version = self.schema.version();
        self.schema = self.schema.with_keyspace(Arc::new(keyspace), version);
    }

    /// The prepared form of a statement that must be right.
    #[allow(dead_code, reason = "not every test needs it")]
    pub(crate) fn prepare(&mut self, text: &str) -> Prepared {
        match self.run(text) {
            Outcome::Prepared(prepared) => *prepared,
            Outcome::Changed(_) => panic!("{text} changed the schema"),
            Outcome::Forbidden(code, error) => panic!("{text}: {code} {error}"),
        }
    }
}
