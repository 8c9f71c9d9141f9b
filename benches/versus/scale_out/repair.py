"""A full repair of three nodes with RF 3, and what clients see of one."""

import re
import tempfile
import time
from dataclasses import dataclass, replace
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus import cluster
from versus.figures import CASSANDRA, CPU_S, MESSINA, SECONDS, Goal
from versus.latte import GRACE_S, Latte
from versus.runner import Run
from versus.scale_out import cassandra, data
from versus.scale_out.admin import Admin
from versus.scale_out.clients import Changes, add_phases, under_load
from versus.scale_out.data import REPLICAS, ScaleOutOptions
from versus.scale_out.timeline import Span
from versus.servers import Cassandra

REPAIR = (
    f"/storage_service/tablets/repair?ks={data.KEYSPACE}&table={data.SMALL_TABLE}"
    "&tokens=all&await_completion=true"
)
# The fastest counts, so that the JVM is warm.
ROUNDS = 3
EQUAL, DIFFERENT, TRAFFIC = "repair, equal", "repair, 1 % different", "traffic, % of one replica"
GOALS = [
    *(Goal(EQUAL, metric, 0.2, over_server=CASSANDRA) for metric in (SECONDS, CPU_S)),
    Goal(EQUAL, TRAFFIC, 1),
    Goal(DIFFERENT, TRAFFIC, 5),
]
P99_RATIO_MAX = 1.5


@dataclass(frozen=True)
class Repair:
    name: str
    seconds: float
    cpu_s: float
    # Between all nodes; only Messina's are counted.
    wire_bytes: int | None = None
    rows_written: int = 0


def measure(run: Run[ScaleOutOptions]) -> None:
    messina, latte_binary, options = run.messina, run.latte, run.options
    script = data.small_rows(options.size)
    off = dict.fromkeys(["hinted-handoff-enabled", "auto-repair-enabled"], "false")
    server = replace(messina, overrides={**messina.overrides, **off})
    with cluster.start(server, options, options.all_cpus) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options)
        progress("Messina: loading")
        latte.load(script)
        admin.flush()
        admin.quiesce()
        repairs = [_with_traffic(admin, _repair(EQUAL, admin, ROUNDS))]
        # The node misses the writes that it does not coordinate, and so it coordinates none.
        admin.delete(2, "/storage_service/native_transport")
        admin.post(2, "/v2/error_injection/injection/rpc_receive_write")
        changed = script.parameters["rows"] // 100
        flags = ["--quiet", "--functions=write", "--consistency=QUORUM", "--warmup=0"]
        with latte.spawn("run", script, [*flags, f"--duration={changed}"]) as client:
            client.wait(GRACE_S)
        admin.flush()
        repairs.append(_with_traffic(admin, _repair(DIFFERENT, admin, 1)))
    equal, different = (repair.rows_written for repair in repairs)
    if equal or not 0.9 * changed < different <= changed:
        raise BenchmarkError(f"repairs wrote {equal} and {different} rows, not 0 and {changed}")

    def add(repair: Repair, server: str) -> None:
        percent = repair.wire_bytes and 100 * repair.wire_bytes / (options.size * data.MB / REPLICAS)
        run.figures.add(repair.name, {SECONDS: repair.seconds, CPU_S: repair.cpu_s, TRAFFIC: percent}, server)

    run.figures.note(f"Repairs are of {options.size:,} MB, and Cassandra's is not throttled.")
    for repair in repairs:
        add(repair, MESSINA)
    if run.cassandra:
        add(_measure_cassandra(run.cassandra, latte_binary, options), CASSANDRA)


def _measure_cassandra(rival: Cassandra, latte_binary: Path, options: ScaleOutOptions) -> Repair:
    script = data.small_rows(options.size)
    with (
        tempfile.TemporaryDirectory(prefix="messina-versus-") as directory,
        cluster.empty(options, options.all_cpus) as nodes,
    ):
        progress("Cassandra: writing the SSTable")
        cassandra.prepare(rival, Path(directory), script.parameters["rows"], options)
        server = cassandra.Node(rival, Path(directory), options.api_port, throttled=False)
        for node in range(REPLICAS):
            nodes.launch(server, node)
        nodes.wait_for_peers()
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options)
        latte.create_schema(script)
        admin.post_to_all("/import")
        latte.check_rows(script, data.SAMPLE_READS, "ALL")
        return _repair(EQUAL, admin, ROUNDS)


def _repair(name: str, admin: Admin, rounds: int) -> Repair:
    nodes, repairs = admin.cluster, []
    for _ in range(rounds):
        nodes.wait_until_idle()
        before, started = nodes.usage(), time.monotonic()
        admin.post(0, REPAIR)
        repairs.append(Repair(name, time.monotonic() - started, nodes.usage().cpu_s - before.cpu_s))
        progress(f"{name}: {repairs[-1].seconds:.2f} s")
    return min(repairs, key=lambda repair: repair.seconds)


def _with_traffic(admin: Admin, repair: Repair) -> Repair:
    last = admin.get(0, "/task_manager/list_module_tasks/repair")[-1]
    *_, rows, wire_bytes = map(int, re.findall(r"\d+", last["description"]))
    return replace(repair, wire_bytes=wire_bytes, rows_written=rows)


def measure_clients(run: Run[ScaleOutOptions]) -> None:
    server, latte_binary, options = run.messina, run.latte, run.options
    script = data.small_rows(options.clients_size)
    with cluster.start(server, options) as nodes:
        admin, latte = Admin(nodes, options.api_port), Latte(latte_binary, nodes, options)
        progress("Messina: loading")
        latte.load(script)
        admin.flush()
        nodes.wait_until_idle()
        changes = Changes(server, admin, options.duration)

        def await_automatic(is_running: bool) -> None:
            def is_so(_node: int) -> bool:
                path = "/task_manager/list_module_tasks/repair"
                tasks = [task for node in nodes.nodes for task in admin.get(node, path)]
                return any(task["type"] == "auto_repair" for task in tasks) == is_running

            nodes.wait_until(0, "begin or end an automatic repair", is_so)

        def phases() -> list[Span]:
            changes.rest("at rest")
            admin.post_to_all("/v2/config/auto_repair_interval_in_seconds?value=1")
            await_automatic(is_running=True)
            changes.rest("automatic repair")
            admin.post_to_all("/v2/config/auto_repair_enabled?value=false")
            await_automatic(is_running=False)
            with changes.phase("requested repair"):
                admin.post(0, REPAIR)
            changes.rest("at rest again")
            return changes.spans

        add_phases(run.figures, "repair-clients", under_load(latte, script, options.load, phases), P99_RATIO_MAX)
