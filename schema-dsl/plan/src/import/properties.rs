//! The WITH clauses of keyspaces, tables and views.

use std::collections::BTreeMap;

use cql_syntax::{CreateKeyspace, Direction, Literal, Property, PropertyValue, TableOption};

use super::reader::{Imported, Reader};
use crate::ast::Order;
use crate::codes;
use crate::model::{Keyspace, TableId};
use crate::options::{OPTIONS, OptionKind, OptionValue, Options};

/// The value of a property.
pub(super) enum Value {
    Scalar(String),
    Map(Vec<(String, String)>),
}

impl Value {
    pub(super) fn of(property: &Property) -> Self {
        let text = |literal: &Literal| match literal {
            Literal::String(text) => text.to_string(),
            other => other.to_string(),
        };
        match &property.value.node {
            PropertyValue::Word(word) => Self::Scalar(word.text.to_string()),
            PropertyValue::Literal(literal) => Self::Scalar(text(literal)),
            PropertyValue::Map(entries) => {
                let entries = entries.iter();
                Self::Map(
                    entries
                        .map(|(key, value)| (text(&key.node), text(&value.node)))
                        .collect(),
                )
            }
        }
    }
}

pub(super) fn keyspace(reader: &mut Reader<'_>, create: &CreateKeyspace) -> Keyspace {
    let mut keyspace = Keyspace {
        span: reader.span(create.name.span),
        name: create.name.text.to_string(),
        doc: String::new(),
        replication: BTreeMap::new(),
        durable_writes: true,
        tablets: BTreeMap::new(),
        is_strongly_consistent: false,
        leader_data_center: None,
    };
    for property in &create.options {
        match (property.name.as_str(), Value::of(property)) {
            ("replication", Value::Map(entries)) => {
                keyspace.replication = entries.into_iter().collect()
            }
            ("tablets", Value::Map(entries)) => keyspace.tablets = entries.into_iter().collect(),
            ("durable_writes", Value::Scalar(word)) => keyspace.durable_writes = word != "false",
            ("consistency", Value::Scalar(word)) => {
                keyspace.is_strongly_consistent = word == "global"
            }
            ("leader_data_center", Value::Scalar(name)) => {
                keyspace.leader_data_center = Some(name).filter(|name| !name.is_empty())
            }
            ("fast_path", Value::Scalar(word)) if word == "simple" => {}
            _ => skip(reader, property),
        }
    }
    // The server's default depends on the number of nodes, which a file cannot know.
    if keyspace.replication.is_empty() {
        let default = [
            ("class", "NetworkTopologyStrategy"),
            ("replication_factor", "3"),
        ];
        keyspace.replication =
            BTreeMap::from(default.map(|(key, value)| (key.to_owned(), value.to_owned())));
        reader.warn(
            codes::S0207,
            keyspace.span,
            "the keyspace names no replication, so it is imported with three replicas in each data center",
            "lower the factor if a data center has fewer nodes",
        );
    }
    keyspace
}

/// The WITH clause of a table or view.
#[derive(Default)]
pub(super) struct With {
    pub(super) orders: BTreeMap<String, Order>,
    pub(super) comment: String,
    pub(super) id: Option<String>,
    pub(super) options: Options,
}

pub(super) fn with(reader: &mut Reader<'_>, options: &[TableOption]) -> Imported<With> {
    let mut with = With::default();
    for option in options {
        match option {
            TableOption::ClusteringOrder(columns, _) => {
                for (name, direction) in columns {
                    let order = match direction {
                        Direction::Ascending => Order::Ascending,
                        Direction::Descending => Order::Descending,
                    };
                    with.orders.insert(name.text.to_string(), order);
                }
            }
            TableOption::CompactStorage(span) => {
                return reader.fail(*span, "compact storage has no equivalent in the schema DSL");
            }
            TableOption::Property(property) => set(reader, property, &mut with),
        }
    }
    Ok(with)
}

fn set(reader: &mut Reader<'_>, property: &Property, with: &mut With) {
    let name = property.name.as_str();
    // This is YugabyteDB's name for the mode.
    let option = if name == "transactions" {
        "transactional_mode"
    } else {
        name
    };
    let spec = OPTIONS.iter().find(|spec| spec.cql == option);
    match (name, Value::of(property), spec) {
        ("comment", Value::Scalar(comment), _) => with.comment = comment,
        ("id", Value::Scalar(id), _) if TableId::parse(&id).is_some() => with.id = Some(id),
        ("extensions", Value::Map(entries), _) if entries.is_empty() => {}
        ("fast_path", Value::Scalar(word), _) if word == "keyspace" => {}
        ("transactional_migration_from", Value::Scalar(word), _) if word == "none" => {}
        ("transactions", Value::Map(entries), Some(spec)) => {
            if entries
                .iter()
                .any(|(key, value)| key == "enabled" && value.eq_ignore_ascii_case("true"))
            {
                with.options
                    .set
                    .push((spec, OptionValue::Text("full".to_owned())));
            }
        }
        (_, Value::Map(entries), Some(spec))
            if matches!(
                spec.kind,
                OptionKind::Map | OptionKind::BooleanOrMap | OptionKind::Caching
            ) =>
        {
            with.options.set.push((spec, OptionValue::Map(entries)));
        }
        (_, Value::Scalar(text), Some(spec)) => {
            let value = match spec.kind {
                OptionKind::Boolean | OptionKind::BooleanOrMap => {
                    OptionValue::Boolean(text.eq_ignore_ascii_case("true"))
                }
                OptionKind::Seconds | OptionKind::Milliseconds | OptionKind::Number => {
                    OptionValue::Number(text)
                }
                OptionKind::Text | OptionKind::Caching | OptionKind::Map => OptionValue::Text(text),
            };
            with.options.set.push((spec, value));
        }
        _ => skip(reader, property),
    }
}

fn skip(reader: &mut Reader<'_>, Property { name, .. }: &Property) {
    let message = format!(
        "the property `{}` has no equivalent in the schema DSL",
        name.text
    );
    reader.warn(
        codes::S0207,
        reader.span(name.span),
        &message,
        "it is skipped",
    );
}
