"""The part of the README that repeats the headline of the page."""

from pathlib import Path

from harness import markdown
from versus.install import CASSANDRA_VERSION
from versus.report import number, times

from performance import operations, plan
from performance.figures import CPU, Figures

FILE = "README.md"
BEGIN = "<!-- benches/performance/run writes from here -->"
END = "<!-- benches/performance/run writes up to here -->"

PACKAGES = "[packages](docs/guide/install.md#build-the-packages)"
# For each value of `--profile`.
BUILDS = {
    "packages": f"These figures are of the {PACKAGES}. `cargo install` gives a slower build,"
    " without link-time and profile-guided optimisation.",
    "dist": f"These figures are of a `dist` build. The {PACKAGES} are faster, because they add"
    " profile-guided optimisation.",
    "release": f"These figures are of the build that `cargo install` gives. The {PACKAGES} are"
    " faster, because they add link-time and profile-guided optimisation.",
}
TITLES = {
    "rows-write": "Overwrite a row",
    "rows-read": "Read a row from the memtable",
    "series-append": "Append to a time series",
    "series-slice": "Read 100 points of a time series",
    "flushed-read": "Read a flushed row",
    "flushed-mixed": "Read and overwrite flushed rows",
}


def headline(figures: Figures, profile: str) -> str:
    rows = []
    for workload in plan.HEADLINE:
        messina, cassandra = figures.compared("one-node", workload, CPU)
        cells = number(messina), number(cassandra), times(cassandra / messina)
        rows.append([TITLES[workload], *cells])
    heading = ["CPU for an operation", "Messina, µs", "Cassandra, µs", "Cassandra / Messina"]
    cold = sum(not figures.comparison("one-node", each)[1]["steady"] for each in plan.HEADLINE)
    warning = (
        f" In {cold} of these workloads Cassandra was not steady yet, which can flatter Messina."
    )
    worst = operations.worst(figures)
    return (
        f"**Performance.** Messina starts in {figures.startup_ms:.0f} ms and idles at"
        f" {figures.idle_mib:.0f} MiB. The table compares one node with Cassandra"
        f" {CASSANDRA_VERSION}, on one core and with a periodic commit log."
        f"{warning if cold else ''}"
        f"\n\n{markdown.table(heading, rows)}\n\nOf all workloads that are compared, Messina does worst in"
        f" {worst.name}: it takes {number(worst.messina_us)} µs, and Cassandra {number(worst.cassandra_us)} µs"
        f"{'' if worst.is_steady else ', in a run that was not steady yet'}. {BUILDS[profile]} See"
        " [Performance](docs/reference/performance.md) for the method, the hardware and YCSB."
    )


def rewrite(root: Path, text: str) -> bool:
    """Returns whether the README has the two markers, between which `text` belongs."""
    path = root / FILE
    head, _, rest = path.read_text().partition(BEGIN)
    _, end, tail = rest.partition(END)
    if end:
        path.write_text(f"{head}{BEGIN}\n\n{text}\n\n{END}{tail}")
    return bool(end)
