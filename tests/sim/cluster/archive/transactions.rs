//! All parts of a transaction have one time in the archive, and no later write comes before it.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::{One, Quorum};
use node_archive::{Base, Index, Scope, Span};
use node_env::injection::Action;
use node_env::{InjectedBugs, SeededRng};
use node_repository::SimStores;
use tokio::time::sleep;

use super::super::Member;
use super::{
    BackupChange, UPLOADED, archiving_with, base_backups, between_writes, change, keys_below,
    mutations, now, open,
};
use crate::machine::run;

const SECOND: Duration = Duration::from_secs(1);
const RESOLVE: &str = "transaction_before_resolve";

/// So many partitions have leaders on all nodes.
const KEYS: i32 = 12;

async fn start(bugs: InjectedBugs) -> (SimStores, Vec<Member>, Base) {
    let started = archiving_with(1, 3, bugs).await;
    for definition in [
        "CREATE KEYSPACE s WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3} AND tablets = {'initial': 4} AND consistency = 'global'",
        "CREATE TABLE s.t (p int PRIMARY KEY)",
    ] {
        started.1[0].request(One, definition).await.unwrap();
    }
    sleep(5 * SECOND).await;
    started
}

async fn insert_all(member: &Member, (begin, end): (&str, &str)) {
    let inserts =
        String::from_iter((0..KEYS).map(|key| format!("INSERT INTO s.t (p) VALUES ({key}); ")));
    member
        .request(Quorum, &format!("{begin} {inserts} {end}"))
        .await
        .unwrap();
}

async fn count(member: &Member, base: Base, time: i64) -> usize {
    keys_below(
        &mutations(&open(member).await, base, time, "s.t").await,
        KEYS,
    )
    .len()
}

#[test]
fn parts_that_are_resolved_late_keep_the_time_of_their_transaction() {
    for bugs in [
        InjectedBugs::NONE,
        InjectedBugs::only(node_strong::bugs::ArchiveTransactionInParts),
    ] {
        run(1, async {
            let (_server, mut members, base) = start(bugs).await;
            members[1].inject(RESOLVE, Action::Fail);
            let before = between_writes(&members[0]).await;
            insert_all(&members[0], ("BEGIN TRANSACTION", "COMMIT TRANSACTION")).await;
            let after = between_writes(&members[0]).await;
            sleep(UPLOADED / 2).await;
            assert!(members[0].node.shared.archive.finish(5 * SECOND).await);
            let index = Index::load(&open(&members[0]).await, base.timeline)
                .await
                .unwrap();
            let span = Span::of(&[index], &[base], &Scope::default());
            assert_eq!(span.choose(after, &[base]), None);
            let restarted = members
                .remove(1)
                .crash_and_start(&mut SeededRng::new(1))
                .await;
            sleep(UPLOADED / 2).await;
            assert_eq!(count(&restarted, base, before).await, 0);
            assert_eq!(count(&restarted, base, after).await == 12, !bugs.any());
        });
    }
}

#[test]
fn a_transaction_that_is_blocked_during_a_base_backup_is_restored_from_it() {
    run(1, async {
        let (_server, members, _) = start(InjectedBugs::NONE).await;
        for member in &members {
            member.inject(RESOLVE, Action::Fail);
        }
        insert_all(&members[0], ("BEGIN TRANSACTION", "COMMIT TRANSACTION")).await;
        sleep(UPLOADED).await;
        change(&members[0], BackupChange::Request).await;
        // The backup first waits two minutes for the archive, which the transaction holds back.
        sleep(UPLOADED * 6).await;
        let base = base_backups(&members[0]).await.pop().unwrap();
        members.iter().for_each(Member::end_injections);
        sleep(5 * SECOND).await;
        let after = between_writes(&members[0]).await;
        sleep(UPLOADED).await;
        assert_eq!(count(&members[0], base, after).await, 12);
        // The transaction is older than what a drained backup replays.
        let drained = Base {
            lacks_cut: false,
            ..base
        };
        assert_eq!(count(&members[0], drained, after).await, 0);
    });
}

#[test]
fn a_slow_clock_puts_neither_a_part_nor_a_later_write_before_a_transaction() {
    run(1, async {
        let (_server, members, base) = start(InjectedBugs::NONE).await;
        members[1].machine.sim.clock.jump_wall_micros(4_000_000);
        members[1].node.shared.env.clock.follow_wall();
        let (member, before) = (&members[0], now(&members[0]));
        assert!(now(&members[1]) - before > 3_000_000);
        insert_all(member, ("BEGIN BATCH", "APPLY BATCH")).await;
        member.insert(Quorum, "s.t", 0).await.unwrap();
        sleep(UPLOADED / 2).await;
        let mut counts = BTreeSet::new();
        for seconds in 1..=6 {
            counts.insert(count(member, base, before + seconds * 1_000_000).await);
        }
        assert_eq!(counts, [0, 12].into());
    });
}
