//! The feed and the CDC log of `k.t`, as a client sees them.
#![expect(
    clippy::missing_panics_doc,
    reason = "a test stops at the first surprise"
)]

use std::fmt;

use cql_types::{CdcStream, Uuid, timeuuid_micros};
use messina_tests::transactions::Rows;
use node_cluster::ClusterState;

use crate::tablets::token;

/// The columns of `k.t`.
pub const COLUMNS: &str = "p int, c int, v int, w int, PRIMARY KEY (p, c)";

const SELECTION: &str =
    r#""cdc$time", "cdc$batch_seq_no", "cdc$operation", "cdc$end_of_batch", p, c, v, w"#;

/// The values of `cdc$operation` that the tests cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// The row before a write.
    Preimage,
    /// The delta of an UPDATE.
    Update,
    /// The delta of an INSERT.
    Insert,
    /// The delta of a DELETE.
    RowDelete,
    /// The row after a write.
    Postimage,
    /// Only a feed has it.
    Truncate,
}

/// A row of the log or the feed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRow {
    /// Its `cdc$time`.
    pub time: Uuid,
    /// Its `cdc$batch_seq_no`.
    pub number: i32,
    /// Its `cdc$operation`.
    pub operation: Operation,
    /// Its `cdc$end_of_batch`.
    pub is_last: bool,
    /// The columns `p` and `c`, which are 0 for a truncation.
    pub key: (i32, i32),
    /// The columns `v` and `w`.
    pub values: [Option<i32>; 2],
}

/// The value of a cell of the type `int`.
#[must_use]
pub fn int(cell: Option<Vec<u8>>) -> Option<i32> {
    cell.map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
}

impl LogRow {
    fn parse(cells: Vec<Option<Vec<u8>>>) -> Option<Self> {
        let [time, number, operation, is_last, p, c, v, w] = cells.try_into().unwrap();
        let operation = match operation?.as_slice() {
            [0] => Operation::Preimage,
            [1] => Operation::Update,
            [2] => Operation::Insert,
            [3] => Operation::RowDelete,
            [9] => Operation::Postimage,
            [10] => Operation::Truncate,
            other => panic!("nobody has asked for the operation {other:?}"),
        };
        Some(Self {
            time: Uuid::from_slice(&time.unwrap()).unwrap(),
            number: int(number).unwrap(),
            operation,
            is_last: is_last == Some(vec![1]),
            key: (int(p).unwrap_or(0), int(c).unwrap_or(0)),
            values: [v, w].map(int),
        })
    }

    /// The write time.
    #[must_use]
    pub fn micros(&self) -> i64 {
        timeuuid_micros(&self.time).unwrap()
    }

    /// What the rows of one write or transaction have in common, unless that is a transaction with deletions.
    #[must_use]
    pub const fn transaction(&self) -> u128 {
        self.time.as_u128() >> 16
    }
}

/// A position, which is shown as a CQL literal. The default one precedes the oldest change.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Position(Vec<u8>);

impl Position {
    /// The time before which its reader has all changes.
    #[must_use]
    pub fn micros(&self) -> i64 {
        let time = self.0.get(1..9);
        time.map_or(i64::MIN, |time| {
            i64::from_be_bytes(time.try_into().unwrap())
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("0x")?;
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// One response of the feed.
pub struct Page {
    /// The changes, each with its position.
    pub rows: Vec<(LogRow, Position)>,
    /// Where the next page begins.
    pub end: Position,
}

impl Page {
    /// The statement for the page after a position. Further clauses can be appended.
    pub fn select(after: impl fmt::Display) -> String {
        format!("SELECT {SELECTION}, position FROM CHANGES(k.t) WHERE position > {after}")
    }

    /// Reads the response to that statement.
    #[must_use]
    pub fn parse(response: Rows) -> Self {
        let (count, mut rows, mut end) = (response.len(), Vec::new(), Position::default());
        for mut cells in response {
            end = Position(cells.pop().flatten().unwrap());
            rows.extend(LogRow::parse(cells).map(|row| (row, end.clone())));
        }
        assert_eq!(
            count,
            rows.len().max(1),
            "only an empty page has a bare position"
        );
        Self { rows, end }
    }
}

/// The statement for all rows of the log. Further clauses can be appended.
#[must_use]
pub fn select_log() -> String {
    format!("SELECT {SELECTION} FROM k.t_scylla_cdc_log")
}

/// Reads the response to that statement.
#[must_use]
pub fn parse_log(response: Rows) -> Vec<LogRow> {
    Vec::from_iter(response.into_iter().map(|row| LogRow::parse(row).unwrap()))
}

/// The partition keys from `first` on that have the same stream as `first`.
pub fn keys_of_stream(state: &ClusterState, first: i32) -> impl Iterator<Item = i32> {
    let stream = |key| CdcStream::of(token(state, key));
    (first..).filter(move |key| stream(*key) == stream(first))
}
