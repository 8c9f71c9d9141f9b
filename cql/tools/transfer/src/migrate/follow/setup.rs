//! Makes the target fit one version of the source's schema, and pairs their tables.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use super::context::Context;
use super::enlist::{enlist, note_in_file};
use super::pair::Pair;
use super::takeover::{Earlier, followed, take_over};
use crate::error::{say, warn};
use crate::fault::Fault;
use crate::migrate::definitions::{Aligned, Alignment, Definitions, Followed};
use crate::migrate::schema;
use crate::migrate::standby::{Phase, StandbyTable};

pub(super) struct Setup<'a> {
    context: &'a Context<'a>,
    pub(super) definitions: &'a Definitions,
    pub(super) pairs: Vec<Pair<'a>>,
    /// Whether unique indexes or views wait until the standby has caught up.
    has_held_back: Cell<bool>,
}

async fn align(
    context: &Context<'_>,
    definitions: &Definitions,
    links: &Followed,
    holds_back: bool,
) -> Result<Aligned, Fault> {
    if !context.settings.copies_schema {
        return definitions
            .match_tables(context.to, links, &context.settings.excluded)
            .await;
    }
    let alignment = Alignment {
        replication: context.settings.replication,
        followed: links,
        excluded: &context.settings.excluded,
        holds_back,
        // A standby exempts its follower from them.
        keeps_constraints: context.standby.is_some(),
    };
    let _altering = context.altering.lock().await;
    Box::pin(context.constraints.resume_dropped()).await?;
    let aligned = definitions.align(context.to, alignment).await?;
    context.refused.set(aligned.refused);
    Ok(aligned)
}

impl<'a> Setup<'a> {
    pub(super) async fn new(
        context: &'a Context<'a>,
        definitions: &'a Definitions,
    ) -> Result<Self, Fault> {
        let mut earlier = Earlier::default();
        // The state file may be from before the target could be a standby.
        for saved in context.constraints.state.all().into_values() {
            earlier.add(saved);
        }
        if let Some(standby) = &context.standby {
            // After a rename, a statement may have other types and another ID.
            standby.statements.clear().await;
            take_over(context, standby, definitions, &mut earlier).await?;
        }
        let is_ordered = context.standby.is_some() && context.source.is_some();
        let aligned = align(context, definitions, &earlier.links, is_ordered).await?;
        let mut setup = Self {
            context,
            definitions,
            pairs: Vec::new(),
            has_held_back: Cell::new(aligned.has_held_back),
        };
        for definition in followed(context, definitions) {
            let quoted = definition.table.quoted();
            let missing =
                || Fault::permanent(format!("{quoted}: the target has no such table; create it"));
            let (target, link) = aligned
                .tables
                .get(&definition.id)
                .ok_or_else(missing)?
                .clone();
            let is_strong =
                definition.is_strong && !context.to.takes_times(&definition.table).await?;
            let mut pair = Pair {
                context,
                definitions,
                definition,
                quoted,
                target,
                link: RefCell::new(link),
                has_joined: Cell::new(false),
                is_behind: Cell::new(false),
                stored_at: Cell::new(None),
                can_be_ordered: is_ordered && is_strong,
                standby: None,
            };
            let is_damaged = aligned.damaged.contains(&definition.id);
            let enlisted = match &context.standby {
                Some(standby) => Box::pin(enlist(&mut pair, standby, &earlier, is_damaged)).await,
                None => note_in_file(&pair, &earlier, is_damaged).await,
            };
            enlisted.map_err(|fault| pair.blame(fault))?;
            setup.pairs.push(pair);
        }
        setup.announce();
        Ok(setup)
    }

    /// Keeps the delays of the tables that go on, and warns of what the new ones lack.
    fn announce(&self) {
        let before = self.context.current_at.take();
        for pair in &self.pairs {
            let (known, name) = (before.get(&pair.quoted), &pair.quoted);
            let shown = known
                .copied()
                .flatten()
                .or(pair.stored_at.get())
                .filter(|_| pair.phase() != Some(Phase::Copying));
            (self.context.current_at.borrow_mut()).insert(name.clone(), shown);
            let mut expiring = self.context.expiring.borrow_mut();
            if !(pair.standby.as_ref()).is_some_and(|table| table.borrow().is_read_only)
                && !expiring.contains(name)
                && schema::warn_of_expiry(&pair.definition.table, &pair.definition.declarations())
            {
                expiring.insert(name.clone());
            }
            if pair.lacks_index() {
                say(&format!(
                    "{name}: the target gets a unique index only once the source has built it"
                ));
            }
            if known.is_none() && pair.definition.is_strong && !pair.can_be_ordered {
                warn(&format!(
                    "warning: {name}: the target can have parts of transactions; only a strongly consistent table \
                     gets them whole, and only if both clusters are newer than Messina 0.5"
                ));
            }
        }
    }

    /// Whether the tables must be set up again before these can go on.
    pub(super) async fn is_stale(&self, pairs: &[&Pair<'_>]) -> bool {
        let Context { from, standby, .. } = self.context;
        let awaits_copy = |pair: &&Pair<'_>| {
            let is_outdated = pair.followed().is_some_and(|one| one.is_outdated);
            let counts_as_copied = pair.phase() == Some(Phase::Following) || pair.has_joined.get();
            counts_as_copied && (is_outdated || pair.has_joined.get() && !pair.is_copied())
        };
        if pairs.iter().any(awaits_copy)
            || matches!(self.definitions.is_current(from).await, Ok(false))
        {
            return true;
        }
        let Some(standby) = standby else {
            return false;
        };
        let Ok(tables) = standby.tables(self.context.settings.keyspaces).await else {
            return false;
        };
        let tables = BTreeMap::from_iter(tables.into_iter().map(|table| (table.id, table)));
        let mut own = pairs.iter().filter_map(|pair| pair.standby.as_ref());
        own.any(|own| {
            let own = own.borrow();
            // This follower may be changing it between copying and following.
            let is_same = |table: &StandbyTable| {
                table.phase.is_followed()
                    && *table
                        == StandbyTable {
                            phase: table.phase,
                            ..own.clone()
                        }
            };
            !tables.get(&own.id).is_some_and(is_same)
        })
    }

    /// Creates what could have refused older writes. The ordered tables must be at a cut under these definitions.
    pub(super) async fn release_held_back(&self) -> Result<(), Fault> {
        if !self.has_held_back.get() {
            return Ok(());
        }
        let links = self.pairs.iter().map(|pair| {
            (
                pair.definition.id.clone(),
                (pair.target.clone(), pair.link.borrow().clone()),
            )
        });
        let mut aligned = align(self.context, self.definitions, &links.collect(), false).await?;
        for pair in &self.pairs {
            if let Some((_, link)) = aligned.tables.remove(&pair.definition.id) {
                pair.link.replace(link);
            }
        }
        self.has_held_back.set(false);
        Ok(())
    }
}
