//! The batch of a follower, and the rules from which its writes are exempt.

use std::sync::Arc;

use cql_protocol::{
    BatchKind, ErrorCode, OutgoingBatch, OutgoingBatchStatement, OutgoingParameters,
    OutgoingValues, StatementSource, Version,
};
use cql_types::Bound;
use cql_types::Consistency::Quorum;
use messina_tests::client::{ClientError, Connection, QueryResponse};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_query::Policy;
use node_storage::LogOptions;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::view_check::await_builds;
use super::super::strong::{found_strong, strong_with};
use super::super::{Cluster, SECOND, replication};
use super::{PREPARE, key_led_by};
use crate::machine::{Client, run};

const FOLLOWER: &str = "00000000-0000-4000-8000-000000000001";
const OTHER: &str = "00000000-0000-4000-8000-000000000002";

const TOO_LARGE: &str = "The follower's batch is too large";

const SET: &str = "UPDATE k.t USING TIMESTAMP ? SET v = ? WHERE p = ?";
const SET_BYTES: &str = "UPDATE k.t USING TIMESTAMP ? SET b = ?, v = 1 WHERE p = ?";

/// The text of a statement, and its values.
type Statement = (String, Vec<Vec<u8>>);

fn text(text: &str) -> Statement {
    (text.to_owned(), Vec::new())
}

fn with_value(text: &str, time: i64, value: &[u8], key: i32) -> Statement {
    let values = [&time.to_be_bytes()[..], value, &key.to_be_bytes()];
    (text.to_owned(), values.map(Vec::from).into())
}

fn set(time: i64, key: i32, value: i32) -> Statement {
    with_value(SET, time, &value.to_be_bytes(), key)
}

fn set_bytes(key: i32, kib: usize) -> Statement {
    with_value(SET_BYTES, 1, &vec![7; kib << 10], key)
}

async fn session(member: &Member, id: &str) -> Client {
    let options = [("APPLICATION_NAME", "messina-follower"), ("CLIENT_ID", id)];
    let stream = member.node.pipe(0, 64 << 10);
    let starting = Connection::start_with(stream, Version::V4, None, &options);
    starting.await.unwrap()
}

/// Prepares the statements, and sends them as one batch.
async fn send(
    client: &mut Client,
    kind: BatchKind,
    statements: &[Statement],
) -> Result<QueryResponse, ClientError> {
    let (mut ids, mut values) = (Vec::new(), Vec::new());
    for (text, own) in statements {
        ids.push(client.prepare(text).await?.id);
        values.push(Vec::from_iter(own.iter().map(|one| Bound::Value(&**one))));
    }
    let statements = ids.iter().zip(&values);
    let statements = Vec::from_iter(statements.map(|(id, values)| OutgoingBatchStatement {
        source: StatementSource::Prepared(id),
        values,
    }));
    let batch = OutgoingBatch {
        kind,
        statements: &statements,
        consistency: Quorum,
        serial_consistency: None,
        timestamp: None,
        keyspace: None,
    };
    client.batch(&batch).await
}

/// A cluster whose tables have a follower, which talks to its last node.
struct Standby {
    cluster: Cluster,
    client: Client,
}

impl Standby {
    async fn new(definitions: &[&str], followed: &[&str]) -> Self {
        Self::with_segments(1 << 20, definitions, followed).await
    }

    async fn with_segments(bytes: u64, definitions: &[&str], followed: &[&str]) -> Self {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        for number in 1..=3 {
            let mut machine = cluster.machine(number);
            machine.options.storage.log = LogOptions::with_segments(bytes);
            machine.options.storage.memtable_bytes = 4 * bytes;
            machine.options.query.frame_bytes = 16 << 20;
            machine.options.query.request_bytes = 64 << 20;
            cluster.start(number, machine).await;
        }
        let cluster = found_strong(cluster, 0, 3, 4).await;
        cluster.stop_balancer().await;
        Self::of(cluster, definitions, followed).await
    }

    async fn of(cluster: Cluster, definitions: &[&str], followed: &[&str]) -> Self {
        let node = cluster.members.last().unwrap();
        for definition in ["ALTER TABLE k.t ADD b blob"].iter().chain(definitions) {
            node.run(Quorum, definition).await;
        }
        await_builds(&cluster.members).await;
        for table in followed {
            let state = format!(
                "{{'state': 'following', 'follower': '{FOLLOWER}', 'source': 's', 'source_table': '{OTHER}', 'read_only': 'true'}}"
            );
            let alter = format!("ALTER TABLE {table} WITH standby = {state}");
            node.run(Quorum, &alter).await;
        }
        // Until the preferred leaders lead.
        sleep(4 * SECOND).await;
        let client = session(node, FOLLOWER).await;
        let mut standby = Self { cluster, client };
        let id = standby.table_id();
        let first = format!(
            "UPDATE k.messina_standby SET term = {FOLLOWER}, position = 0x00 WHERE table_id = {id}"
        );
        standby.client.query(&first).await.unwrap();
        standby
    }

    fn node(&self) -> &Member {
        self.cluster.members.last().unwrap()
    }

    fn table_id(&self) -> String {
        let state = self.node().state();
        state.schema.table("k", "t").unwrap().id.0.to_string()
    }

    /// Writes the rows and advances the position, if that is `from`.
    async fn apply(&mut self, from: u8, rows: &[Statement]) -> Result<bool, String> {
        let advance = format!(
            "UPDATE k.messina_standby SET position = ? WHERE table_id = {} IF term = {FOLLOWER} AND position = ?",
            self.table_id()
        );
        let statements = [&[(advance, vec![vec![from + 1], vec![from]])], rows].concat();
        let response = send(&mut self.client, BatchKind::Logged, &statements).await;
        let cells = response.map_err(|error| error.to_string())?.cells();
        assert_eq!((cells.len(), cells[0].len()), (1, 1));
        Ok(cells[0][0] == Some(vec![1]))
    }

    async fn read(&self, select: &str) -> Vec<i32> {
        self.node().run(Quorum, select).await
    }
}

#[test]
fn the_timestamps_of_a_batch_give_the_order_of_its_writes() {
    run(1, async {
        let keyspace = format!("CREATE KEYSPACE o WITH {}", replication(3));
        let table = "CREATE TABLE o.u (p int, c int, v int, l list<int>, PRIMARY KEY (p, c)) \
            WITH transactional_mode = 'full' AND cdc = {'enabled': true, 'preimage': true}";
        let mut standby = Standby::new(&[&keyspace, table], &["k.t", "o.u"]).await;
        let insert = |time, c| {
            text(&format!(
                "INSERT INTO o.u (p, c, v) VALUES (0, {c}, {time}) USING TIMESTAMP {time} AND TTL 1000"
            ))
        };
        let stored = [insert(90, 1), insert(91, 2), insert(92, 9), set(99, 1, 1)];
        assert_eq!(standby.apply(0, &stored).await, Ok(true));
        let key = "SCYLLA_TIMEUUID_LIST_INDEX(11111111-1111-11f0-8000-000000000001)";
        let rows = [
            set(7, 1, 3),
            set(5, 1, 8),
            insert(6, 3),
            text("DELETE FROM o.u USING TIMESTAMP 5 WHERE p = 0 AND c < 9"),
            insert(4, 4),
            text(&format!(
                "UPDATE o.u USING TIMESTAMP 8 SET l[{key}] = 70 WHERE p = 0 AND c = 3"
            )),
            text("UPDATE o.u USING TIMESTAMP 7 SET l = [] WHERE p = 0 AND c = 3"),
        ];
        assert_eq!(standby.apply(0, &rows).await, Ok(false));
        assert_eq!(standby.read("SELECT v FROM o.u").await, [90, 91, 92]);
        assert_eq!(standby.apply(1, &rows).await, Ok(true));
        assert_eq!(standby.read("SELECT v FROM k.t").await, [3]);
        assert_eq!(standby.read("SELECT v FROM o.u").await, [6, 92]);
        let listed = "SELECT c FROM o.u WHERE l CONTAINS 70 ALLOW FILTERING";
        assert_eq!(standby.read(listed).await, [3]);
        let ttl = "SELECT ttl(v) FROM o.u WHERE p = 0 AND c = 3";
        assert!((990..=1_000).contains(&standby.read(ttl).await[0]));
        // The log has the value that was written, and not the one that was shadowed.
        let logged = standby.read("SELECT v FROM o.u_scylla_cdc_log").await;
        assert!(logged.contains(&6) && !logged.contains(&4), "{logged:?}");
    });
}

#[test]
fn a_batch_that_one_leader_refuses_writes_nothing() {
    run(1, async {
        let mut standby = Standby::new(&[], &["k.t"]).await;
        let keys = [1, 2].map(|number| key_led_by(standby.cluster.node(number), "t"));
        let rows = keys.map(|key| set(1, key, 5));
        standby.cluster.node(2).inject(PREPARE, Action::Fail);
        standby.apply(0, &rows).await.unwrap_err();
        standby.cluster.node(2).end_injections();
        sleep(3 * SECOND).await;
        assert_eq!(standby.read("SELECT v FROM k.t").await, [0; 0]);
        assert_eq!(standby.apply(0, &rows).await, Ok(true));
        assert_eq!(standby.read("SELECT v FROM k.t").await, [5, 5]);
    });
}

#[test]
fn a_unique_index_judges_the_result_and_its_partitions_count() {
    run(1, async {
        let mut standby = Standby::new(&["CREATE UNIQUE INDEX ON k.t (v)"], &["k.t"]).await;
        let rows = |count| Vec::from_iter((0..count).map(|key| set(1, key, key)));
        let error = standby.apply(0, &rows(512)).await.unwrap_err();
        assert!(error.contains(TOO_LARGE), "{error}");
        assert_eq!(standby.apply(0, &rows(511)).await, Ok(true));
        // Both rows have the value 1 at the time 2.
        let swap = [set(2, 0, 1), set(3, 1, 0)];
        assert_eq!(standby.apply(1, &swap).await, Ok(true));
        assert_eq!(standby.read("SELECT p FROM k.t WHERE v = 0").await, [1]);
        let error = standby.apply(2, &[set(4, 2, 0)]).await.unwrap_err();
        assert!(error.contains("Duplicate") && !error.contains(TOO_LARGE));
        assert_eq!(standby.apply(2, &[]).await, Ok(true));
    });
}

#[test]
fn only_one_partition_may_exceed_a_transaction() {
    run(1, async {
        let mut standby = Standby::with_segments(16 << 20, &[], &["k.t"]).await;
        let rows = [set_bytes(1, 1_024), set_bytes(2, 1_024)];
        assert_eq!(standby.apply(0, &rows).await, Ok(true));
        for rows in [
            &[set_bytes(3, 2_048), set_bytes(4, 2_048)][..],
            &[set_bytes(3, 9_000)],
        ] {
            let error = standby.apply(1, rows).await.unwrap_err();
            assert!(error.contains(TOO_LARGE), "{error}");
        }
        let large = [set_bytes(3, 5_000), set(2, 3, 9)];
        assert_eq!(standby.apply(0, &large).await, Ok(false));
        assert_eq!(standby.read("SELECT p FROM k.t").await, [1, 2]);
        assert_eq!(standby.apply(1, &large).await, Ok(true));
        assert_eq!(standby.read("SELECT v FROM k.t").await, [1, 1, 9]);
        assert_eq!(standby.apply(2, &[]).await, Ok(true));
    });
}

#[test]
fn a_batch_whose_records_cannot_fit_a_tablet_is_too_large() {
    run(1, async {
        // A group has room for 22 KiB of records.
        let cluster = strong_with(InjectedBugs::NONE, 1, 1, 1).await;
        let mut standby = Standby::of(cluster, &[], &["k.t"]).await;
        let rows = Vec::from_iter((0..8).map(|key| set_bytes(key, 4)));
        let error = standby.apply(0, &rows).await.unwrap_err();
        assert!(error.contains(TOO_LARGE), "{error}");
        assert_eq!(standby.apply(0, &rows[..4]).await, Ok(true));
        assert_eq!(standby.read("SELECT p FROM k.t").await, [0, 1, 2, 3]);
    });
}

#[test]
fn the_limits_of_a_leader_count_on_whatever_node_it_is() {
    run(1, async {
        // A record may have 382 KiB, and an entry 510 KiB.
        let mut standby = Standby::new(&[], &["k.t"]).await;
        for number in 1..=3 {
            let key = key_led_by(standby.cluster.node(number), "t");
            let error = standby.apply(number - 1, &[set_bytes(key, 600)]).await;
            let error = error.unwrap_err();
            assert!(error.contains(TOO_LARGE), "{error}");
            let applied = standby.apply(number - 1, &[set_bytes(key, 450)]).await;
            assert_eq!(applied, Ok(true));
        }
        assert_eq!(standby.read("SELECT v FROM k.t").await, [1; 3]);
    });
}

#[test]
fn no_other_session_gets_the_plans_of_a_follower() {
    run(1, async {
        let mut standby = Standby::new(&[], &["k.t"]).await;
        let literal = "UPDATE k.t USING TIMESTAMP 1 SET v = 1 WHERE p = 1";
        let id = standby.client.prepare(literal).await.unwrap().id;
        for _ in 0..3 {
            standby.client.query(literal).await.unwrap();
        }
        let mut ordinary = standby.node().node.connect(0).await.unwrap();
        for error in [
            ordinary.prepare(literal).await.unwrap_err(),
            ordinary.query(literal).await.unwrap_err(),
        ] {
            let error = error.to_string();
            assert!(
                error.contains("USING TIMESTAMP is not supported"),
                "{error}"
            );
        }
        let parameters = OutgoingParameters::new(Quorum);
        let error = ordinary.execute(&id, &parameters).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Unprepared));

        // Any other batch would lose the order.
        let rows = [set(2, 1, 2), set(3, 1, 3)];
        let sent = send(&mut standby.client, BatchKind::Unlogged, &rows).await;
        let error = sent.unwrap_err().to_string();
        assert!(error.contains("USING TIMESTAMP"), "{error}");

        standby.client = session(standby.node(), OTHER).await;
        let error = standby.apply(0, &rows).await.unwrap_err();
        assert!(error.contains("The follower is shut out:"), "{error}");
        let error = standby.client.execute(&id, &parameters).await.unwrap_err();
        assert!(error.to_string().contains("is shut out:"), "{error}");
        assert_eq!(standby.read("SELECT v FROM k.t").await, [1]);
    });
}

/// Whether each write succeeds that breaks a rule for new writes.
async fn accepted(client: &mut Client, table: &str) -> Vec<bool> {
    let insert = |p, c| format!("INSERT INTO {table} (p, c, v) VALUES ({p}, {c}, 1)");
    let mut accepted = Vec::new();
    for statement in [
        format!("INSERT INTO {table} (p, c, v) VALUES (1, 0, -1)"),
        format!("INSERT INTO {table} (p, c) VALUES (2, 0)"),
        format!("DELETE v FROM {table} WHERE p = 3 AND c = 0"),
        format!("BEGIN BATCH {}; {} APPLY BATCH", insert(4, 0), insert(4, 1)),
    ] {
        accepted.push(client.query(&statement).await.is_ok());
    }
    let large = format!("UPDATE {table} USING TTL ? SET b = ?, v = 1 WHERE p = ? AND c = 0");
    let values = |key: i32| vec![vec![0; 4], vec![7; 4 << 10], key.to_be_bytes().into()];
    let rows = Vec::from_iter((100..400).map(|key| (large.clone(), values(key))));
    let response = send(client, BatchKind::Unlogged, &rows).await;
    accepted.push(response.is_ok_and(|one| one.warnings.is_empty()));
    let id = client.prepare(&large).await.unwrap().id;
    let values = values(5);
    let values = Vec::from_iter(values.iter().map(|one| Bound::Value(&**one)));
    let parameters = OutgoingParameters {
        values: OutgoingValues::Positional(&values),
        ..OutgoingParameters::new(Quorum)
    };
    let mut are_admitted = true;
    for _ in 0..20 {
        are_admitted &= client.execute(&id, &parameters).await.is_ok();
    }
    accepted.push(are_admitted);
    accepted
}

#[test]
fn the_rules_for_new_writes_spare_only_the_tables_that_are_followed() {
    run(1, async {
        let tables = ["k.followed", "e.followed", "k.free", "e.free"];
        let mut definitions = vec![format!("CREATE KEYSPACE e WITH {}", replication(3))];
        definitions.extend(tables.map(|table| {
            format!(
                "CREATE TABLE {table} (p int, c int, v int NOT NULL CHECK v > 0, b blob, PRIMARY KEY (p, c)) \
                WITH per_partition_rate_limit = {{'max_writes_per_second': 3}} AND large_data_guardrails_enabled = true"
            )
        }));
        let definitions = Vec::from_iter(definitions.iter().map(String::as_str));
        let followed = ["k.t", tables[0], tables[1]];
        let mut standby = Standby::with_segments(4 << 20, &definitions, &followed).await;
        let published = &standby.node().node.shared.clients.policy;
        let mut policy = Policy::clone(&published.load());
        Arc::make_mut(&mut policy.guardrails).large_data[3] =
            Some(("rows_count_fail_threshold", 1));
        published.publish(policy);
        for table in tables {
            let accepted = accepted(&mut standby.client, table).await;
            assert_eq!(accepted, [followed.contains(&table); 6], "{table}");
        }
        let rows = [text("INSERT INTO k.followed (p, c) VALUES (9, 0), (9, 1)")];
        assert_eq!(standby.apply(0, &rows).await, Ok(true));
        let select = "SELECT c FROM k.followed WHERE p = 9";
        assert_eq!(standby.read(select).await, [0, 1]);
    });
}
