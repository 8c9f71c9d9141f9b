//! What was written at ONE comes to all replicas without a read, unless its coordinator dies before it has stored the hints,
//! or loses them with its disk.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use messina_sim::tablets::replicas;
use node_env::SeededRng;
use tokio::time::Instant;

use crate::scenario::Workload;
use crate::world::{Host, World, ints};

/// The time of a write, and of a pause or a disk that hangs before and behind it.
const STORED: Duration = Duration::from_secs(12);

#[derive(Default)]
pub(crate) struct Hints {
    last: Cell<i32>,
    acknowledged: RefCell<Vec<Acknowledged>>,
}

/// A key, its coordinator, and the time in which that had to live.
type Acknowledged = (i32, Rc<Host>, Range<Instant>);

impl Workload for Hints {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY");

    async fn act(&self, world: &World, node: usize, _: &mut SeededRng) {
        let (key, began) = (self.last.replace(self.last.get() + 1), Instant::now());
        let coordinator = world.host(node);
        if world
            .request(
                node,
                world.durable_level(),
                &format!("INSERT INTO k.t (p) VALUES ({key})"),
            )
            .await
            .is_ok()
        {
            self.acknowledged
                .borrow_mut()
                .push((key, coordinator, began..Instant::now() + STORED));
        }
    }

    async fn check(&self, world: &World) {
        let each: Vec<BTreeSet<i32>> = world
            .request_each("SELECT p FROM k.t")
            .await
            .into_iter()
            .map(ints)
            .collect();
        let (hosts, state) = (world.hosts(), world.state());
        for (key, coordinator, time) in self.acknowledged.take() {
            let has_died = coordinator.is_lost.get()
                || coordinator.was_damaged.get()
                || coordinator
                    .deaths
                    .borrow()
                    .iter()
                    .any(|death| time.contains(death));
            let replicas = replicas(&state, key);
            let has_key = |(host, keys): &(&Rc<Host>, &BTreeSet<i32>)| {
                replicas.contains(&host.id.get().unwrap()) && keys.contains(&key)
            };
            let found = hosts.iter().zip(&each).filter(has_key).count();
            assert!(
                found == replicas.len() || has_died && found > 0,
                "key {key} was found on {found} of {} replicas",
                replicas.len()
            );
        }
    }
}
