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
THREE_NODE_DURATIONS = "--window 3 --max-warmup 30 --duration 8"

# The measurement of each server. They are two, so that a void run of one does not discard the other.
OPEN_LOOP = {"Messina": "open-loop", "Cassandra": "open-loop-cassandra"}

SUSTAINED_MIB = 2048
SUSTAINED_MEMORY = "512MB"


@dataclass(frozen=True)
class Measurement:
    name: str
    # An estimate for two idle cores.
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
    # Whether it also measures the headline of the last release, if the run has that.
    has_baseline: bool = False

    def words(self, *, quick: bool) -> list[str]:
        return f"{self.arguments} {self.quick_size if quick else self.size}".split()


# The short ones come first, so that a broken set-up shows early.
MEASUREMENTS = (
    Measurement("disk", 0.1, "disk", quick_size="--syncs 20", starts_nodes=False),
    Measurement("startup", 0.2, "startup", quick_size="--runs 1 --idle 1"),
    Measurement("replay", 0.5, "replay", quick_size="--megabytes 32"),
    Measurement(
        "strong",
        1.5,
        VERSUS,
        f"{' '.join(STRONG.values())} {THREE_NODE_OPTIONS} --messina-only",
        THREE_NODE_DURATIONS,
        "--quick",
        needs_latte=True,
    ),
    *(
        Measurement(
            name,
            1.3,
            VERSUS,
            f"{' '.join(ROWS)} --messina-only --shards {SHARDS} {flag}",
            "--max-warmup 32 --duration 6",
            "--quick",
            needs_latte=True,
        )
        for name, flag in (("aware-driver", ""), ("unaware-driver", "--unaware-driver"))
    ),
    *(
        Measurement(
            OPEN_LOOP[server],
            minutes,
            VERSUS,
            f"open-loop --{server.lower()}-only" + (" --memory 4096" if server == "Cassandra" else ""),
            quick_size="--quick",
            file="open-loop.json",
            needs_cassandra=server == "Cassandra",
        )
        for server, minutes in (("Messina", 2), ("Cassandra", 6))
    ),
    Measurement(
        "scale-out",
        15,
        VERSUS,
        "scale-out grow clients --messina-only --load 20",
        "--clients-size 50 --duration 5",
        "--size 30 --clients-size 10 --duration 2",
        file="scale-out.json",
        needs_latte=True,
    ),
    Measurement("jobs", 4, "jobs", quick_size="--rows 20000"),
    Measurement(
        "vectors",
        25,
        VERSUS,
        "vectors",
        "--max-warmup 40",
        "--rows 5000 --memory 1024 --window 1 --max-warmup 1 --duration 1",
        file="vectors.json",
        needs_cassandra=True,
    ),
    Measurement("operations", 20, VERSUS, "operations", quick_size="--quick", file="operations.json", needs_cassandra=True),
    # One JVM runs all of these, so that each finds most of its code compiled. It takes about 20 of
    # the minutes, Messina 6.5 and the last release 3.5. The README quotes the headline, which
    # therefore has much longer to become steady.
    Measurement(
        "one-node",
        30,
        VERSUS,
        f"{' '.join(ROWS)} headline ycsb",
        "--max-warmup 40 --headline-warmup 240 --duration 12",
        "--quick",
        file="results.json",
        needs_latte=True,
        needs_cassandra=True,
        has_baseline=True,
    ),
    Measurement(
        "three-nodes",
        16,
        VERSUS,
        f"{' '.join(dict.fromkeys((*ROWS, *THREE_NODES)))} {THREE_NODE_OPTIONS}",
        THREE_NODE_DURATIONS,
        "--quick",
        file="results.json",
        needs_latte=True,
        needs_cassandra=True,
    ),
    Measurement(
        "space",
        4.5,
        VERSUS,
        "speed scan space compression",
        "--rows 500000 --series 500 --documents 150000",
        "--quick",
        file="speed.json",
        needs_latte=True,
        needs_cassandra=True,
    ),
    Measurement(
        "engines",
        4,
        "engines",
        "--parts serial,cpu,space,drop",
        "--rows 600000",
        "--rows 40000",
    ),
    Measurement(
        "engines-uncached", 3, "engines", "--parts uncached", "--rows 300000", "--rows 4000"
    ),
    Measurement("model", 0.5, "model", starts_nodes=False),
    Measurement(
        "sustained",
        1.5,
        "sustained",
        f"--memory {SUSTAINED_MEMORY}",
        f"--megabytes {SUSTAINED_MIB}",
        "--megabytes 32",
    ),
)

PROGRAMS = sorted({each.program for each in MEASUREMENTS} - {VERSUS})
