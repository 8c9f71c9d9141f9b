//! Which statements the console sends, and how it shows values. `tests/console` runs them on a node.

use cql_types::CqlType;
use node_api_types::{QueryCell, QueryError, QueryRequest};
use node_env::simulation::run;
use tokio::io::{AsyncWriteExt as _, duplex};

use super::ReadOnlyQuery;
use super::rows::cell;

fn query(statement: &str, consistency: Option<&str>) -> Result<ReadOnlyQuery, QueryError> {
    ReadOnlyQuery::new(QueryRequest {
        statement: statement.to_owned(),
        consistency: consistency.map(str::to_owned),
    })
}

#[test]
fn only_one_select_or_its_explain_is_sent() {
    for statement in [
        "SELECT * FROM k.t",
        "/* DROP TABLE k.t; */ select v FROM k.t WHERE v = '; TRUNCATE k.t';",
        "EXPLAIN SELECT * FROM k.t",
        "EXPLAIN ANALYZE SELECT * FROM k.t",
    ] {
        assert!(query(statement, None).is_ok(), "{statement}");
    }
    for statement in [
        "",
        "/* SELECT */ INSERT INTO k.t (p) VALUES (1)",
        "EXPLAIN DELETE FROM k.t WHERE p = 1",
        "EXPLAIN ANALYZE DELETE FROM k.t WHERE p = 1",
        "SELECT * FROM k.t; TRUNCATE k.t",
        "SELECT * FROM k.t; SELECT * FROM k.t",
        "BEGIN BATCH DELETE FROM k.t WHERE p = 1; APPLY BATCH",
        "BEGIN TRANSACTION SELECT * FROM k.t WHERE p = 1; COMMIT TRANSACTION",
        "PRUNE MATERIALIZED VIEW k.v",
        "USE k",
        "LIST ROLES",
    ] {
        let refused = matches!(query(statement, None), Err(QueryError::Invalid(_)));
        assert!(refused, "{statement}");
    }
}

#[test]
fn a_serial_read_is_refused() {
    assert!(query("SELECT * FROM k.t", Some("quorum")).is_ok());
    for level in ["SERIAL", "local_serial", "ANY", "MOST"] {
        assert!(query("SELECT * FROM k.t", Some(level)).is_err(), "{level}");
    }
}

#[test]
fn a_query_ends_if_its_shard_is_silent_or_gone() {
    run(async {
        let select = || query("SELECT * FROM k.t", None).unwrap();
        let (client, _silent) = duplex(1_024);
        let result = select().run(client).await;
        assert!(matches!(result, Err(QueryError::Timeout(_))), "{result:?}");
        let (client, gone) = duplex(1_024);
        drop(gone);
        let result = select().run(client).await;
        let is_unavailable = matches!(result, Err(QueryError::Unavailable(_)));
        assert!(is_unavailable, "{result:?}");
    });
}

#[test]
fn a_plan_that_fails_becomes_a_warning() {
    let ready: (u8, &[u8]) = (0x02, b"");
    // The result has the column `k.t.v` of type int, and one row with null.
    let rows: (u8, &[u8]) = (
        0x08,
        b"\0\0\0\x02\0\0\0\x01\0\0\0\x01\0\x01k\0\x01t\0\x01v\0\x09\0\0\0\x01\xff\xff\xff\xff",
    );
    let overloaded: (u8, &[u8]) = (0x00, b"\0\0\x10\x01\0\x04busy");
    run(async move {
        let (client, mut shard) = duplex(4_096);
        for (opcode, body) in [ready, rows, overloaded] {
            let header = [
                0x84,
                0,
                0,
                0,
                opcode,
                0,
                0,
                0,
                u8::try_from(body.len()).unwrap(),
            ];
            shard.write_all(&header).await.unwrap();
            shard.write_all(body).await.unwrap();
        }
        let select = query("SELECT v FROM k.t", None).unwrap();
        let result = select.run(client).await.unwrap();
        assert_eq!((result.rows.len(), result.plan.len()), (1, 0));
        assert_eq!(result.warnings, ["The plan is missing: busy"]);
    });
}

#[test]
fn values_keep_their_digits_and_long_ones_are_truncated() {
    let whole = |text: &str| QueryCell::Whole(text.to_owned());
    assert_eq!(
        cell(&CqlType::BigInt, &i64::MAX.to_be_bytes()),
        whole("9223372036854775807")
    );
    assert_eq!(
        cell(&CqlType::Varint, &i128::MIN.to_be_bytes()),
        whole(&i128::MIN.to_string())
    );
    assert_eq!(cell(&CqlType::Text, b""), whole(""));
    assert_eq!(cell(&CqlType::Blob, b""), whole("0x"));
    let long = vec![b'a'; 100_000];
    for (ty, prefix) in [
        (CqlType::Text, "a".repeat(1_024)),
        (CqlType::Varint, String::new()),
    ] {
        let bytes = long.len();
        assert_eq!(cell(&ty, &long), QueryCell::Truncated { prefix, bytes });
    }
}
