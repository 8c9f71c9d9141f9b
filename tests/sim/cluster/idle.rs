//! What a node writes while nobody asks it for anything.

use std::time::Duration;

use cql_types::Consistency::All;
use node_env::SeededRng;
use rstest::rstest;
use tokio::time::sleep;

use super::{Member, cluster_with};
use crate::machine::run;

const TABLES: usize = 12;
const MINUTE: Duration = Duration::from_secs(60);

/// Drops tables that have rows and tombstones, restarts the first node, and lets all finish their cleanup.
async fn after_drops(nodes: u8, auto_snapshot: bool) -> Vec<Member> {
    let kept = ["CREATE TABLE k.kept (p int PRIMARY KEY, v int)"];
    let (_, mut members) = cluster_with(nodes, 1, &kept, |_, machine| {
        machine.options.config.options.auto_snapshot = auto_snapshot;
    })
    .await;
    members[0].insert(All, "k.kept", 1).await.unwrap();
    for number in 0..TABLES {
        for statement in [
            format!(
                "CREATE TABLE k.t{number} (p int, c int, PRIMARY KEY (p, c)) WITH gc_grace_seconds = 30"
            ),
            format!("INSERT INTO k.t{number} (p, c) VALUES (1, 1)"),
            format!("DELETE FROM k.t{number} WHERE p = 2"),
            format!("DROP TABLE k.t{number}"),
        ] {
            members[0].request(All, &statement).await.unwrap();
        }
    }
    let first = members.remove(0);
    members.push(first.crash_and_start(&mut SeededRng::new(1)).await);
    sleep(2 * MINUTE + MINUTE / 2).await;
    members
}

/// The changes to each node's disk within some time, syncs included, and its last calls.
async fn changes_in(time: Duration, members: &[Member]) -> Vec<(u64, Vec<String>)> {
    let before = Vec::from_iter(members.iter().map(|it| it.machine.sim.files.changes()));
    sleep(time).await;
    let since = members.iter().zip(before).map(|(member, before)| {
        let files = &member.machine.sim.files;
        let last = files.trace().into_iter().rev().take(12);
        (
            files.changes() - before,
            last.map(|it| it.to_string()).collect(),
        )
    });
    since.collect()
}

#[rstest]
fn an_idle_node_writes_nothing(#[values(false, true)] auto_snapshot: bool) {
    run(1, async move {
        let members = after_drops(1, auto_snapshot).await;
        for (changes, last) in changes_in(20 * MINUTE, &members).await {
            assert_eq!(changes, 0, "{last:#?}");
        }
    });
}

/// Each generation is two writes and one sync. It lets the peers recognize an older copy of the directory.
#[test]
fn an_idle_member_writes_only_a_generation_every_ten_seconds() {
    run(1, async {
        let members = after_drops(3, true).await;
        for (changes, last) in changes_in(2 * MINUTE, &members).await {
            assert!((1..=3 * 13).contains(&changes), "{changes}: {last:#?}");
        }
    });
}
