"""Each checker accepts a good journal, and rejects a bad one."""

import math
from dataclasses import replace
from pathlib import Path

from soak import checkers, list_append
from soak.checkers import Outcome, Read, Right, Write
from soak.journal import GUARANTEES, Journal, Violation
from soak.list_append import Transaction

LATER = Read(100, 101)


def acknowledged(value: int | None, start: float, replicas: int = 2) -> Write:
    return Write(value, start, start + 1, Outcome.ACKNOWLEDGED, replicas)


def committed(start: float, end: float, reads: dict[int, list[int]], appends: dict[int, int]) -> Transaction:
    return Transaction(start, end, Outcome.ACKNOWLEDGED, reads, appends)


def is_even(value: int) -> bool:
    return value % 2 == 0


def test_a_lost_stale_or_invented_row_is_rejected() -> None:
    writes = {0: [acknowledged(1, 0), acknowledged(2, 10)]}
    assert checkers.rows(writes, [(0, 2)], LATER) is None
    for found in ([], [(0, 1)], [(0, 3)], [(0, 2), (0, 2)], [(0, 2), (1, 2)]):
        assert checkers.rows(writes, found, LATER)


def test_a_deleted_row_that_is_back_is_rejected() -> None:
    writes = {0: [acknowledged(1, 0), acknowledged(None, 10)]}
    assert checkers.rows(writes, [], LATER) is None
    assert checkers.rows(writes, [(0, 1)], LATER)


def test_a_write_may_show_unless_it_was_refused_or_overwritten() -> None:
    failed = [Write(1, 0, 1), Write(2, 2, math.inf), acknowledged(3, 10), Write(4, 20, outcome=Outcome.REFUSED)]
    assert checkers.possible(failed, LATER) == {2, 3}
    assert checkers.possible(failed, replace(LATER, shows_unknown=True)) == {1, 2, 3}


def test_a_read_may_be_stale_only_if_its_replicas_can_lack_the_write() -> None:
    writes = [acknowledged(1, 0, replicas=3), acknowledged(2, 10, replicas=1)]
    assert checkers.possible(writes, replace(LATER, replicas=1)) == {1, 2}
    assert checkers.possible(writes, replace(LATER, replicas=2)) == {1, 2}
    assert checkers.possible(writes, replace(LATER, replicas=3)) == {2}
    assert checkers.possible(writes, replace(LATER, replicas=3, last_loss=50)) == {1, 2}


def test_a_restore_of_an_earlier_or_later_state_is_rejected() -> None:
    writes = [acknowledged(1, 0), acknowledged(2, 10), acknowledged(3, 20), acknowledged(4, 30)]
    assert checkers.possible(writes, Read(19, 22)) == {2, 3}


def test_a_view_that_lacks_a_row_or_has_it_under_its_old_key_is_rejected() -> None:
    writes = {0: [acknowledged(2, 0), acknowledged(3, 10)], 1: [acknowledged(4, 0)]}
    assert checkers.rows(writes, [(1, 4)], LATER, is_even) is None
    for found in ([], [(0, 2), (1, 4)], [(0, 3), (1, 4)]):
        assert checkers.rows(writes, found, LATER, is_even)


def test_a_duplicate_and_the_refusal_of_a_free_value_are_rejected() -> None:
    assert checkers.unique([1, 2]) is None
    assert checkers.unique([1, 2, 1])
    writes = {0: [acknowledged(2, 0)], 1: [acknowledged(4, 0), acknowledged(None, 10)]}
    assert checkers.refusal(writes, 1, LATER, is_even) is None
    assert checkers.refusal(writes, 0, LATER, is_even)


def test_a_lost_or_repeated_increment_is_rejected() -> None:
    increments = [acknowledged(1, 0), Write(1, 10), Write(1, 20, outcome=Outcome.REFUSED), acknowledged(1, 200)]
    assert [value for value in range(5) if checkers.counter(increments, value, LATER) is None] == [1, 2]


def test_half_a_transfer_and_an_overdraft_are_rejected() -> None:
    assert checkers.balances([5, 15], 2, 20) is None
    for found in ([5, 10], [-5, 25], [20]):
        assert checkers.balances(found, 2, 20)


def test_a_statement_that_changed_only_some_partitions_or_broke_a_constraint_is_rejected() -> None:
    assert checkers.in_step([4, 7, 10], (0, 3, 6), 10) is None
    for found in ([5, 8, 10], [5, 8, 11], [-1, 2, 5], [4, 7], []):
        assert checkers.in_step(found, (0, 3, 6), 10)


def test_a_part_of_a_batch_for_one_partition_is_rejected() -> None:
    assert checkers.isolated([], 3) is None
    assert checkers.isolated([2, 2, 2], 3) is None
    for values in ([2, 2], [2, 1, 2]):
        assert checkers.isolated(values, 3)


def test_a_logged_batch_may_stay_partial_only_if_it_failed_before_a_loss() -> None:
    def allowed(write: Write, last_loss: float) -> list[int]:
        return [found for found in range(4) if checkers.finished(write, found, 3, last_loss) is None]

    assert allowed(acknowledged(1, 10), 0) == allowed(acknowledged(1, 10), 50) == [3]
    assert allowed(Write(1, 10, 14), 0) == [0, 3]
    assert allowed(Write(1, 10, 14), 50) == [0, 1, 2, 3]


def test_a_write_at_any_may_be_late_but_lost_only_with_a_node() -> None:
    write = acknowledged(1, 10, replicas=0)
    assert checkers.possible([write], replace(LATER, replicas=3)) == {None, 1}
    assert checkers.finished(write, 1, 1, last_loss=0) is None
    assert checkers.finished(write, 0, 1, last_loss=0)
    assert checkers.finished(write, 0, 1, last_loss=50) is None


def test_an_undo_that_loses_a_row_or_revives_a_deleted_one_is_rejected() -> None:
    writes = {0: [acknowledged(1, 0)], 1: [acknowledged(2, 0), acknowledged(None, 5)], 2: [acknowledged(3, 50)]}
    assert checkers.rows(writes, [(0, 1), (2, 3)], LATER) is None
    for found in ([(2, 3)], [(0, 1)], [(0, 1), (1, 2), (2, 3)]):
        assert checkers.rows(writes, found, LATER)


def test_a_role_gets_what_its_right_allows_and_no_more() -> None:
    responses: dict[str, tuple[list[object], str]] = {
        "clear": ([("pin",)], ""),
        "masked": ([("****",)], ""),
        "denied": ([], "Unauthorized"),
        "quoted": ([], "Invalid: pin is no number"),
    }
    for check, right, allowed in (
        (checkers.access, Right.CLEAR, ["clear"]),
        (checkers.access, Right.MASKED, ["masked"]),
        (checkers.access, Right.NONE, ["denied"]),
        (checkers.poll, Right.MASKED, ["masked", "denied"]),
        (checkers.poll, Right.NONE, ["denied"]),
    ):
        assert [name for name, (found, error) in responses.items() if check(right, found, error, "pin") is None] == allowed


def test_a_value_that_expires_early_or_late_or_comes_back_is_rejected() -> None:
    for at, allowed in ((5, [True]), (10, [False, True]), (15, [False])):
        verdicts = {alive: checkers.expiry(acknowledged(1, 0), 10, 2, Read(at, at), alive) for alive in (False, True)}
        assert [alive for alive, anomaly in verdicts.items() if anomaly is None] == allowed
    assert checkers.stays_expired([True, False, False]) is None
    assert checkers.stays_expired([True, False, True])


def test_a_feed_with_a_gap_or_a_refused_write_is_rejected() -> None:
    writes = [acknowledged(1, 0), acknowledged(None, 5), Write(2, 10), Write(3, 20, outcome=Outcome.REFUSED)]
    for is_strong in (False, True):
        assert checkers.feed(writes, [1, None], is_strong) is None
        assert checkers.feed(writes, [1, None, 2], is_strong) is None
        for changes in ([1], [None, 2], [1, None, 3], [1, None, 4]):
            assert checkers.feed(writes, changes, is_strong)


def test_only_a_strong_feed_may_not_repeat_or_reorder() -> None:
    writes = [acknowledged(1, 0), acknowledged(2, 10)]
    for changes in ([1, 1, 2], [2, 1]):
        assert checkers.feed(writes, changes, is_strong=False) is None
        assert checkers.feed(writes, changes, is_strong=True)


def test_a_leak_is_rejected_but_not_a_cache_that_fills() -> None:
    assert checkers.levels_off(range(90), 10, budget=50)
    assert checkers.levels_off(range(90), 10, budget=100) is None
    assert checkers.levels_off([min(sample, 50) for sample in range(90)], 10) is None
    assert checkers.levels_off([sample % 5 * 20 for sample in range(90)], 10) is None


def test_a_serializable_history_is_accepted() -> None:
    unknown = Transaction(2, appends={0: 2})
    history = [committed(0, 1, {0: []}, {0: 1}), unknown, committed(4, 5, {0: [1]}, {}), committed(6, 7, {0: [1, 2]}, {})]
    assert list_append.check(history) is None


def test_each_anomaly_of_lists_is_rejected() -> None:
    first, second = committed(0, 9, {}, {0: 1, 1: 1}), committed(0, 9, {}, {0: 2})
    histories = {
        "stale read": [first, committed(10, 11, {0: []}, {})],
        "read of the future": [first, committed(-2, -1, {0: [1]}, {})],
        "half a transaction": [first, committed(0, 9, {0: [1], 1: []}, {})],
        "lost update": [committed(0, 9, {0: []}, {0: 1}), committed(0, 9, {0: []}, {0: 2})],
        "write skew": [committed(0, 9, {0: []}, {1: 1}), committed(0, 9, {1: []}, {0: 2})],
        "two orders": [first, second, committed(0, 9, {0: [1, 2]}, {}), committed(0, 9, {0: [2, 1]}, {})],
        "applied twice": [first, committed(0, 9, {0: [1, 1]}, {})],
        "garbage": [committed(0, 9, {0: [7]}, {})],
        "aborted read": [replace(first, outcome=Outcome.REFUSED), committed(0, 9, {0: [1]}, {})],
    }
    assert [name for name, history in histories.items() if list_append.check(history) is None] == []


def test_the_journal_keeps_the_first_violation_and_knows_what_was_never_checked(tmp_path: Path) -> None:
    journal = Journal(tmp_path)
    journal.check("lwt", "t", None)
    journal.check("feed", "t", None, 0)
    assert set(GUARANTEES) - set(journal.unchecked()) == {"lwt"}
    journal.guard(lambda: journal.check("view", "t", "it lacks a row"))
    journal.guard(lambda: journal.check("ttl", "t", "it is gone"))
    assert isinstance(journal.failure, Violation) and journal.failure.kind == "view"
