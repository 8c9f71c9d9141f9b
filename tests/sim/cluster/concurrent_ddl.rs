//! All nodes define the same table at once while the network breaks and nodes die: at most one is told that it has made it,
//! and in the end all have the definition of that one.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::One;
use futures_util::future::join_all;
use node_env::{Rng as _, SeededRng};
use tokio::time::{sleep, timeout};

use super::{HEAL_TIMEOUT, Member, cluster_of, disturb, nodes_of};
use crate::machine::run;

/// What the clients were told of one table. A definition has the number of its node as its grace.
#[derive(Debug, Default)]
struct Race {
    winners: Vec<i32>,
    /// Told that it exists.
    losers: Vec<i32>,
    /// What those were told who do not know.
    others: Vec<String>,
}

async fn race(members: &[Member], table: usize, wait_max: Duration) -> Race {
    let tries = members.iter().map(async |member| {
        let create = format!(
            "CREATE TABLE k.t{table} (p int PRIMARY KEY) WITH gc_grace_seconds = {}",
            member.number
        );
        (
            member.number.into(),
            timeout(wait_max, member.request(One, &create)).await,
        )
    });
    let mut race = Race::default();
    for (number, response) in join_all(tries).await {
        match response {
            Ok(Ok(_)) => race.winners.push(number),
            Ok(Err(error)) if error.code() == Some(ErrorCode::AlreadyExists) => {
                race.losers.push(number)
            }
            unknown => race.others.push(format!("{number}: {unknown:?}")),
        }
    }
    race
}

async fn run_scenario(seed: u64) {
    let mut rng = SeededRng::new(seed).fork("definitions");
    let (network, mut members) = cluster_of(nodes_of(seed), seed, &[]).await;
    let mut races = Vec::new();
    for table in 0..8 {
        let is_cut_short = rng.one_in(3);
        let wait_max = if is_cut_short {
            Duration::from_millis(rng.below(30))
        } else {
            HEAL_TIMEOUT / 2
        };
        let fault = async {
            sleep(Duration::from_millis(rng.below(20))).await;
            disturb(&network, nodes_of(seed), &mut rng);
        };
        races.push(tokio::join!(race(&members, table, wait_max), fault).0);
        if is_cut_short {
            let member = members.remove(rng.index(members.len()));
            members.push(member.crash_and_start(&mut rng).await);
        }
        if rng.one_in(2) {
            network.heal();
        }
    }
    network.heal();
    sleep(HEAL_TIMEOUT).await;
    // Behind this one, no node has a change waiting.
    let last = race(&members, races.len(), HEAL_TIMEOUT * 6).await;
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
        let maker = members[0].request(One, &select).await.unwrap();
        for member in &members {
            assert_eq!(
                member.request(One, &select).await.unwrap(),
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
    for seed in crate::seeds(4) {
        run(seed, run_scenario(seed));
    }
}
