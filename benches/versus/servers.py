"""The command lines of the two servers, with equal settings."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar, Protocol

from harness import machine
from harness.process import BenchmarkError, Command, run
from messina import Node
from messina.loopback import PORT_OPTIONS

from versus import jdk
from versus.install import CASSANDRA_VERSION
from versus.options import Options

# Long, because a cold JVM on a shared CPU misses the defaults, and any failure ends the run.
REQUEST_TIMEOUT_MS = 60_000
SYNC_PERIOD_MS = 10_000
SKIP_GOSSIP_WAIT = "-Dcassandra.skip_wait_for_gossip_to_settle=0"

# The JDK's internal packages that Cassandra uses.
JDK_PACKAGES = {
    "java.base": [
        *("java.io", "java.lang", "java.lang.module", "java.lang.ref", "java.lang.reflect"),
        *("java.net", "java.nio", "java.util", "java.util.concurrent", "sun.nio.ch"),
        *("java.util.concurrent.atomic", "jdk.internal.loader", "jdk.internal.math"),
        *("jdk.internal.misc", "jdk.internal.module", "jdk.internal.ref", "jdk.internal.reflect"),
    ],
    "java.management": ["com.sun.jmx.remote.security"],
    "java.rmi": ["sun.rmi.registry", "sun.rmi.server"],
    "java.sql": ["java.sql"],
    "jdk.management": ["com.sun.management.internal"],
}

LOGBACK = """\
<configuration>
  <appender name="console" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%level %msg%n</pattern></encoder>
  </appender>
  <root level="WARN"><appender-ref ref="console"/></root>
</configuration>
"""


class Jvm(Protocol):
    """A node of Cassandra, in one of its configurations."""

    name: ClassVar[str]

    def version(self) -> str: ...

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        """Prepares the node's empty directory, and returns the command that starts it."""


@dataclass(frozen=True)
class Messina:
    name: ClassVar[str] = "Messina"
    binary: Path
    # Flags in place of the usual ones; `None` restores the default of the server.
    overrides: Mapping[str, object] = field(default_factory=dict)
    # A command that replaces itself with the node.
    wrapper: Sequence[str] = ()

    def version(self) -> str:
        output = run("messina --version", [self.binary, "--version"], Path.cwd(), 60)
        found = re.match(r"messina (.+)", output)
        if not found:
            raise BenchmarkError(f"{self.binary} is not messina: --version printed {output[:80]!r}")
        return f"Messina {found[1]} ({machine.compiler(self.binary)})"

    def flags(self, options: Options) -> dict[str, Any]:
        """By the names of the options."""
        flags = {
            "smp": options.shards,
            "memory": f"{options.memory}MB",
            "seeds": options.addresses[0],
            "native-transport-port": options.cql_port,
            "storage-port": options.storage_port,
            "native-shard-aware-transport-port": (
                options.shard_aware_port if options.has_shard_aware_port else 0
            ),
            # A driver that is offered no extension does what one does that knows none.
            "enable-shard-aware-drivers": "false" if options.unaware_driver else None,
            "api-port": options.api_port,
            "prometheus-port": 0,
            "commitlog-sync": options.sync,
            "commitlog-sync-period-in-ms": SYNC_PERIOD_MS,
            "read-request-timeout-in-ms": REQUEST_TIMEOUT_MS,
            "range-request-timeout-in-ms": REQUEST_TIMEOUT_MS,
            "write-request-timeout-in-ms": REQUEST_TIMEOUT_MS,
            "counter-write-request-timeout-in-ms": REQUEST_TIMEOUT_MS,
            "cas-contention-timeout-in-ms": options.cas_timeout,
            **self.overrides,
        }
        return {name.replace("-", "_"): value for name, value in flags.items() if value is not None}

    def node(self, options: Options, node: int, directory: Path, wrapper: Sequence[str]) -> Node:
        """Its data is in a folder of `directory` that is named by its address."""
        flags = self.flags(options)
        ports = {name: flags.pop(name) for name in PORT_OPTIONS}
        return Node(self.binary, directory, options.address_of(node), ports, flags, wrapper=[*wrapper, *self.wrapper])


Server = Messina | Jvm


class Baseline(Messina):
    """Another build of Messina, such as the last release."""

    name: ClassVar[str] = "Baseline"

    def version(self) -> str:
        return f"baseline {super().version()}"


@dataclass(frozen=True)
class Cassandra:
    name: ClassVar[str] = "Cassandra"
    jars: Path
    release: str = CASSANDRA_VERSION
    # Further entries of `cassandra.yaml`.
    overrides: Mapping[str, object] = field(default_factory=dict)

    def version(self) -> str:
        return f"Cassandra {self.release} (JDK {jdk.version(jdk.home())}, G1)"

    def configure(self, options: Options, node: int, directory: Path) -> Command:
        command = self.jvm(options, directory, self.settings(options, node))
        if node == 0:
            command.append(SKIP_GOSSIP_WAIT)
        return [*command, "-cp", self.jars / "*", "org.apache.cassandra.service.CassandraDaemon"]

    def jvm(self, options: Options, directory: Path, settings: Mapping[str, object]) -> list[str]:
        """Writes the configuration, and returns the command up to the class path."""
        # JSON is YAML.
        (directory / "cassandra.yaml").write_text(json.dumps(settings))
        (directory / "logback.xml").write_text(LOGBACK)
        command = [str(jdk.home() / "bin/java"), f"-Xms{options.memory}m", f"-Xmx{options.memory}m"]
        # On one CPU the JVM would choose the serial collector; Cassandra 5.0 ships with G1.
        command += ["-XX:+UseG1GC", "-XX:MaxGCPauseMillis=300", "-XX:+AlwaysPreTouch"]
        # A compiler thread that exits takes its CPU time with it, and the warm-up reads that.
        command += ["-XX:-UseDynamicNumberOfCompilerThreads", "-XX:+PerfDisableSharedMem"]
        command += ["-XX:+ExitOnOutOfMemoryError"]
        command += [f"-javaagent:{jar}" for jar in self.jars.glob("jamm-*.jar")]
        for module, packages in JDK_PACKAGES.items():
            command += [f"--add-opens={module}/{package}=ALL-UNNAMED" for package in packages]
        properties: dict[str, object] = {
            "cassandra.config": (directory / "cassandra.yaml").as_uri(),
            "cassandra.storagedir": directory,
            "cassandra-foreground": "yes",
            "io.netty.tryReflectionSetAccessible": "true",
            "java.io.tmpdir": directory,
            "jna.tmpdir": directory,
            "logback.configurationFile": directory / "logback.xml",
        }
        return command + [f"-D{name}={value}" for name, value in properties.items()]

    def settings(self, options: Options, node: int) -> dict[str, object]:
        """`cassandra.yaml`; storage is left at its defaults."""
        settings: dict[str, object] = {
            "cluster_name": "versus",
            "partitioner": "org.apache.cassandra.dht.Murmur3Partitioner",
            "endpoint_snitch": "SimpleSnitch",
            "num_tokens": 1,
            "initial_token": str(2**64 * (2 * node + 1) // (2 * options.nodes) - 2**63),
            "auto_bootstrap": False,
            "auto_snapshot": False,
            "listen_address": options.address_of(node),
            "rpc_address": options.address_of(node),
            "seed_provider": [
                {
                    "class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
                    "parameters": [{"seeds": f"{options.addresses[0]}:{options.storage_port}"}],
                }
            ],
            "native_transport_port": options.cql_port,
            "storage_port": options.storage_port,
            "commitlog_sync": options.sync,
            "read_request_timeout": f"{REQUEST_TIMEOUT_MS}ms",
            "write_request_timeout": f"{REQUEST_TIMEOUT_MS}ms",
            "counter_write_request_timeout": f"{REQUEST_TIMEOUT_MS}ms",
            "cas_contention_timeout": f"{options.cas_timeout}ms",
            # The faster variant; the default, v1, takes more round trips.
            "paxos_variant": "v2",
            "native_transport_timeout": f"{REQUEST_TIMEOUT_MS}ms",
            # Nodes that share a CPU must not mark each other down.
            "phi_convict_threshold": 16,
        }
        if options.sync == "periodic":
            settings["commitlog_sync_period"] = f"{SYNC_PERIOD_MS}ms"
        return {**settings, **self.overrides}
