//! `messina copy --follow`: copies tables, and applies their feeds. `docs/internals/standby.md` has the design.
//!
//! The feed delivers at least once, and begins before the copy. A target that takes write times gets [`deltas`], whose
//! order does not matter. The strongly consistent tables of a standby get whole transactions from the [`replayer`].
//! Any other strongly consistent table gets each changed row as the source has it now; see [`replace`].

pub(super) mod context;
mod cut;
mod deltas;
mod enlist;
mod follower;
mod merge;
pub(super) mod pair;
mod ranges;
mod replace;
mod replay;
mod replayer;
mod setup;
mod snapshot;
pub(super) mod takeover;
mod transactions;

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use scylla::statement::Consistency;
use tokio::signal::unix::{SignalKind, signal};

use super::definitions::Definitions;
use super::standby::lease::{Lease, Status};
use super::standby::{Phase, Standby};
use super::state::Saved;
use crate::error::{Error, counted, say};
use crate::fault::Fault;
use crate::table::joined;
use context::{Context, Outcome};
use follower::Follower;
use pair::FULL_DELTAS;
use replayer::Replayer;
use setup::Setup;

/// How often the delay is shown.
const INTERVAL: Duration = Duration::from_secs(5);
/// How often both clusters are asked for changes of definitions and states.
const SCHEMA_INTERVAL: Duration = Duration::from_secs(2);
/// Another follower counts as gone if it stores nothing for this long.
const SILENCE: Duration = Duration::from_secs(15);

/// Follows until it is asked to finish, and returns the definitions under which all tables have then caught up.
pub(super) async fn run(context: &Context<'_>) -> Result<Definitions, Error> {
    if matches!(
        context.from.consistency,
        Consistency::One | Consistency::LocalOne
    ) {
        return Err("--follow needs a --from-consistency of QUORUM, LOCAL_QUORUM or ALL".into());
    }
    let mut requests = signal(SignalKind::user_defined1()).map_err(|e| e.to_string())?;
    let mut following = Box::pin(follow(context));
    let mut reports = tokio::time::interval(INTERVAL);
    reports.reset();
    loop {
        tokio::select! {
            result = &mut following => return result,
            _ = requests.recv() => {
                say("Catching up with the changes made so far.");
                context.is_finishing.set(true);
            }
            _ = reports.tick() => report(context),
        }
    }
}

/// Whether only a comparison can tell that some table is a copy.
pub(super) fn needs_comparison(context: &Context<'_>) -> bool {
    let all = context.state().all().into_values();
    all.filter_map(|saved| saved.followed)
        .any(|one| one.is_unchecked)
}

/// Notes that a comparison has found the tables equal, so that they have no rows of others.
pub(super) async fn note_equal(
    context: &Context<'_>,
    definitions: &Definitions,
) -> Result<(), Fault> {
    let (mut tables, now) = (Vec::new(), context.from.environment.monotonic());
    if let Some(standby) = &context.standby {
        tables = takeover::concerned(context, standby).await?;
    }
    for definition in takeover::followed(context, definitions) {
        let (name, state) = (definition.table.quoted(), context.state());
        let followed = state.get(&name).and_then(|saved| saved.followed);
        if !followed.is_some_and(|one| one.has_other_rows) {
            continue;
        }
        let clear = |saved: &mut Saved| {
            if let Some(followed) = &mut saved.followed {
                (followed.has_other_rows, followed.is_unchecked) = (false, false);
            }
        };
        state.update(&name, now, clear)?;
        let table = tables
            .iter()
            .find(|table| table.quoted() == name && table.follower == context.settings.follower);
        if let Some((standby, table)) = context.standby.as_ref().zip(table) {
            let lease = Lease::take(standby, table).await?;
            let mut saved = lease.saved()?.ok_or(Fault::Altered)?;
            clear(&mut saved);
            let status = Status {
                current_at: lease.current_at(),
                problem: None,
            };
            lease.store(&saved, status).await?;
        }
    }
    Ok(context.state().save()?)
}

/// Sets the tables up again after each schema change, gap or change of followers.
async fn follow(context: &Context<'_>) -> Result<Definitions, Error> {
    let (backoff, mut is_checked) = (context.backoff(), false);
    loop {
        let attempt = async {
            if let Some(standby) = &context.standby {
                give_way(context, standby).await?;
            }
            Definitions::load(context.from, context.settings.keyspaces).await
        };
        let fault = match Box::pin(attempt).await {
            Ok(definitions) => {
                if !std::mem::replace(&mut is_checked, true) {
                    check(context, &definitions).await?;
                }
                let outcome = match Box::pin(Setup::new(context, &definitions)).await {
                    Ok(setup) => Ok(Box::pin(run_tables(context, &setup)).await?),
                    Err(fault) => Err(fault),
                };
                match outcome {
                    Ok(Outcome::CaughtUp) => return context.state().save().map(|()| definitions),
                    Ok(Outcome::Stale) => {
                        backoff.note_progress();
                        Fault::Altered
                    }
                    Err(fault) => fault,
                }
            }
            Err(fault) => fault,
        };
        backoff.pause("cannot follow", fault).await?;
    }
}

/// Checks all tables before the target is changed.
async fn check(context: &Context<'_>, definitions: &Definitions) -> Result<(), Error> {
    let mut problems = Vec::new();
    for definition in takeover::followed(context, definitions) {
        let (table, masks) = (&definition.table, context.settings.masks);
        let masked = Box::pin(masks.run([context.from, context.to], table)).await;
        let checked = masked.and_then(|()| definition.cdc.require(table, FULL_DELTAS));
        problems.extend(
            checked
                .err()
                .map(|why| format!("{}: {why}", table.quoted())),
        );
    }
    if problems.is_empty() {
        return Ok(());
    }
    let count = counted(problems.len() as u64, "table");
    let lines = joined(problems, "\n  ", |problem| Error::from(problem).0);
    Err(Error(format!(
        "cannot follow {count}; --exclude leaves a table out\n  {lines}"
    )))
}

/// The newest follower takes over at once, as after a crash. The one that it replaces waits until it falls silent.
async fn give_way(context: &Context<'_>, standby: &Standby<'_>) -> Result<(), Fault> {
    let mut last = None;
    loop {
        let mut progress = Vec::new();
        for table in takeover::concerned(context, standby).await? {
            let is_rival = table.follower != context.settings.follower
                && context.owned.borrow().contains(&table.id);
            if is_rival && table.phase.is_followed() {
                progress.push(standby.progress(&table).await?);
            }
        }
        if progress.is_empty() || last.as_ref() == Some(&progress) {
            break;
        }
        if context.is_finishing.get() {
            return Err(Fault::permanent(
                "another follower has taken over the standby; end it, and run this command again",
            ));
        }
        if last.replace(progress).is_none() {
            say(
                "Another follower has taken over the standby. This one waits until that has ended.",
            );
            context.current_at.take();
        }
        // Two followers that have each taken some tables must not return together.
        let [jitter, ..] = context.settings.follower.into_bytes();
        tokio::time::sleep(SILENCE + Duration::from_millis(u64::from(jitter) * 10)).await;
    }
    Ok(())
}

async fn run_tables<'a>(context: &'a Context<'a>, setup: &'a Setup<'a>) -> Result<Outcome, Error> {
    let replayer = Replayer::new(context, setup);
    let mut tasks: FuturesUnordered<LocalBoxFuture<'_, _>> = FuturesUnordered::new();
    for pair in &setup.pairs {
        if pair.is_ordered() && pair.phase() == Some(Phase::Following) {
            replayer.join(pair);
        } else {
            (replayer.awaited).update(|count| count + usize::from(pair.can_be_ordered));
            tasks.push(Follower::new(pair).run(setup, &replayer).boxed_local());
        }
    }
    if context.standby.is_some() && context.source.is_some() {
        tasks.push(replayer.run().boxed_local());
    }
    let mut watch = Box::pin(async {
        // A table that waits for its turn or for CDC reads no page, and a loss on the standby fails no request.
        while !setup.is_stale(&Vec::from_iter(&setup.pairs)).await {
            tokio::time::sleep(SCHEMA_INTERVAL).await;
        }
    });
    loop {
        if tasks.is_empty() && context.is_finishing.get() {
            let is_current = matches!(setup.definitions.is_current(context.from).await, Ok(true))
                && !setup.is_stale(&Vec::from_iter(&setup.pairs)).await;
            return Ok(if is_current {
                Outcome::CaughtUp
            } else {
                Outcome::Stale
            });
        }
        tokio::select! {
            Some(outcome) = tasks.next() => {
                if outcome? == Outcome::Stale {
                    return Ok(Outcome::Stale);
                }
            }
            () = tokio::time::sleep(SCHEMA_INTERVAL), if tasks.is_empty() => {}
            () = &mut watch => return Ok(Outcome::Stale),
        }
    }
}

fn report(context: &Context<'_>) {
    let tables = context.current_at.borrow();
    let copied = || {
        tables
            .iter()
            .filter_map(|(name, time)| Some(((*time)?, name)))
    };
    let Some((oldest, name)) = copied().min() else {
        return;
    };
    let delay = context
        .from
        .environment
        .wall_micros()
        .saturating_sub(oldest)
        .max(0);
    say(&format!(
        "Following {} of {}: {} applied; the delay is {:.1} s ({name})",
        copied().count(),
        counted(tables.len() as u64, "table"),
        counted(context.applied.get(), "change"),
        delay as f64 / 1e6,
    ));
}
