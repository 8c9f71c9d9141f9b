//! The cases, and their requests, encoded before anything is measured.

use bytes::BytesMut;
use cql_protocol::{
    BatchKind, OutgoingBatch, OutgoingBatchStatement, OutgoingParameters, OutgoingValues,
    StatementSource,
};
use cql_types::{Bound, Consistency};
use messina_benches::BenchResult;
use messina_benches::pipeline::{ENCODER, execute_at};

use crate::node::InProcess;

/// Bytes of each of the five columns.
const COLUMN_BYTES: usize = 34;

/// The first of the partitions whose rows have a TTL.
const EXPIRING: u64 = 1 << 32;

/// The first of the partitions that batches write.
const BATCHED: u64 = 2 << 32;

/// Rows of a batch. An unlogged batch for more partitions would draw a warning.
const BATCH_ROWS: u64 = 10;

const READ: &str = "SELECT key, c0, c1, c2, c3, c4 FROM bench.standard WHERE key = ?";

/// A kind of request, in the order in which they run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Case {
    /// OPTIONS: a request that does nothing.
    Options,
    /// INSERT of rows that are new.
    Insert,
    /// INSERT over rows in the memtable.
    Overwrite,
    /// SELECT of one row in the memtable.
    Read,
    /// `Overwrite` and `Read` by statements with literals, whose plans are cached.
    TextOverwrite,
    TextRead,
    /// `TextRead` with a shape for each row. The plan cache holds only some hundreds of plans.
    NewShapeRead,
    /// `Read` by a statement with a marker that is not prepared.
    UnpreparedRead,
    /// INSERT into wide partitions.
    Points,
    /// SELECT of a wide partition in the memtable.
    Slice,
    /// `EngineRead` with BYPASS CACHE, which reads a block from the page cache for each row.
    UncachedRead,
    /// SELECT of one row in the engine.
    EngineRead,
    /// SELECT of 1,000 rows in the engine, each in a partition of its own.
    Scan,
    /// `count(*)` of all of them.
    Count,
    /// SELECT of a wide partition in the engine.
    EngineSlice,
    /// A paged SELECT of such a partition from a bound on, with a LIMIT of 80.
    LimitedSlice,
    /// `EngineSlice` against the clustering order.
    ReversedSlice,
    /// INSERT over half of the rows of wide partitions in the engine.
    PointsAgain,
    /// SELECT of a wide partition that is in the engine, and half of it in the memtable, too.
    MergedSlice,
    /// INSERT IF NOT EXISTS of rows that are new.
    LwtInsert,
    /// UPDATE of these rows with a condition that holds.
    LwtUpdate,
    /// Increments of counters in the memtable.
    Counter,
    /// `Points` and `Slice` in other partitions, whose rows have a TTL.
    ExpiringPoints,
    ExpiringSlice,
    /// A logged BATCH of INSERTs over ten rows of one partition in the memtable.
    PartitionBatch,
    /// An unlogged BATCH of INSERTs over one row in each of ten partitions.
    UnloggedBatch,
    /// The same, logged. With several nodes it goes through the batchlog.
    LoggedBatch,
    /// UPDATE of five columns in a strongly consistent table.
    StrongWrite,
    /// SELECT of such a row at QUORUM, which passes a read barrier.
    StrongRead,
    /// `StrongWrite` with a condition that holds.
    StrongLwtUpdate,
    /// The same as a transaction.
    OnePartition,
}

impl Case {
    /// All of them.
    pub(crate) const ALL: [Self; 31] = [
        Self::Options,
        Self::Insert,
        Self::Overwrite,
        Self::Read,
        Self::TextOverwrite,
        Self::TextRead,
        Self::NewShapeRead,
        Self::UnpreparedRead,
        Self::Points,
        Self::Slice,
        Self::UncachedRead,
        Self::EngineRead,
        Self::Scan,
        Self::Count,
        Self::EngineSlice,
        Self::LimitedSlice,
        Self::ReversedSlice,
        Self::PointsAgain,
        Self::MergedSlice,
        Self::LwtInsert,
        Self::LwtUpdate,
        Self::Counter,
        Self::ExpiringPoints,
        Self::ExpiringSlice,
        Self::PartitionBatch,
        Self::UnloggedBatch,
        Self::LoggedBatch,
        Self::StrongWrite,
        Self::StrongRead,
        Self::StrongLwtUpdate,
        Self::OnePartition,
    ];

    /// Its name in arguments and in the table.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Options => "options",
            Self::Insert => "insert",
            Self::Overwrite => "overwrite",
            Self::Read => "read",
            Self::TextOverwrite => "text-overwrite",
            Self::TextRead => "text-read",
            Self::NewShapeRead => "new-shape-read",
            Self::UnpreparedRead => "unprepared-read",
            Self::Points => "points",
            Self::Slice => "slice",
            Self::UncachedRead => "uncached-read",
            Self::EngineRead => "engine-read",
            Self::Scan => "scan",
            Self::Count => "count",
            Self::EngineSlice => "engine-slice",
            Self::LimitedSlice => "limited-slice",
            Self::ReversedSlice => "reversed-slice",
            Self::PointsAgain => "points-again",
            Self::MergedSlice => "merged-slice",
            Self::LwtInsert => "lwt-insert",
            Self::LwtUpdate => "lwt-update",
            Self::Counter => "counter",
            Self::ExpiringPoints => "expiring-points",
            Self::ExpiringSlice => "expiring-slice",
            Self::PartitionBatch => "partition-batch",
            Self::UnloggedBatch => "unlogged-batch",
            Self::LoggedBatch => "logged-batch",
            Self::StrongWrite => "strong-write",
            Self::StrongRead => "strong-read",
            Self::StrongLwtUpdate => "strong-lwt-update",
            Self::OnePartition => "one-partition",
        }
    }

    /// Whether later cases need what it writes.
    pub(crate) fn fills(self) -> bool {
        matches!(
            self,
            Self::Insert
                | Self::Points
                | Self::PointsAgain
                | Self::LwtInsert
                | Self::ExpiringPoints
        )
    }

    /// Whether the memtable must be empty.
    pub(crate) fn is_after_flush(self) -> bool {
        matches!(
            self,
            Self::UncachedRead | Self::EngineRead | Self::EngineSlice
        )
    }
}

/// Ids of prepared statements.
pub(crate) struct Statements {
    insert: Vec<u8>,
    read: Vec<u8>,
    uncached_read: Vec<u8>,
    point: Vec<u8>,
    expiring_point: Vec<u8>,
    slice: Vec<u8>,
    limited_slice: Vec<u8>,
    reversed_slice: Vec<u8>,
    lwt_insert: Vec<u8>,
    lwt_update: Vec<u8>,
    counter: Vec<u8>,
    level: Consistency,
    strong: StrongStatements,
}

/// They are empty until [`prepare_strong`].
#[derive(Default)]
struct StrongStatements {
    write: Vec<u8>,
    read: Vec<u8>,
    lwt_update: Vec<u8>,
    transaction: Vec<u8>,
}

/// Brings a node into the state in which it serves conditional updates after its first second of them.
///
/// Until then they store their ballots, and a partition that has one goes on doing so.
pub(crate) fn warm_up_conditional_updates(node: &mut InProcess) -> BenchResult {
    node.with_client(async |client| {
        client
            .query("INSERT INTO bench.conditional (key) VALUES (0x00) IF NOT EXISTS")
            .await?;
        Ok(())
    })?;
    node.await_updates_without_ballot()
}

/// Creates the tables.
pub(crate) fn prepare(node: &mut InProcess, replicas: u8) -> BenchResult<Statements> {
    let keyspace = format!(
        "CREATE KEYSPACE bench WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {replicas}}}"
    );
    let level = if replicas > 1 {
        Consistency::Quorum
    } else {
        Consistency::One
    };
    node.with_client(async |client| {
        for statement in [
            &keyspace,
            "CREATE TABLE bench.standard (key blob PRIMARY KEY, c0 blob, c1 blob, c2 blob, c3 blob, c4 blob)",
            "CREATE TABLE bench.series (id bigint, at bigint, value bigint, note text, PRIMARY KEY (id, at)) WITH CLUSTERING ORDER BY (at DESC)",
            "CREATE TABLE bench.conditional (key blob PRIMARY KEY, c0 blob, c1 blob, c2 blob, c3 blob, c4 blob)",
            "CREATE TABLE bench.counters (key blob PRIMARY KEY, n counter)",
            // The first write of a shard has other threads register its log with the engine.
            "DELETE FROM bench.counters WHERE key = 0x00",
        ] {
            client.query(statement).await?;
        }
        let insert =
            "INSERT INTO bench.standard (key, c0, c1, c2, c3, c4) VALUES (?, ?, ?, ?, ?, ?)";
        let point = "INSERT INTO bench.series (id, at, value, note) VALUES (?, ?, ?, ?)";
        let slice = "SELECT at, value FROM bench.series WHERE id = ?";
        let uncached_read = format!("{READ} BYPASS CACHE");
        let expiring_point = format!("{point} USING TTL 86400");
        let limited_slice = format!("{slice} AND at <= ? LIMIT 80");
        let reversed_slice = format!("{slice} ORDER BY at ASC");
        let lwt_insert = "INSERT INTO bench.conditional (key, c0, c1, c2, c3, c4) VALUES (?, ?, ?, ?, ?, ?) IF NOT EXISTS";
        let lwt_update = "UPDATE bench.conditional SET c1 = ? WHERE key = ? IF c0 = ?";
        let counter = "UPDATE bench.counters SET n = n + 1 WHERE key = ?";
        Ok(Statements {
            level,
            strong: StrongStatements::default(),
            lwt_insert: client.prepare(lwt_insert).await?.id,
            lwt_update: client.prepare(lwt_update).await?.id,
            counter: client.prepare(counter).await?.id,
            insert: client.prepare(insert).await?.id,
            read: client.prepare(READ).await?.id,
            uncached_read: client.prepare(&uncached_read).await?.id,
            point: client.prepare(point).await?.id,
            expiring_point: client.prepare(&expiring_point).await?.id,
            slice: client.prepare(slice).await?.id,
            limited_slice: client.prepare(&limited_slice).await?.id,
            reversed_slice: client.prepare(&reversed_slice).await?.id,
        })
    })
}

/// Creates the strongly consistent table. The ticks of its groups would add to the counts of earlier cases.
pub(crate) fn prepare_strong(
    node: &mut InProcess,
    statements: &mut Statements,
    replicas: u8,
    has_role: bool,
) -> BenchResult {
    let keyspace = format!(
        "CREATE KEYSPACE strong WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {replicas}}} AND consistency = 'global'"
    );
    let table = "CREATE TABLE strong.standard (key blob PRIMARY KEY, c0 blob, c1 blob, c2 blob, c3 blob, c4 blob)";
    let grant = has_role.then_some("GRANT ALL ON strong.standard TO staff");
    let write = "UPDATE strong.standard SET c0 = ?, c1 = ?, c2 = ?, c3 = ?, c4 = ? WHERE key = ?";
    let read = "SELECT key, c0, c1, c2, c3, c4 FROM strong.standard WHERE key = ?";
    let lwt_update = format!("{write} IF c0 >= 0x00");
    let transaction = format!(
        "BEGIN TRANSACTION LET old = (SELECT c0 FROM strong.standard WHERE key = ?); IF old.c0 >= 0x00 THEN {write}; END IF COMMIT TRANSACTION"
    );
    statements.strong = node.with_client(async |client| {
        for statement in [keyspace.as_str(), table].into_iter().chain(grant) {
            client.query(statement).await?;
        }
        Ok(StrongStatements {
            write: client.prepare(write).await?.id,
            read: client.prepare(read).await?.id,
            lwt_update: client.prepare(&lwt_update).await?.id,
            transaction: client.prepare(&transaction).await?.id,
        })
    })?;
    Ok(())
}

/// Encoded requests, in windows.
pub(crate) struct Frames {
    windows: Vec<(BytesMut, u64)>,
}

impl Frames {
    /// The request that opens a connection.
    pub(crate) fn startup() -> Self {
        let mut out = BytesMut::new();
        ENCODER.startup(&mut out, 0, &[("CQL_VERSION", "3.0.0")]);
        Self {
            windows: vec![(out, 1)],
        }
    }

    /// The requests of a case, in windows of `in_flight`.
    pub(crate) fn encode(
        case: Case,
        statements: &Statements,
        rows: u64,
        points: u64,
        in_flight: usize,
    ) -> Self {
        let count = match case {
            Case::Options
            | Case::Insert
            | Case::Overwrite
            | Case::Read
            | Case::Points
            | Case::TextOverwrite
            | Case::TextRead
            | Case::NewShapeRead
            | Case::UnpreparedRead
            | Case::LwtInsert
            | Case::LwtUpdate
            | Case::Counter
            | Case::ExpiringPoints
            | Case::StrongWrite
            | Case::StrongRead
            | Case::StrongLwtUpdate
            | Case::OnePartition
            | Case::UncachedRead
            | Case::EngineRead => rows,
            Case::Scan | Case::Count => 4,
            Case::PointsAgain => rows / 2,
            Case::PartitionBatch | Case::UnloggedBatch | Case::LoggedBatch => rows / BATCH_ROWS,
            Case::Slice
            | Case::EngineSlice
            | Case::LimitedSlice
            | Case::ReversedSlice
            | Case::MergedSlice
            | Case::ExpiringSlice => rows / points,
        };
        let numbers: Vec<u64> = (0..count).collect();
        let windows = numbers
            .chunks(in_flight)
            .map(|numbers| {
                let mut out = BytesMut::new();
                for (stream, number) in (0_i16..).zip(numbers) {
                    request(&mut out, stream, case, statements, *number, points);
                }
                (out, u64::try_from(numbers.len()).unwrap_or(0))
            })
            .collect();
        Self { windows }
    }

    /// Bytes and number of requests of each window.
    pub(crate) fn windows(&self) -> impl Iterator<Item = (&[u8], u64)> {
        self.windows.iter().map(|(bytes, count)| (&**bytes, *count))
    }

    /// How many requests.
    pub(crate) fn count(&self) -> u64 {
        self.windows.iter().map(|(_, count)| count).sum()
    }
}

fn query(out: &mut BytesMut, stream: i16, level: Consistency, text: &str, values: &[&[u8]]) {
    let values = Vec::from_iter(values.iter().map(|value| Bound::Value(*value)));
    let mut parameters = OutgoingParameters::new(level);
    if !values.is_empty() {
        parameters.values = OutgoingValues::Positional(&values);
    }
    ENCODER.query(out, stream, text, &parameters);
}

fn request(
    out: &mut BytesMut,
    stream: i16,
    case: Case,
    statements: &Statements,
    number: u64,
    points: u64,
) {
    let level = statements.level;
    let point = |out: &mut BytesMut, row: u64, first_partition: u64, statement: &[u8]| {
        let partition = (first_partition + row / points).to_be_bytes();
        let (at, value) = ((row % points).to_be_bytes(), number.to_be_bytes());
        let values: [&[u8]; 4] = [&partition, &at, &value, b"reading"];
        execute_at(out, stream, level, statement, &values);
    };
    let slice = |out: &mut BytesMut, statement: &[u8], partition: u64| {
        execute_at(out, stream, level, statement, &[&partition.to_be_bytes()]);
    };
    match case {
        Case::Options => ENCODER.options(out, stream),
        Case::LwtUpdate => {
            let values: [&[u8]; 3] = [
                &column_bytes(number, 2),
                &row_key(number),
                &column_bytes(number, 1),
            ];
            execute_at(out, stream, level, &statements.lwt_update, &values);
        }
        Case::Counter => execute_at(out, stream, level, &statements.counter, &[&row_key(number)]),
        Case::Insert | Case::Overwrite | Case::LwtInsert => {
            let key = row_key(number);
            let seed = if case == Case::Overwrite { 2 } else { 1 };
            let columns: Vec<[u8; COLUMN_BYTES]> = (0..5)
                .map(|column| column_bytes(number + column, seed))
                .collect();
            let mut values: Vec<&[u8]> = vec![&key];
            values.extend(columns.iter().map(|column| &column[..]));
            let insert = if case == Case::LwtInsert {
                &statements.lwt_insert
            } else {
                &statements.insert
            };
            execute_at(out, stream, level, insert, &values);
        }
        Case::Read | Case::EngineRead => {
            execute_at(out, stream, level, &statements.read, &[&row_key(number)]);
        }
        Case::UncachedRead => {
            execute_at(
                out,
                stream,
                level,
                &statements.uncached_read,
                &[&row_key(number)],
            );
        }
        Case::UnpreparedRead => query(out, stream, level, READ, &[&row_key(number)]),
        Case::Scan => query(
            out,
            stream,
            level,
            "SELECT * FROM bench.standard LIMIT 1000",
            &[],
        ),
        Case::Count => query(
            out,
            stream,
            level,
            "SELECT count(*) FROM bench.standard",
            &[],
        ),
        Case::TextOverwrite => query(out, stream, level, &text_overwrite(number), &[]),
        Case::TextRead => query(out, stream, level, &text_read(number), &[]),
        Case::NewShapeRead => query(out, stream, level, &new_shape_read(number), &[]),
        Case::Points => point(out, number, 0, &statements.point),
        Case::PointsAgain => point(out, number * 2, 0, &statements.point),
        Case::ExpiringPoints => point(out, number, EXPIRING, &statements.expiring_point),
        Case::Slice | Case::EngineSlice | Case::MergedSlice => {
            slice(out, &statements.slice, number)
        }
        Case::ReversedSlice => slice(out, &statements.reversed_slice, number),
        Case::ExpiringSlice => slice(out, &statements.slice, EXPIRING + number),
        Case::LimitedSlice => limited_slice(out, stream, statements, [number, points * 9 / 10]),
        Case::PartitionBatch | Case::UnloggedBatch | Case::LoggedBatch => {
            batch(out, stream, case, statements, number);
        }
        Case::StrongWrite | Case::StrongRead | Case::StrongLwtUpdate | Case::OnePartition => {
            strong(out, stream, case, &statements.strong, number);
        }
    }
}

fn strong(out: &mut BytesMut, stream: i16, case: Case, ids: &StrongStatements, number: u64) {
    let (key, level) = (row_key(number), Consistency::Quorum);
    if case == Case::StrongRead {
        return execute_at(out, stream, level, &ids.read, &[&key]);
    }
    let [c0, c1, c2, c3, c4] = [0, 1, 2, 3, 4].map(|at| column_bytes(number + at, 1));
    let row: [&[u8]; 6] = [&c0, &c1, &c2, &c3, &c4, &key];
    if case == Case::StrongWrite {
        execute_at(out, stream, level, &ids.write, &row);
    } else if case == Case::StrongLwtUpdate {
        execute_at(out, stream, level, &ids.lwt_update, &row);
    } else {
        let values: [&[u8]; 7] = [&key, &c0, &c1, &c2, &c3, &c4, &key];
        execute_at(out, stream, level, &ids.transaction, &values);
    }
}

fn batch(out: &mut BytesMut, stream: i16, case: Case, statements: &Statements, number: u64) {
    let first = BATCHED + number * BATCH_ROWS;
    let rows = Vec::from_iter((0..BATCH_ROWS).map(|at| {
        let partition = if case == Case::PartitionBatch {
            first
        } else {
            first + at
        };
        [partition, at, number].map(u64::to_be_bytes)
    }));
    let mut values: Vec<[Bound<&[u8]>; 4]> = Vec::new();
    for [partition, at, value] in &rows {
        let cells: [&[u8]; 4] = [partition, at, value, b"reading"];
        values.push(cells.map(Bound::Value));
    }
    let inserts = Vec::from_iter(values.iter().map(|values| OutgoingBatchStatement {
        source: StatementSource::Prepared(&statements.point),
        values: values.as_slice(),
    }));
    let kind = if case == Case::UnloggedBatch {
        BatchKind::Unlogged
    } else {
        BatchKind::Logged
    };
    let batch = OutgoingBatch {
        kind,
        statements: &inserts,
        consistency: statements.level,
        serial_consistency: None,
        timestamp: None,
        keyspace: None,
    };
    ENCODER.batch(out, stream, &batch);
}

/// The slice of a partition from a bound on, paged as drivers do by default.
fn limited_slice(out: &mut BytesMut, stream: i16, statements: &Statements, values: [u64; 2]) {
    let values = values.map(u64::to_be_bytes);
    let values = values.each_ref().map(|value| Bound::Value(&value[..]));
    let parameters = OutgoingParameters {
        values: OutgoingValues::Positional(&values),
        skip_metadata: true,
        page_size: Some(5_000),
        ..OutgoingParameters::new(statements.level)
    };
    ENCODER.execute(out, stream, &statements.limited_slice, &parameters);
}

fn text_overwrite(number: u64) -> String {
    let key = constant(&row_key(number));
    let values = [0, 1, 2, 3, 4]
        .map(|at| constant(&column_bytes(number + at, 2)))
        .join(", ");
    format!("INSERT INTO bench.standard (key, c0, c1, c2, c3, c4) VALUES ({key}, {values})")
}

fn text_read(number: u64) -> String {
    let key = constant(&row_key(number));
    format!("SELECT key, c0, c1, c2, c3, c4 FROM bench.standard WHERE key = {key}")
}

/// White space spells the number. That makes another shape, but no other statement for the
/// statistics, so only the miss adds to the cost of [`text_read`].
fn new_shape_read(number: u64) -> String {
    let blanks = format!("{number:b}").replace('0', " ").replace('1', "\t");
    format!("{}{blanks}", text_read(number))
}

fn constant(blob: &[u8]) -> String {
    blob.iter()
        .fold("0x".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

fn row_key(number: u64) -> [u8; 10] {
    let mut key = [0; 10];
    if let Some(suffix) = key.last_chunk_mut() {
        *suffix = number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
    }
    key
}

fn column_bytes(number: u64, seed: u64) -> [u8; COLUMN_BYTES] {
    let mut bytes = [0; COLUMN_BYTES];
    let mut state = number
        .wrapping_add(seed)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        | 1;
    for byte in &mut bytes {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        *byte = state.to_le_bytes()[0];
    }
    bytes
}

/// Makes the role of the measured connection, and logs that in.
pub(crate) fn log_in(node: &mut InProcess, role: Option<&str>) -> BenchResult {
    let level = match role {
        None => return Ok(()),
        Some("granted") => None,
        Some("leveled") => Some("CREATE SERVICE LEVEL unused"),
        Some(_) => return Err("--as takes granted or leveled".into()),
    };
    let grants = [
        "CREATE ROLE staff",
        "GRANT ALL ON bench.standard TO staff",
        "GRANT ALL ON bench.series TO staff",
        "GRANT ALL ON bench.conditional TO staff",
        "GRANT ALL ON bench.counters TO staff",
        "CREATE USER ann WITH PASSWORD 'ann'",
        "GRANT staff TO ann",
    ];
    node.with_client(async |client| {
        for statement in grants.into_iter().chain(level) {
            client.query(statement).await?;
        }
        Ok(())
    })?;
    let mut out = BytesMut::new();
    ENCODER.auth_response(&mut out, 0, Some(b"\0ann\0ann"));
    node.send_all(&Frames {
        windows: vec![(out, 1)],
    })
    .map(drop)
}
