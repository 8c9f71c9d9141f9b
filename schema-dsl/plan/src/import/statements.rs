//! The statements of a script, read one by one; one that cannot be read does not stop the next.

use std::collections::BTreeSet;

use cql_syntax::{CreateType, StatementKind};
use schema_compiler::clause::tokens::{Kind, Token};

use super::reader::{Imported, Reader};
use super::{annotations, derived, functions, properties, tables};
use crate::codes;
use crate::definition::{Field, Schema, UserType};
use crate::diagnostic::Diagnostic;
use crate::model::AnnotationKind;
use crate::options::LOG_SUFFIX;
use crate::source::FileId;

/// The first words of the statements to import. Others are not parsed, and may be of any dialect.
const IMPORTED: [&[&str]; 10] = [
    &["use"],
    &["create", "keyspace"],
    &["create", "type"],
    &["create", "table"],
    &["create", "columnfamily"],
    &["create", "index"],
    &["create", "custom", "index"],
    &["create", "unique", "index"],
    &["create", "materialized", "view"],
    &["alter", "table"],
];

/// Those that are imported if they parse, because released versions skip them in any dialect.
const OPTIONAL: [&[&str]; 6] = [
    &["create", "function"],
    &["create", "aggregate"],
    &["create", "or", "replace", "function"],
    &["create", "or", "replace", "aggregate"],
    &["comment", "on"],
    &["security", "label"],
];

/// How the statements begin that files can declare.
const ABOUT_ROWS: [&[&str]; 5] = [
    &["select"],
    &["insert"],
    &["update"],
    &["delete"],
    &["begin", "transaction"],
];

pub(super) fn read(file: FileId, text: &str, tokens: &[Token]) -> (Schema, Vec<Diagnostic>) {
    let mut reader = Reader {
        file,
        statement: "",
        offset: 0,
        keyspace: None,
        user_types: created_types(tokens),
        diagnostics: Vec::new(),
    };
    let mut schema = Schema::default();
    let mut is_in_transaction = false;
    for tokens in tokens.split(|token| token.kind == Kind::Punct(';')) {
        let Some((first, last)) = tokens.first().zip(tokens.last()) else {
            continue;
        };
        let is_optional = OPTIONAL.iter().any(|words| starts_with(tokens, words));
        let is_imported = is_optional || IMPORTED.iter().any(|words| starts_with(tokens, words));
        // A transaction gets one warning. It has no schema statements, so one that lacks its end hides none.
        let continues_transaction = is_in_transaction && !is_imported;
        is_in_transaction = (continues_transaction
            || starts_with(tokens, &["begin", "transaction"]))
            && !ends_transaction(tokens);
        if continues_transaction {
            continue;
        }
        if !is_imported {
            let (message, help) = if ABOUT_ROWS.iter().any(|words| starts_with(tokens, words)) {
                (
                    "this statement is not imported, because it has no name",
                    "to have it checked, declare it: `statement keyspace.name(parameters) $$ ... $$`",
                )
            } else {
                (
                    "this statement has no equivalent in the schema DSL",
                    "keyspaces, types, functions, tables, indexes and views are imported; anything else is skipped",
                )
            };
            reader.warn(codes::S0004, first.span, message, help);
            continue;
        }
        reader.offset = first.span.start;
        reader.statement = cql_syntax::Span::new(first.span.start, last.span.end).text(text);
        let _reported = statement(&mut reader, &mut schema, is_optional);
    }
    remove_cdc_logs(&mut schema);
    (schema, reader.diagnostics)
}

/// Tools that describe a schema from `system_schema` print a log like any table.
fn remove_cdc_logs(schema: &mut Schema) {
    let bases = schema
        .tables
        .iter()
        .filter(|table| table.options.cdc().is_some());
    let logs = BTreeSet::from_iter(
        bases.map(|base| (base.keyspace.clone(), format!("{}{LOG_SUFFIX}", base.name))),
    );
    schema.tables.retain(|table| {
        table.column("cdc$stream_id").is_none()
            || !logs.contains(&(table.keyspace.clone(), table.name.clone()))
    });
}

fn ends_transaction(tokens: &[Token]) -> bool {
    tokens.last_chunk::<2>().is_some_and(|last| {
        ["commit", "end"]
            .iter()
            .any(|word| starts_with(last, &[word, "transaction"]))
    })
}

fn starts_with(tokens: &[Token], words: &[&str]) -> bool {
    let is_word =
        |(token, word): (&Token, &&str)| matches!(&token.kind, Kind::Word(found) if found == word);
    tokens.len() >= words.len() && tokens.iter().zip(words).all(is_word)
}

fn statement(reader: &mut Reader<'_>, schema: &mut Schema, is_optional: bool) -> Imported<()> {
    let statement = match cql_syntax::parse_leniently(reader.statement) {
        Ok(statement) => statement,
        Err(error) if is_optional => {
            let message = format!("this statement is of another dialect: {}", error.kind);
            reader.warn(
                codes::S0004,
                reader.span(error.span),
                &message,
                "it is skipped",
            );
            return Ok(());
        }
        Err(error) => return reader.syntax_error(&error),
    };
    match &statement.kind {
        StatementKind::Use(keyspace) => reader.keyspace = Some(keyspace.text.to_string()),
        StatementKind::CreateKeyspace(create) => {
            reader.keyspace = Some(create.name.text.to_string());
            schema.keyspaces.push(properties::keyspace(reader, create));
        }
        StatementKind::CreateType(create) => schema.types.push(user_type(reader, create)?),
        StatementKind::CreateTable(create) => schema.tables.push(tables::table(reader, create)?),
        StatementKind::AlterTable(alter) => tables::alter(reader, alter, schema)?,
        StatementKind::CreateIndex(create) => derived::index(reader, create, schema)?,
        StatementKind::CreateView(create) => {
            let view = derived::view(reader, create, schema)?;
            schema.views.push(view);
        }
        StatementKind::CreateFunction(create) => functions::function(reader, create, schema)?,
        StatementKind::CreateAggregate(create) => functions::aggregate(reader, create, schema)?,
        StatementKind::Comment(comment) => {
            annotations::set(reader, AnnotationKind::Comment, comment, schema)?
        }
        StatementKind::SecurityLabel(label) => {
            annotations::set(reader, AnnotationKind::SecurityLabel, label, schema)?
        }
        _ => unreachable!("only the statements of `IMPORTED` and `OPTIONAL` are parsed"),
    }
    Ok(())
}

fn created_types(tokens: &[Token]) -> BTreeSet<String> {
    let statements = tokens.split(|token| token.kind == Kind::Punct(';'));
    let creations = statements.filter(|tokens| starts_with(tokens, &["create", "type"]));
    let names = creations.filter_map(|tokens| {
        let head = tokens
            .split(|token| token.kind == Kind::Punct('('))
            .next()?;
        match &head.last()?.kind {
            Kind::Word(name) | Kind::Name(name) => Some(name.clone()),
            Kind::Text(_) | Kind::Punct(_) => None,
        }
    });
    names.collect()
}

fn user_type(reader: &mut Reader<'_>, create: &CreateType) -> Imported<UserType> {
    let (keyspace, name) = reader.qualified_name(&create.name)?;
    let fields = create.fields.iter();
    let fields = fields.map(|(name, ty)| {
        Ok(Field {
            name: name.text.to_string(),
            ty: tables::ty(reader, ty, 0)?,
            span: reader.span(name.span),
        })
    });
    Ok(UserType {
        keyspace,
        name,
        fields: fields.collect::<Imported<_>>()?,
        span: reader.span(create.name.span()),
    })
}
