//! Creates on the target what `DESCRIBE` prints on the source. What exists already is left as it is.

use std::collections::{BTreeMap, BTreeSet};

use cql_client::described::{statements, tokens};
use cql_client::{describe_failure, quote_identifier, quote_literal};
use cql_schema::{STANDBY_POSITIONS, STANDBY_POSITIONS_COMMENT, is_staging_name};
use scylla::errors::{DbError, ExecutionError, RequestAttemptError};
use scylla::value::CqlValue;

use super::booleans::with_quoted_names;
use crate::declaration::{Declaration, without_additions};
use crate::error::{Error, excerpt, say};
use crate::request::{Retry, WriteOutcome};
use crate::source::Cluster;
use crate::table::{Column, Table, is_same_type, joined};

/// Those of Cassandra, ScyllaDB, DataStax Enterprise and Messina.
const SYSTEM_KEYSPACES: &str = "system system_auth system_auth_v2 system_cluster_metadata system_distributed \
    system_distributed_everywhere system_replicated_keys system_schema system_traces system_views system_virtual_schema \
    system_accord system_backups audit dse_system dse_system_local dse_security dse_perf dse_leases dse_insights \
    dse_insights_local dse_analytics solr_admin";
/// How `DESCRIBE` sets the options of a table apart.
const NEXT_OPTION: &str = "\n    AND ";
/// Cassandra refuses this. Its own `cdc = true` would stop all writes once nobody takes the commit log files.
const HAS_CDC_LOGS: &str = "SELECT keyspace_name FROM system_schema.scylla_keyspaces LIMIT 1";
const MASK: &str = " MASKED WITH ";
const HAS_MASKS: &str = "has masked columns, so copying its values needs the permission UNMASK";
const IS_COMPACT: &str = "it has COMPACT STORAGE, so the source prints no statement for it; \
    create a regular table with the same columns and key on the target, and run the command again";

/// The keyspace, kind, name and statement of each object.
pub(super) type Described = Vec<(Option<String>, String, String, Option<String>)>;
type Replication = BTreeMap<String, String>;

/// The named keyspaces as the source spells them, or all of its users'.
pub(super) async fn keyspaces(from: &Cluster, named: &[&String]) -> Result<Vec<String>, Error> {
    let all: Vec<(String,)> = from
        .query("SELECT keyspace_name FROM system_schema.keyspaces", ())
        .await?;
    let mut all: Vec<String> = all.into_iter().map(|(name,)| name).collect();
    all.sort();
    let mut users = Vec::new();
    for name in &all {
        // Users may have a keyspace `audit` of their own.
        let is_own = name == "audit" && tables(from, name).await? != ["audit_log"];
        if is_own || !SYSTEM_KEYSPACES.split(' ').any(|system| system == name) {
            users.push(name.clone());
        }
    }
    if named.is_empty() {
        let is_empty = users.is_empty();
        return if is_empty {
            Err("the source has only system keyspaces".into())
        } else {
            Ok(users)
        };
    }
    let mut chosen = Vec::new();
    for name in named {
        let spellings = [name.trim_matches('"').to_owned(), name.to_lowercase()];
        match spellings
            .into_iter()
            .find(|spelling| all.contains(spelling))
        {
            Some(found) if chosen.contains(&found) => {}
            Some(found) if users.contains(&found) => chosen.push(found),
            Some(found) => {
                return Err(
                    format!("{found} is a system keyspace; roles are migrated with COPY").into(),
                );
            }
            None => {
                let hint = cql_suggest::did_you_mean(name, users.iter().map(String::as_str))
                    .map_or_else(String::new, |known| format!("; did you mean {known}?"));
                return Err(format!("the source has no keyspace {}{hint}", excerpt(name)).into());
            }
        }
    }
    Ok(chosen)
}

/// The tables that hold a keyspace's data.
pub(super) async fn tables(from: &Cluster, keyspace: &str) -> Result<Vec<String>, Error> {
    let query = "SELECT table_name, comment FROM system_schema.tables WHERE keyspace_name = ?";
    let names: Vec<(String, Option<String>)> = from.query(query, (keyspace,)).await?;
    Ok(names
        .into_iter()
        .filter(|(name, comment)| !is_standby_positions(name, comment.as_deref()))
        .map(|(name, _)| name)
        .filter(|name| !is_internal(name))
        .collect())
}

/// CDC logs, ScyllaDB's Paxos state and the staging tables of restores lie beside their tables.
pub(super) fn is_internal(table: &str) -> bool {
    let table = table.trim_matches('"');
    table.ends_with("_scylla_cdc_log") || table.ends_with("$paxos") || is_staging_name(table)
}

/// A user's table may have that name too.
pub(super) fn is_standby_positions(table: &str, comment: Option<&str>) -> bool {
    table == STANDBY_POSITIONS && comment == Some(STANDBY_POSITIONS_COMMENT)
}

pub(super) async fn id(cluster: &Cluster, table: &Table) -> Result<String, Error> {
    let id = find_id(cluster, &table.keyspace, &table.name).await?;
    id.ok_or_else(|| cluster.blame(&"it is not a table"))
}

/// `None` if there is no such table.
pub(super) async fn find_id(
    cluster: &Cluster,
    keyspace: &str,
    name: &str,
) -> Result<Option<String>, Error> {
    let query = "SELECT id FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
    let rows: Vec<(CqlValue,)> = cluster.query(query, (keyspace, name)).await?;
    Ok(rows
        .first()
        .and_then(|(id,)| Some(id.as_uuid()?.to_string())))
}

/// Checks that the target's table can hold the source's rows. It may have more columns.
pub(super) fn check_fit(from: &Table, to: &Table) -> Result<(), Error> {
    let same = |a: &Column, b: &Column| {
        (&a.name, a.kind, a.is_descending, a.is_multi_cell)
            == (&b.name, b.kind, b.is_descending, b.is_multi_cell)
            && is_same_type(&a.ty, &b.ty)
    };
    let mut columns = from
        .columns
        .iter()
        .zip(to.columns.iter().map(Some).chain(std::iter::repeat(None)));
    let misfit = columns.find_map(|(ours, theirs)| match theirs {
        Some(theirs) if ours.is_key() || theirs.is_key() => (!same(ours, theirs)).then_some(ours),
        _ => (!to.columns.iter().any(|theirs| same(ours, theirs))).then_some(ours),
    });
    let extra_key = to
        .columns
        .get(from.columns.len())
        .filter(|column| column.is_key());
    misfit.or(extra_key).map_or(Ok(()), |column| {
        let name = column.quoted();
        Err(format!("the target's table differs in the column {name}; alter or drop it").into())
    })
}

/// The options of a keyspace without `leader_data_center`, and that option.
fn without_leaders(options: &str) -> Option<(String, String)> {
    let (before, rest) = options.split_once(" AND leader_data_center = ")?;
    let end = rest.rfind(" AND consistency").or_else(|| rest.rfind(';'))?;
    let (name, after) = rest.split_at(end);
    let others = format!("{before}{after}");
    Some((others, format!("leader_data_center = {name}")))
}

/// Returns how many parts of the keyspace the target refused.
pub(super) async fn copy(
    from: &Cluster,
    to: &Cluster,
    keyspace: &str,
    given: Option<&str>,
) -> Result<u64, Error> {
    let name = quote_identifier(keyspace);
    let described = from.query(&format!("DESCRIBE KEYSPACE {name}"), ()).await;
    let described: Described = described.map_err(|error| {
        format!("cannot describe {name} {error}; if it is older than Cassandra 4.0 or ScyllaDB 5.2, create the schema from cqlsh's DESCRIBE and give --only rows,compare")
    })?;
    let query = "SELECT replication FROM system_schema.keyspaces WHERE keyspace_name = ?";
    let ours: Vec<(Replication,)> = from.query(query, (keyspace,)).await?;
    let theirs: Vec<(Replication,)> = to.query(query, (keyspace,)).await?;
    let mut refused = 0;
    if let Some((theirs,)) = theirs.first() {
        say(&format!(
            "{name}: exists on the target, and keeps its replication {}",
            literal(theirs)
        ));
    } else {
        let (ours,) = ours.into_iter().next().unwrap_or_default();
        let text = described.first().and_then(|row| row.3.as_deref());
        refused = create_keyspace(to, keyspace, text.unwrap_or_default(), &ours, given).await??;
    }
    Ok(refused + create(to, keyspace, &described).await?)
}

/// Creates an empty keyspace from the source's description and replication, and returns how many parts the target
/// refused. The inner error is a refusal of the whole.
pub(super) async fn create_keyspace(
    to: &Cluster,
    keyspace: &str,
    described: &str,
    ours: &Replication,
    given: Option<&str>,
) -> Result<Result<u64, Error>, Error> {
    let (name, mut nodes) = (quote_identifier(keyspace), BTreeMap::new());
    for node in to.session.get_cluster_state().get_nodes_info() {
        *nodes
            .entry(node.datacenter.clone().unwrap_or_default())
            .or_insert(0) += 1;
    }
    let replication = given.map_or_else(|| literal(&fitted(ours, &nodes)), str::to_owned);
    let mut refused = 0;
    let mut report = |what: String, why: String| {
        say(&format!("{name}: REFUSED {what}: {why}"));
        refused += 1;
    };
    let create = format!("CREATE KEYSPACE IF NOT EXISTS {name} WITH replication = {replication}");
    let statement = statements(described).into_iter().next().unwrap_or_default();
    let options = statement
        .split_once('}')
        .map_or("", |(_, options)| options.trim());
    let mut created = execute(to, &format!("{create} {options}")).await?;
    // The target may lack that data center, which must not cost the keyspace its consistency.
    if let (Err(why), Some((others, option))) = (&created, without_leaders(options))
        && execute(to, &format!("{create} {others}")).await?.is_ok()
    {
        report(format!("the option {option}"), why.clone());
        created = Ok(());
    }
    if let Err(why) = created {
        if let Err(why) = execute(to, &create).await? {
            return Ok(Err(to.blame(&format!("cannot create {name}: {why}"))));
        }
        report(format!("the options {options}"), why);
    }
    let source = Some(literal(ours)).filter(|source| *source != replication);
    let source = source.map(|source| format!("; the source has {source}"));
    say(&format!(
        "{name}: created with the replication {replication}{}",
        source.unwrap_or_default()
    ));
    Ok(Ok(refused))
}

/// Creates the objects of a keyspace that the target lacks, and returns how many parts it refused.
pub(super) async fn create(
    to: &Cluster,
    keyspace: &str,
    described: &Described,
) -> Result<u64, Error> {
    let (name, mut refused) = (quote_identifier(keyspace), 0);
    let mut report = |refusals: Refusals| {
        for (what, why) in refusals {
            say(&format!("{name}: REFUSED {what}: {why}"));
            refused += 1;
        }
    };
    let mut annotations = Vec::new();
    for (_, kind, object, text) in described.iter().filter(|row| !is_internal(&row.2)) {
        let mut statements = statements(text.as_deref().unwrap_or_default()).into_iter();
        if let Some(statement) = statements.next().filter(|_| kind != "keyspace") {
            report(create_object(to, keyspace, kind, object, &statement).await?);
        }
        annotations.extend(statements.filter(|statement| annotated(statement).is_some()));
    }
    report(annotate(to, keyspace, &annotations).await?);
    Ok(refused)
}

/// A target that expires rows can delete one before its renewal or its other cells arrive. Returns whether it has warned.
pub(super) fn warn_of_expiry(table: &Table, columns: &[Declaration]) -> bool {
    let expires = columns.iter().any(|one| one.is_ttl);
    if expires {
        say(&format!(
            "{}: has a TTL column; if the target is Messina, set row_ttl_enabled: false on its nodes until you switch to it",
            table.quoted()
        ));
    }
    expires
}

/// What the target has refused, and why.
type Refusals = Vec<(String, String)>;

async fn create_object(
    to: &Cluster,
    keyspace: &str,
    kind: &str,
    object: &str,
    statement: &str,
) -> Result<Refusals, Error> {
    let name = quote_identifier(keyspace);
    if kind == "table" && is_compact(statement) {
        let is_missing = find_id(to, keyspace, object.trim_matches('"'))
            .await?
            .is_none();
        return Ok(Vec::from_iter(
            is_missing.then(|| (format!("the table {object}"), IS_COMPACT.to_owned())),
        ));
    }
    if kind == "table" && statement.contains(MASK) {
        say(&format!("{name}.{object}: {HAS_MASKS}"));
    }
    let mut statement = with_quoted_names(&if_not_exists(statement));
    if let Some(plain) = without_cdc_log(&statement).filter(|_| kind == "table")
        && execute(to, HAS_CDC_LOGS).await?.is_err()
    {
        say(&format!(
            "{name}.{object}: the target has no CDC logs, so the option cdc is left out"
        ));
        statement = plain;
    }
    let Err(why) = execute(to, &statement).await? else {
        return Ok(Vec::new());
    };
    if let Some(plain) = without_reduce_function(&statement)
        && execute(to, &plain).await?.is_ok()
    {
        say(&format!(
            "{name}.{object}: the target takes no REDUCEFUNC, which changes no result, so it is left out"
        ));
        return Ok(Vec::new());
    }
    // One option or constraint must not cost the table its rows.
    let Some((bare, options)) = without_options(&statement).filter(|_| kind == "table") else {
        return Ok(vec![(format!("the {kind} {object}"), why)]);
    };
    let (bare, additions) = without_additions(&bare);
    if let Err(why) = execute(to, &bare).await? {
        return Ok(vec![(format!("the table {object}"), why)]);
    }
    let table = cql_client::quote_table(keyspace, object.trim_matches('"'));
    let options = options
        .iter()
        .map(|option| (format!("the option {option}"), format!("WITH {option}")));
    let mut refusals = Vec::new();
    for (what, action) in options.chain(additions) {
        if let Err(why) = execute(to, &format!("ALTER TABLE {table} {action}")).await? {
            refusals.push((format!("{what} of the table {object}"), why));
        }
    }
    Ok(refusals)
}

/// Cassandra describes such a table only inside a comment.
fn is_compact(statement: &str) -> bool {
    statement.starts_with("/*") && statement.contains(" COMPACT STORAGE")
}

/// A comment or label up to its text. The comment of a table does not count, since it is also an option.
fn annotated(statement: &str) -> Option<String> {
    let is_annotation = ["COMMENT ON ", "SECURITY LABEL ON "]
        .iter()
        .any(|verb| statement.starts_with(verb));
    (is_annotation && !statement.starts_with("COMMENT ON TABLE ")).then(|| {
        let subject = String::from_iter(tokens(statement).take_while(|token| *token != "IS"));
        with_quoted_names(subject.trim_end())
    })
}

/// Sets the comments and labels of the objects that have none on the target.
async fn annotate(to: &Cluster, keyspace: &str, annotations: &[String]) -> Result<Refusals, Error> {
    let mut refusals = Vec::new();
    if annotations.is_empty() {
        return Ok(refusals);
    }
    let theirs: Described = to
        .query(
            &format!("DESCRIBE KEYSPACE {}", quote_identifier(keyspace)),
            (),
        )
        .await?;
    let theirs = theirs
        .iter()
        .flat_map(|row| &row.3)
        .flat_map(|text| statements(text));
    let present = BTreeSet::from_iter(theirs.filter_map(|statement| annotated(&statement)));
    for statement in annotations {
        if let Some(subject) = annotated(statement).filter(|subject| !present.contains(subject))
            && let Err(why) = execute(to, &with_quoted_names(statement)).await?
        {
            refusals.push((format!("the {subject}"), why));
        }
    }
    Ok(refusals)
}

/// A `CREATE AGGREGATE` as Cassandra takes it, if that is another text.
fn without_reduce_function(statement: &str) -> Option<String> {
    let tokens = Vec::from_iter(tokens(statement));
    let at = tokens.iter().position(|token| *token == "REDUCEFUNC")?;
    // A space and the name of the function follow the keyword.
    Some(tokens.get(..at)?.concat() + &tokens.get(at + 3..)?.concat())
}

/// The inner error is the reason for a refusal.
pub(super) async fn execute(to: &Cluster, statement: &str) -> Result<Result<(), String>, Error> {
    match Retry::default()
        .run(|| to.session.query_unpaged(statement, ()))
        .await
    {
        Ok(_) => Ok(Ok(())),
        Err(error) if WriteOutcome::of(&error) == WriteOutcome::Refused => {
            let mut why = describe_failure(&error);
            if matches!(
                error,
                ExecutionError::LastAttemptError(RequestAttemptError::DbError(
                    DbError::SyntaxError,
                    _
                ))
            ) {
                why = format!("the target does not know this syntax ({why})");
            }
            Ok(Err(why))
        }
        Err(error) => Err(to.blame(&describe_failure(&error))),
    }
}

pub(super) fn if_not_exists(statement: &str) -> String {
    let kinds = [
        "TABLE",
        "TYPE",
        "INDEX",
        "CUSTOM INDEX",
        "UNIQUE INDEX",
        "MATERIALIZED VIEW",
        "FUNCTION",
        "AGGREGATE",
        "TRIGGER",
    ];
    let changed = kinds.into_iter().find_map(|kind| {
        let rest = statement
            .trim_start()
            .strip_prefix(&format!("CREATE {kind} "))?;
        Some(format!(
            "CREATE {kind} IF NOT EXISTS {}",
            rest.trim_start_matches("IF NOT EXISTS ")
        ))
    });
    changed.unwrap_or_else(|| statement.to_owned())
}

/// A `CREATE TABLE` with `cdc = false`, if it has that option as a map.
fn without_cdc_log(statement: &str) -> Option<String> {
    let (_, options) = without_options(statement)?;
    let option = options
        .iter()
        .find(|option| option.starts_with("cdc = {"))?;
    Some(statement.replacen(option, "cdc = false", 1))
}

/// The options in the text after `WITH`.
pub(super) fn split_options(options: &str) -> Vec<&str> {
    let (mut parts, mut start) = (Vec::new(), 0);
    for (at, _) in options.match_indices(NEXT_OPTION) {
        let is_in_string = options[..at].matches('\'').count() % 2 == 1;
        if !is_in_string {
            parts.push(&options[start..at]);
            start = at + NEXT_OPTION.len();
        }
    }
    parts.push(&options[start..]);
    parts
}

/// A `CREATE TABLE` with only what cannot be altered, and its other options.
pub(super) fn without_options(statement: &str) -> Option<(String, Vec<&str>)> {
    let (columns, options) = statement
        .trim_end()
        .trim_end_matches(';')
        .split_once("\n) WITH ")?;
    let (fixed, others): (Vec<&str>, _) = split_options(options).into_iter().partition(|option| {
        let mode = option.strip_prefix("transactional_mode = ");
        option.starts_with("CLUSTERING ORDER") || mode.is_some_and(|mode| mode != "'off'")
    });
    let with = if fixed.is_empty() { "" } else { " WITH " };
    Some((format!("{columns}\n){with}{}", fixed.join(" AND ")), others))
}

/// The source's replication for a target with so many nodes in each data center.
fn fitted(source: &Replication, nodes: &BTreeMap<String, usize>) -> Replication {
    let factor = |value: &String| match value.split('/').next().and_then(|full| full.parse().ok()) {
        Some(factor) => factor,
        // A list of racks.
        None => value.split(',').count(),
    };
    let factors: BTreeMap<&String, usize> = source
        .iter()
        .filter(|(key, _)| *key != "class")
        .map(|(key, value)| (key, factor(value)))
        .collect();
    let highest = factors.values().copied().max().unwrap_or(usize::MAX);
    let entry = |key: &str, value: &dyn ToString| (key.to_owned(), value.to_string());
    if source
        .get("class")
        .is_some_and(|class| class.ends_with("SimpleStrategy"))
    {
        let factor = highest.min(nodes.values().sum());
        return [
            entry("class", &"SimpleStrategy"),
            entry("replication_factor", &factor),
        ]
        .into();
    }
    let has_same_names = nodes
        .keys()
        .any(|name| factors.get(name).is_some_and(|factor| *factor > 0));
    let centers = nodes.iter().filter_map(|(name, nodes)| {
        let wanted = if has_same_names {
            *factors.get(name)?
        } else {
            highest
        };
        Some(entry(name, &wanted.min(*nodes)))
    });
    centers
        .chain([entry("class", &"NetworkTopologyStrategy")])
        .collect()
}

fn literal(replication: &Replication) -> String {
    let mut entries: Vec<_> = replication.iter().collect();
    entries.sort_by_key(|(key, _)| *key != "class");
    let entry = |(key, value): (&String, &String)| {
        let value = value.trim_start_matches("org.apache.cassandra.locator.");
        format!("{}: {}", quote_literal(key), quote_literal(value))
    };
    format!("{{{}}}", joined(entries, ", ", entry))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(
        "class=SimpleStrategy replication_factor=5",
        "{'class': 'SimpleStrategy', 'replication_factor': '5'}"
    )]
    #[case(
        "class=SimpleStrategy replication_factor=9",
        "{'class': 'SimpleStrategy', 'replication_factor': '6'}"
    )]
    #[case(
        "class=NetworkTopologyStrategy a=3 z=5",
        "{'class': 'NetworkTopologyStrategy', 'a': '3'}"
    )]
    #[case(
        "class=NetworkTopologyStrategy y=2 z=3/1",
        "{'class': 'NetworkTopologyStrategy', 'a': '3', 'b': '2'}"
    )]
    #[case(
        "class=EverywhereStrategy",
        "{'class': 'NetworkTopologyStrategy', 'a': '4', 'b': '2'}"
    )]
    fn replication_fits_the_target(#[case] source: &str, #[case] expected: &str) {
        let pairs = source.split(' ').filter_map(|pair| pair.split_once('='));
        let source = pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        let nodes = [("a".to_owned(), 4), ("b".to_owned(), 2)].into();
        assert_eq!(literal(&fitted(&source, &nodes)), expected);
    }

    #[rstest]
    #[case("vector<frozen<list<int>>, 1>", "vector<list<int>, 1>", true)]
    #[case("vector<frozen<list<int>>, 1>", "vector<frozen<set<int>>, 1>", false)]
    #[case("vector<frozen<list<int>>, 1>", "vector<frozen<list<int>>, 2>", false)]
    #[case("map<int, frozen<place>>", "map<text, frozen<place>>", false)]
    fn types_are_compared_without_what_is_frozen(
        #[case] a: &str,
        #[case] b: &str,
        #[case] is_same: bool,
    ) {
        assert_eq!(
            is_same_type(&crate::fuzz::ty(a), &crate::fuzz::ty(b)),
            is_same
        );
    }

    #[test]
    fn the_data_center_of_leaders_is_taken_out_of_the_options_of_a_keyspace() {
        let others = "AND durable_writes = true AND consistency = 'global';";
        let all = others.replace("true", "true AND leader_data_center = 'east'");
        let option = "leader_data_center = 'east'".to_owned();
        assert_eq!(without_leaders(&all), Some((others.to_owned(), option)));
        assert_eq!(without_leaders(others), None);
    }

    #[test]
    fn a_table_with_compact_storage_is_recognized() {
        let compact = "/*\nWarning: omitted\n\nCREATE TABLE t (\n) WITH COMPACT STORAGE\n    AND cdc = false;\n*/";
        let regular = "CREATE TABLE t (\n) WITH comment = '/* COMPACT STORAGE */';";
        assert_eq!(
            [compact, regular].map(|text| is_compact(&statements(text)[0])),
            [true, false]
        );
    }

    #[test]
    fn a_cdc_log_is_left_out() {
        let plain = "CREATE TABLE t (\n) WITH comment = 'cdc = {}'\n    AND cdc = false;";
        let logged = plain.replace("false", "{'enabled': 'true'}");
        assert_eq!(without_cdc_log(&logged).as_deref(), Some(plain));
        assert_eq!(without_cdc_log(plain), None);
    }

    #[test]
    fn options_are_split_outside_of_strings() {
        let table = "CREATE TABLE t (\n    a int\n) WITH CLUSTERING ORDER BY (c DESC)\n    AND comment = 'x\n    AND y'\n    AND cdc = true;";
        let bare = "CREATE TABLE t (\n    a int\n) WITH CLUSTERING ORDER BY (c DESC)";
        let options = vec!["comment = 'x\n    AND y'", "cdc = true"];
        assert_eq!(without_options(table), Some((bare.to_owned(), options)));
    }

    #[test]
    fn a_table_without_its_options_is_still_transactional() {
        let table = "CREATE TABLE t (\n) WITH cdc = true\n    AND transactional_mode = 'full';";
        let bare = "CREATE TABLE t (\n) WITH transactional_mode = 'full'";
        assert_eq!(
            without_options(table),
            Some((bare.to_owned(), vec!["cdc = true"]))
        );
        let (bare, _) = without_options(&table.replace("full", "off")).unwrap();
        assert_eq!(bare, "CREATE TABLE t (\n)");
    }
}
