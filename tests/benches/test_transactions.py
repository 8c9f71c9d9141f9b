"""`benches/versus/transactions` without servers: its routing, and its verdicts."""

import struct

from versus.figures import CASSANDRA, CPU_US, FAILED, RATE, Figures
from versus.transactions.cases import bigint
from versus.transactions.plan import BENCHMARK, TRANSFER
from versus.transactions.routing import PAYLOAD_KEY, Leaders, token

# As Cassandra's `token()` returns them.
TOKENS = {1: 6292367497774912474, 200: 6340006638963962074, -70000: 6018713570282430080}


def sized(*parts: bytes) -> bytes:
    return b"".join(len(part).to_bytes(4) + part for part in parts)


def response(start: int, last: int, leader: bytes) -> bytes:
    replicas = struct.pack(">I", 1) + sized(sized(leader, bytes(4)))
    return PAYLOAD_KEY + sized(sized(bigint(start), bigint(last), replicas))


def test_tokens_are_those_of_cassandra() -> None:
    assert {key: token(bigint(key)) for key in TOKENS} == TOKENS


def test_a_key_goes_to_the_leader_that_was_named_last() -> None:
    leaders, old, new = Leaders(), b"o" * 16, b"n" * 16
    leaders.learn(response(0, TOKENS[200], old))
    assert leaders.find(bigint(1)) == old
    leaders.learn(response(TOKENS[-70000], TOKENS[1], new))
    assert [leaders.find(bigint(key)) for key in TOKENS] == [new, b"", b""]


def test_only_measured_goals_get_a_verdict() -> None:
    figures = Figures([*BENCHMARK.goals])
    figures.add("strong-lwt-update", {RATE: 10_000, CPU_US: 100, FAILED: 0})
    figures.add("transfer", {RATE: 2_000, CPU_US: 500, FAILED: 1})
    figures.add(TRANSFER, {RATE: 6_000, CPU_US: 150, FAILED: 0})
    figures.add(TRANSFER, {RATE: 500, CPU_US: 2_000, FAILED: 7}, CASSANDRA)
    assert [*figures.verdicts()] == [
        ["CPU µs of `transfer` / `strong-lwt-update`", "5.00", "at most 4", "no"],
        ["ops/s of `transfer, 1 node` / Cassandra", "12.0", "at least 10", "yes"],
        ["failed of `strong-lwt-update`", "0", "at most 0", "yes"],
        ["failed of `transfer`", "1", "at most 0", "no"],
        ["failed of `transfer, 1 node`", "0", "at most 0", "yes"],
    ]
