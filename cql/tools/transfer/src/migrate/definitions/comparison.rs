//! The step `compare` for the definitions. It reads both clusters with `DESCRIBE`, and waits for the target's builds.

use std::collections::BTreeSet;

use cql_client::quote_identifier;
use schema_plan::model::FunctionKind;
use schema_plan::plan::{Live, Product, Server};

use super::builds::{self, Build, Kind};
use super::findings::{self, Finding, Target, Weight};
use super::node::{self, Node};
use super::snapshot::{parse, script};
use crate::error::{Error, say};
use crate::migrate::schema::{Described, is_internal};
use crate::request::ReadError;
use crate::source::Cluster;

pub(crate) struct Verdict {
    /// Those that the user can remove.
    pub(crate) differences: u64,
    /// Whether all definitions were compared, and the target lacks nothing.
    pub(crate) is_equal: bool,
}

/// One keyspace of one cluster.
struct Keyspace {
    live: Live,
    /// What the planner cannot read.
    unread: Vec<String>,
    /// The tables among that.
    unread_tables: Vec<String>,
}

async fn describe(cluster: &Cluster, name: &str, product: Product) -> Result<Keyspace, ReadError> {
    let (node, mut described) = (Node::any(cluster).await?, Described::new());
    if node.keyspaces().await?.contains(name) {
        let query = format!("DESCRIBE KEYSPACE {}", quote_identifier(name));
        described = node.rows(&query).await?;
    }
    let (live, unread) = parse(script(&described, product));
    let tables = described.iter().filter(|row| row.1 == "table");
    let tables = tables.map(|row| row.2.trim_matches('"'));
    let tables = tables.filter(|one| !is_internal(one) && live.schema.table(name, one).is_none());
    Ok(Keyspace {
        unread_tables: tables.map(str::to_owned).collect(),
        live,
        unread,
    })
}

/// Removes what is not compared: some tables with their indexes and views, and `REDUCEFUNC`, which changes no result.
fn leave_out(live: &mut Live, is_left_out: impl Fn(&str) -> bool) {
    let schema = &mut live.schema;
    schema.tables.retain(|table| !is_left_out(&table.name));
    schema.views.retain(|view| !is_left_out(&view.base));
    let mut annotations = std::mem::take(&mut schema.annotations);
    annotations.retain(|(subject, _), _| schema.place(subject).is_some());
    schema.annotations = annotations;
    for function in &mut schema.functions {
        if let FunctionKind::Aggregate(aggregate) = &mut function.kind {
            aggregate.reduce_function = None;
        }
    }
}

async fn knows_constraints(to: &Cluster, server: &Server) -> Result<bool, Error> {
    if server.product != Product::Cassandra {
        return Ok(true);
    }
    let query = "SELECT release_version FROM system.local";
    let rows: Vec<(String,)> = to.query(query, ()).await?;
    let major = rows.first().and_then(|(text,)| text.split('.').next());
    Ok(major.and_then(|major| major.parse::<u32>().ok()) >= Some(6))
}

struct Comparison<'a> {
    clusters: [&'a Cluster; 2],
    servers: [Server; 2],
    knows_constraints: bool,
    excluded: &'a [String],
    findings: Vec<Finding>,
    /// What could not be compared, and why.
    unknown: Vec<String>,
    /// The source's indexes and views, each with its keyspace.
    derived: BTreeSet<(Kind, String, String)>,
}

impl Comparison<'_> {
    async fn add_keyspace(&mut self, name: &str) -> Result<(), ReadError> {
        let ([from, to], [our_server, server]) = (self.clusters, &self.servers);
        let mut ours = describe(from, name, our_server.product).await?;
        let mut theirs = describe(to, name, server.product).await?;
        let is_excluded = |table: &str| self.excluded.contains(&format!("{name}.{table}"));
        for (side, one) in [(from.name, &ours), (to.name, &theirs)] {
            let statements = one.unread.iter();
            (self.unknown).extend(statements.map(|text| format!("the {side}'s statement {text}")));
            let tables = one.unread_tables.iter().filter(|table| !is_excluded(table));
            self.unknown.extend(tables.map(|table| {
                format!("the definition of {name}.{table}, which cannot be read from the {side}'s DESCRIBE")
            }));
        }
        let unread = [ours.unread_tables, theirs.unread_tables].concat();
        for live in [&mut ours.live, &mut theirs.live] {
            leave_out(live, |table| {
                is_excluded(table) || unread.iter().any(|other| other == table)
            });
        }
        let target = Target {
            live: &theirs.live,
            server,
            knows_constraints: self.knows_constraints,
        };
        self.findings.extend(findings::between(&ours.live, target));
        let schema = &ours.live.schema;
        let indexes = schema
            .indexes()
            .map(|(_, index)| (Kind::Index, &index.name));
        let views = schema.views.iter().map(|view| (Kind::View, &view.name));
        for (kind, object) in indexes.chain(views) {
            self.derived.insert((kind, name.to_owned(), object.clone()));
        }
        Ok(())
    }

    /// Waits while the target's builds of the source's indexes and views make progress.
    async fn add_builds(&mut self, keyspaces: &[String]) -> Result<(), Error> {
        let [_, to] = self.clusters;
        let is_derived = |one: &Build| {
            (self.derived).contains(&(one.kind, one.keyspace.clone(), one.name.clone()))
        };
        let Some(builds) = builds::wait(to, keyspaces, is_derived).await? else {
            self.unknown.push(
                "whether the target has built its indexes and views; grant SELECT on system.\"IndexInfo\" and system.built_views there".to_owned(),
            );
            return Ok(());
        };
        self.findings.extend(builds.iter().map(|build| {
            let text = format!("the target has not built {build}; compare again once it has");
            Finding::new(Weight::Different, text)
        }));
        Ok(())
    }
}

/// Compares all but the `excluded` tables, and prints what differs. The target has refused so many parts in this run.
pub(crate) async fn compare(
    [from, to]: [&Cluster; 2],
    keyspaces: &[String],
    excluded: &[String],
    refused: u64,
) -> Result<Verdict, Error> {
    let (our_server, server) = (node::server(from).await?, node::server(to).await?);
    let mut comparison = Comparison {
        clusters: [from, to],
        knows_constraints: knows_constraints(to, &server).await?,
        servers: [our_server, server],
        excluded,
        findings: Vec::new(),
        unknown: Vec::new(),
        derived: BTreeSet::new(),
    };
    for name in keyspaces {
        match comparison.add_keyspace(name).await {
            Err(error) if error.is_refusal => {
                let name = quote_identifier(name);
                let text = format!("the schema of {name}, because DESCRIBE fails {error}");
                comparison.unknown.push(text);
            }
            result => result?,
        }
    }
    if !comparison.derived.is_empty() {
        comparison.add_builds(keyspaces).await?;
    }
    findings::excuse_refused(&mut comparison.findings, refused);
    let mut verdict = Verdict {
        differences: 0,
        is_equal: refused == 0 && comparison.unknown.is_empty(),
    };
    for Finding { weight, text, .. } in &comparison.findings {
        let is_difference = matches!(weight, Weight::Lacking | Weight::Different);
        let label = if is_difference { "DIFFERENT" } else { "note" };
        say(&format!("Schema: {label}: {text}"));
        verdict.differences += u64::from(is_difference);
        verdict.is_equal &= *weight == Weight::Note;
    }
    for text in &comparison.unknown {
        say(&format!("Schema: NOT COMPARED: {text}"));
    }
    Ok(verdict)
}
