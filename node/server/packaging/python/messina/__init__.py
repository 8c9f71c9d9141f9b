"""Starts Messina nodes for tests. `pytest_plugin` has the fixtures."""

from messina.cluster import Cluster
from messina.node import Node, NodeError

__all__ = ["Cluster", "Node", "NodeError"]
