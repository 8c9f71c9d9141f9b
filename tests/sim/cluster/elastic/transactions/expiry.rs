//! What one request has seen expire, no later one sees alive.

use cql_protocol::{ErrorCode, OutgoingParameters, Version};
use cql_types::Consistency::Quorum;
use messina_tests::client::Connection;
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong_times::SKEW;
use super::{Bank, LOCK, PREPARE, SEND_OPERATION, select, transaction};
use crate::machine::run;

const HOUR: i64 = 3_600_000_000;

fn hold(key: i32, ttl: u32) -> String {
    format!("UPDATE k.t USING TTL {ttl} SET v = 1 WHERE p = {key}")
}

/// A simulated node has no task that follows its wall clock.
fn set_clock_ahead(bank: &Bank, number: u8) {
    let member = bank.node(number);
    let clock = &member.node.shared.env.clock;
    let before = clock.expiry_seconds();
    member.machine.sim.clock.jump_wall_micros(SKEW);
    clock.follow_wall();
    assert!(clock.expiry_seconds() > before);
}

/// Makes a hold permanent. It writes a reference, so it takes the lock.
fn buy(key: i32) -> String {
    transaction(&format!(
        "LET seat = (SELECT v FROM k.t WHERE p = {key}); SELECT seat.v; \
         IF seat.v = 1 THEN UPDATE k.t USING TIMEOUT 20s SET v = seat.v + 1 WHERE p = {key}; END IF"
    ))
}

#[rstest::rstest]
#[case::lock(1, LOCK)]
#[case::write(1, PREPARE)]
#[case::forwarded(3, SEND_OPERATION)]
fn a_delayed_transaction_finds_no_hold_that_was_seen_expired(
    #[case] number: u8,
    #[case] point: &'static str,
) {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(number), bank.from);
        node.run(Quorum, &hold(key, 3)).await;
        let (delay, once) = (Action::Delay(6 * SECOND), Times::Once { skip: 0 });
        let injections = &node.node.shared.env.injections;
        (injections.enable(point, delay, once, Parameters::new())).unwrap();
        let reading = async {
            sleep(4 * SECOND).await;
            bank.node(2).run(Quorum, &select(key)).await
        };
        let buying = buy(key);
        let (_, seen) = tokio::join!(node.run(Quorum, &buying), reading);
        assert!(seen.is_empty(), "{seen:?}");
        assert!(node.run(Quorum, &select(key)).await.is_empty());
    });
}

/// The result of DISTINCT lacks the cell by which its row exists.
#[rstest::rstest]
#[case::lock(1, LOCK)]
#[case::write(1, PREPARE)]
#[case::forwarded(3, SEND_OPERATION)]
fn a_delayed_transaction_finds_no_partition_that_was_seen_expired(
    #[case] number: u8,
    #[case] point: &'static str,
) {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(number), bank.from);
        node.run(Quorum, &hold(key, 3)).await;
        let (delay, once) = (Action::Delay(6 * SECOND), Times::Once { skip: 0 });
        let injections = &node.node.shared.env.injections;
        (injections.enable(point, delay, once, Parameters::new())).unwrap();
        let reading = async {
            sleep(4 * SECOND).await;
            bank.node(2).run(Quorum, &select(key)).await
        };
        let replacing = transaction(&format!(
            "SELECT DISTINCT p FROM k.t WHERE p = {key}; \
             UPDATE k.t USING TIMEOUT 20s SET v = 2 WHERE p = {key};"
        ));
        let (found, seen) = tokio::join!(node.run(Quorum, &replacing), reading);
        assert!(seen.is_empty() && found.is_empty(), "{seen:?}, {found:?}");
    });
}

#[rstest::rstest]
fn what_a_fast_clock_has_seen_expire_stays_expired(
    #[values("read", "scan", "condition", "transaction")] kind: &'static str,
    #[values(false, true)] loses_leader: bool,
) {
    run(1, async {
        let mut bank = Bank::new(InjectedBugs::NONE).await;
        let key = bank.from;
        set_clock_ahead(&bank, 3);
        sleep(2 * SECOND).await;
        bank.node(2).run(Quorum, &hold(key, 7)).await;
        assert_eq!(bank.node(2).run(Quorum, &select(key)).await, [1]);
        let statement = match kind {
            "read" => select(key),
            "scan" => "SELECT v FROM k.t".to_owned(),
            "condition" => format!("UPDATE k.t SET v = 2 WHERE p = {key} IF v = 1"),
            _ => buy(key),
        };
        let mut client = bank.node(3).node.connect(0).await.unwrap();
        let parameters = OutgoingParameters::new(Quorum);
        client.query_with(&statement, &parameters).await.unwrap();
        drop(client);
        if loses_leader {
            bank.cluster.kill(1).await;
            sleep(3 * SECOND).await;
        }
        let node = bank.node(2);
        assert!(node.run(Quorum, &select(key)).await.is_empty());
        node.run(Quorum, &buy(key)).await;
        assert!(node.run(Quorum, &select(key)).await.is_empty());
    });
}

#[test]
fn a_client_that_says_what_time_it_is_expires_nothing() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(3), bank.from);
        node.run(Quorum, &hold(key, 10)).await;
        let pipe = node.node.pipe(0, 1 << 10);
        let mut client = Connection::start(pipe, Version::V5, None).await.unwrap();
        let later = node.node.shared.env.clock.expiry_seconds().after(15);
        let mut parameters = OutgoingParameters::new(Quorum);
        parameters.now = Some(later.0.try_into().unwrap());
        for statement in [
            select(key),
            format!("UPDATE k.t SET v = 3 WHERE p = {key} IF v = 7"),
            transaction(&format!("{};", select(key))),
        ] {
            let response = client.query_with(&statement, &parameters).await.unwrap();
            let warnings = response.warnings.join("\n");
            assert!(
                warnings.contains("now_in_seconds was ignored"),
                "{statement}"
            );
            assert_eq!(bank.node(2).run(Quorum, &select(key)).await, [1]);
        }
    });
}

#[rstest::rstest]
#[case::table_first("k.t", "k.by_v")]
#[case::view_first("k.by_v", "k.t")]
fn a_cell_and_its_copy_in_a_view_expire_together(#[case] first: &str, #[case] second: &str) {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let view = "CREATE MATERIALIZED VIEW k.by_v AS SELECT p, v FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
        bank.node(2).run(Quorum, view).await;
        set_clock_ahead(&bank, 3);
        sleep(4 * SECOND).await;
        bank.node(2).run(Quorum, &hold(bank.from, 12)).await;
        let is_shown = async |number: u8, table: &str| {
            let read = format!("SELECT v FROM {table} WHERE p = {} AND v = 1", bank.from);
            let read = read + " ALLOW FILTERING";
            !bank.node(number).run(Quorum, &read).await.is_empty()
        };
        assert!(is_shown(2, second).await);
        while is_shown(3, first).await {
            sleep(SECOND / 4).await;
        }
        sleep(SECOND / 4).await;
        assert!(!is_shown(2, second).await);
    });
}

#[test]
fn only_the_first_read_of_an_expired_cell_writes_an_entry() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let node = bank.node(1);
        let entries_of_reads = async || {
            let entries = || node.node.shared.strong.counters().entries_applied.get();
            sleep(SECOND).await;
            let before = entries();
            for _ in 0..4 {
                sleep(2 * SECOND).await;
                node.run(Quorum, &select(bank.from)).await;
                node.run(Quorum, &buy(bank.to)).await;
            }
            entries() - before
        };
        let delete = format!("DELETE FROM k.t WHERE p = {}", bank.from);
        node.run(Quorum, &delete).await;
        assert_eq!(entries_of_reads().await, 0);
        node.run(Quorum, &hold(bank.from, 3)).await;
        assert_eq!(entries_of_reads().await, 1);
    });
}

#[rstest::rstest]
fn a_node_that_starts_with_a_wrong_clock_expires_nothing(#[values(HOUR, -HOUR)] jump: i64) {
    run(1, async {
        let mut bank = Bank::new(InjectedBugs::NONE).await;
        let key = bank.from;
        bank.node(2).run(Quorum, &hold(key, 600)).await;
        let machine = bank.cluster.kill(1).await;
        machine.sim.clock.jump_wall_micros(jump);
        bank.cluster.start(1, machine).await;
        for _ in 0..40 {
            let _may_be_refused = bank.node(1).request(Quorum, &hold(key, 600)).await;
            for number in [1, 2] {
                let seen = bank.node(number).request(Quorum, &select(key)).await;
                assert!(
                    seen.as_ref().ok().is_none_or(|seen| *seen == [1]),
                    "{seen:?}"
                );
            }
            sleep(SECOND / 8).await;
        }
        assert_eq!(bank.node(3).run(Quorum, &select(key)).await, [1]);
    });
}

#[rstest::rstest]
#[case::read("SELECT v FROM k.t WHERE p = 1 USING TIMEOUT 20s")]
#[case::write("UPDATE k.t USING TIMEOUT 20s SET v = 1 WHERE p = 1")]
fn a_node_that_starts_alone_does_not_blame_its_clock(#[case] statement: &'static str) {
    run(1, async {
        let mut bank = Bank::new(InjectedBugs::NONE).await;
        let machine = bank.cluster.kill(1).await;
        for number in [2, 3] {
            bank.cluster.kill(number).await;
        }
        bank.cluster.start(1, machine).await;
        let error = bank.node(1).request(Quorum, statement).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Unavailable), "{error}");
    });
}
