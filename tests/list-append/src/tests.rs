//! Made-up histories with each anomaly, and random ones beside a search of all orders.

use std::collections::BTreeMap;

use node_env::{Rng as _, SeededRng};

use crate::Dependency::{ReadWrite, RealTime, WriteRead, WriteWrite};
use crate::{Anomaly, Dependency, Key, Outcome, Transaction, Value, check, expiring_cell};

const X: Key = 0;
const Y: Key = 1;

/// It is committed, and concurrent with all others of its kind.
fn concurrent(reads: &[(Key, &[Value])], appends: &[(Key, Value)]) -> Transaction {
    Transaction {
        start: 0,
        outcome: Outcome::Committed(10),
        reads: Vec::from_iter(reads.iter().map(|(key, list)| (*key, list.to_vec()))),
        appends: appends.to_vec(),
    }
}

fn read(reads: &[(Key, &[Value])]) -> Transaction {
    concurrent(reads, &[])
}

fn append(appends: &[(Key, Value)]) -> Transaction {
    concurrent(&[], appends)
}

fn later(transaction: Transaction) -> Transaction {
    Transaction {
        start: 11,
        outcome: Outcome::Committed(20),
        ..transaction
    }
}

fn with(outcome: Outcome, transaction: Transaction) -> Transaction {
    Transaction {
        outcome,
        ..transaction
    }
}

#[track_caller]
fn assert_cycle(history: &[Transaction], expected: &[(usize, Dependency)]) {
    let Err(Anomaly::Cycle(mut cycle)) = check(history) else {
        panic!("{:?}", check(history))
    };
    let first = cycle.iter().position(|step| *step == expected[0]);
    let first = first.unwrap_or_else(|| panic!("{cycle:?} lacks {:?}", expected[0]));
    cycle.rotate_left(first);
    assert_eq!(cycle, expected);
}

#[test]
fn values_that_must_not_be_read_are_named() {
    let (one, two) = (append(&[(X, 1)]), append(&[(X, 2), (X, 3)]));
    let aborted = with(Outcome::Aborted, append(&[(X, 4)]));
    for (list, expected) in [
        (&[1, 9][..], Anomaly::GarbageRead(0, X, 9)),
        (&[1, 1], Anomaly::DuplicateValue(0, X, 1)),
        (&[1, 4], Anomaly::AbortedRead(0, X, 4)),
        (&[1, 2], Anomaly::PartialRead(0, X, 2)),
        (&[2, 1, 3], Anomaly::PartialRead(0, X, 2)),
    ] {
        let history = [&read(&[(X, list)]), &one, &two, &aborted].map(Clone::clone);
        assert_eq!(check(&history), Err(expected));
    }
    let history = [read(&[(X, &[2])]), read(&[(X, &[2, 3])]), two];
    assert_eq!(check(&history), Err(Anomaly::PartialRead(0, X, 2)));
}

#[test]
fn two_orders_of_one_list_are_incompatible() {
    let reads = [read(&[(X, &[1, 2])]), read(&[(X, &[2])])];
    let history = [reads, [append(&[(X, 1)]), append(&[(X, 2)])]].concat();
    assert_eq!(check(&history), Err(Anomaly::IncompatibleOrder(0, 1, X)));
}

#[test]
fn interleaved_writes_are_a_cycle() {
    let history = [
        append(&[(X, 1), (Y, 1)]),
        append(&[(X, 2), (Y, 2)]),
        read(&[(X, &[1, 2]), (Y, &[2, 1])]),
    ];
    assert_cycle(&history, &[(0, WriteWrite(X)), (1, WriteWrite(Y))]);
}

#[test]
fn reading_each_other_or_oneself_is_a_cycle() {
    let history = [
        concurrent(&[(Y, &[1])], &[(X, 1)]),
        concurrent(&[(X, &[1])], &[(Y, 1)]),
    ];
    assert_cycle(&history, &[(0, WriteRead(X)), (1, WriteRead(Y))]);
    assert_cycle(&[concurrent(&[(X, &[1])], &[(X, 1)])], &[(0, WriteRead(X))]);
}

#[test]
fn a_read_of_half_a_transaction_is_a_cycle_even_if_its_outcome_is_unknown() {
    for outcome in [Outcome::Committed(10), Outcome::Unknown] {
        let both = with(outcome, append(&[(X, 1), (Y, 1)]));
        let history = [both, read(&[(X, &[1]), (Y, &[])])];
        assert_cycle(&history, &[(0, WriteRead(X)), (1, ReadWrite(Y))]);
    }
}

#[test]
fn a_lost_update_and_write_skew_are_cycles() {
    let history = [1, 2].map(|value| concurrent(&[(X, &[])], &[(X, value)]));
    assert_cycle(&history, &[(0, ReadWrite(X)), (1, ReadWrite(X))]);
    let history = [(X, Y), (Y, X)].map(|(from, to)| concurrent(&[(from, &[])], &[(to, 1)]));
    assert_cycle(&history, &[(0, ReadWrite(X)), (1, ReadWrite(Y))]);
}

#[test]
fn a_long_fork_is_a_cycle() {
    let history = [
        append(&[(X, 1)]),
        read(&[(X, &[1]), (Y, &[])]),
        append(&[(Y, 1)]),
        read(&[(X, &[]), (Y, &[1])]),
    ];
    let reasons = [WriteRead(X), ReadWrite(Y), WriteRead(Y), ReadWrite(X)];
    assert_cycle(&history, &Vec::from_iter((0..).zip(reasons)));
}

#[test]
fn a_stale_read_and_a_read_of_the_future_are_cycles_in_real_time() {
    let history = [append(&[(X, 1)]), later(read(&[(X, &[])]))];
    assert_cycle(&history, &[(0, RealTime), (1, ReadWrite(X))]);
    let history = [read(&[(X, &[1])]), later(append(&[(X, 1)]))];
    assert_cycle(&history, &[(0, RealTime), (1, WriteRead(X))]);
}

#[test]
fn an_unknown_outcome_may_take_effect_late_or_never() {
    let mut history = vec![
        with(Outcome::Unknown, append(&[(X, 1)])),
        later(read(&[(X, &[])])),
    ];
    assert_eq!(check(&history), Ok(()));
    history.push(later(read(&[(X, &[1])])));
    assert_eq!(check(&history), Ok(()));
}

type Lists = BTreeMap<Key, Vec<Value>>;

fn apply(lists: &mut Lists, transaction: &Transaction) {
    for (key, value) in &transaction.appends {
        lists.entry(*key).or_default().push(*value);
    }
}

/// The definition of strict serializability, which tries every order.
fn has_order(left: &[&Transaction], lists: &Lists) -> bool {
    let is_done = left.iter().all(|one| one.end().is_none());
    let can_be_next = |(index, next): (usize, &&Transaction)| {
        let is_right = |(key, list): &(Key, Vec<Value>)| lists[key] == *list;
        let is_earlier = |one: &&Transaction| one.end().is_some_and(|end| end < next.start);
        if next.outcome == Outcome::Aborted
            || left.iter().any(is_earlier)
            || (next.end().is_some() && !next.reads.iter().all(is_right))
        {
            return false;
        }
        let (mut rest, mut lists) = (left.to_vec(), lists.clone());
        apply(&mut lists, rest.remove(index));
        has_order(&rest, &lists)
    };
    is_done || left.iter().enumerate().any(can_be_next)
}

/// Each transaction reads a recent state, and takes effect by chance, whatever its client is told.
fn random_history(rng: &mut SeededRng, empty: &Lists) -> Vec<Transaction> {
    let (mut states, mut history) = (vec![empty.clone()], Vec::new());
    for number in 0..rng.between(2, 6) {
        let start = number * 2 + rng.below(6);
        let outcome = match rng.below(8) {
            0 => Outcome::Aborted,
            1 => Outcome::Unknown,
            _ => Outcome::Committed(start + rng.below(12)),
        };
        let mut transaction = with(outcome, append(&[]));
        transaction.start = start;
        for (position, key) in (0..).zip([X, Y, X]) {
            let age = if rng.one_in(4) {
                rng.index(states.len())
            } else {
                0
            };
            if rng.one_in(2) {
                let list = states[states.len() - 1 - age][&key].clone();
                transaction.reads.push((key, list));
            }
            if rng.one_in(3) {
                transaction.appends.push((key, number * 10 + position));
            }
        }
        let mut lists = states.last().unwrap().clone();
        if (outcome == Outcome::Aborted) == rng.one_in(6) {
            apply(&mut lists, &transaction);
        }
        states.push(lists);
        history.push(transaction);
    }
    history
}

#[test]
fn a_history_passes_exactly_if_it_has_a_serial_order() {
    let (empty, mut passed) = (Lists::from([(X, vec![]), (Y, vec![])]), 0);
    for seed in 0..10_000 {
        let history = random_history(&mut SeededRng::new(seed), &empty);
        let (found, all) = (check(&history), Vec::from_iter(&history));
        let expected = has_order(&all, &empty);
        assert_eq!(found.is_ok(), expected, "{seed}: {found:?} in {history:#?}");
        passed += usize::from(expected);
    }
    assert!((2_000..8_000).contains(&passed), "{passed}");
}

#[test]
fn a_cell_that_was_seen_expired_must_not_come_back() {
    let hold = |is_alive, mut transaction: Transaction| {
        transaction.reads.push(expiring_cell(X, is_alive));
        transaction
    };
    let check_with = |first, second| check(&[Transaction::expiry(X, 0), first, second]);
    let (alive, expired) = (hold(true, read(&[])), hold(false, read(&[])));
    assert_eq!(check_with(alive.clone(), later(expired.clone())), Ok(()));
    assert_eq!(check_with(expired.clone(), alive.clone()), Ok(()));
    let returns = check_with(expired, later(alive));
    assert!(matches!(returns, Err(Anomaly::Cycle(_))), "{returns:?}");
    // One transaction sees both the cell and the write of another, which has found it expired.
    let sold_twice = check_with(
        hold(false, append(&[(Y, 1)])),
        hold(true, read(&[(Y, &[1])])),
    );
    assert!(
        matches!(sold_twice, Err(Anomaly::Cycle(_))),
        "{sold_twice:?}"
    );
}
