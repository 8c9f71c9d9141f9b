//! The right to change one table of a standby. Its term is a fencing token, on which each transaction depends.
//!
//! Every attempt takes a new term, so a request whose outcome was unknown cannot take effect after it.

use std::borrow::Cow;

use cql_types::Uuid;
use scylla::statement::batch::{Batch, BatchType};

use super::{BEHIND, Progress, Standby, StandbyTable, positions, random_id};
use crate::error::Error;
use crate::fault::Fault;
use crate::feed::change::Change;
use crate::feed::position::Position;
use crate::migrate::state::Saved;
use crate::migrate::statements::Write;
use crate::request::{Bound, each_row, push_unset, push_value};
use crate::source::Row;
use crate::table::Table;

/// The protocol counts the statements of a batch in 16 bits.
pub(crate) const STATEMENTS_MAX: usize = u16::MAX as usize;

/// What health says of a table.
#[derive(Default)]
pub(crate) struct Status<'s> {
    /// Up to which microsecond of the source it has all changes.
    pub(crate) current_at: Option<i64>,
    pub(crate) problem: Option<&'s str>,
}

pub(crate) struct Lease<'a> {
    standby: &'a Standby<'a>,
    table: StandbyTable,
    update: String,
    term: Uuid,
    /// The row when the term began.
    found: Progress,
}

impl<'a> Lease<'a> {
    pub(crate) async fn take(
        standby: &'a Standby<'a>,
        table: &StandbyTable,
    ) -> Result<Self, Fault> {
        let (name, term) = (positions(&table.keyspace), random_id()?);
        let text = format!("UPDATE {name} SET term = ? WHERE table_id = ? IF is_closed = null");
        standby.execute(&text, (term, table.id)).await?;
        let found = standby.progress(table).await?;
        if found.is_closed.is_some() {
            return Err(Fault::permanent(
                "the standby takes no more changes, because it is being promoted or others have written to it; \
                 `messina promote` completes that",
            ));
        }
        if found.term != Some(term) {
            return Err(Fault::Altered);
        }
        let update = format!(
            "UPDATE {name} SET position = ?, current_at = ?, progress = ?, is_ordered = ?, problem = ? \
             WHERE table_id = ? IF term = ?"
        );
        Ok(Self {
            standby,
            table: table.clone(),
            update,
            term,
            found,
        })
    }

    /// What was stored when the term began.
    pub(crate) fn saved(&self) -> Result<Option<Saved>, Error> {
        self.found.saved()
    }

    pub(crate) const fn current_at(&self) -> Option<i64> {
        self.found.current_at
    }

    pub(crate) fn is_behind(&self) -> bool {
        self.found.problem.as_deref() == Some(BEHIND)
    }

    pub(crate) fn has_other_writers(&self) -> bool {
        self.found.written.iter().any(|all| !all.is_empty())
    }

    /// When somebody else has written to the partition of a change, if that was after it was made.
    pub(crate) fn later_write(&self, table: &Table, change: &Change) -> Option<i64> {
        let written = self.found.written.as_ref()?;
        let time = written.get(&Row::of_key(table, &change.key).token)?;
        Some(*time).filter(|time| *time >= change.captured_at)
    }

    /// Fails unless the term still lasts. The write of somebody else ends it.
    pub(crate) async fn confirm(&self) -> Result<(), Fault> {
        let term = self.standby.progress(&self.table).await?.term;
        (term == Some(self.term))
            .then_some(())
            .ok_or(Fault::Altered)
    }

    /// The statement with its first values; `None` leaves a column as it is.
    fn statement(&self, columns: [Option<Option<&[u8]>>; 5]) -> Write<'_> {
        let mut values = Vec::new();
        for column in columns {
            match column {
                Some(value) => push_value(value, &mut values),
                None => push_unset(&mut values),
            }
        }
        push_value(Some(self.table.id.as_bytes()), &mut values);
        push_value(Some(self.term.as_bytes()), &mut values);
        (Cow::Borrowed(&self.update), values)
    }

    /// The condition of a transaction that changes no position.
    pub(crate) fn condition(&self) -> Write<'_> {
        self.statement([None; 5])
    }

    /// The condition of a transaction that brings the table to a position.
    pub(crate) fn advance(&self, position: &Position, current_at: Option<i64>) -> Write<'_> {
        let time = current_at.map(i64::to_be_bytes);
        let time = time.as_ref().map(|time| Some(&time[..]));
        self.statement([Some(Some(&position.0)), time, None, None, None])
    }

    /// Lets health say why the table gets no further changes.
    pub(crate) async fn report(&self, problem: &str) -> Result<(), Fault> {
        let columns = [None, None, None, None, Some(Some(problem.as_bytes()))];
        self.standby.commit(&[self.statement(columns)]).await
    }

    /// Stores all that the follower knows of the table.
    pub(crate) async fn store(&self, saved: &Saved, status: Status<'_>) -> Result<(), Fault> {
        let followed = saved.followed.as_ref().expect("the table is followed");
        let text = serde_json::to_vec(saved).map_err(|error| Error::from(error.to_string()))?;
        let time = status.current_at.map(i64::to_be_bytes);
        let columns = [
            Some(&followed.position.0[..]),
            time.as_ref().map(|time| &time[..]),
            Some(&text[..]),
            Some(&[u8::from(followed.is_ordered)]),
            status.problem.map(str::as_bytes),
        ];
        self.standby
            .commit(&[self.statement(columns.map(Some))])
            .await
    }
}

impl Progress {
    pub(crate) fn saved(&self) -> Result<Option<Saved>, Error> {
        let Some(text) = &self.progress else {
            return Ok(None);
        };
        let mut saved: Saved = serde_json::from_str(text).map_err(|error| {
            format!("the standby has progress that this program cannot read ({error}); use the release that wrote it")
        })?;
        // Transactions write only the column.
        if let Some(followed) = &mut saved.followed {
            followed.position = Position(self.position.as_deref().unwrap_or_default().into());
        }
        Ok(Some(saved))
    }
}

impl Standby<'_> {
    /// Runs conditions of leases, and then writes, as one transaction. It is never repeated: after a fault, new terms begin.
    pub(crate) async fn commit(&self, writes: &[Write<'_>]) -> Result<(), Fault> {
        assert!(writes.len() <= STATEMENTS_MAX);
        let mut batch = Batch::new(BatchType::Logged);
        batch.set_consistency(self.cluster.consistency);
        for (text, _) in writes {
            batch.append_statement((*self.statements.get(text).await?).clone());
        }
        let values = Vec::from_iter(writes.iter().map(|(_, values)| Bound(values, None)));
        let result = self.cluster.session.batch(&batch, values).await;
        let result = result.map_err(|error| Fault::of(self.cluster, &error))?;
        let rows = result.into_rows_result();
        let mut is_applied = false;
        each_row(&rows.map_err(|e| self.cluster.blame(&e))?, |row| {
            is_applied = row.first() == Some(&Some(&[1]));
            Ok(())
        })?;
        is_applied.then_some(()).ok_or(Fault::Altered)
    }
}
