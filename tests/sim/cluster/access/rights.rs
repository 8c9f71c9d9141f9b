//! What a role learns from errors and from requests that wait, and what the audit log keeps of its statements.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use messina_sim::machine::Client;
use node_env::injection::Action;
use tokio::time::{sleep, timeout};

use super::{audit, cluster, texts};
use crate::machine::run;

/// A table with masks and a feed, which `ann` may read and write.
async fn create_cards(admin: &mut Client) {
    for statement in [
        "CREATE TABLE k.cards (p int PRIMARY KEY, card text MASKED WITH DEFAULT, l list<int> MASKED WITH DEFAULT, v int) \
         WITH transactional_mode = 'full' AND cdc = {'enabled': true}",
        "GRANT SELECT ON k.cards TO ann",
        "GRANT MODIFY ON k.cards TO ann",
    ] {
        admin.query(statement).await.unwrap();
    }
}

#[test]
fn no_error_quotes_a_masked_value_or_its_length() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let node = &members[0].node;
        let mut admin = node.connect(0).await.unwrap();
        create_cards(&mut admin).await;
        for statement in [
            "INSERT INTO k.cards (p, card, l) VALUES (1, '4111-1', [1, 2, 3])",
            "CREATE FUNCTION k.number(s text) CALLED ON NULL INPUT RETURNS bigint LANGUAGE java AS 'return Long.parseLong(s);'",
            "GRANT EXECUTE ON ALL FUNCTIONS TO ann",
            "GRANT SELECT_MASKED ON k.cards TO ann",
        ] {
            admin.query(statement).await.unwrap();
        }
        let mut ann = node.log_in(0, "ann").await.unwrap();
        let testing = |term: &str| {
            format!(
                "BEGIN TRANSACTION LET r = (SELECT card FROM k.cards WHERE p = 1); \
                 IF {term} > 0 THEN UPDATE k.cards SET v = 1 WHERE p = 1; END IF COMMIT TRANSACTION"
            )
        };
        let delete = "DELETE l[7] FROM k.cards WHERE p = 1";
        let other = "DELETE FROM k.cards WHERE p = 2";
        for (statement, secret) in [
            (testing("k.number(r.card)"), "4111"),
            (testing("blob_as_int(text_as_blob(r.card))"), "(6)"),
            (
                format!("BEGIN TRANSACTION {delete}; COMMIT TRANSACTION"),
                "size 3",
            ),
            (format!("{delete} IF EXISTS"), "size 3"),
            (
                format!("BEGIN BATCH {delete} IF EXISTS; {other}; APPLY BATCH"),
                "size 3",
            ),
        ] {
            let clear = admin.query(&statement).await.unwrap_err();
            let hidden = ann.query(&statement).await.unwrap_err();
            assert!(clear.to_string().contains(secret), "{clear}");
            assert!(!hidden.to_string().contains(secret), "{hidden}");
            assert_eq!(hidden.code(), clear.code(), "{statement}");
        }
    });
}

#[test]
fn the_audit_of_a_table_has_all_that_reaches_it_and_all_administration() {
    const MASK: &str = "CREATE OR REPLACE FUNCTION k.hide(s text) CALLED ON NULL INPUT RETURNS text LANGUAGE java AS 'return null;'";
    const OPEN: &str = "INSERT INTO system_auth.cidr_groups (cidr_group, cidrs) VALUES ('office', {('0.0.0.0', 0)})";
    run(1, async {
        let (_network, members) = cluster(1).await;
        let mut admin = members[0].node.connect(0).await.unwrap();
        for statement in [
            MASK,
            "CREATE TYPE k.address (street text)",
            "CREATE TABLE k.people (p int PRIMARY KEY, v int, name text MASKED WITH k.hide(), home frozen<address>) WITH cdc = {'enabled': true}",
            "CREATE TABLE k.rooms (p int PRIMARY KEY, v int)",
            "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.rooms WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
            "CREATE INDEX named ON k.rooms (v)",
        ] {
            admin.query(statement).await.unwrap();
        }
        for (category, object, statement, expected) in [
            (
                "QUERY",
                "k.people",
                "SELECT v FROM k.people_scylla_cdc_log",
                Some("people"),
            ),
            ("QUERY", "k.people", "SELECT p FROM k.by_v", None),
            ("QUERY", "k.rooms", "SELECT v FROM k.by_v", Some("rooms")),
            ("QUERY", "k.by_v", "SELECT * FROM k.by_v", Some("by_v")),
            ("DDL", "k.people", MASK, Some("people")),
            (
                "DDL",
                "k.people",
                "ALTER TYPE k.address ADD zip int",
                Some("people"),
            ),
            ("DDL", "k.rooms", "ALTER TYPE k.address ADD city text", None),
            ("DDL", "k.rooms", "DROP INDEX k.named", Some("rooms")),
            (
                "DDL",
                "k.rooms",
                "DROP MATERIALIZED VIEW k.by_v",
                Some("rooms"),
            ),
            ("ADMIN", "k.rooms", OPEN, Some("cidr_groups")),
        ] {
            audit(&members[0], category, Some(object));
            admin.query(statement).await.unwrap();
            let records = texts(
                &mut admin,
                "SELECT operation, table_name FROM system.audit_log",
            )
            .await;
            let mut records = records.iter().skip_while(|text| *text != statement);
            assert_eq!(records.nth(1).map(String::as_str), expected, "{statement}");
        }
    });
}

#[test]
fn a_waiting_poll_gets_no_row_that_its_role_may_not_see_any_more() {
    const POLL: &str = "SELECT card FROM CHANGES(k.cards) WHERE position > 0x USING TIMEOUT 1h";
    let denied = Some(ErrorCode::Unauthorized);
    for (change, expected) in [
        ("REVOKE SELECT ON k.cards FROM ann", denied),
        ("ALTER ROLE ann WITH LOGIN = false", denied),
        ("DROP ROLE ann", denied),
        (
            "REVOKE UNMASK ON k.cards FROM ann",
            Some(ErrorCode::Overloaded),
        ),
        ("REVOKE MODIFY ON k.cards FROM ann", None),
    ] {
        run(1, async {
            let (_network, members) = cluster(1).await;
            let node = &members[0].node;
            let mut admin = node.connect(0).await.unwrap();
            create_cards(&mut admin).await;
            admin.query("GRANT UNMASK ON k.cards TO ann").await.unwrap();
            let mut ann = node.log_in(0, "ann").await.unwrap();
            let (response, ()) = tokio::join!(ann.query(POLL), async {
                for statement in [change, "INSERT INTO k.cards (p, card) VALUES (1, 'late')"] {
                    sleep(Duration::from_secs(2)).await;
                    admin.query(statement).await.unwrap();
                }
            });
            let code = response.err().map(|error| error.code().unwrap());
            assert_eq!(code, expected, "{change}");
        });
    }
}

#[rstest::rstest]
#[case::permission("REVOKE SELECT ON k.cards FROM ann", Some("SELECT permission"))]
#[case::mask("REVOKE UNMASK ON k.cards FROM ann", Some("a column was masked"))]
#[case::no_result("REVOKE SELECT ON k.cards FROM ann", None)]
fn an_applied_transaction_withholds_rows_and_never_claims_to_have_failed(
    #[case] change: &str,
    #[case] cause: Option<&str>,
    #[values("v += 1", "v = r.v + 1")] assignment: &str,
) {
    let has_result = cause.is_some();
    let select = if has_result { "SELECT r.card;" } else { "" };
    // With so many conditions, the leader returns the row in either case.
    let statement = format!(
        "BEGIN TRANSACTION LET r = (SELECT * FROM k.cards WHERE p = 1); {select} IF {} THEN \
         UPDATE k.cards USING TIMEOUT 20s SET {assignment} WHERE p = 1; END IF COMMIT TRANSACTION",
        ["r.v >= 0"; 9].join(" AND ")
    );
    run(1, async {
        let (_network, members) = cluster(3).await;
        let mut admin = members[0].node.connect(0).await.unwrap();
        create_cards(&mut admin).await;
        admin.query("GRANT UNMASK ON k.cards TO ann").await.unwrap();
        sleep(Duration::from_secs(5)).await;
        let insert = "INSERT INTO k.cards (p, card, v) VALUES (1, '4111', 0)";
        admin.query(insert).await.unwrap();
        let mut clients = Vec::new();
        for member in &members {
            clients.push(member.node.log_in(0, "ann").await.unwrap());
            let delay = Action::Delay(Duration::from_secs(3));
            member.inject("rpc_send_tablet_operation", delay);
        }
        let requests = join_all(clients.iter_mut().map(|ann| ann.query(&statement)));
        let (responses, ()) = tokio::join!(requests, async {
            sleep(Duration::from_secs(1)).await;
            admin.query(change).await.unwrap();
        });
        // The client of the leader has its response before the change.
        let errors = Vec::from_iter(responses.into_iter().filter_map(Result::err));
        assert_eq!(errors.len(), if has_result { 2 } else { 0 });
        for error in errors {
            let text = error.to_string();
            assert_eq!(error.code(), Some(ErrorCode::WriteTimeout), "{text}");
            assert!(
                text.contains("is applied") && !text.contains("repeat"),
                "{text}"
            );
            assert!(text.contains(cause.unwrap()), "{text}");
        }
        for member in &members {
            member.end_injections();
        }
        let read = "SELECT v FROM k.cards WHERE p = 1";
        assert_eq!(members[0].run(Quorum, read).await, [3]);
    });
}

#[test]
fn a_forwarded_transaction_shows_the_masks_of_its_role() {
    run(1, async {
        let (_network, members) = cluster(3).await;
        let mut admin = members[0].node.connect(0).await.unwrap();
        create_cards(&mut admin).await;
        sleep(Duration::from_secs(5)).await;
        let insert = "INSERT INTO k.cards (p, card, v) VALUES (1, '4111', 0)";
        admin.query(insert).await.unwrap();
        let statement = "BEGIN TRANSACTION LET r = (SELECT * FROM k.cards WHERE p = 1); SELECT r.card; \
                         UPDATE k.cards SET v = r.v + 1 WHERE p = 1; COMMIT TRANSACTION";
        let sent = || -> u64 {
            let nodes = members.iter().map(|member| &member.node.shared.strong);
            nodes.map(|node| node.counters().forwarded.get()).sum()
        };
        let before = sent();
        for member in &members {
            let mut ann = member.node.log_in(0, "ann").await.unwrap();
            assert_eq!(texts(&mut ann, statement).await, ["****"]);
            let mut admin = member.node.connect(0).await.unwrap();
            assert_eq!(texts(&mut admin, statement).await, ["4111"]);
        }
        // Two of the nodes do not lead.
        assert_eq!(sent(), before + 4);
    });
}

#[test]
fn the_audit_names_what_a_statement_names_and_what_was_checked() {
    run(1, async {
        let (_network, members) = cluster(1).await;
        let node = &members[0].node;
        let mut admin = node.connect(0).await.unwrap();
        for statement in [
            "CREATE TABLE k.rooms (p int PRIMARY KEY, v int) WITH cdc = {'enabled': true}",
            "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.rooms WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
            "CREATE INDEX named ON k.rooms (v)",
            "GRANT SELECT ON k.rooms TO ann",
            "GRANT ALTER ON k.rooms TO ann",
        ] {
            admin.query(statement).await.unwrap();
        }
        let mut ann = node.log_in(0, "ann").await.unwrap();
        for (category, statement, expected) in [
            ("QUERY", "SELECT v FROM k.by_v", "by_v rooms"),
            (
                "QUERY",
                "SELECT v FROM CHANGES(k.rooms) WHERE position > now()",
                "rooms",
            ),
            ("DDL", "ALTER TABLE k.rooms ADD w int", "rooms"),
            ("DDL", "DROP INDEX k.named", "named rooms"),
            // Its first statement is denied.
            (
                "AUTH",
                "BEGIN BATCH DELETE FROM k.rooms WHERE p = 1; DELETE FROM k.t WHERE p = 1; APPLY BATCH",
                "rooms t",
            ),
        ] {
            audit(&members[0], category, None);
            assert_eq!(ann.query(statement).await.is_err(), category == "AUTH");
            let select = format!(
                "SELECT table_name FROM system.audit_log WHERE operation = '{statement}' ALLOW FILTERING"
            );
            let mut names = texts(&mut admin, &select).await;
            names.sort();
            assert_eq!(names.join(" "), expected, "{statement}");
        }
    });
}

#[test]
fn a_poll_ends_with_its_rights_although_no_row_comes() {
    const POLL: &str =
        "SELECT k.same(v) FROM CHANGES(k.cards) WHERE position > 0x USING TIMEOUT 1h";
    for change in [
        "REVOKE SELECT ON k.cards FROM ann",
        "REVOKE EXECUTE ON ALL FUNCTIONS FROM ann",
        "DROP ROLE ann",
    ] {
        run(1, async {
            let (_network, members) = cluster(1).await;
            let node = &members[0].node;
            let mut admin = node.connect(0).await.unwrap();
            create_cards(&mut admin).await;
            for statement in [
                "CREATE FUNCTION k.same(v int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return v;'",
                "GRANT EXECUTE ON ALL FUNCTIONS TO ann",
            ] {
                admin.query(statement).await.unwrap();
            }
            let mut ann = node.log_in(0, "ann").await.unwrap();
            // The time is simulated.
            let poll = timeout(Duration::from_secs(10), ann.query(POLL));
            let (response, ()) = tokio::join!(poll, async {
                sleep(Duration::from_secs(2)).await;
                admin.query(change).await.unwrap();
            });
            let code = response.unwrap().unwrap_err().code();
            assert_eq!(code, Some(ErrorCode::Unauthorized), "{change}");
        });
    }
}
