"""The cases and goals of `scale-out`."""

from versus.runner import Benchmark, Step
from versus.scale_out import clients, grow, large_partition, repair
from versus.scale_out.data import ScaleOutOptions

DESCRIPTION = """\
Measures changes of a cluster. grow: the time and CPU to go from three nodes to four, beside
Apache Cassandra. clients: failed requests and p99 during each change. large-partition: the memory
to move one partition. repair: its time, CPU and traffic, beside Cassandra. repair-clients: p99
during repairs. Where no client runs meanwhile, the nodes share
--server-cpus and --client-cpu. Sizes count the bytes of keys and values of all replicas."""

BENCHMARK = Benchmark(
    "scale-out",
    DESCRIPTION,
    ScaleOutOptions,
    [
        Step(["grow"], grow.measure),
        Step(["clients"], clients.measure),
        Step(["large-partition"], large_partition.measure),
        Step(["repair"], repair.measure),
        Step(["repair-clients"], repair.measure_clients),
    ],
    [*grow.GOALS, *large_partition.GOALS, *repair.GOALS],
    # A node never takes the address of one that has left.
    addresses=6,
    compared=["grow", "repair"],
)
