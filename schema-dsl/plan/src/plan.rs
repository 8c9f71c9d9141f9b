//! The statements that take the schema of a cluster to that of the files.
//!
//! A plan depends on the two schemas alone, and on no record of earlier runs. So whatever part of it has been
//! executed, by whomever, a new plan holds the rest.
//!
//! ```text
//!  live, wanted ─ diff ─► differences ─ drafts ─► statements ─ order ─► sequence ─ parts ─► Plan
//!                                                                └──── trial ────────┘
//! ```
//!
//! The planner has no rules of what a cluster takes, or when. It tries each statement on a copy of the schema, with
//! the code that a node runs.

mod drafts;
mod order;
mod parts;
mod refusal;
mod script;
mod server;
mod steps;
mod trial;

use std::collections::BTreeSet;

use crate::codes;
use crate::definition::Schema;
use crate::diagnostic::Diagnostic;
use crate::model::{Home, Model, Partitioner, TableId};
use crate::source::Sources;
use drafts::Drafts;
use trial::Trial;

pub use refusal::Refusal;
pub use schema_compiler::diff::{Obstacle, Risk};
pub use script::{Part, Plan};
pub use server::{Live, Product, Server};
pub use steps::{Step, Task, percent_of_ring};

/// Is it a keyspace of the database itself?
pub fn is_system_keyspace(name: &str) -> bool {
    let suffixes = [
        "",
        "_auth",
        "_auth_v2",
        "_cluster_metadata",
        "_distributed",
        "_distributed_everywhere",
        "_metrics",
        "_replicated_keys",
        "_schema",
        "_traces",
        "_views",
        "_virtual_schema",
    ];
    name.strip_prefix("system")
        .is_some_and(|rest| suffixes.contains(&rest))
}

/// What a cluster should have for a model without errors, and what of the model no cluster can be given.
pub fn wanted(model: &Model) -> (Schema, Vec<Diagnostic>) {
    let mut diagnostics = Vec::new();
    let mut refuse = |span, message: String, help: String| {
        diagnostics.push(Diagnostic::error(codes::S0701, span, message).help(help));
    };
    let is_own = |name: &str| {
        !is_system_keyspace(name) && model.keyspace(name).is_some_and(|one| one.is_application())
    };
    for keyspace in model
        .keyspaces
        .iter()
        .filter(|keyspace| !is_own(&keyspace.name))
    {
        let message = format!(
            "`{}` is a system keyspace, which only nodes can change",
            keyspace.name
        );
        refuse(
            keyspace.span,
            message,
            "give an application's keyspace another name, and a `replication` other than `local`"
                .to_owned(),
        );
    }
    let tables = model
        .tables
        .iter()
        .map(|table| (table.keyspace.as_str(), table.span));
    let types = model
        .user_types
        .iter()
        .filter_map(|ty| Some((ty.keyspace.as_deref()?, ty.span)));
    let functions = model
        .functions
        .iter()
        .map(|one| (one.keyspace.as_str(), one.span));
    let mut reported = BTreeSet::new();
    for (name, span) in tables.chain(types).chain(functions) {
        if model.keyspace(name).is_none() && reported.insert(name) {
            let help = format!(
                "pass all files of the keyspace, and declare it: `keyspace {name} {{ replication = 3 }}`"
            );
            refuse(span, format!("the keyspace `{name}` is not declared"), help);
        }
    }
    for table in model.tables.iter().filter(|table| is_own(&table.keyspace)) {
        if table.home != Home::Distributed
            || table.partitioner != Partitioner::default()
            || table.space.is_some()
        {
            let message = format!(
                "CQL cannot create `{}` as it is described",
                table.full_name()
            );
            refuse(
                table.span,
                message,
                "remove `home`, `space` and `partitioner`".to_owned(),
            );
        }
    }
    let mut schema = Schema::of(model);
    // With an id made of its name, a table that is dropped and created again could get its old rows.
    for table in &mut schema.tables {
        let rule = TableId::of(&table.keyspace, &table.name).to_string();
        table.id.take_if(|id| *id == rule);
    }
    (schema, diagnostics)
}

/// Compares the keyspaces that `wanted` has; the others of `live` are left alone.
pub fn plan(live: &Live, wanted: &Schema, server: &Server) -> Plan {
    let Drafts { drafts, obstacles } = Drafts::between(live, wanted, server);
    if drafts.is_empty() && obstacles.is_empty() {
        return Plan::default();
    }
    let start = Trial::of(live, server);
    let sequence = order::find(&start, drafts, wanted);
    let (mut plan, end) = parts::assemble(start, &sequence, server);
    plan.refusals = refusal::of_stuck(&sequence.stuck, !obstacles.is_empty());
    plan.obstacles = obstacles;
    if end.is_exact() && plan.obstacles.is_empty() && plan.refusals.is_empty() {
        plan.refusals = remaining(&end, wanted, server);
    }
    if plan.is_empty() {
        return Plan::default();
    }
    plan
}

/// What DESCRIBE would print after these statements; none if one would be refused, or the copy is not exact.
pub fn description_after(live: &Live, statements: &[String], server: &Server) -> Option<String> {
    let mut trial = Trial::of(live, server);
    let is_taken = trial.is_exact() && statements.iter().all(|text| trial.take(text).is_ok());
    is_taken.then(|| trial.describe())
}

/// For each of these statements, run in their order, why the cluster would refuse it, if that is certain.
pub fn refusals(live: &Live, statements: &[String], server: &Server) -> Vec<Option<String>> {
    let mut trial = None;
    let refusal = |text: &String| {
        let trial = trial.get_or_insert_with(|| Trial::of(live, server));
        let refused = trial.take(text).err()?;
        trial.is_exact().then_some(refused.message)
    };
    statements.iter().map(refusal).collect()
}

/// What the next plan would change again, although all steps have been taken.
fn remaining(end: &Trial, wanted: &Schema, server: &Server) -> Vec<Refusal> {
    let (stored, _) = Live::read(Sources::new().add("", ""), end.describe());
    let drafts = Drafts::between(&stored, wanted, server).drafts;
    let again = drafts.iter().filter(|draft| end.would_change(draft));
    again.map(Refusal::stored_differently).collect()
}
