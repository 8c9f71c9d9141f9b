"""`benches/versus/transactions` without servers: its routing, and its verdicts."""

import struct

from versus.transactions.bench import Sample
from versus.transactions.cases import bigint
from versus.transactions.report import CASSANDRA, ONE, THREE, Report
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
    samples = {
        (THREE, "strong-lwt-update"): Sample(10_000, 100, 1, 0),
        (THREE, "transfer"): Sample(2_000, 500, 1, 0),
        (ONE, "transfer"): Sample(6_000, 150, 1, 0),
        (CASSANDRA, "transfer"): Sample(500, 2_000, 1, 7),
    }
    assert [row[1:] for row in Report(samples).goals()] == [
        ["5.0", "at most 4", "no"],
        ["12.0", "at least 10", "yes"],
        ["0", "at most 0", "yes"],
    ]
