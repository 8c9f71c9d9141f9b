//! Which indexes and views are built.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use cql_client::quote_table;
use schema_plan::definition::Table;
use schema_plan::plan::percent_of_ring;
use scylla::value::CqlValue;

use super::node::{Node, unless_refused};
use super::snapshot::{Snapshot, is_strong};
use crate::error::{Error, say};
use crate::request::ReadError;
use crate::source::Cluster;
use crate::table::joined;

/// With its keyspace.
type Name = (String, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Index,
    View,
}

/// What one node reports as built.
#[derive(Default)]
pub(super) struct Built(pub(super) BTreeSet<(Kind, Name)>);

impl Built {
    /// `None` if the role may not know.
    pub(super) async fn read(node: &Node<'_>) -> Result<Option<Self>, ReadError> {
        let mut built = Self::default();
        for (kind, query) in [
            // Despite its name, the first column has the keyspace.
            (
                Kind::Index,
                "SELECT table_name, index_name FROM system.\"IndexInfo\"",
            ),
            (
                Kind::View,
                "SELECT keyspace_name, view_name FROM system.built_views",
            ),
        ] {
            let Some(rows) = unless_refused(node.rows::<Name>(query).await)? else {
                return Ok(None);
            };
            built.0.extend(rows.into_iter().map(|name| (kind, name)));
        }
        Ok(Some(built))
    }

    pub(super) fn includes(&self, kind: Kind, keyspace: &str, name: &str) -> bool {
        let name = (keyspace.to_owned(), name.to_owned());
        self.0.contains(&(kind, name))
    }

    /// The unique indexes and strongly consistent views that are not built. Once they are, they can refuse writes.
    fn rules_without_build<'s>(
        &self,
        snapshot: &'s Snapshot,
    ) -> impl Iterator<Item = (Kind, &'s str, &'s str)> {
        let schema = &snapshot.live.schema;
        let indexes = schema.indexes().filter(|(_, index)| index.is_unique);
        let indexes = indexes.map(|(table, index)| (Kind::Index, &*table.keyspace, &*index.name));
        let views = schema.views.iter().filter(move |view| {
            let base = schema.table(&view.keyspace, &view.base);
            base.is_some_and(|base| is_strong(schema, base))
        });
        indexes
            .chain(views.map(|view| (Kind::View, &*view.keyspace, &*view.name)))
            .filter(|(kind, keyspace, name)| !self.includes(*kind, keyspace, name))
    }

    /// Whether a table has a unique index that is not built.
    pub(super) fn lacks_unique_index(&self, table: &Table) -> bool {
        let mut unique = table.indexes.iter().filter(|index| index.is_unique);
        unique.any(|index| !self.includes(Kind::Index, &table.keyspace, &index.name))
    }

    pub(super) fn missing_rules(&self, snapshot: &Snapshot) -> usize {
        self.rules_without_build(snapshot).count()
    }

    pub(super) fn has_more_rules_than(&self, before: &Self, snapshot: &Snapshot) -> bool {
        let mut awaited = before.rules_without_build(snapshot);
        awaited.any(|(kind, keyspace, name)| self.includes(kind, keyspace, name))
    }
}

/// An index or view that some node has not built.
pub(super) struct Build {
    pub(super) kind: Kind,
    pub(super) keyspace: String,
    pub(super) name: String,
    /// The table that has its rows, if it has one.
    rows: String,
    percent: Option<i128>,
    /// The rows that keep it from ending.
    pub(super) violation: Option<String>,
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Index => "index",
            Kind::View => "view",
        };
        write!(f, "the {kind} {}", quote_table(&self.keyspace, &self.name))?;
        match (&self.violation, self.percent) {
            (Some(rows), _) => write!(f, " (stopped until these rows are corrected: {rows})"),
            (None, Some(percent)) => write!(f, " ({percent} %)"),
            (None, None) => Ok(()),
        }
    }
}

/// The builds that have not ended on each connected node; `None` if the role may not know.
pub(super) async fn running(
    cluster: &Cluster,
    keyspaces: &[String],
) -> Result<Option<Vec<Build>>, ReadError> {
    let (node, mut all) = (Node::any(cluster).await?, Vec::new());
    for keyspace in keyspaces {
        let build = |kind, name, rows| Build {
            kind,
            keyspace: keyspace.clone(),
            name,
            rows,
            percent: None,
            violation: None,
        };
        let indexes = node.schema_rows::<Name>("table_name, index_name", "indexes", keyspace);
        for (table, name) in indexes.await? {
            all.push(build(Kind::Index, name.clone(), format!("{table}.{name}")));
        }
        let views = node.schema_rows::<(String,)>("view_name", "views", keyspace);
        for (name,) in views.await? {
            all.push(build(Kind::View, name.clone(), name));
        }
    }
    let mut reports = Vec::new();
    for node in Node::connected(cluster).iter().filter(|_| !all.is_empty()) {
        match Built::read(node).await? {
            Some(built) => reports.push(built),
            None => return Ok(None),
        }
    }
    all.retain(|one| {
        let is_built = |built: &Built| built.includes(one.kind, &one.keyspace, &one.name);
        reports.is_empty() || !reports.iter().all(is_built)
    });
    if !all.is_empty() {
        // Only Messina tells more, and not to every role.
        unless_refused(add_progress(&node, &mut all).await)?;
    }
    Ok(Some(all))
}

/// The ID of a view, the tokens that a node has built, and the rows that have stopped it.
type Report = (CqlValue, Option<BTreeMap<i64, i64>>, Option<String>);

async fn add_progress(node: &Node<'_>, builds: &mut [Build]) -> Result<(), ReadError> {
    let query = "SELECT view_id, ranges, violation FROM system.messina_view_builds";
    let reports: Vec<Report> = node.rows(query).await?;
    let query = "SELECT DISTINCT table_id, keyspace_name, table_name FROM system.tablets";
    let tables: Vec<(CqlValue, Option<String>, Option<String>)> = node.rows(query).await?;
    for build in builds {
        let found = tables.iter().find(|(_, keyspace, name)| {
            (keyspace.as_ref(), name.as_ref()) == (Some(&build.keyspace), Some(&build.rows))
        });
        let Some((id, ..)) = found else {
            continue;
        };
        let own = || reports.iter().filter(|(view, ..)| view == id);
        let ranges = own().flat_map(|(_, ranges, _)| ranges.clone().unwrap_or_default());
        build.percent = Some(percent_of_ring(ranges.collect()));
        build.violation = own().find_map(|(.., violation)| violation.clone());
    }
    Ok(())
}

/// For so long, builds may show no progress.
const STALL: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);

/// As [`running`], once the `chosen` builds have ended or make no progress.
pub(super) async fn wait(
    to: &Cluster,
    keyspaces: &[String],
    chosen: impl Fn(&Build) -> bool,
) -> Result<Option<Vec<Build>>, Error> {
    let (mut shown, mut since) = (String::new(), to.environment.monotonic());
    while let Some(mut builds) = running(to, keyspaces).await? {
        builds.retain(&chosen);
        let running = builds.iter().filter(|one| one.violation.is_none());
        let text = joined(running, ", ", ToString::to_string);
        let now = to.environment.monotonic();
        if text.is_empty() || text == shown && now >= since + STALL {
            return Ok(Some(builds));
        }
        if text != shown {
            say(&format!("Waiting for the target to build {text}"));
            (shown, since) = (text, now);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(None)
}
