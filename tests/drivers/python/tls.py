"""What a node does with TLS and with too many connections, seen from bare sockets.

    tls.py BINARY

Runs in the folder of `make_certificates` in ../run. Each test has a node of its own, whose log must show no private key.
"""

import base64
import json
import random
import shutil
import socket
import ssl
import struct
import sys
import time
import unittest
from pathlib import Path

import messina
from messina.loopback import free_ports

BINARY = Path(sys.argv[1])
HOST = "127.0.0.1"
PORTS = free_ports([HOST])
CQL_PORT, SHARD_AWARE_PORT = PORTS["native_transport_port"], PORTS["native_shard_aware_transport_port"]
SECONDS = 30
TLS = {"enabled": True, "certificate": "node.pem", "keyfile": "node.key", "truststore": "ca.pem"}
ERROR, STARTUP, READY, QUERY = 0, 1, 2, 7


class Refused(Exception):
    """An error of CQL: its code in hex, and its message."""


def sized(value, length=">i"):
    return struct.pack(length, len(value)) + value


def request(client, opcode, body):
    client.sendall(struct.pack(">BBhB", 4, 0, 0, opcode) + sized(body))
    with client.makefile("rb") as answer:
        opcode, length = struct.unpack(">4xBi", answer.read(9))
        body = answer.read(length)
    if opcode == ERROR:
        raise Refused(f"{body[2:4].hex()} {body[6:].decode()}")
    return opcode, body


def query(client, statement, *values):
    """The bytes of the result, at consistency ONE."""
    parameters = struct.pack(">HBH", 1, 1, len(values)) + b"".join(map(sized, values))
    return request(client, QUERY, sized(statement.encode()) + parameters)[1]


def tls(certificate=None, newest=ssl.TLSVersion.TLSv1_3):
    context = ssl.create_default_context(cafile="ca.pem")
    context.maximum_version = newest
    if certificate:
        context.load_cert_chain(f"{certificate}.pem", f"{certificate}.key")
    return context


def name_of_node(client):
    return dict(client.getpeercert()["subject"][0])["commonName"]


class Node(unittest.TestCase):
    def spawn(self, encryption, **options):
        directory = Path(self.id().split(".")[-1])
        directory.mkdir()
        options.update(smp=2, log_level="trace", seeds=HOST, client_encryption_options=encryption)
        node = messina.Node(BINARY, directory, HOST, PORTS, options)
        self.node, self.log = node.spawn(), node.log_file
        self.addCleanup(self.node.kill)
        self.status = 0

    def start(self, encryption, **options):
        self.spawn(encryption, **options)
        self.logs("listening for CQL clients")

    def tearDown(self):
        self.node.terminate()
        self.assertEqual(self.node.wait(SECONDS), self.status)
        log = self.log.read_text()
        for file in Path().glob("*.key"):
            lines = file.read_text().splitlines()[1:-1]
            secret = base64.b64decode("".join(lines))[36:68]  # Where PKCS #8 has it for P-256.
            for part in [secret, *map(str.encode, lines)]:
                for shown in part.decode("latin-1"), part.hex(), str(list(part))[1:-1]:
                    self.assertFalse(shown in log, f"{file} is in {self.log}")

    def eventually(self, attempt):
        deadline = time.monotonic() + SECONDS
        while time.monotonic() < deadline and self.node.poll() is None:
            try:
                return attempt()
            except (AssertionError, Refused):
                time.sleep(0.05)
        return attempt()

    def logs(self, text):
        self.eventually(lambda: self.assertTrue(text in self.log.read_text(), f"{self.log} lacks: {text}"))

    def open(self, context=None, source=HOST, port=CQL_PORT):
        client = socket.create_connection((HOST, port), SECONDS, (source, 0))
        if context:
            client = context.wrap_socket(client, server_hostname=HOST)
        self.addCleanup(client.close)
        return client

    def connect(self, context=None, **route):
        client = self.open(context, **route)
        opcode, _ = request(client, STARTUP, b"\0\1" + sized(b"CQL_VERSION", ">H") + sized(b"3.0.0", ">H"))
        self.assertEqual(opcode, READY)
        return client

    def alerts(self, alert, context):
        with self.assertRaisesRegex(ssl.SSLError, f"alert {alert}"):
            # In TLS 1.3 a client hears of its certificate only after the handshake.
            self.open(context).recv(1)

    def test_a_plain_client_is_told_to_use_tls(self):
        self.start(TLS)
        for port in CQL_PORT, SHARD_AWARE_PORT:
            self.assertRaisesRegex(Refused, "000a .*takes only TLS", self.connect, port=port)
            self.connect(tls(), port=port)
        self.logs("takes only TLS")

    def test_a_plain_port_answers_tls_with_an_alert(self):
        self.start({"enabled": False})
        self.alerts("handshake failure", tls())
        self.logs("a client begins with TLS")

    def test_a_required_certificate_is_one_of_the_authority(self):
        self.start(TLS | {"require_client_auth": True})
        for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
            self.alerts("certificate required", tls(None, version))
            self.alerts("unknown ca", tls("stranger", version))
            self.connect(tls("ann", version))

    def test_the_common_name_is_the_role(self):
        self.start(TLS | {"require_client_auth": "optional"}, authenticator="CertificateAuthenticator", authorizer="CassandraAuthorizer")
        superuser = self.connect(tls("cassandra"))
        self.assertRaisesRegex(Refused, "0100 .*needs a certificate", self.connect, tls())
        self.assertRaisesRegex(Refused, "0100 .*names no role", self.connect, tls("ann"))
        self.alerts("unknown ca", tls("stranger"))
        query(superuser, "CREATE ROLE ann WITH LOGIN = true")
        self.assertRaisesRegex(Refused, "2100 User ann ", query, self.connect(tls("ann")), "SELECT * FROM system.roles")

    def test_only_accepted_protocols_are_spoken(self):
        self.start(TLS | {"accepted_protocols": ["TLSv1.3"]})
        self.alerts("protocol version", tls(newest=ssl.TLSVersion.TLSv1_2))
        self.connect(tls())

    def test_a_keystore_is_one_pem(self):
        Path("both.pem").write_text(Path("node.key").read_text() + Path("node.pem").read_text())
        self.start({"enabled": True, "keystore": "both.pem"})
        self.connect(tls())

    def test_jks_is_refused_with_the_command_that_converts_it(self):
        Path("store").write_bytes(bytes.fromhex("feedfeed 00000002 00000000"))
        self.spawn({"enabled": True, "keystore": "store"})
        self.status = self.node.wait(SECONDS)
        self.assertGreater(self.status, 0)
        self.logs("keytool -importkeystore -srckeystore store")

    def test_new_files_are_used_unless_they_are_broken(self):
        self.start(TLS | {"certificate": shutil.copy("node.pem", "live.pem"), "keyfile": shutil.copy("node.key", "live.key")})
        old = self.connect(tls())
        for key, why in (Path("node.key").read_text()[:-40], "has no key"), (Path("renewed.key").read_text(), "does not fit"):
            Path("live.key").write_text(key)
            self.logs(why)
            self.assertEqual(name_of_node(self.connect(tls())), "node")
        shutil.copy("renewed.pem", "live.pem")
        self.logs("new connections use them")
        self.assertEqual(name_of_node(self.connect(tls())), "renewed")
        query(old, "SELECT key FROM system.local")

    def test_a_large_value_goes_both_ways(self):
        self.start(TLS)
        client, value = self.connect(tls()), random.randbytes(3 << 20)
        query(client, "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
        query(client, "CREATE TABLE k.t (pk int PRIMARY KEY, v blob)")
        query(client, "INSERT INTO k.t (pk, v) VALUES (1, ?)", value)
        self.assertTrue(query(client, "SELECT v FROM k.t WHERE pk = 1").endswith(sized(value)))

    def test_system_clients_shows_the_version(self):
        self.start(TLS | {"optional": True})
        for context, version in (None, None), (tls(newest=ssl.TLSVersion.TLSv1_2), "TLSv1.2"), (tls(), "TLSv1.3"):
            client = self.connect(context)
            row = {"port": client.getsockname()[1], "ssl_enabled": bool(context), "ssl_protocol": version}
            self.assertIn(json.dumps(row).encode(), query(client, f"SELECT JSON {', '.join(row)} FROM system.clients"))

    def test_connections_are_limited(self):
        limit = "native_transport_max_concurrent_connections"
        self.start(TLS | {"optional": True}, **{limit: 3, f"{limit}_per_ip": 2})
        first = self.connect(tls())
        self.connect(port=SHARD_AWARE_PORT)
        self.assertRaisesRegex(Refused, f"1001 .*{limit}_per_ip", self.connect)
        self.alerts("handshake failure", tls())
        self.connect(source="127.0.0.2")
        self.assertRaisesRegex(Refused, rf"1001 .*{limit}\)", self.connect, source="127.0.0.3")
        self.logs("too many connections")
        first.close()
        self.eventually(self.connect)


unittest.main(argv=sys.argv[:1], verbosity=2)
