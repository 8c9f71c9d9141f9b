//! Measures the recall of a vector index: stored vectors are searched for, and one scan ranks all rows for each of them.

use std::ops::Bound;
use std::sync::Arc;

use cql_mutation::{Nearest, PageLimit, Partitions, Ranking, ReadCommand, ReadResult, Scorer};
use cql_schema::{ColumnId, Table, VectorIndex};
use cql_types::{Consistency, Token};
use node_replica::{PART_BYTES_MAX, ReadError};
use tokio::task::yield_now;

use crate::coordinator::Coordinator;

/// The rows of a search: the sample itself, and its ten neighbours.
const LIMIT: usize = 11;

/// A sample is the first vector among so many rows behind a token.
const SAMPLE_ROWS: u64 = 16;

const PAGE_ROWS: u64 = 1_000;

/// What searches found of the ten nearest rows to each sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Recall {
    /// The searches.
    pub samples: usize,
    /// The rows that they should have found.
    pub nearest: usize,
    /// Those that they did.
    pub found: usize,
}

/// Searches for up to `samples` vectors from all over the ring, at ONE. Writes meanwhile blur the result.
///
/// # Errors
/// A read failed.
pub async fn measure_recall(
    coordinator: &Coordinator,
    table: &Arc<Table>,
    column: ColumnId,
    index: VectorIndex,
    samples: u16,
) -> Result<Recall, ReadError> {
    let read = async |command| -> Result<ReadResult, ReadError> {
        let page = coordinator.read_async(
            coordinator.state(),
            Arc::clone(table),
            command,
            Consistency::One.into(),
        );
        Ok(page.await?.into_result())
    };
    let now = coordinator.clock().expiry_seconds();
    let ranges = vec![(Token::MIN, Token::MAX)];
    let like = Nearest {
        column,
        similarity: index.similarity,
        vector: Default::default(),
        ranges,
    };
    let from = |start, rows| {
        let all = ReadCommand::all_of(
            table,
            Partitions::Range {
                start,
                end: Bound::Unbounded,
            },
            now,
        );
        let page = PageLimit {
            rows,
            bytes: PART_BYTES_MAX,
            ..PageLimit::NONE
        };
        ReadCommand {
            columns: like.columns(&all),
            page,
            ..all
        }
    };
    let mut queries: Vec<Nearest> = Vec::new();
    for sample in 0..u64::from(samples) {
        let start = Token(i64::MIN.wrapping_add_unsigned(u64::MAX / u64::from(samples) * sample));
        let rows = read(from(Bound::Included(start), SAMPLE_ROWS)).await?;
        let mut vectors = like
            .vectors(table, &rows, now)
            .filter(|vector| index.check(vector).is_ok());
        let vector = vectors.find(|vector| queries.iter().all(|known| known.vector != vector));
        queries.extend(vector.map(|vector| Nearest {
            vector,
            ..like.clone()
        }));
    }
    let scorers = queries.iter().filter_map(|query| {
        Some((
            query,
            Scorer::new(table, query, now).ok()?,
            Ranking::new(LIMIT),
        ))
    });
    let (mut exact, mut scan) = (
        Vec::from_iter(scorers),
        Some(from(Bound::Unbounded, PAGE_ROWS)),
    );
    while let Some(command) = scan.take().filter(|_| !exact.is_empty()) {
        let mut page = read(command.clone()).await?;
        for (_, scorer, ranking) in &mut exact {
            scorer.neighbours(&page).for_each(|row| ranking.add(row));
            yield_now().await;
        }
        scan = page.more.take().map(|more| ReadCommand {
            resume: Some(more),
            ..command
        });
    }
    let mut recall = Recall {
        samples: exact.len(),
        ..Recall::default()
    };
    for (query, scorer, ranking) in exact {
        let mut search = from(Bound::Unbounded, u64::MAX);
        (search.row_limit, search.nearest) = (Some(LIMIT as u64), Some(Arc::new(query.clone())));
        search.page.bytes *= LIMIT as u64;
        let (rows, last) = (read(search).await?, ranking.threshold());
        let hits = scorer
            .neighbours(&rows)
            .filter(|row| last.is_none_or(|last| row.distance <= last));
        recall.found += hits.count().min(ranking.rows().len()).saturating_sub(1);
        recall.nearest += ranking.rows().len().saturating_sub(1);
    }
    Ok(recall)
}
