//! Runs `testscripts/query`: requests in, everything that the server says out, over a pipe in place of a socket.
//! Clients are told the same whether one shard has all rows or several do.
//!
//! A prefix names the client; its connection speaks version 4 unless it was opened otherwise.
//! A request with the tag `tracing` asks for a trace; one with `waits` goes out together with the next one.
//! The text of one with `large` is so long that another thread parses it.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use cql_protocol::{
    BatchKind, Compression, Consistency, ErrorKind, EventType, FrameDecoder, Limits, Opcode,
    OutgoingBatch, OutgoingBatchStatement, OutgoingParameters, OutgoingValues, Peer,
    RequestEncoder, Response, ResultBody, Segments, StatementSource, Version,
};
use cql_types::Bound;
use goldenscript::{Context, Runner};
use messina_sim::machine::{Machine, Node};
use messina_tests::render::response;
use node_env::simulation::runtime;
use rstest::rstest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::runtime::LocalRuntime;

#[rstest]
#[case::handshake("handshake")]
#[case::frames("frames")]
#[case::parameters("parameters")]
#[case::values("values")]
#[case::prepared("prepared")]
#[case::events("events")]
#[case::clients("clients")]
#[case::ignored_flags("ignored_flags")]
#[case::tombstones("tombstones")]
#[case::batches("batches")]
#[case::commit_log_failure("commit_log_failure")]
#[case::disk_full("disk_full")]
#[case::large("large")]
fn script(#[case] name: &str, #[values(1, 3)] shards: u32) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts/query");
    goldenscript::run(&mut ScriptRunner::new(shards), format!("{folder}/{name}")).unwrap();
}

/// The byte that is damaged lies in the header, its checksum, the payload, or that one's checksum.
#[rstest]
fn a_damaged_segment_is_answered_after_the_requests_before_it(
    #[values(None, Some(Compression::Lz4))] compression: Option<Compression>,
    #[values(0, 5, 10, 18)] damaged: usize,
) {
    let mut wire = ScriptRunner::new(1);
    wire.open("", 5);
    let client = wire.clients.get_mut("").unwrap();
    let (encoder, mut frame) = (client.encoder, BytesMut::new());
    let mut options = vec![("CQL_VERSION", "3.0.0")];
    options.extend(compression.map(|kind| ("COMPRESSION", kind.name())));
    encoder.startup(&mut frame, STREAM, &options);
    assert_eq!(
        wire.runtime.block_on(client.exchange(&frame.split())),
        "Ready"
    );

    let segments = Segments::negotiated(Version::V5, compression)
        .unwrap()
        .unwrap();
    let mut sent = BytesMut::new();
    encoder.options(&mut frame, STREAM);
    segments.writer(&frame).write_next(&mut sent);
    let damaged = sent.len() + damaged;
    segments.writer(&frame).write_next(&mut sent);
    sent[damaged] ^= 1;
    let mut received = Vec::new();
    wire.runtime.block_on(async {
        client.pipe.write_all(&sent).await.unwrap();
        client.pipe.read_to_end(&mut received).await.unwrap();
    });

    let (mut received, mut frames) = (BytesMut::from(&received[..]), BytesMut::new());
    while segments.read(&mut received, &mut frames).unwrap() {}
    let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
    let mut answers = Vec::new();
    while let Some(frame) = decoder.decode(&mut frames).unwrap() {
        answers.push(match Response::decode(&frame).unwrap().1 {
            Response::Error(error) => (frame.stream, Some(error.kind)),
            _ => (frame.stream, None),
        });
    }
    assert_eq!(
        answers,
        [(STREAM, None), (0, Some(ErrorKind::ProtocolError))]
    );
}

#[derive(goldenscript::Command)]
enum Command {
    /// Opens a connection and says nothing yet.
    Open(#[arg(optional)] Option<u8>),
    /// The options of STARTUP.
    Startup(#[arg(optional)] Vec<(String, String)>),
    Options,
    AuthResponse(String),
    Register(Vec<String>),
    /// With `page=10 consistency=QUORUM serial=ONE keyspace=k timestamp=1 state=0x00 values="1, null" names="a, b"`.
    Query(String, #[arg(optional)] Vec<(String, String)>),
    /// Runs a statement so many times, with 0, 1, 2 and so on in place of `#`, and tells the last answer.
    Each(usize, String),
    Prepare(String),
    /// Runs what was prepared last.
    Execute(#[arg(optional)] Vec<(String, String)>),
    Batch {
        statements: Vec<String>,
        #[arg(key, optional)]
        kind: Option<String>,
        #[arg(key, optional)]
        keyspace: Option<String>,
        #[arg(key, optional)]
        serial: Option<String>,
    },
    /// A frame of that opcode whose body is so many zeros.
    Zeros(u8, usize),
    /// Bytes in hexadecimal digits.
    Bytes(String),
    /// What has come by itself.
    Listen,
    /// The next sync of the commit log fails.
    FailSync,
    /// The disk takes nothing more, or does again.
    Fill,
    Free,
}

struct ScriptRunner {
    clients: BTreeMap<String, Client>,
    node: Node,
    machine: Machine,
    runtime: LocalRuntime,
}

struct Client {
    pipe: DuplexStream,
    encoder: RequestEncoder,
    input: BytesMut,
    /// Requests that go out with the next one.
    waiting: BytesMut,
    /// The last prepared statement.
    prepared: Vec<u8>,
}

/// Bytes that the pipe takes while nobody reads.
const PIPE_BYTES: usize = 4 << 20;

/// Spaces behind the text of a large request.
const LARGE: usize = 70_000;

/// The stream of all requests.
const STREAM: i16 = 1;

/// After this long without a word the server has nothing more to say.
const SILENCE: Duration = Duration::from_secs(1);

impl ScriptRunner {
    fn new(shards: u32) -> Self {
        let runtime = runtime(1);
        let (machine, node) = runtime.block_on(async {
            let mut machine = Machine::new(1);
            let node = machine.boot(shards).await.unwrap();
            (machine, node)
        });
        Self {
            clients: BTreeMap::new(),
            node,
            machine,
            runtime,
        }
    }

    fn open(&mut self, name: &str, version: u8) {
        let client = Client {
            pipe: self
                .runtime
                .block_on(async { self.node.pipe(0, PIPE_BYTES) }),
            encoder: RequestEncoder {
                version: Version::from_number(version).unwrap(),
                compression: None,
            },
            input: BytesMut::new(),
            waiting: BytesMut::new(),
            prepared: Vec::new(),
        };
        self.clients.insert(name.to_owned(), client);
    }
}

impl Client {
    fn startup(&mut self, options: &[(String, String)], out: &mut BytesMut) {
        let compression = options.iter().find(|(name, _)| name == "COMPRESSION");
        let options: Vec<(&str, &str)> = options
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        self.encoder.startup(out, STREAM, &options);
        let compression = compression.and_then(|(_, name)| Compression::from_name(name).ok());
        self.encoder.compression = compression;
    }

    /// Sends bytes and tells everything that comes back.
    async fn exchange(&mut self, sent: &[u8]) -> String {
        let mut output = Vec::new();
        if self.pipe.write_all(sent).await.is_err() {
            return "(closed)".to_owned();
        }
        while let Ok(read) =
            tokio::time::timeout(SILENCE, self.pipe.read_buf(&mut self.input)).await
        {
            if read.unwrap() == 0 {
                output.push("(closed)".to_owned());
                break;
            }
            // A refusal may be of another version than the connection.
            let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
            decoder.start();
            decoder.set_compression(self.encoder.compression);
            while let Some(frame) = decoder.decode(&mut self.input).unwrap() {
                let (prelude, answer) = Response::decode(&frame).unwrap();
                if let Response::Result(ResultBody::Prepared(prepared)) = &answer {
                    self.prepared.clone_from(&prepared.id);
                }
                let is_expected = matches!(answer, Response::Event(_)) || frame.stream == STREAM;
                if !is_expected {
                    output.push(format!("stream {}:", frame.stream));
                }
                output.extend(response(&prelude, answer));
            }
        }
        output.join("\n")
    }
}

fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
}

fn digits(text: &str) -> Vec<u8> {
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).collect();
    let bytes = (0..digits.len()).step_by(2);
    bytes
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
        .collect()
}

/// `12` is an int, `0x00` bytes, anything else a text.
fn value(text: &str) -> Bound<Vec<u8>> {
    match (text, text.strip_prefix("0x"), text.parse::<i32>()) {
        ("null", ..) => Bound::Null,
        ("unset", ..) => Bound::Unset,
        (_, Some(hex), _) => Bound::Value(digits(hex)),
        (_, None, Ok(number)) => Bound::Value(number.to_be_bytes().to_vec()),
        (_, None, Err(_)) => Bound::Value(text.as_bytes().to_vec()),
    }
}

fn level(name: &str) -> Consistency {
    let mut levels = (0..=u16::MAX).map_while(Consistency::from_code);
    levels.find(|level| level.to_string() == name).unwrap()
}

/// Calls `send` with the parameters that a command names.
fn with_parameters(named: &[(String, String)], send: impl FnOnce(&OutgoingParameters<'_>)) {
    let get = |name: &str| {
        let found = named.iter().find(|(found, _)| found == name);
        found.map(|(_, value)| value.as_str())
    };
    let bound: Vec<Bound<Vec<u8>>> = get("values")
        .into_iter()
        .flat_map(parts)
        .map(value)
        .collect();
    let values: Vec<Bound<&[u8]>> = bound.iter().map(Bound::view).collect();
    let names = get("names").into_iter().flat_map(parts);
    let pairs: Vec<(&str, Bound<&[u8]>)> = names.zip(values.iter().copied()).collect();
    let state = get("state").map(|hex| digits(hex.trim_start_matches("0x")));
    send(&OutgoingParameters {
        values: if pairs.is_empty() {
            OutgoingValues::Positional(&values)
        } else {
            OutgoingValues::Named(&pairs)
        },
        page_size: get("page").map(|rows| rows.parse().unwrap()),
        paging_state: state.as_deref(),
        serial_consistency: get("serial").map(level),
        timestamp: get("timestamp").map(|micros| micros.parse().unwrap()),
        keyspace: get("keyspace"),
        ..OutgoingParameters::new(get("consistency").map_or(Consistency::One, level))
    });
}

impl Runner for ScriptRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let name = context.prefix.clone().unwrap_or_default();
        if let Command::Open(version) = command {
            self.open(&name, version.unwrap_or(4));
            return Ok(String::new());
        }
        let files = &self.machine.sim.files;
        match command {
            Command::FailSync => self.machine.fail_sync(),
            Command::Fill => files.set_quota(Some(files.used())),
            Command::Free => files.set_quota(None),
            _ => return Ok(self.ask(command, context, &name)),
        }
        Ok(String::new())
    }
}

impl ScriptRunner {
    /// Sends a request, and tells what comes back.
    fn ask(&mut self, command: &Command, context: &Context, name: &str) -> String {
        if !self.clients.contains_key(name) {
            self.open(name, 4);
            let client = self.clients.get_mut(name).unwrap();
            let mut out = BytesMut::new();
            client.startup(&[("CQL_VERSION".to_owned(), "3.0.0".to_owned())], &mut out);
            self.runtime.block_on(client.exchange(&out));
        }
        let client = self.clients.get_mut(name).unwrap();
        let mut out = std::mem::take(&mut client.waiting);
        let start = out.len();
        let is_large = context.tags.contains("large");
        let padding = " ".repeat(if is_large { LARGE } else { 0 });
        client.write(command, &padding, &mut out);
        if context.tags.contains("tracing") {
            client.encoder.ask_for_tracing(&mut out, start);
        }
        if context.tags.contains("waits") {
            client.waiting = out;
            return String::new();
        }
        let output = self.runtime.block_on(client.exchange(&out));
        match command {
            Command::Each(..) => output.lines().last().unwrap_or_default().to_owned(),
            _ => output,
        }
    }
}

impl Client {
    fn write(&mut self, command: &Command, padding: &str, out: &mut BytesMut) {
        let encoder = self.encoder;
        match command {
            Command::Open(_)
            | Command::FailSync
            | Command::Fill
            | Command::Free
            | Command::Listen => {}
            Command::Startup(options) => self.startup(options, out),
            Command::Options => encoder.options(out, STREAM),
            Command::AuthResponse(token) => {
                encoder.auth_response(out, STREAM, Some(token.as_bytes()));
            }
            Command::Register(types) => {
                let known = EventType::ALL.into_iter();
                let types: Vec<EventType> = known
                    .filter(|kind| types.iter().any(|name| name == kind.name()))
                    .collect();
                encoder.register(out, STREAM, &types);
            }
            Command::Query(text, named) => with_parameters(named, |parameters| {
                encoder.query(out, STREAM, &format!("{text}{padding}"), parameters);
            }),
            Command::Each(count, text) => {
                for number in 0..*count {
                    let text = text.replace('#', &number.to_string());
                    encoder.query(
                        out,
                        STREAM,
                        &text,
                        &OutgoingParameters::new(Consistency::One),
                    );
                }
            }
            Command::Prepare(text) => encoder.prepare(out, STREAM, &format!("{text}{padding}")),
            Command::Execute(named) => with_parameters(named, |parameters| {
                encoder.execute(out, STREAM, &self.prepared, parameters);
            }),
            Command::Batch {
                statements,
                kind,
                keyspace,
                serial,
            } => {
                let statements: Vec<OutgoingBatchStatement<'_>> = statements
                    .iter()
                    .map(|text| OutgoingBatchStatement {
                        source: StatementSource::Text(text),
                        values: &[],
                    })
                    .collect();
                let batch = OutgoingBatch {
                    kind: match kind.as_deref() {
                        Some("unlogged") => BatchKind::Unlogged,
                        Some("counter") => BatchKind::Counter,
                        _ => BatchKind::Logged,
                    },
                    statements: &statements,
                    consistency: Consistency::One,
                    serial_consistency: serial.as_deref().map(level),
                    timestamp: None,
                    keyspace: keyspace.as_deref(),
                };
                encoder.batch(out, STREAM, &batch);
            }
            Command::Zeros(opcode, count) => {
                let opcode = Opcode::from_code(*opcode).unwrap();
                encoder.frame(out, STREAM, opcode, |out| out.put_bytes(0, *count));
            }
            Command::Bytes(hex) => out.put_slice(&digits(hex)),
        }
    }
}
