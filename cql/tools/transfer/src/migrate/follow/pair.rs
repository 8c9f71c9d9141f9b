//! A table of the source with its copy on the target, and the progress that is stored for them.

use std::cell::{Cell, RefCell};

use super::context::Context;
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::feed::Feed;
use crate::feed::change::{Change, Operation, Page};
use crate::feed::position::Position;
use crate::migrate::definitions::{Definition, Definitions, Link};
use crate::migrate::rows;
use crate::migrate::standby::lease::{Lease, Status};
use crate::migrate::standby::{
    BEHIND, Condition, LACKS_INDEX, Phase, StandbyTable, UNCHECKED, shown_time,
};
use crate::migrate::state::{Followed, Saved};
use crate::source::{Row, Source};

pub(crate) const FULL_DELTAS: Option<(&str, &str)> = Some(("delta", "full"));
pub(super) const REMEDY: &str =
    "To copy the table again, drop it on the target, and run the same command";
pub(super) const OTHER_WRITERS: &str = "To keep those writes, run `messina promote`. \
    To discard them, drop the table on the target, and run the same command";

pub(crate) struct Pair<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) definitions: &'a Definitions,
    pub(super) definition: &'a Definition,
    pub(super) quoted: String,
    /// The ID of the target's table.
    pub(super) target: String,
    pub(super) link: RefCell<Link>,
    /// Whether the replayer has taken it over from its own follower.
    pub(super) has_joined: Cell<bool>,
    /// Whether it may be older than the other ordered tables until the end of the next cut.
    pub(super) is_behind: Cell<bool>,
    /// Up to which microsecond a standby had its changes when the tables were set up.
    pub(super) stored_at: Cell<Option<i64>>,
    /// Whether the clusters and both tables allow whole transactions to be applied in order.
    pub(super) can_be_ordered: bool,
    /// `None` unless the target is a standby.
    pub(super) standby: Option<RefCell<StandbyTable>>,
}

impl<'a> Pair<'a> {
    pub(super) fn saved(&self) -> Option<Saved> {
        let saved = self.context.state().get(&self.quoted);
        saved.filter(|saved| saved.ids[1] == self.target)
    }

    pub(super) fn followed(&self) -> Option<Followed> {
        self.saved()?.followed
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.followed().is_some_and(|followed| followed.is_ordered)
    }

    pub(super) fn blame(&self, fault: Fault) -> Fault {
        let named = |error: Error| format!("{}: {error}", self.quoted).into();
        match fault {
            Fault::Transient(error) => Fault::Transient(named(error)),
            Fault::Permanent(error) => Fault::Permanent(named(error)),
            Fault::Altered => Fault::Altered,
        }
    }

    /// Whether the target may lack a unique index until the source has built it.
    pub(super) fn lacks_index(&self) -> bool {
        self.context.settings.copies_schema
            && self.definitions.has_unbuilt_index(&self.definition.table)
    }

    pub(super) fn has_new_link(&self) -> bool {
        self.followed()
            .is_some_and(|one| one.link.as_ref() != Some(&self.link.borrow()))
    }

    /// Notes that the target's table fits the present definition.
    pub(super) fn note_definition(&self) -> Result<(), Error> {
        self.update(|followed| {
            followed.link = Some(self.link.borrow().clone());
            followed.dropped_until = self.definition.dropped_until;
            followed.renames = self.definition.renames;
        })
    }

    pub(super) async fn check_masks(&self) -> Result<(), Error> {
        let Context {
            from, to, settings, ..
        } = self.context;
        Box::pin(settings.masks.run([from, to], &self.definition.table)).await
    }

    pub(super) fn is_copied(&self) -> bool {
        !self.context.state().has_ranges_left(&self.quoted)
    }

    pub(super) fn phase(&self) -> Option<Phase> {
        self.standby.as_ref().map(|table| table.borrow().phase)
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Followed)) -> Result<(), Error> {
        let now = self.context.from.environment.monotonic();
        self.context.state().update(&self.quoted, now, |saved| {
            _ = saved.followed.as_mut().map(change)
        })
    }

    pub(crate) const fn feed<'f>(source: &'f Source<'f>) -> Feed<'f> {
        Feed {
            source,
            remedy: REMEDY,
        }
    }

    pub(super) async fn source(&self) -> Result<Source<'a>, Error> {
        let source = Source::with_markers(self.context.from, self.definition.table.clone());
        Ok(source.await?.read_only())
    }

    /// Begins a term on a standby, and takes up the progress that is stored there.
    pub(super) async fn lease(&self) -> Result<Option<Lease<'a>>, Fault> {
        let Some((standby, table)) = self.context.standby.as_ref().zip(self.standby.as_ref())
        else {
            return Ok(None);
        };
        let table = table.borrow().clone();
        let lease = Lease::take(standby, &table).await?;
        match lease.saved()? {
            Some(saved) => self.context.state().set(&self.quoted, saved)?,
            None => self.context.state().forget(&self.quoted)?,
        }
        Ok(Some(lease))
    }

    /// Stores the progress on a standby. A state file is saved now and then by itself.
    pub(super) async fn store(
        &self,
        lease: Option<&Lease<'_>>,
        current_at: Option<i64>,
    ) -> Result<(), Fault> {
        let Some(lease) = lease else {
            return Ok(());
        };
        self.note_definition()?;
        let saved = self.saved().expect("the table has begun");
        let is_unchecked = saved.followed.as_ref().is_some_and(|one| one.is_unchecked);
        let status = Status {
            current_at,
            problem: (self.is_behind.get().then_some(BEHIND))
                .or(is_unchecked.then_some(UNCHECKED))
                .or(self.lacks_index().then_some(LACKS_INDEX)),
        };
        lease.store(&saved, status).await
    }

    /// It also removes the cause of a new copy, which the progress must have by now.
    pub(super) async fn set_phase(&self, phase: Phase) -> Result<(), Fault> {
        if let Some((standby, cell)) = self.context.standby.as_ref().zip(self.standby.as_ref())
            && (self.phase() != Some(phase) || cell.borrow().cause.is_some())
        {
            let before = cell.borrow().clone();
            let table = StandbyTable {
                phase,
                cause: None,
                ..before.clone()
            };
            standby.set(&table, Condition::After(&before)).await?;
            cell.replace(table);
        }
        Ok(())
    }

    /// Notes the first position, and which rows the copy must bring.
    pub(super) fn begin(&self, position: Position, start: Start) -> Result<(), Error> {
        let copies = matches!(start, Start::Empty | Start::Filled);
        let is_own = matches!(start, Start::Empty | Start::Created);
        let saved = Saved {
            ids: [self.definition.id.clone(), self.target.clone()],
            started: self.context.from.environment.wall_micros(),
            ranges: Vec::from_iter(
                (copies
                    .then(|| rows::ranges(self.context.settings.jobs))
                    .into_iter())
                .flatten(),
            ),
            refused: 0,
            was_empty: is_own,
            followed: Some(Followed {
                position,
                dropped_until: self.definition.dropped_until,
                renames: self.definition.renames,
                link: Some(self.link.borrow().clone()),
                // The elements of lists that others have written have keys which the feed does not know.
                is_ordered: self.can_be_ordered && (is_own || !self.definition.table.has_lists()),
                is_eventual: !self.definition.is_strong,
                has_other_rows: !is_own,
                is_unchecked: start == Start::Filled,
                is_outdated: false,
            }),
        };
        self.context.state().set(&self.quoted, saved)
    }

    /// Has a standby's table copied again, or fails with the `cause` if that could destroy what others have written.
    /// A truncation needs no consent, because the source has lost those rows too.
    pub(super) async fn outdate(
        &self,
        lease: Option<&Lease<'_>>,
        cause: &str,
        is_truncation: bool,
    ) -> Result<(), Fault> {
        let Some(lease) = lease else {
            return Err(Fault::permanent(format!("{cause}. {REMEDY}")));
        };
        self.check_writers(lease, cause).await?;
        let has_other_rows = self.followed().is_some_and(|one| one.has_other_rows);
        if !is_truncation && (has_other_rows || !self.context.settings.copies_rows) {
            return Err(self.stop(lease, cause, REMEDY).await);
        }
        self.update(|followed| followed.is_outdated = true)?;
        self.store(Some(lease), None).await?;
        say(&format!("{}: {cause}; it is copied again", self.quoted));
        Ok(())
    }

    /// Fails if others have written to the table, which needs a new copy for this `cause`.
    pub(super) async fn check_writers(&self, lease: &Lease<'_>, cause: &str) -> Result<(), Fault> {
        if !lease.has_other_writers() {
            return Ok(());
        }
        let why = format!("{cause}, and others have written to the table on the standby");
        Err(self.stop(lease, &why, OTHER_WRITERS).await)
    }

    /// Tells the standby why it gets no further changes.
    async fn stop(&self, lease: &Lease<'_>, cause: &str, remedy: &str) -> Fault {
        let message = format!("{cause}. {remedy}");
        // The operator must get the cause, even if the standby does not.
        _ = lease.report(&message).await;
        Fault::permanent(message)
    }

    /// Has the table copied again if a read of its feed has met a gap.
    pub(super) async fn unless_gap<T>(
        &self,
        lease: &Lease<'_>,
        read: Result<T, Fault>,
    ) -> Result<T, Fault> {
        let cause = match &read {
            Err(Fault::Permanent(error)) if Feed::is_gap(error) => {
                error.0.trim_end_matches(REMEDY).trim_end_matches(". ")
            }
            Err(Fault::Permanent(error)) if Feed::is_off(error) => {
                "the source logs no changes of it now"
            }
            _ => return read,
        };
        self.outdate(Some(lease), cause, false).await?;
        Err(Fault::Altered)
    }

    /// Checks a page before it is applied. [`Fault::Altered`] has all tables begin again.
    pub(super) async fn admit(
        &self,
        lease: Option<&Lease<'_>>,
        page: Result<Page, Fault>,
    ) -> Result<Page, Fault> {
        let Some(lease) = lease else {
            return page;
        };
        let page = self.unless_gap(lease, page).await?;
        let is_truncation = |change: &Change| change.operation == Operation::Truncate;
        if page.changes.iter().any(is_truncation) {
            (self.outdate(Some(lease), "the source has truncated it", true)).await?;
            return Err(Fault::Altered);
        }
        for change in &page.changes {
            let table = &self.definition.table;
            if let Some(time) = lease.later_write(table, change).map(shown_time) {
                let cause = format!(
                    "somebody else has written to the standby at {time}, and an older change of the source would overwrite that"
                );
                // Anybody may read the standby's health, so only this command names the row.
                let error = self.stop(lease, &cause, OTHER_WRITERS).await.into_error();
                let key = Row::of_key(table, &change.key).describe(table);
                return Err(Fault::permanent(format!("{key}: {error}")));
            }
        }
        Ok(page)
    }
}

/// What the target's table has when the follower begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// Nothing, and the feed has every write that the source's table ever had.
    Created,
    Empty,
    /// Rows, and the source's are copied over them.
    Filled,
    /// Rows that the operator takes for those of the source.
    Equal,
}
