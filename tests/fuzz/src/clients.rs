//! What clients and authors of tables send. Where a target has several forms, the first byte chooses.

use std::sync::{Arc, LazyLock};

use bytes::BytesMut;
use cql_plan::{
    BindContext, KeyLimits, LiteralValues, Paging, PlanError, PreparedKind, RowSink,
    SchemaBatchPlan, Writes,
};
use cql_protocol::{Compression, FrameDecoder, Limits, Peer, Request, Segments};
use cql_schema::cdc::{CdcLog, log_table};
use cql_schema::{DryRun, Keyspace, KeyspaceKind, Replication, Schema, Table};
use cql_types::{
    Bound, ComponentOrder, CqlType, Seconds, TableId, UdtType, Uuid, WriteTime, json, normalize,
    parse_type,
};

static TYPES: LazyLock<Vec<CqlType>> = LazyLock::new(|| {
    let names = "ascii bigint blob boolean date decimal double duration float inet int smallint text time timestamp timeuuid \
                 tinyint uuid varint list<int> set<decimal> map<frozen<set<text>>,int> tuple<int,list<u>> vector<text,2> vector<float,2> u";
    let def = Arc::new(UdtType {
        keyspace: "k".into(),
        name: "u".into(),
        fields: vec![("x".into(), CqlType::Int), ("Y".into(), CqlType::Text)],
        added: 0,
    });
    names
        .split(' ')
        .map(|name| parse_type(name, &|_| Some(Arc::clone(&def))).expect("these are types"))
        .collect()
});

/// `t (pk, c1, c2)`, with a column of each type from `a` to `z`, and a strongly consistent `s` like it, which has a CDC log.
/// `w` has a unique index and a `NOT NULL` column.
static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let mut strong = table("s").to_parts();
    strong.is_strongly_consistent = true;
    strong.options.cdc.enabled = true;
    strong.dependents.cdc_log = Some(CdcLog {
        table: TableId(Uuid::from_u128(1)),
        created_at: WriteTime(1),
        generation: WriteTime(1),
        former_ttl: None,
    });
    let strong = Table::from_parts(strong).expect("this is a table");
    let log = log_table(&strong).ok().flatten().expect("it has a log");
    let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 1 })
        .with_table(table("t"))
        .with_table(strong)
        .with_table(log);
    let mut schema = Schema::from_parts(vec![keyspace], Uuid::nil());
    let proposer = &mut DryRun::new(&schema, Vec::new());
    for text in [
        "CREATE TABLE w (pk int PRIMARY KEY, v text NOT NULL, n int) WITH transactional_mode = 'full'",
        "CREATE UNIQUE INDEX ON w (v)",
    ] {
        let statement = cql_syntax::parse_statement(text).expect(text);
        let delta = cql_plan::apply_ddl(&statement, &schema, Some("k"), proposer);
        schema = delta.expect(text).schema;
    }
    schema
});

fn table(name: &str) -> Table {
    let mut table = Table::builder("k", name)
        .partition_key("pk", CqlType::Int)
        .clustering("c1", CqlType::Int, ComponentOrder::Desc)
        .clustering("c2", CqlType::Timestamp, ComponentOrder::Asc);
    for (name, ty) in ('a'..).zip(&*TYPES) {
        table = table.regular(&name.to_string(), ty.clone());
    }
    table.build().expect("this is a table")
}

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(1),
    node_time: 1,
    now: Seconds(1),
    unique: 1,
    statement: 0,
    key_limits: KeyLimits::DEFAULT,
};

const PAGING: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: 1 << 20,
    tombstones: 1,
};

fn chosen<'b, T: Clone>(forms: &[T], bytes: &'b [u8]) -> Option<(T, &'b [u8])> {
    let (first, rest) = bytes.split_first()?;
    Some((forms.get(usize::from(*first))?.clone(), rest))
}

/// Frames of all versions, plain or with either compression.
pub(crate) fn requests(bytes: &[u8]) {
    let Some((compression, bytes)) = chosen(Compression::ALL, bytes) else {
        return;
    };
    node_query::fuzz_peek(bytes);
    let (mut decoder, mut input) = (
        FrameDecoder::new(Peer::Client, Limits::default()),
        BytesMut::from(bytes),
    );
    decoder.set_compression(Some(compression));
    while let Ok(Some(frame)) = decoder.decode(&mut input) {
        if let Ok(Request::Batch(batch)) = Request::decode(&frame) {
            assert_eq!(batch.statements().count(), batch.len());
        }
    }
}

pub(crate) fn segments(bytes: &[u8]) {
    let Some((segments, bytes)) = chosen(&[Segments::Plain, Segments::Lz4], bytes) else {
        return;
    };
    let mut input = BytesMut::from(bytes);
    while segments.read(&mut input, &mut BytesMut::new()) == Ok(true) {}
}

/// A statement is parsed, planned and bound.
pub(crate) fn cql(bytes: &[u8]) {
    let text = &String::from_utf8_lossy(bytes);
    drop(cql_syntax::without_passwords(text));
    drop(node_auth::CidrGroup::parse("g", text.split(',')));
    parameterized(text);
    let Ok(statement) = cql_syntax::parse_statement(text) else {
        return;
    };
    drop(node_auth::CidrGroup::from_statement(&statement.kind));
    if statement.kind.is_about_access() {
        return drop(node_auth::plan(&statement.kind, Some("k")));
    }
    let values = &vec![Bound::Value(&[0, 0, 0, 1][..]); statement.markers().len()][..];
    let (ctx, paging) = (&CONTEXT, &PAGING);
    let bound = cql_plan::prepare(&statement, &SCHEMA, Some("k")).and_then(|prepared| {
        match prepared.kind {
            // `parameterized` binds conditions.
            PreparedKind::Write(plan) if plan.is_conditional() => Ok(()),
            PreparedKind::Batch(plan) if plan.is_conditional() => Ok(()),
            PreparedKind::Write(plan) => plan.bind(values, ctx, &mut Writes::default()),
            PreparedKind::Batch(plan) => plan.bind(values, ctx, &mut Writes::default()),
            PreparedKind::Read(plan) if plan.changes_of().is_some() => {
                plan.bind_feed(values, ctx, paging).map(drop)
            }
            PreparedKind::Read(plan) if plan.is_aggregate() => plan
                .groups(values, ctx, paging)?
                .finish(&plan, &plan.row_context(values, ctx))
                .map(drop),
            PreparedKind::Read(plan) => plan.bind(values, ctx, paging).map(drop),
            PreparedKind::SchemaBatch(plan) => schema_batch(&plan),
            _ => Ok(()),
        }
    });
    drop(bound.map_err(|error| error.render(text)));
}

/// Each statement is compiled against the schema that those before it have made.
fn schema_batch(plan: &SchemaBatchPlan) -> Result<(), PlanError> {
    let mut schema = SCHEMA.clone();
    let proposer = &mut DryRun::new(&schema, Vec::new());
    for statement in &plan.statements {
        let change = cql_plan::compile_ddl(&statement.node, statement.span, &schema, Some("k"))?;
        if let Ok(delta) = cql_schema::apply(&change, &schema, proposer) {
            schema = delta.schema;
        }
    }
    Ok(())
}

/// Any text is scanned for its shape. With the literals that the scan has found, the parameterized
/// plan of a valid statement does what its own plan does.
fn parameterized(text: &str) -> Option<()> {
    let (mut literals, mut values) = (Vec::new(), LiteralValues::default());
    if !cql_syntax::scan_shape(text, &mut Vec::new(), &mut literals) {
        return None;
    }
    let statement = cql_syntax::parse_statement(text).ok()?;
    let exact = cql_plan::prepare(&statement, &SCHEMA, Some("k")).ok()?;
    let expected = effects(&exact.kind, &values);
    let (prepared, types) =
        cql_plan::prepare_parameterized(statement, &literals, &SCHEMA, Some("k"))?;
    if types.convert(text, &literals, &mut values) {
        assert_eq!(effects(&prepared.kind, &values), expected);
    }
    Some(())
}

/// The cells of a result.
struct Cells(Vec<Option<Vec<u8>>>);

impl RowSink for Cells {
    fn begin_row(&mut self) {}

    fn cell(&mut self, value: Option<&[u8]>) {
        self.0.push(value.map(<[u8]>::to_vec));
    }
}

/// What a plan would read or write.
fn effects(kind: &PreparedKind, values: &LiteralValues) -> Result<String, PlanError> {
    let mut writes = Writes::default();
    match kind {
        PreparedKind::Read(plan) if plan.changes_of().is_some() => {
            return Ok(format!("{:?}", plan.bind_feed(values, &CONTEXT, &PAGING)?));
        }
        PreparedKind::Read(plan) => {
            return Ok(format!("{:?}", plan.bind(values, &CONTEXT, &PAGING)?));
        }
        PreparedKind::Write(plan) if plan.is_conditional() => {
            let bound = plan.bind_conditional(values, &CONTEXT)?;
            return Ok(format!("{:?}", bound.update));
        }
        PreparedKind::Batch(plan) if plan.is_conditional() => {
            let bound = plan.bind_conditional(values, &CONTEXT)?;
            return Ok(format!("{:?}", bound.update));
        }
        PreparedKind::Transaction(plan) => {
            let (bound, keys) = plan.bind(values, &CONTEXT, &|_| true)?;
            let reads = Vec::from_iter(keys.reads.iter().map(|(_, command)| command));
            let mut cells = Cells(Vec::new());
            let lookups = &keys.lookups;
            let found = vec![Default::default(); reads.len() + lookups.len()];
            let mutations = bound.evaluate(&found, &mut cells)?;
            return Ok(format!("{reads:?} {lookups:?} {:?} {mutations:?}", cells.0));
        }
        PreparedKind::Write(plan) => plan.bind(values, &CONTEXT, &mut writes)?,
        PreparedKind::Batch(plan) => plan.bind(values, &CONTEXT, &mut writes)?,
        _ => {}
    }
    Ok(format!("{:?}", writes.mutations))
}

/// A value that is taken equals itself, and has a text and JSON.
pub(crate) fn values(bytes: &[u8]) {
    if let Some((ty, bytes)) = chosen(&TYPES, bytes)
        && let Ok(value) = normalize(&ty, bytes)
    {
        assert!(cql_types::compare(&ty, &value, &value).is_eq());
        drop(cql_types::to_literal(&ty, &value));
        let object = json::object([("a", &ty, Some(&*value))].into_iter()).expect("it is short");
        assert!(json::fields(&object).is_ok(), "{object}");
    }
}

pub(crate) fn json(bytes: &[u8]) {
    if let Some((ty, text)) = chosen(&TYPES, bytes)
        && let Ok(Some(value)) = json::from_json(&ty, &String::from_utf8_lossy(text))
    {
        assert_eq!(cql_types::validate(&ty, &value), Ok(()));
    }
}

pub(crate) fn dsl(bytes: &[u8]) {
    use schema_dsl::plan::{Live, Product, Server};
    let mut sources = schema_dsl::Sources::default();
    let text = String::from_utf8_lossy(bytes);
    let file = sources.add("any.tables", text.as_ref());
    drop(schema_dsl::compile(&sources));
    // The same bytes as a cluster's answer to DESCRIBE.
    let (live, _) = Live::read(file, text.to_string());
    drop(schema_dsl::import::write(&live.schema));
    let server = Server::of(Product::Messina);
    for from in [&live, &Live::default()] {
        drop(schema_dsl::plan::plan(from, &live.schema, &server).to_string());
    }
}

/// The pattern of a constraint, a zero byte, and a value. A group around a pattern changes nothing.
pub(crate) fn patterns(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (pattern, value) = text.split_once('\0').unwrap_or((&text, ""));
    let matches = |pattern: &str| {
        cql_plan::Pattern::new(pattern)
            .ok()?
            .matches(value.as_bytes())
    };
    if let Some(bare) = matches(pattern) {
        assert_ne!(matches(&format!("(?:{pattern})")), Some(!bare));
    }
}
