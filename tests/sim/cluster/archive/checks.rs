//! What the restore check says of an archive that has lost its beginning, or whose cluster was down.

use std::time::Duration;

use futures_util::future::join_all;
use node_cluster::backups::RestoreCheck;
use node_env::files::Crash;
use node_repository::Location;
use tokio::time::sleep;

use super::super::Member;
use super::{LOCATION, UPLOADED, archiving, backup_state, later_backup};
use crate::machine::run;

fn last_check(member: &Member) -> Option<RestoreCheck> {
    Option::clone(&member.node.shared.backups().restore_check.load())
}

#[test]
fn a_span_that_has_lost_its_beginning_has_a_gap() {
    run(1, async {
        let (server, members, _) = archiving(1, 1).await;
        let location = Location::new(LOCATION);
        let old = server.contents(&location);
        let bases = later_backup(&members[0]).await;
        let check = last_check(&members[0]).unwrap();
        assert!(check.gaps.is_empty(), "{check:?}");

        for name in old.keys().filter(|name| name.starts_with("archive/")) {
            server.set(&location, name, None);
        }
        sleep(UPLOADED * 2).await;
        let check = last_check(&members[0]).unwrap();
        assert!(check.earliest >= Some(bases[1].end / 1_000), "{check:?}");
        let gap = check.gaps.first().unwrap();
        assert_eq!(gap.from, bases[0].end / 1_000);
        assert!(gap.found_at.is_some(), "{check:?}");
    });
}

#[test]
fn a_start_after_a_long_stop_causes_no_alarm_and_no_backup() {
    run(1, async {
        let (_server, members, _) = archiving(1, 3).await;
        let (good, mut stopped) = (backup_state(&members[0]).last_good, Vec::new());
        for mut member in members {
            let node = Some(member.node);
            member.machine.crash(node, Crash::Process, 1).await;
            stopped.push((member.number, member.machine));
        }
        sleep(Duration::from_secs(600)).await;
        let starts = stopped
            .into_iter()
            .map(|(number, machine)| Box::pin(Member::start(number, machine)));
        let members = join_all(starts).await;
        for _ in 0..90 {
            for check in members.iter().filter_map(last_check) {
                assert!(check.lagging.is_empty(), "{check:?}");
            }
            sleep(Duration::from_secs(1)).await;
        }
        assert!(last_check(&members[0]).unwrap().latest.is_some());
        assert_eq!(backup_state(&members[0]).last_good, good);
    });
}
