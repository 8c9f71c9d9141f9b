"""Checks that a history of transactions on lists is strictly serializable, by the method of `tests/list-append`."""

import bisect
import itertools
import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from graphlib import CycleError, TopologicalSorter

from soak.checkers import Outcome


@dataclass
class Transaction:
    """It reads whole lists, and then appends at most one unique value to each list."""

    start: float
    end: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN
    reads: dict[int, list[int]] = field(default_factory=dict)
    appends: dict[int, int] = field(default_factory=dict)


def real_time(history: Sequence[Transaction]) -> Iterator[tuple[int, int]]:
    """The order in real time. Negative nodes stand for the ends of transactions, which keeps the edges few."""
    ends = sorted((one.end, index) for index, one in enumerate(history) if one.outcome is Outcome.ACKNOWLEDGED)
    for rank, (_, index) in enumerate(ends, 1):
        yield index, -rank
        yield -rank, -rank - 1
    for index, one in enumerate(history):
        if rank := bisect.bisect_left(ends, (one.start, -1)):
            yield -rank, index


def check(history: Sequence[Transaction]) -> str | None:
    writers: dict[int, dict[int, int]] = defaultdict(dict)
    reads: dict[int, list[tuple[int, list[int]]]] = defaultdict(list)
    effective = {index for index, one in enumerate(history) if one.outcome is Outcome.ACKNOWLEDGED}
    for index, one in enumerate(history):
        for key, value in one.appends.items():
            writers[key][value] = index
        if index in effective:
            for key, values in one.reads.items():
                reads[key].append((index, values))

    orders = {}
    for key, seen in reads.items():
        longest = max((values for _, values in seen), key=len)
        for reader, values in seen:
            if values != longest[: len(values)]:
                return f"list {key} was {longest}, but not for {history[reader]}"
        if len(set(longest)) < len(longest):
            return f"list {key} has a value twice: {longest}"
        for value in longest:
            if value not in writers[key] or history[writers[key][value]].outcome is Outcome.REFUSED:
                return f"list {key} has {value}, which was refused or never appended"
        orders[key] = [writers[key][value] for value in longest]
        effective.update(orders[key])

    edges = list(real_time(history))
    for key, order in orders.items():
        # An append that nobody has read comes after all those that were read.
        unread = effective.intersection(writers[key].values()).difference(order)
        edges += itertools.pairwise(order)
        edges += itertools.product(order[-1:], unread)
        for reader, values in reads[key]:
            edges += [(order[len(values) - 1], reader)] if values else []
            edges += itertools.product([reader], order[len(values) : len(values) + 1] or unread)
    graph: TopologicalSorter[int] = TopologicalSorter()
    for earlier, later in edges:
        if earlier != later:
            graph.add(later, earlier)
    try:
        graph.prepare()
    except CycleError as error:
        return f"each must come before the next: {[history[index] for index in error.args[1] if index >= 0]}"
    return None
