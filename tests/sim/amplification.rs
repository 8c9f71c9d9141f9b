//! Small requests that ask for much more than they say: they are refused before a node has it in memory.

use cql_protocol::{ErrorCode, OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use messina_sim::machine::Client;
use messina_tests::client::one;
use node_coordinator::LargeResponses;

use crate::machine::{Machine, run};

/// Fits into a segment of the simulated log.
const VALUE_BYTES: usize = 30_000;

async fn assert_rejected(client: &mut Client, text: &str, parameters: &OutgoingParameters<'_>) {
    let refused = client.query_with(text, parameters).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::Invalid), "{refused}");
}

#[test]
fn a_large_value_is_not_multiplied_by_naming_it_often() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.limits.unpaged_bytes = 1 << 20;
        machine.options.large_responses = LargeResponses::new(1, 1 << 20);
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let value = "x".repeat(VALUE_BYTES);
        for text in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE TABLE k.t (p int PRIMARY KEY, v text, l list<text>)",
            &format!("INSERT INTO k.t (p, v) VALUES (1, '{value}')"),
        ] {
            client.query(text).await.unwrap();
        }
        let many = |what: &str, count: usize| vec![what; count].join(", ");
        let select = |what, count| format!("SELECT {} FROM k.t WHERE p = 1", many(what, count));
        client.query(&select("v", 100)).await.unwrap();
        client.query(&select("max(v)", 100)).await.unwrap();
        assert_rejected(&mut client, &select("v", 1_200), &one()).await;
        assert_rejected(&mut client, &select("max(v)", 1_200), &one()).await;

        let keys: Vec<String> = (0..1_200).map(|key| key.to_string()).collect();
        let update = format!(
            "UPDATE k.t SET v = '{value}' WHERE p IN ({})",
            keys.join(", ")
        );
        assert_rejected(&mut client, &update, &one()).await;

        let named = OutgoingParameters {
            values: OutgoingValues::Named(&[("a", Bound::Value(value.as_bytes()))]),
            ..one()
        };
        let update = format!("UPDATE k.t SET l = [{}] WHERE p = 1", many(":a", 600));
        assert_rejected(&mut client, &update, &named).await;
        drop(client);
        node.stop().await;
    });
}

#[test]
fn user_types_that_double_with_every_level_are_rejected() {
    run(1, async {
        let mut machine = Machine::new(1);
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
        client.query(keyspace).await.unwrap();
        client.query("CREATE TYPE k.u0 (a int)").await.unwrap();
        let mut made = 0;
        let refused = loop {
            let next = format!(
                "CREATE TYPE k.u{} (a frozen<u{made}>, b frozen<u{made}>)",
                made + 1
            );
            match client.query(&next).await {
                Ok(_) => made += 1,
                Err(refused) => break refused,
            }
        };
        assert_eq!(refused.code(), Some(ErrorCode::Invalid), "{refused}");
        assert!((10..16).contains(&made), "{made} types");
        let table =
            format!("CREATE TABLE k.t (p int PRIMARY KEY, v tuple<u{made}, u{made}, u{made}>)");
        assert_rejected(&mut client, &table, &one()).await;
        // What may be stored may not be described to the client any number of times.
        let table = format!("CREATE TABLE k.t (p int PRIMARY KEY, v frozen<u{made}>)");
        client.query(&table).await.unwrap();
        client.query("SELECT v FROM k.t").await.unwrap();
        let select = format!("SELECT {} FROM k.t", vec!["v"; 100].join(", "));
        assert_rejected(&mut client, &select, &one()).await;
        client.query("ALTER TYPE k.u0 ADD b int").await.unwrap();
        assert_rejected(&mut client, "ALTER TYPE k.u0 ADD c int", &one()).await;
        drop(client);
        node.stop().await;
    });
}

#[test]
fn a_short_statement_does_not_grow_into_much() {
    run(1, async {
        let mut machine = Machine::new(1);
        machine.options.query.limits.unpaged_bytes = 1 << 13;
        let node = machine.boot(1).await.unwrap();
        let mut client = node.connect(0).await.unwrap();
        let each = |text: &str, count| {
            Vec::from_iter((0..count).map(|at: u32| text.replace('#', &at.to_string()))).join(",")
        };
        let (long, numbers) = ("x".repeat(VALUE_BYTES), each("#", 1_000));
        for text in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            &format!("CREATE TYPE k.u ({})", each("f# int", 200)),
            "CREATE TABLE k.t (p text, q int, c text, d int, v text, l list<frozen<u>>, PRIMARY KEY ((p, q), c, d))",
            &format!(
                "UPDATE k.t SET v = '{long:.3000}' WHERE p = '' AND q IN (1, 2) AND c IN ('a', 'b', 'c') AND d = 1"
            ),
        ] {
            client.query(text).await.unwrap();
        }
        for text in [
            &format!("SELECT v FROM k.t WHERE p = '{long}' AND q IN ({numbers})"),
            &format!(
                "SELECT v FROM k.t WHERE p = '' AND q = 1 AND c = '{long}' AND d IN ({numbers})"
            ),
            &format!(
                "SELECT v FROM k.t WHERE p = '' AND q = 1 AND c = '{long}' AND d NOT IN ({numbers})"
            ),
            &format!("SELECT v FROM k.t WHERE v LIKE '%{long:.100}_y' ALLOW FILTERING"),
            &format!(
                r#"EXPLAIN INSERT INTO k.t JSON '{{"p": "", "q": 1, "c": "", "d": 1, "l": [{}]}}'"#,
                each("{}", 1_000)
            ),
            "SELECT to_json(to_json([to_json(to_json(v))])) FROM k.t",
            // The first of these groups are behind those that fit.
            "SELECT v FROM k.t WHERE p = '' AND q IN (1, 2) GROUP BY p, q, c ORDER BY c LIMIT 2",
        ] {
            assert_rejected(&mut client, text, &one()).await;
        }
        let class = format!(
            "ALTER TABLE k.t ADD w 'CompositeType({})'",
            each("UTF8Type", 100)
        );
        assert_eq!(
            client.query(&class).await.unwrap_err().code(),
            Some(ErrorCode::SyntaxError)
        );
    });
}
