//! A node that is late with a change of the schema or of roles: clients are told, and it calls no valid statement invalid.

use std::time::Duration;

use cql_protocol::{BatchKind, ErrorCode, OutgoingBatch, OutgoingBatchStatement, StatementSource};
use cql_types::Consistency::{All, One};
use cql_types::Uuid;
use futures_util::future::join_all;
use node_env::SeededRng;
use node_env::injection::{Action, Parameters, Times};
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member, address, cluster, isolate};
use crate::machine::{Machine, run};

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

/// Its next frame of the Raft log takes longer than a coordinator waits.
fn delay_next_change(member: &Member) {
    let (injections, delay) = (
        &member.node.shared.env.injections,
        Action::Delay(Duration::from_secs(3)),
    );
    injections
        .enable(
            "group0_keep_after",
            delay,
            Times::Once { skip: 0 },
            Parameters::new(),
        )
        .unwrap();
}

fn version(member: &Member) -> Uuid {
    member.node.shared.published.load().schema.version()
}

/// The version with which a node shows another one, in both tables.
async fn shown(member: &Member, peer: u8) -> Uuid {
    let mut client = member.node.connect(0).await.unwrap();
    let mut versions = Vec::new();
    for table in ["peers", "peers_v2"] {
        let select = format!(
            "SELECT schema_version FROM system.{table} WHERE peer = '{}'",
            address(peer)
        );
        versions.extend(client.query(&select).await.unwrap().cells().concat());
    }
    assert_eq!(versions, vec![versions[0].clone(); 2]);
    Uuid::from_slice(versions[0].as_ref().unwrap()).unwrap()
}

#[test]
fn peers_are_shown_with_the_schema_that_they_have() {
    run(1, async {
        let (network, mut members) = cluster(1, &[]).await;
        let old = version(&members[2]);
        delay_next_change(&members[2]);
        let warning = members[0].warnings(TABLE).await;
        assert!(
            warning.contains("not confirmed it (127.0.0.3)"),
            "{warning}"
        );
        let new = version(&members[0]);
        assert_eq!(
            [shown(&members[0], 2).await, shown(&members[1], 1).await],
            [new; 2]
        );
        assert_eq!(
            [shown(&members[0], 3).await, shown(&members[1], 3).await],
            [old; 2]
        );
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(shown(&members[1], 3).await, new);

        // The coordinator shows agreement as soon as it answers.
        assert_eq!(members[1].warnings("ALTER TABLE k.t ADD v int").await, "");
        assert_eq!(shown(&members[1], 3).await, version(&members[1]));

        // A node that is down is no news, and does not catch up by the restart of another one.
        isolate(&network, 3);
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[0].warnings("DROP TABLE k.t").await, "");
        let second = members
            .remove(1)
            .crash_and_start(&mut SeededRng::new(1))
            .await;
        assert_ne!(shown(&second, 3).await, version(&second));
    });
}

#[test]
fn a_node_that_is_behind_catches_up_before_it_answers_invalid() {
    const INSERT: &str = "INSERT INTO k.t (p) VALUES (1)";
    run(1, async {
        let (_network, members) = cluster(1, &["CREATE TYPE k.u (a int)"]).await;
        let late = &members[2];
        let change = async |statement| {
            sleep(HEAL_TIMEOUT).await;
            delay_next_change(late);
            assert_ne!(members[0].warnings(statement).await, "");
            assert_ne!(version(late), version(&members[0]));
        };

        change("CREATE TABLE k.t (p int PRIMARY KEY, u frozen<u>)").await;
        let batch = async |count| {
            let one = OutgoingBatchStatement {
                source: StatementSource::Text(INSERT),
                values: &[],
            };
            let batch = OutgoingBatch {
                keyspace: None,
                kind: BatchKind::Unlogged,
                statements: &vec![one; count],
                consistency: All,
                serial_consistency: None,
                timestamp: None,
            };
            late.node.connect(0).await?.batch(&batch).await.map(drop)
        };
        let large = format!("{INSERT}{}", " ".repeat(100_000));
        let queries = [INSERT, &large, "SELECT p FROM k.t"].map(|text| late.request(All, text));
        let prepare = async { late.node.connect(0).await?.prepare(INSERT).await.map(drop) };
        let (queries, batches, prepared) =
            tokio::join!(join_all(queries), join_all([1, 200].map(batch)), prepare);
        for response in queries
            .into_iter()
            .map(|rows| rows.map(drop))
            .chain(batches)
            .chain([prepared])
        {
            response.unwrap();
        }

        change("ALTER TABLE k.t ADD v int").await;
        late.request(One, "UPDATE k.t SET v = 1 WHERE p = 1")
            .await
            .unwrap();

        change("ALTER TYPE k.u ADD b int").await;
        late.request(One, "UPDATE k.t SET u = {b: 1} WHERE p = 1")
            .await
            .unwrap();

        change("CREATE TABLE k.described (p int PRIMARY KEY)").await;
        let mut client = late.node.connect(0).await.unwrap();
        client.query("DESCRIBE TABLE k.described").await.unwrap();

        change("CREATE TYPE k.named (a int)").await;
        let function = "CREATE FUNCTION k.f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java \
            AS 'return udfContext.newUDTValue(\"named\").getInt(\"a\");'";
        late.request(One, function).await.unwrap();

        change("CREATE KEYSPACE other WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}").await;
        let mut client = late.node.connect(0).await.unwrap();
        client.query("USE other").await.unwrap();
        client
            .query("CREATE TABLE here (p int PRIMARY KEY)")
            .await
            .unwrap();
        let rejection = client.query("SELECT * FROM t").await.unwrap_err();
        assert_eq!(rejection.code(), Some(ErrorCode::Invalid));
    });
}

#[test]
fn a_node_that_cannot_catch_up_sends_clients_on_only_if_it_knows_that_it_is_behind() {
    run(1, async {
        let (network, members) = cluster(1, &[]).await;
        let code =
            async |member: &Member, table| member.insert(One, table, 1).await.unwrap_err().code();
        members[2].inject("rpc_receive_group0", Action::Fail);
        members[0].request(One, TABLE).await.unwrap();
        assert_eq!(code(&members[2], "k.t").await, Some(ErrorCode::Overloaded));
        isolate(&network, 1);
        assert_eq!(code(&members[0], "k.typo").await, Some(ErrorCode::Invalid));
    });
}

#[test]
fn a_revocation_warns_of_a_node_that_has_not_confirmed_it() {
    run(1, async {
        let (network, mut members) = (SimNetwork::new(SeededRng::new(1)), Vec::new());
        for number in 1..=3 {
            members.push(
                Member::start(
                    number,
                    Machine::in_network(&network, number, 1).with_logins(),
                )
                .await,
            );
        }
        sleep(HEAL_TIMEOUT).await;
        for statement in ["CREATE ROLE ann", "GRANT SELECT ON ALL KEYSPACES TO ann"] {
            assert_eq!(members[0].warnings(statement).await, "");
        }
        members[2].inject("rpc_receive_group0", Action::Fail);
        for statement in ["REVOKE SELECT ON ALL KEYSPACES FROM ann", "DROP ROLE ann"] {
            let warning = members[0].warnings(statement).await;
            assert!(
                warning.contains("(127.0.0.3); they use the previous roles"),
                "{warning}"
            );
        }
    });
}
