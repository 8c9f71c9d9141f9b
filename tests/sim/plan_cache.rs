//! Statements with literals use the plan cache, and a client cannot tell.

use cql_protocol::{
    BatchKind, Consistency, OutgoingBatch, OutgoingBatchStatement, StatementSource,
};
use messina_tests::client::{ClientError, QueryResponse};

use crate::machine::{Client, Machine, Node, run};

async fn connect(node: &Node) -> Client {
    let mut client = node.connect(0).await.unwrap();
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int PRIMARY KEY, v text)",
    ] {
        client.query(statement).await.unwrap();
    }
    client
}

fn hits_and_misses(node: &Node) -> (u64, u64) {
    let counters = &node.shards[0].service.counters;
    (
        counters.plan_cache_hits.get(),
        counters.plan_cache_misses.get(),
    )
}

/// Sends a statement in a QUERY, or as the only one of a BATCH.
async fn send(
    client: &mut Client,
    text: &str,
    is_batch: bool,
) -> Result<QueryResponse, ClientError> {
    if !is_batch {
        return client.query(text).await;
    }
    let statements = [OutgoingBatchStatement {
        source: StatementSource::Text(text),
        values: &[],
    }];
    let batch = OutgoingBatch {
        kind: BatchKind::Unlogged,
        statements: &statements,
        consistency: Consistency::One,
        serial_consistency: None,
        timestamp: None,
        keyspace: None,
    };
    client.batch(&batch).await
}

#[test]
fn a_shape_is_planned_twice_and_then_serves_other_literals() {
    for is_batch in [false, true] {
        run(1, async {
            let mut machine = Machine::new(1);
            let node = machine.boot(1).await.unwrap();
            let mut client = connect(&node).await;
            let (hits, misses) = hits_and_misses(&node);
            for key in -5..5 {
                let insert = format!("INSERT INTO k.t (p, v) VALUES ({key}, 'it''s {key}')");
                send(&mut client, &insert, is_batch).await.unwrap();
            }
            for key in -5..5 {
                let select = format!("SELECT v FROM k.t WHERE p = {key}");
                let cells = client.query(&select).await.unwrap().cells();
                assert_eq!(cells, [[Some(format!("it's {key}").into_bytes())]]);
            }
            assert_eq!(hits_and_misses(&node), (hits + 16, misses + 4));
        });
    }
}

#[test]
fn an_error_after_a_hit_points_into_the_text_of_the_client() {
    let forms = [
        "UPDATE k.t SET v = '#' WHERE p = # IF v > null",
        "INSERT INTO k.t JSON '{\"p\": #, \"nope\": #}'",
    ];
    for (form, is_batch) in forms
        .into_iter()
        .flat_map(|form| [(form, false), (form, true)])
    {
        run(1, async {
            let mut machine = Machine::new(1);
            let node = machine.boot(1).await.unwrap();
            let mut client = connect(&node).await;
            let mut errors = Vec::new();
            // The first text has another shape, so that it gets its own plan.
            for (number, end) in [("12345", ";"), ("1", ""), ("2", ""), ("12345", "")] {
                let text = form.replace('#', number) + end;
                let error = send(&mut client, &text, is_batch).await.unwrap_err();
                errors.push(error.to_string());
            }
            assert!(hits_and_misses(&node).0 > 0, "{form}");
            assert!(errors[0].contains("(line 1:"), "{}", errors[0]);
            assert_eq!(errors[3], errors[0]);
        });
    }
}

#[test]
fn a_trace_says_whether_the_plan_came_from_the_cache() {
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let mut client = connect(&node).await;
        for (key, is_hit) in [(1, false), (2, false), (3, true)] {
            client.is_traced = true;
            let select = format!("SELECT v FROM k.t WHERE p = {key}");
            client.query(&select).await.unwrap();
            client.is_traced = false;
            let id = client.trace.unwrap();
            let select =
                format!("SELECT activity FROM system_traces.events WHERE session_id = {id}");
            let events = client.query(&select).await.unwrap().cells();
            let has = |activity: &str| {
                let mut cells = events.iter().flatten().flatten();
                cells.any(|cell| cell.starts_with(activity.as_bytes()))
            };
            assert_eq!(has("Found the plan in the plan cache"), is_hit);
            assert_eq!(has("Parsing and planning the statement"), !is_hit);
        }
    });
}
