//! Version 1 of roles and service levels, its upgrade, and imports through its tables.

mod import;

use std::time::Duration;

use messina::begin_role_upgrade;
use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_env::{InjectedBugs, SeededRng};
use node_rpc::simulation::SimNetwork;
use system_tables::catalog;
use tokio::time::sleep;

use super::{HEAL_TIMEOUT, Member};
use crate::machine::{Machine, run};

const VERSION_1: [&str; 5] = [
    "system_auth.roles",
    "system_auth.role_members",
    "system_auth.role_attributes",
    "system_auth.role_permissions",
    "system_distributed.service_levels",
];
const VERSION_2: [&str; 5] = [
    "system.roles",
    "system.role_members",
    "system.role_attributes",
    "system.role_permissions",
    "system.service_levels_v2",
];

const BEFORE_COPY: &str = "role_upgrade_before_copy";

/// Runs statements, separated by `; `, and gives the cells of all.
async fn query(member: &Member, statements: &str) -> Vec<String> {
    let (mut client, mut cells) = (member.node.connect(0).await.unwrap(), Vec::new());
    for statement in statements.split("; ") {
        let response = client
            .query(statement)
            .await
            .unwrap_or_else(|error| panic!("{statement}: {error}"));
        let found = response.cells().into_iter().flatten().flatten();
        cells.extend(found.map(|cell| String::from_utf8_lossy(&cell).into_owned()));
    }
    cells
}

async fn assert_refused(member: &Member, statement: &str, why: &str) {
    let error = member
        .node
        .connect(0)
        .await
        .unwrap()
        .query(statement)
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains(why), "{statement}: {error}");
}

async fn rows(member: &Member, tables: [&str; 5]) -> Vec<String> {
    query(
        member,
        &tables
            .map(|table| format!("SELECT JSON * FROM {table}"))
            .join("; "),
    )
    .await
}

async fn lists(member: &Member) -> Vec<String> {
    query(member, "LIST ROLES; LIST ALL PERMISSIONS; LIST ALL SERVICE LEVELS; LIST ALL ATTACHED SERVICE LEVELS").await
}

async fn versions(member: &Member) -> Vec<String> {
    query(member, "SELECT upgrade_state FROM system.topology LIMIT 1; \
        SELECT value FROM system.scylla_local WHERE key IN ('auth_version', 'service_level_version')").await
}

fn machine(network: &SimNetwork, number: u8) -> Machine {
    Machine::in_network(network, number, 1).with_logins()
}

/// A cluster that was founded with `consistent_cluster_management: false`, and restarted with `true`.
async fn at_version_1(nodes: u8, bugs: InjectedBugs) -> (SimNetwork, Vec<Member>) {
    let network = SimNetwork::new(SeededRng::new(1));
    let mut founder = machine(&network, 1);
    (
        founder.bugs,
        founder.options.group0.consistent_cluster_management,
    ) = (bugs, false);
    let mut founder = Member::start(1, founder).await;
    founder.machine.options.group0.consistent_cluster_management = true;
    let mut members = vec![founder.crash_and_start(&mut SeededRng::new(1)).await];
    for number in 2..=nodes {
        members.push(Member::start(number, machine(&network, number)).await);
    }
    sleep(HEAL_TIMEOUT).await;
    (network, members)
}

#[test]
fn a_session_outlives_the_upgrade_but_not_the_row_of_its_role() {
    const READ: &str = "SELECT key FROM system.local";
    run(1, async {
        let (_network, members) = at_version_1(1, InjectedBugs::default()).await;
        let insert = format!(
            "INSERT INTO system_auth.roles (role, can_login, salted_hash) VALUES ('ann', true, '{}')",
            messina_tests::client::cheap_hash("ann")
        );
        query(&members[0], &insert).await;
        let mut former = members[0].node.log_in(0, "ann").await.unwrap();
        let delete = "DELETE FROM system_auth.roles WHERE role = 'ann'";
        query(&members[0], &format!("{delete}; {insert}")).await;
        former.query(READ).await.unwrap_err();
        let mut current = members[0].node.log_in(0, "ann").await.unwrap();
        upgrade(&members[0]).await;
        assert_eq!(versions(&members[0]).await[0], "done");
        current.query(READ).await.unwrap();
    });
}

async fn upgrade(member: &Member) {
    begin_role_upgrade(member.node.shared.clone())
        .await
        .unwrap();
    sleep(HEAL_TIMEOUT).await;
}

/// Uses every statement that writes to the tables, and leaves a role and a service level of that name.
async fn use_every_statement(member: &Member, name: &str) {
    let statements = "CREATE KEYSPACE $ WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}; \
        CREATE TABLE $.t (p int PRIMARY KEY); CREATE ROLE $ WITH HASHED PASSWORD = '#'; \
        ALTER ROLE $ WITH LOGIN = true AND OPTIONS = {'a': 'b'}; CREATE ROLE $_group; CREATE ROLE $_gone; \
        GRANT $_group TO $; GRANT $_gone TO $; REVOKE $_gone FROM $; DROP ROLE $_gone; \
        GRANT SELECT, MODIFY ON KEYSPACE $ TO $_group; REVOKE MODIFY ON KEYSPACE $ FROM $_group; \
        GRANT MODIFY ON $.t TO $; DROP TABLE $.t; ADD IDENTITY 'spiffe://$' TO ROLE '$'; \
        CREATE SERVICE LEVEL $ WITH shares = 7; ALTER SERVICE LEVEL $ WITH timeout = 3s; CREATE SERVICE LEVEL $_gone; \
        ATTACH SERVICE LEVEL $_gone TO $; DETACH SERVICE LEVEL FROM $; DROP SERVICE LEVEL $_gone; ATTACH SERVICE LEVEL $ TO $";
    query(
        member,
        &statements
            .replace('$', name)
            .replace('#', &messina_tests::client::cheap_hash(name)),
    )
    .await;
    member.node.log_in(0, name).await.unwrap();
    assert_eq!(
        query(member, &format!("LIST ALL OF {name}")).await[2..],
        [&format!("<keyspace {name}>"), "SELECT"]
    );
    assert_eq!(
        query(member, &format!("LIST ATTACHED SERVICE LEVEL OF {name}")).await,
        [name, name]
    );
}

/// More roles than one command takes.
async fn load_many_roles(member: &Member) {
    for batch in 0..6 {
        let inserts = (0..50).map(|role| {
            format!("INSERT INTO system_auth.roles (role) VALUES ('{batch}{role:0>240}');")
        });
        query(
            member,
            &format!(
                "BEGIN UNLOGGED BATCH {}APPLY BATCH",
                String::from_iter(inserts)
            ),
        )
        .await;
    }
}

#[test]
fn both_versions_have_the_same_columns() {
    let columns = |name: &str| {
        let (keyspace, table) = name.split_once('.').unwrap();
        catalog::find_by_name(keyspace, table)
            .unwrap()
            .schema()
            .columns()
    };
    assert_eq!(VERSION_1.map(columns), VERSION_2.map(columns));
}

#[test]
fn every_statement_works_before_and_after_the_upgrade_without_a_restart() {
    run(1, async {
        let (network, mut members) = at_version_1(2, InjectedBugs::NONE).await;
        for member in &members {
            use_every_statement(member, &format!("old{}", member.number)).await;
            assert_eq!(versions(member).await, ["not_upgraded", "1", "1"]);
            assert_eq!(rows(member, VERSION_2).await, [""; 0]);
        }
        let (old, listed) = (rows(&members[0], VERSION_1).await, lists(&members[0]).await);
        upgrade(&members[1]).await;
        for member in &members {
            assert_eq!(versions(member).await, ["done", "2", "2"]);
            assert_eq!(rows(member, VERSION_2).await, old);
            assert_eq!(lists(member).await, listed);
        }
        for member in &members {
            use_every_statement(member, &format!("new{}", member.number)).await;
        }
        query(&members[0], "DROP ROLE old1; DROP SERVICE LEVEL old1").await;
        let (new, listed) = (rows(&members[0], VERSION_2).await, lists(&members[0]).await);
        assert!(!listed.contains(&"old1".to_owned()));

        // Neither a second upgrade, nor a snapshot, nor an import reads the old rows.
        upgrade(&members[0]).await;
        let now = node_env::Clock::wall_micros(&*members[0].machine.sim.clock);
        members
            .push(Member::start(3, machine(&network, 3).joining([super::address(1)], now)).await);
        let load = "INSERT INTO system_auth.roles (role) VALUES ('imported')";
        for member in &members {
            assert_refused(member, load, "first TRUNCATE system_auth.roles").await;
            assert!(
                import::import(member, false)
                    .await
                    .unwrap_err()
                    .contains("first TRUNCATE")
            );
            assert_eq!(rows(member, VERSION_1).await, old);
            assert_eq!(lists(member).await, listed);
        }
        query(
            &members[2],
            &VERSION_1
                .map(|table| format!("TRUNCATE {table}"))
                .join("; "),
        )
        .await;
        assert_eq!(rows(&members[2], VERSION_1).await, new);
        query(&members[2], load).await;
        assert_eq!(import::import(&members[0], false).await.unwrap().roles, 1);

        let describe = VERSION_2
            .map(|table| format!("DESCRIBE TABLE {table}"))
            .join("; ");
        assert_eq!(
            query(&members[0], &describe).await,
            query(&import::new_node().await, &describe).await
        );
    });
}

#[test]
fn the_next_leader_finishes_the_copy_once_all_nodes_are_up() {
    run(1, async {
        let (_network, mut members) = at_version_1(3, InjectedBugs::NONE).await;
        use_every_statement(&members[1], "ann").await;
        load_many_roles(&members[1]).await;
        let leads = |member: &Member| {
            member.node.shared.group0.leader() == member.node.shared.published.load().local.host_id
        };
        let mut leader = members.remove(members.iter().position(leads).unwrap());
        leader
            .node
            .shared
            .env
            .injections
            .enable(
                BEFORE_COPY,
                Action::AwaitMessage,
                Times::Once { skip: 2 },
                Parameters::new(),
            )
            .unwrap();
        upgrade(&members[0]).await;
        let copied = rows(&members[0], VERSION_2).await;
        assert!((1..300).contains(&copied.len()), "{}", copied.len());
        leader
            .machine
            .crash(Some(leader.node), Crash::Process, 1)
            .await;
        sleep(2 * HEAL_TIMEOUT).await;

        assert_eq!(
            versions(&members[0]).await,
            ["build_coordinator_state", "1", "1"]
        );
        assert_eq!(rows(&members[0], VERSION_2).await, copied);
        members[1].node.log_in(0, "ann").await.unwrap();
        for change in [
            "CREATE ROLE bob",
            "DROP SERVICE LEVEL ann",
            "TRUNCATE system_auth.roles",
            "DELETE FROM system_auth.roles WHERE role = 'ann'",
        ] {
            assert_refused(&members[0], change, "while they are upgraded").await;
        }
        // DDL goes on, and with it grants come and go.
        query(&members[0], "DROP KEYSPACE ann; CREATE KEYSPACE bob WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}").await;
        let old = rows(&members[0], VERSION_1).await;
        members.push(Member::start(leader.number, leader.machine).await);
        sleep(HEAL_TIMEOUT).await;
        for member in &members {
            assert_eq!(versions(member).await, ["done", "2", "2"]);
            assert_eq!(rows(member, VERSION_2).await, old);
        }
    });
}

#[test]
fn no_change_that_is_acknowledged_around_the_upgrade_is_lost() {
    run(1, async {
        let (_network, members) = at_version_1(2, InjectedBugs::NONE).await;
        let (mut client, mut created) = (members[1].node.connect(0).await.unwrap(), Vec::new());
        for number in 0..8 {
            let create = format!("CREATE SERVICE LEVEL level{number}");
            let begin = async {
                if number == 3 {
                    begin_role_upgrade(members[0].node.shared.clone())
                        .await
                        .unwrap();
                }
            };
            match tokio::join!(client.query(&create), begin).0 {
                Ok(_) => created.push(format!("level{number}")),
                Err(_) => sleep(Duration::from_secs(2)).await,
            }
        }
        let mut found = query(
            &members[0],
            "SELECT service_level FROM system.service_levels_v2",
        )
        .await;
        found.sort();
        assert!(created.len() >= 7);
        assert_eq!(found, created);
    });
}

#[test]
fn a_version_that_is_switched_before_the_last_row_is_found() {
    let loses_roles = |bugs| {
        run(1, async {
            let (_network, members) = at_version_1(1, bugs).await;
            load_many_roles(&members[0]).await;
            let before = lists(&members[0]).await;
            upgrade(&members[0]).await;
            members[0].node.connect(0).await.is_err() || lists(&members[0]).await != before
        })
    };
    assert!(!loses_roles(InjectedBugs::NONE));
    assert!(loses_roles(InjectedBugs::only(
        node_group0::bugs::SwitchVersionEarly
    )));
}

#[test]
fn invalid_rows_get_neither_into_force_nor_into_version_2() {
    run(1, async {
        let (_network, members) = at_version_1(1, InjectedBugs::NONE).await;
        let node = &members[0];
        for (statement, why) in [
            (
                "UPDATE system_auth.roles SET salted_hash = 'x' WHERE role = 'cassandra'",
                "Invalid hashed password",
            ),
            (
                "INSERT INTO system_auth.role_attributes (role, name) VALUES ('cassandra', 'a')",
                "has no value",
            ),
            (
                "UPDATE system_distributed.service_levels SET shares = 0 WHERE service_level = 'a'",
                "shares must be",
            ),
            (
                "UPDATE system_distributed.service_levels SET timeout = 1mo WHERE service_level = 'a'",
                "timeout must be",
            ),
            (
                "UPDATE system_distributed.service_levels SET workload_type = 'x' WHERE service_level = 'a'",
                "workload_type",
            ),
            ("TRUNCATE system_auth.roles", "are in force"),
        ] {
            assert_refused(node, statement, why).await;
        }
        query(
            node,
            "INSERT INTO system_auth.roles (role, member_of) VALUES ('a', {'a'})",
        )
        .await;
        assert!(
            import::import(node, true)
                .await
                .unwrap_err()
                .contains("are in force")
        );
        let error = begin_role_upgrade(node.node.shared.clone())
            .await
            .unwrap_err();
        assert!(error.to_string().contains("cycle"), "{error}");
        query(node, "DROP ROLE a").await;
        upgrade(node).await;
        assert_eq!(versions(node).await, ["done", "2", "2"]);
    });
}

#[test]
fn a_revoked_grant_on_a_function_does_not_return() {
    run(1, async {
        let (_network, mut members) = at_version_1(1, InjectedBugs::default()).await;
        let statements = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}; CREATE ROLE ann; \
            CREATE FUNCTION k.f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return a;'; \
            INSERT INTO system_auth.role_permissions (role, resource, permissions) \
            VALUES ('ann', 'functions/k/f[org.apache.cassandra.db.marshal.Int32Type]', {'EXECUTE'}); \
            REVOKE EXECUTE ON FUNCTION k.f(int) FROM ann";
        query(&members[0], statements).await;
        let member = members
            .remove(0)
            .crash_and_start(&mut SeededRng::new(1))
            .await;
        assert_eq!(query(&member, "LIST ALL OF ann").await, [""; 0]);
    });
}
