"""`benches/performance`: the page, runs that resume, and the check for an idle machine."""

import os
import re
import time
from dataclasses import replace
from pathlib import Path

import pytest
from harness.cargo import ROOT
from harness.process import BenchmarkError, spawn
from performance import build, charts, goals, idle, page, readme, references, runner
from performance.__main__ import (
    OVERLOAD,
    measure_all,
    pending,
    publish,
    publish_overload,
)
from performance.figures import Figures
from performance.plan import MEASUREMENTS, Measurement
from performance.store import Identity, Store
from performance_outputs import OUTPUTS, comparison

IDENTITY = Identity(
    "Messina 9.9", "dist", "9.8", {"messina": "a"}, "host", "2 CPUs", [0, 1], "ext4", "tools", False
)
FIGURES = Figures(OUTPUTS)
NAMES = [each.name for each in MEASUREMENTS]


@pytest.mark.parametrize(
    "line",
    [
        "| `rows-read` | 5.00 | 100 | 20 times | 200,000 | 10,000 |",
        "| `rows-write` † | 5.00 | 100 | 20 times | 200,000 | 10,000 |",
        "| `ycsb-e` | 1 | 5.00 | 8.00 | 0.62 |",
        "| `rows-write-2` | 3 | 50.0 | 8.00 | 6.25 |",
        "| `ycsb-e` | 5.00 | 100 | 20 times | 200,000 | 10,000 |",
        "| `rows-read-2` | 3 | Messina | 50.0 | 20,000 | 1.00 | 2.00 | 20 times |",
        "| `rows-read-2` | 3 | Cassandra | 1,000 | 1,000 | 1.00 | 2.00 |  |",
        "| `rows-read` | Messina, aware driver | 6.00 | 167,000 | 1.00 | 2.00 | 16 times | 0 |",
        "| `rows-read` | Messina, unaware driver | 12.0 | 83,300 | 1.00 | 2.00 | 8.3 times | 50 |",
        "| `rows-write` | Cassandra † | 100 | 10,000 | 1.00 | 2.00 |  |  |",
        "| `rows-write` | 60.0 | 50.0 | 1.20 | 16,700 | 20,000 |",
        "| `rows-read` † | 20.0 | 50.0 | 0.40 | 50,000 | 20,000 |",
        "| Data files with Zstandard, MB | 30.0 | 20.0 | 0.66 times |",
        "| CPU of a full scan with LZ4, s | 0.500 | 10.0 | 20 times |",
        "| Commit log replay with two shards | 300 MiB/s |",
        "| An append to a time series | 10.0 | 20.0 | 0.50 |",
        "| Data files of 150,000 JSON orders, MB | 20 | 30 |",
        "| Write amplification at 64 GB, with 4 shards | 5.00 |",
        "| Peak resident memory of the load | 400 MiB |",
        "| No filter | 0.5 | 0.900 | 500 |",
        "| 0.07 % | 1 | 1.000 | 400 |",
        "| Insert | 100 | 3,000 | 800 |",
        "| Search, no filter | 700 (0.970) | 7,000 (0.980) | 300 (0.971) |",
        "| Search, 0.07 % | 400 (1.000) | 4,000 (1.000) † | Recall not reached |",
        "| Add to a set | 1,000 elements | 20.0 | 200 | 10 times |",
        "| Add to a set | 10,000 elements | 20.0 | 10.0 | 0.50 times |",
        '- Cassandra takes less CPU for "Add to a set" with 10,000 elements.',
        "| Client p99 during the worst change | 6.00 ms |",
        "| Requests that failed during the changes | 0 |",
        "| A vector index of 384 dimensions | 100 | 30.5 | 0.3 |",
        (
            "Building the vector index on existing rows takes 60 µs of CPU for each row."
            " Its serial share is 40.5 %, which includes reading the rows."
        ),
        "| Streaming to a fourth node | 5.00 | 4.00 | 40.0 |",
        "| 200 % | Messina | 200 | 100 | 0 | 100 | 0 | 10.0 | 10.0 |",
        "| 200 % | Cassandra | 200 | 0 | 0 | 200 | 0 | - | - |",
        "The incremental repair reads 1.5 % of the bytes that the full one reads.",
    ],
)
def test_the_page_has_the_measured_figures(line: str) -> None:
    assert line in page.render(FIGURES, IDENTITY).splitlines()


def test_the_page_names_the_build_once_and_no_goal() -> None:
    text = page.render(FIGURES, IDENTITY)
    assert text.count("Messina 9.9") == text.count("2 CPUs") == 1
    assert "goal" not in text.lower()


def test_a_run_without_the_last_release_does_not_mention_it() -> None:
    assert "### The last release" in page.render(FIGURES, IDENTITY)
    text = page.render(FIGURES, replace(IDENTITY, release=None))
    assert not re.search(r"last release|9\.8|None|\n\n\n", text)
    built = build.Build({build.SERVER: Path("new")})
    one_node = MEASUREMENTS[NAMES.index("one-node")]
    assert "--baseline" not in runner.command(one_node, built, Path("output"), quick=False)


def test_a_weakness_is_listed_only_if_it_was_measured() -> None:
    text = page.render(FIGURES, IDENTITY)
    assert "- JSON with Zstandard takes more disk space" in text
    assert "JSON with LZ4 takes more" not in text


def test_a_scan_that_took_no_clock_tick_has_no_ratio() -> None:
    space = OUTPUTS["space"].replace('"cpu_s": 0.5', '"cpu_s": 0')
    assert "| too short to measure |" in page.render(Figures({**OUTPUTS, "space": space}), IDENTITY)


def test_a_missing_figure_is_an_error() -> None:
    with pytest.raises(BenchmarkError, match="the output of startup has no 'median ms'"):
        page.render(Figures({**OUTPUTS, "startup": ""}), IDENTITY)


def test_only_missed_goals_are_reported() -> None:
    assert goals.misses(FIGURES, None) == [
        "one-node, rows-write: Cassandra's CPU over Messina's is 20.0, and should be at least 25",
        "one-node, rows-read: Cassandra's CPU over Messina's is 20.0, and must be at least 22",
        "one-node, flushed-read: Cassandra's CPU over Messina's is 20.0, and should be at least 25",
        "\"Add to a set\" with 10,000 elements: Cassandra's CPU over Messina's is 0.500, and must be at least 1",
        "vectors: CPU with a filter of 10 % over that without one is 5.00, and should be at most 4",
        "JSON with Zstandard: disk space over Cassandra's is 1.50, and should be at most 1",
        "startup: ms to the first read is 30.0, and should be at most 20",
        "replay: MB/s is 315, and should be at least 500",
        "engines-uncached, one with Zstandard: CPU of sstable over that of lsm is 2.00, and should be at most 1.1",
        "engines, vector index: serial share is 30.5, and should be at most 10",
        "jobs, view build: serial share is 6.00, and should be at most 5",
        "the README quotes `rows-write` on one node, which was not steady; delete one-node.json to measure it again",
    ]


def test_goals_are_relative_to_the_release_that_they_name() -> None:
    assert goals.misses(FIGURES, "9.8") == goals.misses(FIGURES, None)
    assert goals.misses(FIGURES, "0.5")[:3] == [
        "one-node, series-append: CPU over that of 0.5 is 0.625, and should be at most 0.5",
        "one-node, ycsb-e: CPU over that of 0.5 is 0.625, and must be at most 0.6",
        "three-nodes, rows-write-2: CPU over that of 0.5 is 6.25, and must be at most 0.75",
    ]


def test_the_page_says_how_the_last_release_was_built() -> None:
    assert "It is built with `--profile dist`" in page.render(FIGURES, IDENTITY)
    assert "It is built with `--release` too" in page.render(FIGURES, replace(IDENTITY, profile="release"))


@pytest.mark.parametrize(
    ("outputs", "worst"),
    [
        ({}, '"Add to a set" with 10,000 elements: it takes 20.0 µs, and Cassandra 10.0 µs.'),
        ({"three-nodes": comparison("three-nodes", 50, 5)}, "`rows-write-2` on three nodes: it takes 50.0 µs"),
        (
            {"vectors": OUTPUTS["vectors"].replace("4000", "40")},
            "a vector search among 0.07 % of the rows: it takes 400 µs, and Cassandra 40.0 µs, in a run that was not",
        ),
    ],
)
def test_the_readme_names_the_worst_workload_of_all_measurements(outputs: dict[str, str], worst: str) -> None:
    assert f"Messina does worst in {worst}" in readme.headline(Figures(OUTPUTS | outputs), "dist")


def test_the_page_has_every_section_that_the_manual_links_to() -> None:
    assert [*references.broken_links(ROOT, page.render(FIGURES, IDENTITY))] == []


@pytest.fixture
def manual(tmp_path: Path) -> Path:
    """Pages that agree with `OUTPUTS`, except on Zstandard, strong reads and replay."""
    pages = {
        "README.md": f"Before. {readme.BEGIN} the old headline {readme.END} After.",
        "docs/operations/engines.md": "about as much CPU",
        "docs/operations/sizing.md": "about a second for each GB",
        "docs/guide/strong-consistency.md": "A plain write or a read takes more CPU",
        references.PAGE: "the old page",
    }
    for name, text in pages.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def test_stale_sentences_and_links_are_named(manual: Path) -> None:
    (manual / "README.md").write_text("\n[a](performance.md#gone)")
    assert [*references.stale_sentences(manual, FIGURES)] == [
        'docs/operations/engines.md: "about as much CPU" disagrees with a highest ratio of 2.00',
        (
            'docs/guide/strong-consistency.md: "A plain write or a read takes more CPU" disagrees with'
            " ratios of 1.20 for a write, 0.40 for a conditional one and 0.40 for a read"
        ),
        'docs/operations/sizing.md: "about a second for each GB" disagrees with a replay at 300 MiB/s',
    ]
    assert [*references.broken_links(manual, "## Kept")] == [
        "README.md:2: the page has no section #gone"
    ]


def recorded(measurement: Measurement) -> str:
    return OUTPUTS[measurement.name]


def draw(drawn: list[charts.Chart], directory: Path) -> None:
    for chart in drawn:
        (directory / chart.file).write_text(chart.title)


def pending_names(store: Store) -> list[str]:
    return [each.name for each in pending(MEASUREMENTS, store)]


@pytest.mark.parametrize(
    ("error", "left"),
    [(idle.BusyError("busy"), NAMES[2:]), (BenchmarkError("broken"), NAMES[2:3]), (OSError(), NAMES[2:3])],
)
def test_a_run_resumes_and_only_then_writes_the_page(
    manual: Path, error: Exception, left: list[str]
) -> None:
    def fail_third(measurement: Measurement) -> str:
        if measurement.name == NAMES[2]:
            raise error
        return recorded(measurement)

    store = Store(manual / "target", IDENTITY)
    with pytest.raises(BenchmarkError):
        measure_all(MEASUREMENTS, store, fail_third)
    assert pending_names(store) == left
    publish(store, manual, draw)
    assert (manual / references.PAGE).read_text() == "the old page"

    measure_all(pending(MEASUREMENTS, store), store, recorded)
    assert publish(store, manual, draw) == 1  # The sentence on Zstandard must change.
    assert (manual / references.PAGE).read_text() == page.render(FIGURES, IDENTITY)


def test_a_quick_run_leaves_the_manual_alone(manual: Path) -> None:
    store = Store(manual / "target", replace(IDENTITY, quick=True))
    measure_all(MEASUREMENTS, store, recorded)
    assert publish(store, manual, draw) == 0
    assert (manual / references.PAGE).read_text() == "the old page"
    assert page.TRIAL in (store.directory / "performance.md").read_text()
    assert "the old headline" in (manual / readme.FILE).read_text()
    assert [*manual.glob("docs/**/*.svg")] == []


def test_a_run_draws_the_plots_of_the_page_and_rewrites_the_headline(manual: Path) -> None:
    store = Store(manual / "target", IDENTITY)
    measure_all(MEASUREMENTS, store, recorded)
    publish(store, manual, draw)
    path = manual / references.PAGE
    images = dict(re.findall(r"!\[(.+)]\((.+)\)", path.read_text()))
    assert sorted(images.values()) == sorted(each.name for each in path.parent.glob("*.svg"))
    assert "Messina 9.8: rows-write 12 times;" in " ".join(images)

    text = (manual / readme.FILE).read_text()
    assert text.startswith(f"Before. {readme.BEGIN}") and text.endswith(f"{readme.END} After.")
    assert "the old headline" not in text
    assert "starts in 30 ms and idles at 10 MiB" in text
    assert "In 1 of these workloads Cassandra was not steady yet" in text
    assert "| Read a flushed row | 5.00 | 100 | 20 times |" in text.splitlines()


def test_the_section_on_overload_is_written_alone(manual: Path) -> None:
    path, store = manual / references.PAGE, Store(manual / "target", replace(IDENTITY, version="Messina 10.0"))
    old = page.render(FIGURES, IDENTITY)
    head, tail = old[: old.index("## Overload")], old[old.index("## Strongly consistent tables") :]
    measure_all(OVERLOAD, store, recorded)
    results = set()
    for before in old, head + tail:
        path.write_text(before)
        assert publish_overload(store, manual, draw) == 0
        results.add(path.read_text())
    [text] = results
    assert text.startswith(head) and text.endswith(tail) and text.count("## Overload") == 1
    assert "on 2000-01-02" in text and "with Messina 10.0" in text
    assert "Messina took 0 s, and Cassandra took more than 10 s." in text
    assert len([*path.parent.glob("*.svg")]) == 2
    assert "the old headline" in (manual / readme.FILE).read_text()


def test_the_section_on_overload_needs_its_place_in_the_page() -> None:
    assert "\n## Overload\n" in page.with_overload((ROOT / references.PAGE).read_text(), FIGURES, IDENTITY)
    with pytest.raises(BenchmarkError, match="the page has no section"):
        page.with_overload("the old page", FIGURES, IDENTITY)


@pytest.mark.parametrize("text", ["None.", readme.BEGIN, f"{readme.END} {readme.BEGIN}"])
def test_a_readme_without_both_markers_is_left_alone(tmp_path: Path, text: str) -> None:
    (tmp_path / readme.FILE).write_text(text)
    assert not readme.rewrite(tmp_path, "new")
    assert (tmp_path / readme.FILE).read_text() == text


def test_the_readme_has_its_markers(tmp_path: Path) -> None:
    (tmp_path / readme.FILE).write_text((ROOT / readme.FILE).read_text())
    assert readme.rewrite(tmp_path, "new")


def test_the_measurements_fit_into_90_minutes() -> None:
    assert sum(each.minutes for each in MEASUREMENTS) <= 90


def test_a_failed_measurement_leaves_its_log(tmp_path: Path) -> None:
    program = tmp_path / "disk"
    program.write_text("#!/bin/sh\necho a figure; exit 1")
    program.chmod(0o755)
    with pytest.raises(BenchmarkError, match="failed with status 1"):
        runner.measure(MEASUREMENTS[0], build.given(program, tmp_path), tmp_path, quick=True)
    assert (tmp_path / "disk.log").read_text() == "a figure\n"


def test_the_last_release_is_named_by_its_version() -> None:
    assert re.fullmatch(r"\d+(\.\d+)+", build.last_release())


def test_only_the_comparisons_of_latte_get_the_last_release() -> None:
    built = build.Build({build.SERVER: Path("new"), build.BASELINE: Path("old")})
    versus = [each for each in MEASUREMENTS if each.program == "versus"]
    commands = {each.name: runner.command(each, built, Path(), quick=False) for each in versus}
    assert [name for name, words in commands.items() if Path("old") in words] == ["one-node", "three-nodes"]


@pytest.mark.parametrize(
    "other",
    [
        replace(IDENTITY, digests={"messina": "b"}),
        replace(IDENTITY, hardware="4 CPUs"),
        replace(IDENTITY, quick=True),
    ],
)
def test_results_of_another_build_or_machine_are_not_used(tmp_path: Path, other: Identity) -> None:
    first, second = Store(tmp_path, IDENTITY), Store(tmp_path, other)
    measure_all(MEASUREMENTS, first, recorded)
    assert (pending_names(first), pending_names(second)) == ([], NAMES)
    first.directory.rename(second.directory)
    assert pending_names(second) == NAMES


def test_a_result_with_other_arguments_is_not_used(tmp_path: Path) -> None:
    store = Store(tmp_path, IDENTITY)
    store.save("disk", ["--syncs", "1"], "output", 0)
    assert store.load("disk", ["--syncs", "1"]) == "output"
    assert store.load("disk", []) is None


def test_a_new_build_does_not_replace_the_one_being_measured(tmp_path: Path) -> None:
    binary = tmp_path / "messina"
    binary.write_text("first")
    copy = build.given(binary, tmp_path).copy_to(tmp_path / "bin")
    binary.write_text("second")
    assert copy.files[build.SERVER].read_text() == "first"
    assert copy.digests() != build.given(binary, tmp_path).digests()


def process(cpu_s: float = 0, children_cpu_s: float = 0, parent: int = 1) -> idle.Process:
    return idle.Process("cc", parent, False, cpu_s, children_cpu_s)


def test_the_benchmark_and_the_kernel_are_not_other_programs() -> None:
    kernel = replace(process(), is_kernel=True)
    processes = {
        2: kernel,
        10: process(),
        11: process(parent=12),
        12: process(parent=10),
        20: process(),
    }
    assert [*idle.others(processes, 10)] == [20]


def test_a_snapshot_has_the_parent_but_no_child(tmp_path: Path) -> None:
    with spawn("the child", ["sleep", "60"], tmp_path) as child:
        found = idle.snapshot().others
    assert os.getppid() in found
    assert not {os.getpid(), child.process.pid} & found.keys()


@pytest.mark.parametrize(
    ("after", "is_busy"),
    [
        pytest.param({5: process(101), 6: process()}, False, id="a little work"),
        pytest.param({6: process(0, 100)}, False, id="an idle process ends"),
        pytest.param({5: process(105), 6: process()}, True, id="a busy process"),
        pytest.param({5: process(100), 6: process(0, 5)}, True, id="short-lived processes"),
        pytest.param({6: process(), 7: process(5)}, True, id="one starts and another vanishes"),
    ],
)
def test_other_programs_may_use_little_cpu(after: dict[int, idle.Process], is_busy: bool) -> None:
    snapshots = idle.Snapshot(0, {5: process(100), 6: process()}, 0), idle.Snapshot(10, after, 0)
    if is_busy:
        with pytest.raises(idle.BusyError, match=r"used 0\.50 CPUs.*run the same command again"):
            idle.check_others(*snapshots)
    else:
        assert idle.check_others(*snapshots) is None


def test_the_refusal_names_the_busiest_program() -> None:
    with pytest.raises(idle.BusyError, match=r"The busiest are cc \(pid 7\), cc \(pid 6\)"):
        idle.check_others(
            idle.Snapshot(0, {}, 0), idle.Snapshot(10, {6: process(1), 7: process(9)}, 0)
        )


def test_a_busy_hypervisor_is_refused() -> None:
    with pytest.raises(idle.BusyError, match="gave 30 % of the CPU time to other guests"):
        idle.check_steal(idle.Snapshot(0, {}, 0), idle.Snapshot(10, {}, 3))


def test_a_disturbed_measurement_can_stop_its_servers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    snapshots = iter([idle.Snapshot(0, {}, 0), idle.Snapshot(10, {7: process(9)}, 0)])
    monkeypatch.setattr(idle, "snapshot", lambda: next(snapshots))
    monkeypatch.setattr(runner, "CHECK_PERIOD_S", 0)
    script = "trap 'touch stopped; exit' TERM; echo ready; while :; do sleep 0.1; done"
    with spawn("the child", ["sh", "-c", script], tmp_path) as child:
        while "ready" not in child.output():
            child.check_alive()
            time.sleep(0.01)
        with pytest.raises(idle.BusyError):
            runner.watch(child, needs_idle=True)
    assert (tmp_path / "stopped").exists()
