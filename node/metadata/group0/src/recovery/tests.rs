//! The decisions of recovery and upgrade, on made-up reports.

use node_env::{InjectedBugs, Rng as _, SeededRng};
use node_rpc::body;

use super::*;

/// Three members, of which the first ones respond with these applied indexes.
fn survey(applied: &[u64], change: impl Fn(u128, &mut MemberReport)) -> Survey {
    let reports = (1..).zip(applied).map(|(number, applied)| {
        let members = (1..=3_u8).map(|one| (Id(one.into()), Some([10, 0, 0, one].into())));
        let mut report = MemberReport {
            group: Id(7),
            applied: *applied,
            tables: Some(((*applied).into(), 0)),
            members: members.collect(),
            may_upgrade: true,
            ..MemberReport::default()
        };
        change(number, &mut report);
        (Id(number), report)
    });
    Survey::new(reports.collect(), InjectedBugs::NONE).unwrap()
}

fn plan(survey: &Survey) -> Result<Regrouping, RecoveryError> {
    survey.plan(Procedure::Nodetool, &[Id(3)].into())
}

#[test]
fn the_newest_survivor_founds_unless_a_dead_node_is_heard() {
    let new = plan(&survey(&[9, 5], |_, _| {})).unwrap();
    assert_eq!((new.founder, new.index), (Id(1), 10));
    let heard = survey(&[9, 5], |_, one| one.hears = [Id(3)].into());
    assert_eq!(
        plan(&heard),
        Err(RecoveryError::Alive("10.0.0.3".to_owned()))
    );
}

#[test]
fn a_second_recovery_replaces_both_groups_unless_they_have_diverged() {
    let first = plan(&survey(&[9, 5], |_, _| {})).unwrap();
    let second = |applied| {
        plan(&survey(&[20, applied], |number, one| {
            if number == 1 {
                (one.group, one.markers.regrouping) = (Id(8), Some(first.clone()));
            }
        }))
    };
    assert_eq!(second(9).unwrap().former, [Id(8), Id(7)]);
    assert_eq!(
        second(10),
        Err(RecoveryError::Diverged("10.0.0.2".to_owned()))
    );
}

#[test]
fn groups_that_were_recovered_apart_are_not_merged() {
    let first = plan(&survey(&[9, 5], |_, _| {})).unwrap();
    let merge = |applied| {
        plan(&survey(&[20, applied], |number, one| {
            (one.group, one.markers.regrouping) = (Id(7 + number), Some(first.clone()));
        }))
    };
    assert_eq!(merge(9).unwrap().former, [Id(8), Id(9), Id(7)]);
    assert_eq!(
        merge(10),
        Err(RecoveryError::Diverged("10.0.0.2".to_owned()))
    );
}

#[test]
fn a_quorum_needs_a_leader_and_a_majority_in_one_group() {
    let judge = |applied: &[u64], is_leader: bool, group: u128| {
        let survey = survey(applied, |number, one| {
            one.voters = [[Id(1), Id(2), Id(3)].into(), [].into()];
            if number == 1 {
                (one.is_leader, one.group) = (is_leader, Id(group));
            }
        });
        (survey.can_elect(), survey.has_quorum())
    };
    assert_eq!(judge(&[9, 5], true, 7), (true, true));
    assert_eq!(judge(&[9, 5], false, 7), (true, false));
    assert_eq!(judge(&[9], true, 7), (false, false));
    assert_eq!(judge(&[9, 5], true, 8), (false, false));
}

#[test]
fn a_recovery_leader_waits_for_a_node_that_any_survivor_hears() {
    let heard = survey(&[9, 5], |number, one| {
        (one.recovery_leader, one.markers.is_detached) = (Some(Id(1)), true);
        if number == 2 {
            one.hears = [Id(3)].into();
        }
    });
    assert_eq!(
        heard.next_step(Id(1)),
        Err(RecoveryError::Waiting("10.0.0.3".to_owned(), "respond"))
    );
}

#[test]
fn the_upgrade_ends_with_equal_tables_or_after_another_node() {
    use UpgradeState::{PostRaft, PreRaft, Synchronize};
    let step = |applied: &[u64], own, others| {
        let survey = survey(applied, |number, one| {
            one.state = if number == 1 { own } else { others }
        });
        match next_upgrade_step(survey.reports.get(&Id(1)).unwrap(), &survey) {
            UpgradeStep::Wait(_, what) => what,
            UpgradeStep::Enter(state) => state.name(),
        }
    };
    assert_eq!(step(&[5, 5], PreRaft, Synchronize), "respond");
    assert_eq!(step(&[5, 5, 4], PreRaft, PreRaft), "synchronize");
    assert_eq!(step(&[5; 3], Synchronize, PreRaft), "enter synchronize");
    assert_eq!(
        step(&[5, 5, 4], Synchronize, Synchronize),
        "have the same schema"
    );
    assert_eq!(step(&[5; 3], Synchronize, Synchronize), PostRaft.name());
    assert_eq!(step(&[5, 6], Synchronize, PostRaft), PostRaft.name());
}

#[test]
fn regroupings_round_trip_and_truncated_steps_are_refused() {
    let mut rng = SeededRng::new(1);
    for _ in 0..200 {
        let mut new = plan(&survey(&[rng.next_u64(), rng.next_u64()], |_, _| {})).unwrap();
        new.former = (0..rng.below(4))
            .map(|_| Id(u128::from(rng.next_u64()) << 60))
            .collect();
        assert_eq!(new.to_string().parse(), Ok(new.clone()));
        let step = RecoveryStep::Follow(new);
        let mut bytes = body::to_bytes(&step);
        assert_eq!(body::from_bytes(&bytes), Ok(step));
        bytes.truncate(rng.index(bytes.len()));
        assert!(body::from_bytes::<RecoveryStep>(&bytes).is_err());
    }
}
