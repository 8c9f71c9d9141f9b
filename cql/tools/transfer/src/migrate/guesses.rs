//! What a copy must guess, if the source does not show it: above all a row's marker, which lets it outlive its cells.

use std::cmp::Reverse;

use super::difference::has_same_marker;
use crate::error::{Error, counted, say};
use crate::source::{Cell, Marker, Row, Source};
use crate::table::Table;

/// The write time of a row that has only its key. Every real write or delete is newer.
pub(super) const KEY_ONLY_TIME: i64 = 1;

/// The cell whose write time and TTL an unknown marker gets. The oldest most likely came with the row.
pub(super) fn marker(cells: &[Cell]) -> Option<&Cell> {
    let age = |cell: &&Cell| (cell.time.is_none(), cell.time);
    (cells.iter()).min_by_key(|cell| (age(cell), cell.ttl != 0, Reverse(cell.ttl)))
}

/// Why a row can expire at another time on the target, even if nobody writes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guess {
    WithoutCells,
    /// Its marker gets the TTL of a cell, and may last longer on the source.
    Expiring,
    /// The cluster does not tell the write times and TTLs in its collections.
    Untimed,
}

impl Guess {
    const ALL: [Self; 3] = [Self::WithoutCells, Self::Expiring, Self::Untimed];

    /// What a copy of the row guesses.
    pub(super) fn of(table: &Table, row: &Row) -> Option<Self> {
        Self::with(table, row, row.marker != Marker::Unknown)
    }

    /// What a comparison of the source's row with the target's leaves open.
    pub(super) fn between(table: &Table, ours: &Row, theirs: &Row) -> Option<Self> {
        let is_same = has_same_marker(ours, theirs);
        Self::with(table, ours, is_same).or_else(|| Self::with(table, theirs, is_same))
    }

    fn with(table: &Table, row: &Row, is_marker_known: bool) -> Option<Self> {
        if row.cells.iter().any(|cell| cell.time.is_none()) {
            // Counters have no write times either, but they never expire.
            (!table.has_counters()).then_some(Self::Untimed)
        } else if row.is_static || is_marker_known {
            None
        } else {
            marker(&row.cells).map_or(Some(Self::WithoutCells), |cell| {
                (cell.ttl != 0).then_some(Self::Expiring)
            })
        }
    }

    /// What is unknown of so many rows.
    pub(super) fn describe(self, count: u64) -> String {
        let rows = counted(count, "row");
        match self {
            Self::WithoutCells => format!("the TTL of {rows} without cells"),
            Self::Expiring => format!("the TTL of {rows} whose oldest cell expires"),
            Self::Untimed => format!("the write times and TTLs in the collections of {rows}"),
        }
    }
}

/// The number of rows with each guess.
#[derive(Clone, Copy, Default)]
pub(super) struct Guesses([u64; Guess::ALL.len()]);

impl Guesses {
    pub(super) fn add(&mut self, guess: Option<Guess>) {
        for (kind, count) in Guess::ALL.into_iter().zip(&mut self.0) {
            *count += u64::from(guess == Some(kind));
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (count, more) in self.0.iter_mut().zip(other.0) {
            *count += more;
        }
    }

    pub(super) fn rows(&self) -> u64 {
        self.0.iter().sum()
    }

    pub(super) fn counts(self) -> impl Iterator<Item = (Guess, u64)> {
        let all = Guess::ALL.into_iter().zip(self.0);
        all.filter(|(_, count)| *count > 0)
    }

    /// Says what the rows have got on the target.
    pub(super) async fn report(self, to: &Source<'_>) -> Result<(), Error> {
        for (guess, count) in self.counts() {
            let outcome = match guess {
                Guess::WithoutCells => match default_ttl(to).await? {
                    0 => "such a row gets no TTL, and never expires".to_owned(),
                    ttl => format!("such a row gets the table's default TTL of {ttl} s"),
                },
                Guess::Expiring => {
                    "such a row then lasts only while it has cells, although the source may keep its key"
                        .to_owned()
                }
                Guess::Untimed => "they get those of their row's other cells".to_owned(),
            };
            let (name, what) = (to.table.quoted(), guess.describe(count));
            say(&format!("{name}: GUESSED {what}; {outcome}"));
        }
        Ok(())
    }
}

async fn default_ttl(Source { cluster, table, .. }: &Source<'_>) -> Result<i32, Error> {
    let query = "SELECT default_time_to_live FROM system_schema.tables WHERE keyspace_name = ? AND table_name = ?";
    let rows: Vec<(i32,)> = cluster.query(query, (&table.keyspace, &table.name)).await?;
    Ok(rows.first().map_or(0, |(ttl,)| *ttl))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(&[], None, Some(Guess::WithoutCells))]
    #[case(&[(Some(2), 0), (Some(1), 9)], Some(1), Some(Guess::Expiring))]
    #[case(&[(Some(2), 9), (Some(1), 0)], Some(1), None)]
    #[case(&[(Some(1), 9), (Some(1), 0)], Some(1), None)]
    #[case(&[(Some(1), 5), (Some(1), 9)], Some(1), Some(Guess::Expiring))]
    #[case(&[(None, 0), (Some(7), 9)], Some(1), Some(Guess::Untimed))]
    fn a_marker_is_like_the_oldest_cell_and_of_those_the_most_lasting(
        #[case] lifetimes: &[(Option<i64>, i32)],
        #[case] oldest: Option<usize>,
        #[case] guess: Option<Guess>,
    ) {
        let cell = |(column, &(time, ttl))| Cell {
            column,
            path: Vec::new(),
            value: Vec::new(),
            time,
            ttl,
        };
        let row = Row {
            token: 0,
            key: Vec::new(),
            is_static: false,
            cells: lifetimes.iter().enumerate().map(cell).collect(),
            read_at: 0,
            marker: Marker::Unknown,
        };
        assert_eq!(marker(&row.cells).map(|cell| cell.column), oldest);
        assert_eq!(Guess::of(&crate::fuzz::table("k int"), &row), guess);
    }

    #[rstest]
    #[case(Marker::Live(7, 0), Marker::Live(1, 0), true)]
    #[case(Marker::Live(7, 500), Marker::Live(7, 510), true)]
    #[case(Marker::Live(7, 500), Marker::Live(1, 9_000), false)]
    #[case(Marker::Live(7, 0), Marker::Live(1, 60), false)]
    #[case(Marker::Live(7, 0), Marker::Unknown, false)]
    fn a_comparison_is_certain_only_of_markers_that_last_equally_long(
        #[case] ours: Marker,
        #[case] theirs: Marker,
        #[case] is_certain: bool,
    ) {
        let table = crate::fuzz::table("k int");
        let [ours, theirs] = [ours, theirs].map(|marker| Row {
            token: 0,
            key: Vec::new(),
            is_static: false,
            cells: Vec::new(),
            read_at: 0,
            marker,
        });
        assert_eq!(Guess::of(&table, &ours), None);
        assert_eq!(Guess::between(&table, &ours, &theirs).is_none(), is_certain);
    }
}
