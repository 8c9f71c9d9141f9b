//! A unique index that is created during the faults, and whose table gets duplicates before it is built.
//!
//! The index must stay, each violation must be reported, and the build must end once the rows are corrected.

use std::collections::BTreeSet;
use std::time::Duration;

use messina_tests::transactions::{Client as _, Failure, insist};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng};
use tokio::time::sleep;

use super::load::Load;
use crate::scenario::ScenarioConfig;
use crate::world::{World, random_duration};

/// Each of the first rows has its key as its value. The row `ROWS + v` tries to take the value `v` too.
const ROWS: usize = 6;
const POLL: Duration = Duration::from_millis(500);

/// Churn and damage can keep a table unavailable for longer than a statement is repeated.
pub(super) const fn is_chosen(config: &ScenarioConfig) -> bool {
    config.seed % 7 == 5 && !config.has_churn && !config.has_damage
}

fn set(p: usize, v: usize) -> String {
    format!("UPDATE k.late SET v = {v} WHERE p = {p}")
}

pub(super) async fn fill(load: &Load<'_>) {
    let create = "CREATE TABLE IF NOT EXISTS k.late (p int PRIMARY KEY, v int)";
    insist(load, create).await;
    for p in 0..ROWS {
        insist(load, &set(p, p)).await;
    }
}

/// In half of the seeds the build waits for the duplicates, and in the others they race with it.
pub(super) async fn create(world: &World, load: &Load<'_>, seed: u64) {
    let mut rng = SeededRng::new(seed).fork("late index");
    sleep(random_duration(&mut rng, 2_000)).await;
    let mut guards = Vec::new();
    if rng.one_in(2) {
        for node in world.serving() {
            let (injections, point) = (node.env.injections, "view_build_step");
            let guard =
                injections.enable_within(point, Action::Fail, Times::Always, Parameters::new());
            guards.push(guard.unwrap());
        }
    }
    let create = "CREATE UNIQUE INDEX IF NOT EXISTS late_v ON k.late (v)";
    insist(load, create).await;
    for _ in 0..3 {
        let v = rng.index(ROWS);
        if load.run(&set(ROWS + v, v)).await.is_ok() {
            world.count("duplicates during a build");
        }
    }
}

/// On how many of the serving nodes the index is built, and whether one of them knows of a violation.
fn survey(world: &World) -> (usize, bool) {
    let (mut built, mut is_violated) = (0, false);
    for node in world.serving() {
        let state = node.published.load();
        let table = state.schema.table("k", "late");
        if let Some(index) = table.and_then(|table| table.indexes().first()?.table) {
            built += usize::from(state.is_view_built(index));
            is_violated |= state.view_violation(index).is_some();
        }
    }
    (built, is_violated)
}

/// Corrects rows only when a violation is reported, so an index that is dropped or stays silent is never built.
pub(super) async fn finish(world: &World, load: &Load<'_>) {
    let is_built = async || {
        let (built, is_violated) = survey(world);
        if is_violated {
            for p in ROWS..2 * ROWS {
                insist(load, &format!("DELETE FROM k.late WHERE p = {p}")).await;
            }
        }
        built == world.serving().len()
    };
    world.until("the late index is built", POLL, is_built).await;
    let rows = insist(load, "SELECT v FROM k.late").await;
    assert!(
        rows.len() == ROWS && BTreeSet::from_iter(&rows).len() == ROWS,
        "a unique index is built over {rows:?}"
    );
    for v in 0..ROWS {
        let is_refused = async || match load.run(&set(ROWS + v, v)).await {
            Ok(_) => panic!("a built index admits the value {v} again"),
            Err(Failure::Invalid(why)) => why.contains("Duplicate value"),
            Err(Failure::NotApplied(_) | Failure::Unknown(_)) => false,
        };
        world
            .until("a duplicate is refused", POLL, is_refused)
            .await;
    }
}
