//! A schema as CQL knows it, without enums, named tuples and history.
//!
//! It is read from CREATE statements or made of a [`Model`], so that a cluster and the files can be compared.

use std::fmt;

use crate::ast::{Order, Role};
use crate::model::{
    self, Annotated, Annotations, Constraint, Form, Index, Keyspace, Mask, Model, View,
};
use crate::names;
use crate::options::Options;
use crate::source::Span;

/// Keyspaces and what they hold.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    pub keyspaces: Vec<Keyspace>,
    /// Each behind those that it uses.
    pub types: Vec<UserType>,
    pub tables: Vec<Table>,
    /// The comment of a view is its `doc`, never an option.
    pub views: Vec<View>,
    /// An aggregate is behind its functions.
    pub functions: Vec<Function>,
    pub annotations: Annotations,
}

/// A function or aggregate. CQL refuses `frozen` around its types, so they have none.
pub type Function = model::Function<Type>;

#[derive(Clone, Debug)]
pub struct UserType {
    pub keyspace: String,
    pub name: String,
    pub fields: Vec<Field>,
    pub span: Span,
}

#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub ty: Type,
    pub span: Span,
}

#[derive(Clone, Debug)]
pub struct Table {
    pub keyspace: String,
    pub name: String,
    /// Key columns are in the order of their key; dropped ones are retired.
    pub columns: Vec<Column>,
    pub comment: String,
    pub id: Option<String>,
    /// Without the comment.
    pub options: Options,
    pub indexes: Vec<Index>,
    pub former_names: Vec<String>,
    pub span: Span,
}

impl Table {
    /// `keyspace.name`, as CQL writes it.
    pub fn qualified(&self) -> String {
        names::qualified(&self.keyspace, &self.name)
    }

    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(move |column| column.role == role)
    }

    /// The partition key, then the clustering key.
    pub fn key(&self) -> impl Iterator<Item = &Column> {
        self.with_role(Role::Partition)
            .chain(self.with_role(Role::Clustering))
    }

    /// The static and regular columns.
    pub fn values(&self) -> impl Iterator<Item = &Column> {
        self.with_role(Role::Static)
            .chain(self.with_role(Role::Regular))
    }

    /// The column of that name, unless it is dropped.
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns
            .iter()
            .find(|column| column.name == name && column.role != Role::Retired)
    }
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: Type,
    pub role: Role,
    pub order: Order,
    pub mask: Option<Mask>,
    pub constraints: Vec<Constraint>,
    pub is_ttl: bool,
    pub former_names: Vec<String>,
    pub span: Span,
}

impl Column {
    /// Do both have the same role, order and type?
    pub fn is_stored_like(&self, other: &Self) -> bool {
        (self.role, self.order) == (other.role, other.order) && self.ty.stores_like(&other.ty)
    }
}

/// A type as CQL writes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Type {
    /// A native or user-defined type, by its name without quotes.
    Named(String),
    /// `frozen`, a collection, `tuple` or `vector`, with what stands in angle brackets.
    Composed(String, Vec<Type>),
    /// The dimensions of a vector, or the quoted class of a custom type.
    Literal(String),
}

impl Type {
    /// Is it a list, set or map without `frozen` around it?
    pub fn is_bare_collection(&self) -> bool {
        matches!(self, Self::Composed(name, _) if matches!(name.as_str(), "list" | "set" | "map"))
    }

    /// Is it a list, set or map with `frozen` around it?
    pub fn is_frozen_collection(&self) -> bool {
        matches!(self, Self::Composed(name, inner) if name == "frozen" && inner.iter().any(Self::is_bare_collection))
    }

    fn of(model: &Model, ty: &model::Type) -> Self {
        let of = |ty| Self::of(model, ty);
        let composed = |name: &str, arguments| Self::Composed(name.to_owned(), arguments);
        let (inner, form) = match ty {
            model::Type::List(element, form) => (composed("list", vec![of(element)]), *form),
            model::Type::Set(element, form) => (composed("set", vec![of(element)]), *form),
            model::Type::Map(key, value, form) => {
                (composed("map", vec![of(key), of(value)]), *form)
            }
            model::Type::Tuple(elements) => (
                composed("tuple", elements.iter().map(of).collect()),
                Form::Frozen,
            ),
            model::Type::Record(name) => {
                let fields = model
                    .tuple(name)
                    .into_iter()
                    .flat_map(|tuple| &tuple.fields);
                (
                    composed("tuple", fields.map(|field| of(&field.ty)).collect()),
                    Form::Frozen,
                )
            }
            model::Type::Vector(element, dimensions) => {
                return composed(
                    "vector",
                    vec![of(element), Self::Literal(dimensions.to_string())],
                );
            }
            model::Type::User { name, form, .. } => (Self::Named(name.clone()), *form),
            model::Type::Native(_) | model::Type::Enum(_) | model::Type::Unknown => {
                return Self::Named(model.cql_type(ty));
            }
        };
        match form {
            Form::Frozen => composed("frozen", vec![inner]),
            Form::Cells => inner,
        }
    }

    /// Are they equal apart from `frozen`? Inside of another type it changes no value.
    pub fn has_same_values(&self, other: &Self) -> bool {
        match (self.thawed(), other.thawed()) {
            (Self::Composed(a, inner), Self::Composed(b, others)) => {
                a == b
                    && inner.len() == others.len()
                    && inner.iter().zip(others).all(|(a, b)| a.has_same_values(b))
            }
            (a, b) => a == b,
        }
    }

    /// Are they the same type for a column, where `frozen` decides between one cell and many?
    pub fn stores_like(&self, other: &Self) -> bool {
        let is_whole = |ty: &Self| matches!(ty, Self::Composed(..)) && !ty.is_bare_collection();
        self.has_same_values(other) && is_whole(self) == is_whole(other)
    }

    /// What `frozen` stands around, or the type itself.
    pub fn thawed(&self) -> &Self {
        match self {
            Self::Composed(name, arguments) if name == "frozen" => {
                arguments.first().map_or(self, Self::thawed)
            }
            Self::Composed(..) | Self::Named(_) | Self::Literal(_) => self,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => f.write_str(&names::cql(name)),
            Self::Literal(text) => f.write_str(text),
            Self::Composed(name, arguments) => {
                let arguments: Vec<String> = arguments.iter().map(Self::to_string).collect();
                write!(f, "{name}<{}>", arguments.join(", "))
            }
        }
    }
}

impl Schema {
    pub fn keyspace(&self, name: &str) -> Option<&Keyspace> {
        self.keyspaces.iter().find(|one| one.name == name)
    }

    /// All indexes, each with its table.
    pub fn indexes(&self) -> impl Iterator<Item = (&Table, &Index)> {
        self.tables
            .iter()
            .flat_map(|table| table.indexes.iter().map(move |index| (table, index)))
    }

    pub fn user_type(&self, keyspace: &str, name: &str) -> Option<&UserType> {
        self.types
            .iter()
            .find(|one| one.keyspace == keyspace && one.name == name)
    }

    pub fn table(&self, keyspace: &str, name: &str) -> Option<&Table> {
        self.tables
            .iter()
            .find(|one| one.keyspace == keyspace && one.name == name)
    }

    pub fn view(&self, keyspace: &str, name: &str) -> Option<&View> {
        self.views
            .iter()
            .find(|one| one.keyspace == keyspace && one.name == name)
    }

    pub fn function(&self, keyspace: &str, name: &str, parameters: &[Type]) -> Option<&Function> {
        self.functions
            .iter()
            .find(|one| has_signature(one, keyspace, name, parameters))
    }

    /// Where the object of a comment or label is declared, if it exists.
    pub fn place(&self, target: &Annotated) -> Option<Span> {
        Some(match target {
            Annotated::Keyspace(name) => self.keyspace(name)?.span,
            Annotated::Type(keyspace, ty) => self.user_type(keyspace, ty)?.span,
            Annotated::Field(keyspace, ty, name) => {
                let fields = &self.user_type(keyspace, ty)?.fields;
                fields.iter().find(|field| field.name == *name)?.span
            }
            Annotated::Table(keyspace, table) => self.table(keyspace, table)?.span,
            Annotated::Column(keyspace, table, name) => {
                self.table(keyspace, table)?.column(name)?.span
            }
        })
    }

    /// What a model without errors declares.
    pub fn of(model: &Model) -> Self {
        let views = model.views.iter().map(|view| {
            let (doc, options) = split_comment(&view.doc, &view.options);
            View {
                doc,
                options,
                ..view.clone()
            }
        });
        Self {
            keyspaces: model.keyspaces.clone(),
            types: model
                .user_types
                .iter()
                .map(|ty| user_type(model, ty))
                .collect(),
            tables: model
                .tables
                .iter()
                .map(|described| table(model, described))
                .collect(),
            views: views.collect(),
            functions: model
                .functions
                .iter()
                .map(|one| function(model, one))
                .collect(),
            annotations: model.annotations.clone(),
        }
    }
}

/// `keyspace.name(types)`
pub fn signature(function: &Function) -> String {
    let types = Vec::from_iter(function.parameters.iter().map(ToString::to_string));
    let name = names::qualified(&function.keyspace, &function.name);
    format!("{name}({})", types.join(", "))
}

pub fn has_signature(function: &Function, keyspace: &str, name: &str, parameters: &[Type]) -> bool {
    (function.keyspace.as_str(), function.name.as_str()) == (keyspace, name)
        && function.parameters.len() == parameters.len()
        && function
            .parameters
            .iter()
            .zip(parameters)
            .all(|(a, b)| a.has_same_values(b))
}

pub fn function(model: &Model, function: &model::Function) -> Function {
    let ty = |ty| Type::of(model, ty).thawed().clone();
    Function {
        keyspace: function.keyspace.clone(),
        name: function.name.clone(),
        doc: function.doc.clone(),
        parameters: function.parameters.iter().map(ty).collect(),
        ty: ty(&function.ty),
        kind: function.kind.clone(),
        span: function.span,
    }
}

fn split_comment(doc: &str, options: &Options) -> (String, Options) {
    let mut rest = options.clone();
    rest.set.retain(|(spec, _)| spec.name != "comment");
    (options.text("comment").unwrap_or(doc).to_owned(), rest)
}

fn user_type(model: &Model, ty: &model::Fields) -> UserType {
    let fields = ty.fields.iter().map(|field| {
        let frozen = Type::of(model, &field.ty);
        let ty = if field.is_unfrozen {
            frozen.thawed().clone()
        } else {
            frozen
        };
        Field {
            name: field.name.clone(),
            ty,
            span: field.span,
        }
    });
    UserType {
        keyspace: ty.keyspace.clone().unwrap_or_default(),
        name: ty.name.clone(),
        fields: fields.collect(),
        span: ty.span,
    }
}

fn table(model: &Model, table: &model::Table) -> Table {
    let columns = table.columns.iter().map(|column| Column {
        name: column.name.clone(),
        ty: Type::of(model, &column.ty),
        role: column.role,
        order: column.order,
        mask: column.mask.clone(),
        constraints: column.constraints.clone(),
        is_ttl: column.is_ttl,
        former_names: column.former_names.clone(),
        span: column.span,
    });
    let (comment, options) = split_comment(&table.doc, &table.options);
    Table {
        keyspace: table.keyspace.clone(),
        name: table.name.clone(),
        columns: columns.collect(),
        comment,
        id: (!table.cluster_chooses_id).then(|| table.id.to_string()),
        options,
        indexes: table.indexes.clone(),
        former_names: table.former_names.clone(),
        span: table.span,
    }
}
