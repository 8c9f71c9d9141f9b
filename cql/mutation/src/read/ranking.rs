//! The keys and distances of the nearest rows so far: what replicas respond to a vector search.
//!
//! It travels as a [`ReadResult`] whose rows have one cell, the distance as a little-endian f32. A partition that stands alone
//! has it in its static row.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use cql_schema::ColumnNumber;
use cql_types::{PartitionKey, Token, WriteTime};

use super::items::Items;
use super::result::{ReadResult, ResultPartition, ResultRow};
use crate::clustering::ClusteringKey;
use crate::row::{CellValue, ColumnRef, RowBuilder};

const DISTANCE: ColumnNumber = ColumnNumber(0);

/// A row, and how far it is from the vector that is searched for.
#[derive(Debug, Clone, PartialEq)]
pub struct Neighbour {
    /// Smaller for a more similar vector.
    pub distance: f32,
    /// Of its partition.
    pub token: Token,
    /// Of its partition.
    pub key: PartitionKey,
    /// `None` for a partition that stands alone.
    pub clustering: Option<ClusteringKey>,
}

impl Neighbour {
    /// What names its row.
    #[must_use]
    pub fn row(&self) -> (Token, &PartitionKey, Option<&[u8]>) {
        (
            self.token,
            &self.key,
            self.clustering.as_ref().map(ClusteringKey::as_bytes),
        )
    }

    /// Equally near rows are in the order of the table.
    fn order(&self, other: &Self) -> Ordering {
        self.distance
            .total_cmp(&other.distance)
            .then_with(|| self.row().cmp(&other.row()))
    }
}

/// The nearest rows, nearest first.
#[derive(Debug, Clone, PartialEq)]
pub struct Ranking {
    limit: usize,
    rows: Vec<Neighbour>,
}

impl Ranking {
    /// The most rows that a replica is asked for.
    pub const LIMIT_MAX: usize = 4_096;

    /// Of at most `limit` rows.
    #[must_use]
    pub const fn new(limit: usize) -> Self {
        Self {
            limit,
            rows: Vec::new(),
        }
    }

    /// Of the responses of several replicas. A row that several have counts at its smallest distance.
    #[must_use]
    pub fn of_responses<'r>(
        responses: impl IntoIterator<Item = &'r ReadResult>,
        limit: usize,
    ) -> Self {
        let mut all = Vec::from_iter(responses.into_iter().flat_map(decode));
        all.sort_unstable_by(Neighbour::order);
        let mut seen = BTreeSet::new();
        let distinct = all.iter().filter(|one| seen.insert(one.row()));
        Self {
            limit,
            rows: distinct.take(limit).cloned().collect(),
        }
    }

    /// Adds a row that it does not have yet.
    pub fn add(&mut self, mut row: Neighbour) {
        let at = self.rows.partition_point(|other| other.order(&row).is_lt());
        if at < self.limit {
            // Or it would keep the whole page that it came from.
            row.key =
                PartitionKey::from_bytes(row.key.as_bytes().to_vec().into()).unwrap_or(row.key);
            self.rows.truncate(self.limit - 1);
            self.rows.insert(at, row);
        }
    }

    /// The rows.
    #[must_use]
    pub fn rows(&self) -> &[Neighbour] {
        &self.rows
    }

    /// The distance that another row must be below; `None` while there is room.
    #[must_use]
    pub fn threshold(&self) -> Option<f32> {
        let last = self.rows.last().filter(|_| self.rows.len() == self.limit);
        last.map(|last| last.distance)
    }

    /// As a response.
    #[must_use]
    pub fn encode(&self) -> ReadResult {
        let cells = Vec::from_iter(self.rows.iter().map(|row| {
            let mut builder = RowBuilder::new();
            builder.set(DISTANCE, WriteTime(0), &row.distance.to_le_bytes());
            builder.finish()
        }));
        let mut items = Items::default();
        for (row, cell) in self.rows.iter().zip(&cells) {
            let (token, key, clustering) = row.row();
            let static_row = clustering.is_none().then(|| cell.as_ref());
            items.push(&ResultRow {
                partition: ResultPartition {
                    token,
                    key: key.as_bytes(),
                    static_row,
                },
                clustering,
                row: Some(cell.as_ref()),
            });
        }
        items.finish()
    }
}

fn decode(response: &ReadResult) -> impl Iterator<Item = Neighbour> {
    response.iter().filter_map(|row| {
        let ColumnRef::Simple(cell) = row.row.or(row.partition.static_row)?.cell(DISTANCE)? else {
            return None;
        };
        let CellValue::Live(distance) = cell.value else {
            return None;
        };
        Some(Neighbour {
            distance: f32::from_le_bytes(distance.try_into().ok()?),
            token: row.partition.token,
            key: response.partition_key(&row.partition)?,
            clustering: row.clustering.map(ClusteringKey::new),
        })
    })
}
