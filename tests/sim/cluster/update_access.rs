//! Who may use conditional writes and counters and from when on, and where an operator sees them.

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::{All, One};
use node_env::SeededRng;
use node_env::injection::{Action, Parameters, Times};
use node_query::{Audit, Policy, RequestCounters, Selection};
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, cluster, cluster_with};
use crate::machine::{Client, Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int)";
const COUNTER_TABLE: &str = "CREATE TABLE k.c (p int PRIMARY KEY, n counter)";
const INSERT: &str = "INSERT INTO k.t (p, v) VALUES (1, 7) IF NOT EXISTS";
const INCREMENT: &str = "UPDATE k.c SET n = n + 1 WHERE p = 1";

async fn text(client: &mut Client, statement: &str) -> String {
    let response = client
        .query_with(statement, &OutgoingParameters::new(One))
        .await
        .unwrap();
    let cells = response.cells().into_iter().flatten().flatten();
    String::from_iter(cells.map(|cell| String::from_utf8(cell).unwrap() + "\n"))
}

#[test]
fn a_conditional_statement_needs_select_and_modify() {
    run(1, async {
        let definitions = [TABLE, "CREATE USER ann WITH PASSWORD 'ann'"];
        let (_network, members) = cluster_with(1, 1, &definitions, |_, machine| {
            *machine = std::mem::replace(machine, Machine::new(1)).with_logins();
        })
        .await;
        let mut ann = members[0].node.log_in(0, "ann").await.unwrap();
        let batch = format!("BEGIN BATCH UPDATE k.t SET v = 1 WHERE p = 1; {INSERT} APPLY BATCH");
        let mut prepared = None;
        for (change, missing) in [
            ("GRANT ALL ON k.t TO ann", None),
            ("REVOKE SELECT ON k.t FROM ann", Some("SELECT")),
            ("GRANT SELECT ON k.t TO ann", None),
            ("REVOKE MODIFY ON k.t FROM ann", Some("MODIFY")),
        ] {
            members[0].request(One, change).await.unwrap();
            if prepared.is_none() {
                prepared = Some(ann.prepare(INSERT).await.unwrap());
            }
            let id = &prepared.as_ref().unwrap().id;
            for response in [
                ann.query(INSERT).await,
                ann.query(&batch).await,
                ann.query(&format!("EXPLAIN ANALYZE {INSERT}")).await,
                ann.execute(id, &OutgoingParameters::new(One)).await,
            ] {
                match (response, missing) {
                    (Ok(_), None) => {}
                    (Err(error), Some(missing)) => {
                        assert_eq!(error.code(), Some(ErrorCode::Unauthorized));
                        assert!(error.to_string().contains(missing), "{error}");
                    }
                    other => panic!("after {change}: {other:?}"),
                }
            }
        }
    });
}

#[test]
fn both_are_refused_until_all_nodes_have_their_features() {
    run(1, async {
        let (_network, mut members) = cluster_with(3, 1, &[TABLE], |_, machine| {
            let value = Parameters::from([(
                "value".to_owned(),
                "counters;lightweight_transactions".to_owned(),
            )]);
            machine.injections.enable_early(
                "suppress_features",
                Action::Custom,
                Times::Always,
                value,
            );
        })
        .await;
        for _ in 0..members.len() {
            let mut client = members[2].node.connect(0).await.unwrap();
            for (statement, feature) in [
                (INSERT, "feature lightweight_transactions"),
                (COUNTER_TABLE, "feature counters"),
            ] {
                let error = client.query(statement).await.unwrap_err();
                assert_eq!(error.code(), Some(ErrorCode::Invalid));
                assert!(error.to_string().contains(feature), "{error}");
            }
            let upgraded = members
                .remove(0)
                .crash_and_start(&mut SeededRng::new(1))
                .await;
            members.push(upgraded);
            sleep(HEAL_TIMEOUT).await;
        }
        let mut client = members[0].node.connect(0).await.unwrap();
        for statement in [INSERT, COUNTER_TABLE, INCREMENT] {
            client
                .query_with(statement, &OutgoingParameters::new(All))
                .await
                .unwrap();
        }
    });
}

#[test]
fn metrics_traces_explain_and_the_audit_show_both() {
    run(1, async {
        let (_network, members) = cluster(1, &[TABLE, COUNTER_TABLE]).await;
        let node = &members[0].node;
        let only = |names: &[&str]| Selection {
            included: names.iter().map(ToString::to_string).collect(),
            excluded: Vec::new(),
        };
        let audit = Audit {
            to_log: false,
            table_ttl: Some(600),
            categories: only(&["DML"]),
            objects: only(&[]),
            users: only(&[]),
        };
        let policy = &node.shared.clients.policy;
        policy.publish(Policy {
            audit: Some(audit.into()),
            ..Policy::clone(&policy.load())
        });
        let (mut client, mut operator) = (
            node.connect(0).await.unwrap(),
            node.connect(0).await.unwrap(),
        );
        client.is_traced = true;
        for (statement, traced, analyzed) in [
            (INSERT, "Paxos: committing", "Paxos: preparing"),
            (INCREMENT, "the counter update", "the counter update"),
        ] {
            client.query(statement).await.unwrap();
            sleep(HEAL_TIMEOUT).await;
            let select = format!(
                "SELECT activity FROM system_traces.events WHERE session_id = {}",
                client.trace.unwrap()
            );
            let trace = text(&mut operator, &select).await;
            assert!(trace.contains(traced), "{trace}");
            let audited = text(&mut operator, "SELECT operation FROM system.audit_log").await;
            assert!(audited.contains(statement), "{audited}");
            let analysis = text(&mut operator, &format!("EXPLAIN ANALYZE {statement}")).await;
            assert!(analysis.contains(analyzed), "{analysis}");
        }
        let sum = |counter: fn(&RequestCounters) -> u64| {
            node.shared
                .counters
                .iter()
                .map(|shard| counter(shard))
                .sum::<u64>()
        };
        assert_eq!(sum(|shard| shard.lwt_applied.get()), 1);
        assert_eq!(sum(|shard| shard.lwt_not_applied.get()), 1);
        assert_eq!(sum(|shard| shard.counter_updates.get()), 2);
        let metrics = node.shared.counters[0].counts();
        for name in ["messina_lwt_seconds", "messina_counter_update_seconds"] {
            assert!(metrics.iter().any(|metric| metric.name == name), "{name}");
        }
    });
}
