//! The schema and the token ranges of a snapshot, a backup or a live cluster. Field names are file format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::{
    Column, Internals, Keyspace, KeyspaceKind, Standby, Table, describe_index,
    describe_keyspace_only, describe_table, describe_type_in, is_staging_name,
};
use cql_types::{ComponentOrder, CqlType, Space, Token};
use node_auth::describe_grants;
use node_cluster::{ClusterState, Completeness, RestoreMarker, Tablet, TabletMap};
use node_env::{ColdCollect as _, ColdSort as _};
use node_storage::SpaceRange;
use serde::{Deserialize, Serialize};

use crate::chunk::ChunkInfo;
use crate::format::Id;
use crate::functions::{SavedFunction, saved_functions};

/// Each is `KEYSPACE` or `KEYSPACE.TABLE`; none means all.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names(pub Vec<String>);

impl Names {
    /// Whether a table is named; without one, whether anything of the keyspace is.
    #[must_use]
    pub fn has(&self, keyspace: &str, table: Option<&str>) -> bool {
        let is_it = |name: &String| match name.split_once('.') {
            Some((outer, inner)) => outer == keyspace && table.is_none_or(|table| table == inner),
            None => name == keyspace,
        };
        self.0.is_empty() || self.0.iter().any(is_it)
    }
}

/// User keyspaces and their base tables.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Catalog {
    /// By name.
    pub keyspaces: BTreeMap<String, SavedKeyspace>,
    /// By keyspace and name.
    pub tables: Vec<SavedTable>,
}

/// A keyspace without its tables.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedKeyspace {
    /// Its CREATE statement.
    pub create: String,
    /// Each comes after those that it uses.
    pub types: Vec<SavedType>,
    /// Its functions, and then its aggregates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub functions: Vec<SavedFunction>,
    /// COMMENT ON and SECURITY LABEL statements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub annotations: Vec<String>,
    /// GRANT statements.
    pub grants: Vec<String>,
}

/// A user type.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedType {
    /// Without quotes.
    pub name: String,
    /// The names and types that it was created with.
    pub fields: Vec<(String, String)>,
    /// Those that came by ALTER TYPE, which keys encode differently.
    pub added: Vec<(String, String)>,
    /// COMMENT ON and SECURITY LABEL statements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub annotations: Vec<String>,
}

/// A base table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedTable {
    /// Without quotes.
    pub keyspace: String,
    /// Without quotes.
    pub name: String,
    /// The name that it was saved under, if a restore knows it by another; see [`LiveTables`](crate::LiveTables).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_as: Option<String>,
    /// Its ID.
    pub id: Id,
    /// The version of its definition.
    pub version: Id,
    /// The time of its last truncation, in microseconds.
    pub truncation: i64,
    /// When it was created, if that was `WITH ID`. Release 0.5 has not saved this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_with_id: Option<i64>,
    /// See [`Table::renames`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub renames: u32,
    /// Its CREATE statement.
    pub create: String,
    /// Without a marker.
    pub comment: String,
    /// While it is being restored.
    pub restore: Option<RestoreMarker>,
    /// See [`Table::is_being_copied`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_being_copied: bool,
    /// Whether it is a standby that refuses all writers but its follower. A restore creates an ordinary table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_read_only: bool,
    /// See [`Table::is_followed`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_followed: bool,
    /// The key comes first, in its order.
    pub columns: Vec<SavedColumn>,
    /// The names of the columns that were ever dropped.
    pub dropped: Vec<String>,
    /// The user types that its columns use, at any depth.
    pub types: BTreeSet<String>,
    /// The signatures of the functions that its masks call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub functions: Vec<String>,
    /// COMMENT ON and SECURITY LABEL statements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub annotations: Vec<String>,
    /// Its indexes and views. Their rows are not saved, but built again.
    pub dependents: Vec<Dependent>,
    /// GRANT statements.
    pub grants: Vec<String>,
    /// Estimated bytes on disk, in a checkpoint or an export.
    pub disk_bytes: u64,
    /// Its data.
    pub ranges: Vec<SavedRange>,
}

fn is_zero<T: Default + PartialEq>(count: &T) -> bool {
    *count == T::default()
}

/// A column.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedColumn {
    /// Without quotes.
    pub name: String,
    /// Its kind, type and order: `clustering int desc`.
    pub definition: String,
    /// Its number in rows; `None` in the key.
    pub number: Option<u16>,
    /// If it was dropped and added again, the write time up to which its values are void.
    pub void_until: Option<i64>,
    /// Whether it has a mask.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_masked: bool,
}

/// An index or a materialized view.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Dependent {
    /// Without quotes.
    pub name: String,
    /// Its CREATE statement.
    pub create: String,
    /// The table that has its rows, unless it is an attached index.
    pub view: Option<String>,
    /// Whether that table is still being built.
    pub is_building: bool,
    /// Whether it is a unique index that restored rows violate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_violated: bool,
    /// GRANT statements for a view.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<String>,
}

/// A tablet replica, or the part of it that lies in one space.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SavedRange {
    /// The node that has it.
    pub host: Id,
    /// Its first token.
    pub first: i64,
    /// Its last token.
    pub last: i64,
    /// Its space on that node; 0 in the description of a cluster.
    pub space: u32,
    /// `None` until it is exported.
    pub chunks: Option<Vec<ChunkInfo>>,
}

impl SavedRange {
    pub(crate) const fn stored(&self) -> SpaceRange {
        SpaceRange {
            space: Space(self.space),
            first: Token(self.first),
            last: Token(self.last),
        }
    }
}

/// Whether ranges, which ascend by their first tokens, have all tokens from `first` to `last`.
pub fn covers<'r>(
    ranges: impl IntoIterator<Item = &'r SavedRange>,
    mut first: i64,
    last: i64,
) -> bool {
    for range in ranges {
        if range.first > first || range.last >= last {
            return range.first <= first;
        }
        first = first.max(range.last + 1);
    }
    false
}

/// Whether snapshots have the rows of a user table. Views are built again, and a CDC log begins anew.
pub(crate) fn is_saved(table: &Table) -> bool {
    table.view.is_none()
        && !table.is_cdc_log()
        && !is_staging_name(&table.name)
        && !table.is_standby_positions()
}

/// A catalog has a staging table only if that is asked for by its own name.
pub(crate) fn is_listed(table: &Table, names: &Names) -> bool {
    if is_staging_name(&table.name) {
        let name = format!("{}.{}", table.keyspace, table.name);
        return table.view.is_none() && names.0.contains(&name);
    }
    is_saved(table) && names.has(&table.keyspace, Some(&table.name))
}

/// The ranges of a table that a catalog lists.
type Ranges = fn(&ClusterState, &Table, &TabletMap) -> Vec<SavedRange>;

/// What this node stores completely.
pub(crate) fn local_ranges(
    state: &ClusterState,
    table: &Table,
    map: &TabletMap,
) -> Vec<SavedRange> {
    ranges_of_tablets(state, table, map.ranges())
}

/// The same for some tablets, each with its first token.
pub(crate) fn ranges_of_tablets<'t>(
    state: &ClusterState,
    table: &Table,
    tablets: impl Iterator<Item = (Token, &'t Tablet)>,
) -> Vec<SavedRange> {
    let (host, mut ranges) = (state.local.host_id, Vec::new());
    let spaces = state
        .space_assignments(table.id)
        .map_or(&[][..], |spaces| spaces);
    for (first, tablet) in tablets {
        if let Some((_, Completeness::Complete)) = tablet.storage_on(host) {
            let from = spaces
                .iter()
                .skip(spaces.partition_point(|one| one.last < first));
            ranges.extend(
                from.take_while(|one| one.first <= tablet.last_token)
                    .map(|one| SavedRange {
                        host: host.0.into(),
                        first: one.first.max(first).0,
                        last: one.last.min(tablet.last_token).0,
                        space: one.space.0,
                        chunks: None,
                    }),
            );
        }
    }
    ranges
}

/// The replicas that together have every acknowledged write.
pub(crate) fn replica_ranges(state: &ClusterState, _: &Table, map: &TabletMap) -> Vec<SavedRange> {
    let ranges = map.ranges().flat_map(|(first, tablet)| {
        let replicas = tablet
            .replica_sets()
            .write
            .iter()
            .filter(|one| !state.topology.is_excluded(one.host));
        replicas.map(move |one| SavedRange {
            host: one.host.0.into(),
            first: first.0,
            last: tablet.last_token.0,
            space: 0,
            chunks: None,
        })
    });
    ranges.collect()
}

impl Catalog {
    pub(crate) fn of(state: &ClusterState, names: &Names, ranges: Ranges) -> Self {
        let mut grants = BTreeMap::<_, Vec<_>>::new();
        for grant in describe_grants(&state.access) {
            grants
                .entry((grant.keyspace, grant.table))
                .or_default()
                .push(grant.statement);
        }
        let mut catalog = Self::default();
        for keyspace in state
            .schema
            .keyspaces()
            .filter(|one| one.kind == KeyspaceKind::User && names.has(&one.name, None))
        {
            let name = keyspace.name.to_string();
            let mut grants_on = |table| {
                grants
                    .remove(&(Some(name.clone()), table))
                    .unwrap_or_default()
            };
            for table in keyspace.tables.values().filter(|one| is_listed(one, names)) {
                let mut saved = SavedTable {
                    grants: grants_on(Some(table.name.to_string())),
                    ranges: state
                        .tablets
                        .get(table.id)
                        .map(|map| ranges(state, table, map))
                        .unwrap_or_default(),
                    ..SavedTable::of(state, keyspace, table)
                };
                for one in saved.dependents.iter_mut().filter(|one| one.view.is_some()) {
                    one.grants = grants_on(one.view.clone());
                }
                catalog.tables.push(saved);
            }
            let (create, annotations) = split_annotations(describe_keyspace_only(keyspace));
            let saved = SavedKeyspace {
                create,
                annotations,
                functions: saved_functions(keyspace),
                types: saved_types(keyspace),
                grants: grants_on(None),
            };
            catalog.keyspaces.insert(name, saved);
        }
        catalog
    }

    /// The schema of all user keyspaces, without ranges.
    #[must_use]
    pub fn of_schema(state: &ClusterState) -> Self {
        Self::of(state, &Names::default(), |_, _, _| Vec::new())
    }

    /// The table of that name.
    #[must_use]
    pub fn table(&self, keyspace: &str, name: &str) -> Option<&SavedTable> {
        self.tables
            .iter()
            .find(|table| table.name == name && table.keyspace == keyspace)
    }

    /// Keeps only what is named.
    ///
    /// # Errors
    /// A name matches nothing.
    pub fn select(&mut self, names: &Names) -> Result<(), String> {
        for name in &names.0 {
            match name.split_once('.') {
                Some((keyspace, table)) if self.table(keyspace, table).is_none() => {
                    let mut own = self.tables.iter().filter(|one| one.keyspace == keyspace);
                    if let Some(one) = own.find(|one| one.saved_as.as_deref() == Some(table)) {
                        return Err(format!(
                            "the table that was saved as `{name}` is now `{}`; give that name",
                            one.full_name()
                        ));
                    }
                    let hint = if table.ends_with(cql_schema::cdc::LOG_SUFFIX) {
                        "CDC logs are not saved"
                    } else {
                        "views and indexes go with their base tables"
                    };
                    return Err(format!("there is no user table `{name}`; {hint}"));
                }
                None if !self.keyspaces.contains_key(name) => {
                    return Err(format!("there is no user keyspace `{name}`"));
                }
                Some(_) | None => {}
            }
        }
        self.keyspaces.retain(|name, _| names.has(name, None));
        self.tables
            .retain(|table| names.has(&table.keyspace, Some(&table.name)));
        Ok(())
    }

    /// The ranges of all tables.
    pub fn ranges(&self) -> impl Iterator<Item = &SavedRange> {
        self.tables.iter().flat_map(|table| &table.ranges)
    }

    /// The distinct chunks of all ranges.
    #[must_use]
    pub fn chunks(&self) -> BTreeSet<ChunkInfo> {
        self.ranges()
            .flat_map(|range| range.chunks.iter().flatten().copied())
            .collect()
    }
}

/// The CREATE statement of a description, and the statements that follow it.
fn split_annotations(description: String) -> (String, Vec<String>) {
    // Most descriptions have one statement, and need no parsing.
    let parsed = description
        .contains(";\n")
        .then(|| cql_syntax::parse_statements(&description));
    let Some(Ok(statements)) = parsed else {
        return (description, Vec::new());
    };
    let mut texts = statements
        .iter()
        .map(|one| format!("{};", one.span.text(&description)));
    (texts.next().unwrap_or_default(), texts.collect())
}

fn saved_types(keyspace: &Keyspace) -> Vec<SavedType> {
    let mut types = Vec::from_iter(keyspace.types.values());
    types.cold_sort_by_key(|def| {
        CqlType::Udt {
            def: Arc::clone(def),
            frozen: true,
        }
        .depth()
    });
    let saved = types.into_iter().map(|def| {
        let mut fields = Vec::from_iter(
            def.fields
                .iter()
                .map(|(name, ty)| (name.to_string(), ty.to_string())),
        );
        let added = fields.split_off(fields.len() - def.added);
        SavedType {
            name: def.name.to_string(),
            fields,
            added,
            annotations: split_annotations(describe_type_in(keyspace, def)).1,
        }
    });
    saved.collect()
}

fn saved_column(column: &Column) -> SavedColumn {
    let order = if column.order == ComponentOrder::Desc {
        " desc"
    } else {
        ""
    };
    SavedColumn {
        name: column.name.to_string(),
        definition: format!("{} {}{order}", column.kind.as_str(), column.ty),
        number: (!column.is_key()).then_some(column.number.0),
        void_until: column.void_until.map(|time| time.0),
        is_masked: column.mask.is_some(),
    }
}

impl SavedTable {
    fn of(state: &ClusterState, keyspace: &Keyspace, table: &Table) -> Self {
        let dependent = |name: &str, create, view: Option<&Arc<Table>>| Dependent {
            name: name.to_owned(),
            create,
            view: view.map(|view| view.name.to_string()),
            is_building: view.is_some_and(|view| !state.is_view_built(view.id)),
            is_violated: view.is_some_and(|view| state.view_violation(view.id).is_some()),
            grants: Vec::new(),
        };
        let indexes = table.indexes().iter().map(|index| {
            dependent(
                &index.name,
                describe_index(table, index),
                index.table.and_then(|id| state.schema.table_by_id(id)),
            )
        });
        let views = state.schema.views_of(table).filter(|view| !view.is_index());
        let views = views.map(|view| {
            dependent(
                &view.name,
                split_annotations(describe_table(view, Internals::Hide)).0,
                Some(view),
            )
        });
        let is_used = |name: &&Arc<str>| {
            table
                .columns()
                .iter()
                .any(|column| column.ty.references_udt(&table.keyspace, name))
        };
        let masks = table
            .columns()
            .iter()
            .filter_map(|column| column.mask.as_ref()?.user_function(keyspace));
        let (comment, restore) = (state.comment_of(table), state.restore_of(table));
        // The command finds the comment in the statement by its text, which ends with the marker.
        let marked = restore.map(|marker| {
            let mut marked = table.clone();
            marked.options.comment = format!("{comment}{marker}");
            marked
        });
        let described = describe_table(marked.as_ref().unwrap_or(table), Internals::Hide);
        let (create, annotations) = split_annotations(described);
        Self {
            keyspace: table.keyspace.to_string(),
            name: table.name.to_string(),
            saved_as: None,
            id: table.id.0.into(),
            version: table.version.into(),
            truncation: state.truncation(table.id).0,
            created_with_id: state.created_with_id(table.id).map(|time| time.0),
            renames: table.renames,
            create,
            annotations,
            functions: masks
                .map(|function| function.signature().to_string())
                .collect(),
            comment: comment.to_owned(),
            restore,
            is_being_copied: table.is_being_copied(),
            is_read_only: table.standby().is_some_and(Standby::refuses_others),
            is_followed: table.is_followed(),
            columns: table.columns().iter().map(saved_column).collect(),
            dropped: table
                .dropped
                .iter()
                .map(|column| column.name.to_string())
                .collect(),
            types: keyspace
                .types
                .keys()
                .filter(is_used)
                .map(ToString::to_string)
                .cold_collect(),
            dependents: indexes.chain(views).collect(),
            grants: Vec::new(),
            disk_bytes: 0,
            ranges: Vec::new(),
        }
    }

    /// `KEYSPACE.TABLE`.
    #[must_use]
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.keyspace, self.name)
    }

    /// Why it may have only a part of its rows, in words that follow "is" or "was".
    #[must_use]
    pub const fn why_partial(&self) -> Option<&'static str> {
        if self.restore.is_some() {
            Some("being restored")
        } else if self.is_being_copied {
            Some("being copied from its source")
        } else {
            None
        }
    }

    /// Whether it is a counter table.
    #[must_use]
    pub fn has_counters(&self) -> bool {
        self.columns
            .iter()
            .any(|column| matches!(&*column.definition, "regular counter" | "static counter"))
    }

    pub(crate) fn spaces(&self) -> BTreeSet<Space> {
        self.ranges.iter().map(|range| Space(range.space)).collect()
    }
}
