//! Requests with values that are already bytes: retries, batches, and scans of token ranges.

use std::borrow::Borrow;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cql_client::describe_failure;
use cql_types::{CqlType, Partitioner, TupleIter};
use scylla::client::session::Session;
use scylla::cluster::ClusterState;
use scylla::deserialize::row::{ColumnIterator, DeserializeRow};
use scylla::errors::{
    DbError, ExecutionError, PrepareError, RequestAttemptError, SerializationError,
};
use scylla::frame::frame_errors::{
    ColumnSpecParseErrorKind, CqlResultParseError, CqlTypeParseError, PreparedMetadataParseError,
    PreparedParseError, ResultMetadataParseError,
};
use scylla::response::PagingState;
use scylla::response::query_result::QueryRowsResult;
use scylla::routing::Token;
use scylla::serialize::row::{RowSerializationContext, SerializeRow};
use scylla::serialize::writers::RowWriter;
use scylla::statement::batch::{Batch, BatchType};
use scylla::statement::prepared::PreparedStatement;
use scylla::statement::{Consistency, Statement};

use crate::error::Error;
use crate::value::cql_type;

/// Cassandra refuses batches over several partitions above 50 KiB, by a measure that adds to each cell.
pub(crate) const BATCH_BYTES: usize = 24 << 10;
const NULL: i32 = -1;
const UNSET: i32 = -2;

/// Appends a bound value, or null.
pub(crate) fn push_value(value: Option<&[u8]>, out: &mut Vec<u8>) {
    let len = value.map_or(NULL, |value| {
        i32::try_from(value.len()).expect("rows are far below 2 GiB")
    });
    out.extend(len.to_be_bytes());
    out.extend_from_slice(value.unwrap_or_default());
}

pub(crate) fn push_unset(out: &mut Vec<u8>) {
    out.extend(UNSET.to_be_bytes());
}

/// The bound values of a key, or of a part of one.
pub(crate) fn bound_key(key: &[Vec<u8>]) -> Vec<u8> {
    let mut out = Vec::new();
    key.iter().for_each(|part| push_value(Some(part), &mut out));
    out
}

/// The values of [`push_value`]; an unset one is null.
pub(crate) fn values(bytes: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
    TupleIter::trusted(bytes)
}

/// The values of [`push_value`] and [`push_unset`], and perhaps a last one that is a `bigint`.
#[derive(Clone, Copy)]
pub(crate) struct Bound<'a>(pub(crate) &'a [u8], pub(crate) Option<i64>);

impl SerializeRow for Bound<'_> {
    fn serialize(
        &self,
        _: &RowSerializationContext<'_>,
        writer: &mut RowWriter<'_>,
    ) -> Result<(), SerializationError> {
        let mut rest = self.0;
        while let Some((len, after)) = rest.split_first_chunk() {
            let (len, cell) = (i32::from_be_bytes(*len), writer.make_cell_writer());
            let (value, after) = after.split_at(usize::try_from(len).unwrap_or(0));
            match len {
                NULL => cell.set_null(),
                UNSET => cell.set_unset(),
                _ => cell.set_value(value).map_err(SerializationError::new)?,
            };
            rest = after;
        }
        if let Some(last) = self.1 {
            let written = writer.make_cell_writer().set_value(&last.to_be_bytes());
            written.map_err(SerializationError::new)?;
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty() && self.1.is_none()
    }
}

pub(crate) async fn prepare(session: &Session, text: &str) -> Result<PreparedStatement, ReadError> {
    let prepare = || async { Ok::<_, ExecutionError>(session.prepare(text).await?) };
    let prepared = Retry(3).run(prepare).await;
    prepared.map_err(|error| {
        let mut failure = ReadError::of(&error);
        if has_unreadable_custom_type(&error) {
            failure.error = "a column has a custom type, which the driver cannot read".into();
        }
        failure
    })
}

/// Whether the driver has failed to parse the custom type of a column of a prepared statement.
fn has_unreadable_custom_type(error: &ExecutionError) -> bool {
    let ExecutionError::PrepareError(PrepareError::AllAttemptsFailed {
        first_attempt:
            RequestAttemptError::CqlResultParseError(CqlResultParseError::PreparedParseError(error)),
    }) = error
    else {
        return false;
    };
    let (PreparedParseError::ResultMetadataParseError(
        ResultMetadataParseError::ColumnSpecParseError(column),
    )
    | PreparedParseError::PreparedMetadataParseError(
        PreparedMetadataParseError::ColumnSpecParseError(column),
    )) = error
    else {
        return false;
    };
    matches!(
        column.kind,
        ColumnSpecParseErrorKind::ColumnTypeParseError(CqlTypeParseError::CustomTypeParseError(_))
    )
}

/// Sends one statement, or an unlogged batch with the settings of its first.
pub(crate) async fn write(
    session: &Session,
    writes: &[(&PreparedStatement, Bound<'_>)],
) -> Result<(), Box<ExecutionError>> {
    match writes {
        [] => {}
        [(statement, values)] => {
            session.execute_unpaged(statement, values).await?;
        }
        [(first, _), ..] => {
            let statements = writes
                .iter()
                .map(|(statement, _)| (*statement).clone().into());
            let mut batch = Batch::new_with_statements(BatchType::Unlogged, statements.collect());
            batch.set_consistency(first.get_consistency().unwrap_or_default());
            batch.set_request_timeout(first.get_request_timeout());
            let values: Vec<Bound<'_>> = writes.iter().map(|(_, values)| *values).collect();
            session.batch(&batch, values).await?;
        }
    }
    Ok(())
}

/// The token of a partition key.
pub(crate) fn token<'a>(key: impl ExactSizeIterator<Item = &'a [u8]>) -> i64 {
    let (is_composite, mut bytes) = (key.len() > 1, Vec::new());
    for part in key {
        if !is_composite {
            return Partitioner::Murmur3.token(part).0;
        }
        bytes.extend(u16::try_from(part.len()).unwrap_or(u16::MAX).to_be_bytes());
        bytes.extend_from_slice(part);
        bytes.push(0);
    }
    Partitioner::Murmur3.token(&bytes).0
}

/// A number that tokens share if they have the same replicas and shards, and so belong into one batch.
pub(crate) fn replicas(cluster: &ClusterState, keyspace: &str, table: &str, token: i64) -> u64 {
    let Ok(replicas) = cluster.try_get_token_endpoints(keyspace, table, Token::new(token)) else {
        // The driver does not know the keyspace yet. Any node can coordinate a batch, so all tokens form one group.
        return 0;
    };
    let hashes = replicas.iter().map(|(node, shard)| {
        xxhash_rust::xxh3::xxh3_64_with_seed(node.host_id.as_bytes(), u64::from(*shard))
    });
    hashes.fold(0, u64::wrapping_add)
}

/// What became of a request that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// It would fail again.
    Refused,
    /// It had no effect, and may succeed later.
    NotApplied,
    /// It may have had its effect.
    Unknown,
}

impl WriteOutcome {
    pub(crate) fn of(error: &ExecutionError) -> Self {
        let attempt = match error {
            ExecutionError::LastAttemptError(attempt)
            | ExecutionError::PrepareError(PrepareError::AllAttemptsFailed {
                first_attempt: attempt,
            }) => attempt,
            ExecutionError::BadQuery(_) => return Self::Refused,
            ExecutionError::EmptyPlan | ExecutionError::ConnectionPoolError(_) => {
                return Self::NotApplied;
            }
            _ => return Self::Unknown,
        };
        match attempt {
            RequestAttemptError::DbError(error, _) => match error {
                DbError::Unavailable { .. } | DbError::IsBootstrapping => Self::NotApplied,
                DbError::SyntaxError
                | DbError::Invalid
                | DbError::AlreadyExists { .. }
                | DbError::FunctionFailure { .. }
                | DbError::AuthenticationError
                | DbError::Unauthorized
                | DbError::ConfigError
                | DbError::ProtocolError => Self::Refused,
                _ => Self::Unknown,
            },
            RequestAttemptError::UnableToAllocStreamId => Self::NotApplied,
            RequestAttemptError::SerializationError(_)
            | RequestAttemptError::CqlRequestSerialization(_)
            | RequestAttemptError::CqlResultParseError(_) => Self::Refused,
            _ => Self::Unknown,
        }
    }
}

/// Why a read has failed, for a caller that may begin again.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub(crate) struct ReadError {
    pub(crate) error: Error,
    /// Whether it would fail again.
    pub(crate) is_refusal: bool,
}

impl ReadError {
    pub(crate) fn of(error: &ExecutionError) -> Self {
        Self {
            error: describe_failure(error).into(),
            is_refusal: WriteOutcome::of(error) == WriteOutcome::Refused,
        }
    }
}

impl From<Error> for ReadError {
    fn from(error: Error) -> Self {
        Self {
            error,
            is_refusal: false,
        }
    }
}

impl From<ReadError> for Error {
    fn from(failure: ReadError) -> Self {
        failure.error
    }
}

/// All rows of a query about the cluster.
pub(crate) async fn select_all<R: for<'a> DeserializeRow<'a, 'a>>(
    session: &Session,
    mut statement: Statement,
    values: impl SerializeRow + Copy,
    retry: Retry,
) -> Result<Vec<R>, ReadError> {
    statement.set_consistency(Consistency::One);
    let read = || session.query_unpaged(statement.clone(), values);
    let result = retry.run(read).await.map_err(|e| ReadError::of(&e))?;
    let result = result.into_rows_result().map_err(malformed)?;
    let rows = result.rows().map_err(malformed)?;
    rows.collect::<Result<_, _>>().map_err(malformed)
}

fn malformed(error: impl std::error::Error) -> ReadError {
    Error::from(error.to_string()).into()
}

/// Successive retries wait so many milliseconds apart. A prime, so that all delays occur.
const JITTER_STEP: u64 = 1_237;
static RETRIES: AtomicU64 = AtomicU64::new(0);

/// How many attempts a request has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retry(pub(crate) u32);

impl Default for Retry {
    fn default() -> Self {
        Self(8)
    }
}

impl Retry {
    /// Whether another attempt follows the one of this number, counted from zero. If so, it has waited for it.
    pub(crate) async fn again(self, attempt: u32, error: &ExecutionError) -> bool {
        let again = attempt + 1 < self.0 && WriteOutcome::of(error) != WriteOutcome::Refused;
        if again {
            // Requests that failed together do not return together.
            let millis = 100_u64 << attempt.min(6);
            let jitter = RETRIES.fetch_add(JITTER_STEP, Ordering::Relaxed) % millis;
            tokio::time::sleep(Duration::from_millis(millis + jitter)).await;
        }
        again
    }

    /// Repeats an idempotent request.
    pub(crate) async fn run<T, E: Borrow<ExecutionError>, F: Future<Output = Result<T, E>>>(
        self,
        request: impl Fn() -> F,
    ) -> Result<T, E> {
        let mut attempt = 0;
        loop {
            match request().await {
                Err(error) if self.again(attempt, error.borrow()).await => attempt += 1,
                result => return result,
            }
        }
    }
}

/// The tokens above the first, up to the second. No key has the lowest token.
pub(crate) type TokenRange = (i64, i64);

pub(crate) const RING: TokenRange = (i64::MIN, i64::MAX);

/// Ranges of equal width, without empty ones.
pub(crate) fn split((after, last): TokenRange, parts: usize) -> Vec<TokenRange> {
    let at = |part: usize| {
        let offset = i128::from(last.abs_diff(after)) * part as i128 / parts as i128;
        i64::try_from(i128::from(after) + offset).expect("it lies between two tokens")
    };
    let ranges = (0..parts).map(|part| (at(part), at(part + 1)));
    ranges.filter(|(after, last)| after < last).collect()
}

/// Whether the statement binds two tokens of Murmur3.
pub(crate) fn binds_tokens(statement: &PreparedStatement) -> bool {
    let specs = statement.get_variable_col_specs();
    specs.len() == 2
        && specs
            .iter()
            .all(|spec| cql_type(spec.typ()) == CqlType::BigInt)
}

/// The pages of a query.
pub(crate) struct Scan<'a> {
    session: &'a Session,
    statement: PreparedStatement,
    values: Vec<u8>,
    retry: Retry,
    next: Option<PagingState>,
}

impl<'a> Scan<'a> {
    pub(crate) fn new(
        session: &'a Session,
        statement: &PreparedStatement,
        range: Option<TokenRange>,
        retry: Retry,
    ) -> Self {
        let mut values = Vec::new();
        for token in range.into_iter().flat_map(<[i64; 2]>::from) {
            push_value(Some(&token.to_be_bytes()), &mut values);
        }
        let (statement, next) = (statement.clone(), Some(PagingState::start()));
        Self {
            session,
            statement,
            values,
            retry,
            next,
        }
    }

    /// Binds these in place of a token range.
    pub(crate) fn with_values(self, values: Vec<u8>) -> Self {
        Self { values, ..self }
    }

    pub(crate) const fn is_finished(&self) -> bool {
        self.next.is_none()
    }

    pub(crate) async fn page(&mut self) -> Result<Option<QueryRowsResult>, ReadError> {
        let Some(state) = self.next.take() else {
            return Ok(None);
        };
        let mut attempt = 0;
        let (result, state) = loop {
            let values = Bound(&self.values, None);
            match (self.session)
                .execute_single_page(&self.statement, values, state.clone())
                .await
            {
                Ok(page) => break page,
                Err(error) if self.retry.again(attempt, &error).await => {
                    attempt += 1;
                    // Wide rows and tombstones make a page time out.
                    let rows = self.statement.get_page_size();
                    if WriteOutcome::of(&error) == WriteOutcome::Unknown && rows > 20 {
                        self.statement.set_page_size(rows / 2);
                    }
                }
                Err(error) => return Err(ReadError::of(&error)),
            }
        };
        if let ControlFlow::Continue(state) = state.into_paging_control_flow() {
            self.next = Some(state);
        }
        Ok(Some(result.into_rows_result().map_err(malformed)?))
    }
}

/// Visits the values of each row of a page.
pub(crate) fn each_row(
    page: &QueryRowsResult,
    mut visit: impl FnMut(&[Option<&[u8]>]) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut values = Vec::new();
    for row in page
        .rows::<ColumnIterator<'_, '_>>()
        .map_err(|e| e.to_string())?
    {
        values.clear();
        for column in row.map_err(|e| e.to_string())? {
            let column = column.map_err(|e| e.to_string())?;
            values.push(column.slice.map(|slice| slice.as_slice()));
        }
        visit(&values)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use scylla::frame::frame_errors::{ColumnSpecParseError, CustomTypeParseError};

    use super::*;

    #[test]
    fn ranges_cover_their_whole_once() {
        for whole in [RING, (0, 3), (-7, 1_000)] {
            let ranges = split(whole, 16);
            assert_eq!((ranges[0].0, ranges[ranges.len() - 1].1), whole);
            assert!(ranges.windows(2).all(|pair| pair[0].1 == pair[1].0));
        }
        assert_eq!(split((5, 5), 4), []);
    }

    #[test]
    fn a_custom_type_is_told_from_other_malformed_types() {
        let failure = |error: CqlTypeParseError| {
            let column = ColumnSpecParseError::new(0, error.into());
            let prepared = PreparedParseError::ResultMetadataParseError(column.into());
            let first_attempt = CqlResultParseError::from(prepared).into();
            ExecutionError::PrepareError(PrepareError::AllAttemptsFailed { first_attempt })
        };
        let custom =
            CqlTypeParseError::CustomTypeParseError(CustomTypeParseError::UnexpectedEndOfInput);
        assert!(has_unreadable_custom_type(&failure(custom)));
        assert!(!has_unreadable_custom_type(&failure(
            CqlTypeParseError::TypeNotImplemented(99)
        )));
    }

    #[test]
    fn only_a_request_that_never_began_is_known_not_to_be_applied() {
        let outcome =
            |error| WriteOutcome::of(&RequestAttemptError::DbError(error, String::new()).into());
        let unavailable = DbError::Unavailable {
            consistency: Consistency::One,
            required: 1,
            alive: 0,
        };
        assert_eq!(outcome(unavailable), WriteOutcome::NotApplied);
        assert_eq!(outcome(DbError::Overloaded), WriteOutcome::Unknown);
        assert_eq!(outcome(DbError::Invalid), WriteOutcome::Refused);
        assert_eq!(
            WriteOutcome::of(&ExecutionError::RequestTimeout(Duration::ZERO)),
            WriteOutcome::Unknown
        );
    }
}
