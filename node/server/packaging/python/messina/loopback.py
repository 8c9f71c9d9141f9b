"""Finds loopback addresses and ports on which nothing listens."""

import random
import socket
from collections.abc import Sequence

from messina.node import NodeError

PORT_OPTIONS = (
    "native_transport_port",
    "native_shard_aware_transport_port",
    "storage_port",
    "api_port",
    "prometheus_port",
)
# Below the ephemeral ports: a client that polls one of those may connect to itself.
PORTS = range(20_000, 32_000)
ATTEMPTS = 20
NODES_MAX = 254
# Not the global generator: parallel test workers may all seed it alike.
RANDOM = random.SystemRandom()


def is_free(addresses: Sequence[str], ports: Sequence[int]) -> bool:
    try:
        for address in addresses:
            for port in ports:
                socket.create_server((address, port)).close()
    except OSError:
        return False
    return True


def free_ports(addresses: Sequence[str]) -> dict[str, int]:
    """Ports that are free on all the addresses, by option name."""
    for _ in range(ATTEMPTS):
        ports = RANDOM.sample(PORTS, len(PORT_OPTIONS))
        if is_free(addresses, ports):
            return dict(zip(PORT_OPTIONS, ports, strict=True))
    raise NodeError("found no free address in 127.0.0.0/8; check that the loopback interface is up")


def find_free(nodes: int) -> tuple[list[str], dict[str, int]]:
    """An address for each node, and the ports that all of them use, by option name."""
    if not 1 <= nodes <= NODES_MAX:
        raise ValueError(f"a cluster has 1 to {NODES_MAX} nodes, not {nodes}")
    subnet = f"127.{RANDOM.randrange(64, 255)}.{RANDOM.randrange(256)}"
    addresses = [f"{subnet}.{number}" for number in range(1, nodes + 1)]
    return addresses, free_ports(addresses)
