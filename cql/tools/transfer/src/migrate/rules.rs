//! The target's rules for new writes, which stored rows can be older than.
//!
//! A rule is suspended once it has refused a row. The state file keeps the statement that restores it, as for constraints.
//! CDC is suspended only before the copy into an empty table, because the feed of a table in use would lose writes.

use cql_client::described::tokens;
use cql_client::{quote_literal, quote_table};
use cql_types::CqlType;
use tokio::sync::OnceCell;

use super::constraints::{self, Constraints};
use super::schema::{self, Described};
use crate::error::{Error, say};
use crate::request::RING;
use crate::source::Source;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Constraint,
    Guardrail,
    VectorIndex,
    View,
    UniqueIndex,
    Cdc,
}

/// The kinds that are suspended by dropping an object that readers use.
const DROPPED: [Kind; 3] = [Kind::VectorIndex, Kind::View, Kind::UniqueIndex];

/// Parts of the messages with which Messina and Cassandra refuse a write.
const REFUSALS: [(&str, Kind); 13] = [
    ("Cannot index this vector", Kind::VectorIndex),
    ("vectors cannot be indexed", Kind::VectorIndex),
    ("value at vector[", Kind::VectorIndex),
    ("by the guardrail", Kind::Guardrail),
    ("constraint", Kind::Constraint),
    ("has to be specified", Kind::Constraint),
    ("can not be set to null", Kind::Constraint),
    (" CDC ", Kind::Cdc),
    ("the updates of its views", Kind::View),
    ("too large for their view updates", Kind::View),
    // Its log rows count toward size limits whose messages do not name it.
    ("too large for the commit log", Kind::Cdc),
    ("write less at a time", Kind::Cdc),
    ("is limited to", Kind::Cdc),
];

impl Kind {
    /// The kind of rule that can have caused a refusal.
    fn of(refusal: &str) -> Option<Self> {
        let found = REFUSALS.iter().find(|(part, _)| refusal.contains(part));
        found.map(|(_, kind)| *kind)
    }
}

struct Rule {
    kind: Kind,
    name: String,
    /// The name of a view or an index, without quotes.
    object: Option<String>,
    suspend: String,
    resume: String,
    is_suspended: OnceCell<bool>,
}

/// The rules of one table of the target.
pub(super) struct Rules<'a> {
    to: &'a Source<'a>,
    all: Vec<Rule>,
    /// `None` if nothing may be suspended.
    constraints: Option<&'a Constraints<'a>>,
    /// The kinds that others may rely on, and that therefore stay in force.
    kept: Vec<Kind>,
    /// Why the views must stay, if they must. It is found out when one is first to be dropped.
    view_obstacle: OnceCell<Option<String>>,
    /// Whether a copy has found the table without rows.
    pub(super) was_empty: bool,
}

/// The value of an option in a `CREATE TABLE`.
fn option(statement: &str, name: &str) -> Option<String> {
    let tokens = Vec::from_iter(tokens(statement));
    let options = tokens.split(|token| ["WITH", "AND", ";"].contains(token));
    // The constraints of a column can look like an option, but come earlier.
    options.rev().find_map(|option| {
        let option = option.concat();
        let value = option.trim().strip_prefix(name)?.strip_prefix(" = ")?;
        Some(value.to_owned())
    })
}

impl<'a> Rules<'a> {
    pub(super) async fn new(
        [from, to]: [&'a Source<'a>; 2],
        constraints: Option<&'a Constraints<'a>>,
    ) -> Result<Self, Error> {
        let (table, mut all) = (to.table.quoted(), Vec::new());
        let mut add = |kind, name, object, suspend, resume| {
            all.push(Rule {
                kind,
                name,
                object,
                suspend,
                resume,
                is_suspended: OnceCell::new(),
            });
        };
        let declared = from.table.declarations(&from.cluster.session).await;
        let ours = constraints::statements(&table, &declared.map_err(|e| from.cluster.blame(&e))?);
        for (column, resume) in constraints::of_target(to.cluster, &to.table, &ours).await? {
            let suspend = format!("ALTER TABLE {table} ALTER {column} DROP CHECK");
            let name = format!("the constraint on {column}");
            add(Kind::Constraint, name, None, suspend, resume);
        }
        // A target without `DESCRIBE` is older than all other rules.
        let describe = format!("DESCRIBE TABLE {table}");
        let described: Described = to.cluster.query(&describe, ()).await.unwrap_or_default();
        let created = described.first().and_then(|row| row.3.as_deref());
        for (kind, name, off) in [
            (Kind::Guardrail, "large_data_guardrails_enabled", "false"),
            (Kind::Cdc, "cdc", "{'enabled': false}"),
        ] {
            // Cassandra's `cdc = true` has no log table, and refuses no row.
            let is_on = |on: &String| on != "false" && (kind != Kind::Cdc || on != "true");
            if let Some(on) = created.and_then(|text| option(text, name)).filter(is_on) {
                let set = |value| format!("ALTER TABLE IF EXISTS {table} WITH {name} = {value};");
                add(kind, format!("the option {name}"), None, set(off), set(&on));
            }
        }
        let vectors = to.table.columns.iter();
        let vectors = vectors.filter(|column| matches!(column.ty, CqlType::Vector { .. }));
        let vectors = Vec::from_iter(vectors.map(|column| format!(" ({}) ", column.quoted())));
        for (_, kind, name, statement) in &described {
            let statement = statement.as_deref().unwrap_or_default();
            let (kind, noun, keyword) = match kind.as_str() {
                // The build of an eventually consistent view leaves out a row that is too large, and ends all the same.
                "materialized_view" if to.takes_times => continue,
                "materialized_view" => (Kind::View, "view", "MATERIALIZED VIEW"),
                "index" if statement.starts_with("CREATE UNIQUE ") => {
                    (Kind::UniqueIndex, "index", "INDEX")
                }
                "index" if vectors.iter().any(|column| statement.contains(column)) => {
                    (Kind::VectorIndex, "index", "INDEX")
                }
                _ => continue,
            };
            let (keyspace, bare) = (&to.table.keyspace, name.trim_matches('"'));
            add(
                kind,
                format!("the {noun} {name}"),
                Some(bare.to_owned()),
                format!("DROP {keyword} IF EXISTS {}", quote_table(keyspace, bare)),
                schema::if_not_exists(statement),
            );
        }
        Ok(Self {
            to,
            all,
            constraints,
            kept: vec![Kind::Cdc],
            view_obstacle: OnceCell::new(),
            was_empty: false,
        })
    }

    fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Rule> {
        self.all.iter().filter(move |rule| rule.kind == kind)
    }

    fn has(&self, kind: Kind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    /// Prepares for a copy of all rows. An empty table loses CDC at once, since they are no changes, and would fill its log.
    pub(super) async fn for_copy(
        [from, to]: [&'a Source<'a>; 2],
        constraints: &'a Constraints<'a>,
    ) -> Result<Self, Error> {
        let mut rules = Self::new([from, to], Some(constraints)).await?;
        let (name, has_begun) = (to.table.quoted(), constraints.has_begun(&to.table).await?);
        let has_cdc = rules.has(Kind::Cdc);
        let may_drop = DROPPED.into_iter().any(|kind| rules.has(kind));
        if !has_cdc && !may_drop || has_begun && !constraints.state.has_ranges_left(&name) {
            return Ok(rules);
        }
        let saved = constraints.state.get(&name).filter(|_| has_begun);
        rules.was_empty = saved.is_some_and(|saved| saved.was_empty) || to.is_empty(RING).await?;
        if rules.was_empty {
            rules.kept.clear();
            if has_cdc && from.scan(RING).next().await?.is_some() {
                rules.suspend(Kind::Cdc).await?;
            }
            return Ok(rules);
        }
        if !constraints.has_consent {
            rules.kept.extend(DROPPED);
        }
        if has_cdc {
            say(&format!(
                "{name}: the target's table has rows, so it keeps CDC, and its feed gets each row as a change"
            ));
        }
        Ok(rules)
    }

    /// Prepares for the changes of a followed table. Until it is copied, one of them can bring a whole stored row.
    pub(super) async fn for_changes(
        [from, to]: [&'a Source<'a>; 2],
        constraints: &'a Constraints<'a>,
    ) -> Result<Self, Error> {
        let mut rules = Self::new([from, to], Some(constraints)).await?;
        let (name, state) = (to.table.quoted(), constraints.state);
        if state.has_ranges_left(&name) && state.get(&name).is_some_and(|saved| saved.was_empty) {
            rules.kept.clear();
        } else if !constraints.has_consent {
            rules.kept.extend(DROPPED);
        }
        Ok(rules)
    }

    fn suspender(&self, kind: Kind) -> Option<&Constraints<'a>> {
        self.constraints.filter(|_| !self.kept.contains(&kind))
    }

    /// Dropping a view revokes the permissions on it, which this role may be unable to grant again.
    async fn find_view_obstacle(&self) -> Option<String> {
        for rule in self.of_kind(Kind::View) {
            let (view, object) = (&rule.name, rule.object.as_ref()?);
            let resource = format!("data/{}/{object}", self.to.table.keyspace);
            // Unlike `LIST PERMISSIONS`, this also works without an authorizer.
            let query = format!(
                "SELECT role FROM system.role_permissions WHERE resource = {} LIMIT 1 ALLOW FILTERING",
                quote_literal(&resource)
            );
            let roles: Result<Vec<(String,)>, _> = self.to.cluster.query(&query, ()).await;
            match roles.as_deref() {
                Ok([]) => {}
                Ok([(role,), ..]) => {
                    return Some(format!(
                        "suspending {view} would revoke the permissions that roles such as {role} have on it; \
                         revoke them on the target, repeat the command, and grant them again"
                    ));
                }
                Err(error) => {
                    return Some(format!(
                        "suspending {view} would revoke any permissions on it, and they cannot be read {error}; \
                         repeat the command with a role that has SELECT on system.role_permissions there"
                    ));
                }
            }
        }
        None
    }

    /// Returns whether there are such rules, and they are suspended now.
    async fn suspend(&self, kind: Kind) -> Result<bool, Error> {
        let Some(constraints) = self.suspender(kind) else {
            return Ok(false);
        };
        if kind == Kind::View {
            let obstacle = self.view_obstacle.get_or_init(|| self.find_view_obstacle());
            if Box::pin(obstacle).await.is_some() {
                return Ok(false);
            }
        }
        let table = self.to.table.quoted();
        for rule in self.of_kind(kind) {
            let suspend = async || {
                // The build of a vector index leaves out what it cannot index, so no row stops it.
                if let Some(object) = rule.object.as_ref().filter(|_| kind != Kind::VectorIndex) {
                    (constraints.state).add_rebuild(&self.to.table.keyspace, object)?;
                }
                (constraints.suspend_rule(&table, &rule.name, &rule.suspend, &rule.resume)).await
            };
            if !*Box::pin(rule.is_suspended.get_or_try_init(suspend)).await? {
                return Ok(false);
            }
        }
        Ok(self.has(kind))
    }

    /// The kinds of the table's rules to blame for a refusal, in the order in which they are suspended.
    fn suspects(&self, refusal: &str) -> Vec<Kind> {
        // They share one limit. A unique index is seldom the cause, and admits duplicates while it is dropped.
        let mut kinds = match Kind::of(refusal) {
            Some(Kind::View) => vec![Kind::View, Kind::UniqueIndex, Kind::Cdc],
            Some(Kind::Cdc) if refusal.contains("with its views") => vec![Kind::View, Kind::Cdc],
            kind => Vec::from_iter(kind),
        };
        kinds.retain(|kind| self.has(*kind));
        kinds
    }

    /// Suspends what has refused a row, and returns whether to write it again. `tried` belongs to that row.
    pub(super) async fn lift(&self, refusal: &str, tried: &mut Vec<Kind>) -> Result<bool, Error> {
        let mut suspects = self.suspects(refusal).into_iter();
        let Some(kind) = suspects.find(|kind| !tried.contains(kind)) else {
            return Ok(false);
        };
        tried.push(kind);
        self.suspend(kind).await
    }

    /// A refusal, with the remedy if a rule in force can be its cause.
    pub(super) fn explain(&self, refusal: &str) -> String {
        let suspects = self.suspects(refusal);
        if let (Some(Kind::View), Some(Some(obstacle))) =
            (suspects.first(), self.view_obstacle.get())
        {
            return format!("{refusal}; {obstacle}");
        }
        let kept = (suspects.into_iter()).find(|kind| self.suspender(*kind).is_none());
        let Some(rule) = kept.and_then(|kind| self.of_kind(kind).next()) else {
            return refusal.to_owned();
        };
        let what = match rule.kind {
            Kind::Constraint => "the constraints",
            Kind::Guardrail => "the guardrails",
            Kind::VectorIndex => "the index",
            Kind::View => "the views",
            Kind::UniqueIndex => "the unique indexes",
            Kind::Cdc => {
                return format!(
                    "{refusal}; CDC limits the size and the timestamp of a write. If the readers of the target's feed \
                     may get a gap, run there: {} Then repeat the command, a follower with --only rows,compare, and run: {}",
                    rule.suspend, rule.resume
                );
            }
        };
        format!("{refusal}; pass --suspend-constraints to suspend {what}")
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("Zero vectors cannot be indexed or queried", Some(Kind::VectorIndex))]
    #[case("non-finite value at vector[0]=NaN", Some(Kind::VectorIndex))]
    #[case("Column 'v' can not be set to null.", Some(Kind::Constraint))]
    #[case("the years 1582 to 5236, which a CDC log can hold", Some(Kind::Cdc))]
    #[case("a batch of 9 bytes is too large for the commit log", Some(Kind::Cdc))]
    #[case("a transaction is limited to 1048576 bytes", Some(Kind::Cdc))]
    #[case("the updates of its views are limited to 1 MiB", Some(Kind::View))]
    #[case(
        "too large for their view updates; write less at a time",
        Some(Kind::View)
    )]
    #[case("ttl is too large. requested (9) maximum (8)", None)]
    #[case("User ann has no MODIFY permission on <table k.CDC>", None)]
    fn only_a_known_refusal_is_blamed_on_a_rule(#[case] refusal: &str, #[case] kind: Option<Kind>) {
        assert_eq!(Kind::of(refusal), kind);
    }

    #[test]
    fn an_option_is_not_found_in_names_or_strings() {
        let table = "CREATE TABLE t (\n    cdc int CHECK cdc > 0 AND cdc = 9\n) WITH comment = 'AND cdc = true'\n    \
            AND cdc = {'enabled': 'true'}\n    AND last = true;";
        assert_eq!(option(table, "cdc").unwrap(), "{'enabled': 'true'}");
        assert_eq!(option(table, "last").unwrap(), "true");
        assert_eq!(option(table, "com"), None);
    }
}
