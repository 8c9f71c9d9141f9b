//! A group of one.

use std::time::Duration;

use bytes::Bytes;
use node_env::SeededRng;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A driver with a group of one that leads and has applied its first entry, and what it wrote.
fn leader() -> (Driver, Vec<Write>) {
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver
        .start(GROUP, member(1), GroupState::initial(voters([1])))
        .unwrap();
    let writes = settle(&mut driver);
    assert_eq!(driver.status(GROUP).unwrap().role, Role::Leader);
    (driver, writes)
}

/// Does what the driver asks for until it is silent, without ever ticking.
fn settle(driver: &mut Driver) -> Vec<Write> {
    let mut writes = Vec::new();
    while driver.is_dirty() {
        let out = driver.poll();
        for write in out.writes {
            driver.persisted(write.group, write.number);
            writes.push(write);
        }
        for committed in out.committed {
            driver.applied(committed.group, committed.entries.last().unwrap().index);
        }
    }
    writes
}

#[test]
fn it_leads_and_commits_without_a_tick() {
    let (mut driver, _) = leader();
    assert!(driver.is_sole_leader(GROUP));
    let request_id = driver
        .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
        .unwrap();
    let barrier = driver.read_barrier(GROUP, TIMEOUT).unwrap();

    // Proposed: one write, nothing else, and no response before it is durable.
    let out = driver.poll();
    let [write] = out.writes.as_slice() else {
        panic!("{out:?}")
    };
    assert!(write.must_sync);
    // It came before, in a write that may be skipped.
    assert_eq!(write.hard_state.unwrap().commit, 2);
    assert_eq!(
        write.entries,
        [LogEntry {
            index: 3,
            term: 2,
            payload: Payload::Command(Bytes::from_static(b"x"))
        }]
    );
    assert_eq!(
        (out.committed.as_slice(), out.messages.as_slice()),
        (&[][..], &[][..])
    );
    // The barrier does not depend on what is not committed.
    assert_eq!(
        out.responses,
        [(barrier, Ok(LogPosition { index: 2, term: 2 }))]
    );

    // Persisted: committed.
    driver.persisted(GROUP, write.number);
    let out = driver.poll();
    let [committed] = out.committed.as_slice() else {
        panic!("{out:?}")
    };
    assert_eq!(committed.entries, write.entries);
    assert_eq!(
        out.writes.iter().filter(|write| write.must_sync).count(),
        0,
        "a commit index need not be synced"
    );
    assert_eq!(out.responses, []);

    // Applied: answered.
    driver.applied(GROUP, 3);
    assert_eq!(
        driver.poll().responses,
        [(request_id, Ok(LogPosition { index: 3, term: 2 }))]
    );
    assert!(!driver.is_dirty());
}

#[test]
fn it_starts_again_from_what_was_kept() {
    let (mut driver, mut writes) = leader();
    for text in ["a", "b", "c"] {
        driver
            .add_entry(
                GROUP,
                Bytes::from_static(text.as_bytes()),
                Wait::Applied,
                TIMEOUT,
            )
            .unwrap();
        writes.extend(settle(&mut driver));
    }
    let mut state = GroupState::initial(voters([1]));
    for write in writes {
        state.hard_state = write.hard_state.unwrap_or(state.hard_state);
        state.entries.extend(write.entries);
    }
    // What was applied last was not kept: it is delivered again.
    state.applied = 3;
    let mut driver = Driver::new(Settings::default(), SeededRng::new(2));
    driver.start(GROUP, member(1), state).unwrap();
    let mut applied = Vec::new();
    while driver.is_dirty() {
        let out = driver.poll();
        for write in &out.writes {
            driver.persisted(GROUP, write.number);
        }
        for committed in &out.committed {
            applied.extend(committed.entries.iter().map(|entry| entry.index));
            driver.applied(GROUP, *applied.last().unwrap());
        }
    }
    assert_eq!(
        applied,
        [4, 5, 6],
        "two commands and the new term's own entry"
    );
    let status = driver.status(GROUP).unwrap();
    assert_eq!(
        (status.role, status.term, status.commit),
        (Role::Leader, 3, 6)
    );
}

#[test]
fn sizes_are_checked() {
    let (mut driver, _) = leader();
    let mut add =
        |command: Vec<u8>| driver.add_entry(GROUP, command.into(), Wait::Applied, TIMEOUT);
    assert!(matches!(
        add(Vec::new()),
        Err(RaftError::BadSize { bytes: 0, .. })
    ));
    assert!(matches!(
        add(vec![0; (16 << 20) + 1]),
        Err(RaftError::BadSize { .. })
    ));
    let other = driver.read_barrier(GroupId(9), TIMEOUT);
    assert_eq!(other, Err(RaftError::NoSuchGroup(GroupId(9))));
}

#[test]
fn too_many_requests_are_refused() {
    let settings = Settings {
        max_pending_requests: 2,
        ..Settings::default()
    };
    let mut driver = Driver::new(settings, SeededRng::new(1));
    driver
        .start(GROUP, member(1), GroupState::initial(voters([1])))
        .unwrap();
    settle(&mut driver);
    let mut add = || driver.add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT);
    assert!(add().is_ok() && add().is_ok());
    assert_eq!(add(), Err(RaftError::Overloaded));
}

#[test]
fn requests_end_with_their_deadline_or_their_group() {
    let (mut driver, _) = leader();
    let timeout_message = driver
        .add_entry(
            GROUP,
            Bytes::from_static(b"x"),
            Wait::Applied,
            Duration::from_secs(1),
        )
        .unwrap();
    driver.poll();
    driver.tick(Duration::from_secs(2));
    let text = format!("group [{GROUP}] raft operation [add_entry] timed out");
    assert_eq!(
        driver.poll().responses,
        [(
            timeout_message,
            Err(RaftError::Timeout {
                unknown: true,
                text
            })
        )]
    );
    let stopped = driver
        .add_entry(GROUP, Bytes::from_static(b"y"), Wait::Applied, TIMEOUT)
        .unwrap();
    driver.stop(GROUP);
    assert_eq!(
        driver.poll().responses,
        [(stopped, Err(RaftError::Stopped))]
    );
    assert!(driver.status(GROUP).is_none());
}

#[test]
fn a_broken_state_is_refused() {
    let entry = |index, term| LogEntry {
        index,
        term,
        payload: Payload::Empty,
    };
    let start = |change: &dyn Fn(&mut GroupState)| {
        let mut state = GroupState::initial(voters([1]));
        state.hard_state.term = 5;
        change(&mut state);
        Driver::new(Settings::default(), SeededRng::new(1)).start(GROUP, member(1), state)
    };
    assert_eq!(start(&|_| ()), Ok(()));
    assert!(
        start(&|state| state.entries = vec![entry(3, 2)]).is_err(),
        "a hole"
    );
    assert!(
        start(&|state| state.entries = vec![entry(2, 3), entry(3, 2)]).is_err(),
        "a term that sinks"
    );
    assert!(
        start(&|state| state.entries = vec![entry(2, 9)]).is_err(),
        "a term not voted in"
    );
    assert!(
        start(&|state| state.hard_state.commit = 2).is_err(),
        "committed and lost"
    );
    assert!(
        start(&|state| state.applied = 2).is_err(),
        "applied and lost"
    );
    assert_eq!(
        start(&|state| state.entries = vec![entry(1, 9), entry(2, 9)]),
        Ok(()),
        "another history is dropped"
    );
    assert_eq!(
        start(&|state| state.entries = vec![entry(2, 0), entry(3, 0)]),
        Ok(()),
        "another history is dropped, also without the entry where it begins"
    );
}

#[test]
fn a_snapshot_shortens_the_log() {
    let (mut driver, _) = leader();
    for _ in 0..10 {
        driver
            .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
            .unwrap();
        settle(&mut driver);
    }
    assert_eq!(
        driver.snapshot_taken(GROUP, 5, Bytes::new()),
        None,
        "not what is applied"
    );
    let snapshot = driver
        .snapshot_taken(GROUP, 12, Bytes::from_static(b"where"))
        .unwrap();
    assert_eq!(
        (snapshot.index, snapshot.term, snapshot.members),
        (12, 2, voters([1]))
    );
    driver.compact(GROUP, 10);
    assert_eq!(driver.status(GROUP).unwrap().first_index, 11);
    driver.compact(GROUP, 100);
    assert_eq!(driver.status(GROUP).unwrap().first_index, 13);
    let request_id = driver
        .wait_for(GROUP, 5, 2, Wait::Applied, TIMEOUT)
        .unwrap();
    assert_eq!(
        driver.poll().responses,
        [(request_id, Err(RaftError::CommitStatusUnknown))]
    );
    driver
        .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
        .unwrap();
    settle(&mut driver);
    assert_eq!(driver.status(GROUP).unwrap().applied, 13);
}

#[test]
fn learners_get_no_entry_before_the_term_of_their_leader_is_durable() {
    let mut members = voters([1]);
    members.learners.insert(member(2));
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver
        .start(GROUP, member(1), GroupState::initial(members))
        .unwrap();
    driver
        .add_entry(GROUP, Bytes::from_static(b"x"), Wait::Applied, TIMEOUT)
        .unwrap();
    let out = driver.poll();
    assert_eq!(out.messages, []);
    driver.persisted(GROUP, out.writes.last().unwrap().number);
    assert_ne!(driver.poll().messages, []);
}

#[test]
fn a_member_that_crashed_with_a_snapshot_of_a_later_term_starts_in_that_term() {
    let mut state = GroupState::initial(voters([1, 2, 3]));
    state.hard_state.vote = Some(member(2));
    (state.snapshot.index, state.snapshot.term, state.applied) = (9, 4, 9);
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver.start(GROUP, member(1), state).unwrap();
    assert_eq!(driver.status(GROUP).unwrap().term, 4);
}

#[test]
fn a_sole_voter_does_not_decide_before_it_has_applied_its_changes_of_members() {
    let change = |index, change| LogEntry {
        index,
        term: 1,
        payload: Payload::Members(change),
    };
    let enter = MembersChange {
        steps: vec![MemberStep::AddLearner(member(2))],
        context: Bytes::new(),
    };
    let mut state = GroupState::initial(voters([1]));
    state.entries = vec![change(2, enter), change(3, MembersChange::leave())];
    state.hard_state.commit = 3;
    let mut driver = Driver::new(Settings::default(), SeededRng::new(1));
    driver.start(GROUP, member(1), state).unwrap();
    driver.poll();
    assert!(!driver.is_sole_leader(GROUP));
    driver.applied(GROUP, 3);
    settle(&mut driver);
    assert!(driver.is_sole_leader(GROUP));
}
