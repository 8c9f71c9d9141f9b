"""The Query page, and the endpoint behind it."""

import json
from base64 import b64encode
from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

import pytest
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Session
from console import Console
from messina import Cluster, Node
from nodes import TIMEOUT, connect, create_keyspace, rest, start, url
from playwright.sync_api import expect

MARKUP = "<img src=x><b>&amp;</b>"
STAFF = "SELECT name, salary FROM shop.staff"


def post(node: Node, statement: str, headers: dict[str, str] | None = None, **fields: str) -> tuple[int, Any]:
    body = json.dumps({"statement": statement, **fields}).encode()
    request = Request(url(node, "/messina/query"), body, {"Content-Type": "application/json", **(headers or {})})
    try:
        with urlopen(request, timeout=TIMEOUT) as response:
            return response.status, json.load(response)
    except HTTPError as error:
        return error.code, json.load(error)["message"]


def basic(role: str) -> dict[str, str]:
    return {"Authorization": "Basic " + b64encode(f"{role}:secret".encode()).decode()}


def run(console: Console, statement: str) -> None:
    console.page.get_by_role("textbox", name="Statement").fill(statement)
    console.page.get_by_role("button", name="Run").click()


@pytest.fixture(scope="module")
def guarded() -> Iterator[tuple[Node, Session]]:
    options = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
    with start(1, **options, audit="table", audit_categories="QUERY") as cluster:
        node = cluster.nodes[0]
        with connect(node, auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as session:
            create_keyspace(session)
            for statement in (
                "CREATE TABLE shop.staff (name text PRIMARY KEY, salary text MASKED WITH DEFAULT)",
                "INSERT INTO shop.staff (name, salary) VALUES ('zoe', 'plenty')",
                *(f"CREATE ROLE {role} WITH LOGIN = true AND PASSWORD = 'secret'" for role in ("ann", "bob", "eve")),
                "GRANT SELECT ON shop.staff TO ann",
                "GRANT SELECT ON shop.staff TO bob",
                "GRANT UNMASK ON shop.staff TO bob",
            ):
                session.execute(statement)
            yield node, session


def test_a_table_links_to_a_query_that_runs_only_on_request(cluster: Cluster, session: Session, console: Console) -> None:
    session.execute('CREATE TABLE shop."Values" (id bigint PRIMARY KEY, a text, b text, c text, d varint, e list<text>)')
    session.execute(
        'INSERT INTO shop."Values" (id, a, b, d, e) VALUES (%s, %s, %s, %s, %s)', [2**63 - 1, MARKUP, "", 10**30 + 1, ["x"]]
    )
    console.open(cluster.nodes[0])
    for link in ("Tables", "shop.Values", "Query its rows"):
        console.follow(link)
    expect(console.page.get_by_role("textbox", name="Statement")).to_have_value('SELECT * FROM "shop"."Values" LIMIT 100')
    console.await_polls("overview")
    assert [request.url for request in console.requests if request.method != "GET"] == []
    console.page.get_by_role("textbox", name="Statement").press("Control+Enter")
    cells = [str(2**63 - 1), MARKUP, "empty", "null", str(10**30 + 1), "['x']"]
    expect(console.rows("Rows").locator("td")).to_have_text(cells)
    expect(console.page.locator("img, b")).to_have_count(0)
    expect(console.panel("Plan")).to_contain_text("replica")
    console.page.get_by_role("button", name="Explain").click()
    expect(console.panel("Plan")).to_be_visible()
    expect(console.panel("Rows")).to_be_hidden()


def test_nothing_is_written(cluster: Cluster, session: Session, console: Console) -> None:
    node, insert = cluster.nodes[0], "INSERT INTO shop.kept (id) VALUES (1)"
    session.execute("CREATE TABLE shop.kept (id int PRIMARY KEY)")
    for statement in (insert, f"EXPLAIN ANALYZE {insert}", f"SELECT * FROM shop.kept; {insert}", "DROP TABLE shop.kept"):
        assert post(node, statement)[0] == 400, statement
    assert post(node, "SELECT * FROM shop.kept WHERE id = 1", consistency="SERIAL")[0] == 400
    console.expected_errors.append("status of 400")
    console.open(node)
    console.page.goto(url(node, f"/#/query?statement={quote(insert)}"))
    console.page.get_by_role("button", name="Run").click()
    expect(console.panel("Editor")).to_contain_text("only one SELECT")
    run(console, "SELECT * FROM shop.kept")
    expect(console.panel("Rows")).to_contain_text("No rows.")


def test_a_truncated_result_says_so(cluster: Cluster, session: Session, console: Console) -> None:
    node = cluster.nodes[0]
    session.execute("CREATE TABLE shop.many (p int, c int, v text, PRIMARY KEY (p, c))")
    insert = session.prepare("INSERT INTO shop.many (p, c, v) VALUES (0, ?, ?)")
    for number in range(1001):
        session.execute(insert, [number, "a" * (100_000 if number == 0 else 4_000)])
    for statement, limit in (("c FROM shop.many LIMIT 1000", None), ("c FROM shop.many", "rows"), ("v FROM shop.many", "bytes")):
        status, result = post(node, f"SELECT {statement}")
        assert (status, result["truncated_by"]) == (200, limit)
        assert len(result["rows"]) < 1000 if limit == "bytes" else len(result["rows"]) == 1000
    assert result["rows"][0] == [{"prefix": "a" * 1024, "bytes": 100_000}]
    console.open(node)
    console.follow("Query")
    run(console, "SELECT c FROM shop.many")
    expect(console.panel("Rows")).to_contain_text("The result is truncated")


def test_other_sites_and_a_closed_cql_port_get_no_query(guarded: tuple[Node, Session]) -> None:
    node = guarded[0]
    for headers in ({"Origin": "http://other.test"}, {"Host": "other.test"}, {"Sec-Fetch-Site": "same-site"}):
        assert post(node, STAFF, basic("ann") | headers)[0] == 403, headers
    with start(1) as cluster:
        assert post(cluster.nodes[0], "SELECT key FROM system.local")[0] == 200
        rest(cluster.nodes[0], "DELETE", "/storage_service/native_transport")
        status, message = post(cluster.nodes[0], "SELECT key FROM system.local")
        assert (status, "enablebinary" in message) == (503, True)


def test_each_role_has_its_own_permissions_and_masks_and_is_audited(guarded: tuple[Node, Session]) -> None:
    node, session = guarded
    token = (node.workdir / "data/rest.token").read_text().strip()
    assert post(node, STAFF, basic("ann"))[1]["rows"] == [["zoe", "****"]]
    assert post(node, STAFF, basic("bob"))[1]["rows"] == [["zoe", "plenty"]]
    for headers, status in ((basic("eve"), 403), ({}, 401), ({"Authorization": f"Bearer {token}"}, 403)):
        assert post(node, STAFF, headers)[0] == status
    assert "of any role" in post(node, STAFF)[1]
    records = [row for row in session.execute("SELECT * FROM system.audit_log") if row.username == "bob"]
    assert {("ADMIN", "POST /messina/query"), ("QUERY", STAFF)} <= {(row.category, row.operation) for row in records}
    assert len({row.source for row in records}) == 1


def test_a_query_has_the_service_level_of_its_role(guarded: tuple[Node, Session]) -> None:
    node, session = guarded
    for statement in (
        "CREATE ROLE ida WITH LOGIN = true AND SUPERUSER = true AND PASSWORD = 'secret'",
        "CREATE SERVICE LEVEL reports",
        "ATTACH SERVICE LEVEL reports TO ida",
    ):
        session.execute(statement)
    assert ["ida", "sl:reports"] in post(node, "SELECT username, scheduling_group FROM system.clients", basic("ida"))[1]["rows"]


def test_a_role_queries_only_from_its_networks() -> None:
    enforce = {"class_name": "CassandraCIDRAuthorizer", "parameters": {"cidr_authorizer_mode": "ENFORCE"}}
    with start(1, authenticator="PasswordAuthenticator", authorizer="CassandraAuthorizer", cidr_authorizer=enforce) as cluster:
        node = cluster.nodes[0]
        with connect(node, auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as session:
            for name, network in (("near", "('127.0.0.0', 8)"), ("far", "('192.0.2.0', 24)")):
                session.execute(f"INSERT INTO system_auth.cidr_groups (cidr_group, cidrs) VALUES ('{name}', {{{network}}})")
                session.execute(f"CREATE ROLE {name} WITH LOGIN = true AND PASSWORD = 'secret' AND ACCESS FROM CIDRS {{'{name}'}}")
        assert post(node, "SELECT key FROM system.local", basic("near"))[0] == 200
        status, message = post(node, "SELECT key FROM system.local", basic("far"))
        assert (status, "You do not have access" in message) == (403, True)


def test_a_role_that_is_no_superuser_logs_in_to_query(guarded: tuple[Node, Session], console: Console) -> None:
    console.open(guarded[0])
    console.follow("Query")
    console.page.get_by_role("textbox", name="Statement").fill(STAFF)
    console.log_in("ann", "secret")
    expect(console.page.get_by_role("button", name="Log out")).to_be_visible()
    console.page.get_by_role("button", name="Run").click()
    expect(console.rows("Rows").locator("td")).to_have_text(["zoe", "****"])
    console.follow("Clients")
    expect(console.page.get_by_role("main")).to_contain_text("Only superusers can see this")
    console.follow("Query")
    console.page.get_by_role("button", name="Log out").click()
    expect(console.page.get_by_role("textbox", name="Statement")).to_have_value("")
