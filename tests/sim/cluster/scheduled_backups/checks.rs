//! The restore check, and the span that a schedule keeps.

use std::time::Duration;

use node_backup_format::{Retention, expire};
use node_cluster::backups::{BackupChange, BackupJob, RestoreCheck, Schedule};
use node_env::Deadline;
use node_repository::{Location, SimFaults};
use tokio::time::sleep;

use super::{Cluster, ROWS, URL, schedule};
use crate::machine::run;

/// Waits until every node has heard of such a check.
async fn until_checked(cluster: &Cluster, holds: impl Fn(&RestoreCheck) -> bool) {
    let deadline = Deadline::after(Duration::from_secs(900));
    for member in &cluster.members {
        loop {
            let check = member.node.shared.backups().restore_check.load();
            if Option::as_ref(&check).is_some_and(&holds) {
                break;
            }
            assert!(!deadline.has_passed(), "{check:?}");
            sleep(Duration::from_millis(200)).await;
        }
    }
}

fn is_well(check: &RestoreCheck) -> bool {
    check.latest.is_some() && check.lagging.is_empty() && check.deleted_backups == 0
}

#[test]
fn extra_backups_push_out_none_and_a_prune_by_others_is_reported() {
    run(1, async {
        let cluster = Cluster::start(1).await;
        let keeping = |count| Schedule {
            keep_count: Some(count),
            ..schedule()
        };
        let first = cluster.first_backup(keeping(2)).await;
        let second = cluster.next_backup(&first).await;
        let third = cluster.next_backup(&second).await;
        cluster.until(|state| !state.is_prune_pending).await;
        let backups = cluster.open().await;
        let ids = backups.ids().await.unwrap();
        assert_eq!(ids, [first.id, second.id, third.id]);
        until_checked(&cluster, is_well).await;

        expire(&backups, &|id| id == first.id).await.unwrap();
        until_checked(&cluster, |check| check.deleted_backups == 1).await;
        cluster.change(BackupChange::Set(keeping(1))).await;
        until_checked(&cluster, is_well).await;

        assert!(Retention::load(&backups).await.unwrap().is_some());
        cluster.change(BackupChange::Clear).await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(Retention::load(&backups).await.unwrap(), None);
    });
}

#[test]
fn checks_change_nothing_and_one_that_cannot_run_has_no_time() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        cluster.first_backup(schedule()).await;
        until_checked(&cluster, is_well).await;
        let (state, stored) = (
            cluster.until(|_| true).await,
            cluster.stores.contents(&location),
        );
        let now = cluster.members[0].node.shared.env.clock.request_time();
        until_checked(&cluster, |check| check.checked_at > now.millis() + 60_000).await;
        assert_eq!(cluster.until(|_| true).await, state);
        assert!(cluster.stores.contents(&location) == stored);

        cluster.stores.set_faults(SimFaults {
            is_down: true,
            ..SimFaults::default()
        });
        until_checked(&cluster, |check| {
            check.error.is_some() && check.latest.is_none()
        })
        .await;
        cluster.stores.set_faults(SimFaults::default());
        until_checked(&cluster, is_well).await;
    });
}

#[test]
fn a_backup_that_has_lost_its_objects_gives_no_time_and_causes_another() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        let first = cluster.first_backup(schedule()).await;
        let time = Some(first.began_at / 1_000);
        until_checked(&cluster, |check| {
            (check.earliest, check.latest) == (time, time)
        })
        .await;
        for name in cluster.data_objects().keys() {
            cluster.stores.set(&location, name, None);
        }
        until_checked(&cluster, |check| {
            check.latest.is_none() && check.lagging_count == 1
        })
        .await;
        let time = Some(cluster.backup_after(Some(&first)).await.began_at / 1_000);
        until_checked(&cluster, |check| {
            (check.earliest, check.latest) == (time, time)
        })
        .await;
    });
}

#[test]
fn damage_that_a_verification_finds_counts_until_the_backup_that_it_causes() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        let first = cluster.first_backup(schedule()).await;
        for (name, bytes) in cluster.data_objects() {
            let zeros = Some(vec![0; bytes.len()].into());
            cluster.stores.set(&location, &name, zeros);
        }
        let verifying = Schedule {
            verify_seconds: Some(86_400),
            ..schedule()
        };
        cluster.change(BackupChange::Set(verifying)).await;
        cluster
            .until(|state| state.failures_of(BackupJob::Verification) > 0)
            .await;
        until_checked(&cluster, |check| {
            check.latest.is_none() && check.lagging_count == 1
        })
        .await;

        let second = cluster.backup_after(Some(&first)).await;
        cluster.expect_rows(&second, ROWS).await;
        let is_after = |check: &RestoreCheck| check.earliest >= Some(second.began_at / 1_000);
        until_checked(&cluster, |check| is_well(check) && is_after(check)).await;
    });
}

#[test]
fn a_backup_with_one_readable_replica_of_three_gives_no_time() {
    run(1, async {
        let (cluster, location) = (Cluster::start(1).await, Location::new(URL));
        cluster.first_backup(schedule()).await;
        cluster.change(BackupChange::Pause).await;
        for lagging in [0, 1] {
            // The first node that still has objects loses them.
            let objects = cluster.data_objects();
            let (folder, _) = objects.keys().next().unwrap().split_once("/data/").unwrap();
            for name in objects.keys() {
                if name.starts_with(folder) {
                    cluster.stores.set(&location, name, None);
                }
            }
            let now = cluster.members[0].node.shared.env.clock.request_time();
            until_checked(&cluster, |check| {
                check.checked_at > now.millis() + 10_000 && check.lagging_count == lagging
            })
            .await;
        }
        until_checked(&cluster, |check| {
            let mut reasons = check.lagging.iter().flat_map(|one| &one.reason);
            check.latest.is_none() && reasons.any(|why| why.contains("QUORUM"))
        })
        .await;
    });
}
