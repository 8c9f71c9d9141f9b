"""The steps in which `benches/versus` measures a workload, with stand-ins for latte and the nodes."""

import json
import re
from pathlib import Path
from types import SimpleNamespace

import pytest
from versus.bench import Bench
from versus.comparison import BENCHMARK
from versus.latte import Latte
from versus.procfs import Usage
from versus.servers import Messina
from versus.workloads import WORKLOADS, YCSB

OPERATIONS = 1_000_000


class Rig:
    """A run of latte takes the next of `run_cpu_s`, and a flush takes one second of CPU time."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.cpu_s, self.run_cpu_s, self.steps, self.first_cycles = 0, [], [], []
        options = BENCHMARK.parse(["--window=4", "--max-warmup=4", "--duration=12"], [0, 1])
        nodes = SimpleNamespace(
            options=options,
            directory=directory,
            nodes={},
            usage=lambda: Usage(self.cpu_s, 0, 0),
            check_alive=lambda: None,
            wait_until_idle=lambda: None,
        )
        latte = Latte(Path("latte"), nodes, options)
        monkeypatch.setattr(latte, "_execute", self.execute)
        self.bench = Bench(
            Messina(Path("messina")), nodes, SimpleNamespace(flush=self.flush), latte
        )

    def flush(self) -> None:
        self.cpu_s += 1
        self.steps.append("flush")

    def execute(self, verb: str, _script: object, flags: list[str], _timeout_s: int) -> None:
        if verb != "run":
            return
        given = dict(re.findall(r"--([\w-]+)=(\S+)", " ".join(flags)))
        self.cpu_s += self.run_cpu_s.pop(0) if self.run_cpu_s else 1
        self.steps.append(given["duration"])
        self.first_cycles.append(int(given["start-cycle"]))
        result = {
            **dict.fromkeys(["cycle_count", "row_count"], OPERATIONS),
            **dict.fromkeys(["elapsed_time_s", "cpu_time_s"], 1),
            "error_count": 0,
            "errors": [],
            "cycle_latency": {"percentiles": [{"value": 1}] * 15},
        }
        Path(given["output"]).write_text(json.dumps({"result": result}))

    def cpu_us(self, name: str, *run_cpu_s: int) -> float:
        self.run_cpu_s = [*run_cpu_s]
        return self.bench.measure(name, WORKLOADS[name]).sample.cpu_us_per_op


@pytest.fixture
def rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Rig:
    return Rig(tmp_path, monkeypatch)


def test_reads_count_with_the_median_of_short_runs(rig: Rig) -> None:
    assert rig.cpu_us("rows-read", 50, 30, 4, 5) == 5
    assert rig.steps == ["1s", "2s", "2s", "2s"]


def test_writes_pay_for_their_own_flush_and_not_for_that_of_the_warm_up(rig: Rig) -> None:
    assert rig.cpu_us("flushed-mixed", 50, 7) == 8
    assert rig.steps == ["4s", "flush", "12s", "flush"]


def test_the_inserts_of_ycsb_continue_without_a_gap_until_the_next_load(rig: Rig) -> None:
    latte = rig.bench.latte
    for names in ["ycsb-a", "ycsb-d", "ycsb-c", "ycsb-e"], ["ycsb-d"]:
        latte.load(YCSB)
        for name in names:
            latte.run(WORKLOADS[name], 1)
    assert rig.first_cycles == [0, 0, 2 * OPERATIONS, OPERATIONS, 0]
