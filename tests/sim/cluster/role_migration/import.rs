//! Imports into a cluster at version 2.

use std::time::Duration;

use futures_util::FutureExt as _;
use node_api::{ImportedRoles, RoleImport};
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use node_rpc::simulation::SimNetwork;
use tokio::time::sleep;

use super::{VERSION_1, VERSION_2, assert_refused, lists, load_many_roles, machine, query, rows};
use crate::cluster::{Member, cluster_of};
use crate::machine::run;

const LOAD: &str = "INSERT INTO system_auth.roles (role, is_superuser) VALUES ('eve', true)";

pub(super) async fn new_node() -> Member {
    let member = Member::start(1, machine(&SimNetwork::new(SeededRng::new(1)), 1)).await;
    sleep(Duration::from_secs(1)).await;
    member
}

pub(super) async fn import(member: &Member, skip_invalid: bool) -> Result<ImportedRoles, String> {
    let how = RoleImport {
        skip_invalid,
        dry_run: false,
    };
    messina::import_roles(member.node.shared.clone(), how)
        .await
        .map_err(|error| error.to_string())
}

#[test]
fn all_problems_are_reported_before_anything_changes() {
    run(1, async {
        let node = &new_node().await;
        query(node, "CREATE ROLE a; CREATE ROLE b; GRANT a TO b").await;
        let before = rows(node, VERSION_2).await;
        for row in [
            "system_auth.roles (role, member_of) VALUES ('a', {'b', 'nobody'})",
            "system_auth.roles (role, can_login) VALUES ('cassandra', false)",
            "system_auth.roles (role, member_of, salted_hash) VALUES ('c', {'b'}, '$1$secret')",
            "system_auth.role_members (role, member) VALUES ('cassandra', 'c')",
            "system_auth.role_permissions (role, resource, permissions) VALUES ('c', 'data', {'SELECT'})",
            "system_auth.role_permissions (role, resource, permissions) VALUES ('c', 'data/gone', {'SELECT'})",
            "system_auth.role_permissions (role, resource, permissions) VALUES ('c', 'data/system', {'MODIFY'})",
            "system_auth.role_permissions (role, resource, permissions) VALUES ('c', 'functions/k/f[]', {'EXECUTE'})",
            "system_auth.role_permissions (role, resource, permissions) VALUES ('c', 'roles', {'FLY'})",
            "system_auth.role_attributes (role, name, value) VALUES ('b', 'service_level', 'slow')",
            "system_auth.role_attributes (role, name, value) VALUES ('c', 'service_level', 'quick')",
            "system_distributed.service_levels (service_level, timeout) VALUES ('quick', 1s)",
        ] {
            query(node, &format!("INSERT INTO {row}")).await;
        }
        let error = import(node, false).await.unwrap_err();
        let problems = [
            "cycle",
            "nobody doesn't",
            "Invalid hashed",
            "role_members",
            "<keyspace gone>",
            "MODIFY cannot",
            "<function k.f()>",
            "FLY",
            "slow doesn't",
        ];
        assert!(
            problems.iter().all(|one| error.contains(one)) && !error.contains("secret"),
            "{error}"
        );
        assert_eq!(rows(node, VERSION_2).await, before);

        let done = import(node, true).await.unwrap();
        assert_eq!(
            [
                done.roles,
                done.memberships,
                done.grants,
                done.attributes,
                done.service_levels
            ],
            [1; 5]
        );
        assert_eq!(done.skipped, problems.len());
        let of_c = "LIST ALL OF c; LIST ATTACHED SERVICE LEVEL OF c; SELECT salted_hash FROM system.roles WHERE role = 'c'";
        assert_eq!(
            query(node, of_c).await,
            ["c", "c", "<all keyspaces>", "SELECT", "c", "quick"]
        );
        assert_eq!(rows(node, VERSION_1).await, rows(node, VERSION_2).await);
        assert!(
            import(node, true)
                .await
                .unwrap_err()
                .contains("nothing to import")
        );
    });
}

/// Statements are the model: what they make of random grants, the import makes of their dump.
#[test]
fn a_dump_gives_the_roles_that_it_was_made_of() {
    for seed in crate::seeds(4) {
        run(seed, async {
            let (source, target, mut rng) =
                (new_node().await, new_node().await, SeededRng::new(seed));
            let mut client = source.node.connect(0).await.unwrap();
            for _ in 0..60 {
                let (one, other) = (rng.below(5), rng.below(5));
                let statement = match rng.below(7) {
                    0 | 1 => format!("CREATE ROLE r{one} WITH OPTIONS = {{'a': '{other}'}}"),
                    2 | 3 => format!("GRANT r{one} TO r{other}"),
                    4 => format!("GRANT ALTER ON ROLE r{one} TO r{other}"),
                    5 => format!("CREATE SERVICE LEVEL l{one} WITH shares = {other}"),
                    _ => format!("ATTACH SERVICE LEVEL l{one} TO r{other}"),
                };
                drop(client.query(&statement).await);
            }
            for table in VERSION_1 {
                for row in query(&source, &format!("SELECT JSON * FROM {table}")).await {
                    query(&target, &format!("INSERT INTO {table} JSON '{row}'")).await;
                }
            }
            assert!(import(&target, false).await.unwrap().memberships > 0);
            assert_eq!(
                rows(&target, VERSION_2).await,
                rows(&source, VERSION_2).await
            );
            assert_eq!(lists(&target).await, lists(&source).await);
        });
    }
}

#[test]
fn an_import_that_a_crash_interrupts_is_finished_by_the_next() {
    run(1, async {
        let node = new_node().await;
        load_many_roles(&node).await;
        let mut states = node.node.shared.published.subscribe();
        tokio::select! {
            biased;
            _ = states.changed() => {}
            done = import(&node, false).boxed_local() => panic!("one command has imported {done:?}"),
        }
        let node = node.crash_and_start(&mut SeededRng::new(1)).await;
        assert!((1..300).contains(&import(&node, false).await.unwrap().roles));
        assert_eq!(
            query(&node, "SELECT role FROM system.roles").await.len(),
            301
        );
    });
}

#[test]
fn only_plain_writes_of_superusers_are_loaded() {
    run(1, async {
        let (_network, open) = cluster_of(1, 1, &[]).await;
        assert_refused(&open[0], LOAD, "set the option authenticator").await;
        assert!(
            import(&open[0], false)
                .await
                .unwrap_err()
                .contains("set the option authenticator")
        );

        let node = &new_node().await;
        query(node, "CREATE USER ann WITH PASSWORD 'ann'; GRANT ALL ON ALL KEYSPACES TO ann; \
            CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}; CREATE TABLE k.t (p int PRIMARY KEY)").await;
        let mut ann = node.node.log_in(0, "ann").await.unwrap();
        for statement in [LOAD, "TRUNCATE system_auth.roles"] {
            assert!(
                ann.query(statement)
                    .await
                    .unwrap_err()
                    .to_string()
                    .contains("Only superusers")
            );
        }
        for (statement, why) in [
            (format!("{LOAD} IF NOT EXISTS"), "remove IF and USING"),
            (format!("{LOAD} USING TTL 5"), "remove IF and USING"),
            (
                format!("BEGIN BATCH {LOAD}; INSERT INTO k.t (p) VALUES (1) APPLY BATCH"),
                "and to others",
            ),
            (LOAD.replace("system_auth", "system"), "not user-modifiable"),
            (
                "DELETE FROM system_auth.roles WHERE role = 'ann'".to_owned(),
                "use DROP",
            ),
        ] {
            assert_refused(node, &statement, why).await;
        }
        assert_eq!(rows(node, VERSION_1).await, rows(node, VERSION_2).await);

        // The later write wins, also from a client whose clock is behind.
        let late = "BEGIN BATCH USING TIMESTAMP 5 UPDATE system_auth.roles SET is_superuser = false WHERE role = 'eve' APPLY BATCH";
        assert_eq!(
            query(
                node,
                &format!("{LOAD}; {late}; SELECT toJson(is_superuser) FROM system_auth.roles")
            )
            .await,
            ["false"]
        );
    });
}

#[test]
fn a_node_that_lags_lets_no_former_superuser_load_rows() {
    run(1, async {
        let (_network, members) = super::at_version_1(3, Default::default()).await;
        query(&members[0], "CREATE USER ann WITH PASSWORD 'ann' SUPERUSER").await;
        let mut ann = members[2].node.log_in(0, "ann").await.unwrap();
        members[2].inject("rpc_receive_group0", Action::Fail);
        query(&members[0], "ALTER USER ann NOSUPERUSER").await;
        let heal = sleep(Duration::from_secs(1)).map(|()| members[2].end_injections());
        let error = tokio::join!(ann.query(LOAD), heal).0.unwrap_err();
        assert!(error.to_string().contains("lost its rights"), "{error}");
    });
}
