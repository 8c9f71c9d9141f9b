//! Recovery leaders that never run at the same time.

use std::collections::BTreeSet;

use node_group0::recovery::{MarkerWrite, RecoveryStep, UpgradeState};
use tokio::time::sleep;

use super::{Cluster, SECOND, TABLE, until};
use crate::machine::run;

#[test]
fn clusters_that_were_recovered_apart_report_each_other_when_they_meet() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.kill(1).await;
        let mut survivors = Vec::new();
        for number in [2, 3] {
            let (member, detach) = (cluster.node(number), MarkerWrite::Detach);
            let group0 = &member.node.shared.group0;
            let step = group0.recovery_step(RecoveryStep::Write(detach));
            step.await.unwrap();
            survivors.push((number, member.host(), cluster.kill(number).await));
        }
        let mut recovered = Vec::new();
        for (number, host, mut machine) in survivors {
            machine.options.config.options.recovery_leader = Some(host.to_string());
            cluster.start(number, machine).await;
            until("it has founded a group", || {
                let state = cluster.node(number).state();
                UpgradeState::of(&state.system_cache) == UpgradeState::PostRaft
            })
            .await;
            sleep(SECOND).await;
            recovered.push((number, cluster.kill(number).await));
        }
        for (number, machine) in recovered {
            cluster.start(number, machine).await;
        }
        sleep(5 * SECOND).await;
        for (one, other) in [(2, 3), (3, 2)] {
            let (shared, other) = (&cluster.node(one).node.shared, cluster.node(other).host());
            let apart = shared.endpoint.membership().recovered_apart();
            assert_eq!(apart, BTreeSet::from([other]));
            // Only the operator knows which one to keep.
            assert_eq!(shared.env.fail_stop.reason(), None);
        }
    });
}
