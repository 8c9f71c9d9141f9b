"""`benches/versus/vectors` without servers: what is compared at equal recall."""

from contextlib import ExitStack
from types import SimpleNamespace

from versus.runner import Run
from versus.vectors import library, plan
from versus.vectors.data import Truth
from versus.vectors.measure import Point, Results, Searches


def parse(*arguments):
    return plan.BENCHMARK.parse(arguments, [0, 1])


def test_servers_are_compared_at_their_cheapest_setting_with_enough_recall():
    run = Run(plan.BENCHMARK, parse(), ExitStack())
    ours = [Point("a", 1, 0.99, 300, 1), Point("b", 1, 0.97, 100, 1), Point("c", 1, 0.96, 50, 1)]
    plan.report(run, "Messina", Results(None, [*ours, Point("a", 0.098, 1, 500, 1, "c = 1")]))
    plan.report(run, "FAISS", Results(None, [Point("d", 1, 0.98, 50, 1), Point("d", 0.098, 0.9, 1, 1, "c = 1")]))
    assert [row for row in run.figures.verdicts() if "recall" in row[0]] == [
        ["CPU µs of `recall 0.97` / FAISS", "2.00", "none", ""],
        ["CPU µs of `recall 0.97, c = 1` / `recall 0.97`", "5.00", "at most 4", "no"],
    ]


def test_a_filter_is_searched_more_widely_only_while_it_lacks_recall():
    truths = [Truth(condition, 1, []) for condition in ("", "enough", "short")]
    points = [Point("default", 1, 0.9 if each.condition == "short" else 1, 1, 1, each.condition) for each in truths]
    searches = Searches(None, SimpleNamespace(truths=truths), Results(None, points))
    assert [each.condition for each in searches.unfinished()] == ["", "short"]


def test_a_filter_is_searched_more_narrowly_only_while_it_has_enough_recall():
    truths = [Truth(condition, 1, []) for condition in ("", "enough", "short")]
    points = [Point("default", 1, 1, 1, 1, each.condition) for each in truths]
    points += [Point("narrower", 1, 1 if each.condition == "enough" else 0.9, 1, 1, each.condition) for each in truths]
    searches = Searches(None, SimpleNamespace(truths=truths), Results(None, points))
    assert [each.condition for each in searches.with_recall_to_spare()] == ["", "enough"]


def test_the_library_gets_the_rows_that_pass_a_filter():
    passing = [library.passes(each, [1, 2, 3]) for each in ("", "category = 2", "category <= 2")]
    assert passing == [[True, True, True], [False, True, False], [True, True, False]]


def test_messina_only_leaves_the_library_out():
    assert (parse().cases, parse("--messina-only").cases) == (["search", "faiss"], ["search"])
