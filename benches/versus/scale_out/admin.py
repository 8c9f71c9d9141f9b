"""Administers the nodes over HTTP, with the requests that `messina nodetool` sends."""

import contextlib
import http.client
import json
from collections import defaultdict
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from versus.cluster import WAIT_TIMEOUT_S, Cluster
from versus.scale_out.data import KEYSPACE


@dataclass(frozen=True)
class Admin:
    cluster: Cluster
    port: int
    timeout_s: int = WAIT_TIMEOUT_S

    def get(self, node: int, path: str) -> Any:
        return self._request(node, "GET", path)

    def text(self, node: int, path: str) -> str:
        return self._body(node, "GET", path)

    def post(self, node: int, path: str) -> None:
        self._request(node, "POST", path)

    def delete(self, node: int, path: str) -> None:
        self._request(node, "DELETE", path)

    def post_to_all(self, path: str, nodes: Collection[int] = ()) -> None:
        """Concurrently, to these nodes or else to every one."""
        nodes = nodes or self.cluster.nodes
        pool = ThreadPoolExecutor(len(nodes))
        try:
            list(pool.map(lambda node: self.post(node, path), nodes))
        finally:
            pool.shutdown(wait=False)  # After a signal, the requests end only with their nodes.

    def flush(self) -> None:
        self.post_to_all("/storage_service/flush")

    def compact(self) -> None:
        """Flushes too."""
        self.post_to_all("/storage_service/compact")

    def is_compacting(self, node: int) -> bool:
        return bool(self.get(node, "/compaction_manager/compactions"))

    def quiesce(self) -> None:
        """Returns when the tablets are balanced and none is in transition."""
        self.post_to_all("/storage_service/quiesce_topology")

    def cleanup(self, nodes: Collection[int] = ()) -> None:
        self.post_to_all(f"/storage_service/keyspace_cleanup/{KEYSPACE}", nodes)

    def host_id(self, node: int) -> str:
        return str(self.get(node, "/storage_service/hostid/local"))

    def received_bytes(self) -> int:
        return sum(self.get(n, "/stream_manager/metrics/incoming") for n in self.cluster.nodes)

    def shares(self, table: str) -> dict[str, float]:
        """The part of the token range that each address has a replica of."""
        shares: dict[str, float] = defaultdict(float)
        for tablet in self.get(0, f"/storage_service/describe_ring/{KEYSPACE}?table={table}"):
            tokens = (int(tablet["end_token"]) - int(tablet["start_token"])) % 2**64
            for address in tablet["endpoints"]:
                shares[address] += tokens / 2**64
        return dict(shares)

    def _request(self, node: int, method: str, path: str) -> Any:
        body = self._body(node, method, path)
        return json.loads(body) if body else None

    def _body(self, node: int, method: str, path: str) -> str:
        child, address = self.cluster.nodes[node], self.cluster.options.address_of(node)
        connection = http.client.HTTPConnection(address, self.port, timeout=self.timeout_s)
        try:
            with contextlib.closing(connection):
                connection.request(method, path)
                response = connection.getresponse()
                body = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise child.error(f"did not answer {method} {path}: {error}") from None
        if response.status != 200:
            raise child.error(f"answered {method} {path} with {response.status} {body}")
        return body
