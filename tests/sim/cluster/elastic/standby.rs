//! The standby state of a table: who may write, and what a change of it does to the writes in flight.

mod copying;
mod health;
mod limits;
mod other_writers;
mod permissions;
mod takeover;

use cql_protocol::{
    BatchKind, ErrorCode, OutgoingBatch, OutgoingBatchStatement, OutgoingParameters,
    StatementSource, Version,
};
use cql_schema::{Standby, StandbyState};
use cql_types::Consistency::{One, Quorum};
use messina_tests::client::{ClientError, Connection};
use node_env::injection::Action;
use node_env::{InjectedBug, InjectedBugs};
use node_group0::TruncateStatement;
use node_snapshot::{Id, RestoreMarker};
use rstest::rstest;
use tokio::time::sleep;

use super::super::Member;
use super::availability::serve;
use super::injected_bugs::{assert_needed, unbalanced};
use super::restore_records::{mark_restoring, set_comment};
use super::{Cluster, SECOND, TABLE};
use crate::machine::{Client, run};

const FOLLOWER: &str = "00000000-0000-4000-8000-000000000001";
const SUCCESSOR: &str = "00000000-0000-4000-8000-000000000002";

const STRONG: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'";
const COUNTERS: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v counter)";

const INSERT: &str = "INSERT INTO k.t (p, v) VALUES (0, 0)";
const CONDITIONAL: &str = "INSERT INTO k.t (p, v) VALUES (0, 0) IF NOT EXISTS";
const INCREMENT: &str = "UPDATE k.t SET v = v + 1 WHERE p = 0";
const BATCH: &str =
    "BEGIN BATCH INSERT INTO k.t (p) VALUES (0); INSERT INTO k.t (p) VALUES (1); APPLY BATCH";
const TRANSACTION: &str =
    "BEGIN TRANSACTION INSERT INTO k.t (p, v) VALUES (0, 0); COMMIT TRANSACTION";
const PROMOTE: &str = "ALTER TABLE k.t WITH standby = {'state': 'promoted'}";

const READ_ONLY: &str = "messina promote";
const SHUT_OUT: &str = "The follower is shut out:";

/// The statement that gives a table a state and a follower. `further` are more entries, each after a comma.
fn set_standby(table: &str, state: &str, follower: &str, further: &str) -> String {
    format!(
        "ALTER TABLE k.{table} WITH standby = {{'state': '{state}', 'follower': '{follower}', \
         'source': 'east', 'source_table': '{SUCCESSOR}'{further}}}"
    )
}

fn read_only(state: &str) -> String {
    set_standby("t", state, FOLLOWER, ", 'read_only': 'true'")
}

fn writable(table: &str) -> String {
    set_standby(table, "following", FOLLOWER, "")
}

async fn session(member: &Member, id: &str) -> Client {
    let options = [("APPLICATION_NAME", "messina-follower"), ("CLIENT_ID", id)];
    let stream = member.node.pipe(0, 64 << 10);
    let starting = Connection::start_with(stream, Version::V4, None, &options);
    starting.await.unwrap()
}

fn standby(member: &Member) -> Standby {
    let state = member.state();
    let table = state.schema.table("k", "t").unwrap();
    table.standby().unwrap().clone()
}

fn has_positions(member: &Member) -> bool {
    let state = member.state();
    let positions = state.schema.table("k", "messina_standby");
    positions.is_some_and(|table| table.is_standby_positions())
}

fn is_refused<T>(result: Result<T, ClientError>, words: &str) -> bool {
    result.is_err_and(|error| {
        error.code() == Some(ErrorCode::Invalid) && error.to_string().contains(words)
    })
}

async fn send_batch(client: &mut Client, statements: &[&str]) -> Result<(), ClientError> {
    let statements = Vec::from_iter(statements.iter().map(|text| OutgoingBatchStatement {
        source: StatementSource::Text(text),
        values: &[],
    }));
    let batch = OutgoingBatch {
        kind: BatchKind::Unlogged,
        statements: &statements,
        consistency: Quorum,
        serial_consistency: None,
        timestamp: None,
        keyspace: None,
    };
    client.batch(&batch).await.map(drop)
}

/// Sends a statement as text and prepared, and in a BATCH if it can be part of one. Returns what has become of each.
async fn in_every_way(client: &mut Client, statement: &str) -> Vec<Result<(), ClientError>> {
    let (parameters, mut results) = (OutgoingParameters::new(Quorum), Vec::new());
    // The second time, the connection knows the plan and the permission.
    for _ in 0..2 {
        results.push(client.query_with(statement, &parameters).await.map(drop));
        let id = client.prepare(statement).await.unwrap().id;
        results.push(client.execute(&id, &parameters).await.map(drop));
    }
    if statement.starts_with("INSERT") {
        results.push(send_batch(client, &[statement]).await);
    }
    results
}

#[rstest]
#[case(TABLE, INSERT)]
#[case(TABLE, CONDITIONAL)]
#[case(TABLE, BATCH)]
#[case(COUNTERS, INCREMENT)]
#[case(STRONG, INSERT)]
#[case(STRONG, TRANSACTION)]
fn a_read_only_standby_refuses_others_until_it_is_promoted(
    #[case] table: &str,
    #[case] write: &str,
) {
    assert_needed(node_query::bugs::AdmitAnyWriter, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 1, 1, table).await;
        let member = cluster.node(1);
        let mut client = member.node.connect(0).await.unwrap();
        let mut results = Vec::new();
        for state in ["copying", "following", "detached"] {
            member.run(One, &read_only(state)).await;
            results.extend(in_every_way(&mut client, write).await);
        }
        let is_untouched = member.keys("k.t").await.is_empty();
        member.run(One, PROMOTE).await;
        for result in in_every_way(&mut client, write).await {
            result.unwrap();
        }
        is_untouched && results.into_iter().all(|one| is_refused(one, READ_ONLY))
    });
}

#[rstest]
#[case(node_query::bugs::AdmitAnyWriter, INSERT)]
#[case(node_group0::bugs::AdmitAnyFollower, "ALTER TABLE k.t ADD w int")]
#[case(node_group0::bugs::AdmitAnyFollower, "CREATE INDEX ON k.t (v)")]
fn a_follower_is_shut_out_by_its_successor_and_by_a_promotion(
    #[case] bug: InjectedBug,
    #[case] statement: &str,
) {
    assert_needed(bug, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 1, 1, TABLE).await;
        let member = cluster.node(1);
        let (mut first, mut second) = (
            session(member, FOLLOWER).await,
            session(member, SUCCESSOR).await,
        );
        first.query(&read_only("following")).await.unwrap();
        first.query(INSERT).await.unwrap();
        first.query("ALTER TABLE k.t ADD u int").await.unwrap();
        let replacing = format!(", 'replaces': '{FOLLOWER}', 'from': 'following'");
        let takeover = set_standby("t", "following", SUCCESSOR, &replacing);
        second.query(&takeover).await.unwrap();
        let is_replaced = is_refused(first.query(statement).await, SHUT_OUT);
        second.query("TRUNCATE k.t").await.unwrap();
        member.run(One, PROMOTE).await;
        let is_promoted = is_refused(second.query(statement).await, SHUT_OUT);
        assert!(is_refused(second.query(&takeover).await, SHUT_OUT));
        let demotion = set_standby("t", "following", SUCCESSOR, ", 'demote': 'true'");
        second.query(&demotion).await.unwrap();
        second.query(INSERT).await.unwrap();
        is_replaced && is_promoted
    });
}

#[test]
fn only_a_role_with_alter_is_a_follower_and_has_the_positions() {
    assert_needed(node_query::bugs::TrustFollowerId, async |bugs| {
        let mut cluster = Cluster::empty(bugs);
        let machine = cluster.machine(1).with_logins();
        cluster.start(1, machine).await;
        // Until the superuser exists.
        sleep(2 * SECOND).await;
        let cluster = Cluster::found(cluster, 0, 1, TABLE).await;
        let member = cluster.node(1);
        for statement in [
            "CREATE USER ann WITH PASSWORD 'ann'",
            "CREATE USER bob WITH PASSWORD 'bob'",
            "GRANT MODIFY ON KEYSPACE k TO ann",
            "GRANT MODIFY ON k.t TO bob",
            "GRANT ALTER ON k.t TO bob",
        ] {
            member.run(One, statement).await;
        }
        let log_in = async |role: &str| {
            let client = session(member, FOLLOWER).await;
            client.log_in(role, role).await.unwrap()
        };
        let (mut ann, mut bob) = (log_in("ann").await, log_in("bob").await);
        bob.query(&read_only("following")).await.unwrap();
        let id = member.state().schema.table("k", "t").unwrap().id;
        let update = format!(
            "UPDATE k.messina_standby SET progress = 'a' WHERE table_id = {id} IF term = null"
        );
        let select = format!("SELECT * FROM k.messina_standby WHERE table_id = {id}");
        for statement in [&update, &select] {
            bob.query(statement).await.unwrap();
            let error = ann.query(statement).await.unwrap_err();
            assert_eq!(error.code(), Some(ErrorCode::Unauthorized), "{statement}");
        }
        for public in [
            "SELECT state FROM system.messina_standby_tables",
            "SELECT cluster_id FROM system.messina_cluster",
        ] {
            let cells = ann.query(public).await.unwrap().cells();
            assert!(cells.len() == 1 && cells[0][0].is_some(), "{public}");
        }
        let restores = "SELECT restore_id FROM system.messina_restores";
        ann.query(restores).await.unwrap();
        bob.query(INSERT).await.unwrap();
        is_refused(ann.query(INSERT).await, SHUT_OUT)
    });
}

#[test]
fn a_truncation_goes_by_the_state_at_its_commit() {
    assert_needed(node_group0::bugs::TruncateAnyStandby, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 1, 1, TABLE).await;
        let member = cluster.node(1);
        member.run(One, INSERT).await;
        member.run(One, &read_only("following")).await;
        let truncated = member.request(One, "TRUNCATE k.t").await;
        assert!(is_refused(truncated, READ_ONLY));
        // This one was admitted before the ALTER.
        let statement = TruncateStatement {
            name: "t".into(),
            follower: None,
        };
        let id = member.state().schema.table("k", "t").unwrap().id;
        let group0 = &member.node.shared.group0;
        let truncated = group0.truncate(id, Some(statement), None, "TRUNCATE").await;
        truncated.is_err() && member.keys("k.t").await == [0]
    });
}

#[rstest]
#[case(TABLE, INSERT, "write")]
#[case(TABLE, CONDITIONAL, "conditional_update")]
#[case(COUNTERS, INCREMENT, "counter_update")]
#[case(STRONG, INSERT, "tablet_operation")]
#[case(STRONG, BATCH, "tablet_operation")]
#[case(STRONG, TRANSACTION, "tablet_operation")]
fn a_write_that_is_on_its_way_when_the_table_becomes_read_only_fails(
    #[case] table: &str,
    #[case] write: &str,
    #[case] verb: &str,
) {
    assert_needed(node_cluster::bugs::IgnoreStandbyFence, async |bugs| {
        late_write_fails(bugs, table, write, verb).await
    });
}

#[test]
fn replicas_refuse_the_writes_from_before_a_change_of_the_state() {
    let bug = node_group0::bugs::ChangeStandbyWithoutBarrier;
    assert_needed(bug, async |bugs| {
        late_write_fails(bugs, TABLE, INSERT, "write").await
    });
}

/// The write reaches its only replica after the ALTER has.
async fn late_write_fails(bugs: InjectedBugs, table: &str, write: &str, verb: &str) -> bool {
    let cluster = unbalanced(bugs, 2, 1, table).await;
    sleep(3 * SECOND).await;
    let (replicas, others) = cluster.replicas(0);
    let (replica, coordinator) = (replicas[0], others[0]);
    replica.inject(&format!("rpc_receive_{verb}"), Action::Delay(SECOND / 5));
    let alter = async {
        sleep(SECOND / 50).await;
        replica.run(One, &read_only("following")).await;
    };
    // `request` takes only cells of type `int`, which `[applied]` is not.
    let shard = write.bytes().map(usize::from).sum();
    let mut client = coordinator.node.connect(shard).await.unwrap();
    let parameters = OutgoingParameters::new(Quorum);
    let (written, ()) = tokio::join!(client.query_with(write, &parameters), alter);
    replica.end_injections();
    // A hint would be delivered meanwhile.
    sleep(5 * SECOND).await;
    written.is_err() && replica.run(Quorum, "SELECT p FROM k.t").await.is_empty()
}

#[test]
fn a_restore_is_refused_by_a_read_only_standby_and_stops_another() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        serve(&cluster).await;
        let (member, id) = (cluster.node(1), Id(1));
        member.run(One, &read_only("following")).await;
        let marker = RestoreMarker { id, done: 0 }.to_string();
        let error = set_comment(member, &marker, true).await.unwrap_err();
        assert!(error.to_string().contains(READ_ONLY), "{error}");

        member.run(One, &writable("t")).await;
        mark_restoring(member, id).await;
        let Standby { state, cause, .. } = standby(member);
        assert_eq!(state, StandbyState::Stopped);
        assert!(cause.unwrap().starts_with("a restore has begun at "));
        let again = member.request(One, &writable("t")).await;
        assert!(is_refused(again, "while it is being restored"));
    });
}

#[test]
fn only_its_follower_drops_or_renames_parts_of_a_read_only_standby() {
    run(1, async {
        let cluster = Cluster::new(1, 1, STRONG).await;
        let member = cluster.node(1);
        for statement in [
            "CREATE UNIQUE INDEX one ON k.t (v)",
            &read_only("following"),
            "ALTER TABLE k.t ADD w int",
            "CREATE INDEX other ON k.t (w)",
            "DROP INDEX k.other",
        ] {
            member.run(One, statement).await;
        }
        let (before, mut follower) = (standby(member), session(member, FOLLOWER).await);
        for statement in [
            "DROP INDEX k.one",
            "ALTER TABLE k.t DROP w",
            "ALTER TABLE k.t RENAME p TO q",
            "ALTER TABLE k.t RENAME TO u",
        ] {
            assert_eq!(standby(member), before);
            let refused = member.request(One, statement).await;
            assert!(is_refused(refused, "is a read-only standby"), "{statement}");
            follower.query(statement).await.unwrap();
        }
        member.run(One, "DROP TABLE k.u").await;
        assert!(!has_positions(member));
    });
}

#[test]
fn somebody_else_who_drops_a_column_stops_the_table() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        member.run(One, &writable("t")).await;
        member.run(One, "ALTER TABLE k.t ADD w int").await;
        let (before, mut follower) = (standby(member), session(member, FOLLOWER).await);
        follower.query("ALTER TABLE k.t DROP w").await.unwrap();
        assert_eq!(standby(member), before);
        member.run(One, "ALTER TABLE k.t DROP v").await;
        let after = standby(member);
        assert_eq!(after.state, StandbyState::Stopped);
        assert!(after.fenced_at > before.fenced_at && !has_positions(member));
        assert!(after.cause.unwrap().contains("has dropped a column"));
    });
}

#[test]
fn the_positions_come_and_go_with_the_followed_tables() {
    run(1, async {
        let mut cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        member
            .run(One, "CREATE TABLE k.messina_standby LIKE k.t")
            .await;
        let taken = member.request(One, &writable("t")).await;
        assert!(is_refused(taken, "rename or drop"));
        let rename = "ALTER TABLE k.messina_standby RENAME TO u";
        member.run(One, rename).await;
        let both = format!(
            "BEGIN SCHEMA BATCH {}; {}; APPLY BATCH",
            writable("t"),
            writable("u")
        );
        member.run(One, &both).await;
        for statement in [
            rename.replace(" u", " w").as_str(),
            "ALTER TABLE k.messina_standby ADD v int",
            "CREATE INDEX ON k.messina_standby (term)",
            "TRUNCATE k.messina_standby",
            "DROP TABLE k.messina_standby",
        ] {
            let refused = member.request(One, statement).await;
            assert!(is_refused(refused, "positions"), "{statement}");
        }
        let mut client = member.node.connect(0).await.unwrap();
        let described = client.query("DESCRIBE KEYSPACE k").await.unwrap().cells();
        let described = described.into_iter().flatten().flatten().flatten();
        let described = String::from_utf8(described.collect()).unwrap();
        assert!(described.contains("k.t") && !described.contains("standby"));

        member.run(One, "ALTER TABLE k.u RENAME TO w").await;
        let (before, machine) = (standby(member), cluster.kill(1).await);
        cluster.start(1, machine).await;
        let member = cluster.node(1);
        assert_eq!(standby(member), before);
        let promote = PROMOTE.replace('}', ", 'whole_until': '7000'}");
        member.run(One, &promote).await;
        let after = standby(member);
        assert_eq!((after.whole_until, after.source), (Some(7), before.source));
        assert!(has_positions(member));
        member.run(One, "DROP TABLE k.w").await;
        assert!(!has_positions(member));

        member.run(One, "CREATE TABLE k.u LIKE k.t").await;
        let mut client = member.node.connect(0).await.unwrap();
        let listed = client.query("SELECT table_name FROM system.messina_standby_tables");
        assert_eq!(listed.await.unwrap().cells(), [[Some(b"t".to_vec())]]);
    });
}

#[test]
fn an_invalid_option_names_its_key() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        for (statement, key) in [
            (PROMOTE.to_owned(), "'follower'"),
            (read_only("leading"), "'state'"),
            (writable("t").replace('}', ", 'cause': 'x'}"), "'cause'"),
            (writable("t").replace('}', ", 'from': 'x'}"), "'from'"),
            (set_standby("t", "copying", "me", ""), "'follower'"),
            (
                writable("t").replace('}', ", 'read_only': 'maybe'}"),
                "'read_only'",
            ),
            (
                writable("t").replace('}', ", 'whole_until': '1'}"),
                "'whole_until'",
            ),
            (
                writable("t").replace('}', ", 'readonly': 'true'}"),
                "'readonly'",
            ),
        ] {
            let error = cluster.node(1).request(One, &statement).await.unwrap_err();
            assert_eq!(error.code(), Some(ErrorCode::ConfigError), "{error}");
            assert!(error.to_string().contains(key), "{error}");
        }
    });
}
