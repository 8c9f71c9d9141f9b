"""An application that uses the generated code: main.py HOST PORT messina|cassandra."""

import sys
from collections.abc import Callable
from dataclasses import fields
from datetime import UTC, date, datetime
from decimal import Decimal
from ipaddress import IPv6Address
from typing import Any, assert_never
from uuid import uuid1

from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile  # type: ignore[import-untyped]
from cassandra.policies import WhiteListRoundRobinPolicy  # type: ignore[import-untyped]
from generated import corners, names, shop, types


def arguments(row: Any, **changed: Any) -> dict[str, Any]:
    return {field.name: getattr(row, field.name) for field in fields(row)} | changed


def failure(call: Callable[[], object]) -> str:
    try:
        call()
    except ValueError as error:
        return str(error)
    raise AssertionError("the call has not failed")


def values(db: types.Queries) -> None:
    for key in (1, 2):
        db.insert_natives(**arguments(db.get_natives(id=key), id=key + 10))
        db.insert_composites(**arguments(db.get_composites(id=key), id=key + 10))
        db.insert_options(**arguments(db.get_options(id=key), id=key + 10))
    natives, composites = db.get_natives(id=1), db.get_composites(id=1)
    assert natives
    assert natives.a_timestamp == datetime(2027, 1, 2, 3, 4, 5, 678000, UTC)
    assert (natives.a_date, natives.a_time) == (date(1969, 7, 20), 86_399_999_999_999)
    assert (natives.a_duration, natives.an_inet) == (types.Duration(14, 3, 1), IPv6Address("2001:db8::1"))
    assert natives.a_decimal == Decimal("-12345678901234567890.12345678900")
    assert composites
    assert composites.by_point[types.Point(1, None)] == [types.Stage.OPEN, types.Stage.PAID]
    assert composites.home.gift == types.Item("jam", None, [], None)
    assert db.get_natives(id=4) is None
    assert "an_ascii is null" in failure(lambda: db.get_natives(id=3))
    assert "'lost' is not a valid Stage" in failure(lambda: db.get_composites(id=3))


def null_and_unset(db: types.Queries) -> None:
    db.insert_options(id=20, note="kept", number=1)
    db.insert_options(id=20, number=None)
    assert db.get_options(id=20) == types.OptionsRow(20, "kept", None, None, None, None, None)
    db.delete_options(id=20)
    assert db.get_options(id=20) is None


def conditions(db: types.Queries) -> None:
    assert db.claim(id=21, note="first") == types.Applied(None)
    second = db.claim(id=21, note="second")
    assert not second
    assert second.row.note == "first"
    old, new = types.Stage.OPEN, types.Stage.PAID
    assert db.advance(stream=2, number=1, old=old, new=new) == types.NotApplied(types.AdvanceRow(None))
    db.insert_events(stream=2, number=1, stage=old)
    assert db.advance(stream=2, number=1, old=old, new=new)
    assert db.advance(stream=2, number=1, old=old, new=new) == types.NotApplied(types.AdvanceRow(new))


def requests(session: Any) -> None:
    """Looks at what is sent: one PREPARE for a statement, its idempotence, and pages only when they are needed."""
    prepared: list[str] = []
    sent: list[Any] = []
    prepare = session.prepare

    def counted(cql: str) -> Any:
        prepared.append(cql)
        return prepare(cql)

    session.prepare = counted
    session.add_request_init_listener(sent.append)
    session.default_fetch_size = 2
    db = types.Queries(session)
    for number in range(5):
        db.insert_events(stream=1, number=number, stage=types.Stage.OPEN)
    assert prepared == [types.INSERT_EVENTS]
    assert sent[-1].query.is_idempotent
    db.visit(page="/", views=2)
    assert not sent[-1].query.is_idempotent
    assert db.get_visits(page="/") == types.VisitsRow("/", 2)
    assert db.count_events(stream=1).total == 5
    rows = db.events_of(stream=1)
    assert next(rows).number == 0
    db.delete_events(stream=1, number=4)
    assert [row.number for row in rows] == [1, 2, 3]
    session.default_fetch_size = 5000


def hostile_names(db: names.Queries) -> None:
    value = names.Object("c", 1, names.Map(2, "s"), 3, 4)
    for number, member in enumerate(names.String, 1):
        db.insert_class(type="t", func=number, self_=member, größe=names.Error.NEW, 名前="n", x2fa=True, values=value)
        row = db.get_class(type="t", func=number)
        assert row
        assert (row.self, row.größe, row.名前, row.x2fa, row.values) == (member, names.Error.NEW, "n", True, value)
    assert [row.return_ for row in db.new(query="t")] == [1, 2, 3]
    assert names.String.SELF.value == "two\nlines\x1b\u2028"
    assert not db.wait(more="t", bound=1, import_=7)
    # The driver is some microseconds off at such a time.
    far = datetime(9999, 12, 31, 23, 59, 59, 999000, UTC)
    db.insert_list(ctx=far, row="r")
    assert db.get_list(ctx=far) == names.ListRow(far, "r")
    # The driver would round these up.
    for exact in (far, datetime(1969, 12, 31, 23, 59, 59, 999000, UTC)):
        db.insert_list(ctx=exact.replace(microsecond=999999), row="cut")
        assert db.get_list(ctx=exact) == names.ListRow(exact, "cut")


def purchases(db: shop.Queries) -> None:
    start = db.get_orders_position().position
    db.insert_accounts(name="ann", balance=10)
    db.insert_accounts(name="bob", balance=0)
    first = uuid1()
    seen = []
    for order in (first, first, uuid1()):
        match outcome := db.purchase(id=order, buyer="ann", seller="bob", product="honey", price=7):
            case shop.Applied(row):
                seen.append(("bought", row.payer_balance))
            case shop.NotApplied(row):
                seen.append(("repeated" if row.earlier_price else "declined", row.payer_balance))
            case _:
                assert_never(outcome)
    assert seen == [("bought", 10), ("repeated", 3), ("declined", 3)]
    assert {row.name: row.balance for row in db.balances(names=["ann", "bob"])} == {"ann": 3, "bob": 7}
    assert db.close_account(name="ann") == shop.NotApplied(None)
    assert [row.id for row in db.orders_of(buyer="ann")] == [first]
    page = db.get_orders_changes(position=start)
    found = [(change.cdc_operation, change.id, change.price) for change in page.changes]
    assert found == [(shop.CdcOperation.INSERT, first, 7), (shop.CdcOperation.POST_IMAGE, first, 7)]
    idle = db.get_orders_changes(position=page.position)
    assert not idle.changes
    assert idle.position


def feed(session: Any) -> None:
    db = corners.Queries(session)
    position = db.get_cards_position().position
    assert db.claim_card(id=1)
    assert db.claim_card(id=1) == corners.NotApplied(None)
    db.edit(id=1, steps=["a", "b"])
    db.edit(id=1, position=None)
    db.move_to(id=1, zip=98122)
    changes: list[corners.CardsChange] = []
    while len(changes) < 4:
        page = db.get_cards_changes(position=position)
        changes += page.changes
        position = page.position
    claimed, listed, cleared, moved = changes
    assert (claimed.cdc_operation, claimed.position) == (corners.CdcOperation.INSERT, 0)
    assert (list((listed.steps or {}).values()), listed.cdc_deleted_position) == (["a", "b"], None)
    assert (cleared.cdc_deleted_position, cleared.cdc_deleted_steps) == (True, None)
    assert (moved.home, moved.cdc_deleted_elements_labels) == (corners.AddressDelta(None, 98122), frozenset(["old"]))
    session.execute("TRUNCATE corners.cards")
    assert [change.cdc_operation for change in db.get_cards_changes(position=position).changes] == [corners.CdcOperation.TRUNCATE]


def keys(db: corners.Queries) -> None:
    moment, pair = datetime(1, 1, 1, tzinfo=UTC), (date(2027, 1, 2), IPv6Address("::1"))
    row = corners.KeysRow(1, [[0.5], [1, 2]], [([0.5], moment)], pair, [(1, [2])])
    db.insert_keys(**arguments(row))
    assert db.get_keys(id=1) == row


def masks(db: corners.Queries) -> None:
    trick = corners.Trick(corners.Suit.HEARTS, None)
    db.insert_games(id=1, hand=corners.Hand(corners.Suit.SPADES, [trick]), trick=trick, suits=[corners.Suit.HEARTS])
    assert db.hidden_hand(id=1) == corners.HiddenHandRow(corners.HandRaw("****", []))
    raw = corners.TrickRaw("hearts", None)
    assert db.get_games(id=1) == corners.GamesRow(1, corners.HandRaw("spades", [raw]), raw, ["hearts"])


def added_field(session: Any) -> None:
    session.execute("ALTER TYPE corners.address ADD floor int")
    db, home = corners.Queries(session), corners.Address("Via Roma", 98122)
    db.insert_cards(id=2, home=home)
    assert db.get_cards(id=2) == corners.CardsRow(2, None, [], frozenset(), home)


def main(host: str, port: str, kind: str) -> None:
    profiles = {EXEC_PROFILE_DEFAULT: ExecutionProfile(WhiteListRoundRobinPolicy([host]), request_timeout=180)}
    with Cluster([host], int(port), execution_profiles=profiles, connect_timeout=180, control_connection_timeout=180) as cluster:
        session = cluster.connect()
        for scenario in (values, null_and_unset, conditions):
            scenario(types.Queries(session))
        hostile_names(names.Queries(session))
        if kind == "messina":
            purchases(shop.Queries(session))
            feed(session)
            keys(corners.Queries(session))
            masks(corners.Queries(session))
            added_field(session)
        requests(session)


if __name__ == "__main__":
    main(*sys.argv[1:])
