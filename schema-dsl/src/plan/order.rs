//! Finds an order in which the copy of the schema takes all statements.
//!
//! Each statement runs as soon as its stage has come and the copy takes it. If some are left over, there are three
//! ways out, which are tried in turn: to wait for conversions and moves, to create indexes and views last, and to drop
//! and rebuild those that stay.

use schema_compiler::diff::{index_rebuild, view_rebuild};

use super::drafts::{Draft, Stage};
use super::trial::{Refused, Trial};
use crate::definition::Schema;
use crate::model::{Index, View};

/// Statements in their order.
#[derive(Default)]
pub(super) struct Sequence {
    /// Those that begin what the others must wait for; usually none.
    pub(super) before_wait: Vec<Draft>,
    pub(super) rest: Vec<Draft>,
    /// Those that the copy takes at no time.
    pub(super) stuck: Vec<(Draft, Refused)>,
}

pub(super) fn find(start: &Trial, mut drafts: Vec<Draft>, wanted: &Schema) -> Sequence {
    for draft in drafts
        .iter_mut()
        .filter(|draft| draft.builds() && start.lacks_table_of(draft))
    {
        draft.stage = Stage::Last;
    }
    // Without the table, the copy cannot say what must wait for a rename.
    let renamed = Vec::from_iter(
        drafts
            .iter()
            .filter(|draft| draft.renames() && start.lacks_table_of(draft))
            .map(|draft| draft.table.clone()),
    );
    let is_early = |draft: &mut Draft| draft.stage == Stage::Add && renamed.contains(&draft.table);
    let early = Vec::from_iter(drafts.extract_if(.., is_early));
    drafts.extend(early.into_iter().map(|draft| Draft {
        stage: Stage::Alter,
        ..draft
    }));
    let mut waits = false;
    // Each way out is taken at most once for each index and view, so this ends.
    loop {
        let (mut trial, mut pending) = (start.clone(), drafts.clone());
        let mut before_wait = Vec::new();
        if waits {
            before_wait = least_to_begin(start, &drafts);
            pending.retain(|draft| before_wait.iter().all(|done| done.step != draft.step));
            run(&mut trial, before_wait.clone());
            trial.settle();
        }
        let sequence = Sequence {
            before_wait,
            ..run(&mut trial, pending)
        };
        if sequence.stuck.is_empty() {
            return sequence;
        }
        if !waits && waiting_helps(&trial, &sequence) {
            waits = true;
        } else if !defer(&mut drafts, &sequence) && !rebuild(&mut drafts, &sequence, &trial, wanted)
        {
            return sequence;
        }
    }
}

fn run(trial: &mut Trial, drafts: Vec<Draft>) -> Sequence {
    let mut sequence = Sequence::default();
    for stage in [Stage::Add, Stage::Alter, Stage::Drop, Stage::Last] {
        let mut pending =
            Vec::from_iter(drafts.iter().filter(|draft| draft.stage == stage).cloned());
        loop {
            let done = sequence.rest.len();
            // What has waited longest comes after the new statements, which are what it waits for.
            let waiting = std::mem::take(&mut sequence.stuck).into_iter();
            for draft in pending.drain(..).chain(waiting.map(|(draft, _)| draft)) {
                match trial.run(&draft).map(drop) {
                    Ok(()) => sequence.rest.push(draft),
                    Err(refused) => sequence.stuck.push((draft, refused)),
                }
            }
            if sequence.rest.len() == done || sequence.stuck.is_empty() {
                break;
            }
        }
    }
    sequence.stuck.sort_by_key(|(draft, _)| draft.stage);
    sequence
}

fn waiting_helps(end: &Trial, sequence: &Sequence) -> bool {
    let mut later = end.clone();
    !later.settle().is_empty()
        && sequence
            .stuck
            .iter()
            .any(|(draft, _)| later.run(draft).is_ok())
}

/// The conversions and moves, with only those statements that they need. The wait can take hours, and all that comes
/// after it then commits together.
fn least_to_begin(start: &Trial, drafts: &[Draft]) -> Vec<Draft> {
    let slow = Vec::from_iter(drafts.iter().filter(|draft| draft.takes_time()));
    let is_near = |draft: &&Draft| {
        draft.takes_time()
            || (draft.table.is_some() && slow.iter().any(|one| one.table == draft.table))
    };
    let mut needed = run(
        &mut start.clone(),
        drafts.iter().filter(is_near).cloned().collect(),
    )
    .rest;
    for place in (0..needed.len()).rev() {
        let mut fewer = needed.clone();
        let mut trial = start.clone();
        if !fewer.remove(place).takes_time() && fewer.iter().all(|draft| trial.run(draft).is_ok()) {
            needed = fewer;
        }
    }
    needed
}

/// The statements that an index or view may stand in the way of.
fn hindered(sequence: &Sequence) -> impl Iterator<Item = (&Draft, &(String, String))> {
    let others = sequence.stuck.iter().filter(|(draft, _)| !draft.builds());
    others.filter_map(|(draft, _)| Some((draft, draft.table.as_ref()?)))
}

/// Creates the indexes and views of the tables in question last. Returns whether that is new.
fn defer(drafts: &mut [Draft], sequence: &Sequence) -> bool {
    let mut is_new = false;
    for draft in drafts
        .iter_mut()
        .filter(|draft| draft.builds() && draft.stage != Stage::Last)
    {
        if hindered(sequence).any(|(_, table)| draft.table.as_ref() == Some(table)) {
            (draft.stage, is_new) = (Stage::Last, true);
        }
    }
    is_new
}

/// An index or view of the files, with the statements that drop and create it.
struct Dependent<'a> {
    object: Object<'a>,
    drop: Draft,
    create: Draft,
}

enum Object<'a> {
    Index(&'a Index),
    View(&'a View),
}

fn dependents<'a>(wanted: &'a Schema, (keyspace, name): &(String, String)) -> Vec<Dependent<'a>> {
    let Some(table) = wanted.table(keyspace, name) else {
        return Vec::new();
    };
    let views = wanted
        .views
        .iter()
        .filter(|view| view.keyspace == *keyspace && view.base == *name);
    let views = views.map(|view| Dependent {
        object: Object::View(view),
        drop: Draft::drop_view(view, view.span),
        create: Draft::create_view(view).last(),
    });
    let indexes = table.indexes.iter().map(|index| Dependent {
        object: Object::Index(index),
        drop: Draft::drop_index(table, index, index.span),
        create: Draft::create_index(table, index).last(),
    });
    views.chain(indexes).collect()
}

/// Adds the statements that drop and create again what alone keeps a statement from running. Returns whether there are any.
fn rebuild(drafts: &mut Vec<Draft>, sequence: &Sequence, end: &Trial, wanted: &Schema) -> bool {
    let count = drafts.len();
    for (stuck, table) in hindered(sequence) {
        let all = dependents(wanted, table);
        let run_with_only = |kept: Option<&Draft>| {
            let mut trial = end.clone();
            for one in all
                .iter()
                .filter(|one| kept.is_none_or(|kept| kept.step != one.drop.step))
            {
                trial.run(&one.drop)?;
            }
            trial.run(stuck).map(drop)
        };
        if run_with_only(None).is_err() {
            continue;
        }
        for one in &all {
            if drafts.iter().all(|draft| draft.task != one.create.task)
                && let Err(Refused { message, .. }) = run_with_only(Some(&one.drop))
            {
                let mut drop = one.drop.clone();
                drop.step.risk = match one.object {
                    Object::Index(index) => index_rebuild(index, &message),
                    Object::View(view) => view_rebuild(view, &message),
                };
                drafts.extend([drop, one.create.clone()]);
            }
        }
    }
    drafts.len() > count
}
