//! The exact distance of a row from the vector that is searched for.

use cql_schema::Table;
use cql_types::{PartitionKey, Seconds};
use cql_vector::InvalidVector;

use super::items::Items;
use super::nearest::Nearest;
use super::ranking::Neighbour;
use super::result::{ReadResult, ResultRow};
use crate::clustering::ClusteringKey;

/// Computes the distances of rows.
#[derive(Debug)]
pub struct Scorer<'a> {
    table: &'a Table,
    nearest: &'a Nearest,
    query: Vec<f32>,
    now: Seconds,
}

impl<'a> Scorer<'a> {
    /// For the rows that are live at `now`.
    ///
    /// # Errors
    /// The vector that is searched for cannot be ranked.
    pub fn new(
        table: &'a Table,
        nearest: &'a Nearest,
        now: Seconds,
    ) -> Result<Self, InvalidVector> {
        let dimension = nearest.vector.len() / size_of::<f32>();
        let query = nearest.similarity.decode(&nearest.vector, dimension)?;
        Ok(Self {
            table,
            nearest,
            query,
            now,
        })
    }

    /// The vector that is searched for.
    #[must_use]
    pub fn query(&self) -> &[f32] {
        &self.query
    }

    /// The rows that have a vector, each with its distance and its partition key.
    fn score<'r>(
        &'r self,
        result: &'r ReadResult,
    ) -> impl Iterator<Item = (f32, PartitionKey, ResultRow<'r>)> {
        result.iter().filter_map(|row| {
            let key = result.partition_key(&row.partition)?;
            let value = self.nearest.value(self.table, (&key, &row), self.now)?;
            let vector = self
                .nearest
                .similarity
                .decode(&value, self.query.len())
                .ok()?;
            // Adding zero turns a negative zero into the one that it must tie with.
            let distance = self.nearest.similarity.distance(&self.query, &vector) + 0.0;
            Some((distance, key, row))
        })
    }

    /// The rows of a result that have a vector.
    pub fn neighbours<'r>(&'r self, result: &'r ReadResult) -> impl Iterator<Item = Neighbour> {
        self.score(result).map(|(distance, key, row)| Neighbour {
            distance,
            token: row.partition.token,
            key,
            clustering: row.clustering.map(ClusteringKey::new),
        })
    }

    /// The `limit` nearest rows of results in token order, nearest first; and the distance of the last, if there are so many.
    #[must_use]
    pub fn nearest_rows(&self, parts: &[ReadResult], limit: usize) -> (ReadResult, Option<f32>) {
        let mut rows = Vec::from_iter(parts.iter().flat_map(|part| self.score(part)));
        rows.sort_by(|a, b| a.0.total_cmp(&b.0));
        rows.truncate(limit);
        let mut items = Items::default();
        rows.iter().for_each(|(.., row)| items.push(row));
        let last = rows.last().filter(|_| rows.len() == limit);
        (items.finish(), last.map(|(distance, ..)| *distance))
    }
}
