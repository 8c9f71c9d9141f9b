"""Fixtures that give a test a node or a cluster of its own."""

from collections.abc import Iterator

import pytest

from messina.cluster import Cluster
from messina.node import Node


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "messina(**options): options for messina_node and messina_cluster")


def marked_options(request: pytest.FixtureRequest) -> dict[str, object]:
    """A test's marker overrides those of its class and module."""
    options: dict[str, object] = {}
    for marker in reversed(list(request.node.iter_markers("messina"))):
        if marker.args:
            raise TypeError("the messina marker takes options by name, as in messina(smp=2)")
        options.update(marker.kwargs)
    return options


@pytest.fixture
def messina_node(request: pytest.FixtureRequest) -> Iterator[Node]:
    """One empty Messina node; connect to its `address` and `port`."""
    with Cluster(1, marked_options(request)) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def messina_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three empty Messina nodes; connect to their `contact_points` and `port`."""
    with Cluster(3, marked_options(request)) as cluster:
        yield cluster
