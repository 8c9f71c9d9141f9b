//! The rules of a secondary index.

use std::collections::{BTreeMap, BTreeSet};

use cql_suggest::did_you_mean;

use super::checker::Checker;
use crate::ast::{self, Name, Role};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Column, Form, Home, Index, IndexPart, Model, Native, Table, Type};
use crate::options::{BOOLEAN, Rule, check_entry};

const CLASSES: [&str; 3] = ["sai", "sasi", "vector_index"];

const TEXT_OPTIONS: &[(&str, Rule)] = &[
    ("case_sensitive", BOOLEAN),
    ("normalize", BOOLEAN),
    ("ascii", BOOLEAN),
];

const UNIQUE_OPTIONS: &[(&str, Rule)] = &[("case_sensitive", BOOLEAN)];

const VECTOR_OPTIONS: &[(&str, Rule)] = &[
    (
        "similarity_function",
        Rule::Word(&["cosine", "dot_product", "euclidean"]),
    ),
    ("maximum_node_connections", Rule::UpTo(512)),
    ("construction_beam_width", Rule::UpTo(4_096)),
    ("search_beam_width", Rule::UpTo(4_096)),
    ("search_width", Rule::Between(0.1, 100.0)),
    ("optimize_for", Rule::Word(&["latency", "recall"])),
];

const SASI_OPTIONS: &[(&str, Rule)] = &[
    ("mode", Rule::Word(&["PREFIX", "CONTAINS", "SPARSE"])),
    ("analyzed", BOOLEAN),
    ("analyzer_class", Rule::Any),
    ("is_literal", BOOLEAN),
    ("max_compaction_flush_memory_in_mb", Rule::Whole),
    ("case_sensitive", BOOLEAN),
    ("normalize_lowercase", BOOLEAN),
    ("normalize_uppercase", BOOLEAN),
    ("delimiter", Rule::Any),
    ("tokenization_enable_stemming", BOOLEAN),
    ("tokenization_skip_stop_words", BOOLEAN),
    ("tokenization_locale", Rule::Any),
    ("tokenization_normalize_lowercase", BOOLEAN),
    ("tokenization_normalize_uppercase", BOOLEAN),
];

/// The indexes of a table that is not yet in the model.
pub(super) fn check(checker: &mut Checker, table: &Table, written: &[&ast::Index]) -> Vec<Index> {
    let mut indexes: Vec<Index> = Vec::new();
    for written in written {
        checker.member_name(&table.keyspace, &written.name, "an index");
        let index = match index(table, written, &mut checker.diagnostics) {
            Ok(index) => index,
            Err(diagnostic) => {
                checker.report(*diagnostic);
                continue;
            }
        };
        if let Some(span) = written.unique
            && let Some((cause, help)) = unique_refusal(&checker.model, table, &index)
        {
            let message = format!("the index `{}` cannot be unique: {cause}", index.name);
            checker.report(Diagnostic::error(codes::S0603, span, message).help(help));
        }
        let neighbors = checker
            .model
            .tables
            .iter()
            .filter(|other| other.keyspace == table.keyspace);
        let mut earlier = neighbors.flat_map(|other| &other.indexes).chain(&indexes);
        let same_name = earlier.find(|other| other.name == index.name);
        let is_duplicate = |other: &&Index| {
            other.is_like(&index) || (other.covers_same(&index) && index.kind() == Some("sai"))
        };
        let (first, message, help) = match (same_name, indexes.iter().find(is_duplicate)) {
            (Some(first), _) => (
                first.span,
                "is declared twice",
                "rename one of them: the names of indexes are unique in their keyspace",
            ),
            (None, Some(first)) => (first.span, "duplicates another index", "remove one of them"),
            (None, None) => {
                indexes.push(index);
                continue;
            }
        };
        let message = format!("the index `{}` {message}", index.name);
        checker.report(
            Diagnostic::error(codes::S0602, index.span, message)
                .also(first, "first defined here")
                .help(help),
        );
    }
    indexes
}

/// The column of a table that an index or view names.
pub(super) fn column<'a>(table: &'a Table, name: &Name) -> Result<&'a Column, Box<Diagnostic>> {
    table.column(&name.text).ok_or_else(|| {
        let live = table
            .columns
            .iter()
            .filter(|column| column.role != Role::Retired);
        let message = format!("`{}` has no column `{}`", table.full_name(), name.text);
        let diagnostic = Diagnostic::error(codes::S0601, name.span, message)
            .did_you_mean(did_you_mean(
                &name.text,
                live.map(|column| column.name.as_str()),
            ))
            .help("name a column of the table that is not retired");
        Box::new(diagnostic)
    })
}

fn index(
    table: &Table,
    written: &ast::Index,
    diagnostics: &mut Vec<Diagnostic>,
) -> Result<Index, Box<Diagnostic>> {
    check_more_columns(table, written)?;
    let column = column(table, &written.column)?;
    let part = written.part.as_ref().map(|part| {
        IndexPart::of_keyword(&part.text).ok_or_else(|| {
            let message = format!("unknown part of a collection `{}`", part.text);
            let diagnostic = Diagnostic::error(codes::S0603, part.span, message)
                .did_you_mean(did_you_mean(
                    &part.text,
                    IndexPart::ALL.map(IndexPart::keyword),
                ))
                .help("write `keys`, `values`, `entries` or `full`");
            Box::new(diagnostic)
        })
    });
    let class = written
        .class
        .as_ref()
        .map(|class| match class.text.as_str() {
            "sasi" => Index::SASI.to_owned(),
            other => other.to_owned(),
        });
    let mut index = Index {
        name: written.name.text.clone(),
        column: column.name.clone(),
        more_columns: written
            .more_columns
            .iter()
            .map(|name| name.text.clone())
            .collect(),
        part: part.transpose()?,
        is_unique: written.unique.is_some(),
        is_local: written.local.is_some(),
        class,
        options: BTreeMap::new(),
        doc: written.margin.doc(),
        span: written.name.span,
    };
    // A class with a package may be a plugin of Cassandra.
    if let (Some(class), Some(kind)) = (&written.class, index.kind())
        && !CLASSES.contains(&kind)
        && !kind.contains('.')
    {
        let diagnostic = Diagnostic::error(
            codes::S0604,
            class.span,
            format!("unknown index class `{kind}`"),
        )
        .did_you_mean(did_you_mean(kind, CLASSES))
        .help("write `sai`, `sasi`, `vector_index`, or a class with its package");
        return Err(Box::new(diagnostic));
    }
    if !index.is_unique
        && let Some((cause, help)) = refusal(table, column, &index)
    {
        let message = format!("cannot index `{}`: {cause}", column.name);
        return Err(Box::new(
            Diagnostic::error(codes::S0603, written.column.span, message).help(help),
        ));
    }
    let keys = match (index.kind(), &column.ty) {
        (Some("sai" | "vector_index"), Type::Vector(..)) => Some(VECTOR_OPTIONS),
        (Some("sai"), _) => Some(TEXT_OPTIONS),
        (Some("sasi"), _) => Some(SASI_OPTIONS),
        (None, _) if index.is_unique => Some(UNIQUE_OPTIONS),
        _ => None,
    };
    for setting in written.options.iter().flat_map(|block| &block.members) {
        let (key, value) = (&setting.name, &setting.value);
        if index.kind().is_none() && !index.is_unique {
            let diagnostic = Diagnostic::error(
                codes::S0604,
                key.span,
                "an index without a class has no options",
            );
            return Err(Box::new(diagnostic.help("add `using sai`")));
        }
        let any = [(key.text.as_str(), Rule::Any)];
        diagnostics.extend(check_entry(&index.name, key, value, keys.unwrap_or(&any)));
        let text = value.text().unwrap_or_default().to_owned();
        if index.options.insert(key.text.clone(), text).is_some() {
            let message = format!("the option `{}` is set twice", key.text);
            diagnostics.push(
                Diagnostic::error(codes::S0105, key.span, message).help("remove one of them"),
            );
        }
    }
    Ok(index)
}

fn check_more_columns(table: &Table, written: &ast::Index) -> Result<(), Box<Diagnostic>> {
    for name in &written.more_columns {
        column(table, name)?;
        if written.unique.is_none() {
            let diagnostic = Diagnostic::error(
                codes::S0603,
                name.span,
                "only a unique index has several columns",
            );
            return Err(Box::new(
                diagnostic.help("add `unique`, or declare an index for each column"),
            ));
        }
    }
    Ok(())
}

/// Why CQL refuses to make the index unique, and what to do.
fn unique_refusal(
    model: &Model,
    table: &Table,
    index: &Index,
) -> Option<(&'static str, &'static str)> {
    let is_strongly_consistent = model.keyspace(&table.keyspace)?.is_strongly_consistent
        || table.options.transactional_mode().is_some();
    let columns = || index.columns().filter_map(|name| table.column(name));
    let mut has_duration = false;
    for column in columns() {
        column
            .ty
            .walk(&mut |ty| has_duration |= *ty == Type::Native(Native::Duration));
    }
    Some(if !is_strongly_consistent {
        (
            "its table is eventually consistent",
            "add `options { transactional_mode = full }`",
        )
    } else if index.is_local || index.class.is_some() {
        ("it is local or has a class", "remove `local` and `using`")
    } else if table.options.number("default_ttl") > Some(0) {
        ("its values would expire", "remove `default_ttl`")
    } else if table.has_counters() || has_duration {
        (
            "counters and durations cannot be indexed",
            "remove the index",
        )
    } else if index.part.is_some_and(|part| part != IndexPart::Full)
        || columns().any(|column| column.role == Role::Static || column.ty.is_multi_cell())
    {
        (
            "it has a column that is static or not frozen, or a part of one",
            "name whole columns with one value in each row",
        )
    } else if BTreeSet::from_iter(index.columns()).len() <= index.more_columns.len() {
        ("it names a column twice", "remove one of them")
    } else {
        return None;
    })
}

/// Why CQL refuses the index, and what to do.
fn refusal(table: &Table, column: &Column, index: &Index) -> Option<(&'static str, &'static str)> {
    use IndexPart::{Entries, Full, Keys, Values};
    let mut has_duration = false;
    column
        .ty
        .walk(&mut |ty| has_duration |= *ty == Type::Native(Native::Duration));
    let is_only_key =
        column.role == Role::Partition && table.with_role(Role::Partition).count() == 1;
    let is_for_vectors = matches!(index.kind(), Some("sai" | "vector_index"));
    Some(match (&column.ty, index.part) {
        (Type::Unknown, _) => return None,
        _ if table.home != Home::Distributed => {
            ("only distributed tables have indexes", "remove the index")
        }
        _ if table.has_counters() => ("the table has counters", "remove the index"),
        _ if is_only_key => (
            "it is the whole partition key",
            "remove the index: queries by this column need none",
        ),
        _ if has_duration => ("durations are not ordered", "use `bigint`"),
        _ if index.is_local && index.class.is_some() => {
            ("a local index has no class", "remove `local` or `using`")
        }
        (Type::Vector(element, _), None)
            if is_for_vectors && **element == Type::Native(Native::Float) =>
        {
            return None;
        }
        (Type::Vector(..), _) => (
            "only vectors of `float` are indexed, for similarity search",
            "write `using sai` on a `vector<float, n>`",
        ),
        _ if index.kind() == Some("vector_index") => ("it is not a vector", "write `using sai`"),
        (
            Type::User {
                form: Form::Cells, ..
            },
            _,
        ) => ("it is a user-defined type that is not frozen", "freeze it"),
        (Type::Map(.., Form::Cells), None | Some(Keys | Values | Entries))
        | (Type::List(_, Form::Cells) | Type::Set(_, Form::Cells), None | Some(Values))
        | (
            Type::Map(.., Form::Frozen) | Type::List(_, Form::Frozen) | Type::Set(_, Form::Frozen),
            Some(Full),
        ) => return None,
        (
            Type::Map(.., Form::Frozen) | Type::List(_, Form::Frozen) | Type::Set(_, Form::Frozen),
            _,
        ) => (
            "a frozen collection is indexed as a whole",
            "write `full(column)`",
        ),
        (_, None) => return None,
        (_, Some(Full)) => ("`full` is for frozen collections", "name the column alone"),
        (_, Some(Keys | Entries)) => ("only maps have keys and entries", "name the column alone"),
        (_, Some(Values)) => ("it is not a collection", "name the column alone"),
    })
}
