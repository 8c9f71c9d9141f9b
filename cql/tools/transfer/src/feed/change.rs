//! What one write did to one row, range or partition. Columns go by their indexes in the table.

use cql_types::Uuid;

use super::position::Position;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Operation {
    /// A row as a scan has found it.
    #[default]
    Snapshot,
    Insert,
    Update,
    /// Also of a partition, if the table has no clustering columns.
    DeleteRow,
    /// From the first bound to the second, in clustering order.
    DeleteRange([RangeBound; 2]),
    DeletePartition,
    Truncate,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RangeBound {
    /// The values of the first clustering columns; none if the range is open.
    pub(crate) prefix: Vec<Vec<u8>>,
    pub(crate) is_inclusive: bool,
}

/// Columns outside the key with their values.
pub(crate) type Image = Vec<(usize, Option<Vec<u8>>)>;

/// The option `preimage` with which a change was logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preimage {
    Off,
    Written,
    Full,
}

impl Preimage {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut all = [Self::Off, Self::Written, Self::Full].into_iter();
        all.find(|one| one.as_str().as_bytes() == text)
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Off => "false",
            Self::Written => "true",
            Self::Full => "full",
        }
    }
}

/// What was written to a column. Values with elements are valid.
#[derive(Debug)]
pub(crate) struct Delta {
    pub(crate) column: usize,
    /// The value, or the new elements. Those of a list are a map.
    pub(crate) value: Option<Vec<u8>>,
    /// Whether the old value was deleted whole.
    pub(crate) is_deleted: bool,
    /// The set of the deleted elements' keys.
    pub(crate) removed: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(crate) struct Change {
    pub(crate) operation: Operation,
    /// The primary key of a row. For static cells, a range or a partition, the partition key.
    pub(crate) key: Vec<Vec<u8>>,
    pub(crate) is_static: bool,
    pub(crate) before: Option<Image>,
    pub(crate) after: Option<Image>,
    /// With which images it was logged; `None` if its kind has no such image, or the feed has not told.
    pub(crate) preimage: Option<Preimage>,
    pub(crate) postimage: Option<bool>,
    pub(crate) deltas: Vec<Delta>,
    /// In microseconds. Only a snapshot may lack it.
    pub(crate) write_time: Option<i64>,
    /// In seconds, from `captured_at`.
    pub(crate) ttl: Option<i64>,
    /// When it was made, by the clocks of the nodes, in microseconds.
    pub(crate) captured_at: i64,
    /// `cdc$time`, which a snapshot lacks.
    pub(crate) id: Option<Uuid>,
    /// From where a reader that has this change can resume; `None` for a snapshot.
    pub(crate) position: Option<Position>,
}

impl Change {
    /// The bytes of `cdc$time` that all changes of a transaction share.
    pub(crate) fn transaction_id(&self) -> Option<[u8; 6]> {
        self.id?.as_bytes().get(8..14)?.try_into().ok()
    }

    /// Whether it is an update that only deletes cells.
    pub(crate) fn only_deletes(&self) -> bool {
        self.operation == Operation::Update && self.deltas.iter().all(|delta| delta.value.is_none())
    }
}

#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) changes: Vec<Change>,
    /// Where the next page begins.
    pub(crate) position: Position,
}

impl Page {
    /// Whether no change up to and with this microsecond follows.
    pub(crate) fn reaches(&self, micros: i64) -> bool {
        let own = self.position.micros();
        own > micros || own == micros && self.changes.is_empty()
    }
}
