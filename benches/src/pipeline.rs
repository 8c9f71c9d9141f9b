//! A client that costs little: one blocking connection that keeps many requests in flight.
//!
//! Responses are not decoded beyond their header, but an error ends the run.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use bytes::BytesMut;
use cql_protocol::{
    Consistency, Frame, FrameDecoder, Limits, Opcode, OutgoingParameters, OutgoingValues, Peer,
    RequestEncoder, Response, ResultBody, Rows, Version,
};
use cql_types::Bound;

use crate::BenchResult;

/// Buffer size for one read of the socket.
const READ_BYTES: usize = 64 << 10;

/// Encodes requests as these programs send them: version 4, nothing compressed.
pub const ENCODER: RequestEncoder = RequestEncoder {
    version: Version::V4,
    compression: None,
};

/// One connection.
#[derive(Debug)]
pub struct Pipeline {
    socket: TcpStream,
    decoder: FrameDecoder,
    input: BytesMut,
    output: BytesMut,
}

impl Pipeline {
    /// Connects and introduces itself.
    ///
    /// # Errors
    /// Nobody listens, or it is no CQL server.
    pub fn open(address: SocketAddr) -> BenchResult<Self> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
        decoder.start();
        let mut connection = Self {
            socket,
            decoder,
            input: BytesMut::with_capacity(READ_BYTES),
            output: BytesMut::with_capacity(READ_BYTES),
        };
        connection.call(|out| ENCODER.startup(out, 0, &[("CQL_VERSION", "3.0.0")]))?;
        Ok(connection)
    }

    /// Runs a statement and waits for its response.
    ///
    /// # Errors
    /// The server rejects it.
    pub fn query(&mut self, statement: &str) -> BenchResult<Response> {
        let parameters = OutgoingParameters::new(Consistency::One);
        self.call(|out| ENCODER.query(out, 0, statement, &parameters))
    }

    /// Reads a page of at most `rows` rows.
    ///
    /// # Errors
    /// The server rejects the statement, or it returns no rows.
    pub fn page(&mut self, statement: &str, rows: i32, after: Option<&[u8]>) -> BenchResult<Rows> {
        let mut parameters = OutgoingParameters::new(Consistency::One);
        (parameters.page_size, parameters.paging_state) = (Some(rows), after);
        match self.call(|out| ENCODER.query(out, 0, statement, &parameters))? {
            Response::Result(ResultBody::Rows(rows)) => Ok(rows),
            other => Err(format!("unexpected response to a query: {other:?}").into()),
        }
    }

    /// Prepares a statement and gives its id.
    ///
    /// # Errors
    /// The server rejects it.
    pub fn prepare(&mut self, statement: &str) -> BenchResult<Vec<u8>> {
        match self.call(|out| ENCODER.prepare(out, 0, statement))? {
            Response::Result(ResultBody::Prepared(prepared)) => Ok(prepared.id),
            other => Err(format!("unexpected response to PREPARE: {other:?}").into()),
        }
    }

    /// Asks what the server can do: the cheapest request there is.
    ///
    /// # Errors
    /// The connection breaks.
    pub fn ping(&mut self) -> BenchResult {
        self.call(|out| ENCODER.options(out, 0))?;
        Ok(())
    }

    /// Sends what `next` writes, with at most `window` requests in flight, until it says that nothing is left; returns when all are answered.
    ///
    /// # Errors
    /// The connection breaks, or the server answers with an error.
    pub fn run(
        &mut self,
        window: i16,
        next: impl FnMut(&mut BytesMut, i16) -> Next,
    ) -> BenchResult {
        self.run_observed(window, next, |_| {})
    }

    /// As [`Pipeline::run`], and tells `responded` the stream of each response.
    ///
    /// # Errors
    /// As [`Pipeline::run`].
    pub fn run_observed(
        &mut self,
        window: i16,
        mut next: impl FnMut(&mut BytesMut, i16) -> Next,
        mut responded: impl FnMut(i16),
    ) -> BenchResult {
        let mut free: Vec<i16> = (0..window).collect();
        let mut more = Next::Written;
        loop {
            while more == Next::Written
                && let Some(stream) = free.pop()
            {
                more = next(&mut self.output, stream);
                if more == Next::End {
                    free.push(stream);
                }
            }
            if more == Next::End && free.len() == usize::from(window.unsigned_abs()) {
                return Ok(());
            }
            self.send()?;
            let mut received = Some(self.receive()?);
            while let Some(frame) = received {
                responded(frame.stream);
                free.push(frame.stream);
                received = self.decoded()?;
            }
        }
    }

    fn call(&mut self, write: impl FnOnce(&mut BytesMut)) -> BenchResult<Response> {
        write(&mut self.output);
        self.send()?;
        let frame = self.receive()?;
        Ok(Response::decode(&frame).map(|(_, response)| response)?)
    }

    fn send(&mut self) -> BenchResult {
        self.socket.write_all(&self.output)?;
        self.output.clear();
        Ok(())
    }

    fn receive(&mut self) -> BenchResult<Frame> {
        loop {
            if let Some(frame) = self.decoded()? {
                return Ok(frame);
            }
            let filled = self.input.len();
            self.input.resize(filled + READ_BYTES, 0);
            let spare = self.input.get_mut(filled..).unwrap_or_default();
            let read = self.socket.read(spare)?;
            self.input.truncate(filled + read);
            if read == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }

    /// The next frame of those that have arrived; an ERROR frame is an error.
    fn decoded(&mut self) -> BenchResult<Option<Frame>> {
        let Some(frame) = self.decoder.decode(&mut self.input)? else {
            return Ok(None);
        };
        if frame.opcode == Opcode::Error {
            let (_, response) = Response::decode(&frame)?;
            return Err(format!("request failed: {response:?}").into());
        }
        Ok(Some(frame))
    }
}

/// Whether there was another request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// It is written.
    Written,
    /// There is none.
    End,
}

/// Writes an EXECUTE at ONE.
pub fn execute(out: &mut BytesMut, stream: i16, id: &[u8], values: &[&[u8]]) {
    execute_at(out, stream, Consistency::One, id, values);
}

/// Writes an EXECUTE.
pub fn execute_at(
    out: &mut BytesMut,
    stream: i16,
    level: Consistency,
    id: &[u8],
    values: &[&[u8]],
) {
    let mut bound: [Bound<&[u8]>; 8] = [Bound::Null; 8];
    for (slot, value) in bound.iter_mut().zip(values) {
        *slot = Bound::Value(value);
    }
    let mut parameters = OutgoingParameters::new(level);
    parameters.values = OutgoingValues::Positional(bound.get(..values.len()).unwrap_or_default());
    parameters.skip_metadata = true;
    ENCODER.execute(out, stream, id, &parameters);
}
