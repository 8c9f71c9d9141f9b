//! `messina copy --follow --switch`: the source and its standby change places, and no write is lost.
//!
//! The source refuses writes before the last changes are applied, and gets its positions before the standby takes any.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::definitions::Definitions;
use super::follow::context::Context;
use super::follow::pair::{FULL_DELTAS, Pair};
use super::follow::{self, takeover};
use super::pending::{Found, await_replays};
use super::promote::{Promotion, promote};
use super::standby::lease::{Lease, Status};
use super::standby::{LACKS_INDEX, Phase, Standby, StandbyTable, shown_time, uuid};
use super::state::{Followed, Saved};
use crate::error::{Error, say, warn};
use crate::fault::Fault;
use crate::source::Source;

/// How long the source may take to replay its hints and logged batches.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(60);

fn warn_of_missed_writes(found: &Found) {
    if !found.unreachable.is_empty() {
        warn(&format!(
            "warning: cannot reach these nodes of the source: {}. If they have hints or logged batches of writes that \
             failed, timed out or were made at ANY, the standby lacks those, and the source may still get them. \
             Compare the clusters once the nodes are back",
            found.unreachable.join(", ")
        ));
    }
    for (table, millis) in &found.slow_replays {
        warn(&format!(
            "warning: {table}: the source replayed a hint or a logged batch too slowly for its feed, last at {}. \
             The standby may lack that write, which had failed, timed out or been made at ANY. \
             Unless you have compared or copied the table since then, compare the clusters",
            shown_time(millis.saturating_mul(1_000))
        ));
    }
}

pub(super) struct Switch<'a> {
    context: &'a Context<'a>,
    source: &'a Standby<'a>,
    standby: &'a Standby<'a>,
}

impl<'a> Switch<'a> {
    pub(super) fn new(context: &'a Context<'a>) -> Result<Self, Error> {
        let (source, standby) = context
            .source
            .as_ref()
            .zip(context.standby.as_ref())
            .ok_or(
                "--switch needs Messina on both sides, with the upgrade from 0.5 finalized; \
             stop the application's writes, and give --until-caught-up instead",
            )?;
        Ok(Self {
            context,
            source,
            standby,
        })
    }

    /// Repeats a step that can be repeated.
    async fn retry<T>(&self, step: impl AsyncFn() -> Result<T, Fault>) -> Result<T, Error> {
        let backoff = self.context.backoff();
        loop {
            match Box::pin(step()).await {
                Ok(result) => return Ok(result),
                Err(fault) => backoff.pause("cannot switch", fault).await?,
            }
        }
    }

    /// The source's tables that refuse writes for the sake of this standby.
    async fn fenced(&self) -> Result<Vec<StandbyTable>, Error> {
        let mut tables = takeover::concerned(self.context, self.source).await?;
        tables.retain(|table| table.phase.is_followed() && table.source == self.standby.id);
        Ok(tables)
    }

    /// Whether an earlier run has come as far as the promotion.
    pub(super) async fn is_promoting(&self) -> Result<bool, Error> {
        let fenced =
            BTreeSet::from_iter(self.fenced().await?.iter().map(|table| table.source_table));
        self.retry(async || {
            for table in takeover::concerned(self.context, self.standby).await? {
                let is_closed = table.phase == Phase::Promoted
                    || table.phase.is_followed()
                        && self.standby.progress(&table).await?.is_closed.is_some();
                if is_closed && fenced.contains(&table.id) {
                    return Ok(true);
                }
            }
            Ok(false)
        })
        .await
    }

    /// Makes the source refuse writes once the standby has caught up, and returns when that has all of them.
    pub(super) async fn drain(&self, mut definitions: Definitions) -> Result<Definitions, Error> {
        let mut fenced = BTreeSet::new();
        loop {
            let ids = BTreeSet::from_iter(
                takeover::followed(self.context, &definitions).map(|one| one.id.clone()),
            );
            if ids.is_subset(&fenced) {
                return Ok(definitions);
            }
            self.retry(async || self.check_standby().await).await?;
            // The application still writes, so it neither waits for a backlog nor suffers from a refusal.
            self.await_replays(&definitions, false).await?;
            say(
                "Making the source refuse writes. If this command fails and it does, run it again, or run `messina promote` on the source.",
            );
            self.retry(async || self.fence(&definitions).await).await?;
            fenced = ids;
            warn_of_missed_writes(&self.await_replays(&definitions, true).await?);
            definitions = Box::pin(follow::run(self.context)).await?;
        }
    }

    /// Hints and logged batches pass the fence, so the last changes must follow them.
    async fn await_replays(
        &self,
        definitions: &Definitions,
        is_fenced: bool,
    ) -> Result<Found, Error> {
        let mut tables = BTreeMap::new();
        for definition in takeover::followed(self.context, definitions) {
            tables.insert(uuid(&definition.id)?, definition.table.quoted());
        }
        let timeout = REPLAY_TIMEOUT.min(self.context.settings.retry_timeout);
        Box::pin(await_replays(
            self.context.from,
            &tables,
            is_fenced,
            timeout,
        ))
        .await
    }

    /// The source would never get what others have written to the standby, and would lose an index that this lacks.
    async fn check_standby(&self) -> Result<(), Fault> {
        for table in takeover::concerned(self.context, self.standby).await? {
            if !table.phase.is_followed() {
                continue;
            }
            let (name, progress) = (table.quoted(), self.standby.progress(&table).await?);
            if progress.written.is_some() {
                return Err(Fault::permanent(format!(
                    "others have written to {name} on the standby; drop it there, and let it be copied again"
                )));
            }
            if progress.problem.as_deref() == Some(LACKS_INDEX) {
                return Err(Fault::permanent(format!(
                    "{name} on the standby: {LACKS_INDEX}"
                )));
            }
        }
        Ok(())
    }

    async fn fence(&self, definitions: &Definitions) -> Result<(), Fault> {
        let context = self.context;
        let theirs = Definitions::load(context.to, context.settings.keyspaces).await?;
        let (earlier, mut tables) = (
            self.source.tables(context.settings.keyspaces).await?,
            Vec::new(),
        );
        for definition in takeover::followed(context, definitions) {
            let (name, id) = (definition.table.quoted(), uuid(&definition.id)?);
            let refusal = |why: String| Fault::permanent(format!("{name}: {why}"));
            let copy = theirs
                .tables()
                .find(|one| one.table.quoted() == name)
                .ok_or(Fault::Altered)?;
            let has_log = copy.cdc.require(&copy.table, FULL_DELTAS);
            has_log.map_err(|why| refusal(format!("the standby cannot be followed: {why}")))?;
            if earlier
                .iter()
                .any(|old| old.id == id && old.phase.is_followed() && old.source != self.standby.id)
            {
                return Err(refusal(
                    "the source is itself the standby of a third cluster; promote it first"
                        .to_owned(),
                ));
            }
            tables.push(StandbyTable {
                id,
                keyspace: definition.table.keyspace.clone(),
                name: definition.table.name.clone(),
                phase: Phase::Following,
                follower: context.settings.follower,
                source: self.standby.id.clone(),
                source_table: uuid(&copy.id)?,
                is_read_only: true,
                whole_until: None,
                cause: None,
            });
        }
        self.source.demote(&tables).await?;
        for table in &tables {
            self.source.clear(table).await?;
        }
        Ok(())
    }

    /// Gives the source the present positions of the standby's feeds.
    pub(super) async fn reverse(&self) -> Result<(), Error> {
        let context = self.context;
        self.retry(async || {
            let (tables, theirs) = (
                self.fenced().await?,
                Definitions::load(context.to, context.settings.keyspaces).await?,
            );
            let followed =
                BTreeSet::from_iter(tables.iter().map(|table| table.source_table.to_string()));
            let others = theirs.tables().filter(|one| !followed.contains(&one.id));
            let others = Vec::from_iter(
                others.map(|one| format!("{}.{}", one.table.keyspace, one.table.name)),
            );
            let aligned = theirs
                .match_tables(context.from, &BTreeMap::new(), &others)
                .await?;
            for table in &tables {
                let id = table.source_table.to_string();
                let definition = theirs
                    .tables()
                    .find(|one| one.id == id)
                    .ok_or(Fault::Altered)?;
                let forward = context
                    .state()
                    .get(&table.quoted())
                    .and_then(|saved| saved.followed);
                let (forward, feed) = (
                    forward.ok_or(Fault::Altered)?,
                    Source::new(context.to, definition.table.clone()).await?,
                );
                let position = Pair::feed(&feed).now().await?;
                let status = Status {
                    current_at: Some(position.micros()),
                    problem: None,
                };
                let saved = Saved {
                    started: position.micros(),
                    ranges: Vec::new(),
                    refused: 0,
                    was_empty: false,
                    followed: Some(Followed {
                        position,
                        dropped_until: definition.dropped_until,
                        renames: definition.renames,
                        link: aligned.tables.get(&id).map(|(_, link)| link.clone()),
                        is_eventual: !definition.is_strong,
                        is_unchecked: false,
                        ..forward
                    }),
                    ids: [id, table.id.to_string()],
                };
                Lease::take(self.source, table)
                    .await?
                    .store(&saved, status)
                    .await?;
            }
            Ok(())
        })
        .await
    }

    pub(super) async fn promote(&self) -> Result<(), Error> {
        let Context { settings, .. } = self.context;
        let chosen = |table: &StandbyTable| {
            settings.keyspaces.contains(&table.keyspace)
                && table.source == self.source.id
                && !self.context.is_excluded(&table.keyspace, &table.name)
        };
        promote(self.standby, chosen, Promotion::Planned).await?;
        say(
            "Point the application at the promoted cluster. To keep the former source up to date, \
             run this command with --from and --to exchanged, and with --standby in place of --switch.",
        );
        Ok(())
    }
}
