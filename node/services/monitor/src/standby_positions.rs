//! Reads the positions of a standby's followers in the background, so that health never waits for them.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ColumnRef, PageLimit, Partitions, ReadCommand, RowRef};
use cql_schema::{Keyspace, STANDBY_POSITIONS, Table};
use cql_types::{Consistency, Seconds, TableId, Uuid, WriteTime};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, StreamExt as _};
use node_coordinator::{Coordinator, ReadError};
use node_env::Deadline;
use parking_lot::Mutex;

const PERIOD_MIN: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(10);

/// All nodes ask the same few replicas. Until [`PERIOD_MAX`] is reached, they read so many rows a second together.
const ROWS_PER_SECOND: usize = 5_000;

/// What a request costs, in rows.
const REQUEST_ROWS: usize = 20;

/// For all pages of one keyspace.
const TIMEOUT: Duration = Duration::from_secs(5);

/// An older reading tells nothing, whatever has held up the next one.
const AGE_MAX: Duration = Duration::from_secs(30);

const READS_IN_FLIGHT: usize = 8;

const PAGE: PageLimit = PageLimit {
    rows: 1_024,
    bytes: 128 << 10,
    ..PageLimit::NONE
};

/// The columns that health needs. The positions themselves and the progress of copies can be long.
const COLUMNS: [&str; 4] = ["current_at", "is_ordered", "problem", "written"];

const PROBLEM_CHARS_MAX: usize = 400;

/// What a follower has stored of one table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Position {
    /// Milliseconds by the source's clock up to which the table has all changes.
    pub(crate) current_at: Option<i64>,
    pub(crate) is_ordered: bool,
    /// One line of a bounded length.
    pub(crate) problem: Option<String>,
    /// Whether others have written to the table.
    pub(crate) is_written: bool,
}

/// The last read of one keyspace's positions.
struct Reading {
    /// When it began, on the monotonic clock.
    began: Duration,
    rows: Result<BTreeMap<TableId, Position>, String>,
}

/// The positions that this node has read last. Clones share them.
#[derive(Clone, Default)]
pub struct StandbyPositions {
    /// By the ID of the table that stores them.
    readings: Arc<Mutex<BTreeMap<TableId, Reading>>>,
}

impl StandbyPositions {
    /// The position of a table, as read from the table `positions`, or why it is unknown. `now` is monotonic.
    pub(crate) fn get(
        &self,
        positions: Option<TableId>,
        table: TableId,
        now: Duration,
    ) -> Result<Position, String> {
        let readings = self.readings.lock();
        let reading = positions.and_then(|id| readings.get(&id));
        let reading = reading.ok_or("they have not been read yet")?;
        let rows = reading.rows.as_ref().map_err(String::clone)?;
        if now.saturating_sub(reading.began) > AGE_MAX {
            return Err("their last read is too old".to_owned());
        }
        Ok(rows.get(&table).cloned().unwrap_or_default())
    }

    /// Reads the positions again and again while there are any. It runs on one shard, and never ends.
    pub fn run(self, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                self.read_all(&coordinator).await;
            }
        })
    }

    /// Returns when the next reads are due.
    async fn read_all(&self, coordinator: &Coordinator) {
        let schema = coordinator.state().schema.clone();
        let all = schema.keyspaces().filter_map(|one| positions_of(one));
        let all = BTreeMap::from_iter(all.map(|table| (table.id, table)));
        self.readings.lock().retain(|id, _| all.contains_key(id));
        if all.is_empty() {
            return coordinator
                .await_state(|state| !state.schema.is(&schema))
                .await;
        }
        let refresh = async |table: &Arc<Table>| {
            let began = coordinator.clock().monotonic();
            let rows = match Deadline::after(TIMEOUT).run(read(coordinator, table)).await {
                Ok(rows) => rows.map_err(|error| error.to_string()),
                Err(_) => Err("their read has timed out".to_owned()),
            };
            let reading = Reading { began, rows };
            self.readings.lock().insert(table.id, reading);
        };
        stream::iter(all.values())
            .for_each_concurrent(READS_IN_FLIGHT, |table| refresh(table))
            .await;
        let followed = schema.tables().filter(|table| table.is_followed()).count();
        let nodes = coordinator.state().topology.present().count();
        tokio::time::sleep(period(nodes, all.len(), followed)).await;
    }
}

/// The table with the positions of a keyspace's followed tables.
pub(crate) fn positions_of(keyspace: &Keyspace) -> Option<&Arc<Table>> {
    let table = keyspace.table(STANDBY_POSITIONS);
    table.filter(|table| table.is_standby_positions())
}

fn period(nodes: usize, keyspaces: usize, tables: usize) -> Duration {
    let rows = nodes * (keyspaces * REQUEST_ROWS + tables);
    Duration::from_secs((rows / ROWS_PER_SECOND) as u64).clamp(PERIOD_MIN, PERIOD_MAX)
}

/// Returns the rows of the tables that are followed now.
async fn read(
    coordinator: &Coordinator,
    table: &Arc<Table>,
) -> Result<BTreeMap<TableId, Position>, ReadError> {
    let now = coordinator.clock().expiry_seconds();
    let (start, end) = (Bound::Unbounded, Bound::Unbounded);
    let columns = COLUMNS.iter().filter_map(|name| table.column(name));
    let mut command = ReadCommand {
        columns: columns.map(|column| column.number).collect(),
        page: PAGE,
        ..ReadCommand::all_of(table, Partitions::Range { start, end }, now)
    };
    let mut positions = BTreeMap::new();
    loop {
        let (state, level) = (coordinator.state(), Consistency::One.into());
        let page = coordinator.read_async(state, Arc::clone(table), command.clone(), level);
        let (mut page, state) = (page.await?.into_result(), coordinator.state());
        positions.extend(page.iter().filter_map(|row| {
            let id = TableId(Uuid::from_slice(row.partition.key).ok()?);
            state.standby_of(id).filter(|one| one.is_followed())?;
            Some((id, decode(table, row.row?, now)))
        }));
        command.resume = page.more.take();
        if command.resume.is_none() {
            return Ok(positions);
        }
    }
}

fn decode(table: &Table, row: RowRef<'_>, now: Seconds) -> Position {
    let [current_at, is_ordered, problem, written] =
        COLUMNS.map(|name| row.cell(table.column(name)?.number));
    let [current_at, is_ordered, problem] =
        [current_at, is_ordered, problem].map(|column| match column? {
            ColumnRef::Simple(cell) => cell.live_value(now),
            ColumnRef::Complex(_) => None,
        });
    let micros = current_at.and_then(|bytes| Some(i64::from_be_bytes(bytes.try_into().ok()?)));
    Position {
        current_at: micros.map(|micros| WriteTime(micros).millis()),
        is_ordered: matches!(is_ordered, Some([byte]) if *byte != 0),
        problem: problem.map(|bytes| one_line(&String::from_utf8_lossy(bytes))),
        is_written: written.is_some_and(|column| column.is_live(now)),
    }
}

/// A client has written the text, and it goes to terminals and into a list with a problem on each line.
fn one_line(text: &str) -> String {
    let mut chars = text
        .chars()
        .map(|one| if one.is_control() { ' ' } else { one });
    let mut line = String::from_iter(chars.by_ref().take(PROBLEM_CHARS_MAX));
    line.extend(chars.next().map(|_| '…'));
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_cluster_reads_less_often() {
        let periods = [
            period(3, 1, 10),
            period(20, 5, 1_000),
            period(200, 5, 1_000),
        ];
        assert_eq!(periods.map(|one| one.as_secs()), [1, 4, 10]);
    }

    #[test]
    fn a_problem_is_one_short_line() {
        assert_eq!(one_line("a\n\u{1b}[0m<b>"), "a  [0m<b>");
        let line = one_line(&"é".repeat(100_000));
        assert_eq!(line, "é".repeat(PROBLEM_CHARS_MAX) + "…");
    }

    #[test]
    fn positions_are_known_only_for_a_while_after_a_read() {
        let (positions, id) = (StandbyPositions::default(), TableId::default());
        let is_known = |now| positions.get(Some(id), id, now).is_ok();
        assert!(!is_known(Duration::ZERO));
        let (began, rows) = (Duration::ZERO, Ok(BTreeMap::new()));
        let reading = Reading { began, rows };
        positions.readings.lock().insert(id, reading);
        assert!(is_known(PERIOD_MAX + TIMEOUT) && !is_known(2 * AGE_MAX));
    }
}
