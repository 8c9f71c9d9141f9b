//! Ways around permissions: a node without an authorizer, and what a write tells of the list that it reads.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use messina_sim::machine::{Client, Machine};
use node_config::Authorizer;
use node_env::SeededRng;
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::Member;
use crate::machine::run;

/// Two nodes with logins, the second with this authorizer, and the user `ann`.
async fn cluster(authorizer: Authorizer, statements: &[&str]) -> (SimNetwork, [Member; 2]) {
    let network = SimNetwork::new(SeededRng::new(1));
    let [first, mut second] =
        [1, 2].map(|number| Machine::in_network(&network, number, 1).with_logins());
    second.options.config.options.authorizer = authorizer;
    second.options.query.policy = messina::policy(&second.options.config.options);
    let members = [
        Member::start(1, first).await,
        Member::start(2, second).await,
    ];
    sleep(Duration::from_secs(2)).await;
    for statement in ["CREATE USER ann WITH PASSWORD 'ann'"]
        .iter()
        .chain(statements)
    {
        members[0].request(One, statement).await.unwrap();
    }
    (network, members)
}

async fn texts(client: &mut Client, statement: &str) -> Vec<String> {
    let cells = client.query(statement).await.unwrap().cells();
    let cells = cells.into_iter().flatten().flatten();
    cells.map(|cell| String::from_utf8(cell).unwrap()).collect()
}

#[test]
fn a_node_without_an_authorizer_lets_no_role_gain_rights() {
    run(1, async {
        let roles = [
            "CREATE ROLE readers",
            "GRANT SELECT ON ALL KEYSPACES TO readers",
        ];
        let (_network, [strict, lax]) = cluster(Authorizer::AllowAll, &roles).await;
        let mut ann = lax.node.log_in(0, "ann").await.unwrap();
        for statement in [
            "GRANT readers TO ann",
            "ALTER ROLE readers WITH LOGIN = true AND PASSWORD = 'known'",
            "ADD IDENTITY 'spiffe://ann' TO ROLE readers",
            "DROP ROLE readers",
            "CREATE ROLE more",
            "CREATE SERVICE LEVEL own",
        ] {
            let rejection = ann.query(statement).await.unwrap_err();
            assert_eq!(
                rejection.code(),
                Some(ErrorCode::Unauthorized),
                "{statement}"
            );
        }

        // What the other node would allow is allowed.
        ann.query("ALTER ROLE ann WITH PASSWORD = 'new'")
            .await
            .unwrap();
        strict
            .request(One, "GRANT AUTHORIZE ON ROLE readers TO ann")
            .await
            .unwrap();
        ann.query("GRANT readers TO ann").await.unwrap();
    });
}

/// All that a client is told of a removal that changes nothing: the analysis, the steps of its trace, and the warnings of a batch.
async fn disclosed(client: &mut Client, guess: i32) -> [Vec<String>; 3] {
    let update = format!("UPDATE k.t USING TIMESTAMP 1 SET l = l - [{guess}] WHERE p = 1");
    let mut analysis = texts(client, &format!("EXPLAIN ANALYZE {update}")).await;
    for line in &mut analysis {
        *line = line
            .split_once(" µs, ")
            .map_or(&**line, |(_, step)| step)
            .to_owned();
    }
    analysis.sort();

    client.is_traced = true;
    client.query(&update).await.unwrap();
    client.is_traced = false;
    let trace = client.trace.unwrap();
    let mut steps = texts(
        client,
        &format!("SELECT activity FROM system_traces.events WHERE session_id = {trace}"),
    )
    .await;
    steps.sort();

    let padding = "x".repeat(6_000);
    let batch =
        format!("BEGIN BATCH {update}; UPDATE k.t SET v = '{padding}' WHERE p = 2; APPLY BATCH");
    [
        analysis,
        steps,
        client.query(&batch).await.unwrap().warnings,
    ]
}

#[test]
fn a_role_without_select_is_not_told_what_a_list_holds() {
    run(1, async {
        let statements = [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}",
            "CREATE TABLE k.t (p int PRIMARY KEY, l list<int>, v text)",
            "INSERT INTO k.t (p, l) VALUES (1, [7, 42])",
            "GRANT MODIFY ON k.t TO ann",
        ];
        let (_network, [member, _other]) = cluster(Authorizer::Cassandra, &statements).await;
        let mut ann = member.node.log_in(0, "ann").await.unwrap();
        let hit = disclosed(&mut ann, 42).await;
        assert_eq!(hit, disclosed(&mut ann, 43).await);
        assert!(hit.iter().all(|lines| !lines.is_empty()), "{hit:?}");

        member
            .request(One, "GRANT SELECT ON k.t TO ann")
            .await
            .unwrap();
        let (hit, miss) = (disclosed(&mut ann, 42).await, disclosed(&mut ann, 43).await);
        for (hit, miss) in hit.iter().zip(&miss) {
            assert_ne!(hit, miss);
        }
    });
}
