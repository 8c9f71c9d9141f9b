//! All nodes define the same table at once while the network breaks and nodes die: at most one is told that it has made it,
//! and in the end all have the definition of that one.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use futures_util::future::join_all;
use node_env::{Rng as _, SeededRng};
use tokio::time::{sleep, timeout};

use super::{HEALING, Member, cluster_of, disturb, nodes_of};
use crate::machine::run;

/// The seed in which a node gets more entries at once than a frame of its log takes.
const CATCHES_UP_AT_ONCE: u64 = 21;

/// What the clients were told of one table. A definition has the number of its node as its grace.
#[derive(Debug, Default)]
struct Race {
    winners: Vec<i32>,
    /// Told that it exists.
    losers: Vec<i32>,
    /// What those were told who do not know.
    others: Vec<String>,
}

async fn race(members: &[Member], table: usize, patience: Duration) -> Race {
    let tries = members.iter().map(async |member| {
        let create = format!(
            "CREATE TABLE k.t{table} (p int PRIMARY KEY) WITH gc_grace_seconds = {}",
            member.number
        );
        (
            member.number.into(),
            timeout(patience, member.ask(One, &create)).await,
        )
    });
    let mut race = Race::default();
    for (number, answer) in join_all(tries).await {
        match answer {
            Ok(Ok(_)) => race.winners.push(number),
            Ok(Err(error)) if error.code() == Some(ErrorCode::AlreadyExists) => {
                race.losers.push(number)
            }
            unknown => race.others.push(format!("{number}: {unknown:?}")),
        }
    }
    race
}

async fn play(seed: u64) {
    let mut chance = SeededRng::new(seed).fork("definitions");
    let (network, mut members) = cluster_of(nodes_of(seed), seed, &[]).await;
    let mut races = Vec::new();
    for table in 0..8 {
        let is_cut_short = chance.one_in(3);
        let patience = if is_cut_short {
            Duration::from_millis(chance.below(30))
        } else {
            HEALING / 2
        };
        let fault = async {
            sleep(Duration::from_millis(chance.below(20))).await;
            disturb(&network, nodes_of(seed), &mut chance);
        };
        races.push(tokio::join!(race(&members, table, patience), fault).0);
        if is_cut_short {
            let member = members.remove(chance.index(members.len()));
            members.push(member.crash_and_start(&mut chance).await);
        }
        if chance.one_in(2) {
            network.heal();
        }
    }
    network.heal();
    sleep(HEALING).await;
    // Behind this one, no node has a change waiting.
    let last = race(&members, races.len(), HEALING * 6).await;
    assert_eq!(
        (last.winners.len(), last.losers.len()),
        (1, members.len() - 1),
        "seed {seed}: {last:?}"
    );
    sleep(Duration::from_secs(2)).await;
    for (table, race) in races.iter().enumerate() {
        let select = format!(
            "SELECT gc_grace_seconds FROM system_schema.tables WHERE keyspace_name = 'k' AND table_name = 't{table}'"
        );
        let maker = members[0].ask(One, &select).await.unwrap();
        for member in &members {
            assert_eq!(
                member.ask(One, &select).await.unwrap(),
                maker,
                "seed {seed}"
            );
        }
        let has_lost = |loser| maker.first().is_some_and(|maker| maker != loser);
        assert!(
            (race.winners.is_empty() || race.winners == maker) && race.losers.iter().all(has_lost),
            "seed {seed}: t{table} is of {maker:?} after {race:?}"
        );
    }
}

#[test]
fn of_all_that_define_a_table_one_wins() {
    for seed in crate::seeds(4).chain([CATCHES_UP_AT_ONCE]) {
        run(seed, play(seed));
    }
}
