"""A planned switch while the source has hints or logged batches to replay."""

import time
from contextlib import ExitStack
from urllib.request import Request, urlopen

import pytest
from background import TIMEOUT
from cassandra import ConsistencyLevel, RequestExecutionException
from cassandra.query import SimpleStatement
from messina.node import start_all
from pairs import EVENTUAL, Pair, Side, wait
from test_copy import faulty

FAIL_REPLAY = "storage_proxy_fail_replay_batch"
TOO_SLOW = "the source replayed a hint or a logged batch too slowly"


def inject(node, point, method="POST"):
    url = f"http://{node.address}:{node.api_port}/v2/error_injection/injection/{point}"
    urlopen(Request(url, method=method), timeout=TIMEOUT).close()


def write(side, text, level=ConsistencyLevel.QUORUM):
    side.session.execute(SimpleStatement(text.replace("$", f"{side.keyspace}."), consistency_level=level))


def keys(side):
    rows = side.session.execute(SimpleStatement(f"SELECT k FROM {side.keyspace}.t", consistency_level=ConsistencyLevel.QUORUM))
    return sorted(k for (k,) in rows)


@pytest.fixture
def source_of(start, connect, spawn, target_node, target, keyspace):
    """`source_of(count)` gives the nodes of a source, and for each a pair that connects to it. The table `t` is copied."""
    with ExitStack() as stack:

        def source_of(count):
            # A logged batch is replayed after twice the write timeout.
            nodes = stack.enter_context(start(count, commitlog_sync="batch", write_request_timeout_in_ms=5000)).nodes
            sides = [Side(node, stack.enter_context(connect(f"{node.address}:{node.port}")), keyspace) for node in nodes]
            standby, followers = Side(target_node, target[1], keyspace), []
            sides[0].cql(
                f"CREATE KEYSPACE {keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': 3}}",
                f"CREATE TABLE $t (k int PRIMARY KEY) WITH {EVENTUAL}",
            )
            standby.create_keyspace()
            pairs = [Pair(spawn, side, standby, followers) for side in sides]
            pairs[0].following("--standby").kill()
            return nodes, pairs

        yield source_of
    target[1].execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


def test_a_switch_waits_for_a_failed_batch_or_refuses(source_of):
    nodes, (pair, *_) = source_of(3)
    for node in nodes:
        inject(node, FAIL_REPLAY)
    inject(nodes[0], "batch_logged")
    with pytest.raises(RequestExecutionException):
        write(pair.source, "BEGIN BATCH INSERT INTO $t (k) VALUES (1); INSERT INTO $t (k) VALUES (2) APPLY BATCH")

    refusal = pair.follow("--switch", "--retry-timeout", "10").end(1).text()
    assert "has yet to replay a logged batch" in refusal
    write(pair.source, "INSERT INTO $t (k) VALUES (3)")

    run = pair.follow("--switch")
    run.expect("Waiting, because")
    for node in nodes:
        inject(node, FAIL_REPLAY, "DELETE")
    assert TOO_SLOW not in run.end().text()
    assert keys(pair.standby) == keys(pair.source) == [1, 2, 3]


@pytest.mark.parametrize(
    ("fault", "statement", "replay"),
    [
        ("batch_logged", "BEGIN BATCH INSERT INTO $t (k) VALUES (1); INSERT INTO $t (k) VALUES (2) APPLY BATCH", "rpc_receive_write"),
        ("rpc_receive_write", "INSERT INTO $t (k) VALUES (1)", "rpc_receive_hints"),
    ],
    ids=["batch", "hint"],
)
def test_a_switch_names_the_table_of_a_replay_that_was_too_slow_for_the_feed(source_of, fault, statement, replay):
    nodes, pairs = source_of(3)
    pair = pairs[0]
    pair.source.cql(f"CREATE TABLE $other (k int PRIMARY KEY) WITH {EVENTUAL}")
    for node in nodes:
        inject(node, f"{replay}?action=delay&delay_ms=2100")
        inject(node, fault)
    with pytest.raises(RequestExecutionException):
        write(pair.source, statement)
    for node in nodes:
        inject(node, fault, "DELETE")
    wait(lambda: any(("slow_replay",) in one.source.cql("SELECT kind FROM system.messina_pending_writes") for one in pairs))
    for node in nodes:
        inject(node, replay, "DELETE")
    output = pair.follow("--switch").end().text()
    assert f"warning: {pair.source.keyspace}.t: {TOO_SLOW}" in output and output.count(TOO_SLOW) == 1


def test_a_switch_keeps_a_write_that_was_only_a_hint_when_the_feed_passed_it(source_of):
    nodes, pairs = source_of(4)
    addresses = nodes[0].nodetool("getendpoints", pairs[0].source.keyspace, "t", "1").split()
    (writer,) = (one.source for one in pairs if one.source.node.address not in addresses)
    replicas = [node for node in nodes if node is not writer.node]
    pair = pairs[nodes.index(replicas[0])]
    for node in replicas:
        node.kill()
    write(writer, "INSERT INTO $t (k) VALUES (1)", ConsistencyLevel.ANY)
    writer.node.kill()
    start_all(replicas, TIMEOUT)
    pair.catch_up("--standby", "--only", "schema,rows")
    assert keys(pair.standby) == []

    start_all(nodes, TIMEOUT)
    pair.follow("--switch").end()
    assert keys(pair.standby) == [1]


def test_hints_for_a_dead_replica_do_not_keep_a_switch_from_going_on(source_of):
    nodes, (pair, *_) = source_of(3)
    nodes[2].kill()
    write(pair.source, "INSERT INTO $t (k) VALUES (1)")
    wait(lambda: pair.source.cql("SELECT target FROM system.messina_hints"))
    assert f"cannot reach these nodes of the source: {nodes[2].address}." in pair.follow("--switch").end().text()
    assert keys(pair.standby) == [1]


def test_a_switch_through_one_mapped_port_names_the_nodes_that_it_cannot_ask(source_of):
    nodes, (pair, *_) = source_of(3)
    with faulty(pair.source.address, lambda _: False) as proxy:
        pair.source.address = proxy
        output = pair.follow("--switch").end().text()
    named = output.partition("cannot reach these nodes of the source: ")[2].partition(". If")[0]
    assert set(named.split(", ")) == {node.address for node in nodes[1:]}


def test_readers_of_pending_writes_do_not_repeat_a_failed_replay_each_second(source_of):
    nodes, pairs = source_of(3)
    for node in nodes:
        inject(node, FAIL_REPLAY)
    inject(nodes[0], "batch_logged")
    with pytest.raises(RequestExecutionException):
        write(pairs[0].source, "BEGIN BATCH INSERT INTO $t (k) VALUES (1); INSERT INTO $t (k) VALUES (2) APPLY BATCH")

    def failed_rounds():
        for pair in pairs:
            pair.source.cql("SELECT kind FROM system.messina_pending_writes")
        return max(node.log_file.read_text().count("failed to replay logged batches to all replicas") for node in nodes)

    wait(failed_rounds)
    end = time.monotonic() + 6
    while time.monotonic() < end:
        assert failed_rounds() <= 2
        time.sleep(0.2)
