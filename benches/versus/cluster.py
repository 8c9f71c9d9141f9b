"""Starts the nodes of one server, watches them, and removes them."""

import contextlib
import os
import socket
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness.process import BenchmarkError, Child, spawn, spawn_node

from versus import cql, procfs
from versus.options import Options
from versus.servers import Messina, Server

WAIT_TIMEOUT_S = 600
POLL_PERIOD_S = 0.1
# Of one CPU, for each node. An idle JVM stays well below it.
IDLE_UTILIZATION = 0.05


@dataclass(frozen=True)
class Cluster:
    options: Options
    directory: Path
    # CPUs that all nodes share, in place of one of `--server-cpus` each.
    shared_cpus: Sequence[int]
    stack: contextlib.ExitStack
    # The nodes that should be running, by number.
    nodes: dict[int, Child] = field(default_factory=dict)

    def launch(self, server: Server, node: int) -> None:
        address = self.options.address_of(node)
        directory = self.directory / address
        directory.mkdir()
        cpus = ",".join(map(str, self.shared_cpus or [self.options.cpu_of(node)]))
        name, taskset = f"{server.name} at {address}", ["taskset", "--cpu-list", cpus]
        if isinstance(server, Messina):
            child = spawn_node(name, server.node(self.options, node, self.directory, taskset))
        else:
            child = spawn(name, [*taskset, *server.configure(self.options, node, directory)], directory)
        self.nodes[node] = self.stack.enter_context(child)

    def add(self, server: Server, node: int) -> None:
        self.launch(server, node)
        self.wait_for_peers()

    def kill(self, node: int) -> None:
        process = self.nodes.pop(node).process
        process.kill()
        process.wait()

    def stop(self) -> None:
        for node in reversed(self.nodes.values()):
            node.process.terminate()
            node.wait(WAIT_TIMEOUT_S)

    def pin_jvms(self) -> None:
        """Moves nodes that have warmed up on all CPUs to their own, but not their JIT compilers."""
        for node, child in self.nodes.items():
            procfs.set_affinity(child.process.pid, [self.options.cpu_of(node)])
            procfs.set_jit_affinity(child.process.pid, [self.options.client_cpu])

    def check_alive(self) -> None:
        for node in self.nodes.values():
            node.check_alive()

    def usage(self) -> procfs.Usage:
        self.check_alive()
        return procfs.usage([node.process.pid for node in self.nodes.values()])

    def wait_until(
        self,
        node: int,
        what: str,
        is_reached: Callable[[int], bool],
        timeout_s: int = WAIT_TIMEOUT_S,
    ) -> None:
        deadline = time.monotonic() + timeout_s
        while not is_reached(node):
            self.check_alive()
            if time.monotonic() > deadline:
                raise self.nodes[node].error(f"did not {what} in {timeout_s} s")
            time.sleep(POLL_PERIOD_S)

    def wait_for_peers(self) -> None:
        """Returns once every node serves CQL and knows all the others."""
        peers = len(self.nodes) - 1
        # The newest first: polling its closed port costs no server any CPU time.
        for node in reversed(self.nodes):
            what = f"serve CQL with {peers} peers"
            self.wait_until(node, what, lambda node: self._count_peers(node) == peers)

    def wait_until_idle(self) -> None:
        """Lets compaction end, so that its cost falls to the step that caused it."""

        def is_idle(node: int) -> bool:
            pids = [self.nodes[node].process.pid]
            before = procfs.usage(pids)
            time.sleep(0.5)
            after = procfs.usage(pids)
            jit_cpu_s = after.jit_cpu_s - before.jit_cpu_s
            return after.cpu_s - before.cpu_s - jit_cpu_s < 0.5 * IDLE_UTILIZATION

        for node in self.nodes:
            self.wait_until(node, "become idle", is_idle)

    def wait_for_indexes(self, *names: str) -> None:
        def are_built(node: int) -> bool:
            built = self.query(node, 'SELECT index_name FROM system."IndexInfo"')
            return all(name.encode() in built for name in names)

        for node in self.nodes:
            self.wait_until(node, "build its indexes", are_built)

    def query(self, node: int, statement: str) -> bytes:
        return cql.query(self.options.address_of(node), self.options.cql_port, statement)

    def _count_peers(self, node: int) -> int | None:
        """The rows of `system.peers`, or `None` while the node does not serve CQL."""
        try:
            return cql.bigint(self.query(node, "SELECT count(*) FROM system.peers"))
        except BenchmarkError:
            return None


@contextlib.contextmanager
def empty(options: Options, shared_cpus: Sequence[int] = ()) -> Iterator[Cluster]:
    check_ports(options)
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="messina-versus-")))
        cluster = Cluster(options, root, shared_cpus, stack)
        yield cluster
        # An instrumented build writes its profile when it exits.
        if "LLVM_PROFILE_FILE" in os.environ:
            cluster.stop()


@contextlib.contextmanager
def start(server: Server, options: Options, shared_cpus: Sequence[int] = ()) -> Iterator[Cluster]:
    """Yields once every node serves CQL and knows all the others."""
    with empty(options, shared_cpus) as cluster:
        for node in range(options.nodes):
            cluster.add(server, node)
        yield cluster


def check_ports(options: Options) -> None:
    """Without this, the load could go to another server, and its figures into the report."""
    for address in options.addresses:
        for flag, port in options.ports().items():
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((address, port))
                except OSError as error:
                    raise BenchmarkError(
                        f"cannot listen on {address}:{port}: {error.strerror};"
                        f" choose another --address or {flag}"
                    ) from None
