//! Finds an order in which the copy of the schema takes all statements.
//!
//! A unique index that succeeds another is created first. Each other statement runs as soon as its stage has come and
//! the copy takes it. If some are left over, there are four ways out, which are tried in turn: to wait for conversions
//! and moves, to create indexes and views last, to drop and rebuild those that stay, and to drop a unique index before
//! its successor is built.

use schema_compiler::diff::{Risk, index_rebuild, view_rebuild};

use super::drafts::{Draft, Stage};
use super::steps::Task;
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
    let is_successor = |draft: &&Draft| {
        let mut awaited = drafts.iter().flat_map(|one| &one.step.awaits);
        awaited.any(|task| draft.task.as_ref() == Some(task)) && !start.lacks_table_of(draft)
    };
    let builds = drafts.iter().filter(|draft| draft.builds());
    let mut successors = Vec::from_iter(builds.filter(is_successor).cloned());
    let mut waits = false;
    // Each way out is taken at most once for each index and view, so this ends.
    loop {
        let (mut trial, mut pending) = (start.clone(), drafts.clone());
        let is_slow = |draft: &Draft| {
            (waits && draft.takes_time()) || successors.iter().any(|one| one.task == draft.task)
        };
        let before_wait = least_to_begin(start, &drafts, is_slow);
        if waits || !before_wait.is_empty() {
            pending.retain(|draft| before_wait.iter().all(|done| done.step != draft.step));
            run(&mut trial, before_wait.clone());
            trial.settle();
        }
        forgo_waits(&mut pending);
        let sequence = Sequence {
            before_wait,
            ..run(&mut trial, pending)
        };
        if sequence.stuck.is_empty() {
            return sequence;
        }
        if !waits && waiting_helps(&trial, &sequence) {
            waits = true;
        } else if !defer(&mut drafts, &sequence)
            && !rebuild(&mut drafts, &sequence, &trial, wanted)
            && !give_up(&mut successors, &sequence)
        {
            return sequence;
        }
    }
}

/// No statement can wait for a build that has not begun before it, so it names the risk instead.
fn forgo_waits(pending: &mut [Draft]) {
    let tasks: Vec<Task> = pending.iter().filter_map(|one| one.task.clone()).collect();
    for Draft { step, .. } in pending {
        for task in step.awaits.extract_if(.., |task| tasks.contains(task)) {
            let why = format!("it must go before {task}, so duplicates can get in until that ends");
            step.risk = step.risk.clone().and(Risk::Breaks(why));
        }
    }
}

/// Stops creating first the successors on the tables in question, or else all. Returns whether there were any.
fn give_up(successors: &mut Vec<Draft>, sequence: &Sequence) -> bool {
    let count = successors.len();
    successors.retain(|one| hindered(sequence).all(|(draft, _)| draft.table != one.table));
    if successors.len() == count {
        successors.clear();
    }
    count > 0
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

/// The statements that others wait for, with only those that they need. The wait can take hours, and all that comes
/// after it then commits together.
fn least_to_begin(start: &Trial, drafts: &[Draft], is_slow: impl Fn(&Draft) -> bool) -> Vec<Draft> {
    let slow = Vec::from_iter(drafts.iter().filter(|draft| is_slow(draft)));
    let is_near = |draft: &&Draft| {
        let shares_table = draft.table.is_some() && slow.iter().any(|one| one.table == draft.table);
        is_slow(draft) || (shares_table && draft.step.awaits.is_empty())
    };
    let mut needed = run(
        &mut start.clone(),
        drafts.iter().filter(is_near).cloned().collect(),
    )
    .rest;
    for place in (0..needed.len()).rev() {
        let mut fewer = needed.clone();
        let mut trial = start.clone();
        if !is_slow(&fewer.remove(place)) && fewer.iter().all(|draft| trial.run(draft).is_ok()) {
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
                    Object::View(view) => view_rebuild(wanted, view, &message),
                };
                drafts.extend([drop, one.create.clone()]);
            }
        }
    }
    drafts.len() > count
}
