//! A small CQL client: one connection, one request at a time, answers as raw cells.
//!
//! It speaks [`cql_protocol`] from the client's side and hides nothing: columns with their types, cells as bytes, warnings, errors with code and fields.
//! Events that arrive between answers are kept until [`Connection::event`] takes them.
//!
//! It works over any stream of bytes, so that simulation can give it the end of a pipe.
//!
//! Cost: a round trip a request; it is made for tests.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use cql_protocol::{
    Compression, Consistency, ErrorBody, ErrorCode, Event, EventType, FrameDecoder, FrameError,
    Limits, OutgoingBatch, OutgoingParameters, OwnedPrepared, Peer, Prelude, ProtocolError,
    RequestEncoder, Response, ResultBody, Rows, Segments, Version,
};
use cql_types::Uuid;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// Name and password of the first superuser.
pub const SUPERUSER: &str = "cassandra";

/// A hash of the least cost, for scenarios with many logins.
#[must_use]
pub fn cheap_hash(password: &str) -> String {
    bcrypt::hash_with_salt(password, 4, [0; 16])
        .unwrap_or_else(|error| panic!("bcrypt: {error}"))
        .to_string()
}

/// Why a request has no result.
#[derive(Debug)]
pub enum ClientError {
    /// The stream failed, or ended: the request may or may not have had its effect.
    Stream(io::Error),
    /// The server sent something that is not a frame.
    Frame(FrameError),
    /// The server sent a frame that is not a message.
    Message(ProtocolError),
    /// The server answered with an error.
    Server(Box<ServerError>),
    /// The server answered with something that does not answer the request.
    Unexpected(Box<Response>),
}

/// An error that the server sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerError {
    /// Code, fields and message.
    pub error: ErrorBody,
    /// Warnings that came with it.
    pub warnings: Vec<String>,
}

impl ClientError {
    /// The server's code, if it was the server that refused.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Server(rejection) => Some(rejection.error.kind.code()),
            Self::Stream(_) | Self::Frame(_) | Self::Message(_) | Self::Unexpected(_) => None,
        }
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stream(error) => write!(f, "the connection broke: {error}"),
            Self::Frame(error) => write!(f, "the server sent no frame: {error}"),
            Self::Message(error) => write!(f, "the server sent no message: {error}"),
            Self::Server(rejection) => write!(
                f,
                "the server refused: {:?}: {}",
                rejection.error.kind, rejection.error.message
            ),
            Self::Unexpected(response) => write!(f, "this answers no request: {response:?}"),
        }
    }
}

impl std::error::Error for ClientError {}

impl From<io::Error> for ClientError {
    fn from(error: io::Error) -> Self {
        Self::Stream(error)
    }
}

/// What a statement gave.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryResponse {
    /// Rows, nothing, or what changed.
    pub body: ResultBody,
    /// Warnings.
    pub warnings: Vec<String>,
}

impl QueryResponse {
    /// The rows; `None` if the answer is of another kind.
    #[must_use]
    pub fn rows(&self) -> Option<&Rows> {
        match &self.body {
            ResultBody::Rows(rows) => Some(rows),
            ResultBody::Void
            | ResultBody::SetKeyspace(_)
            | ResultBody::Prepared(_)
            | ResultBody::SchemaChange(_) => None,
        }
    }

    /// The cells of the rows, each row a list; empty if the answer is of another kind.
    #[must_use]
    pub fn cells(&self) -> Vec<Vec<Option<Vec<u8>>>> {
        self.rows().map(cells_of).unwrap_or_default()
    }
}

/// The cells of rows, each row a list.
#[must_use]
pub fn cells_of(rows: &Rows) -> Vec<Vec<Option<Vec<u8>>>> {
    let mut cells = rows.cells().map(|cell| cell.map(<[u8]>::to_vec));
    (0..rows.count)
        .map(|_| cells.by_ref().take(rows.metadata.count).collect())
        .collect()
}

/// Parameters of a request that asks for consistency ONE and nothing else.
#[must_use]
pub fn one() -> OutgoingParameters<'static> {
    OutgoingParameters::new(Consistency::One)
}

/// A connection that has introduced itself.
#[derive(Debug)]
pub struct Connection<S = TcpStream> {
    stream: S,
    encoder: RequestEncoder,
    decoder: FrameDecoder,
    segments: Option<Segments>,
    wrapped: BytesMut,
    input: BytesMut,
    /// Whether the server has asked for a password.
    pub needs_login: bool,
    /// Whether requests ask for a trace.
    pub is_traced: bool,
    /// That of the last answer.
    pub trace: Option<Uuid>,
    output: BytesMut,
    next_stream: i16,
    events: VecDeque<Event>,
}

impl Connection<TcpStream> {
    /// Connects with version 4 and without compression.
    ///
    /// # Errors
    /// The port does not answer, or the server refuses.
    ///
    /// # Cancel safety
    /// Cancelling closes the connection.
    pub async fn open(address: SocketAddr) -> Result<Self, ClientError> {
        Self::open_with(address, Version::V4, None).await
    }

    /// Connects with any version and compression.
    ///
    /// # Errors
    /// As [`Self::open`].
    ///
    /// # Cancel safety
    /// As [`Self::open`].
    pub async fn open_with(
        address: SocketAddr,
        version: Version,
        compression: Option<Compression>,
    ) -> Result<Self, ClientError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Self::start(stream, version, compression).await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    /// Introduces itself over a stream.
    ///
    /// # Errors
    /// The stream breaks, or the server refuses.
    ///
    /// # Cancel safety
    /// Cancelling closes the stream.
    pub async fn start(
        stream: S,
        version: Version,
        compression: Option<Compression>,
    ) -> Result<Self, ClientError> {
        Self::start_with(stream, version, compression, &[]).await
    }

    /// The same with further options of STARTUP.
    ///
    /// # Errors
    /// The stream breaks, or the server refuses.
    ///
    /// # Cancel safety
    /// Cancelling closes the stream.
    pub async fn start_with(
        stream: S,
        version: Version,
        compression: Option<Compression>,
        further: &[(&str, &str)],
    ) -> Result<Self, ClientError> {
        let mut connection = Self {
            stream,
            encoder: RequestEncoder {
                version,
                compression: None,
            },
            decoder: FrameDecoder::new(Peer::Server, Limits::default()),
            segments: None,
            wrapped: BytesMut::new(),
            input: BytesMut::new(),
            needs_login: false,
            is_traced: false,
            trace: None,
            output: BytesMut::new(),
            next_stream: 0,
            events: VecDeque::new(),
        };
        connection.decoder.start();
        let mut options = vec![("CQL_VERSION", "3.0.0")];
        options.extend_from_slice(further);
        options.extend(compression.map(|kind| ("COMPRESSION", kind.name())));
        let (_, response) = connection
            .request(|encoder, out, stream| encoder.startup(out, stream, &options))
            .await?;
        connection.needs_login = match response {
            Response::Ready => false,
            Response::Authenticate(_) => true,
            other => return Err(ClientError::Unexpected(Box::new(other))),
        };
        connection.segments =
            Segments::negotiated(version, compression).map_err(ClientError::Message)?;
        let compression = compression.filter(|_| connection.segments.is_none());
        connection.encoder.compression = compression;
        connection.decoder.set_compression(compression);
        Ok(connection)
    }

    /// Logs in, if the server has asked for that.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// Cancelling closes the connection.
    pub async fn log_in(mut self, role: &str, password: &str) -> Result<Self, ClientError> {
        if !self.needs_login {
            return Ok(self);
        }
        let token = format!("\0{role}\0{password}");
        match self
            .request(|encoder, out, stream| {
                encoder.auth_response(out, stream, Some(token.as_bytes()))
            })
            .await?
        {
            (_, Response::AuthSuccess(_)) => Ok(self),
            (_, other) => Err(ClientError::Unexpected(Box::new(other))),
        }
    }

    /// What the server says it can do.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// None: drop the connection after cancelling.
    pub async fn options(&mut self) -> Result<Vec<(String, Vec<String>)>, ClientError> {
        let (_, response) = self
            .request(|encoder, out, stream| encoder.options(out, stream))
            .await?;
        match response {
            Response::Supported(options) => Ok(options),
            other => Err(ClientError::Unexpected(Box::new(other))),
        }
    }

    /// Asks for events.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// None: drop the connection after cancelling.
    pub async fn register(&mut self, types: &[EventType]) -> Result<(), ClientError> {
        let (_, response) = self
            .request(|encoder, out, stream| encoder.register(out, stream, types))
            .await?;
        match response {
            Response::Ready => Ok(()),
            other => Err(ClientError::Unexpected(Box::new(other))),
        }
    }

    /// Runs a statement at consistency ONE, without values and without paging.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// None: drop the connection after cancelling; the statement may have had its effect.
    pub async fn query(&mut self, statement: &str) -> Result<QueryResponse, ClientError> {
        self.query_with(statement, &one()).await
    }

    /// Runs a statement.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// As [`Self::query`].
    pub async fn query_with(
        &mut self,
        statement: &str,
        parameters: &OutgoingParameters<'_>,
    ) -> Result<QueryResponse, ClientError> {
        self.result(|encoder, out, stream| encoder.query(out, stream, statement, parameters))
            .await
    }

    /// Prepares a statement.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// None: drop the connection after cancelling.
    pub async fn prepare(&mut self, statement: &str) -> Result<OwnedPrepared, ClientError> {
        let result = self
            .result(|encoder, out, stream| encoder.prepare(out, stream, statement))
            .await?;
        match result.body {
            ResultBody::Prepared(prepared) => Ok(prepared),
            other => Err(ClientError::Unexpected(Box::new(Response::Result(other)))),
        }
    }

    /// Runs a prepared statement.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// As [`Self::query`].
    pub async fn execute(
        &mut self,
        id: &[u8],
        parameters: &OutgoingParameters<'_>,
    ) -> Result<QueryResponse, ClientError> {
        self.result(|encoder, out, stream| encoder.execute(out, stream, id, parameters))
            .await
    }

    /// Runs a batch.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// As [`Self::query`].
    pub async fn batch(&mut self, batch: &OutgoingBatch<'_>) -> Result<QueryResponse, ClientError> {
        self.result(|encoder, out, stream| encoder.batch(out, stream, batch))
            .await
    }

    /// The next event; waits for it.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// Yes: no event is lost.
    pub async fn event(&mut self) -> Result<Event, ClientError> {
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(event);
            }
            let (_, _, response) = self.receive().await?;
            match response {
                Response::Event(event) => self.events.push_back(event),
                other => return Err(ClientError::Unexpected(Box::new(other))),
            }
        }
    }

    async fn result(
        &mut self,
        write: impl FnOnce(&RequestEncoder, &mut BytesMut, i16),
    ) -> Result<QueryResponse, ClientError> {
        let (prelude, response) = self.request(write).await?;
        match response {
            Response::Result(body) => Ok(QueryResponse {
                body,
                warnings: prelude.warnings,
            }),
            other => Err(ClientError::Unexpected(Box::new(other))),
        }
    }

    /// Sends one request and waits for its answer.
    ///
    /// # Errors
    /// See [`ClientError`].
    ///
    /// # Cancel safety
    /// As [`Self::query`].
    pub async fn request(
        &mut self,
        write: impl FnOnce(&RequestEncoder, &mut BytesMut, i16),
    ) -> Result<(Prelude, Response), ClientError> {
        let stream = self.next_stream;
        self.next_stream = stream.checked_add(1).unwrap_or(0);
        self.output.clear();
        write(&self.encoder, &mut self.output, stream);
        if self.is_traced {
            self.encoder.ask_for_tracing(&mut self.output, 0);
        }
        if let Some(segments) = self.segments {
            let frame = self.output.split();
            let mut writer = segments.writer(&frame);
            while !writer.is_done() {
                writer.write_next(&mut self.output);
            }
        }
        self.stream.write_all(&self.output).await?;
        self.stream.flush().await?;
        loop {
            let (response_stream, prelude, response) = self.receive().await?;
            self.trace = prelude.tracing_id;
            match response {
                Response::Event(event) => self.events.push_back(event),
                other if response_stream != stream => {
                    return Err(ClientError::Unexpected(Box::new(other)));
                }
                Response::Error(error) => {
                    return Err(ClientError::Server(Box::new(ServerError {
                        error,
                        warnings: prelude.warnings,
                    })));
                }
                other => return Ok((prelude, other)),
            }
        }
    }

    async fn receive(&mut self) -> Result<(i16, Prelude, Response), ClientError> {
        loop {
            if let Some(frame) = self
                .decoder
                .decode(&mut self.input)
                .map_err(ClientError::Frame)?
            {
                let (prelude, response) = Response::decode(&frame).map_err(ClientError::Message)?;
                return Ok((frame.stream, prelude, response));
            }
            let buffer = match self.segments {
                Some(segments)
                    if segments
                        .read(&mut self.wrapped, &mut self.input)
                        .map_err(ClientError::Message)? =>
                {
                    continue;
                }
                Some(_) => &mut self.wrapped,
                None => &mut self.input,
            };
            if self.stream.read_buf(buffer).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }
}
