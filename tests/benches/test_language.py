"""`benches/versus/language` without servers: its options, and its verdicts."""

import pytest
from versus.figures import Figures
from versus.language.plan import BENCHMARK, summary


@pytest.mark.parametrize(
    "arguments",
    [["existing"], ["map", "--baseline", __file__], ["cassandra", "--messina-only"], ["maps"]],
)
def test_arguments_that_would_measure_nothing_are_refused(arguments: list[str]) -> None:
    with pytest.raises(SystemExit):
        BENCHMARK.parse(arguments, [0, 1])


def test_a_disturbed_round_does_not_decide() -> None:
    figures, rounds = Figures([*BENCHMARK.goals]), summary([(12, 10), (24, 20), (50, 10)])
    assert [*rounds.values()] == [1.2, 1.2, 5, 24, 10]
    figures.add("function / operator", rounds)
    assert [row[1:] for row in figures.verdicts()] == [["1.20", "at most 1.3", "yes"]]
