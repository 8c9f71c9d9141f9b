//! Direct reads give the responses of the general read, and fall back to it when they must.

use std::time::Duration;

use backend_memory::EngineKind;
use bytes::BytesMut;
use cql_protocol::{
    Consistency, ErrorCode, FrameDecoder, Limits, OutgoingParameters, Peer, RequestEncoder,
    Response, ResultBody, Version,
};
use cql_types::length_usize;
use messina_tests::client::{QueryResponse, one};
use node_env::{FastPaths, Rng as _, SeededRng};
use node_storage::PART_BYTES;
use rstest::rstest;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

use crate::machine::{Client, Machine, Node, run};

const KEYSPACE: &str =
    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";

/// The ints lie between the others, so that a few selected columns can be far apart.
const INTS: [&str; 9] = ["i0", "i1", "i2", "i3", "i4", "i5", "i6", "i7", "i8"];

const PARTITIONS: u64 = 3;

fn direct_reads(node: &Node) -> u64 {
    let counters = node.shards.iter().map(|one| one.replica.store().counters());
    counters.map(|one| one.direct_reads.get()).sum()
}

fn general_reads(node: &Node) -> u64 {
    let state = node.shared.published.load();
    let table = state.schema.table("k", "t").unwrap().id;
    let shards = node.shards.iter();
    let coordinators = shards.map(|shard| shard.service.executor.coordinator());
    coordinators.map(|one| one.general_reads(table)).sum()
}

/// All pages of a statement.
async fn pages(client: &mut Client, text: &str, page_size: Option<i32>) -> Vec<QueryResponse> {
    let (mut pages, mut state) = (Vec::new(), None::<Vec<u8>>);
    loop {
        let parameters = OutgoingParameters {
            page_size,
            paging_state: state.as_deref(),
            ..OutgoingParameters::new(Consistency::One)
        };
        let page = client.query_with(text, &parameters).await;
        let page = page.unwrap_or_else(|error| panic!("{text}: {error}"));
        state = page.rows().unwrap().metadata.paging_state.clone();
        pages.push(page);
        if state.is_none() {
            return pages;
        }
    }
}

/// Draws a table, and statements for it.
struct Generator {
    rng: SeededRng,
    has_composite_key: bool,
    /// The type of the first clustering column, `c`.
    clustering: Option<&'static str>,
    has_second_clustering: bool,
    has_static: bool,
    rows: u64,
    /// One in so many writes is not a plain INSERT.
    unusual: u64,
    ttl: &'static str,
    writes: u64,
}

impl Generator {
    fn new(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("direct reads");
        let types = ["bigint", "timestamp", "int", "text", "decimal"];
        // One seed in six has a table without clustering columns.
        let clustering = types.get(length_usize(seed % 6)).copied();
        Self {
            has_composite_key: rng.one_in(2),
            has_second_clustering: clustering.is_some() && rng.one_in(3),
            has_static: clustering.is_some() && rng.one_in(4),
            rows: [8, 40, 150][rng.index(3)],
            unusual: [2, 5, 50][rng.index(3)],
            ttl: ["", "", " AND TTL 100000"][rng.index(3)],
            writes: 0,
            clustering,
            rng,
        }
    }

    fn table(&mut self) -> String {
        let mut columns = String::from_iter(INTS.map(|name| format!("{name} int, ")));
        let (mut key, mut order) = ("p".to_owned(), Vec::new());
        if self.has_composite_key {
            columns += "q text, ";
            key = "(p, q)".to_owned();
        }
        let second = self.has_second_clustering.then_some("text");
        for (name, ty) in [("c", self.clustering), ("d", second)] {
            if let Some(ty) = ty {
                columns += &format!("{name} {ty}, ");
                key += &format!(", {name}");
                order.push(format!("{name} {}", ["ASC", "DESC"][self.rng.index(2)]));
            }
        }
        if self.has_static {
            columns += "fixed int STATIC, ";
        }
        let order = if order.is_empty() {
            String::new()
        } else {
            format!(" WITH CLUSTERING ORDER BY ({})", order.join(", "))
        };
        format!(
            "CREATE TABLE k.t (p int, a bigint, {columns}s set<int>, t text, PRIMARY KEY ({key})){order}"
        )
    }

    fn partition(&mut self) -> Vec<(&'static str, String)> {
        let mut key = vec![("p", self.rng.below(PARTITIONS).to_string())];
        key.extend(self.has_composite_key.then(|| ("q", "'key'".to_owned())));
        key
    }

    /// A value of `c`. A decimal has a scale that its key cannot give back.
    fn position(&mut self) -> String {
        let number = self.rng.below(self.rows).cast_signed() - 4;
        match self.clustering {
            Some("bigint") => number.pow(7).to_string(),
            Some("timestamp") => (1_700_000_000_000 + number * 1_000).to_string(),
            Some("text") => format!("'row {number}'"),
            Some("decimal") => format!("{number}.50"),
            Some(_) | None => number.to_string(),
        }
    }

    fn row(&mut self) -> Vec<(&'static str, String)> {
        let mut key = self.partition();
        if self.clustering.is_some() {
            key.push(("c", self.position()));
        }
        if self.has_second_clustering {
            key.push(("d", format!("'{}'", self.rng.below(2))));
        }
        key
    }

    fn text(&mut self) -> String {
        let bytes = [0, 4, 8, 30, 200][self.rng.index(5)];
        format!("'{}'", "x".repeat(bytes))
    }

    /// Each write has a timestamp of its own, and many are older than those before them.
    fn write(&mut self) -> String {
        self.writes += 1;
        let time = (self.writes + self.rng.below(100)) * 10_000 + self.writes * 2;
        let (using, mut row) = (format!("USING TIMESTAMP {time}"), self.row());
        let (key, partition) = (equal(&row), equal(&self.partition()));
        let kind = self.rng.one_in(self.unusual).then(|| self.rng.below(20));
        let (text, value) = (self.text(), self.writes);
        match kind {
            Some(0) => format!("DELETE FROM k.t {using} WHERE {partition}"),
            Some(1 | 2) if self.clustering.is_some() => {
                let (from, to) = (self.position(), self.position());
                format!("DELETE FROM k.t {using} WHERE {partition} AND c >= {from} AND c < {to}")
            }
            Some(3 | 4) => format!("DELETE FROM k.t {using} WHERE {key}"),
            Some(5 | 6) => format!("DELETE a FROM k.t {using} WHERE {key}"),
            Some(7 | 8) => format!("UPDATE k.t {using} SET s = s + {{{value}}} WHERE {key}"),
            Some(9..=11) => format!("UPDATE k.t {using} SET t = {text}, i3 = 3 WHERE {key}"),
            Some(12 | 13) => format!("UPDATE k.t {using} AND TTL 1 SET i8 = 8 WHERE {key}"),
            Some(14) if self.has_static => {
                format!("UPDATE k.t {using} SET fixed = {value} WHERE {partition}")
            }
            Some(_) | None => {
                row.extend([("a", value.to_string()), ("t", text)]);
                let ints = INTS.into_iter().filter(|_| !self.rng.one_in(3));
                row.extend(ints.map(|name| (name, value.to_string())));
                let (names, values): (Vec<_>, Vec<_>) = row.into_iter().unzip();
                let (names, values) = (names.join(", "), values.join(", "));
                let ttl = kind.map_or(self.ttl, |_| " AND TTL 1");
                format!("INSERT INTO k.t ({names}) VALUES ({values}) {using}{ttl}")
            }
        }
    }

    fn selection(&mut self) -> String {
        let mut names = Vec::from_iter(self.row().into_iter().map(|(name, _)| name));
        names.extend(["a", "i0", "i3", "i8", "s", "t"]);
        names.extend(self.has_static.then_some("fixed"));
        names.extend(self.rng.one_in(4).then_some("writetime(a)"));
        let count = self.rng.below(6);
        let mut chosen = Vec::from_iter((0..count).map(|_| names[self.rng.index(names.len())]));
        // A statement that selects only static columns cannot restrict rows.
        if chosen.contains(&"fixed") {
            chosen.push("a");
        }
        if chosen.is_empty() {
            "*".to_owned()
        } else {
            chosen.join(", ")
        }
    }

    fn select(&mut self) -> String {
        let is_point = self.rng.one_in(4);
        let key = if is_point {
            self.row()
        } else {
            self.partition()
        };
        let mut text = format!("SELECT {} FROM k.t WHERE {}", self.selection(), equal(&key));
        if self.clustering.is_some() && !is_point {
            for operators in [[">", ">="], ["<", "<="]] {
                if self.rng.one_in(2) {
                    let operator = operators[self.rng.index(2)];
                    text += &format!(" AND c {operator} {}", self.position());
                }
            }
            text += ["", " ORDER BY c ASC", " ORDER BY c DESC"][self.rng.index(3)];
        }
        for clause in ["PER PARTITION LIMIT", "LIMIT"] {
            if self.rng.one_in(3) {
                text += &format!(" {clause} {}", 1 + self.rng.below(self.rows));
            }
        }
        text
    }
}

fn equal(key: &[(&str, String)]) -> String {
    let relations = key.iter().map(|(name, value)| format!("{name} = {value}"));
    Vec::from_iter(relations).join(" AND ")
}

/// The pages of each SELECT of a seed, and how many reads were direct.
fn responses(
    engine: &str,
    seed: u64,
    fast_paths: FastPaths,
) -> (Vec<(String, Vec<QueryResponse>)>, u64) {
    let folder = tempfile::TempDir::new().unwrap();
    run(seed, async {
        let mut machine = Machine::new(seed);
        machine.fast_paths = fast_paths;
        // How many tombstones a read passes depends on compactions.
        machine.options.query.limits.tombstone_warn = u64::MAX;
        // In these seeds, the rows with a long text are large.
        machine.options.storage.part_bytes = if seed % 5 == 4 { 60 } else { PART_BYTES };
        let node = match engine {
            "sstable" => {
                machine.engine = EngineKind::Sstable;
                machine.boot(2).await
            }
            "memory" => {
                machine.engine = EngineKind::Memory;
                machine.boot(2).await
            }
            _ => {
                machine.options.storage.directory = folder.path().to_owned();
                let mut engines = messina::engines().into_iter();
                let factory = engines.find(|factory| factory.name() == engine).unwrap();
                machine.boot_on(2, &*factory).await
            }
        };
        let node = node.unwrap();
        let mut clients = [
            node.connect(0).await.unwrap(),
            node.connect(1).await.unwrap(),
        ];
        let (mut generator, mut responses) = (Generator::new(seed), Vec::new());
        clients[0].query(KEYSPACE).await.unwrap();
        clients[0].query(&generator.table()).await.unwrap();
        for round in 0..4 {
            let mut writes = Vec::from_iter((0..generator.rows).map(|_| generator.write()));
            if round == 2 && generator.rng.one_in(3) {
                let time = generator.writes * 5_000;
                writes.push(format!("ALTER TABLE k.t DROP i0 USING TIMESTAMP {time}"));
                writes.push("ALTER TABLE k.t ADD i0 int".to_owned());
            }
            for write in writes {
                let written = clients[0].query(&write).await;
                written.unwrap_or_else(|error| panic!("{write}: {error}"));
            }
            if generator.rng.one_in(2) {
                for shard in &node.shards {
                    shard.replica.store().flush().await.unwrap();
                }
            }
            // What has a short TTL expires.
            sleep(Duration::from_secs(3)).await;
            for _ in 0..25 {
                let (select, rng) = (generator.select(), &mut generator.rng);
                let page_size = [None, Some(1), Some(7), Some(5_000)][rng.index(4)];
                let found = pages(&mut clients[rng.index(2)], &select, page_size).await;
                responses.push((format!("{select}, in pages of {page_size:?}"), found));
            }
        }
        let direct = direct_reads(&node);
        drop(clients);
        node.stop().await;
        (responses, direct)
    })
}

#[rstest]
#[case("sstable", 0..12)]
#[case("memory", 12..18)]
#[case("lsm", 18..21)]
#[case("fjall", 24..26)]
fn random_reads_give_the_same_pages_without_fast_paths(
    #[case] engine: &str,
    #[case] seeds: std::ops::Range<u64>,
) {
    let (mut direct, mut rows) = (0, 0);
    let is_covered = test_seeds::cover((1..).zip(seeds), |(runs, seed)| {
        let (fast, taken) = responses(engine, seed, FastPaths::ENABLED);
        let (general, none) = responses(engine, seed, FastPaths::DISABLED);
        assert_eq!((fast.len(), none), (general.len(), 0));
        for (fast, general) in fast.iter().zip(&general) {
            assert_eq!(fast, general, "seed {seed}");
            rows += fast.1.iter().map(|page| page.cells().len()).sum::<usize>();
        }
        direct += taken;
        runs >= 2 && direct > 20 && rows > 20
    });
    assert!(is_covered, "{direct} direct reads, {rows} rows");
}

/// A node with one partition of so many rows.
async fn series(machine: &mut Machine, rows: i32) -> (Node, Client) {
    let node = machine.boot(1).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    let table = "CREATE TABLE k.t (p int, c bigint, v int, b blob, PRIMARY KEY (p, c))";
    for statement in [KEYSPACE, table] {
        client.query(statement).await.unwrap();
    }
    for c in 0..rows {
        let insert = format!("INSERT INTO k.t (p, c, v) VALUES (1, {c}, {c})");
        client.query(&insert).await.unwrap();
    }
    (node, client)
}

#[test]
fn short_slices_are_direct_and_long_ones_fall_back() {
    run(1, async {
        let mut machine = Machine::new(1);
        let (node, mut client) = series(&mut machine, 700).await;
        let blob = "ab".repeat(20_000);
        for c in 0..5 {
            let insert = format!("INSERT INTO k.t (p, c, b) VALUES (2, {c}, 0x{blob})");
            client.query(&insert).await.unwrap();
        }
        for is_flushed in [false, true] {
            // Only a read thread may open a new file, and this scan makes it open all of them.
            client.query("SELECT count(*) FROM k.t").await.unwrap();
            for (clauses, rows, direct, general) in [
                ("p = 1 AND c = 5", 1, 1, 0),
                ("p = 1 AND c > 5 LIMIT 100", 100, 1, 0),
                ("p = 1 AND c < 50 ORDER BY c DESC LIMIT 200", 50, 1, 0),
                // Too many rows, and too many bytes. The rows that were written are taken back.
                ("p = 1", 700, 0, 1),
                ("p = 2 LIMIT 10", 5, 0, 1),
                ("p = 1 AND v = 5 ALLOW FILTERING", 1, 0, 1),
            ] {
                let select = format!("SELECT c, v, b FROM k.t WHERE {clauses}");
                let before = (direct_reads(&node), general_reads(&node));
                let found = pages(&mut client, &select, Some(5_000)).await;
                let done = (
                    direct_reads(&node) - before.0,
                    general_reads(&node) - before.1,
                );
                assert_eq!((found.len(), found[0].cells().len()), (1, rows), "{select}");
                assert_eq!(done, (direct, general), "{select}, flushed: {is_flushed}");
            }
            node.shards[0].replica.store().flush().await.unwrap();
        }
        drop(client);
        node.stop().await;
    });
}

/// Sends so many reads of one partition to a shard at once, and returns how many were direct.
async fn pipeline_reads(node: &Node, shard: usize, reads: i16) -> u64 {
    let encoder = RequestEncoder {
        version: Version::V4,
        compression: None,
    };
    let mut requests = BytesMut::new();
    encoder.startup(&mut requests, 0, &[("CQL_VERSION", "3.0.0")]);
    for stream in 1..=reads {
        encoder.query(
            &mut requests,
            stream,
            "SELECT c FROM k.t WHERE p = 1",
            &one(),
        );
    }
    let (before, mut connection) = (direct_reads(node), node.pipe(shard, 1 << 20));
    connection.write_all(&requests).await.unwrap();
    let mut decoder = FrameDecoder::new(Peer::Server, Limits::default());
    let (mut responses, mut left) = (BytesMut::new(), reads);
    while left > 0 {
        let Some(frame) = decoder.decode(&mut responses).unwrap() else {
            assert!(connection.read_buf(&mut responses).await.unwrap() > 0);
            continue;
        };
        match Response::decode(&frame).unwrap().1 {
            Response::Result(ResultBody::Rows(rows)) if rows.count == 1 => left -= 1,
            Response::Ready => {}
            other => panic!("{other:?}"),
        }
    }
    direct_reads(node) - before
}

#[test]
fn slices_for_another_shard_fall_back_when_their_memory_is_used_up() {
    run(1, async {
        let mut machine = Machine::new(1);
        // An eighth of it has room for 16 slices.
        machine.options.coordinator.read_bytes = 8 << 20;
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let table = "CREATE TABLE k.t (p int, c int, PRIMARY KEY (p, c))";
        for statement in [KEYSPACE, table, "INSERT INTO k.t (p, c) VALUES (1, 1)"] {
            client.query(statement).await.unwrap();
        }
        // The second round needs the memory of the first.
        for _ in 0..2 {
            let mut direct = [
                pipeline_reads(&node, 0, 40).await,
                pipeline_reads(&node, 1, 40).await,
            ];
            direct.sort_unstable();
            assert_eq!(direct, [16, 40]);
        }
        drop(client);
        node.stop().await;
    });
}

#[test]
fn long_rows_of_another_shard_fall_back_when_their_memory_is_used_up() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.storage.log.segment_bytes = 256 << 10;
        // An eighth of it has room for 25 of these rows.
        machine.options.coordinator.read_bytes = 8 << 20;
        let node = machine.boot(2).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, c text)";
        let value = "x".repeat(40_000);
        let insert = format!("INSERT INTO k.t (p, c) VALUES (1, '{value}')");
        for statement in [KEYSPACE, table, insert.as_str()] {
            client.query(statement).await.unwrap();
        }
        // The second round needs the memory of the first.
        for _ in 0..2 {
            let mut general = [0; 2];
            for (shard, count) in general.iter_mut().enumerate() {
                let before = general_reads(&node);
                pipeline_reads(&node, shard, 40).await;
                *count = general_reads(&node) - before;
            }
            general.sort_unstable();
            assert!(matches!(general, [0, 1..=15]), "{general:?}");
        }
        drop(client);
        node.stop().await;
    });
}

#[test]
fn tombstone_thresholds_and_traces_do_not_depend_on_the_path() {
    let outcomes = |fast_paths: FastPaths| {
        run(1, async move {
            let mut machine = Machine::new(1);
            machine.fast_paths = fast_paths;
            let limits = &mut machine.options.query.limits;
            (limits.tombstone_warn, limits.tombstone_fail) = (2, 5);
            let (node, mut client) = series(&mut machine, 12).await;
            for c in [1, 2, 3, 5, 6, 7, 8] {
                let delete = format!("DELETE FROM k.t WHERE p = 1 AND c = {c}");
                client.query(&delete).await.unwrap();
            }
            let select = |end: i32| format!("SELECT c, v FROM k.t WHERE p = 1 AND c < {end}");
            let warned = client.query(&select(5)).await.unwrap();
            assert!(
                warned
                    .warnings
                    .concat()
                    .contains("2 live rows and 3 tombstone")
            );
            let analyze = format!("EXPLAIN ANALYZE {}", select(5));
            let lines = client.query(&analyze).await.unwrap().cells();
            let mut lines = lines.into_iter().flatten().flatten();
            let counts = lines.find(|line| line.starts_with(b"replicas read 2 live rows"));
            let mut errors = Vec::new();
            // The last row that is read reaches the limit, or another row follows it.
            for end in [8, 12] {
                let error = client.query(&select(end)).await.unwrap_err();
                assert_eq!(error.code(), Some(ErrorCode::ReadFailure));
                errors.push(error.to_string());
            }
            assert_eq!(direct_reads(&node) > 0, fast_paths.is_enabled());
            drop(client);
            node.stop().await;
            (warned, String::from_utf8(counts.unwrap()).unwrap(), errors)
        })
    };
    assert_eq!(outcomes(FastPaths::ENABLED), outcomes(FastPaths::DISABLED));
}
