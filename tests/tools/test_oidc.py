"""Logins with OIDC tokens, by a driver, REST and the commands."""

import base64
import json
import subprocess
import time
import uuid
from contextlib import contextmanager, suppress
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import jwt
import pytest
from background import TIMEOUT
from cassandra import Unauthorized
from cassandra.auth import Authenticator, AuthProvider, PlainTextAuthProvider
from cassandra.cluster import NoHostAvailable
from cassandra.connection import ConnectionShutdown
from cassandra.policies import FallthroughRetryPolicy
from cassandra.protocol import OverloadedErrorMessage
from cassandra.query import SimpleStatement
from issuer import Issuer

ROLES = {"group_roles": {"staff": "readers", "dba": "admins", "lost": "missing"}}
SECURE = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
GROUP_IDS = [str(uuid.UUID(int=number)) for number in range(200)]
ACCOUNT = "system:serviceaccount:shop:orders"


class TokenFile(AuthProvider, Authenticator):
    def __init__(self, path):
        self.path = path

    def new_authenticator(self, host):
        return self

    def initial_response(self):
        return b"\0token\0" + self.path.read_bytes()


class Client:
    def __init__(self, connect, node):
        self.node, self.address = node, f"{node.address}:{node.port}"
        self.connect = lambda provider: connect(self.address, auth_provider=provider)

    def session(self, password, name="token"):
        return self.connect(PlainTextAuthProvider(name, password))

    def roles(self, token, name="token"):
        """The roles of a login, or its error."""
        try:
            with self.session(token, name) as session:
                return roles_of(session)
        except NoHostAvailable as error:
            return str(error)

    def status(self, token):
        url = f"http://{self.node.address}:{self.node.api_port}/messina/keyspaces"
        try:
            with urlopen(Request(url, headers={"Authorization": f"Bearer {token}"}), timeout=TIMEOUT) as response:
                return response.status
        except HTTPError as error:
            return error.code


def roles_of(session):
    return [row.role for row in session.execute("LIST ROLES")]


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        with suppress(NoHostAvailable):
            if condition():
                return
        time.sleep(0.1)
    pytest.fail("the condition was never met")


@pytest.fixture(scope="module")
def trusting(start, connect):
    @contextmanager
    def trusting(*issuers):
        with start(**SECURE, oidc_issuers=issuers, audit="log", failed_login_delay_max_in_ms=0) as cluster:
            client = Client(connect, cluster.nodes[0])
            with client.session("cassandra", "cassandra") as session:
                session.execute("CREATE ROLE readers")
                session.execute("CREATE ROLE admins WITH SUPERUSER = true")
            yield client

    return trusting


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    with Issuer(tmp_path_factory.mktemp("issuer")) as issuer:
        for algorithm in ("ES256", "ES384", "EdDSA"):
            issuer.add_key(algorithm, algorithm)
        yield issuer


@pytest.fixture(scope="module")
def client(trusting, issuer, tmp_path_factory):
    folder = tmp_path_factory.mktemp("node")
    (folder / "token").write_text("sesame\n")
    (folder / "keys").write_text(json.dumps(issuer.key_set()))
    key = issuer.key_set()["keys"][1]
    padded = base64.b64encode(b"\0" + base64.urlsafe_b64decode(key["n"] + "==")).decode()
    (folder / "padded").write_text(json.dumps({"keys": [key | {"n": padded, "d": None}]}))
    realms = {
        "": {"leeway_in_s": 0},
        "/closing": {"leeway_in_s": 0, "close_on_expiry": True},
        "/keycloak": {"username_claim": "preferred_username", "groups_claim": "realm_access.roles"},
        "/entra": {"username_claim": "oid", "group_roles": {GROUP_IDS[-1]: "readers"}},
        "/okta": {"groups_claim": "scp"},
        "/kubernetes": {
            "jwks_uri": f"{issuer.url}/protected/keys",
            "bearer_token_file": str(folder / "token"),
            "user_roles": {ACCOUNT: "readers"},
        },
        "/file": {"jwks_file": str(folder / "keys"), "truststore": None},
        "/padded": {"jwks_file": str(folder / "padded"), "truststore": None},
        "/untrusted": {"truststore": str(folder / "issuer.pem")},
        "/misnamed": {"jwks_uri": issuer.url.replace("127.0.0.1", "other.localhost") + "/keys"},
        "/huge": {"jwks_uri": f"{issuer.url}/huge/keys"},
        "/slash/": {},
    }
    options = [issuer.options(issuer=issuer.url + realm, **ROLES | more) for realm, more in realms.items()]
    with Issuer(folder), trusting(*options) as client:
        until(lambda: client.node.log().count("the keys of an OIDC issuer") >= len(realms))
        yield client


@pytest.mark.parametrize("algorithm", ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"])
def test_each_algorithm_verifies(client, issuer, algorithm):
    assert client.status(issuer.token(algorithm if algorithm[0] == "E" else "first", algorithm, groups="dba")) == 200


@pytest.mark.parametrize(
    ("realm", "claims"),
    [
        ("/keycloak", {"aud": ["account", "messina"], "preferred_username": "é", "realm_access": {"roles": ["staff"]}}),
        ("/entra", {"oid": GROUP_IDS[0], "groups": GROUP_IDS, "nbf": 0}),
        ("/okta", {"sub": "ann@example.com", "scp": ["openid", "staff"]}),
        ("/kubernetes", {"aud": ["messina"], "sub": ACCOUNT, "kubernetes.io": {"namespace": "shop"}}),
        ("/file", {"groups": ["staff", "lost"]}),
        ("/padded", {"groups": "staff"}),
    ],
)
def test_the_claims_of_common_issuers_map_to_roles(client, issuer, realm, claims):
    assert client.roles(issuer.token(iss=issuer.url + realm, **claims)) == ["readers"]


def test_names_in_a_token_give_no_role(client, issuer):
    token = issuer.token(sub="cassandra", groups=["staff", "admins"])
    with client.session(token) as session, pytest.raises(Unauthorized, match="oidc:cassandra"):
        session.execute("CREATE ROLE mine")
    assert client.status(token) == 403
    assert "Bad credentials" in client.roles(token, "cassandra")


def test_a_bad_token_is_refused_and_never_logged(client, issuer):
    good, claims = issuer.token(groups="dba"), issuer.claims(groups="dba")
    for token, message in [
        (issuer.token(groups="dba", exp=1), "has expired"),
        (issuer.token(groups="dba", aud="mail"), "another audience"),
        (issuer.token(groups="dba", iss=f"{issuer.url}/other"), "incorrect"),
        (issuer.token(groups="lost"), "no role that exists"),
        (issuer.token(), "maps no role"),
        (good.rpartition(".")[0] + "." + issuer.token().rpartition(".")[2], "incorrect"),
        (jwt.encode(claims, None, "none"), "algorithm"),
        (jwt.encode(claims, issuer.key_set()["keys"][1]["n"], "HS256", {"kid": "first"}), "algorithm"),
        (f"Bearer {good}", "malformed"),
        (issuer.token(groups="dba", padding="a" * 25_000), "too long"),
    ]:
        assert message in client.roles(token)
        assert client.status(token) == 401
    assert "Bad credentials" in client.roles("token", name=issuer.token("EdDSA"))
    assert client.status(issuer.token(sub="auditee", groups="dba")) == 200
    until(lambda: "oidc:auditee" in client.node.log())
    assert "eyJ" not in client.node.log()


@pytest.mark.parametrize(
    ("realm", "cause"),
    [("/untrusted", "certificate"), ("/misnamed", "certificate"), ("/huge", "too long"), ("/slash/", "the same")],
)
def test_keys_from_a_doubtful_source_are_not_used(client, issuer, realm, cause):
    assert client.status(issuer.token(iss=issuer.url + realm, groups="dba")) == 503
    assert any(realm in line and cause in line for line in client.node.log().splitlines())


def test_a_token_as_the_name_is_not_audited_without_an_issuer(start, connect, issuer):
    with start(**SECURE, audit="log") as cluster:
        client = Client(connect, cluster.nodes[0])
        for name in (issuer.token("EdDSA"), "auditee"):
            assert "Bad credentials" in client.roles("wrong", name=name)
        until(lambda: "auditee" in client.node.log())
        assert "eyJ" not in client.node.log()


def test_the_commands_take_the_longest_token(client, issuer, binary, tmp_path):
    def shell(*login):
        command = [binary, "cql", client.address, "--connect-timeout", str(TIMEOUT), *login, "-e", "LIST ROLES"]
        return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)

    token, file = issuer.token(groups="dba", padding="a" * 24_000), tmp_path / "token"
    file.write_text(f"{token}\n")
    for login in (["--token-file", str(file)], ["-u", "token", "--password", token]):
        assert "admins" in shell(*login).stdout
        client.node.nodetool(*login, "settraceprobability", "0")
    file.write_text(json.dumps({"access_token": token}))
    assert "does not contain an OIDC token" in shell("--token-file", file).stderr
    with pytest.raises(Exception, match="does not contain a token"):
        client.node.nodetool("--token-file", str(file), "settraceprobability", "0")


def test_a_connection_outlasts_its_token_unless_the_option_closes_it(client, issuer, tmp_path):
    file, closing = tmp_path / "token", f"{issuer.url}/closing"
    # A slow machine can let the tokens expire before the sessions are open.
    for lifetime in (3, 20, 120):
        short = {"groups": "staff", "exp": int(time.time()) + lifetime}
        file.write_text(issuer.token(iss=closing, **short))
        token = issuer.token(**short)
        with suppress(NoHostAvailable), client.session(token) as kept, client.connect(TokenFile(file)) as renewed:
            file.write_text(issuer.token(iss=closing, groups="dba"))
            until(lambda: "admins" in roles_of(renewed))
            assert "has expired" in client.roles(token)
            assert roles_of(kept) == ["readers"]
            return
    pytest.fail("no session could be kept open")


def test_a_poll_that_outlasts_its_token_gets_an_error_that_drivers_retry(client, issuer):
    with client.session(issuer.token(groups="dba")) as admin:
        admin.execute("CREATE KEYSPACE polled WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
        admin.execute("CREATE TABLE polled.t (p int PRIMARY KEY) WITH cdc = {'enabled': true}")
    poll = "SELECT p FROM CHANGES(polled.t) WHERE position > 0x USING TIMEOUT 1h"
    # A slow machine can let the token expire before the poll has begun.
    for lifetime in (3, 20, 120):
        token = issuer.token(iss=f"{issuer.url}/closing", groups="dba", exp=int(time.time()) + lifetime)
        with suppress(NoHostAvailable, ConnectionShutdown), client.session(token) as session:
            with pytest.raises(OverloadedErrorMessage, match="log in again"):
                session.execute(SimpleStatement(poll, FallthroughRetryPolicy()), timeout=lifetime + TIMEOUT)
            return
    pytest.fail("no poll could begin")


def test_keys_follow_an_issuer_that_is_down_at_the_start(trusting, tmp_path):
    with Issuer(tmp_path) as issuer:
        issuer.is_down = True
        with trusting(issuer.options(**ROLES, refresh_interval_in_s=1)) as client:
            old = issuer.token(groups="dba")
            assert "unavailable" in client.roles(old)
            issuer.is_down = False
            until(lambda: client.status(old) == 200)
            issuer.add_key("second", "ES256")
            del issuer.keys["first"]
            new = issuer.token("second", groups="dba")
            until(lambda: client.status(new) == 200)
            issuer.is_down = True
            metrics = f"http://{client.node.address}:{client.node.prometheus_port}/metrics"
            until(lambda: b"\nmessina_oidc_issuers_failing 1" in urlopen(metrics, timeout=TIMEOUT).read())
            assert (client.status(old), client.status(new)) == (503, 200)


def test_a_node_does_not_start_with_a_useless_key_file(start, tmp_path):
    (tmp_path / "keys").write_text('{"keys": []}')
    options = {"issuer": "i", "audience": "a", "jwks_file": str(tmp_path / "keys"), **ROLES}
    with pytest.raises(Exception, match="no usable key"), start(**SECURE, oidc_issuers=options):
        pass
