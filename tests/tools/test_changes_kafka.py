"""`messina changes` against a real Kafka broker."""

import json
import os
import random
import socket
import time
from contextlib import ExitStack

import pytest
from broker import CERTIFICATES, PARTITIONS, PASSWORD, USER, Broker
from confluent_kafka import Producer
from conftest import TIMEOUT

ALL = "--from", "start", "--until-caught-up"


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    if "KAFKA_CLASSPATH" not in os.environ:
        pytest.skip("the tests with Kafka need Maven and a JDK")
    broker = Broker(os.environ["KAFKA_CLASSPATH"], tmp_path_factory.mktemp("kafka"))
    broker.start()
    yield broker
    broker.kill()


@pytest.fixture
def table(session, keyspace, broker):
    """The name of a table, and of its topic."""
    options = "cdc = {'enabled': true, 'postimage': true} AND transactional_mode = 'full'"
    session.execute(f"CREATE TABLE {keyspace}.t (k text, c int, v blob, PRIMARY KEY (k, c)) WITH {options}")
    broker.create(f"{keyspace}.t", {"max.message.bytes": "100000"})
    return f"{keyspace}.t"


def fill(session, table):
    """Writes rows whose records of over 1 KB hardly compress, and returns their keys."""
    rows, blobs = sorted((f"k{c % 20}", c) for c in range(300)), random.Random(1)
    insert = session.prepare(f"INSERT INTO {table} (k, c, v) VALUES (?, ?, ?)")
    for row in rows:
        session.execute(insert, [*row, blobs.randbytes(500)])
    return rows


def delivered(broker, topic):
    """The row of each record. Those of a partition key stay in the order of the topic."""
    rows = [tuple(json.loads(record.value())["key"].values()) for record in broker.records(topic)]
    return sorted(rows, key=lambda row: row[0])


def test_hung_bootstrap_brokers_delay_neither_the_start_nor_a_reconnect(spawn, address, session, broker, table):
    with ExitStack() as stack:
        # The kernel accepts their connections, and nobody reads them.
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(7)]
        hung = [f"127.0.0.1:{server.getsockname()[1]}" for server in servers]
        command = "changes", "--host", address, table, "--from", "start", "--kafka-connect-timeout"
        failure = spawn(*command, "1", "--kafka", ",".join(hung[:2])).end(1).text()
        assert all(f"cannot connect to {one}: no response within 1s" in failure for one in hung[:2]), failure

        session.execute(f"INSERT INTO {table} (k, c) VALUES ('a', 1)")
        reader = spawn(*command, str(2 * TIMEOUT), "--kafka", ",".join([*hung, broker.plain]))
        reader.until(lambda: delivered(broker, table) == [("a", 1)])
        broker.kill()
        broker.start()
        assert delivered(broker, table) == [("a", 1)]
        session.execute(f"INSERT INTO {table} (k, c) VALUES ('a', 2)")
        reader.until(lambda: delivered(broker, table) == [("a", 1), ("a", 2)])


def test_a_partition_without_a_leader_repeats_no_record_of_the_others(spawn, address, session, broker, table, tmp_path):
    rows, second = fill(session, table), Broker(os.environ["KAFKA_CLASSPATH"], tmp_path, joins=broker)
    second.start()
    try:
        broker.expect_brokers(2)
        broker.create("divided", replica_assignment=[[1 + index % 2] for index in range(PARTITIONS)])
        second.kill()
        broker.expect_brokers(1)
        command = "changes", "--host", address, table, *ALL, "--kafka", broker.plain, "--kafka-topic"
        reader = spawn(*command, "divided", "--kafka-request-timeout", str(TIMEOUT))
        time.sleep(3)
        assert reader.process.poll() is None
        second.start()
        assert "on Kafka" not in reader.end().text()
        assert delivered(broker, "divided") == rows
        impatient = *command, "divided", "--kafka-request-timeout", "5", "--retry-timeout", "1"
        second.kill()
        broker.expect_brokers(1)
        assert "has no leader" in spawn(*impatient).end(1).text()
    finally:
        second.kill()


def test_batches_shrink_to_the_message_limit(spawn, address, session, broker, table):
    rows = fill(session, table)
    broker.create("small", {"max.message.bytes": "4000"})
    broker.create("tiny", {"max.message.bytes": "200"})
    command = "changes", "--host", address, table, *ALL, "--kafka", broker.plain, "--kafka-topic"
    assert "on Kafka" not in spawn(*command, "small").end().text()
    assert delivered(broker, "small") == rows
    assert "raise max.message.bytes of tiny, so that a record of" in spawn(*command, "tiny").end(1).text()
    assert delivered(broker, "tiny") == []


def test_a_quota_slows_the_records_and_repeats_none(spawn, address, session, broker, table):
    rows, rate = fill(session, table), 50_000
    # The small batches make for many requests.
    broker.create("limited", {"max.message.bytes": "10000"})
    with broker.quota("messina-changes", rate):
        start = time.monotonic()
        reader = spawn("changes", "--host", address, table, *ALL, "--kafka", broker.plain, "--kafka-topic", "limited")
        assert "on Kafka" not in reader.end().text()
        assert time.monotonic() - start > len(rows) * 500 / rate, "the quota had no effect"
    assert delivered(broker, "limited") == rows


def test_envelopes_arrive_over_tls_with_each_sasl_mechanism(spawn, address, session, broker, table):
    session.execute(f"INSERT INTO {table} (k, c) VALUES ('a', 1)")
    session.execute(f"DELETE FROM {table} WHERE k = 'a' AND c = 2")
    command = "changes", "--host", address, table, *ALL, "--kafka", broker.secure, "--kafka-username", USER
    trust, password = f"--kafka-ssl-ca={CERTIFICATES / 'ca.pem'}", f"--kafka-password={PASSWORD}"
    command += "--kafka-connect-timeout", str(TIMEOUT), "--format", "debezium"
    runs = [spawn(*command, trust, password, "--kafka-sasl", name) for name in ("plain", "SCRAM-SHA-256", "SCRAM-SHA-512")]
    assert "Sasl" in spawn(*command, trust, "--kafka-password=wrong").end(1).text()
    assert "certificate" in spawn(*command, "--kafka-ssl", password).end(1).text()
    assert "--kafka-ssl" in spawn(*command, password).end(1).text()
    assert "there is no topic nope" in spawn(*command, trust, password, "--kafka-topic", "nope").end(1).text()
    assert [run.end().lines() for run in runs] == [[]] * 3
    records = [(one.key(), one.value() and json.loads(one.value())["op"]) for one in broker.records(table)]
    assert records == [(b'{"k": "a", "c": 1}', "c"), (b'{"k": "a", "c": 2}', "d"), (b'{"k": "a", "c": 2}', None)] * 3


def test_no_change_is_lost_when_the_broker_and_the_reader_are_killed(spawn, address, session, broker, table):
    keys = ["é" + "k" * length for length in range(20)]

    def write(c):
        for key in keys:
            session.execute(f"INSERT INTO {table} (k, c) VALUES (%s, %s)", (key, c))

    def arrived():
        """The rows of each key in the order of their first records."""
        rows = dict.fromkeys(tuple(json.loads(record.value())["key"].values()) for record in broker.records(table))
        return [[c for k, c in rows if k == key] for key in keys]

    command = "changes", "--host", address, table, "--snapshot", "--kafka", broker.plain
    command += "--kafka-request-timeout", "10", "--state"
    write(0)
    broker.create("other")
    killed, survivor = spawn(*command, "killed"), spawn(*command, "survivor", "--kafka-topic", "other")
    killed.until(lambda: arrived() == [[0]] * len(keys))
    survivor.until(lambda: broker.records("other"))
    write(1)
    broker.kill()
    write(2)
    killed.expect("on Kafka")
    killed.kill()
    survivor.expect("on Kafka")
    broker.start()
    write(3)
    survivor.until(lambda: len({str(json.loads(one.value())["key"]) for one in broker.records("other")}) >= 4 * len(keys))
    survivor.kill()
    resumed = spawn(*command, "killed")
    resumed.until(lambda: arrived() == [[0, 1, 2, 3]] * len(keys))

    # librdkafka has the partitioner of the Java client under this name.
    ours, theirs = {(record.key(), record.partition()) for record in broker.records(table)}, set()
    producer = Producer(broker.client | {"partitioner": "murmur2_random"})
    for key in keys:
        text = json.dumps({"k": key}, ensure_ascii=False)
        producer.produce("other", key=text, on_delivery=lambda _, record: theirs.add((record.key(), record.partition())))
    producer.flush(TIMEOUT)
    assert ours == theirs

    session.execute(f"TRUNCATE {table}")
    resumed.until(lambda: len({one.partition() for one in broker.records(table) if one.key() == b"{}"}) == PARTITIONS)
    session.execute(f"INSERT INTO {table} (k, c, v) VALUES ('large', 1, %s)", [random.Random(1).randbytes(200_000)])
    assert "max.message.bytes" in resumed.end(1).text()


def test_each_table_of_a_keyspace_has_its_topic(spawn, address, session, broker, keyspace, table):
    session.execute(f"CREATE TABLE {keyspace}.u (k int PRIMARY KEY) WITH cdc = {{'enabled': true, 'postimage': true}}")
    session.execute(f"INSERT INTO {table} (k, c) VALUES ('a', 1)")
    session.execute(f"INSERT INTO {keyspace}.u (k) VALUES (1)")
    command = "changes", "--host", address, keyspace, *ALL, "--kafka", broker.plain, "--format", "debezium"
    assert f"there is no topic {keyspace}.u" in spawn(*command).end(1).text()
    assert "write {table} in --kafka-topic" in spawn(*command, "--kafka-topic", table).end(1).text()
    topics = {name: f"{name}-of-{keyspace}" for name in "tu"}
    for topic in topics.values():
        broker.create(topic)
    spawn(*command, "--kafka-topic", "{table}-of-{keyspace}").end()
    for name, topic in topics.items():
        assert {json.loads(record.value())["source"]["table"] for record in broker.records(topic)} == {name}
