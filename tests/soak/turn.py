"""What a fault has at hand."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from soak.client import Client
from soak.journal import Journal
from soak.nodes import Member, Nodes
from soak.workloads.base import Workload


@dataclass
class Turn:
    """One run of a fault. No other fault touches the node in its `slot`."""

    journal: Journal
    nodes: Nodes
    client: Client
    workloads: Sequence[Workload]
    rng: Random
    slot: int
    # The slot of a node that neither fault of the round touches.
    bystander: int
    number: int

    @property
    def member(self) -> Member:
        return self.nodes.members[self.slot]

    def linger(self) -> None:
        self.journal.sleep(self.rng.uniform(3, 15))

    def nodetool(self, *words: str) -> None:
        self.nodes.insist(self.slot, "nodetool", *words)
