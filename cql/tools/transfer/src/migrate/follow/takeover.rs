//! What the target has from earlier runs, and how a follower becomes that of a standby's tables.

use std::collections::{BTreeMap, BTreeSet};

use super::context::Context;
use super::pair::{OTHER_WRITERS, REMEDY};
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::feed::position::Position;
use crate::migrate::definitions::{Definition, Definitions, Followed, Link};
use crate::migrate::standby::{Condition, Phase, Progress, Standby, StandbyTable, uuid};
use crate::migrate::state::Saved;
use crate::request::RING;
use crate::source::{Row, Source};

#[derive(Default)]
pub(super) struct Earlier {
    pub(super) tables: Vec<StandbyTable>,
    /// By the ID of the target's table.
    pub(super) saved: BTreeMap<String, Saved>,
    pub(super) links: Followed,
    /// The source's tables that a restore has made in place of dropped ones.
    pub(super) restored: BTreeSet<String>,
    /// Up to which microsecond the ordered tables have been applied.
    pub(super) ordered_until: Option<i64>,
}

impl Earlier {
    pub(super) fn add(&mut self, saved: Saved) {
        if let Some(followed) = &saved.followed {
            let of_release = || Link::of_release(followed.dropped_until, followed.renames);
            let link = followed.link.clone().unwrap_or_else(of_release);
            (self.links).insert(saved.ids[0].clone(), (saved.ids[1].clone(), link));
            self.saved.insert(saved.ids[1].clone(), saved);
        }
    }
}

pub(crate) fn followed<'d>(
    context: &'d Context<'_>,
    definitions: &'d Definitions,
) -> impl Iterator<Item = &'d Definition> {
    (definitions.tables()).filter(|one| !context.is_excluded(&one.table.keyspace, &one.table.name))
}

/// The standby's tables that this follower writes, or would overwrite.
pub(crate) async fn concerned(
    context: &Context<'_>,
    standby: &Standby<'_>,
) -> Result<Vec<StandbyTable>, Error> {
    let mut tables = standby.tables(context.settings.keyspaces).await?;
    tables.retain(|table| !context.is_excluded(&table.keyspace, &table.name));
    Ok(tables)
}

/// Fails if a table of the standby is closed to this follower.
fn check(context: &Context<'_>, table: &StandbyTable) -> Result<(), Fault> {
    let why = match table.phase {
        Phase::Promoted => format!(
            "the standby has been promoted, and takes no more changes. {REMEDY}, which loses what was written there"
        ),
        Phase::Stopped => {
            let cause = table
                .cause
                .as_deref()
                .unwrap_or("others have written to it");
            format!("the standby has stopped following: {cause}. {OTHER_WRITERS}")
        }
        _ if !table.source.is_empty() && table.source != context.source_id() => {
            format!("the standby follows another cluster than that of --from. {REMEDY}")
        }
        _ => return Ok(()),
    };
    Err(Fault::permanent(format!("{}: {why}", table.quoted())))
}

/// The source's table that a table of the standby follows, and the one that has its name.
fn origin_and_namesake<'d>(
    definitions: &'d Definitions,
    table: &StandbyTable,
) -> [Option<&'d Definition>; 2] {
    let (id, name) = (
        table.source_table.to_string(),
        (&table.keyspace, &table.name),
    );
    [
        definitions.tables().find(|one| one.id == id),
        definitions
            .tables()
            .find(|one| (&one.table.keyspace, &one.table.name) == name),
    ]
}

/// Becomes the follower of the standby's tables, and reads their progress.
pub(super) async fn take_over(
    context: &Context<'_>,
    standby: &Standby<'_>,
    definitions: &Definitions,
    earlier: &mut Earlier,
) -> Result<(), Fault> {
    let mut tables = concerned(context, standby).await?;
    tables.retain(|table| match origin_and_namesake(definitions, table) {
        [Some(one), _] => !context.is_excluded(&one.table.keyspace, &one.table.name),
        [None, namesake] => {
            namesake.is_some() || table.phase.is_followed() && table.source == context.source_id()
        }
    });
    tables.iter().try_for_each(|table| check(context, table))?;
    note_laggards(standby, &tables).await?;
    let known = BTreeSet::from_iter(tables.iter().map(|table| table.source_table.to_string()));
    for before in tables {
        let mut table = StandbyTable {
            follower: context.settings.follower,
            source: context.source_id().to_owned(),
            is_read_only: before.is_read_only || context.settings.is_read_only,
            ..before.clone()
        };
        match origin_and_namesake(definitions, &before) {
            [None, Some(new)]
                if !known.contains(&new.id)
                    && is_restored(context, standby, &before, new).await? =>
            {
                (table.source_table, table.phase) = (uuid(&new.id)?, Phase::Copying);
            }
            [None, None] if before.phase.is_followed() => {
                say(&format!(
                    "{}: dropped on the source; the target keeps it",
                    table.quoted()
                ));
                table.phase = Phase::Detached;
            }
            _ => {}
        }
        if table != before {
            standby.set(&table, Condition::After(&before)).await?;
        }
        context.owned.borrow_mut().insert(table.id);
        // The former follower may have gone on until now.
        let progress = progress_of(standby, &table).await?;
        let until = progress
            .current_at
            .filter(|_| progress.is_ordered == Some(true));
        earlier.ordered_until = earlier.ordered_until.max(until);
        let (source, target, saved) = (
            table.source_table.to_string(),
            table.id.to_string(),
            progress.saved()?,
        );
        if table.source_table != before.source_table
            || saved.as_ref().is_some_and(|saved| saved.ids[0] != source)
        {
            earlier.restored.insert(source.clone());
            earlier.links.retain(|_, (other, _)| *other != target);
        } else if let Some(saved) = saved {
            earlier.add(saved);
        }
        earlier
            .links
            .entry(source)
            .or_insert((target, Link::default()));
        earlier.tables.push(table);
    }
    Ok(())
}

async fn progress_of(standby: &Standby<'_>, table: &StandbyTable) -> Result<Progress, Fault> {
    if table.phase.is_followed() {
        standby.progress(table).await
    } else {
        Ok(Progress::default())
    }
}

/// The ordered tables of one follower count as equally recent, which is not so for those that had different ones.
async fn note_laggards(standby: &Standby<'_>, tables: &[StandbyTable]) -> Result<(), Fault> {
    if BTreeSet::from_iter(tables.iter().map(|table| table.follower)).len() < 2 {
        return Ok(());
    }
    let mut ordered = Vec::new();
    for table in tables {
        let progress = progress_of(standby, table).await?;
        ordered.extend((progress.is_ordered == Some(true)).then_some((progress.current_at, table)));
    }
    let latest = ordered
        .iter()
        .max_by_key(|(time, _)| *time)
        .map(|(_, table)| table.follower);
    for (_, table) in ordered
        .iter()
        .filter(|(_, table)| Some(table.follower) != latest)
    {
        standby.note_behind(table).await?;
    }
    Ok(())
}

/// Whether a new table of the source is a dropped one that has been restored. It then has rows from before the drop.
async fn is_restored(
    context: &Context<'_>,
    standby: &Standby<'_>,
    old: &StandbyTable,
    new: &Definition,
) -> Result<bool, Fault> {
    // The writes of others to a detached table are not recorded.
    let is_untouched = old.phase.is_followed() || old.is_read_only;
    if old.source.is_empty() || new.renames > 0 || !is_untouched {
        return Ok(false);
    }
    if new.is_restoring(context.from).await {
        return Ok(true);
    }
    let dropped_after = match progress_of(standby, old).await?.position {
        Some(position) => Some(Position(position.into()).micros()),
        None => standby.since(old).await?,
    };
    let source = Source::exact(context.from, new.table.clone()).await?;
    let mut rows = source.scan(RING);
    let is_old = |row: &Row| {
        let mut times = row
            .cells
            .iter()
            .filter_map(|cell| cell.time)
            .chain(row.marker.live().map(|(time, _)| time));
        times.any(|time| Some(time) <= dropped_after)
    };
    while let Some(page) = rows.read().await? {
        if !page.is_empty() {
            return Ok(page.iter().any(is_old));
        }
    }
    Ok(false)
}
