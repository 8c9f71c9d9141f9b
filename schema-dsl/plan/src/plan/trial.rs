//! A copy of a cluster's schema, on which statements run with the code of a node.
//!
//! For other products the copy is an outline. It has no options but those that decide the order of statements, and
//! nothing compiles the bodies of functions, since Cassandra takes much there that Messina lacks.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_plan::{DdlError, apply_ddl, compile_ddl};
use cql_schema::{DataCenter, Delta, DryRun, Internals, Schema, SchemaError, describe_keyspace};
use cql_syntax::{AlterTableAction, Statement, StatementKind, TableOption, parse_statement};
use cql_types::Uuid;
use schema_compiler::clause::tokens::{self, Kind};

use super::drafts::Draft;
use super::server::{Live, Product, Server};
use super::steps::Task;
use crate::names::qualified;
use crate::source::Sources;

/// The options of tables that other statements depend on.
const OUTLINE: [&str; 3] = [
    "default_time_to_live",
    "gc_grace_seconds",
    "transactional_mode",
];

/// The IDs of the copy count up from here, clear of the small ones that files may give to tables.
const FIRST_ID: Uuid = Uuid::from_u128(1 << 62);

/// Why the copy does not take a statement.
#[derive(Clone, Debug)]
pub(super) struct Refused {
    pub(super) message: String,
    pub(super) help: Option<String>,
    /// The part of the statement that is at fault.
    pub(super) fragment: Option<String>,
    /// Whether the cluster would say the same.
    pub(super) is_certain: bool,
}

/// A statement that the copy has taken.
pub(super) struct Taken<'a> {
    pub(super) statement: &'a str,
    /// None if the copy cannot tell what it does.
    pub(super) delta: Option<Delta>,
}

#[derive(Clone)]
pub(super) struct Trial {
    schema: Schema,
    proposer: DryRun,
    product: Product,
    has_several_nodes: bool,
    /// The tables that the cluster has and the copy lacks, each with its keyspace.
    missing: Arc<BTreeSet<(String, String)>>,
    /// Whether the copy lacks anything but indexes.
    has_gaps: bool,
    /// The changes of replication that have begun, each with its statement.
    moves: Vec<(Task, String)>,
}

fn proposer<'a>(schema: &Schema, names: impl Iterator<Item = &'a String>) -> DryRun {
    let data_centers = BTreeSet::from_iter(names)
        .into_iter()
        .map(|name| DataCenter {
            name: Arc::from(name.as_str()),
            nodes: 1,
        });
    DryRun::new(schema, data_centers.collect())
}

impl Trial {
    pub(super) fn of(live: &Live, server: &Server) -> Self {
        let schema = Schema::empty(FIRST_ID);
        // A keyspace can name a data center that has lost its last node.
        let named = live
            .schema
            .keyspaces
            .iter()
            .flat_map(|one| one.replication.keys());
        let named = named.filter(|name| !matches!(name.as_str(), "class" | "replication_factor"));
        let mut trial = Self {
            proposer: proposer(&schema, named.chain(&server.data_centers)),
            schema,
            product: server.product,
            has_several_nodes: server.has_several_nodes,
            missing: Arc::default(),
            has_gaps: false,
            moves: Vec::new(),
        };
        let (tokens, _) = tokens::lex(Sources::new().add("", ""), &live.script);
        for statement in tokens.split(|token| token.kind == Kind::Punct(';')) {
            if let Some((first, last)) = statement.first().zip(statement.last()) {
                trial.load(
                    cql_syntax::Span::new(first.span.start, last.span.end).text(&live.script),
                );
            }
        }
        for (keyspace, name) in &live.converting {
            let table = qualified(keyspace, name);
            if live.schema.table(keyspace, name).is_some() {
                trial.load(&format!(
                    "ALTER TABLE {table} WITH transactional_mode = 'full'"
                ));
            }
        }
        trial.proposer = proposer(&trial.schema, server.data_centers.iter());
        trial.find_gaps(live);
        trial
    }

    /// What the cluster has stays, even if today's rules would refuse its options.
    fn load(&mut self, text: &str) {
        let Ok(mut statement) = parse_statement(text) else {
            return;
        };
        let mut delta = self
            .is_messina()
            .then(|| self.apply_unchecked(&statement).ok())
            .flatten();
        if delta.is_none() && outline(&mut statement.kind) {
            delta = self.apply_unchecked(&statement).ok();
            self.has_gaps |= self.is_messina();
        }
        if let Some(delta) = delta {
            self.schema = delta.schema;
        }
    }

    fn find_gaps(&mut self, Live { schema: live, .. }: &Live) {
        let tables = live
            .tables
            .iter()
            .map(|one| (&one.keyspace, &one.name, &one.name));
        let views = live
            .views
            .iter()
            .map(|one| (&one.keyspace, &one.name, &one.base));
        let mut missing = BTreeSet::new();
        for (keyspace, name, table) in tables.chain(views) {
            if self.schema.table(keyspace, name).is_none() {
                missing.insert((keyspace.clone(), table.clone()));
            }
        }
        let keyspaces = self.schema.keyspaces();
        let others = keyspaces.map(|one| {
            1 + one.types.values().count()
                + one.functions.values().count()
                + one.aggregates.values().count()
        });
        let expected = live.keyspaces.len() + live.types.len() + live.functions.len();
        self.has_gaps |= !missing.is_empty() || others.sum::<usize>() < expected;
        self.missing = Arc::new(missing);
    }

    fn is_messina(&self) -> bool {
        matches!(self.product, Product::Messina | Product::OlderMessina)
    }

    /// Does it do with each statement what the cluster would?
    pub(super) fn is_exact(&self) -> bool {
        self.is_messina() && !self.has_gaps
    }

    pub(super) fn schema(&self) -> &Schema {
        &self.schema
    }

    /// What DESCRIBE would print.
    pub(super) fn describe(&self) -> String {
        let keyspaces = self.schema.keyspaces();
        keyspaces
            .map(|one| describe_keyspace(one, Internals::Show) + "\n")
            .collect()
    }

    /// Is the table of a statement one that the copy lacks?
    pub(super) fn lacks_table_of(&self, draft: &Draft) -> bool {
        draft
            .table
            .as_ref()
            .is_some_and(|table| self.missing.contains(table))
    }

    /// Takes a statement, or stays as it is.
    pub(super) fn run<'a>(&mut self, draft: &'a Draft) -> Result<Taken<'a>, Refused> {
        let mut statement = draft.step.statement.as_str();
        if self.lacks_table_of(draft) {
            return Ok(Taken {
                statement,
                delta: None,
            });
        }
        let early = draft.before_rename.as_deref();
        let delta = match early.and_then(|text| Some((text, self.delta(text).ok()?))) {
            Some((text, delta)) => {
                statement = text;
                delta
            }
            None => self.delta(statement)?,
        };
        match (&delta, &draft.task) {
            (Some(_), Some(task @ Task::Move { keyspace, .. })) if self.must_move(keyspace) => {
                self.moves.push((task.clone(), statement.to_owned()));
            }
            (Some(delta), _) => self.schema = delta.schema.clone(),
            (None, _) => {}
        }
        Ok(Taken { statement, delta })
    }

    /// Takes a statement that begins no task, or stays as it is.
    pub(super) fn take(&mut self, text: &str) -> Result<(), Refused> {
        if let Some(delta) = self.delta(text)? {
            self.schema = delta.schema;
        }
        Ok(())
    }

    pub(super) fn would_change(&self, draft: &Draft) -> bool {
        let taken = self.clone().run(draft);
        taken.is_ok_and(|taken| taken.delta.is_some_and(|delta| !delta.is_empty()))
    }

    /// In a batch, the schema gets a new replication only after the last statement, when the tablets have moved.
    fn must_move(&self, keyspace: &str) -> bool {
        let has_tables = self
            .schema
            .keyspace(keyspace)
            .is_some_and(|one| !one.tables.is_empty());
        self.product == Product::Messina && self.has_several_nodes && has_tables
    }

    /// Ends the conversions and moves that have begun, and returns them.
    pub(super) fn settle(&mut self) -> Vec<Task> {
        let mut tasks = Vec::new();
        let converting = self
            .schema
            .tables()
            .filter(|table| table.is_converting() && table.view.is_none());
        let mut converting = Vec::from_iter(converting.cloned());
        converting.sort_by_key(|table| (Arc::clone(&table.keyspace), Arc::clone(&table.name)));
        for table in converting {
            // If this fails, the table still differs from the files, and the plan says so.
            if let Ok(delta) =
                cql_schema::finish_conversion(&self.schema, table.id, &mut self.proposer)
            {
                self.schema = delta.schema;
            }
            tasks.push(Task::Conversion {
                keyspace: table.keyspace.to_string(),
                table: table.name.to_string(),
            });
        }
        for (task, statement) in std::mem::take(&mut self.moves) {
            if let Ok(Some(delta)) = self.delta(&statement) {
                self.schema = delta.schema;
            }
            tasks.push(task);
        }
        tasks
    }

    fn delta(&mut self, text: &str) -> Result<Option<Delta>, Refused> {
        let mut statement = parse_statement(text).map_err(|error| Refused {
            message: error.kind.to_string(),
            help: error.help.as_ref().map(ToString::to_string),
            fragment: Some(error.span.text(text).to_owned()),
            is_certain: self.is_messina(),
        })?;
        unguard(&mut statement.kind);
        let result = if self.is_messina() {
            apply_ddl(&statement, &self.schema, None, &mut self.proposer)
        } else if outline(&mut statement.kind) {
            self.check_views(&statement.kind)
                .and_then(|()| self.apply_unchecked(&statement))
        } else {
            return Ok(None);
        };
        let is_certain = !self.has_gaps && (self.is_messina() || !has_extensions(&statement.kind));
        result.map(Some).map_err(|error| {
            let (message, help, fragment) = match error {
                DdlError::Plan(error) => {
                    let fragment = error.span.map(|span| span.text(text).to_owned());
                    (error.message, error.help, fragment)
                }
                DdlError::Schema(error) => (error.message, error.help, error.subject),
            };
            Refused {
                message,
                help,
                fragment,
                is_certain,
            }
        })
    }

    /// Applies a statement without compiling its code.
    fn apply_unchecked(&mut self, statement: &Statement) -> Result<Delta, DdlError> {
        let change = compile_ddl(&statement.kind, statement.span, &self.schema, None)?;
        Ok(cql_schema::apply(
            &change,
            &self.schema,
            &mut self.proposer,
        )?)
    }

    /// The one rule on the order of statements that Cassandra has and Messina lacks.
    fn check_views(&self, statement: &StatementKind) -> Result<(), DdlError> {
        if self.product == Product::Cassandra
            && let StatementKind::AlterTable(alter) = statement
            && let AlterTableAction::Drop { .. } = alter.action
            && let Some(keyspace) = &alter.name.keyspace
            && let Some(table) = self
                .schema
                .table(keyspace.as_str(), alter.name.name.as_str())
            && self.schema.views_of(table).any(|view| !view.is_index())
        {
            return Err(SchemaError::invalid(
                "Cassandra drops no column of a table that has views",
            )
            .into());
        }
        Ok(())
    }
}

/// With `IF NOT EXISTS`, a CREATE would pass for done while something else still has its name.
fn unguard(statement: &mut StatementKind) {
    if let StatementKind::CreateTable(create) = statement {
        create.if_not_exists = false;
    } else if let StatementKind::CreateIndex(create) = statement {
        create.if_not_exists = false;
    } else if let StatementKind::CreateView(create) = statement {
        create.if_not_exists = false;
    }
}

/// Removes the options on which no other statement depends. Returns whether anything is left to run.
fn outline(statement: &mut StatementKind) -> bool {
    let options = match statement {
        StatementKind::CreateKeyspace(create) => {
            create
                .options
                .retain(|one| one.name.as_str() == "consistency");
            return true;
        }
        StatementKind::AlterKeyspace(_) | StatementKind::AlterView(_) => return false,
        StatementKind::CreateIndex(create) => {
            create.options.clear();
            return true;
        }
        StatementKind::CreateTable(create) => &mut create.options,
        StatementKind::CreateView(create) => &mut create.options,
        StatementKind::AlterTable(alter) => match &mut alter.action {
            AlterTableAction::With(options) => options,
            _ => return true,
        },
        _ => return true,
    };
    options.retain(|option| match option {
        TableOption::Property(property) => OUTLINE.contains(&property.name.as_str()),
        TableOption::ClusteringOrder(..) | TableOption::CompactStorage(_) => true,
    });
    let is_left = !options.is_empty();
    is_left || !matches!(statement, StatementKind::AlterTable(_))
}

/// Can it name a class or a language that only another product has?
fn has_extensions(statement: &StatementKind) -> bool {
    matches!(statement, StatementKind::CreateIndex(create) if create.using.is_some())
        || matches!(
            statement,
            StatementKind::CreateFunction(_) | StatementKind::CreateAggregate(_)
        )
}
