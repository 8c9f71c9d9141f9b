//! A node creates no second cluster, and joins no wrong one.

use std::time::Duration;

use node_env::files::Crash;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Clock as _, SeededRng};
use node_rpc::simulation::SimNetwork;
use tokio::time::timeout;

use super::{HEAL_TIMEOUT, Member, address};
use crate::machine::{Machine, run};

fn count_members(member: &Member) -> usize {
    let state = member.node.shared.published.load();
    state.topology.present().count()
}

#[test]
fn nobody_begins_to_join_a_founder_that_can_still_lose_its_cluster() {
    run(1, async {
        let network = SimNetwork::new(SeededRng::new(1));
        let mut first = Machine::in_network(&network, 1, 1);
        let (delay, once) = (Action::Delay(HEAL_TIMEOUT), Times::Once { skip: 0 });
        first
            .injections
            .enable_early("group0_keep_after", delay, once, Parameters::new());
        let founding = async {
            assert!(
                timeout(Duration::from_secs(3), first.boot(1))
                    .await
                    .is_err()
            );
            let now = first.sim.clock.wall_micros();
            first.crash(None, Crash::Process, 1).await;
            // The disk has kept nothing, so the node has another host ID.
            let empty = Machine::in_network(&network, 1, 2).joining([address(1)], now);
            Member::start(1, empty).await
        };
        let joining = Member::start(2, Machine::in_network(&network, 2, 1));
        let both = async { tokio::join!(founding, joining) };
        let (_founder, joined) = timeout(6 * HEAL_TIMEOUT, both).await.unwrap();
        assert_eq!(count_members(&joined), 2);
    });
}
