"""The options, running nodes, and the steps that the cases share."""

import argparse
import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from versus import bench, warmup
from versus.indexes.schema import Definition
from versus.options import Compared, Options, flag, positive
from versus.results import Sample
from versus.servers import Server
from versus.workloads import Workload

# Two columns of 100 values each: every pair must be in equally many rows.
ROWS_UNIT = 10_000


def row_count(text: str) -> int:
    if positive(text) % ROWS_UNIT:
        raise argparse.ArgumentTypeError(f"{text} is not a multiple of {ROWS_UNIT}")
    return int(text)


@dataclass(frozen=True)
class IndexOptions(Compared, Options):
    cassandra_only: bool = flag(False, "leave Messina out")
    rows: int = flag(1_000_000, "of builds and reads", type=row_count)
    quorum_rows: int = flag(100_000, "of quorum; three JVMs load slowly", type=row_count, metavar="ROWS")
    memory_rows: int = flag(10_000_000, "of memory", type=row_count, metavar="ROWS")
    overwrite: int = flag(0, "writes change the indexed value in so many rows, and insert no new ones", metavar="ROWS")
    rate: int = flag(500, "reads per second during a build")
    memory: int = flag(1024, "MiB per node, except in memory")
    window: int = flag(3, "seconds of a warm-up window")
    max_warmup: int = flag(45, "seconds of the longest warm-up of reads, writes or quorum")
    duration: int = flag(5, "seconds of a measurement, and of the rest before a build")

    def is_default(self, case: str) -> bool:
        return case != "memory"

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.cassandra_only and self.messina_only:
            yield "--messina-only and --cassandra-only exclude each other"
        if self.cassandra_only and self.wants("memory"):
            yield "memory measures only Messina"


@dataclass(frozen=True)
class Bench(bench.Bench):
    options: IndexOptions

    def create(self, *definitions: Definition) -> None:
        with self.unmeasured("building"):
            for definition in definitions:
                self.nodes.query(0, definition.create)
            for definition in definitions:
                definition.wait(self.nodes)

    def warm_up(self, workload: Workload, seconds: int, *, flush: bool = False) -> list[Sample]:
        window = self.nodes.options.window

        def run_window() -> Sample:
            sample = self.latte.run(workload, window)
            self.log(f"{workload.function}, warm-up", sample)
            if flush:  # Its code must be warm too.
                self.admin.flush()
            return sample

        with self.unmeasured(f"warming up {workload.script.file}"):
            windows = warmup.warm_up(run_window, max(seconds // window, 1))
            self.settle()
        return windows


@contextlib.contextmanager
def start(server: Server, latte: Path, options: IndexOptions) -> Iterator[Bench]:
    with bench.start(server, latte, options) as started:
        yield Bench(server, started.nodes, started.admin, started.latte, options)
