//! The statements that take the target to the source's definitions, or a step closer.
//!
//! The planner knows only names, and removes all that it is not asked for. So names that another table or column needs
//! are cleared first, and what belongs to the operator is hidden from it.

use std::collections::{BTreeMap, BTreeSet};

use cql_client::described::tokens;
use schema_plan::ast::Role;
use schema_plan::definition::{Schema, Table};
use schema_plan::diff::{self, Change, Context};
use schema_plan::model::{FunctionKind, View};
use schema_plan::names::{cql, qualified};
use schema_plan::options::CdcOptions;
use schema_plan::plan::{self, Live, Plan, Product, Server};

use super::attempts::Step;
use super::builds::{Built, Kind};
use super::link::misfit;
use super::matching::{Alignment, Match, REMEDY};
use super::options::{self, Hashes, MODE};
use super::snapshot::{Snapshot, is_strong, parse};
use crate::error::Error;

#[derive(Debug, Default)]
pub(super) struct Round {
    /// Only the first of these schema changes is certain to apply. On other products than Messina, there is one.
    pub(super) changes: Vec<Vec<Step>>,
    /// What no statement can change.
    pub(super) obstacles: Vec<String>,
    /// Whether it would do more without [`Alignment::holds_back`].
    pub(super) has_held_back: bool,
}

pub(super) struct Planner<'a> {
    pub(super) source: &'a Snapshot,
    pub(super) target: &'a Snapshot,
    pub(super) server: &'a Server,
    pub(super) request: Alignment<'a>,
    /// What the source has built, unless that is all.
    pub(super) built: Option<&'a Built>,
    /// The source's IDs of the tables that the target lacked at first. They may have been created without options.
    pub(super) new: &'a BTreeSet<String>,
}

/// A name for the moment between two renames.
fn spare_name(is_taken: impl Fn(&str) -> bool) -> String {
    let mut names = (0_u32..).map(|number| format!("renamed_{number}"));
    names.find(|name| !is_taken(name)).unwrap_or_default()
}

impl Planner<'_> {
    pub(super) fn next_round(&self, mut matches: Vec<Match<'_>>) -> Result<Round, Error> {
        let mut first = self.clear_dependent_names(&matches);
        for one in &mut matches {
            let renames = self.clear_column_names(one);
            first.extend(renames.map_err(|error| one.blame(error))?);
        }
        first.extend(self.clear_table_names(&mut matches));
        let live = if first.is_empty() {
            Some(self.target.live.clone())
        } else {
            plan::description_after(&self.target.live, &first, self.server)
                .map(|text| parse(text).0)
        };
        let first = Vec::from_iter(first.into_iter().map(|text| Step {
            text,
            is_essential: true,
        }));
        let Some(mut live) = live else {
            return Ok(Round {
                changes: vec![first],
                ..Round::default()
            });
        };
        matches.retain(|one| one.target.is_none() || one.theirs.is_some());
        let (mut wanted, mut has_held_back) = self.wanted_schema(&live.schema, &matches);
        self.hide_own(&mut live.schema, &wanted, &matches);
        has_held_back |= self.hold_back(&live, &mut wanted, &matches);
        let plan = plan::plan(&live, &wanted, self.server);
        let obstacles = plan.obstacles.iter().map(|one| one.difference.clone());
        Ok(Round {
            changes: schema_changes(first, &plan, &matches),
            obstacles: obstacles.collect(),
            has_held_back,
        })
    }

    /// Drops the indexes and views of tables that are no longer followed, if the source has given their names to others.
    fn clear_dependent_names(&self, matches: &[Match<'_>]) -> Vec<String> {
        let mut statements = Vec::new();
        let followed = || matches.iter().filter(|one| !one.is_excluded);
        let current = BTreeSet::from_iter(followed().filter_map(|one| Some(&one.target?.id)));
        let links = self.request.followed.values();
        for (id, link) in links.filter(|(id, _)| !current.contains(id)) {
            let stored = self.target.with_id(id);
            let Some(theirs) = stored.and_then(|stored| self.target.side(stored)) else {
                continue;
            };
            let keyspace = &theirs.table.keyspace;
            let tables = || {
                let tables = followed().map(|one| one.ours.table);
                tables.filter(|table| table.keyspace == *keyspace)
            };
            for name in theirs.table.indexes.iter().map(|index| &index.name) {
                let mut needed = tables().flat_map(|table| &table.indexes);
                if link.indexes.contains_key(name) && needed.any(|index| index.name == *name) {
                    statements.push(format!("DROP INDEX {}", qualified(keyspace, name)));
                }
            }
            for name in link.views.keys() {
                let view = theirs.schema.view(keyspace, name);
                let ours = self.source.live.schema.view(keyspace, name);
                let user = ours.map_or(name, |view| &view.base);
                if view.is_some_and(|view| view.base == theirs.table.name)
                    && tables().any(|table| table.name == *user)
                {
                    let view = qualified(keyspace, name);
                    statements.push(format!("DROP MATERIALIZED VIEW {view}"));
                }
            }
        }
        statements
    }

    /// Renames each column whose name a renamed one needs.
    fn clear_column_names(&self, one: &mut Match<'_>) -> Result<Vec<String>, Error> {
        let (ours, columns, mut statements) = (one.ours.table, &mut one.columns, Vec::new());
        let Some(theirs) = one.theirs else {
            return Ok(statements);
        };
        let renamed = columns.kept.iter().filter(|(our, their)| our != their);
        for name in Vec::from_iter(renamed.map(|(our, _)| our.clone())) {
            if self.server.product != Product::Messina && ours.key().all(|key| key.name != name) {
                return Err(
                    format!("the source has renamed it or one of its columns. {REMEDY}").into(),
                );
            }
            if theirs.table.column(&name).is_none() {
                continue;
            }
            let spare = spare_name(|spare| {
                let mut all = ours.columns.iter().chain(&theirs.table.columns);
                all.any(|column| column.name == spare) || columns.has_target(spare)
            });
            if let Some(holder) = columns.kept.values_mut().find(|their| **their == name) {
                holder.clone_from(&spare);
            } else if let Some(time) = columns.obsolete.remove(&name) {
                columns.obsolete.insert(spare.clone(), time);
            } else {
                return Err(misfit(&name));
            }
            let table = theirs.table.qualified();
            statements.push(format!(
                "ALTER TABLE {table} RENAME {} TO {spare}",
                cql(&name)
            ));
        }
        Ok(statements)
    }

    /// Renames each table whose name another needs.
    fn clear_table_names(&self, matches: &mut [Match<'_>]) -> Vec<String> {
        let (mut statements, mut spares) = (Vec::new(), Vec::<String>::new());
        let schemas = [self.source, self.target].map(|one| &one.live.schema);
        for one in matches {
            let keyspace = &one.ours.table.keyspace;
            if one.name == one.ours.table.name
                || one.ours.schema.table(keyspace, &one.name).is_none()
            {
                continue;
            }
            let spare = spare_name(|spare| {
                let is_in = |schema: &&Schema| {
                    schema.table(keyspace, spare).is_some()
                        || schema.view(keyspace, spare).is_some()
                };
                schemas.iter().any(is_in) || spares.iter().any(|other| other == spare)
            });
            let table = qualified(keyspace, &one.name);
            statements.push(format!("ALTER TABLE {table} RENAME TO {spare}"));
            one.name.clone_from(&spare);
            spares.push(spare);
        }
        statements
    }

    /// The source's definitions with what the target keeps of its own, and whether CDC images are held back.
    fn wanted_schema(&self, live: &Schema, matches: &[Match<'_>]) -> (Schema, bool) {
        let (source, mut has_held_back) = (&self.source.live.schema, false);
        let mut wanted = Schema {
            keyspaces: live.keyspaces.clone(),
            types: source.types.clone(),
            functions: source.functions.clone(),
            ..Schema::default()
        };
        for function in &mut wanted.functions {
            // It changes no result.
            if let FunctionKind::Aggregate(aggregate) = &mut function.kind
                && self.server.product == Product::Cassandra
            {
                aggregate.reduce_function = None;
            }
        }
        for one in matches {
            let mut table = self.wanted_table(one);
            if self.request.holds_back && !one.is_excluded {
                let theirs = one.theirs.map(|theirs| &theirs.table.options);
                has_held_back |= options::hold_back_images(&mut table.options, theirs);
            }
            let views = source.views.iter().filter(|view| has_base(view, &table));
            for mut view in views.cloned() {
                if let Some(theirs) = live.view(&view.keyspace, &view.name) {
                    (view.doc, view.options) = options::merged(
                        (&view.doc, &view.options),
                        (&theirs.doc, &theirs.options),
                        one.link.views.get(&view.name),
                        self.server.product,
                    );
                }
                wanted.views.push(view);
            }
            wanted.tables.push(table);
        }
        let mut annotations = source.annotations.clone();
        annotations.retain(|(subject, _), _| wanted.place(subject).is_some());
        wanted.annotations = annotations;
        (wanted, has_held_back)
    }

    fn wanted_table(&self, one: &Match<'_>) -> Table {
        let (ours, product) = (one.ours.table, self.server.product);
        let mut table = Table {
            id: None,
            former_names: Vec::from_iter((one.name != ours.name).then(|| one.name.clone())),
            ..ours.clone()
        };
        // A column whose predecessor is still there comes in the next round, with its indexes and views.
        table.columns.retain(|column| {
            column.role != Role::Retired && !one.columns.obsolete.contains_key(&column.name)
        });
        let present = BTreeSet::from_iter(table.columns.iter().map(|one| one.name.clone()));
        table
            .indexes
            .retain(|index| index.columns().all(|name| present.contains(name)));
        // These have the names that the target had before any was cleared.
        let before = one.theirs.and_then(|theirs| {
            let columns = one.link.match_columns(one.ours, theirs).ok()?;
            Some((theirs.table, columns.kept))
        });
        for column in &mut table.columns {
            let name = one.columns.kept.get(&column.name);
            column.former_names =
                Vec::from_iter(name.filter(|name| **name != column.name).cloned());
            let theirs = before.as_ref();
            let theirs = theirs.and_then(|(table, names)| table.column(names.get(&column.name)?));
            if !self.request.keeps_constraints && !one.is_excluded {
                column.constraints = theirs
                    .map(|one| one.constraints.clone())
                    .unwrap_or_default();
            }
            if let Some(theirs) = theirs.filter(|theirs| theirs.mask.is_some())
                && column.mask.is_none()
                && !one.link.had_mask(one.ours, &column.name)
            {
                column.mask.clone_from(&theirs.mask);
            }
        }
        let Some(theirs) = one.theirs.map(|theirs| theirs.table) else {
            if product == Product::Cassandra {
                let set = &mut table.options.set;
                set.retain(|(spec, _)| spec.name != CdcOptions::NAME);
            }
            return table;
        };
        let defaults = self.new.contains(&one.ours.stored.id).then(Hashes::new);
        (table.comment, table.options) = options::merged(
            (&ours.comment, &ours.options),
            (&theirs.comment, &theirs.options),
            defaults.as_ref().or(one.link.options.as_ref()),
            product,
        );
        if one.needs_conversion() && product == Product::Messina {
            let mode = ours
                .options
                .set
                .iter()
                .filter(|(spec, _)| spec.name == MODE);
            table.options.set.retain(|(spec, _)| spec.name != MODE);
            table.options.set.extend(mode.cloned());
        }
        // A cluster refuses a second index that is like one of the operator's.
        table.indexes.retain(|index| {
            let mut others = theirs.indexes.iter();
            index.is_unique
                || !others.any(|other| !is_ours(one, &other.name) && other.is_like(index))
        });
        table
    }

    /// Removes from the target's schema what has not come from the source, except for unique indexes.
    fn hide_own(&self, live: &mut Schema, wanted: &Schema, matches: &[Match<'_>]) {
        let existing = matches.iter().filter(|one| one.theirs.is_some());
        let by_name = BTreeMap::from_iter(
            existing.map(|one| ((one.ours.table.keyspace.clone(), one.name.clone()), one)),
        );
        let find =
            |keyspace: &str, name: &str| by_name.get(&(keyspace.to_owned(), name.to_owned()));
        live.tables.retain_mut(|table| {
            let Some(one) = find(&table.keyspace, &table.name) else {
                return false;
            };
            let (columns, indexes) = (&mut table.columns, &mut table.indexes);
            columns.retain(|column| one.columns.has_target(&column.name));
            indexes.retain(|index| index.is_unique || is_ours(one, &index.name));
            true
        });
        live.views.retain(|view| {
            find(&view.keyspace, &view.base).is_some_and(|one| {
                let ours = self.source.live.schema.view(&view.keyspace, &view.name);
                one.link.views.contains_key(&view.name)
                    || ours.is_some_and(|ours| ours.base == one.ours.table.name)
            })
        });
        live.types
            .retain(|ty| wanted.user_type(&ty.keyspace, &ty.name).is_some());
        live.functions.retain(|one| {
            let ours = wanted.function(&one.keyspace, &one.name, &one.parameters);
            ours.is_some()
        });
        live.annotations
            .retain(|subject, _| wanted.annotations.contains_key(subject));
    }

    /// Leaves out the new indexes and views that could refuse a write, and returns whether the request was the cause.
    fn hold_back(&self, live: &Live, wanted: &mut Schema, matches: &[Match<'_>]) -> bool {
        let (mut unique, mut views, mut classes) =
            (recreated(matches), Vec::new(), BTreeMap::new());
        let context = Context {
            data_centers: &self.server.data_centers,
            indexes_follow_renames: self.server.product == Product::Messina,
        };
        let is_followed = |keyspace: &str, name: &str| {
            !(self.request.excluded).contains(&format!("{keyspace}.{name}"))
        };
        diff::compare(&live.schema, wanted, context, &mut |one| match one.change {
            Change::IndexAdded(table, index) | Change::IndexChanged(_, (table, index))
                if index.is_unique && is_followed(&table.keyspace, &table.name) =>
            {
                unique.insert((table.keyspace.clone(), index.name.clone()));
            }
            Change::IndexChanged((_, theirs), (table, ours))
                if options::is_default_form(theirs, ours) =>
            {
                let name = (table.keyspace.clone(), ours.name.clone());
                classes.insert(name, theirs.class.clone());
            }
            Change::ViewAdded(view) | Change::ViewChanged(_, view)
                if self.request.holds_back && is_followed(&view.keyspace, &view.base) =>
            {
                let base = wanted.table(&view.keyspace, &view.base);
                if base.is_some_and(|base| is_strong(wanted, base)) {
                    views.push((view.keyspace.clone(), view.name.clone()));
                }
            }
            _ => {}
        });
        let mut has_held_back = !views.is_empty();
        (wanted.views).retain(|view| !views.contains(&(view.keyspace.clone(), view.name.clone())));
        for table in &mut wanted.tables {
            table.indexes.retain_mut(|index| {
                let name = (table.keyspace.clone(), index.name.clone());
                if let Some(class) = classes.remove(&name) {
                    index.class = class;
                }
                if !unique.contains(&name) {
                    return true;
                }
                let built = self.built;
                let is_built =
                    built.is_none_or(|built| built.includes(Kind::Index, &name.0, &name.1));
                has_held_back |= is_built && self.request.holds_back;
                is_built && !self.request.holds_back
            });
        }
        has_held_back
    }
}

/// Whether the source has this view's table, with all columns that it names.
fn has_base(view: &View, table: &Table) -> bool {
    let tested = view.conditions.iter().flat_map(|one| &one.columns);
    let mut names = view.columns.iter().map(|one| &one.name).chain(tested);
    view.base == table.name
        && view.keyspace == table.keyspace
        && names.all(|name| table.column(name).is_some())
}

/// Whether the source's table has an index of this name, or has had one.
fn is_ours(one: &Match<'_>, index: &str) -> bool {
    let mut ours = one.ours.table.indexes.iter();
    one.link.indexes.contains_key(index) || ours.any(|ours| ours.name == index)
}

/// The unique indexes that the source has dropped and created again. It may have had duplicates in between.
fn recreated(matches: &[Match<'_>]) -> BTreeSet<(String, String)> {
    let mut names = BTreeSet::new();
    for Match { ours, link, .. } in matches {
        for index in ours.table.indexes.iter().filter(|index| index.is_unique) {
            let former = link.indexes.get(&index.name).copied().flatten();
            let numbers = former.zip(ours.stored.index_numbers.get(&index.name));
            if numbers.is_some_and(|(former, now)| former != *now) {
                names.insert((ours.table.keyspace.clone(), index.name.clone()));
            }
        }
    }
    names
}

fn schema_changes(first: Vec<Step>, plan: &Plan, matches: &[Match<'_>]) -> Vec<Vec<Step>> {
    let mut times = BTreeMap::new();
    for one in matches {
        if one.theirs.is_some_and(|theirs| !theirs.is_strong()) {
            for (column, time) in &one.columns.obsolete {
                let table = one.ours.table.qualified();
                times.insert(format!("ALTER TABLE {table} DROP {}", cql(column)), *time);
            }
        }
    }
    let mut steps = plan.steps.iter().map(|step| {
        let words = Vec::from_iter(tokens(&step.statement).filter(|word| *word != " "));
        let text = match times.get(&step.statement).copied().flatten() {
            // The present time would hide what the source has since written to a new column of this name.
            Some(time) => format!("{} USING TIMESTAMP {time}", step.statement),
            None => unguarded(&step.statement),
        };
        Step {
            text,
            is_essential: matches!(
                words.as_slice(),
                ["ALTER", "TABLE", _, ".", _, "ADD" | "DROP" | "RENAME", ..]
            ),
        }
    });
    let mut changes = Vec::new();
    for part in &plan.parts {
        changes.push(Vec::from_iter(steps.by_ref().take(part.length)));
    }
    changes.push(steps.collect());
    if let Some(change) = changes.first_mut() {
        change.splice(..0, first);
    }
    changes
}

/// With `IF NOT EXISTS`, a statement would succeed although something else has its name.
fn unguarded(statement: &str) -> String {
    let is_keyword = |c: char| c.is_ascii_uppercase() || c == ' ';
    match statement.split_once("IF NOT EXISTS ") {
        Some((head, rest)) if head.chars().all(is_keyword) => format!("{head}{rest}"),
        _ => statement.to_owned(),
    }
}
