//! Roles and service levels on several nodes, and what a connection is refused.

mod aggregates;
mod recreated_roles;
mod rights;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use cql_protocol::{
    ErrorCode, EventType, FrameDecoder, Limits, Opcode, OutgoingParameters, Peer, RequestEncoder,
    Response, Version,
};
use cql_types::Consistency::{All, One, Quorum};
use futures_util::future::join_all;
use messina_sim::machine::{Client, Machine};
use messina_tests::client::{Connection, SUPERUSER};
use node_env::files::Crash;
use node_env::{Sampling, SeededRng};
use node_query::{Audit, Policy, Selection};
use node_rpc::simulation::SimNetwork;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep};

use super::{HEAL_TIMEOUT, Member, isolate};
use crate::machine::run;

const INSERT: &str = "INSERT INTO k.t (p) VALUES (1)";

async fn member(network: &SimNetwork, number: u8) -> Member {
    Member::start(
        number,
        Machine::in_network(network, number, 1).with_logins(),
    )
    .await
}

/// Nodes with a table that `ann` may write to, under the level `quick`.
async fn cluster(nodes: u8) -> (SimNetwork, Vec<Member>) {
    let (network, mut members) = (SimNetwork::new(SeededRng::new(1)), Vec::new());
    for number in 1..=nodes {
        members.push(member(&network, number).await);
    }
    let keyspace = format!(
        "CREATE KEYSPACE k WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': {nodes}}}"
    );
    let statements = [
        &*keyspace,
        "CREATE TABLE k.t (p int PRIMARY KEY)",
        "CREATE USER ann WITH PASSWORD 'ann'",
        "GRANT MODIFY ON k.t TO ann",
        "CREATE SERVICE LEVEL quick WITH timeout = 300ms",
        "ATTACH SERVICE LEVEL quick TO ann",
    ];
    sleep(Duration::from_secs(2)).await;
    // Each node and shard knows what the one before has answered.
    for (statement, member) in statements.iter().zip(members.iter().cycle()) {
        member.request(One, statement).await.unwrap();
    }
    (network, members)
}

async fn texts(client: &mut Client, select: &str) -> Vec<String> {
    client
        .query(select)
        .await
        .unwrap()
        .cells()
        .into_iter()
        .flatten()
        .flatten()
        .map(|cell| String::from_utf8(cell).unwrap())
        .collect()
}

fn change_policy(member: &Member, change: impl FnOnce(&mut Policy)) {
    let mut policy = Policy::clone(&member.node.shared.clients.policy.load());
    change(&mut policy);
    member.node.shared.clients.policy.publish(policy);
}

fn audit(member: &Member, category: &str, object: Option<&str>) {
    let only = |name: Option<&str>| Selection {
        included: Vec::from_iter(name.map(String::from)),
        excluded: Vec::new(),
    };
    let audit = Audit {
        to_log: false,
        table_ttl: Some(60),
        categories: only(Some(category)),
        objects: only(object),
        users: only(None),
    };
    change_policy(member, |policy| policy.audit = Some(audit.into()));
}

/// Logs in as `ann` and sends so many writes at ALL, without waiting for anything.
async fn flood(member: &Member, shard: usize, writes: i16) -> DuplexStream {
    let (encoder, mut out, mut pipe) = (
        RequestEncoder {
            version: Version::V4,
            compression: None,
        },
        BytesMut::new(),
        member.node.pipe(shard, 1 << 20),
    );
    encoder.startup(&mut out, 0, &[("CQL_VERSION", "3.0.0")]);
    encoder.auth_response(&mut out, 0, Some(b"\0ann\0ann"));
    (0..writes)
        .for_each(|stream| encoder.query(&mut out, stream, INSERT, &OutgoingParameters::new(All)));
    pipe.write_all(&out).await.unwrap();
    sleep(Duration::from_millis(200)).await;
    pipe
}

/// How many of so many writes that nobody confirms are shed.
async fn shed(member: &Member, writes: i16) -> usize {
    let (mut input, mut decoder) = (
        BytesMut::with_capacity(1 << 20),
        FrameDecoder::new(Peer::Server, Limits::default()),
    );
    flood(member, 0, writes)
        .await
        .read_buf(&mut input)
        .await
        .unwrap();
    let responses = std::iter::from_fn(|| decoder.decode(&mut input).unwrap())
        .map(|frame| Response::decode(&frame).unwrap().1);
    responses.filter(|response| matches!(response, Response::Error(error) if error.kind.code() == ErrorCode::Overloaded)).count()
}

#[test]
fn a_node_that_was_given_the_tables_knows_all_roles_alone_and_after_a_crash() {
    run(1, async {
        let (network, members) = cluster(2).await;
        for member in &members {
            member
                .node
                .shared
                .group0
                .snapshot(HEAL_TIMEOUT)
                .await
                .unwrap();
        }
        let mut late = member(&network, 3).await;
        isolate(&network, 3);
        for seed in 0..3 {
            let mut ann = late.node.log_in(0, "ann").await.unwrap();
            assert_eq!(
                texts(&mut ann, "LIST ALL OF ann").await,
                ["ann", "ann", "<table k.t>", "MODIFY"]
            );
            let mut admin = late.node.connect(1).await.unwrap();
            assert_eq!(
                texts(&mut admin, "LIST ALL ATTACHED SERVICE LEVELS").await,
                ["ann", "quick"]
            );
            assert_eq!(
                texts(
                    &mut admin,
                    "SELECT value FROM system.scylla_local WHERE key = 'auth_version'"
                )
                .await,
                ["2"]
            );
            late = late.crash_and_start(&mut SeededRng::new(seed)).await;
        }
        // All at once: those that wait for their turn are told the same.
        let changes = [
            "CREATE ROLE bob",
            "ALTER ROLE ann WITH LOGIN = false",
            "DROP ROLE ann",
            "GRANT SELECT ON k.t TO ann",
            "CREATE SERVICE LEVEL other",
        ];
        let began = Instant::now();
        for response in join_all(changes.map(|change| late.request(One, change))).await {
            let error = response.unwrap_err();
            assert!(
                error.to_string().contains("no raft quorum") && began.elapsed().as_secs() <= 20,
                "{error}"
            );
        }
    });
}

#[test]
fn a_node_that_lags_lends_no_right_to_change_anything() {
    run(1, async {
        let (network, members) = cluster(3).await;
        members[0]
            .request(One, "GRANT cassandra TO ann")
            .await
            .unwrap();
        let [mut one, mut other] = [
            members[2].node.log_in(0, "ann").await.unwrap(),
            members[2].node.log_in(1, "ann").await.unwrap(),
        ];
        isolate(&network, 3);
        members[0]
            .request(One, "REVOKE cassandra FROM ann")
            .await
            .unwrap();
        let mending = async {
            sleep(Duration::from_secs(1)).await;
            network.heal();
        };
        let (granted, dropped, ()) = tokio::join!(
            one.query("CREATE USER back SUPERUSER"),
            other.query("DROP TABLE k.t"),
            mending
        );
        assert_eq!(
            [granted, dropped].map(|response| response.unwrap_err().code()),
            [Some(ErrorCode::Unauthorized); 2]
        );
    });
}

#[test]
fn a_role_with_many_grants_is_dropped_in_several_commands() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let mut admin = members[0].node.connect(0).await.unwrap();
        for number in 0..2_000 {
            admin
                .query(&format!("GRANT ALL ON MBEAN 'bean {number}' TO ann"))
                .await
                .unwrap();
        }
        let written = admin.query("SELECT maxwritetime(permissions) / 1000 FROM system.role_permissions WHERE role = 'ann' AND resource = 'mbean/bean 1999'").await.unwrap();
        assert_eq!(
            written.cells(),
            admin
                .query("SELECT to_unix_timestamp(state_id) FROM system.group0_history LIMIT 1")
                .await
                .unwrap()
                .cells()
        );
        admin.query("DROP ROLE ann").await.unwrap();
        assert_eq!(
            texts(
                &mut admin,
                "SELECT description FROM system.group0_history LIMIT 4"
            )
            .await,
            ["DROP ROLE ann"; 4]
        );
        assert_eq!(
            texts(&mut admin, "SELECT resource FROM system.role_permissions").await,
            ["data/k", "data/k/t", "functions/k"]
        );
    });
}

#[test]
fn the_timeout_is_that_of_the_statement_else_of_the_level_else_of_the_options() {
    for (role, using, millis) in [
        ("ann", " USING TIMEOUT 900ms", 900),
        ("ann", "", 300),
        ("cassandra", "", 2_000),
    ] {
        run(1, async {
            let (network, members) = cluster(2).await;
            let mut client = members[0].node.log_in(0, role).await.unwrap();
            isolate(&network, 2);
            let began = Instant::now();
            let error = client
                .query_with(&format!("{INSERT}{using}"), &OutgoingParameters::new(All))
                .await
                .unwrap_err();
            assert!(
                (millis..millis + 100).contains(&began.elapsed().as_millis()),
                "{:?}: {error}",
                began.elapsed()
            );
        });
    }
}

#[test]
fn requests_are_shed_beyond_the_limit_and_when_an_interactive_client_would_wait() {
    for (workload, most, expected) in [
        ("batch", None, 0..1),
        ("batch", Some(10), 690..691),
        ("interactive", None, 100..690),
    ] {
        run(1, async {
            let (network, members) = cluster(2).await;
            members[0]
                .request(
                    One,
                    &format!("ALTER SERVICE LEVEL quick WITH workload_type = '{workload}'"),
                )
                .await
                .unwrap();
            change_policy(&members[0], |policy| policy.requests_max = most);
            isolate(&network, 2);
            let shed = shed(&members[0], 700).await;
            assert!(expected.contains(&shed), "{workload}: {shed}");
            members[0].request(One, INSERT).await.unwrap();
        });
    }
}

#[test]
fn a_replica_charges_a_scan_to_the_level_of_its_client() {
    const SCAN: &str = "SELECT p FROM k.t";
    run(1, async {
        let (_network, members) = cluster(2).await;
        for statement in [
            "GRANT SELECT ON k.t TO ann",
            "ALTER SERVICE LEVEL quick WITH shares = 500",
        ] {
            members[0].request(One, statement).await.unwrap();
        }
        let replica = &members[1].node;
        for shard in &replica.shards {
            let scheduler = shard.service.executor.coordinator().scheduler();
            scheduler.simulate_cost(Duration::from_micros(10));
        }
        let (state, clients) = (replica.shared.published.load(), &replica.shared.clients);
        let share = clients.find_share(&state.access, "quick").unwrap();
        members[0].request(All, SCAN).await.unwrap();
        assert_eq!(share.counters.micros.get(), 0);
        let mut ann = members[0].node.log_in(0, "ann").await.unwrap();
        let parameters = OutgoingParameters::new(All);
        ann.query_with(SCAN, &parameters).await.unwrap();
        assert!(share.counters.micros.get() > 0);
    });
}

#[test]
fn a_replica_charges_strongly_consistent_requests_to_the_level_of_their_client() {
    run(1, async {
        let (_network, members) = cluster(2).await;
        // With one replica for each tablet, the coordinator has to ask the other node.
        for statement in [
            "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} \
             AND tablets = {'initial': 4} AND consistency = 'global'",
            "CREATE TABLE s.t (p int PRIMARY KEY)",
            "GRANT ALL ON KEYSPACE s TO ann",
            "ALTER SERVICE LEVEL quick WITH shares = 500 AND timeout = 2s",
        ] {
            members[0].request(One, statement).await.unwrap();
        }
        sleep(Duration::from_secs(2)).await;
        let replica = &members[1].node;
        for shard in &replica.shards {
            let scheduler = shard.service.executor.coordinator().scheduler();
            scheduler.simulate_cost(Duration::from_micros(10));
        }
        let (state, clients) = (replica.shared.published.load(), &replica.shared.clients);
        let share = clients.find_share(&state.access, "quick").unwrap();
        let inserts =
            Vec::from_iter((0..16).map(|key| format!("INSERT INTO s.t (p) VALUES ({key});")));
        let transaction = format!("BEGIN TRANSACTION {} COMMIT TRANSACTION", inserts.join(" "));
        let scan = "SELECT p FROM s.t".to_owned();
        let mut ann = members[0].node.log_in(0, "ann").await.unwrap();
        let parameters = OutgoingParameters::new(Quorum);
        for statements in [inserts, vec![scan], vec![transaction]] {
            for is_traced in [false, true] {
                let before = share.counters.micros.get();
                for statement in &statements {
                    members[0].request(Quorum, statement).await.unwrap();
                }
                assert_eq!(share.counters.micros.get(), before, "{statements:?}");
                ann.is_traced = is_traced;
                for statement in &statements {
                    ann.query_with(statement, &parameters).await.unwrap();
                }
                // A transaction ends after its response.
                sleep(Duration::from_secs(1)).await;
                let charged = share.counters.micros.get() - before;
                assert!(charged > 0, "{statements:?}, traced: {is_traced}");
            }
        }
    });
}

#[test]
fn hanging_up_hides_nothing_from_the_audit() {
    run(1, async {
        let (network, members) = cluster(2).await;
        audit(&members[0], "DML", None);
        isolate(&network, 2);
        drop(flood(&members[0], 0, 1).await);
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(
            texts(
                &mut members[0].node.connect(0).await.unwrap(),
                "SELECT username, operation, error FROM system.audit_log"
            )
            .await,
            ["ann", INSERT]
        );
    });
}

#[test]
fn a_cached_plan_is_authorized_and_audited_for_each_text() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let node = &members[0].node;
        let (mut ann, mut admin) = (
            node.log_in(0, "ann").await.unwrap(),
            node.connect(0).await.unwrap(),
        );
        audit(&members[0], "DML", Some("k.t"));
        let inserts = [1, 2, 3, 4, 5].map(|key| format!("INSERT INTO k.t (p) VALUES ({key})"));
        for insert in &inserts[..4] {
            ann.query(insert).await.unwrap();
        }
        admin.query("REVOKE MODIFY ON k.t FROM ann").await.unwrap();
        let hits = &node.shards[0].service.counters.plan_cache_hits;
        let before = hits.get();
        let denial = ann.query(&inserts[4]).await.unwrap_err();
        assert_eq!(denial.code(), Some(ErrorCode::Unauthorized));
        assert!(hits.get() > before);
        let mut recorded = texts(&mut admin, "SELECT operation FROM system.audit_log").await;
        recorded.sort();
        assert_eq!(recorded, inserts);
    });
}

#[test]
fn neither_padding_nor_a_wider_statement_hides_from_the_audit_of_a_table() {
    for (category, role, statement) in [
        ("DML", "ann", INSERT),
        ("DDL", SUPERUSER, "DROP KEYSPACE k"),
        ("AUTH", "ann", "SELECT * FROM system.roles"),
    ] {
        run(1, async {
            let (_network, members) = cluster(1).await;
            let node = &members[0].node;
            let (mut client, mut admin) = (
                node.log_in(0, role).await.unwrap(),
                node.connect(0).await.unwrap(),
            );
            audit(&members[0], category, Some("k.t"));
            drop(client.query(&format!("{:5000}{statement}", "")).await);
            let recorded = texts(&mut admin, "SELECT operation FROM system.audit_log").await;
            assert_eq!(recorded, [format!(" {statement}")]);
        });
    }
}

#[test]
fn nobody_prepares_a_statement_under_the_id_of_another() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let node = &members[0].node;
        let unknown_peer = Connection::start(node.pipe(0, 1 << 20), Version::V5, None)
            .await
            .unwrap();
        let (mut ann, mut admin) = (
            unknown_peer.log_in("ann", "ann").await.unwrap(),
            node.connect(0).await.unwrap(),
        );

        // Together they are a harmless statement with a string.
        let (keyspace, text) = (
            "SELECT * FROM system.local WHERE key = '",
            "GRANT cassandra TO ann --'",
        );
        let rejection = ann
            .request(|encoder, out, stream| {
                encoder.frame(out, stream, Opcode::Prepare, |out| {
                    out.put_u32(text.len().try_into().unwrap());
                    out.put_slice(text.as_bytes());
                    out.put_u32(1);
                    out.put_u16(keyspace.len().try_into().unwrap());
                    out.put_slice(keyspace.as_bytes());
                });
            })
            .await
            .unwrap_err();
        assert_eq!(rejection.code(), Some(ErrorCode::Invalid));

        let keyspace = "CREATE KEYSPACE explain WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
        admin.query(keyspace).await.unwrap();
        ann.query("USE explain").await.unwrap();
        assert_ne!(
            ann.prepare(&format!(" {INSERT}")).await.unwrap().id,
            admin
                .prepare(&format!("explain {INSERT}"))
                .await
                .unwrap()
                .id
        );
    });
}

#[test]
fn a_control_connection_is_not_shed_until_it_works_also_without_logins() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let member = Member::start(1, Machine::in_network(&network, 1, 1)).await;
        let mut client = member.node.connect(0).await.unwrap();
        client.register(&[EventType::SchemaChange]).await.unwrap();
        change_policy(&member, |policy| policy.requests_max = Some(0));
        for table in ["peers", "local", "tablets"] {
            client
                .query(&format!("SELECT * FROM system.{table}"))
                .await
                .unwrap();
        }
        let rejection = client
            .query("SELECT * FROM system.peers")
            .await
            .unwrap_err();
        assert_eq!(rejection.code(), Some(ErrorCode::Overloaded));
    });
}

#[test]
fn nothing_runs_before_a_login_and_nothing_large_without_its_permission() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let (node, large) = (
            &members[0].node,
            format!("SELECT * FROM k.t {}", " ".repeat(70_000)),
        );
        let unknown_peer = async || {
            Connection::start(node.pipe(0, 1 << 20), Version::V5, None)
                .await
                .unwrap()
        };
        let (mut client, mut silent) = (unknown_peer().await, unknown_peer().await);
        assert_eq!(
            client.query(&large).await.unwrap_err().code(),
            Some(ErrorCode::ProtocolError)
        );
        assert!(client.register(&[EventType::SchemaChange]).await.is_err());
        let (_, response) = client
            .request(|encoder, out, stream| encoder.auth_response(out, stream, None))
            .await
            .unwrap();
        assert!(
            matches!(response, Response::AuthChallenge(_)),
            "{response:?}"
        );
        let mut ann = client.log_in("ann", "ann").await.unwrap();
        assert_eq!(
            ann.query(&large).await.unwrap_err().code(),
            Some(ErrorCode::Unauthorized)
        );
        assert!(node.log_in(0, "nobody").await.is_err());
        let counters = &node.shared.clients.counters;
        assert_eq!(
            (counters.denied.get(), counters.failed_logins.get()),
            (1, 1)
        );
        assert_eq!(silent.event().await.unwrap_err().code(), None);
        ann.query(INSERT).await.unwrap();
    });
}

#[test]
fn a_control_connection_has_the_level_of_drivers_until_it_works() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let (mut ann, mut admin) = (
            members[0].node.log_in(0, "ann").await.unwrap(),
            members[0].node.connect(0).await.unwrap(),
        );
        ann.register(&[EventType::SchemaChange]).await.unwrap();
        for (statement, level) in [
            ("SELECT * FROM system.peers", "sl:driver"),
            (INSERT, "sl:quick"),
        ] {
            ann.query(statement).await.unwrap();
            let levels = texts(&mut admin, "SELECT scheduling_group FROM system.clients").await;
            assert_eq!(
                BTreeSet::from_iter(levels),
                ["sl:default", level].map(String::from).into()
            );
        }
    });
}

#[test]
fn the_options_make_the_superuser_once_unless_they_reset_it() {
    run(1, async {
        let mut member = cluster(1).await.1.remove(0);
        member
            .request(One, "ALTER ROLE cassandra WITH PASSWORD = 'lost'")
            .await
            .unwrap();
        for resets in [false, true] {
            member
                .machine
                .crash(Some(member.node), Crash::Power { seed: 1 }, 1)
                .await;
            member.machine.options.config.options.auth_superuser_reset = resets;
            member = Member::start(1, member.machine).await;
            sleep(HEAL_TIMEOUT).await;
            assert_eq!(member.node.connect(0).await.is_ok(), resets);
        }
    });
}

#[test]
fn requests_that_are_watched_get_their_own_responses_from_other_shards() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let node = &members[0].node;
        node.shared.clients.sampling.publish(Sampling {
            probability: 1.0,
            ..Sampling::default()
        });
        // More than a turn takes, so some are answered by the other shard before their futures run.
        for shard in 0..2 {
            drop(flood(&members[0], shard, 300).await);
        }
        assert_eq!(node.panicked().await, None);
    });
}

#[test]
fn a_role_with_a_level_attaches_levels_through_every_shard() {
    run(1, async {
        let (_network, members) = cluster(3).await;
        members[0]
            .request(One, "GRANT ALL ON ALL SERVICE LEVELS TO ann")
            .await
            .unwrap();
        for (member, shard) in members.iter().flat_map(|member| [(member, 0), (member, 1)]) {
            let mut ann = member.node.log_in(shard, "ann").await.unwrap();
            for (statement, cells) in [
                ("ATTACH SERVICE LEVEL quick TO cassandra", 4),
                ("DETACH SERVICE LEVEL FROM cassandra", 2),
            ] {
                ann.query(statement).await.unwrap();
                assert_eq!(
                    texts(&mut ann, "LIST ALL ATTACHED SERVICE LEVELS")
                        .await
                        .len(),
                    cells
                );
            }
        }
    });
}

#[test]
fn a_password_that_changes_while_its_login_waits_lets_nobody_in() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let (node, mut admin) = (&members[0].node, members[0].node.connect(0).await.unwrap());
        let crowd = join_all((0..300).map(|_| node.shared.clients.passwords.run(|| ())));
        let (_, login, changed) = tokio::join!(
            crowd,
            node.log_in(0, "ann"),
            admin.query("ALTER ROLE ann WITH PASSWORD = 'new'")
        );
        assert!(changed.is_ok() && login.is_err());
    });
}

#[test]
fn a_login_does_not_wait_behind_the_password_checks_of_another_address() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let (node, began) = (&members[0].node, Instant::now());
        let (passwords, other) = (&node.shared.clients.passwords, IpAddr::from([10, 9, 9, 9]));
        let crowd = join_all((0..1_000).map(|_| passwords.run_for(Some(other), || ())));
        let login = async {
            node.log_in(0, "ann").await.unwrap();
            began.elapsed()
        };
        let (checks, waited) = tokio::join!(crowd, login);
        assert!(checks.iter().all(Result::is_ok));
        assert!(10 * waited < began.elapsed(), "{waited:?}");
    });
}

#[test]
fn who_uses_up_the_memory_for_definitions_blocks_no_change_of_roles() {
    /// Creates objects, ever smaller ones, until none fits.
    async fn fill(client: &mut Client, statement: impl Fn(usize, &str) -> String) {
        let mut bytes = 2_048;
        for number in 0.. {
            if let Err(error) = client.query(&statement(number, &"x".repeat(bytes))).await {
                assert!(
                    error.to_string().contains("schema and roles would take"),
                    "{error}"
                );
                if bytes == 0 {
                    return;
                }
                bytes /= 16;
            }
        }
    }
    run(1, async {
        let mut machine = Machine::new(1).with_logins();
        // The definitions of the system tables take about 100 kB of it.
        machine.options.group0.schema_max = 128 << 10;
        let member = Member::start(1, machine).await;
        sleep(HEAL_TIMEOUT).await;
        for statement in [
            "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
            "CREATE USER ann WITH PASSWORD 'ann'",
            "GRANT CREATE ON KEYSPACE k TO ann",
            "GRANT CREATE ON ALL ROLES TO ann",
        ] {
            member.request(One, statement).await.unwrap();
        }
        let mut ann = member.node.log_in(0, "ann").await.unwrap();
        fill(&mut ann, |number, text| {
            format!("CREATE TYPE k.u{number} (f{text} int)")
        })
        .await;
        ann.query("CREATE ROLE first").await.unwrap();
        fill(&mut ann, |number, _| format!("CREATE ROLE r{number}")).await;
        for statement in [
            "CREATE ROLE second",
            "GRANT SELECT ON KEYSPACE k TO second",
            "REVOKE CREATE ON ALL ROLES FROM ann",
        ] {
            member.request(One, statement).await.unwrap();
        }
        ann.query("DROP ROLE first").await.unwrap();
    });
}
