"""The measurements of the page, in the order in which they run."""

from dataclasses import dataclass

from versus.workloads import GROUPS

# The program of a measurement that `benches/versus/run` makes.
VERSUS = "versus"

HEADLINE = GROUPS["headline"]
YCSB = tuple(sorted(GROUPS["ycsb"]))
FEW_IN_FLIGHT = ("rows-write-2", "rows-read-2")
# In this order they need the fewest loads, and those of the headline find a warm JVM.
ROWS = ("rows-write-2", "rows-write", "rows-read-2", "rows-read")
SHARDS = 2
THREE_NODES = ("rows-write", "rows-read", "lwt-update", "lwt-hot", "counter-update")
# Each workload of `THREE_NODES` that has a counterpart on a strongly consistent table.
STRONG = {
    "rows-write": "strong-write",
    "rows-read": "strong-read",
    "lwt-update": "strong-lwt-update",
    "lwt-hot": "strong-lwt-hot",
}
THREE_NODE_OPTIONS = "--nodes 3 --sync batch"
THREE_NODE_DURATIONS = "--window 2 --max-warmup 14 --duration 5"

# The workloads that the last release runs too, by measurement. A workload must find the same data
# with both builds, so `ycsb-e` follows the rest of YCSB, and `rows-write-2` is the first on its nodes.
BASELINE_WORKLOADS = {"one-node": (*HEADLINE, *GROUPS["ycsb"]), "three-nodes": ("rows-write-2",)}

# The measurement of each server. They are two, so that a void run of one does not discard the other.
OPEN_LOOP = {"Messina": "open-loop", "Cassandra": "open-loop-cassandra"}

SUSTAINED_MIB = 2048
SUSTAINED_MEMORY = "512MB"


@dataclass(frozen=True)
class Measurement:
    name: str
    # An estimate for two idle cores of an AMD EPYC.
    minutes: float
    # `VERSUS`, or a path below the directory of the benchmark programs.
    program: str
    arguments: str = ""
    # The arguments that set sizes and durations, and those that replace them with `--quick`.
    size: str = ""
    quick_size: str = ""
    # The JSON file that it writes, if its output is not its result.
    file: str | None = None
    starts_nodes: bool = True
    needs_latte: bool = False
    needs_cassandra: bool = False

    def words(self, *, quick: bool) -> list[str]:
        return f"{self.arguments} {self.quick_size if quick else self.size}".split()


# The first four are short, and show a broken set-up early. The others follow by their importance.
MEASUREMENTS = (
    Measurement("disk", 0.1, "disk", quick_size="--syncs 20", starts_nodes=False),
    Measurement("startup", 0.1, "startup", quick_size="--runs 1 --idle 1"),
    Measurement("replay", 0.2, "replay", quick_size="--megabytes 32"),
    Measurement(
        "space",
        2.5,
        VERSUS,
        "speed scan space compression",
        "--rows 500000 --series 250 --documents 75000",
        "--quick",
        file="speed.json",
        needs_latte=True,
        needs_cassandra=True,
    ),
    # One JVM runs all of these, so that each finds most of its code compiled. The README quotes the
    # headline, which therefore has much longer to become steady.
    Measurement(
        "one-node",
        23,
        VERSUS,
        f"{' '.join(ROWS)} headline ycsb",
        "--window 3 --max-warmup 18 --headline-warmup 240 --duration 6",
        "--quick",
        file="results.json",
        needs_latte=True,
        needs_cassandra=True,
    ),
    Measurement("operations", 12.5, VERSUS, "operations", quick_size="--quick", file="operations.json", needs_cassandra=True),
    Measurement(
        "three-nodes",
        11,
        VERSUS,
        f"{' '.join(dict.fromkeys((*ROWS, *THREE_NODES)))} {THREE_NODE_OPTIONS}",
        THREE_NODE_DURATIONS,
        "--quick",
        file="results.json",
        needs_latte=True,
        needs_cassandra=True,
    ),
    Measurement(
        "strong",
        0.9,
        VERSUS,
        f"{' '.join(STRONG.values())} {THREE_NODE_OPTIONS} --messina-only",
        THREE_NODE_DURATIONS,
        "--quick",
        needs_latte=True,
    ),
    # It keeps all rows, because a filter would look cheaper in a smaller table.
    Measurement(
        "vectors",
        8,
        VERSUS,
        "vectors",
        "--window 1 --max-warmup 30 --duration 2",
        "--rows 5000 --memory 1024 --window 1 --max-warmup 1 --duration 1",
        file="vectors.json",
        needs_cassandra=True,
    ),
    *(
        Measurement(
            name,
            0.6,
            VERSUS,
            f"{' '.join(ROWS)} --messina-only --shards {SHARDS} {flag}",
            "--max-warmup 32 --duration 3",
            "--quick",
            needs_latte=True,
        )
        for name, flag in (("aware-driver", ""), ("unaware-driver", "--unaware-driver"))
    ),
    Measurement(OPEN_LOOP["Messina"], 1.7, VERSUS, "open-loop --messina-only", "", "--quick", file="open-loop.json"),
    Measurement(
        OPEN_LOOP["Cassandra"],
        4.2,
        VERSUS,
        "open-loop --cassandra-only --memory 4096",
        "--max-warmup 90",
        "--quick",
        file="open-loop.json",
        needs_cassandra=True,
    ),
    Measurement("engines", 3.5, "engines", "--parts serial,indexed,cpu,space,drop", "--rows 600000", "--rows 40000"),
    Measurement("engines-uncached", 1.5, "engines", "--parts uncached", "--rows 200000", "--rows 4000"),
    Measurement("model", 0.2, "model", starts_nodes=False),
    Measurement(
        "sustained",
        0.6,
        "sustained",
        f"--memory {SUSTAINED_MEMORY}",
        f"--megabytes {SUSTAINED_MIB}",
        "--megabytes 32",
    ),
    Measurement("jobs", 0.7, "jobs", size="--rows 1000000", quick_size="--rows 20000"),
    Measurement(
        "scale-out",
        2.5,
        VERSUS,
        "scale-out grow clients --messina-only --load 20",
        "--size 300 --clients-size 20 --duration 4",
        "--size 30 --clients-size 10 --duration 2",
        file="scale-out.json",
        needs_latte=True,
    ),
)

PROGRAMS = sorted({each.program for each in MEASUREMENTS} - {VERSUS})
