//! Traces, the log of slow queries and EXPLAIN tell what happened on all nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{All, One, Three};
use node_env::Sampling;
use node_env::injection::Action;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, cluster};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int)";

async fn texts(member: &Member, statement: &str) -> Vec<String> {
    let mut client = member.node.connect(0).await.unwrap();
    let response = client
        .query_with(statement, &OutgoingParameters::new(Three))
        .await
        .unwrap();
    response
        .cells()
        .into_iter()
        .flatten()
        .flatten()
        .map(|cell| String::from_utf8(cell).unwrap())
        .collect()
}

#[test]
fn a_trace_has_the_steps_of_all_replicas_on_every_node() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let mut client = members[0].node.connect(0).await.unwrap();
        client.is_traced = true;
        for (statement, level, step) in [
            ("INSERT INTO k.t (p) VALUES (1)", One, "Sending write"),
            ("SELECT p FROM k.t WHERE p = 1", All, "Read 1 live rows"),
        ] {
            client
                .query_with(statement, &OutgoingParameters::new(level))
                .await
                .unwrap();
            let select = |what, table| {
                format!(
                    "SELECT {what} FROM system_traces.{table} WHERE session_id = {}",
                    client.trace.unwrap()
                )
            };
            for member in &members {
                assert_eq!(
                    texts(member, &select("parameters['query']", "sessions")).await,
                    [statement]
                );
                assert_eq!(
                    BTreeSet::from_iter(
                        texts(member, &select("cast(source AS text)", "events")).await
                    )
                    .len(),
                    3
                );
                assert!(
                    texts(member, &select("activity", "events"))
                        .await
                        .concat()
                        .contains(step)
                );
            }
        }
        client
            .query("CREATE ROLE a WITH PASSWORD = 'secret'")
            .await
            .unwrap_err();
        let all = texts(&members[1], "SELECT JSON * FROM system_traces.sessions")
            .await
            .concat();
        assert!(
            all.contains("CREATE ROLE") && !all.contains("secret"),
            "{all}"
        );
    });
}

#[test]
fn a_share_of_the_requests_is_traced() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].node.shared.clients.sampling.publish(Sampling {
            probability: 0.25,
            ..Sampling::default()
        });
        for key in 0..200 {
            members[0].insert(All, "k.t", key).await.unwrap();
        }
        sleep(HEAL_TIMEOUT).await;
        let traces = texts(&members[1], "SELECT request FROM system_traces.sessions")
            .await
            .len();
        assert!((30..70).contains(&traces), "{traces}");
    });
}

#[test]
fn only_slow_requests_are_logged() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        members[0].node.shared.clients.sampling.publish(Sampling {
            logs_slow: true,
            ..Sampling::default()
        });
        members[2].inject("rpc_receive_traced", Action::Delay(Duration::from_secs(1)));
        members[0].insert(One, "k.t", 1).await.unwrap();
        members[0].insert(All, "k.t", 2).await.unwrap();
        sleep(HEAL_TIMEOUT).await;
        let slow = "SELECT parameters['consistency_level'], to_json(table_names) FROM system_traces.node_slow_query_log";
        assert_eq!(texts(&members[1], slow).await, ["ALL", "[\"k.t\"]"]);
    });
}

#[test]
fn explain_runs_a_statement_only_to_analyze_it() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE]).await;
        let member = &members[0];
        let plan = texts(member, "EXPLAIN INSERT INTO k.t (p) VALUES (99)")
            .await
            .concat();
        assert_eq!(plan.matches("replica 127.").count(), 3, "{plan}");
        for key in 0..20 {
            texts(
                member,
                &format!("EXPLAIN ANALYZE UPDATE k.t SET v = {key} WHERE p = {key}"),
            )
            .await;
        }
        let plan = texts(
            member,
            "EXPLAIN ANALYZE SELECT * FROM k.t WHERE v = 3 ALLOW FILTERING",
        )
        .await
        .join("\n");
        for expected in [
            "PRIMARY KEY ((v), p)",
            "replicas read 1 live rows",
            "one row of 20;",
        ] {
            assert!(plan.contains(expected), "{plan}");
        }
    });
}
