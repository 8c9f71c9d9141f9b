"""The tables of the soak, each with its load and with the checks of its reads."""

from soak.client import Client
from soak.journal import Journal
from soak.nodes import Nodes
from soak.workloads.access import Access
from soak.workloads.base import KEYSPACE, REPLICATION, Workload
from soak.workloads.batches import LoggedBatches, PartitionBatches, WritesAtAny
from soak.workloads.counters import Counters
from soak.workloads.expiring import Expiring
from soak.workloads.registers import Captured, Feed, Indexed, Users
from soak.workloads.transactions import Accounts, Constrained, Lists


def create_all(journal: Journal, client: Client, nodes: Nodes) -> list[Workload]:
    client.insist(f"CREATE KEYSPACE IF NOT EXISTS {KEYSPACE} WITH {REPLICATION}")
    plain, strong = Captured(journal, client, "plain", False), Captured(journal, client, "strong", True)
    workloads = [
        plain,
        strong,
        Indexed(journal, client, "indexed", False),
        Users(journal, client, "users", True),
        Lists(journal, client, "paxos_lists", False),
        Lists(journal, client, "lists", True),
        Accounts(journal, client, "accounts", True),
        Counters(journal, client, "counters", False),
        Counters(journal, client, "strong_counters", True),
        Expiring(journal, client, "expiring", False),
        Expiring(journal, client, "strong_expiring", True),
        LoggedBatches(journal, client, "logged", False),
        PartitionBatches(journal, client, "partitions", False),
        WritesAtAny(journal, client, "hinted", False),
        Constrained(journal, client, "constrained", True),
        Access(journal, client, nodes),
        Feed(plain),
        Feed(strong),
    ]
    for workload in workloads:
        workload.create()
    return workloads
