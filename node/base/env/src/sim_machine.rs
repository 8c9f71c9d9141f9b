//! The simulated counterpart of [`Env::real`].

use std::sync::Arc;

use encryption::SeededRandom;

use crate::clock::SimClock;
use crate::env::Env;
use crate::files::{Crash, SimFiles};
use crate::resolver::SimResolver;
use crate::rng::{Rng, SeededRng};
use crate::spawn::{SimSpawn, SimSpawnOptions};

/// A simulated machine: its disk and its clock outlive the node that runs on it.
///
/// ```text
/// let mut machine = SimMachine::new(seed, options);
/// let env = machine.boot();           // a node lives on it
/// machine.crash(how);                 // its loops are dropped, its disk forgets
/// let env = machine.boot();           // the next run
/// ```
#[derive(Debug)]
pub struct SimMachine {
    /// The machine's disk.
    pub files: SimFiles,
    /// The machine's clock, which can jump.
    pub clock: Arc<SimClock>,
    /// The hosts that it can name; give machines of one network the same ones.
    pub resolver: SimResolver,
    /// Threads and loops of this run.
    pub spawn: Arc<SimSpawn>,
    options: SimSpawnOptions,
    rng: SeededRng,
    epoch: u64,
}

impl SimMachine {
    /// A machine with an empty disk. Call it inside the paused runtime: its clock follows virtual time.
    #[must_use]
    pub fn new(seed: u64, options: SimSpawnOptions) -> Self {
        let rng = SeededRng::new(seed);
        Self {
            files: SimFiles::new(),
            clock: Arc::new(SimClock::follow_tokio(SimClock::START_MICROS)),
            resolver: SimResolver::default(),
            spawn: Arc::new(SimSpawn::new(rng.fork("spawn 0"), options.clone())),
            options,
            rng,
            epoch: 0,
        }
    }

    /// The world of the machine's next run. Random numbers differ from run to run.
    pub fn boot(&mut self) -> Env {
        self.epoch += 1;
        let rng = self.rng.fork(&format!("life {}", self.epoch));
        self.spawn = Arc::new(SimSpawn::new(rng.fork("spawn"), self.options.clone()));
        let key_random = SeededRandom::new(rng.fork("keys").next_u64());
        let mut env = Env::new(
            self.clock.clone(),
            Arc::new(self.files.clone()),
            Arc::new(self.resolver.clone()),
            self.spawn.clone(),
            rng,
        );
        env.key_random = Arc::new(key_random);
        env
    }

    /// The node dies where it stands: loops, shards and jobs are dropped, open files are dead.
    /// Tasks that the caller started itself are the caller's to drop.
    pub fn crash(&mut self, how: Crash) {
        self.spawn.kill();
        self.files.crash(how);
    }

    /// A power cut whose damage comes from the machine's own seed.
    pub fn cut_power(&mut self) {
        let seed = self.rng.fork(&format!("power {}", self.epoch)).next_u64();
        self.crash(Crash::Power { seed });
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use cql_types::WriteTime;

    use super::*;
    use crate::files::SyncPoint;
    use crate::simulation::run;

    #[test]
    fn a_machine_keeps_its_disk_and_clock_over_restarts() {
        run(async {
            let mut machine = SimMachine::new(1, SimSpawnOptions::default());
            let first = machine.boot();
            first
                .files
                .create_dir_all(Path::new("/data"), SyncPoint("test"))
                .unwrap();
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            machine.cut_power();
            let second = machine.boot();
            assert!(second.files.entry(Path::new("/data")).unwrap().is_some());
            assert_eq!(
                second.clock.newest_time(),
                WriteTime(SimClock::START_MICROS + 1_000_000)
            );
            assert_ne!(first.rng("a").next_u64(), second.rng("a").next_u64());
            assert_eq!(second.rng("a").next_u64(), second.rng("a").next_u64());
        });
    }
}
