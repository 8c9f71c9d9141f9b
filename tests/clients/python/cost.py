"""Prints the CPU time of generated calls and of handwritten prepared ones: cost.py HOST PORT."""

import sys
import time
from collections.abc import Callable
from statistics import median
from uuid import uuid1

from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile  # type: ignore[import-untyped]
from cassandra.policies import WhiteListRoundRobinPolicy  # type: ignore[import-untyped]
from cassandra.query import tuple_factory  # type: ignore[import-untyped]
from generated import shop

ROUNDS = 200


def compare(name: str, calls: int, generated: Callable[[], object], handwritten: Callable[[], object]) -> None:
    """Short turns in changing order, so that the machine's other work falls on both."""
    assert generated() == handwritten()
    times: dict[object, list[float]] = {generated: [], handwritten: []}
    for turn in range(ROUNDS):
        for call in (generated, handwritten) if turn % 2 else (handwritten, generated):
            start = time.process_time_ns()
            for _ in range(calls):
                call()
            times[call].append((time.process_time_ns() - start) / calls / 1000)
    print(name, *(median(each) for each in times.values()))


def main(host: str, port: str) -> None:
    profile = ExecutionProfile(WhiteListRoundRobinPolicy([host]), request_timeout=180, row_factory=tuple_factory)
    with Cluster([host], int(port), execution_profiles={EXEC_PROFILE_DEFAULT: profile}) as cluster:
        session = cluster.connect()
        db = shop.Queries(session)
        for _ in range(1000):
            db.insert_orders(buyer="ann", id=(order := uuid1()), seller="bob", product="honey", price=7)
        get, insert, purchase, page = map(session.prepare, (shop.GET_ORDERS, shop.INSERT_ORDERS, shop.PURCHASE, shop.ORDERS_OF))

        def buy() -> object:
            values = ("ann", order, "ann", 7, 7, "ann", 7, "bob", "ann", order, "bob", "honey", 7)
            balance, applied, price = session.execute(purchase, values).one()
            return (shop.Applied if applied else shop.NotApplied)(shop.PurchaseRow(balance, price))

        compare(
            "get",
            10,
            lambda: db.get_orders(buyer="ann", id=order),
            lambda: shop.OrdersRow(*session.execute(get, ("ann", order)).one()),
        )
        compare(
            "insert",
            10,
            lambda: db.insert_orders(buyer="bob", id=order, seller="ann", product="tea", price=1),
            lambda: session.execute(insert, ("bob", order, "ann", "tea", 1)).one(),
        )
        compare("transaction", 10, lambda: db.purchase(id=order, buyer="ann", seller="bob", product="honey", price=7), buy)
        compare(
            "1000-rows",
            1,
            lambda: list(db.orders_of(buyer="ann")),
            lambda: [shop.OrdersOfRow(*row) for row in session.execute(page, ("ann",))],
        )


if __name__ == "__main__":
    main(*sys.argv[1:])
