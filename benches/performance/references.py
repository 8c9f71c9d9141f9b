"""Finds links and sentences of other pages that the generated page makes wrong."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from performance.figures import CPU, Figures, ratio

PAGE = "docs/reference/performance.md"


@dataclass(frozen=True)
class Summary:
    """Words of another page that sum up figures."""

    file: str
    words: str
    holds: bool
    measured: str


def broken_links(root: Path, page: str) -> Iterator[str]:
    headings = re.findall(r"^#+ (.+)$", page, re.MULTILINE)
    anchors = {re.sub(r"[^\w -]", "", each.lower()).replace(" ", "-") for each in headings}
    for path in sorted(
        [*root.glob("*.md"), *root.glob("benches/*.md"), *root.glob("docs/**/*.md")]
    ):
        for number, line in enumerate(path.read_text().splitlines(), start=1):
            for anchor in re.findall(r"performance\.md#([\w-]+)", line):
                if anchor not in anchors:
                    yield f"{path.relative_to(root)}:{number}: the page has no section #{anchor}"


def stale_sentences(root: Path, figures: Figures) -> Iterator[str]:
    for summary in _summaries(figures):
        if summary.words not in (root / summary.file).read_text():
            yield (
                f'{summary.file}: "{summary.words}" was reworded; check it against'
                f" {summary.measured}, and update benches/performance/references.py"
            )
        elif not summary.holds:
            yield f'{summary.file}: "{summary.words}" disagrees with {summary.measured}'


def _summaries(figures: Figures) -> list[Summary]:
    reads = [ratio(figures.engine_cpu("engines", "flushed-read"))] + [
        ratio(figures.engine_cpu("engines-uncached", each))
        for each in ("a JSON order", "one with Zstandard", "a point", "100 points")
    ]
    write, update, read = (
        ratio(figures.strong(each, CPU)) for each in ("rows-write", "lwt-update", "rows-read")
    )
    replay = figures.replay_mib_per_s
    return [
        Summary(
            "docs/operations/engines.md",
            "about as much CPU",
            0.9 <= max(reads) <= 1.1,
            f"a highest ratio of {max(reads):.2f}",
        ),
        Summary(
            "docs/guide/strong-consistency.md",
            "A plain write or a read takes more CPU",
            min(write, read) > 1 > update,
            f"ratios of {write:.2f} for a write, {update:.2f} for a conditional one and {read:.2f}"
            " for a read",
        ),
        Summary(
            "docs/operations/sizing.md",
            "about a second for each GB",
            450 <= replay <= 900,
            f"a replay at {replay:.0f} MiB/s",
        ),
    ]
