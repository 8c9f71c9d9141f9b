//! Semantic checking, from syntax tree to model; every rule of the language that is not grammar is here.
//!
//! Declarations of all files are collected first, so that their order, and the file they stand in, do not matter.

mod annotations;
mod cdc;
mod checker;
mod constraints;
mod extensions;
mod former_names;
mod functions;
mod indexes;
mod keyspaces;
mod masks;
mod partitioner;
mod resolve;
mod statements;
mod system_attributes;
mod tables;
mod types;
mod views;

use crate::ast::{self, Item};
use crate::codes;
use crate::diagnostic::{self, Diagnostic};
use crate::model::{Model, RetiredTable};
use crate::parse;
use crate::source::{Sources, Span};
use checker::{Checker, TypeKind};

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
    checker.keyspaces(&items);
    checker.collect_types(&items);
    checker.types(&items);
    checker.retired_tables(&items);
    functions::check(&mut checker, &items);
    annotations::check(&mut checker, &items);
    for item in &items {
        if let Item::Table(table) = item {
            checker.table(table);
        }
    }
    for item in &items {
        if let Item::View(view) = item {
            views::check(&mut checker, view);
        }
    }
    former_names::check(&mut checker, &items);
    statements::check(&mut checker, &items);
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
            let keyspace = keyspaces::check(keyspace, &mut self.diagnostics);
            self.model.keyspaces.push(keyspace);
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
