//! The leaders of strongly consistent tablets beside a node whose disk is full.

use cql_types::Consistency::Quorum;
use node_env::InjectedBugs;
use node_storage::Reserve;
use tokio::time::{sleep, timeout};

use super::strong::strong_with;
use super::strong_loss::set_all;
use super::{SECOND, all_keys, until};
use crate::machine::run;

#[test]
fn a_full_node_leads_nothing_until_it_has_space_again() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 4).await;
        cluster.stop_balancer().await;
        let mut machine = cluster.kill(2).await;
        machine.options.storage.reserve = Reserve::Fixed(4 << 20);
        cluster.start(2, machine).await;
        sleep(5 * SECOND).await;
        set_all(&cluster, 0).await;
        sleep(10 * SECOND).await;
        let (first, full) = (cluster.node(1), cluster.node(2));
        let (shared, files) = (&full.node.shared, &full.machine.sim.files);
        let led = shared.strong.led_groups();
        assert!(led > 0 && shared.strong.awake_groups() == 0);

        files.set_quota(Some(files.used()));
        until("the disk is full", || shared.storage.disk().is_full()).await;
        until("its idle leaders have made way", || {
            shared.strong.led_groups() == 0
        })
        .await;
        for key in all_keys().into_iter().cycle().take(100) {
            let update = format!("UPDATE k.t SET v = 1 WHERE p = {key}");
            // The clock is simulated, and a transfer that is declined takes an election timeout.
            let written = timeout(SECOND / 5, first.run(Quorum, &update)).await;
            assert!(written.is_ok(), "the writes of {key} pause");
            sleep(SECOND / 10).await;
        }
        until("all groups are idle", || {
            let mut members = cluster.members.iter();
            members.all(|member| member.node.shared.strong.awake_groups() == 0)
        })
        .await;

        files.set_quota(None);
        until("it leads again", || shared.strong.led_groups() == led).await;
    });
}
