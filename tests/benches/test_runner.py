"""The runner of `benches/versus` without servers: command lines, steps, and the report."""

import json
import re
import subprocess
from contextlib import ExitStack

import pytest
from harness.cargo import ROOT
from harness.process import BenchmarkError
from performance.plan import MEASUREMENTS, VERSUS
from versus import procfs, runner
from versus.__main__ import BENCHMARKS, choose
from versus.figures import CASSANDRA, Figures, Goal
from versus.options import Options
from versus.runner import Benchmark, Run, Step
from versus.scale_out import clients, grow
from versus.scale_out.timeline import Phase

CPUS = [0, 1]
DOCUMENTED = re.findall(r"`versus ([^`]+)`", (ROOT / "benches/README.md").read_text())


def parse(line):
    benchmark, arguments = choose(line.split())
    return benchmark.parse(arguments, CPUS)


@pytest.mark.parametrize("line", DOCUMENTED)
def test_a_documented_command_has_cases(line):
    assert parse(line).cases


@pytest.mark.parametrize("quick", [False, True])
def test_the_commands_of_the_performance_page_have_cases(quick):
    lines = [" ".join(each.words(quick=quick)) for each in MEASUREMENTS if each.program == VERSUS]
    assert lines and all(parse(line).cases for line in lines)


def test_the_commands_that_train_the_packages_have_cases():
    script = (ROOT / "node/server/packaging/train").read_text()
    commands = script[script.index("briefly=(") : script.index('mkdir -p "$pgo"')]
    expanded = subprocess.check_output(["bash", "-euc", f'versus() {{ echo "$@"; }}\n{commands}'], text=True)
    assert expanded and all(parse(line).cases for line in expanded.splitlines())


def test_every_benchmark_is_documented():
    assert {each.name for each in BENCHMARKS} <= {line.split()[0] for line in DOCUMENTED}


def test_a_flag_overrides_quick_which_overrides_the_default():
    lines = "speed", "speed --quick", "speed --quick --rows 7"
    assert [parse(line).rows for line in lines] == [2_000_000, 20_000, 7]


def test_the_flags_of_all_mixins_are_accepted():
    options = parse("transactions --messina-only --profile here")
    assert options.messina_only and options.profile.name == "here"


def test_some_cases_run_only_if_they_are_named():
    assert parse("indexes").cases == ["builds", "reads", "writes", "quorum"]
    assert parse("indexes memory").cases == parse("indexes --only memory").cases == ["memory"]


@pytest.mark.parametrize("failure", [BenchmarkError("no luck"), SystemExit(130)])
def test_a_failed_or_interrupted_run_reports_what_it_has(failure, tmp_path, monkeypatch):
    def fail(_run):
        raise failure

    def step(case):
        return Step([case], lambda run: run.figures.add(case, {"x": 1}))

    monkeypatch.setattr(Run, "prepare", lambda _: None)
    monkeypatch.setattr(procfs, "utilization", lambda _: 0.5)
    monkeypatch.setattr(runner.os, "sched_getaffinity", lambda _: CPUS)
    benchmark = Benchmark("toy", "", Options, [step("a"), step("unchosen"), Step(["b"], fail), step("c")])
    is_interrupted = isinstance(failure, SystemExit)
    with ExitStack() as stack:
        if is_interrupted:
            stack.enter_context(pytest.raises(SystemExit))
        assert runner.main(benchmark, ["a", "b", "c", "--output", str(tmp_path)]) == 2
    document, text = json.loads((tmp_path / "toy.json").read_text()), (tmp_path / "toy.md").read_text()
    assert [row["case"] for row in document["figures"]] == (["a"] if is_interrupted else ["a", "c"])
    assert ("Failed: b: no luck" in text) != is_interrupted
    assert "Other programs used 50 %" in text


def test_rows_with_the_same_metrics_share_a_table():
    goals = [Goal("a", "x", 0.5, over_server=CASSANDRA), Goal("b", "x", 1), Goal("c", "y", 1), Goal("d", "x", 1)]
    figures = Figures(goals)
    figures.add("a", {"x": 1.0})
    figures.add("c", {"y": None})
    figures.add("b", {"x": 1234}, steady=False)
    figures.add("a", {"x": 4.0}, CASSANDRA)
    assert figures.to_markdown().splitlines() == [
        "| Case | Server | x |",
        "|---|---|---|",
        "| `a` | Messina | 1.00 |",
        "| `a` | Cassandra | 4.00 |",
        "| `b` † | Messina | 1,234 |",
        "",
        "| Case | Server | y |",
        "|---|---|---|",
        "| `c` | Messina | - |",
        "",
        "| Figure | Measured | Goal | Met |",
        "|---|---|---|---|",
        "| x of `a` / Cassandra | 0.250 | at most 0.5 | yes |",
        "| x of `b` | 1,234 | at most 1 | no |",
        "| y of `c` | - | at most 1 | no |",
        "",
        "- † was not steady after its warm-up.",
    ]


def test_only_changes_of_the_cluster_are_compared_with_the_rest():
    latencies = [("at rest", 4), ("join", 6), ("at rest, 4 nodes", 50), (clients.KILL, 900), ("join", None)]
    phases, figures = [Phase(name, 1, 1, p99, 0, []) for name, p99 in latencies], Figures([])
    clients.add_phases(figures, "clients", clients.Clients(1, 20, 0.5, phases), 2)
    assert [row for row in figures.verdicts() if row[0].startswith("p99")] == [
        ["p99 ms of `clients 2: join` / `clients 1: at rest`", "1.50", "at most 2", "yes"],
        ["p99 ms of `clients 5: join` / `clients 1: at rest`", "-", "at most 2", "no"],
    ]


def test_streaming_is_compared_with_loading_by_the_byte():
    figures = Figures(grow.GOALS)
    grow.add_messina(figures, grow.MessinaGrowth(grow.Growth(3, 5, 0, 1, 4, 0.75, 0.01), 1000, 250, 250, 100))
    assert [row[1::2] for row in figures.verdicts()] == [["0.0400", "yes"], ["0.200", "no"], ["0.0100", "yes"]]
