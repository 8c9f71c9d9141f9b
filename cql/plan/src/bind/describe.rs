//! DESCRIBE, which the server answers from the schema: the statements that would make it again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;

use cql_schema::{
    Index, Internals, Keyspace, KeyspaceKind, Schema, Signature, Table, UserAggregate,
    UserFunction, describe_aggregate, describe_function, describe_index, describe_keyspace_only,
    describe_table_in, describe_type_in, describe_virtual_table,
};
use cql_syntax::{DescribeTarget, Name, QualifiedName};
use cql_types::{CqlType, UdtType, quoted};

use crate::error::{DiagnosticCode, PlanError};
use crate::plan::DescribePlan;

/// What a row describes. Its text is made only if the row is on the page that is asked for.
#[derive(Debug)]
pub struct DescribedObject<'s>(&'s Keyspace, Part<'s>);

#[derive(Debug)]
enum Part<'s> {
    Keyspace,
    Type(&'s UdtType),
    Table(&'s Table, Internals),
    Index(&'s Table, &'s Index),
    Function(&'s UserFunction),
    Aggregate(&'s UserAggregate),
    /// The kind and the signature of a function or aggregate, without its definition.
    Signature(&'static str, &'s Signature),
    /// The kind and the name of an object, without its definition.
    Name(&'static str, &'s str),
}

impl DescribedObject<'_> {
    /// Its cells.
    #[must_use]
    pub fn row(&self) -> Vec<String> {
        let Self(keyspace, part) = self;
        let cells = |kind: &str, name: &dyn Display, definition: Option<String>| {
            let names = [
                quoted(&keyspace.name).into_owned(),
                kind.to_owned(),
                name.to_string(),
            ];
            names.into_iter().chain(definition).collect()
        };
        let (kind, name, definition) = match *part {
            Part::Function(one) => {
                return cells("function", &one.signature(), Some(describe_function(one)));
            }
            Part::Aggregate(one) => {
                return cells("aggregate", &one.signature(), Some(describe_aggregate(one)));
            }
            Part::Signature(kind, signature) => return cells(kind, signature, None),
            Part::Keyspace => (
                "keyspace",
                &*keyspace.name,
                Some(describe_keyspace_only(keyspace)),
            ),
            Part::Type(def) => ("type", &*def.name, Some(describe_type_in(keyspace, def))),
            Part::Table(table, _) if keyspace.kind == KeyspaceKind::Virtual => {
                ("table", &*table.name, Some(describe_virtual_table(table)))
            }
            Part::Table(table, internals) => (
                if table.view.is_some() {
                    "materialized_view"
                } else {
                    "table"
                },
                &*table.name,
                Some(describe_table_in(keyspace, table, internals)),
            ),
            Part::Index(table, index) => {
                ("index", &*index.name, Some(describe_index(table, index)))
            }
            Part::Name(kind, name) => (kind, name, None),
        };
        cells(kind, &quoted(name), definition)
    }
}

impl DescribePlan {
    /// What the rows of the answer describe; the cluster is no part of a schema.
    ///
    /// # Errors
    /// `INVALID` when what is described does not exist.
    pub fn objects<'a>(
        &'a self,
        schema: &'a Schema,
    ) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        let describer = Describer { plan: self, schema };
        match &self.target {
            DescribeTarget::Schema => Ok(describer.schema(&[KeyspaceKind::User])),
            DescribeTarget::FullSchema => Ok(describer.schema(&[
                KeyspaceKind::User,
                KeyspaceKind::System,
                KeyspaceKind::Virtual,
            ])),
            DescribeTarget::Keyspaces => Ok(keyspaces(schema)
                .map(|keyspace| DescribedObject(keyspace, Part::Name("keyspace", &keyspace.name)))
                .collect()),
            DescribeTarget::Tables => describer.names("table", |keyspace| {
                base_tables(keyspace).map(|table| &*table.name).collect()
            }),
            DescribeTarget::Types => describer.names("type", |keyspace| {
                keyspace.types.keys().map(|name| &**name).collect()
            }),
            DescribeTarget::Functions => describer.signatures("function", |one| &one.functions),
            DescribeTarget::Aggregates => describer.signatures("aggregate", |one| &one.aggregates),
            DescribeTarget::Cluster => Ok(Vec::new()),
            DescribeTarget::Keyspace(name) => {
                let keyspace = describer.keyspace(name.as_ref())?;
                Ok(describer.whole_keyspace(keyspace))
            }
            DescribeTarget::OnlyKeyspace(name) => Ok(vec![DescribedObject(
                describer.keyspace(name.as_ref())?,
                Part::Keyspace,
            )]),
            DescribeTarget::Table(name) => {
                let keyspace = describer.keyspace(name.keyspace.as_ref())?;
                match keyspace
                    .table(name.name.as_str())
                    .filter(|table| table.view.is_none())
                {
                    Some(table) => Ok(describer.with_dependents(keyspace, table)),
                    None => Err(missing("Table", name, "keyspace ", keyspace)
                        .with_code(DiagnosticCode::Table)
                        .did_you_mean(name.name.as_str(), keyspace.table_names())),
                }
            }
            DescribeTarget::Type(name) => {
                let keyspace = describer.keyspace(name.keyspace.as_ref())?;
                match keyspace.types.get(name.name.as_str()) {
                    Some(def) => Ok(vec![DescribedObject(keyspace, Part::Type(def))]),
                    None => Err(missing("User defined type", name, "", keyspace)
                        .did_you_mean(name.name.as_str(), keyspace.types.keys().map(|n| &**n))),
                }
            }
            DescribeTarget::Function(name) => {
                describer.overloads("function", name, |one| &one.functions, Part::Function)
            }
            DescribeTarget::Aggregate(name) => {
                describer.overloads("aggregate", name, |one| &one.aggregates, Part::Aggregate)
            }
            DescribeTarget::Index(name) => {
                let keyspace = describer.keyspace(name.keyspace.as_ref())?;
                match keyspace.index(name.name.as_str()) {
                    Some((table, index)) => {
                        Ok(vec![DescribedObject(keyspace, Part::Index(table, index))])
                    }
                    None => Err(missing("Table for existing index", name, "", keyspace)),
                }
            }
            DescribeTarget::View(name) => {
                let keyspace = describer.keyspace(name.keyspace.as_ref())?;
                match keyspace
                    .table(name.name.as_str())
                    .filter(|table| table.view.is_some())
                {
                    Some(view) => Ok(vec![describer.table(keyspace, view)]),
                    None => Err(missing("Materialized view", name, "", keyspace)),
                }
            }
            DescribeTarget::Named(name) => describer.named(name),
        }
    }
}

/// Selects the functions or the aggregates of a keyspace.
type Overloads<T> = fn(&Keyspace) -> &BTreeMap<Signature, Arc<T>>;

/// A DESCRIBE and the schema it looks at.
struct Describer<'a> {
    plan: &'a DescribePlan,
    schema: &'a Schema,
}

impl<'a> Describer<'a> {
    /// The keyspace of that name, or that of the session.
    fn keyspace(&self, name: Option<&Name>) -> Result<&'a Keyspace, PlanError> {
        let Some(text) = name.map(Name::as_str).or(self.plan.keyspace.as_deref()) else {
            return Err(
                PlanError::invalid("No keyspace specified and no current keyspace")
                    .with_code(DiagnosticCode::Keyspace)
                    .help("USE a keyspace first, or name one"),
            );
        };
        match self.schema.keyspace(text) {
            Some(keyspace) => Ok(keyspace),
            None => {
                let known = self.schema.keyspaces().map(|keyspace| &*keyspace.name);
                let error = PlanError::invalid(format!("'{text}' not found in keyspaces"))
                    .with_code(DiagnosticCode::Keyspace)
                    .did_you_mean(text, known);
                Err(match name {
                    Some(name) => error.at(name.span),
                    None => error,
                })
            }
        }
    }

    fn internals(&self) -> Internals {
        if self.plan.internals {
            Internals::Show
        } else {
            Internals::Hide
        }
    }

    fn schema(&self, kinds: &[KeyspaceKind]) -> Vec<DescribedObject<'a>> {
        keyspaces(self.schema)
            .filter(|keyspace| kinds.contains(&keyspace.kind))
            .flat_map(|keyspace| self.whole_keyspace(keyspace))
            .collect()
    }

    /// The keyspace, then its types in an order in which they can be made, its functions, its aggregates and its tables.
    fn whole_keyspace(&self, keyspace: &'a Keyspace) -> Vec<DescribedObject<'a>> {
        let mut rows = vec![DescribedObject(keyspace, Part::Keyspace)];
        rows.extend(
            in_order_of_use(keyspace)
                .into_iter()
                .map(|def| DescribedObject(keyspace, Part::Type(def))),
        );
        let functions = by_name(keyspace.functions.values(), |one| &one.name).into_iter();
        rows.extend(functions.map(|one| DescribedObject(keyspace, Part::Function(one))));
        let aggregates = by_name(keyspace.aggregates.values(), |one| &one.name).into_iter();
        rows.extend(aggregates.map(|one| DescribedObject(keyspace, Part::Aggregate(one))));
        rows.extend(
            by_name(base_tables(keyspace), |table| &table.name)
                .into_iter()
                .flat_map(|table| self.with_dependents(keyspace, table)),
        );
        rows
    }

    /// A table, then its indexes, then its materialized views.
    fn with_dependents(
        &self,
        keyspace: &'a Keyspace,
        table: &'a Table,
    ) -> Vec<DescribedObject<'a>> {
        let indexes = by_name(table.indexes(), |index| &index.name).into_iter();
        let views = by_name(
            self.schema.views_of(table).filter(|view| !view.is_index()),
            |view| &view.name,
        )
        .into_iter();
        let mut rows = vec![self.table(keyspace, table)];
        rows.extend(indexes.map(|index| DescribedObject(keyspace, Part::Index(table, index))));
        rows.extend(views.map(|view| self.table(keyspace, view)));
        rows
    }

    fn table(&self, keyspace: &'a Keyspace, table: &'a Table) -> DescribedObject<'a> {
        DescribedObject(keyspace, Part::Table(table, self.internals()))
    }

    /// The names of one kind of object in the session's keyspace, or in all.
    fn names(
        &self,
        kind: &'static str,
        names: impl Fn(&Keyspace) -> Vec<&str>,
    ) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        self.listed(|keyspace| {
            by_name(names(keyspace), |name| name)
                .into_iter()
                .map(|name| DescribedObject(keyspace, Part::Name(kind, name)))
                .collect()
        })
    }

    /// The same for functions or aggregates.
    fn signatures<T: 'a>(
        &self,
        kind: &'static str,
        all: Overloads<T>,
    ) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        self.listed(|keyspace| {
            by_name(all(keyspace).keys(), |one| &one.name)
                .into_iter()
                .map(|one| DescribedObject(keyspace, Part::Signature(kind, one)))
                .collect()
        })
    }

    fn listed(
        &self,
        rows: impl Fn(&'a Keyspace) -> Vec<DescribedObject<'a>>,
    ) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        match &self.plan.keyspace {
            Some(_) => self.keyspace(None).map(rows),
            None => Ok(keyspaces(self.schema).flat_map(rows).collect()),
        }
    }

    /// All functions or aggregates of one name.
    fn overloads<T>(
        &self,
        kind: &str,
        name: &QualifiedName,
        all: Overloads<T>,
        part: fn(&'a T) -> Part<'a>,
    ) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        let (keyspace, text) = (self.keyspace(name.keyspace.as_ref())?, name.name.as_str());
        let found = all(keyspace)
            .iter()
            .filter(|(signature, _)| *signature.name == *text);
        let rows = Vec::from_iter(found.map(|(_, one)| DescribedObject(keyspace, part(one))));
        if rows.is_empty() {
            let known = all(keyspace).keys().map(|signature| &*signature.name);
            return Err(missing(&format!("User defined {kind}"), name, "", keyspace)
                .did_you_mean(text, known));
        }
        Ok(rows)
    }

    /// A keyspace, else a table of the session's keyspace.
    fn named(&self, name: &QualifiedName) -> Result<Vec<DescribedObject<'a>>, PlanError> {
        let text = name.name.as_str();
        if name.keyspace.is_none() {
            if let Some(keyspace) = self.schema.keyspace(text) {
                return Ok(self.whole_keyspace(keyspace));
            }
            if self.plan.keyspace.is_none() {
                return self.keyspace(Some(&name.name)).map(|_| Vec::new());
            }
        }
        let keyspace = self.keyspace(name.keyspace.as_ref())?;
        match (keyspace.table(text), keyspace.index(text)) {
            (Some(table), _) => Ok(self.with_dependents(keyspace, table)),
            (None, Some((table, index))) => {
                Ok(vec![DescribedObject(keyspace, Part::Index(table, index))])
            }
            (None, None) => Err(PlanError::invalid(format!(
                "'{text}' not found in keyspace '{}'",
                keyspace.name
            ))
            .at(name.name.span)
            .did_you_mean(text, keyspace.table_names())),
        }
    }
}

fn base_tables(keyspace: &Keyspace) -> impl Iterator<Item = &Table> {
    keyspace
        .tables
        .values()
        .filter(|table| table.view.is_none() && !table.is_cdc_log())
        .filter(|table| !table.is_standby_positions())
        .map(|table| &**table)
}

fn missing(what: &str, name: &QualifiedName, of: &str, keyspace: &Keyspace) -> PlanError {
    let (name, span) = (name.name.as_str(), name.name.span);
    PlanError::invalid(format!(
        "{what} '{name}' not found in {of}'{}'",
        keyspace.name
    ))
    .at(span)
}

/// Sorts by name, ignoring case as Cassandra does. Names that differ only in case keep their order.
fn by_name<T>(objects: impl IntoIterator<Item = T>, name: impl Fn(&T) -> &str) -> Vec<T> {
    let mut objects = Vec::from_iter(objects);
    objects.sort_by_cached_key(|object| name(object).to_lowercase());
    objects
}

fn keyspaces(schema: &Schema) -> impl Iterator<Item = &Keyspace> {
    let all = schema.keyspaces().map(|keyspace| -> &Keyspace { keyspace });
    by_name(all, |keyspace| &keyspace.name).into_iter()
}

/// The types of a keyspace, each behind those that its fields use.
fn in_order_of_use(keyspace: &Keyspace) -> Vec<&UdtType> {
    // Here Cassandra does not ignore case, and its bytes are signed.
    let mut types = Vec::from_iter(keyspace.types.values());
    types.sort_by_cached_key(|def| Vec::from_iter(def.name.bytes().map(u8::cast_signed)));
    let mut order = TypeOrder::default();
    types.into_iter().for_each(|def| order.add(def));
    order.types
}

#[derive(Default)]
struct TypeOrder<'k> {
    seen: BTreeSet<&'k str>,
    types: Vec<&'k UdtType>,
}

impl<'k> TypeOrder<'k> {
    fn add(&mut self, def: &'k UdtType) {
        if self.seen.insert(&def.name) {
            def.fields.iter().for_each(|(_, ty)| self.add_used(ty));
            self.types.push(def);
        }
    }

    fn add_used(&mut self, ty: &'k CqlType) {
        match ty {
            CqlType::Udt { def, .. } => self.add(def),
            CqlType::List { element, .. }
            | CqlType::Set { element, .. }
            | CqlType::Vector { element, .. } => self.add_used(element),
            CqlType::Map { key, value, .. } => {
                self.add_used(key);
                self.add_used(value);
            }
            CqlType::Tuple(parts) => parts.iter().for_each(|part| self.add_used(part)),
            _ => {}
        }
    }
}
