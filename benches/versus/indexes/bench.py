"""Running nodes, and the steps that the cases share."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from versus import bench, warmup
from versus.indexes.options import IndexOptions
from versus.indexes.schema import Definition
from versus.options import Options
from versus.results import Sample
from versus.servers import Server
from versus.workloads import Workload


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
def start(server: Server, latte: Path, options: IndexOptions, common: Options) -> Iterator[Bench]:
    with bench.start(server, latte, common) as started:
        yield Bench(server, started.nodes, started.admin, started.latte, options)
