//! Most voters die at once, operators recover the cluster under faults, and then the dead come back.
//!
//! The guarantees of the other workloads need a quorum of each tablet. So there two of the three dead voters have no tokens,
//! and a sixth node has just joined, so that tablets are moving.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use messina_sim::machine::Machine;
use node_env::{Deadline, Rng as _, SeededRng};
use node_group0::group_id;
use node_group0::recovery::UpgradeState;
use node_rpc::simulation::SimLink;
use node_rpc::verb;
use system_tables::system::group0_history;
use tokio::time::{sleep, timeout};

use crate::churn::{Operator, STAGES, replicas_in_stage};
use crate::world::{Host, TIMEOUT, Variant, World, random_duration, until};
use crate::{damage, faults};

const SECOND: Duration = Duration::from_secs(1);

/// Which nodes die.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Any majority.
    MostReplicas,
    /// Those without tokens, and one more voter.
    OneReplica,
}

impl Loss {
    pub(crate) fn set_up(self, machine: &mut Machine) {
        let address = machine.options.identity.listen_address;
        if self == Self::OneReplica
            && [4, 5]
                .iter()
                .any(|number| address == Ipv4Addr::new(127, 0, 0, *number))
        {
            machine.set_num_tokens(0);
        }
    }

    pub(crate) fn variant(self, nodes: u8) -> Variant {
        Variant {
            replication_factor: if self == Self::OneReplica { 3 } else { nodes },
            loses_nodes: true,
            ..Variant::DEFAULT
        }
    }

    /// Waits for the moment, and chooses the victims.
    async fn victims(
        self,
        world: &World,
        operator: &Operator<'_>,
        rng: &mut SeededRng,
    ) -> Vec<Rc<Host>> {
        sleep(random_duration(rng, 2_000)).await;
        let mut hosts = world.hosts();
        let victims = if self == Self::OneReplica {
            operator.join(None, rng).await;
            let stage = STAGES[rng.index(STAGES.len())];
            let _maybe_never = timeout(3 * SECOND, replicas_in_stage(world, stage)).await;
            Vec::from([rng.index(3), 3, 4].map(|node| world.host(node)))
        } else {
            (0..=hosts.len() / 2)
                .map(|_| hosts.swap_remove(rng.index(hosts.len())))
                .collect()
        };
        if !rng.one_in(3) {
            let lagging = rng.index(world.hosts().len());
            let cut = SimLink {
                is_cut: true,
                ..SimLink::default()
            };
            world.set_links(|from, to| (from == lagging || to == lagging).then(|| cut.clone()));
            sleep(random_duration(rng, 2_000)).await;
        }
        victims
    }

    pub(crate) async fn run(
        self,
        world: &World,
        operator: &Operator<'_>,
        kinds: &[String],
        mut rng: SeededRng,
    ) {
        // The dying nodes may take all other copies with them.
        let ban = world.damage_bans.enter();
        damage::until_healed(world).await;
        let dead = self.victims(world, operator, &mut rng).await;
        if world.state().tablets.has_transitions() {
            world.count("majorities lost during moves");
        }
        world.lose_majority(&dead);
        let applied = world.state().newest_change();
        drop(ban);
        damage::strike_now(world, &rng).await;
        let operators =
            (0..=rng.below(2)).map(|_| recover(world, &dead, SeededRng::new(rng.next_u64())));
        let operators = join_all(Vec::from_iter(operators));
        let faults = async {
            sleep(random_duration(&mut rng, 2_500)).await;
            for _ in 0..rng.below(4) {
                let kind = &kinds[rng.index(kinds.len())];
                if kind == "all" && rng.one_in(2) {
                    faults::die_at(&world.host(rng.index(6)), &verb::GROUP0_RECOVERY, &mut rng)
                        .await;
                } else {
                    faults::inject(kind, world, false, &mut rng).await;
                }
                sleep(random_duration(&mut rng, 500)).await;
            }
            world.heal_network();
        };
        tokio::join!(operators, faults);
        let history = group0_history::scan(&*world.state().system_cache).unwrap();
        let mut rows = history.iter().flat_map(|all| &all.rows);
        assert!(
            rows.any(|row| row.state_id == applied),
            "the recovery has lost a change that a survivor had applied"
        );
        world.count("recoveries");
        for host in &dead {
            host.revived.notify_one();
        }
        until("the former members have stopped", SECOND, async || {
            dead.iter().all(|host| !host.will_return.get())
        })
        .await;
        let remove = async |host: &Rc<Host>| {
            operator
                .remove(host, true, &mut rng.fork(&host.address.to_string()))
                .await
        };
        join_all(dead.iter().map(remove)).await;
    }
}

/// Repeats `nodetool recover` on any node until all survivors are in one new group.
async fn recover(world: &World, dead: &[Rc<Host>], mut rng: SeededRng) {
    let new_group = |host: &Rc<Host>| {
        let state = host.shared()?.published.load();
        let is_done = UpgradeState::of(&state.system_cache) == UpgradeState::PostRaft
            && dead
                .iter()
                .all(|host| state.topology.is_excluded(host.id.get().unwrap()));
        group_id(&state.system_cache).unwrap().filter(|_| is_done)
    };
    let (deadline, mut outcome) = (Deadline::after(TIMEOUT), None);
    loop {
        sleep(random_duration(&mut rng, 1_000)).await;
        let groups = BTreeSet::from_iter(world.hosts().iter().map(new_group));
        if groups.len() == 1 && !groups.contains(&None) {
            return;
        }
        assert!(
            !deadline.has_passed(),
            "no recovery: {outcome:?}, {groups:?}"
        );
        if let Some(node) = world.host(rng.index(6)).shared() {
            let names = dead.iter().map(|host| host.address.to_string());
            outcome = timeout(60 * SECOND, node.recovery.recover(names.collect()))
                .await
                .ok();
            tracing::info!(?outcome, "operator: recover");
        }
    }
}
