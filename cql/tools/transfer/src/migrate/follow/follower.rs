//! Keeps one table up to date. After a fault or a schema change it begins again from the saved state.
//!
//! The copy and the feed take turns, so that the position does not expire during a long copy, and so that each write
//! which the copy has missed is applied after it.

use std::time::Duration;

use tokio::sync::MutexGuard;

use super::alter::{self, Definition};
use super::context::{Context, Name};
use super::replace::Replace;
use super::replay::Replay;
use crate::error::{Error, say};
use crate::fault::{Backoff, Fault};
use crate::feed::Feed;
use crate::feed::change::{Operation, Page};
use crate::feed::option::CdcOption;
use crate::feed::position::Position;
use crate::migrate::constraints::Afterwards;
use crate::migrate::rows::{self, SETTLING};
use crate::migrate::schema::{self, Described};
use crate::migrate::state::{Followed, Saved};
use crate::migrate::statements::Statements;
use crate::request::RING;
use crate::source::Source;
use crate::table::{Table, is_list};

const REMEDY: &str = "To copy the table again, drop it on the target, and run the same command";
const FULL_DELTAS: Option<(&str, &str)> = Some(("delta", "full"));
/// The copy gives way to the feed so many times within the TTL of the log.
const SLICES_PER_TTL: u32 = 4;

enum Writer<'a> {
    Replay(Replay<'a>),
    Replace(Box<Replace<'a>>),
}

pub(super) struct Follower<'a, 'k> {
    context: &'a Context<'a, 'k>,
    name: Name<'k>,
    quoted: String,
    backoff: Backoff,
    /// The objects that the target has been asked to create.
    created: Described,
    turn: Option<MutexGuard<'a, ()>>,
    /// Whether an earlier run or attempt may have left writes in flight.
    must_settle: bool,
    has_warned_of_expiry: bool,
}

impl<'a, 'k> Follower<'a, 'k> {
    pub(super) fn new(context: &'a Context<'a, 'k>, name: Name<'k>) -> Self {
        let quoted = cql_client::quote_table(name.0, &name.1);
        context.current_at.borrow_mut().insert(quoted.clone(), None);
        Self {
            context,
            name,
            backoff: Backoff::new(context.from.environment, context.settings.retry_timeout),
            created: Vec::new(),
            turn: None,
            has_warned_of_expiry: false,
            must_settle: context.state.get(&quoted).is_some(),
            quoted,
        }
    }

    fn blame(&self, error: &Error) -> Error {
        format!("{}: {error}", self.quoted).into()
    }

    /// Checks that the table can be followed.
    pub(super) async fn check(&self) -> Result<(), Error> {
        let Context {
            from, to, settings, ..
        } = self.context;
        let check = async {
            let table = Table::load(&from.session, self.name.0, &self.name.1).await?;
            Box::pin(settings.masks.run([from, to], &table)).await?;
            CdcOption::load(from, &table)
                .await?
                .require(&table, FULL_DELTAS)
        };
        check.await.map_err(|error| self.blame(&error))
    }

    /// Runs before the keyspace's schema is copied, whose new indexes may need new columns.
    pub(super) async fn prepare_schema(&mut self) -> Result<(), Error> {
        let definition = Definition::load(self.context.from, self.name.0, &self.name.1).await?;
        self.alter(&definition)
            .await
            .map_err(|fault| self.blame(&fault.into_error()))?;
        self.created = definition.objects;
        Ok(())
    }

    /// Ends when it is asked to and has caught up, or with the name if the source has dropped the table.
    pub(super) async fn run(mut self) -> Result<Option<Name<'k>>, Error> {
        let mut last_ranges = None;
        while let Err(fault) = Box::pin(self.attempt()).await {
            let ranges = self
                .context
                .state
                .get(&self.quoted)
                .map(|saved| saved.ranges);
            if ranges != last_ranges {
                self.backoff.note_progress();
                last_ranges = ranges;
            }
            if schema::find_id(self.context.from, self.name.0, &self.name.1).await == Ok(None) {
                say(&format!(
                    "{}: dropped on the source; the target keeps it",
                    self.quoted
                ));
                self.context.current_at.borrow_mut().remove(&self.quoted);
                return Ok(Some(self.name));
            }
            self.turn = None;
            self.backoff.pause(&self.quoted, fault).await?;
        }
        Ok(None)
    }

    /// The progress on the target's table of this ID.
    fn followed(&self, definition: &Definition, target: &str) -> Result<Option<Followed>, Fault> {
        match self
            .context
            .state
            .get(&self.quoted)
            .filter(|saved| saved.ids[1] == target)
        {
            Some(saved) if saved.ids[0] != definition.id => Err(Fault::permanent(format!(
                "the source has another table of this name now. {REMEDY}"
            ))),
            // The copied values would stay under the former names, and the feed would fill the new ones.
            Some(Saved {
                followed: Some(followed),
                ..
            }) if followed.renames != definition.renames => Err(Fault::permanent(format!(
                "the source has renamed it or one of its columns. {REMEDY}"
            ))),
            saved => Ok(saved.and_then(|saved| saved.followed)),
        }
    }

    fn update(&self, change: impl FnOnce(&mut Followed)) -> Result<(), Error> {
        let now = self.context.from.environment.monotonic();
        self.context.state.update(&self.quoted, now, |saved| {
            _ = saved.followed.as_mut().map(change)
        })
    }

    /// Gives the target's table the source's columns, and returns whether there is such a table.
    async fn alter(&self, definition: &Definition) -> Result<bool, Fault> {
        let Context {
            from, to, state, ..
        } = self.context;
        let Some(id) = schema::find_id(to, self.name.0, &self.name.1).await? else {
            return Ok(false);
        };
        if let Some(followed) = self.followed(definition, &id)?
            && followed.dropped_until < definition.dropped_until()
        {
            alter::drop_columns(to, definition, followed.dropped_until).await?;
            self.update(|followed| followed.dropped_until = definition.dropped_until())?;
            state.save()?;
        }
        alter::add_dependencies(from, to, definition).await?;
        self.context
            .count_refused(alter::add_columns(to, definition).await?);
        Ok(true)
    }

    /// Reads the table's definition, and makes the target fit it.
    async fn define(&mut self) -> Result<Definition, Fault> {
        let Context {
            from, to, settings, ..
        } = self.context;
        let definition = Definition::load(from, self.name.0, &self.name.1).await?;
        if let Err(error) = definition.cdc.require(&definition.table, FULL_DELTAS) {
            // A new table often gets its options later, and must not stop the others.
            return Err(match self.context.state.get(&self.quoted) {
                Some(_) => Fault::permanent(format!("{error}. {REMEDY}")),
                None if self.context.is_finishing.get() => Fault::Permanent(error),
                None => Fault::Transient(format!("{error}; --exclude leaves a table out").into()),
            });
        }
        if settings.copies_schema {
            let _altering = self.context.altering.lock().await;
            let mut new = definition.objects.clone();
            if self.alter(&definition).await? {
                new.retain(|object| object.1 != "table" && !self.created.contains(object));
            } else {
                alter::add_dependencies(from, to, &definition).await?;
            }
            let refused = schema::create(to, self.name.0, &new).await?;
            self.context.count_refused(refused);
            if refused == 0 {
                let missing = alter::report_missing(to, &definition, &new).await?;
                self.context.count_refused(missing);
            }
            self.created.clone_from(&definition.objects);
        }
        if schema::find_id(to, self.name.0, &self.name.1)
            .await?
            .is_none()
        {
            return Err(Fault::permanent("the target has no such table; create it"));
        }
        let theirs = alter::load(to, &definition.table).await?;
        schema::check_fit(&definition.table, &theirs).map_err(Fault::Permanent)?;
        // A new mask holds up only its own table, which goes on after a grant.
        Box::pin(settings.masks.run([from, to], &definition.table)).await?;
        self.suspend_constraints(&definition).await?;
        self.has_warned_of_expiry = self.has_warned_of_expiry
            || schema::warn_of_expiry(&definition.table, &definition.declarations());
        Ok(definition)
    }

    async fn suspend_constraints(&self, definition: &Definition) -> Result<(), Fault> {
        let Context {
            constraints,
            settings,
            altering,
            ..
        } = self.context;
        let afterwards = if settings.copies_schema {
            Afterwards::OfSource
        } else {
            Afterwards::Own
        };
        let _altering = altering.lock().await;
        constraints
            .suspend(&definition.table, &definition.declarations(), afterwards)
            .await
    }

    async fn attempt(&mut self) -> Result<(), Fault> {
        let context = self.context;
        let definition = self.define().await?;
        let target = schema::id(context.to, &definition.table).await?;
        let followed = self.followed(&definition, &target)?;
        let from = Source::new(context.from, definition.table.clone())
            .await?
            .read_only();
        let to = Source::new(context.to, definition.table.clone()).await?;
        let feed = Feed {
            source: &from,
            remedy: REMEDY,
        };
        if self.must_settle && (!to.takes_times || to.table.columns.iter().any(is_list)) {
            tokio::time::sleep(SETTLING).await;
        }
        self.must_settle = false;
        let position = match followed {
            Some(followed) => followed.position,
            None => self.begin(&definition, target, &feed, &to).await?,
        };
        self.follow(&definition, &feed, &to, position).await
    }

    /// Notes the first position.
    async fn begin(
        &mut self,
        definition: &Definition,
        target: String,
        feed: &Feed<'_>,
        to: &Source<'_>,
    ) -> Result<Position, Fault> {
        let Context {
            from,
            settings,
            state,
            copying,
            current_at,
            ..
        } = self.context;
        current_at.borrow_mut().insert(self.quoted.clone(), None);
        let is_empty = to.is_empty(RING).await?;
        // A copy deletes nothing, so only an empty table can do without the feed until its turn.
        if is_empty {
            self.turn = Some(copying.lock().await);
            if !definition.is_current(from).await? {
                return Err(Fault::Altered);
            }
        }
        let position = feed.now().await?;
        // A table that was created since would otherwise lack its first rows.
        let copies = settings.copies_rows || is_empty;
        let saved = Saved {
            ids: [definition.id.clone(), target],
            started: from.environment.wall_micros(),
            ranges: if copies {
                rows::ranges(settings.jobs)
            } else {
                Vec::new()
            },
            refused: 0,
            was_empty: is_empty,
            followed: Some(Followed {
                position: position.clone(),
                dropped_until: definition.dropped_until(),
                renames: definition.renames,
            }),
        };
        state.set(&self.quoted, saved)?;
        Ok(position)
    }

    async fn follow(
        &mut self,
        definition: &Definition,
        feed: &Feed<'_>,
        to: &Source<'_>,
        mut position: Position,
    ) -> Result<(), Fault> {
        let (context, from) = (self.context, feed.source);
        let statements = Statements::new(context.to);
        let writer = if to.takes_times {
            Writer::Replay(Replay::new(from, to, &statements))
        } else {
            Writer::Replace(Box::new(
                Replace::new(from, to, &statements, definition.unique_indexes()).await?,
            ))
        };
        let slice = definition.cdc.ttl().map_or(Duration::MAX, |ttl| {
            Duration::from_secs(ttl) / SLICES_PER_TTL
        });
        // The time that the feed must reach before the copy goes on, and the one at which it ends.
        let (mut goal, mut end) = (None, None);
        let mut may_copy = self.turn.is_some();
        loop {
            if may_copy && context.state.has_ranges_left(&self.quoted) {
                self.must_settle = true;
                rows::copy(from, to, context.state, context.settings.jobs, Some(slice)).await?;
                (self.must_settle, goal) = (false, None);
            }
            let is_copied = !context.state.has_ranges_left(&self.quoted);
            if is_copied {
                self.turn = None;
                self.show(position.micros());
            }
            if !is_copied && goal.is_none() {
                goal = Some(feed.now().await?.micros());
            } else if is_copied && end.is_none() && context.is_finishing.get() {
                end = Some(feed.end().await?);
            }
            let page = feed.page(&position).await?;
            // A column that was dropped and added again looks the same in the feed.
            if !definition.is_current(context.from).await? {
                return Err(Fault::Altered);
            }
            self.apply(&writer, &page).await?;
            if is_copied {
                self.backoff.note_progress();
                // The position of an idle strongly consistent table stands still.
                if page.changes.is_empty() && !from.takes_times {
                    self.show(context.from.environment.wall_micros());
                }
            }
            if end.is_some_and(|end| page.reaches(end)) {
                return Ok(());
            }
            may_copy =
                !is_copied && goal.is_some_and(|goal| page.reaches(goal)) && self.take_turn();
            position = page.position;
        }
    }

    fn take_turn(&mut self) -> bool {
        self.turn = self
            .turn
            .take()
            .or_else(|| self.context.copying.try_lock().ok());
        // Waiting for another table is no failure.
        if self.turn.is_none() {
            self.backoff.note_progress();
        }
        self.turn.is_some()
    }

    fn show(&self, current_at: i64) {
        if let Some(shown) = self.context.current_at.borrow_mut().get_mut(&self.quoted) {
            *shown = (*shown).max(Some(current_at));
        }
    }

    async fn apply(&mut self, writer: &Writer<'_>, page: &Page) -> Result<(), Fault> {
        let (context, mut changes) = (self.context, page.changes.as_slice());
        self.must_settle = true;
        let truncation = changes
            .iter()
            .rposition(|change| change.operation == Operation::Truncate);
        if let Some(at) = truncation {
            alter::execute(context.to, &format!("TRUNCATE {}", self.quoted)).await?;
            changes = changes.split_at(at + 1).1;
        }
        if !changes.is_empty() {
            let _permit = context.applying.acquire().await;
            match writer {
                Writer::Replay(replay) => replay.apply(changes).await?,
                Writer::Replace(replace) => replace.apply(changes).await?,
            }
        }
        self.must_settle = false;
        context
            .applied
            .update(|count| count + page.changes.len() as u64);
        self.update(|followed| followed.position = page.position.clone())?;
        if truncation.is_some() {
            context.state.save()?;
        }
        Ok(())
    }
}
