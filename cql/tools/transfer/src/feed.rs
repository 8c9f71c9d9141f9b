//! Reads `CHANGES(t)`, for `messina changes` and `messina copy --follow`.

pub(crate) mod change;
pub(crate) mod decode;
pub(crate) mod layout;
pub(crate) mod option;
pub(crate) mod position;

use std::time::Duration;

use cql_client::describe_failure;
use scylla::statement::Statement;

use crate::error::Error;
use crate::fault::Fault;
use crate::request::{Retry, each_row};
use crate::source::Source;
use crate::value::cql_type;
use change::Page;
use decode::Decoder;
use layout::Layout;
use position::Position;

/// An idle feed responds after half of this. Each further attempt has twice as long, and a smaller page.
const TIMEOUT_SECONDS: u64 = 4;
const GAP: &str = "The position";
const UNKNOWN_CONDITION: &str = "This condition cannot be used with CHANGES";
const ATTEMPTS: Retry = Retry(4);
/// An eventually consistent feed stays 5 s behind a node's clock, and a write may be 2 s ahead of it.
pub(crate) const EVENTUAL_LAG_MICROS: i64 = 7_000_000;

pub(crate) struct Feed<'a> {
    pub(crate) source: &'a Source<'a>,
    /// What the user of the command must do after a gap.
    pub(crate) remedy: &'a str,
}

impl Feed<'_> {
    /// A position that all writes follow which are acknowledged from now on.
    pub(crate) async fn now(&self) -> Result<Position, Fault> {
        Ok(self.read("now()", Position::default()).await?.position)
    }

    /// A page that [reaches](Page::reaches) this time has all writes that were acknowledged so far.
    pub(crate) async fn end(&self) -> Result<i64, Fault> {
        let lag = if self.source.takes_times {
            EVENTUAL_LAG_MICROS
        } else {
            0
        };
        Ok(self.now().await?.micros().saturating_add(lag))
    }

    pub(crate) async fn page(&self, after: &Position) -> Result<Page, Fault> {
        self.read(&after.to_string(), after.clone()).await
    }

    /// A page whose changes tell with which images they were logged; `None` from a node of a release that cannot tell.
    pub(crate) async fn page_with_image_options(
        &self,
        after: &Position,
    ) -> Result<Option<Page>, Fault> {
        let term = format!("{after} AND all_columns = true");
        match self.read(&term, after.clone()).await {
            Err(Fault::Permanent(error)) if error.0.contains(UNKNOWN_CONDITION) => Ok(None),
            page => page.map(Some),
        }
    }

    /// The changes up to a [frontier](Self::frontier). It does not wait, and has that position once it has them all.
    pub(crate) async fn page_until(&self, after: &Position, end: &Position) -> Result<Page, Fault> {
        let term = format!("{after} AND position <= {end}");
        self.read(&term, after.clone()).await
    }

    /// A position that no transaction follows which was committed so far. It stands still while the table is idle.
    pub(crate) async fn frontier(&self) -> Result<Position, Fault> {
        Ok(self.read("frontier()", Position::default()).await?.position)
    }

    /// The position before the first write to the table; `None` if the log may lack one.
    pub(crate) async fn created(&self) -> Result<Option<Position>, Fault> {
        match self.read("created()", Position::default()).await {
            Err(Fault::Permanent(error)) if Self::is_gap(&error) => Ok(None),
            page => Ok(Some(page?.position)),
        }
    }

    /// Whether a page has failed because its position cannot be followed.
    pub(crate) fn is_gap(error: &Error) -> bool {
        error.0.starts_with(GAP)
    }

    /// Whether a read has failed because the table has no log, as while a standby copies it.
    pub(crate) fn is_off(error: &Error) -> bool {
        error.0.contains("CDC is not enabled")
    }

    /// The statement is not prepared, so that each response describes its own columns.
    async fn read(&self, term: &str, after: Position) -> Result<Page, Fault> {
        let (cluster, table, mut attempt) = (self.source.cluster, &self.source.table, 0);
        let result = loop {
            let (rows, seconds) = (
                (cluster.page_rows >> attempt).max(1),
                TIMEOUT_SECONDS << attempt,
            );
            let mut statement = Statement::new(format!(
                "SELECT * FROM CHANGES({}) WHERE position > {term} LIMIT {rows} USING TIMEOUT {seconds}s",
                table.quoted()
            ));
            statement.set_consistency(cluster.consistency);
            statement.set_request_timeout(Some(Duration::from_secs(seconds + TIMEOUT_SECONDS)));
            match cluster.session.query_unpaged(statement, ()).await {
                Ok(result) => break result,
                Err(error) if ATTEMPTS.again(attempt, &error).await => attempt += 1,
                Err(error) if describe_failure(&error).starts_with(GAP) => {
                    let why = describe_failure(&error);
                    return Err(Fault::permanent(format!("{why}. {}", self.remedy)));
                }
                Err(error) => return Err(Fault::of(cluster, &error)),
            }
        };
        let page = result.into_rows_result().map_err(|e| cluster.blame(&e))?;
        let specs = page.column_specs();
        let columns = Vec::from_iter(
            specs
                .iter()
                .map(|spec| (spec.name().to_owned(), cql_type(spec.typ()))),
        );
        let layout = Layout::new(table, &columns).ok_or(Fault::Altered)?;
        let mut decoder = Decoder::new(&layout, after);
        let decoded = each_row(&page, |row| decoder.push(row)).and_then(|()| decoder.finish());
        // A masked key can also make a row unreadable.
        if !decoded.as_ref().is_ok_and(|page| page.changes.is_empty()) {
            self.source.check_masks(&page).await?;
        }
        decoded.map_err(Fault::Permanent)
    }
}
