//! Semantic checking, from syntax tree to model; every rule of the language that is not grammar is here.
//!
//! Declarations of all files are collected first, so that their order, and the file they stand in, do not matter.

mod checker;
mod partitioner;
mod resolve;
mod tables;
mod types;

use std::collections::BTreeMap;

use cql_suggest::did_you_mean;

use crate::ast::{self, Item};
use crate::codes;
use crate::diagnostic::{self, Diagnostic};
use crate::model::{Keyspace, Model, RetiredTable};
use crate::options;
use crate::parse;
use crate::source::{Sources, Span};
use checker::{Checker, TypeKind};
pub(crate) use tables::order_word;

/// Parses and checks all files; the model holds everything that could be understood.
pub fn compile(sources: &Sources) -> (Model, Vec<Diagnostic>) {
    let mut diagnostics = Vec::new();
    let mut files = Vec::with_capacity(sources.len());
    for (id, file) in sources.iter() {
        let (tree, found) = parse::parse(id, &file.text);
        diagnostics.extend(found);
        files.push(tree);
    }
    let (model, found) = check(&files);
    diagnostics.extend(found);
    diagnostic::sort(&mut diagnostics);
    (model, diagnostics)
}

/// Checks parsed files together.
pub fn check(files: &[ast::File]) -> (Model, Vec<Diagnostic>) {
    let items: Vec<&Item> = files.iter().flat_map(|file| &file.items).collect();
    let mut checker = Checker::default();
    checker.collect_types(&items);
    checker.keyspaces(&items);
    checker.types(&items);
    checker.retired_tables(&items);
    for item in &items {
        if let Item::Table(table) = item {
            checker.table(table);
        }
    }
    checker.unused_types();
    (checker.model, checker.diagnostics)
}

impl Checker {
    fn keyspaces(&mut self, items: &[&Item]) {
        for item in items {
            let Item::Keyspace(keyspace) = item else {
                continue;
            };
            self.short_name(&keyspace.name, "a keyspace");
            if let Some(first) = self
                .model
                .keyspaces
                .iter()
                .find(|other| other.name == keyspace.name.text)
            {
                let message = format!("the keyspace `{}` is declared twice", keyspace.name.text);
                let diagnostic = Diagnostic::error(codes::S0106, keyspace.name.span, message)
                    .label("repeated here")
                    .also(first.span, "first defined here")
                    .help("remove one of them");
                self.report(diagnostic);
                continue;
            }
            let keyspace = self.keyspace(keyspace);
            self.model.keyspaces.push(keyspace);
        }
    }

    fn keyspace(&mut self, keyspace: &ast::Keyspace) -> Keyspace {
        const SETTINGS: [&str; 2] = ["replication", "durable_writes"];
        let class = |class: &str| BTreeMap::from([("class".to_owned(), class.to_owned())]);
        let mut replication = None;
        let mut durable_writes = true;
        for setting in &keyspace.block.members {
            let expected = match (setting.name.text.as_str(), &setting.value) {
                ("replication", ast::Value::Word(word)) if word.text == "local" => {
                    replication = Some(class("LocalStrategy"));
                    continue;
                }
                ("replication", ast::Value::Word(word)) if word.text == "everywhere" => {
                    replication = Some(class("EverywhereStrategy"));
                    continue;
                }
                ("replication", ast::Value::Map(entries, _)) => match options::flat(entries) {
                    Ok(entries) if entries.iter().any(|(key, _)| key == "class") => {
                        replication = Some(entries.into_iter().collect());
                        continue;
                    }
                    Ok(_) | Err(_) => "a map with a `class`",
                },
                ("replication", _) => "`local`, `everywhere` or a map with a `class`",
                ("durable_writes", ast::Value::Word(word))
                    if word.text == "true" || word.text == "false" =>
                {
                    durable_writes = word.text == "true";
                    continue;
                }
                ("durable_writes", _) => "`true` or `false`",
                (unknown, _) => {
                    let message = format!("unknown keyspace setting `{unknown}`");
                    let diagnostic = Diagnostic::error(codes::S0207, setting.name.span, message)
                        .did_you_mean(did_you_mean(unknown, SETTINGS))
                        .help("valid settings are `replication` and `durable_writes`");
                    self.report(diagnostic);
                    continue;
                }
            };
            let message = format!("invalid value for `{}`", setting.name.text);
            self.report(
                Diagnostic::error(codes::S0208, setting.value.span(), message)
                    .help(format!("write {expected}")),
            );
        }
        if replication.is_none()
            && keyspace
                .block
                .members
                .iter()
                .all(|setting| setting.name.text != "replication")
        {
            let message = format!("the keyspace `{}` has no replication", keyspace.name.text);
            let diagnostic = Diagnostic::error(codes::S0208, keyspace.name.span, message)
                .help("write `replication = local`, or a map with a `class`");
            self.report(diagnostic);
        }
        Keyspace {
            name: keyspace.name.text.clone(),
            doc: keyspace.margin.doc(),
            replication: replication.unwrap_or_default(),
            durable_writes,
            span: keyspace.name.span,
        }
    }

    fn retired_tables(&mut self, items: &[&Item]) {
        for item in items {
            if let Item::RetiredTable(table) = item {
                self.model.retired_tables.push(RetiredTable {
                    keyspace: table.name.keyspace.text.clone(),
                    name: table.name.name.text.clone(),
                    span: table.name.span(),
                });
            }
        }
    }

    fn unused_types(&mut self) {
        let unused: Vec<(String, TypeKind, Span)> = self
            .declared
            .iter()
            .filter(|(name, (kind, _))| !self.used.contains(*name) && *kind != TypeKind::User)
            .map(|((_, name), (kind, span))| (name.clone(), *kind, *span))
            .collect();
        for (name, kind, span) in unused {
            let message = format!("the {} `{name}` is never used", kind.word());
            self.report(
                Diagnostic::warning(codes::S0312, span, message)
                    .help("use it in a column, or remove it"),
            );
        }
    }
}
