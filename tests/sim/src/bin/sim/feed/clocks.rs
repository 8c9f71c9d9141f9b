//! Keeps the clocks as close together as the feed of an eventually consistent table requires.

use std::cell::OnceCell;

use messina_sim::machine::Machine;
use node_env::{Clock as _, SimClock};
use tokio::time::Instant;

use crate::faults::move_clock;
use crate::world::World;

/// How far two clocks may be apart.
const SKEW_MICROS: i64 = 2_000_000;

/// The true time, which is that of the first machine when it was set up.
#[derive(Default)]
pub(super) struct Clocks(OnceCell<(Instant, i64)>);

impl Clocks {
    fn correction(&self, clock: &SimClock) -> i64 {
        let (began, time) = self.0.get_or_init(|| (Instant::now(), clock.wall_micros()));
        let error =
            clock.wall_micros() - time - i64::try_from(began.elapsed().as_micros()).unwrap();
        error.clamp(-SKEW_MICROS / 2, SKEW_MICROS / 2) - error
    }

    pub(super) fn bound_new(&self, machine: &Machine) {
        let clock = &machine.sim.clock;
        clock.jump_wall_micros(self.correction(clock));
    }

    /// Leaves the clocks of a strongly consistent table as they are.
    pub(super) fn bound_all(&self, world: &World) {
        if !world.variant.is_strong {
            for host in world.hosts() {
                move_clock(&host, self.correction(&host.clock));
            }
        }
    }
}

/// A time behind all writes so far. A timestamp can be ahead of a clock that is itself ahead.
pub(super) fn latest(world: &World) -> i64 {
    world.host(0).clock.wall_micros() + 2 * SKEW_MICROS
}
