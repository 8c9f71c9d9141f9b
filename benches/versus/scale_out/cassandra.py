"""Cassandra nodes that are loaded from one SSTable, and that a fourth can bootstrap from."""

import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from harness.process import Child, Command, run

from versus import jdk
from versus.options import Options
from versus.scale_out.data import KEYSPACE, REPLICAS, SMALL_TABLE
from versus.servers import LOGBACK, SKIP_GOSSIP_WAIT, Cassandra

PREPARE_TIMEOUT_S = 30 * 60
# As in the `cassandra.yaml` that ships.
TOKENS = 16
THROTTLES = (
    "stream_throughput_outbound",
    "entire_sstable_stream_throughput_outbound",
    "compaction_throughput",
)
# It logs the steps of a bootstrap, with the ring delay.
BOOTSTRAP_LOGGER = '<logger name="org.apache.cassandra.service.StorageService" level="INFO"/>'


def compile_programs(server: Cassandra, directory: Path) -> None:
    sources = sorted(Path(__file__).parent.glob("*.java"))
    javac: Command = [jdk.home() / "bin/javac", "-proc:none", "-cp", server.jars / "*", "-d", directory, *sources]
    run("javac", javac, directory, PREPARE_TIMEOUT_S)


def prepare(server: Cassandra, directory: Path, rows: int, options: Options) -> None:
    """Compiles the Java programs, and writes the rows once for all nodes and runs."""
    compile_programs(server, directory)
    (directory / "sstable").mkdir()
    command = ["taskset", "--cpu-list", ",".join(map(str, options.all_cpus))]
    command += server.jvm(options, directory, server.settings(options, 0))
    command += ["-cp", f"{directory}:{server.jars}/*", "WriteRows", "sstable", str(rows)]
    run("WriteRows", command, directory, PREPARE_TIMEOUT_S)


@dataclass(frozen=True)
class Node:
    name: ClassVar[str] = Cassandra.name
    server: Cassandra
    # The directory of `prepare`.
    prepared: Path
    api_port: int
    throttled: bool

    def version(self) -> str:
        return self.server.version()

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        settings = {**self.server.settings(options, node), "num_tokens": TOKENS}
        # Back to the default: with v2 a bootstrap also repairs Paxos state, for tens of seconds.
        del settings["paxos_variant"]
        if not self.throttled:
            settings.update(dict.fromkeys(THROTTLES, "0MiB/s"))
        # Like the ring delay, the waits for gossip say nothing about streaming.
        flags = [SKIP_GOSSIP_WAIT] if node < REPLICAS or not self.throttled else []
        if node < REPLICAS:
            # With given tokens the first nodes can start at once. Each is a replica of every row.
            count = REPLICAS * TOKENS
            tokens = [2**64 * (2 * i + 1) // (2 * count) - 2**63 for i in range(count)]
            settings["initial_token"] = ",".join(map(str, tokens[node::REPLICAS]))
            # Cassandra takes the keyspace and table of an SSTable from its path.
            staged = directory / "import" / KEYSPACE / SMALL_TABLE
            shutil.copytree(self.prepared / "sstable", staged, copy_function=os.link)
        else:
            del settings["initial_token"]
            settings.update(
                auto_bootstrap=True, allocate_tokens_for_local_replication_factor=REPLICAS
            )
        command = [*self.server.jvm(options, directory, settings), *flags]
        (directory / "logback.xml").write_text(LOGBACK.replace("<root", f"{BOOTSTRAP_LOGGER}<root"))
        command += ["-cp", f"{self.prepared}:{self.server.jars}/*", "AdministeredNode"]
        return [*command, options.address_of(node), str(self.api_port)]


def ring_delay_s(node: Child) -> float:
    """How long a node slept in its bootstrap, by its log."""
    sleeps = re.findall(r"sleeping (\d+) ms for pending range setup", node.output())
    if not sleeps:
        raise node.error("did not log its ring delay")
    return sum(map(int, sleeps)) / 1000
