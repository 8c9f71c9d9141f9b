//! A cluster without data: the schema of a node, changed by the code of a node.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use cql_plan::apply_ddl;
use cql_schema::{
    DataCenter, Internals, Proposer, Schema, check_batch_step, describe_keyspace, finish_conversion,
};
use cql_syntax::{parse_statement, parse_statements};
use cql_types::{TableId, Uuid, WriteTime};
use schema_dsl::diagnostic::{has_errors, render};
use schema_dsl::model::Model;
use schema_dsl::plan::{self, Live, Plan, Product, Server, Task};
use schema_dsl::{Sources, compile, cql};

pub(crate) fn model(text: &str) -> Model {
    let mut sources = Sources::new();
    sources.add("a.tables", text);
    let (model, found) = compile(&sources);
    assert!(!has_errors(&found), "{}", render(&sources, &found));
    model
}

/// The plan with its diagnostics, as the command prints them.
pub(crate) fn shown(plan: &Plan, files: &str) -> String {
    let mut sources = Sources::new();
    sources.add("a.tables", files);
    format!("{plan}{}", render(&sources, &plan.diagnostics(&sources)))
}

/// IDs that count up, far from those that a plan gives to the objects of its copy.
#[derive(Clone)]
struct Ids {
    last: u128,
    data_centers: Vec<DataCenter>,
}

impl Proposer for Ids {
    fn table_id(&mut self) -> TableId {
        TableId(self.version())
    }

    fn version(&mut self) -> Uuid {
        self.last += 1;
        Uuid::from_u128(self.last)
    }

    fn write_time(&self) -> WriteTime {
        WriteTime(1)
    }

    fn data_centers(&self) -> Vec<DataCenter> {
        self.data_centers.clone()
    }
}

#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) schema: Schema,
    pub(crate) server: Server,
    proposer: Ids,
}

impl Cluster {
    /// One that has executed the CREATE statements of these files, unless it refuses one.
    pub(crate) fn created(files: &str) -> Result<Self, String> {
        let (schema, names) = (Schema::empty(Uuid::nil()), ["east", "west"]);
        let data_centers = names.map(|name| DataCenter {
            name: Arc::from(name),
            nodes: 3,
        });
        let mut cluster = Self {
            proposer: Ids {
                last: 1 << 100,
                data_centers: data_centers.into(),
            },
            schema,
            server: Server {
                data_centers: names.map(str::to_owned).into(),
                has_several_nodes: true,
                ..Server::of(Product::Messina)
            },
        };
        cluster.execute(&cql::statements(&model(files)))?;
        Ok(cluster)
    }

    pub(crate) fn execute(&mut self, script: &str) -> Result<(), String> {
        for statement in parse_statements(script).unwrap() {
            let delta = apply_ddl(&statement, &self.schema, None, &mut self.proposer);
            self.schema = delta.map_err(|error| error.to_string())?.schema;
        }
        Ok(())
    }

    pub(crate) fn live(&self) -> Live {
        let keyspaces = self.schema.keyspaces();
        let script =
            String::from_iter(keyspaces.map(|one| describe_keyspace(one, Internals::Show) + "\n"));
        let mut sources = Sources::new();
        let (mut live, found) = Live::read(sources.add("a.cql", &script), script);
        assert!(!has_errors(&found), "{}", render(&sources, &found));
        let converting = self.schema.tables().filter(|table| table.is_converting());
        live.converting
            .extend(converting.map(|table| (table.keyspace.to_string(), table.name.to_string())));
        live
    }

    pub(crate) fn plan(&self, files: &str) -> Plan {
        let (wanted, found) = plan::wanted(&model(files));
        assert_eq!(found, []);
        plan::plan(&self.live(), &wanted, &self.server)
    }

    /// Commits each part as a batch would, and ends the conversions that it names.
    pub(crate) fn apply(&mut self, plan: &Plan) {
        assert!(plan.is_possible(), "{plan}{:?}", plan.refusals);
        let mut steps = plan.steps.iter();
        for part in &plan.parts {
            let initial = self.schema.clone();
            for (number, step) in (1..).zip(steps.by_ref().take(part.length)) {
                let statement = parse_statement(&step.statement).unwrap();
                let delta = apply_ddl(&statement, &self.schema, None, &mut self.proposer);
                let delta = delta.unwrap_or_else(|error| panic!("{error}\nin {step}of\n{plan}"));
                check_batch_step(&initial, number, &delta).unwrap();
                self.schema = delta.schema;
            }
            for task in &part.tasks {
                if let Task::Conversion { keyspace, table } = task {
                    let id = self.schema.table(keyspace, table).unwrap().id;
                    self.schema = finish_conversion(&self.schema, id, &mut self.proposer)
                        .unwrap()
                        .schema;
                }
            }
        }
        assert_eq!(steps.next(), None, "{plan}");
    }

    /// Plans and applies, and checks that nothing is left. Returns the plan.
    pub(crate) fn reach(&mut self, files: &str) -> Plan {
        let plan = self.plan(files);
        assert!(plan.is_possible(), "{}", shown(&plan, files));
        self.apply(&plan);
        let rest = self.plan(files);
        assert!(
            rest.is_empty(),
            "after\n{plan}there is\n{}",
            shown(&rest, files)
        );
        plan
    }
}
