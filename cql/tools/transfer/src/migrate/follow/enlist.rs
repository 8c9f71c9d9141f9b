//! Decides where a table goes on: at its stored position, from its creation, or with a new copy.

use std::cell::RefCell;

use super::pair::{FULL_DELTAS, Pair, REMEDY, Start};
use super::takeover::Earlier;
use crate::error::warn;
use crate::fault::Fault;
use crate::feed::position::Position;
use crate::migrate::definitions::Definition;
use crate::migrate::standby::lease::Lease;
use crate::migrate::standby::{Condition, Phase, Standby, StandbyTable, uuid};
use crate::request::RING;
use crate::source::Source;

const DAMAGED: &str = "its columns no longer have the source's values";

/// Takes up the progress of a state file, under the table's present name.
pub(super) async fn note_in_file(
    pair: &Pair<'_>,
    earlier: &Earlier,
    is_damaged: bool,
) -> Result<(), Fault> {
    let Some(saved) = earlier.saved.get(&pair.target) else {
        return Ok(());
    };
    if is_damaged {
        return pair.outdate(None, DAMAGED, false).await;
    }
    let state = pair.context.state();
    if pair.saved().is_none() {
        state.forget_copy(&pair.target)?;
    }
    state.set(&pair.quoted, saved.clone())?;
    pair.note_definition()?;
    Ok(state.save()?)
}

/// Gives a table of a standby its state and its progress.
pub(super) async fn enlist(
    pair: &mut Pair<'_>,
    standby: &Standby<'_>,
    earlier: &Earlier,
    is_damaged: bool,
) -> Result<(), Fault> {
    let (context, id) = (pair.context, uuid(&pair.target)?);
    let is_restored = earlier.restored.contains(&pair.definition.id);
    let saved = earlier.saved.get(&pair.target).filter(|_| !is_restored);
    let (mut created, mut is_taken_as_equal) = (None, false);
    let known = earlier.tables.iter().find(|table| table.id == id);
    // The flag stays in force, also for new tables.
    let is_read_only = known.map_or_else(
        || context.settings.is_read_only || earlier.tables.iter().any(|table| table.is_read_only),
        |known| known.is_read_only,
    );
    // A recovery of the standby may have lost its progress too.
    let is_lost = known.is_some_and(|table| table.cause.is_some()) && saved.is_none();
    if saved.is_none() && !is_restored && !is_lost {
        let to = Source::new(context.to, pair.definition.table.clone()).await?;
        if to.is_empty(RING).await? {
            created = creation(pair, earlier).await?;
        } else if is_read_only && context.settings.copies_rows {
            return Err(Fault::permanent(
                "the target's table has rows, which the source may lack; drop it there, \
                 or give --only schema,compare if they are equal and nothing writes to the source",
            ));
        } else {
            is_taken_as_equal = !context.settings.copies_rows;
        }
    }
    let is_exact = created.is_some()
        || is_taken_as_equal
        || saved.is_some_and(|saved| saved.ranges.iter().all(|(after, last)| after >= last));
    let table = StandbyTable {
        id,
        keyspace: pair.definition.table.keyspace.clone(),
        name: pair.definition.table.name.clone(),
        phase: known.map_or(
            if is_exact {
                Phase::Following
            } else {
                Phase::Copying
            },
            |known| known.phase,
        ),
        follower: context.settings.follower,
        source: context.source_id().to_owned(),
        source_table: uuid(&pair.definition.id)?,
        is_read_only,
        whole_until: None,
        cause: known.and_then(|known| known.cause.clone()),
    };
    if known.is_none() {
        standby.set(&table, Condition::None).await?;
    }
    context.owned.borrow_mut().insert(id);
    pair.standby = Some(RefCell::new(table));
    let lease = pair.lease().await?.expect("the target is a standby");
    if let Some(position) = created {
        pair.begin(position, Start::Created)?;
    } else if is_restored {
        pair.begin(Position::default(), Start::Empty)?;
        (pair.outdate(Some(&lease), "the source has restored it", false)).await?;
    } else if is_lost {
        pair.begin(Position::default(), Start::Empty)?;
    } else if let Some(saved) = saved.filter(|_| pair.saved().is_none()) {
        context.state().set(&pair.quoted, saved.clone())?;
        // Nothing has noticed the writes of others while the positions were in a state file.
        pair.update(|followed| followed.has_other_rows = true)?;
    }
    resume(pair, &lease, is_damaged, is_taken_as_equal).await?;
    if pair.saved().is_some() {
        let is_exact = pair.phase() == Some(Phase::Following);
        let current_at = lease
            .current_at()
            .or(earlier.ordered_until.filter(|_| saved.is_none()));
        pair.stored_at.set(current_at.filter(|_| is_exact));
        pair.store(Some(&lease), pair.stored_at.get()).await?;
    }
    Ok(context.constraints.state.forget_copy(&pair.target)?)
}

/// Has a table copied again if it must be, and gives it the state that fits its progress.
async fn resume(
    pair: &Pair<'_>,
    lease: &Lease<'_>,
    is_damaged: bool,
    is_taken_as_equal: bool,
) -> Result<(), Fault> {
    let Some(followed) = pair.followed() else {
        let phase = if is_taken_as_equal {
            Phase::Following
        } else {
            Phase::Copying
        };
        return pair.set_phase(phase).await;
    };
    pair.is_behind.set(lease.is_behind() && pair.can_be_ordered);
    let cause = cause_to_copy(pair, is_damaged).await;
    match cause {
        _ if followed.is_outdated => {}
        Some(cause) => pair.outdate(Some(lease), &cause, false).await?,
        None if followed.is_ordered != pair.can_be_ordered => begin_order(pair, lease).await?,
        None => {}
    }
    if !pair.is_copied() || pair.followed().is_some_and(|one| one.is_outdated) {
        pair.set_phase(Phase::Copying).await?;
    }
    Ok(())
}

/// Why the rows of a table cannot be brought up to date from its feed.
async fn cause_to_copy(pair: &Pair<'_>, is_damaged: bool) -> Option<String> {
    let Definition { cdc, table, .. } = pair.definition;
    if let Err(error) = cdc.require(table, FULL_DELTAS) {
        return Some(error.0);
    }
    if pair.definition.is_restoring(pair.context.from).await {
        return Some("the source is restoring it".to_owned());
    }
    let loss = pair
        .standby
        .as_ref()
        .and_then(|table| table.borrow().cause.clone());
    loss.or_else(|| is_damaged.then(|| DAMAGED.to_owned()))
}

/// The position before the first write to a table that is newer than all transactions which the standby has.
/// From there it joins the others without a copy, so the standby stays consistent.
async fn creation(pair: &Pair<'_>, earlier: &Earlier) -> Result<Option<Position>, Fault> {
    let has_log = (pair.definition.cdc)
        .require(&pair.definition.table, FULL_DELTAS)
        .is_ok();
    let Some(until) = earlier
        .ordered_until
        .filter(|_| pair.can_be_ordered && has_log)
    else {
        return Ok(None);
    };
    if pair.definition.is_restoring(pair.context.from).await {
        return Ok(None);
    }
    let source = pair.source().await?;
    let created = Pair::feed(&source).created().await?;
    Ok(created.filter(|position| position.micros() >= until))
}

/// Lets a table that was followed row by row get whole transactions, after a conversion or an upgrade.
async fn begin_order(pair: &Pair<'_>, lease: &Lease<'_>) -> Result<(), Fault> {
    let followed = pair.followed().expect("it has begun");
    let cause = match (followed.is_eventual, pair.definition.table.has_lists()) {
        (true, _) => Some("the source has converted it"),
        (false, true) => Some("its lists were copied without their keys"),
        (false, false) => None,
    };
    let Some(cause) = cause.filter(|_| pair.can_be_ordered) else {
        // Its rows were read at different times, and are exact once the feed has passed all of those.
        pair.set_phase(Phase::Copying).await?;
        return Ok(pair.update(|followed| followed.is_ordered = pair.can_be_ordered)?);
    };
    if followed.has_other_rows || lease.has_other_writers() || !pair.context.settings.copies_rows {
        warn(&format!(
            "warning: {}: the target can have parts of transactions, because {cause}. {REMEDY}",
            pair.quoted
        ));
        return Ok(());
    }
    (pair.outdate(Some(lease), cause, false)).await
}
