//! Seeded writes around the expiration times of rows, while tablets move and split and nodes crash.

use std::collections::BTreeMap;

use cql_types::Consistency::Quorum;
use messina_sim::tablets;
use node_env::injection::Action;
use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::strong_merges::resize;
use super::super::{Cluster, KEYS, SECOND, begin_move};
use super::{BEFORE_DELETE, EVENTUAL, HOUR, SELECT, STRONG, await_cells, in_seconds, set_expiry};
use crate::machine::run;

const STEPS: i32 = 70;

/// The value and the expiration time of each row whose last write was acknowledged.
type Model = BTreeMap<i32, (i32, i64)>;

fn begin_expiry(member: &Member) {
    set_expiry(member, true);
    member.node.shared.env.clock.trust_wall();
    // The delay lets writes come between the read of a row and its deletion.
    member.inject(BEFORE_DELETE, Action::Delay(SECOND));
}

async fn disturb(cluster: &mut Cluster, key: i32, number: i32) {
    let (replicas, others) = cluster.replicas(key);
    let (node, state) = (replicas[0], replicas[0].state());
    match number {
        0 => resize(node, TabletChange::Split(vec![tablets::token(&state, key)])).await,
        1 => begin_move(key, node, others[0]).await,
        _ => {
            let number = node.number;
            let (_, machine) = cluster.lose(number).await;
            cluster.start(number, machine).await;
            begin_expiry(cluster.node(number));
        }
    }
}

/// Fails if a row lacks its value before its time.
async fn check(node: &Member, model: &Model, key: i32) -> Result<(), String> {
    let found = node
        .request(Quorum, &format!("SELECT v FROM k.t WHERE p = {key}"))
        .await;
    match (model.get(&key), found) {
        (Some(&(value, time)), Ok(found)) if time > in_seconds(node, 0) && found != [value] => {
            Err(format!("row {key} has {found:?}, and not {value}"))
        }
        _ => Ok(()),
    }
}

async fn workload(bugs: InjectedBugs, table: &str, seed: u64) -> Result<(), String> {
    let mut cluster = Cluster::with_bugs(bugs, 4, 3, table).await;
    cluster.stop_balancer().await;
    cluster.members.iter().for_each(begin_expiry);
    let (mut rng, mut model) = (SeededRng::new(seed), Model::new());
    for step in 1..=STEPS {
        let key = i32::try_from(rng.below(KEYS.unsigned_abs().into())).unwrap();
        if step % 20 == 15 {
            disturb(&mut cluster, key, step / 20).await;
        }
        let node = &cluster.members[usize::try_from(rng.below(4)).unwrap()];
        check(node, &model, key).await?;
        let seconds = if rng.one_in(3) {
            HOUR
        } else {
            rng.below(5).cast_signed() - 2
        };
        let (mut value, time) = (step, in_seconds(node, seconds));
        let mut write = format!("INSERT INTO k.t (p, v, e) VALUES ({key}, {value}, {time})");
        let mut in_time_until = i64::MAX;
        if let Some(old) = model.remove(&key).filter(|_| rng.one_in(3)) {
            // A renewal keeps the other cells only if it is acknowledged before the row expires.
            (value, in_time_until) = old;
            write = format!("UPDATE k.t SET e = {time} WHERE p = {key}");
        }
        if node.request(Quorum, &write).await.is_ok() && in_seconds(node, 0) < in_time_until {
            model.insert(key, (value, time));
        }
        sleep(SECOND / 8).await;
    }
    let node = &cluster.members[0];
    let due = format!("{SELECT} WHERE e < {} ALLOW FILTERING", in_seconds(node, 5));
    await_cells(node, &due, &[]).await;
    for key in 0..KEYS {
        check(node, &model, key).await?;
    }
    Ok(())
}

#[rstest]
fn rows_live_until_their_time_and_then_expire(#[values(EVENTUAL, STRONG)] table: &str) {
    for seed in crate::seeds(1) {
        assert_eq!(
            run(seed, workload(InjectedBugs::NONE, table, seed)),
            Ok(()),
            "seed {seed}"
        );
    }
}

#[test]
fn the_model_finds_a_deletion_at_the_current_time() {
    let bugs = InjectedBugs::only(node_expiry::bugs::ExpireAtCurrentTime);
    test_seeds::search("row_ttl ExpireAtCurrentTime", |seed| {
        run(seed, workload(bugs, EVENTUAL, seed)).err()
    });
}
