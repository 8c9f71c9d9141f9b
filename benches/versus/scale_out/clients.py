"""What QUORUM clients at a part of the peak rate see of each change of the cluster."""

import contextlib
import signal
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from harness.process import BenchmarkError, progress

from versus import cluster
from versus.cql import CqlError
from versus.figures import FAILED, P99_MS, RATE, SECONDS, Figures, Goal
from versus.latte import GRACE_S, Latte
from versus.report import CLIENT_UTILIZATION_MAX, number
from versus.runner import Run
from versus.scale_out import data, timeline
from versus.scale_out.admin import Admin
from versus.scale_out.data import REPLICAS, ScaleOutOptions
from versus.scale_out.timeline import Phase, Span
from versus.servers import Messina
from versus.workloads import Script, Workload

# A killed coordinator fails the requests that it has, whatever the cluster does.
KILL = "a node is killed"
# latte starts a request's clock only once it has a slot, so too few slots would hide stalls.
IN_FLIGHT_MAX = 4096
SAMPLING_MS = 250
PAUSE_S = 2
# Longer than the server's timeouts, as latte drops the requests in flight when it is stopped.
DRAIN_S = 6
DEFAULT_TIMEOUTS = dict.fromkeys(["read-request-timeout-in-ms", "write-request-timeout-in-ms"])
P99_RATIO_MAX = 2


@dataclass(frozen=True)
class Clients:
    peak_ops_per_s: float
    load_percent: int
    peak_client_utilization: float
    # The first is at rest.
    phases: list[Phase]


def measure(run: Run[ScaleOutOptions]) -> None:
    messina, options = run.messina, run.options
    server = replace(messina, overrides={**messina.overrides, **DEFAULT_TIMEOUTS})
    script, seconds = data.small_rows(options.clients_size), options.duration
    with cluster.start(server, options) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(run.latte, nodes, options)
        progress("Messina: loading")
        latte.load(script)
        admin.flush()
        nodes.wait_until_idle()
        result = under_load(latte, script, options.load, Changes(server, admin, seconds).run)
        for consistency in "ONE", "ALL":
            latte.check_rows(script, data.SAMPLE_READS, consistency)
    run.details["clients"] = result
    add_phases(run.figures, "clients", result, P99_RATIO_MAX)


def add_phases(figures: Figures, case: str, result: Clients, p99_ratio_max: float) -> None:
    """Adds their goals too, because the phases are known only once they have run."""
    names = [f"{case} {count}: {phase.name}" for count, phase in enumerate(result.phases, 1)]
    for name, phase in zip(names, result.phases, strict=True):
        figures.add(name, {SECONDS: phase.duration_s, RATE: phase.ops_per_s, P99_MS: phase.p99_ms, FAILED: phase.failed})
        if phase.name != KILL and not phase.name.startswith(result.phases[0].name):
            figures.goals += [Goal(name, P99_MS, p99_ratio_max, names[0]), Goal(name, FAILED, 0)]
        if phase.errors:
            figures.note(f"`{name}`: {phase.errors[0]}")
    figures.note(f"The rate of `{case}` is {result.load_percent} % of the peak, {number(result.peak_ops_per_s)} ops/s.")
    if result.peak_client_utilization > CLIENT_UTILIZATION_MAX:
        figures.note(f"latte's CPU, not Messina, limited the peak of `{case}`.")


def under_load(latte: Latte, script: Script, load: int, work: Callable[[], list[Span]]) -> Clients:
    """Runs clients at `load` percent of their peak rate beside `work`, which returns its phases."""
    peak = latte.run(Workload(script, "mixed"), latte.options.duration)
    report = latte.cluster.directory / "timeline.json"
    flags = ["--quiet", "--functions=mixed", "--consistency=QUORUM", "--warmup=0"]
    flags += [f"--rate={peak.ops_per_s * load / 100}", f"--concurrency={IN_FLIGHT_MAX}"]
    flags += ["--duration=24h", f"--sampling={SAMPLING_MS}ms", f"--output={report}"]
    with latte.spawn("run", script, [*flags, f"--start-cycle={latte.next_cycle}"]) as client:
        while "Running benchmark" not in client.output():
            client.check_alive()
            time.sleep(0.1)
        spans = work()
        time.sleep(DRAIN_S)
        client.check_alive()
        client.process.send_signal(signal.SIGINT)
        client.wait(GRACE_S)
    phases = timeline.cut(report.read_text(), spans)
    return Clients(peak.ops_per_s, load, peak.client_utilization, phases)


@dataclass(frozen=True)
class Changes:
    """Node 0 stays throughout, as the seed and the contact point."""

    server: Messina
    admin: Admin
    rest_s: int
    spans: list[Span] = field(default_factory=list)

    def run(self) -> list[Span]:
        self.rest("at rest")
        self.join(3)
        # The nodes share their CPUs, so more nodes or replicas cost latency by themselves.
        self.rest("at rest, 4 nodes")
        self.change_factor(REPLICAS, REPLICAS + 1)
        self.rest("at rest, RF 4")
        self.change_factor(REPLICAS + 1, REPLICAS)
        self.decommission(3)
        self.replace(2, 4)
        self.join(5)
        self.remove(1)
        return self.spans

    @contextlib.contextmanager
    def phase(self, name: str) -> Iterator[None]:
        time.sleep(PAUSE_S)
        progress(f"Messina: {name}")
        start = time.time()
        try:
            yield
        except BenchmarkError as error:
            raise BenchmarkError(f"{name}: {error}") from None
        self.spans.append(Span(name, start, time.time()))

    def rest(self, name: str) -> None:
        with self.phase(name):
            time.sleep(self.rest_s)

    def settle(self) -> None:
        self.admin.quiesce()
        self.admin.cleanup()

    def join(self, node: int) -> None:
        with self.phase("join"):
            self.admin.cluster.add(self.server, node)
            self.settle()

    def change_factor(self, old: int, new: int) -> None:
        replication = {"class": "NetworkTopologyStrategy", "datacenter1": new}
        statement = f"ALTER KEYSPACE {data.KEYSPACE} WITH replication = {replication}"

        def is_changed(node: int) -> bool:
            try:
                self.admin.cluster.query(node, statement)
            except CqlError as error:
                # The statement has timed out, and repeating it waits again.
                if "repeat the statement" not in str(error):
                    raise
                return False
            return True

        with self.phase(f"RF {old} to {new}"):
            self.admin.cluster.wait_until(0, "change the replication factor", is_changed)
            self.settle()

    def decommission(self, node: int) -> None:
        with self.phase("decommission"):
            self.admin.post(node, "/storage_service/decommission")
            self.admin.cluster.nodes.pop(node).wait(GRACE_S)
            self.settle()

    def replace(self, dead: int, new: int) -> None:
        overrides = {**self.server.overrides, "replace-node-first-boot": self.kill(dead)}
        with self.phase("replace"):
            self.admin.cluster.add(replace(self.server, overrides=overrides), new)
            self.admin.post(new, "/storage_service/rebuild")
            self.settle()

    def remove(self, dead: int) -> None:
        host_id = self.kill(dead)
        with self.phase("removenode"):
            self.admin.post(0, f"/storage_service/remove_node?host_id={host_id}")
            self.settle()

    def kill(self, dead: int) -> str:
        """Returns its host ID once all others count it as down."""
        admin, nodes = self.admin, self.admin.cluster
        host_id, address = admin.host_id(dead), nodes.options.address_of(dead)

        def has_noticed(node: int) -> bool:
            return address in admin.get(node, "/gossiper/endpoint/down")

        with self.phase(KILL):
            nodes.kill(dead)
            for node in nodes.nodes:
                nodes.wait_until(node, f"count {address} as down", has_noticed)
        return host_id
