//! The CDC log of random writes, replayed into a second table, gives the same values, write times and TTLs.
//!
//! `MESSINA_CDC_SEEDS=0..200` chooses the tables. A failure shows the statements that led to it.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cql_types::{CqlType, to_literal};
use messina_tests::client::{Connection, one};
use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;
use serde_json::Value;

use crate::oracle::Schema;
use crate::oracle::replicator::{Replicator, Row, rows};
use crate::oracle::server::{Server, Step};
use crate::oracle::table::{Table, Workload, names};
use crate::oracle::values::commas;

const PROGRAMS: usize = 2;
/// Later writes hide a difference, so the tables are compared after so many.
const WRITES_PER_CHECK: usize = 8;
const STRONG: &str = "transactional_mode = 'full'";
const FULL_IMAGES: &str = "'preimage': 'full', 'postimage': true";

#[rstest]
#[case::plain(Workload::Plain, false)]
#[case::paxos(Workload::Conditional, false)]
#[case::strong(Workload::Plain, true)]
#[case::strong_conditional(Workload::Conditional, true)]
#[case::transactions(Workload::Transactions, true)]
#[tokio::test]
async fn the_log_rebuilds_its_table(#[case] workload: Workload, #[case] is_strong: bool) {
    let node = Node::start(program(), 2, &["--commitlog-sync", "periodic"]).await;
    let seeds = test_seeds::asked("MESSINA_CDC_SEEDS").unwrap_or(0..test_seeds::by_length(1, 4));
    for seed in seeds {
        check(
            node.address(),
            &Schema::new(workload, seed),
            seed,
            is_strong,
        )
        .await;
    }
}

/// Creates `t`, and an eventually consistent `replica` like it.
fn definitions(schema: &Schema, is_strong: bool) -> Vec<String> {
    let mut all = schema.definitions.clone();
    let word = if schema.table.clustering.is_empty() {
        "WITH"
    } else {
        "AND"
    };
    let mode = format!(" {word} {STRONG}");
    let table = all.pop().unwrap().replace(&mode, "");
    all.push(table.replace("TABLE t ", "TABLE replica "));
    all.push(if is_strong { table + &mode } else { table });
    all
}

async fn check(node: SocketAddr, schema: &Schema, seed: u64, is_strong: bool) {
    let images = match seed % 4 {
        0 => "'preimage': false",
        1 => "'preimage': true",
        _ => FULL_IMAGES,
    };
    let (table, mut definitions) = (&schema.table, definitions(schema, is_strong));
    let mut without_cdc = Server::open(node, seed + (1 << 32), &definitions).await;
    definitions.push(format!(
        "ALTER TABLE t WITH cdc = {{'enabled': true, {images}}}"
    ));
    println!("# seed {seed}\n{};", definitions.join(";\n"));
    let mut server = Server::open(node, seed, &definitions).await;
    let checks_images = images == FULL_IMAGES && (is_strong || table.workload != Workload::Plain);
    let mut replayed = BTreeSet::new();
    for program in &schema.programs[..PROGRAMS] {
        server.begin(table).await;
        without_cdc.begin(table).await;
        let writes = Vec::from_iter(
            program
                .iter()
                .filter(|step| !step.text.starts_with("SELECT")),
        );
        for steps in writes.chunks(WRITES_PER_CHECK) {
            for step in steps {
                println!("{}", step.script());
                let [with, without] = [server.request(step).await, without_cdc.request(step).await];
                // With images, a write whose static conditions fail shows another row of its partition.
                if table.statics.is_empty() || table.workload != Workload::Conditional {
                    assert_eq!(with, without);
                }
            }
            let all = &Step {
                text: "SELECT * FROM t".to_owned(),
                ..Step::default()
            };
            assert_eq!(server.request(all).await, without_cdc.request(all).await);
            let connection = &mut server.connection;
            let mut log = log(connection).await;
            log.retain(|row| replayed.insert(row.clone()));
            Replicator {
                connection,
                table,
                checks_images,
            }
            .apply(&log)
            .await;
            let expected = contents(connection, table, "t").await;
            assert_eq!(
                contents(connection, table, "replica").await,
                expected,
                "seed {seed}"
            );
        }
    }
    assert!(!replayed.is_empty());
    if is_strong {
        check_feed(&mut server.connection, replayed).await;
    }
    server.close(table).await;
    without_cdc.close(table).await;
}

/// All rows of the log, from pages that divide writes.
async fn log(connection: &mut Connection) -> Vec<Row> {
    let (mut all, mut state) = (Vec::new(), None::<Vec<u8>>);
    loop {
        let mut parameters = one();
        (parameters.page_size, parameters.paging_state) = (Some(31), state.as_deref());
        let page = connection
            .query_with("SELECT * FROM t_scylla_cdc_log", &parameters)
            .await
            .unwrap();
        all.extend(rows(&page));
        state = page.rows().unwrap().metadata.paging_state.clone();
        if state.is_none() {
            break;
        }
    }
    for write in all.split_inclusive(|row| row.contains_key("cdc$end_of_batch")) {
        for (row, number) in write.iter().zip(0_i32..) {
            assert_eq!(row["cdc$batch_seq_no"], number.to_be_bytes());
            assert_eq!(row["cdc$time"], write[0]["cdc$time"]);
        }
    }
    all
}

/// The feed has each row of the log once.
async fn check_feed(connection: &mut Connection, mut log: BTreeSet<Row>) {
    let mut position = Vec::new();
    while !log.is_empty() {
        let after = to_literal(&CqlType::Blob, &position);
        let text = format!("SELECT * FROM CHANGES(t) WHERE position > {after} LIMIT 40");
        for mut row in rows(&connection.query(&text).await.unwrap()) {
            position = row.remove("position").unwrap();
            assert!(log.remove(&row), "the feed has {row:?}, and lacks {log:?}");
        }
    }
}

/// The values, write times and TTLs of each row.
async fn contents(connection: &mut Connection, table: &Table, name: &str) -> Vec<(Row, Value)> {
    let of_cells = |function: &str| {
        commas(
            table
                .cells()
                .iter()
                .map(|column| format!("{function}({})", column.name)),
        )
    };
    let values = format!(
        "SELECT {}, {} FROM {name}",
        names(table.columns()),
        of_cells("writetime")
    );
    let ttls = format!("SELECT JSON {} FROM {name}", of_cells("ttl"));
    let values = rows(&connection.query(&values).await.unwrap());
    let ttls = rows(&connection.query(&ttls).await.unwrap());
    let ttls = ttls
        .iter()
        .map(|row| rounded(serde_json::from_slice(&row["[json]"]).unwrap()));
    values.into_iter().zip(ttls).collect()
}

/// A replayed TTL begins a little later, and the generators write multiples of 1,000 seconds.
fn rounded(ttls: Value) -> Value {
    match ttls {
        Value::Object(columns) => columns.into_values().map(rounded).collect(),
        Value::Array(elements) => elements.into_iter().map(rounded).collect(),
        ttl => ttl
            .as_u64()
            .map(|seconds| seconds.next_multiple_of(1_000))
            .into(),
    }
}
