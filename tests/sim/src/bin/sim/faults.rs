//! What goes wrong in a scenario.

use std::time::Duration;

use node_env::files::{Fault, WriteFault};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Rng as _, SeededRng};
use node_rpc::simulation::SimLink;
use node_rpc::verb::{self, Verb};
use tokio::time::{sleep, timeout};

use crate::world::{Host, World, random_duration};

pub(crate) const ALL: [&str; 7] = [
    "crash",
    "partition",
    "one-way",
    "delay",
    "clock",
    "disk",
    "pause",
];

/// How long a fault that lies in wait is given.
const TRIGGER_TIMEOUT: Duration = Duration::from_secs(1);

const HOUR_MICROS: i64 = 3_600_000_000;

/// Causes one fault of a kind. Those of the network stay until they are healed, which happens now and then.
pub(crate) async fn inject(kind: &str, world: &World, allows_day_jumps: bool, rng: &mut SeededRng) {
    // Crashes and partitions have most forms, and come twice as often.
    let kind = if kind == "all" {
        ALL[rng.index(ALL.len() + 2) % ALL.len()]
    } else {
        kind
    };
    let leader = world.leader().filter(|_| rng.one_in(3));
    let victim = leader.unwrap_or_else(|| rng.index(world.hosts().len()));
    inject_at(victim, kind, world, allows_day_jumps, rng).await;
}

/// As [`inject`], of one of the kinds in [`ALL`], at this node.
pub(crate) async fn inject_at(
    victim: usize,
    kind: &str,
    world: &World,
    allows_day_jumps: bool,
    rng: &mut SeededRng,
) {
    let (count, form, heals) = (world.hosts().len(), rng.below(4), rng.one_in(3));
    tracing::info!(kind, victim = %world.host(victim).address, form, heals, "injecting fault");
    if heals {
        world.heal_network();
    }

    let host = &world.host(victim);
    // Nodes are counted from the victim.
    let change = |way: SimLink, is_hit: &dyn Fn(usize, usize) -> bool| {
        world.set_links(|from, to| {
            is_hit(
                (from + count - victim) % count,
                (to + count - victim) % count,
            )
            .then(|| way.clone())
        });
    };
    let cut = SimLink {
        is_cut: true,
        ..SimLink::default()
    };
    let slow = |millis| SimLink {
        is_cut: false,
        delay: Duration::ZERO..Duration::from_millis(millis),
    };
    match (kind, form) {
        ("crash", 0) => host.kill(),
        ("crash", 1) => {
            host.files.borrow().go_down_after(rng.below(12));
            die_soon(host).await;
        }
        ("crash", 2) if rng.one_in(2) => die_before_applying(host, rng).await,
        ("crash", _) => die_at_a_verb(host, rng).await,
        // Alone, halves, a ring, and halves with the victim as their bridge.
        ("partition", 0) => change(cut, &|from, to| from == 0 || to == 0),
        ("partition", 1) => change(cut, &|from, to| from % 2 != to % 2),
        ("partition", 2) => change(cut, &|from, to| (2..count - 1).contains(&from.abs_diff(to))),
        ("partition", _) => change(cut, &|from, to| from % 2 != to % 2 && from * to != 0),
        ("one-way", 0) => change(cut, &|from, _| from == 0),
        ("one-way", 1) => change(cut, &|_, to| to == 0),
        ("one-way", _) => change(cut, &|from, to| (from, to) == (0, 1)),
        ("delay", 0) => {
            world.slow_senders.update(|count| count + 1);
            change(slow(30_000), &|from, to| (from, to) == (0, 1));
        }
        ("delay", 1) => change(slow(100), &|_, _| true),
        ("delay", 2) => {
            world.slow_senders.update(|count| count + 1);
            change(slow(1_200), &|from, _| from == 0);
        }
        ("delay", _) => world
            .network
            .reset(host.address, world.host(victim + 1).address),
        ("clock", 0) if allows_day_jumps => {
            // One clock is outvoted. Only those of a majority get their time into the group 0 tables.
            let wrong = if rng.one_in(3) { 1 } else { count / 2 + 1 };
            for host in world.hosts().iter().cycle().skip(victim).take(wrong) {
                host.clock.jump_wall_micros(24 * HOUR_MICROS);
                host.shared().inspect(|node| node.env.clock.trust_wall());
            }
        }
        ("clock", 1) => {
            let jump = if rng.one_in(2) {
                HOUR_MICROS
            } else {
                -HOUR_MICROS
            };
            move_clock(host, jump);
            move_clock(host, -jump);
        }
        // What a drift of a tenth adds up to in a scenario.
        ("clock", _) => move_clock(host, rng.below(4_000_000).cast_signed() - 2_000_000),
        ("disk", 0) => {
            host.files.borrow().inject(
                Fault::Write(
                    "/log/".to_owned(),
                    WriteFault::Torn {
                        bytes: rng.index(200),
                    },
                ),
                rng.below(3),
            );
            die_soon(host).await;
        }
        ("disk", _) => host.stall.hold(random_duration(rng, 4_000)),
        ("pause", _) => host.pause.hold(random_duration(rng, 4_000)),
        _ => {}
    }
}

pub(crate) fn move_clock(host: &Host, micros: i64) {
    host.clock.jump_wall_micros(micros);
    host.shared().inspect(|node| node.env.clock.follow_wall());
}

/// Its disk is about to fail; if the node does not notice, it dies all the same.
async fn die_soon(host: &Host) {
    host.expect_crash();
    sleep(TRIGGER_TIMEOUT).await;
    host.kill();
}

/// Dies when a frame of group 0 is durable, before anything follows from it.
pub(crate) async fn die_before_applying(host: &Host, rng: &mut SeededRng) {
    if let Some(env) = host.shared().map(|node| node.env) {
        let skip = if rng.one_in(3) { rng.below(4) } else { 0 };
        host.expect_crash();
        env.injections
            .enable(
                "group0_keep_after",
                Action::Fail,
                Times::Once { skip },
                Parameters::new(),
            )
            .unwrap();
        // Connections that were cut take some seconds to come back.
        if timeout(4 * TRIGGER_TIMEOUT, env.fail_stop.ended())
            .await
            .is_ok()
        {
            return;
        }
    }
    host.kill();
}

/// Cuts a node off until it needs a snapshot of group 0, and lets it die at one of the first frames after that.
pub(crate) async fn die_while_catching_up(world: &World, rng: &mut SeededRng) {
    let victim = rng.index(world.hosts().len());
    let cut = SimLink {
        is_cut: true,
        ..SimLink::default()
    };
    world.heal_network();
    world.set_links(|from, to| (from == victim || to == victim).then(|| cut.clone()));
    sleep(8 * TRIGGER_TIMEOUT).await;
    world.heal_network();
    die_before_applying(&world.host(victim), rng).await;
}

async fn die_at_a_verb(host: &Host, rng: &mut SeededRng) {
    if host.shared().is_none() {
        return host.kill();
    }
    let verb = [
        &verb::GROUP0,
        &verb::WRITE,
        verb::VERBS[rng.index(verb::VERBS.len())],
    ][rng.index(3)];
    die_at(host, verb, rng).await;
}

/// Dies when it has sent or received a few messages of a verb.
pub(crate) async fn die_at(host: &Host, verb: &Verb, rng: &mut SeededRng) {
    if let Some(injections) = host.shared().map(|node| node.env.injections) {
        let point = if rng.one_in(2) {
            verb.send_point
        } else {
            verb.receive_point
        };
        injections
            .enable(point.name, Action::Custom, Times::Always, Parameters::new())
            .unwrap();
        let _in_time = timeout(
            TRIGGER_TIMEOUT,
            injections.reached(point, rng.between(1, 8)),
        )
        .await;
    }
    host.kill();
}
