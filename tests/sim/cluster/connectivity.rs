//! Whatever happens between nodes, they reach each other again.

use std::time::Duration;

use cql_types::ShardId;
use node_env::{Deadline, Rng as _, SeededRng};
use node_rpc::simulation::SimNetwork;
use node_rpc::verb::{ECHO, SHARD_ECHO, Verb};
use node_rpc::{CallError, Peer, Peers};

use super::{HEAL_TIMEOUT, Member, NODES, address, disturb};
use crate::machine::{Machine, run};

/// Things that go wrong in a scenario.
const FAULTS: u32 = 12;

/// A node, and what it says to others.
struct Caller {
    member: Member,
    peers: Peers,
}

impl From<Member> for Caller {
    fn from(member: Member) -> Self {
        let peers = Peers::new(member.node.shared.endpoint.clone(), ShardId(1));
        Self { member, peers }
    }
}

impl Caller {
    async fn request(&self, other: u8, verb: &'static Verb, body: &[u8]) -> Result<(), CallError> {
        let peer = Peer {
            address: (address(other), 7000).into(),
            host_id: None,
        };
        let deadline = Deadline::after(Duration::from_secs(1));
        let response = self.peers.call(peer, verb, body, deadline).await?;
        assert_eq!(response, body, "the answer to something else");
        Ok(())
    }
}

/// Everybody asks everybody; gives how many had no answer.
async fn failures(speakers: &[Caller], rng: &mut SeededRng) -> usize {
    let mut failures = 0;
    for speaker in speakers {
        for other in (1..=NODES).filter(|other| *other != speaker.member.number) {
            let mut body = vec![0; rng.index(3_000)];
            rng.fill(&mut body);
            for verb in [&ECHO, &SHARD_ECHO] {
                failures += usize::from(speaker.request(other, verb, &body).await.is_err());
            }
        }
    }
    failures
}

/// Runs the scenario of a seed; gives how many questions had no answer while something was wrong.
async fn run_scenario(seed: u64) -> usize {
    let mut rng = SeededRng::new(seed).fork("echoes");
    let network = SimNetwork::new(rng.fork("network"));
    let mut speakers: Vec<Caller> = Vec::new();
    for number in 1..=NODES {
        let machine = Machine::in_network(&network, number, seed);
        speakers.push(Member::start(number, machine).await.into());
    }
    assert_eq!(failures(&speakers, &mut rng).await, 0);
    let mut failed = 0;
    for _ in 0..FAULTS {
        if rng.one_in(4) {
            let Caller { member, peers } = speakers.remove(rng.index(speakers.len()));
            drop(peers);
            speakers.push(member.crash_and_start(&mut rng).await.into());
        } else {
            disturb(&network, NODES, &mut rng);
        }
        failed += failures(&speakers, &mut rng).await;
        if rng.one_in(2) {
            network.heal();
        }
    }
    network.heal();
    tokio::time::sleep(HEAL_TIMEOUT).await;
    assert_eq!(
        failures(&speakers, &mut rng).await,
        0,
        "seed {seed}: not healed"
    );
    failed
}

#[test]
fn nodes_reach_each_other_again() {
    let mut failed = 0;
    let has_failed = crate::cover(4, |seed| {
        failed += run(seed, run_scenario(seed));
        failed > 0
    });
    assert!(has_failed, "nothing ever went wrong");
}
