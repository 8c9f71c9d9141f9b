"""Running nodes, and the steps that the cases share."""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from harness.process import Command, progress

from versus import cluster, procfs, warmup
from versus.cluster import Cluster
from versus.indexes.options import IndexOptions
from versus.indexes.schema import Definition
from versus.latte import Latte
from versus.options import Options
from versus.report import number
from versus.results import Sample
from versus.scale_out.admin import Admin
from versus.servers import REQUEST_TIMEOUT_MS, SKIP_GOSSIP_WAIT, Cassandra, Server
from versus.workloads import Script, Workload


@dataclass(frozen=True)
class AdministeredCassandra:
    name: ClassVar[str] = Cassandra.name
    server: Cassandra
    # The directory of the compiled `AdministeredNode`.
    classes: Path
    api_port: int

    def version(self) -> str:
        return self.server.version()

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        settings = {
            **self.server.settings(options, node),
            "materialized_views_enabled": True,
            # An index query is a range request.
            "range_request_timeout": f"{REQUEST_TIMEOUT_MS}ms",
        }
        command = [*self.server.jvm(options, directory, settings), SKIP_GOSSIP_WAIT]
        # It starts on more CPUs than it is measured on, and would size its pools for those.
        command += ["-XX:ActiveProcessorCount=1"]
        command += ["-cp", f"{self.classes}:{self.server.jars}/*", "AdministeredNode"]
        return [*command, options.address_of(node), str(self.api_port)]


@dataclass(frozen=True)
class Bench:
    server: Server
    nodes: Cluster
    admin: Admin
    latte: Latte
    options: IndexOptions

    def pin(self) -> None:
        for node, child in self.nodes.nodes.items():
            if child.process.poll() is None:
                procfs.set_affinity(child.process.pid, [self.nodes.options.cpu_of(node)])

    @contextlib.contextmanager
    def unmeasured(self, what: str) -> Iterator[None]:
        """Lends a JVM the client's CPU, so that its JIT compiler is done sooner."""
        progress(f"{self.server.name}: {what}")
        started = time.monotonic()
        self.nodes.check_alive()
        if self.nodes.shared_cpus:
            for child in self.nodes.nodes.values():
                procfs.set_affinity(child.process.pid, self.nodes.shared_cpus)
        try:
            yield
        finally:
            self.pin()
        progress(f"{self.server.name}: {what} took {time.monotonic() - started:.0f} s")

    def load(self, script: Script) -> None:
        with self.unmeasured(f"loading {script.file}"):
            self.latte.load(script)
            self.admin.flush()

    def compact(self) -> None:
        with self.unmeasured("compacting"):
            self.admin.compact()
            self.nodes.wait_until_idle()

    def create(self, *definitions: Definition) -> None:
        with self.unmeasured("building"):
            for definition in definitions:
                self.nodes.query(0, definition.create)
            for definition in definitions:
                definition.wait(self.nodes)

    def settle(self) -> None:
        self.admin.flush()
        self.nodes.wait_until_idle()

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

    def log(self, name: str, sample: Sample) -> None:
        progress(
            f"{self.server.name}: {name}: {number(sample.ops_per_s)} ops/s,"
            f" {number(sample.cpu_us_per_op)} µs/op, JIT {sample.jit_share:.0%}"
        )


@contextlib.contextmanager
def start(server: Server, latte: Path, options: IndexOptions, common: Options) -> Iterator[Bench]:
    is_jvm = isinstance(server, AdministeredCassandra)
    progress(f"{server.name}: starting")
    with cluster.empty(common, options.all_cpus if is_jvm else ()) as nodes:
        for node in range(common.nodes):
            # With given tokens Cassandra's nodes can start at once.
            (nodes.launch if is_jvm else nodes.add)(server, node)
        nodes.wait_for_peers()
        admin = Admin(nodes, options.api_port)
        bench = Bench(server, nodes, admin, Latte(latte, nodes, common), options)
        bench.pin()
        yield bench
