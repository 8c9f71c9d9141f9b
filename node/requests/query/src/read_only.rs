//! A client that runs one `SELECT` for the console, over a connection to a shard of its own node.
//!
//! The shard serves that connection as it serves a driver's, so permissions, masks, service levels, timeouts and the audit need no
//! code here. This client only decides what is sent, and how much of the result is kept.

mod rows;
#[cfg(test)]
mod tests;

use bytes::BytesMut;
use cql_protocol::{
    ErrorBody, ErrorCode, FrameDecoder, Limits, OutgoingParameters, Peer, RequestEncoder, Response,
    ResultBody, Rows, Version,
};
use cql_syntax::{StatementKind, parse_statement};
use cql_types::Consistency;
use node_api_types::{QUERY_TIMEOUT, QueryError, QueryLimit, QueryRequest, QueryResult};
use node_env::Deadline;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use rows::{KeptRows, ROWS_MAX};

/// The largest page that is read. A page exceeds its own limit by its last row, which may be very large.
const PAGE_BYTES_MAX: usize = 16 << 20;

/// Each page can repeat a warning with other figures.
const WARNINGS_MAX: usize = 10;

const ENCODER: RequestEncoder = RequestEncoder {
    version: Version::V4,
    compression: None,
};

/// A statement that is known to change nothing.
#[derive(Debug)]
pub struct ReadOnlyQuery {
    text: String,
    is_explain: bool,
    consistency: Consistency,
}

impl ReadOnlyQuery {
    /// Parses the statement as the shard will.
    ///
    /// # Errors
    /// It is not one `SELECT` or the `EXPLAIN` of one, or its consistency level can write.
    pub fn new(request: QueryRequest) -> Result<Self, QueryError> {
        let text = request.statement;
        let statement = parse_statement(&text).map_err(|error| {
            QueryError::Invalid(format!("{} [errors#syntax]", error.render(&text)))
        })?;
        let (is_explain, kind) = if let StatementKind::Explain { explained, .. } = &statement.kind {
            (true, &**explained)
        } else {
            (false, &statement.kind)
        };
        if !matches!(kind, StatementKind::Select(_)) {
            return Err(QueryError::Invalid(
                "use `messina cql` or a driver for this statement; the console runs only one SELECT, or its EXPLAIN"
                    .to_owned(),
            ));
        }
        Ok(Self {
            consistency: consistency(request.consistency.as_deref())?,
            text,
            is_explain,
        })
    }

    /// Runs it on a new connection whose user needs no further login.
    ///
    /// # Errors
    /// The node's error response, a closed connection, or a timeout before the first row.
    ///
    /// # Cancel safety
    /// Dropping it closes the connection, which ends the read.
    pub async fn run(self, stream: DuplexStream) -> Result<QueryResult, QueryError> {
        let deadline = Deadline::after(QUERY_TIMEOUT);
        let (mut client, mut kept) = (Client::new(stream, self.consistency), KeptRows::default());
        let reading = async {
            client.start().await?;
            if self.is_explain {
                client.plan(&self.text).await.map(Some)
            } else {
                client.read(&self.text, &mut kept).await.map(|()| None)
            }
        };
        let outcome = deadline.run(reading).await;
        let mut result = kept.into_result();
        match outcome {
            Ok(Ok(Some(plan))) => result.plan = plan,
            Ok(Ok(None)) => {
                let explain = format!("EXPLAIN {}", self.text);
                let plan = deadline.run(client.plan(&explain)).await;
                let too_late = || QueryError::Timeout("the console's time is up".to_owned());
                // The rows are of use without their plan.
                match plan.unwrap_or_else(|_| Err(too_late())) {
                    Ok(plan) => result.plan = plan,
                    Err(
                        QueryError::Invalid(why)
                        | QueryError::Forbidden(why)
                        | QueryError::Unavailable(why)
                        | QueryError::Timeout(why)
                        | QueryError::Failed(why),
                    ) => client.warnings.push(format!("The plan is missing: {why}")),
                }
            }
            Ok(Err(error)) => return Err(error),
            Err(_) if result.rows.is_empty() => {
                return Err(QueryError::Timeout(format!(
                    "restrict the query, or run it in `messina cql`; it found no row within the console's {} s",
                    QUERY_TIMEOUT.as_secs()
                )));
            }
            Err(_) => result.truncated_by = Some(QueryLimit::Time),
        }
        result.warnings = client.warnings;
        Ok(result)
    }
}

/// A serial read is refused, because it commits the conditional writes that it finds unfinished.
fn consistency(name: Option<&str>) -> Result<Consistency, QueryError> {
    const LEVELS: [Consistency; 7] = [
        Consistency::LocalOne,
        Consistency::One,
        Consistency::Two,
        Consistency::Three,
        Consistency::LocalQuorum,
        Consistency::Quorum,
        Consistency::All,
    ];
    let Some(name) = name else {
        return Ok(Consistency::LocalQuorum);
    };
    let level = Consistency::from_name(name).filter(|level| LEVELS.contains(level));
    level.ok_or_else(|| {
        QueryError::Invalid(format!(
            "choose one of {}; the console does not read at the consistency level `{name:.32}`",
            LEVELS.map(Consistency::name).join(", ")
        ))
    })
}

/// The client's end of the connection. It has one request in flight at a time.
struct Client {
    stream: DuplexStream,
    decoder: FrameDecoder,
    input: BytesMut,
    consistency: Consistency,
    warnings: Vec<String>,
}

impl Client {
    fn new(stream: DuplexStream, consistency: Consistency) -> Self {
        let limits = Limits {
            body: PAGE_BYTES_MAX,
            ..Limits::default()
        };
        let mut decoder = FrameDecoder::new(Peer::Server, limits);
        decoder.start();
        Self {
            stream,
            decoder,
            input: BytesMut::new(),
            consistency,
            warnings: Vec::new(),
        }
    }

    async fn start(&mut self) -> Result<(), QueryError> {
        let mut out = BytesMut::new();
        let options = [("CQL_VERSION", "3.0.0"), ("DRIVER_NAME", "Messina console")];
        ENCODER.startup(&mut out, 0, &options);
        let is_ready = self.exchange(&out).await? == Response::Ready;
        is_ready.then_some(()).ok_or_else(unexpected)
    }

    /// Reads pages until the rows end or reach a limit. A filter or tombstones can make a page short, or empty.
    async fn read(&mut self, text: &str, kept: &mut KeptRows) -> Result<(), QueryError> {
        let mut paging_state: Option<Vec<u8>> = None;
        loop {
            // One row beyond the limit shows whether there are more.
            let size = i32::try_from(ROWS_MAX + 1 - kept.count()).ok();
            let page = self.page(text, size, paging_state.as_deref()).await?;
            let has_room = kept.add(&page);
            paging_state = page.metadata.paging_state;
            if !has_room || paging_state.is_none() {
                return Ok(());
            }
        }
    }

    async fn plan(&mut self, explain: &str) -> Result<Vec<String>, QueryError> {
        let size = i32::try_from(ROWS_MAX).ok();
        let page = self.page(explain, size, None).await?;
        let lines = page.cells().flatten().take(ROWS_MAX);
        Ok(lines
            .map(|line| String::from_utf8_lossy(line).into_owned())
            .collect())
    }

    async fn page(
        &mut self,
        text: &str,
        page_size: Option<i32>,
        paging_state: Option<&[u8]>,
    ) -> Result<Rows, QueryError> {
        let parameters = OutgoingParameters {
            page_size,
            paging_state,
            ..OutgoingParameters::new(self.consistency)
        };
        let mut out = BytesMut::new();
        ENCODER.query(&mut out, 0, text, &parameters);
        let Response::Result(ResultBody::Rows(rows)) = self.exchange(&out).await? else {
            return Err(unexpected());
        };
        Ok(rows)
    }

    async fn exchange(&mut self, request: &[u8]) -> Result<Response, QueryError> {
        let closed = || {
            QueryError::Unavailable(
                "retry, or use the console of another node; this node has closed the query's connection".to_owned(),
            )
        };
        self.stream.write_all(request).await.map_err(|_| closed())?;
        let frame = loop {
            // The node's frames are well formed, so only their length can be refused.
            let decoded = self.decoder.decode(&mut self.input).map_err(|_| {
                QueryError::Invalid(format!(
                    "select fewer columns or rows, or use `messina cql`; a page of the result exceeds the console's {} MiB",
                    PAGE_BYTES_MAX >> 20
                ))
            })?;
            if let Some(frame) = decoded {
                break frame;
            }
            self.input.reserve(16 << 10);
            if !matches!(self.stream.read_buf(&mut self.input).await, Ok(1..)) {
                return Err(closed());
            }
        };
        let (prelude, response) = Response::decode(&frame)
            .map_err(|error| QueryError::Failed(format!("cannot read the result: {error}")))?;
        for warning in prelude.warnings {
            if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
        if let Response::Error(error) = response {
            return Err(query_error(error));
        }
        Ok(response)
    }
}

fn unexpected() -> QueryError {
    QueryError::Failed("the node has sent an unexpected response to the query".to_owned())
}

fn query_error(error: ErrorBody) -> QueryError {
    let variant = match error.kind.code() {
        ErrorCode::SyntaxError
        | ErrorCode::Invalid
        | ErrorCode::FunctionFailure
        | ErrorCode::ConfigError
        | ErrorCode::AlreadyExists => QueryError::Invalid,
        ErrorCode::Unauthorized | ErrorCode::BadCredentials => QueryError::Forbidden,
        ErrorCode::Unavailable
        | ErrorCode::IsBootstrapping
        | ErrorCode::Overloaded
        | ErrorCode::RateLimitError => QueryError::Unavailable,
        ErrorCode::ReadTimeout | ErrorCode::WriteTimeout | ErrorCode::CasWriteUnknown => {
            QueryError::Timeout
        }
        ErrorCode::ServerError
        | ErrorCode::ProtocolError
        | ErrorCode::Unprepared
        | ErrorCode::ReadFailure
        | ErrorCode::WriteFailure
        | ErrorCode::CdcWriteFailure
        | ErrorCode::TruncateError => QueryError::Failed,
    };
    variant(error.message)
}
