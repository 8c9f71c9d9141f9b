"""A temporary cluster on loopback addresses."""

import shutil
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Self

from messina.loopback import PORT_OPTIONS, find_free
from messina.node import Node, installed_binary, start_all

DEFAULT_OPTIONS = {"smp": 1, "memory": "256MB"}
ADDRESS_OPTIONS = ("listen_address", "rpc_address", "api_address", "prometheus_address", "seeds")
DIRECTORY_OPTIONS = ("workdir", "data_file_directories", "commitlog_directory")


class Cluster:
    """Nodes that start on entering a `with` block, and are removed with their data on leaving it.

    `options` are those of `messina --help`, by their names in the options file.
    `timeout` bounds each wait for the nodes to become ready, in seconds.
    `binary` is a program to run in place of this package's.
    """

    def __init__(
        self,
        nodes: int = 1,
        options: Mapping[str, object] | None = None,
        timeout: float = 60.0,
        *,
        binary: Path | None = None,
    ) -> None:
        given = {name.replace("-", "_"): value for name, value in (options or {}).items()}
        if reserved := sorted(given.keys() & {*PORT_OPTIONS, *ADDRESS_OPTIONS, *DIRECTORY_OPTIONS}):
            raise ValueError(f"the cluster chooses {', '.join(reserved)} itself; leave that out of the options")
        self.contact_points, ports = find_free(nodes)
        self.port = ports["native_transport_port"]
        self._timeout = timeout
        binary = Path(binary).absolute() if binary else installed_binary()
        self._directory = Path(tempfile.mkdtemp(prefix="messina-"))
        merged = {**DEFAULT_OPTIONS, **given, "seeds": self.contact_points[0]}
        self.nodes = [Node(binary, self._directory, address, ports, merged) for address in self.contact_points]

    def start(self) -> None:
        """Starts the nodes that do not run, and waits until each serves clients and sees all others."""
        start_all(self.nodes, self._timeout)

    def remove(self) -> None:
        """Kills the nodes and deletes their data."""
        for node in self.nodes:
            node.kill()
        if self._directory.exists():
            shutil.rmtree(self._directory)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.remove()
            raise
        return self

    def __exit__(self, *exception: object) -> None:
        self.remove()
