"""A real Kafka broker on loopback, with a plain listener and one that needs TLS and a login."""

import socket
import struct
import subprocess
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from background import TIMEOUT, Background
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

ALTER_CLIENT_QUOTAS = 49
CERTIFICATES = Path(__file__).parents[2] / "node/base/tls/testdata"
PARTITIONS = 5
USER, PASSWORD = "ann", "secret"
SETTINGS = """
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://{plain},SASL_SSL://{secure},CONTROLLER://{controller}
controller.listener.names=CONTROLLER
controller.quorum.voters=1@{controller}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
log.dirs=data
log.cleaner.dedupe.buffer.size=2000000
auto.create.topics.enable=false
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
quota.window.num=2
ssl.keystore.type=PEM
ssl.keystore.location=keystore.pem
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_ssl.plain.sasl.jaas.config={security}.plain.PlainLoginModule required user_{user}="{password}";
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={security}.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={security}.scram.ScramLoginModule required;
"""
# These replace the earlier lines for a broker that joins another.
SECOND = """
process.roles=broker
node.id=2
listeners=PLAINTEXT://{plain},SASL_SSL://{secure}
"""


class Broker:
    """`plain` and `secure` are the addresses of its listeners. Its ID is 1, or 2 if it `joins` another."""

    def __init__(self, classpath, directory, joins=None):
        with ExitStack() as stack:
            ports = [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(3)]
        self.plain, self.secure, controller = (f"127.0.0.1:{port}" for port in ports)
        self.controller = joins.controller if joins else controller
        self.client = {"bootstrap.servers": self.plain, "log_level": 0, "reconnect.backoff.max.ms": 200}
        self._directory, self._process = directory, None
        self._java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", classpath]
        login = {"security": "org.apache.kafka.common.security", "user": USER, "password": PASSWORD}
        template = SETTINGS + (SECOND if joins else "")
        settings = template.format(plain=self.plain, secure=self.secure, controller=self.controller, **login)
        (directory / "settings").write_text(settings)
        files = [(CERTIFICATES / name).read_text() for name in ("p256.key", "plain.pem")]
        (directory / "keystore.pem").write_text("".join(files))
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]" for bits in (256, 512)]
        command = ["kafka.tools.StorageTool", "format", "--cluster-id=messina", "--config=settings", *users]
        subprocess.run([*self._java, *command], cwd=directory, timeout=TIMEOUT, check=True)

    def start(self):
        self._process = Background([*self._java, "kafka.Kafka", "settings"], self._directory, "broker")

    def kill(self):
        self._process.kill()

    def expect_brokers(self, count):
        admin = AdminClient(self.client)
        self._process.until(lambda: len(admin.list_topics(timeout=TIMEOUT).brokers) == count)

    def create(self, topic, config=None, **arguments):
        admin, new = AdminClient(self.client), NewTopic(topic, PARTITIONS, config=config or {}, **arguments)
        admin.create_topics([new], request_timeout=TIMEOUT)[topic].result()
        assert self.records(topic) == []

    @contextmanager
    def quota(self, client_id, bytes_per_second):
        """Limits what a client may produce."""
        self._alter_quota(client_id, bytes_per_second)
        try:
            yield
        finally:
            self._alter_quota(client_id, None)

    def _alter_quota(self, client_id, rate):
        """Sends version 0 of AlterClientQuotas, which librdkafka lacks. A rate of `None` removes the quota."""

        def string(text):
            return len(text).to_bytes(2) + text.encode()

        one = (1).to_bytes(4)
        header = struct.pack(">hhi", ALTER_CLIENT_QUOTAS, 0, 0) + string("test")
        entity = string("client-id") + string(client_id)
        operation = string("producer_byte_rate") + struct.pack(">d?", rate or 0, rate is None)
        request = header + one + one + entity + one + operation + struct.pack("?", False)
        host, port = self.plain.split(":")
        with socket.create_connection((host, int(port)), TIMEOUT) as connection, connection.makefile("rb") as response:
            connection.sendall(len(request).to_bytes(4) + request)
            _size, _correlation, _throttle, entries, error = struct.unpack(">iiiih", response.read(18))
        assert (entries, error) == (1, 0)

    def records(self, topic):
        """All that the topic has, as librdkafka reads it."""
        settings = {"group.id": "test", "enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
        with closing(Consumer(self.client | settings | {"fetch.wait.max.ms": 10})) as consumer:
            self._process.until(lambda: consumer.list_topics(topic, TIMEOUT).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for index in range(PARTITIONS)])
            records, ended = [], set()
            while len(ended) < PARTITIONS:
                record = consumer.poll(TIMEOUT)
                if record.error():
                    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                    ended.add(record.partition())
                else:
                    records.append(record)
            return records
