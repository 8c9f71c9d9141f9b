"""With an authenticator, the console follows the rules of the REST API."""

from urllib.error import HTTPError

import pytest
from cassandra.auth import PlainTextAuthProvider
from issuer import Issuer
from nodes import connect, create_keyspace, rest, start
from playwright.sync_api import expect
from slapd import Slapd

PASSWORD = "sésame:€"
LOCKED = "Only superusers can see this"
PROTECTED = ["hot_keys", "transactions", "large_data", "statements", "errors", "slow_queries", "clients", "warnings"]


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    with Issuer(tmp_path_factory.mktemp("issuer")) as issuer:
        yield issuer


@pytest.fixture(scope="module")
def node(issuer, tmp_path_factory):
    oidc = issuer.options(group_roles={"admins": "admin", "readers": "reader"})
    with Slapd(tmp_path_factory.mktemp("slapd")) as slapd, start(1, **slapd.options(), oidc_issuers=oidc) as cluster:
        slapd.add_user("dba", PASSWORD, "admins")
        slapd.add_user("analyst", PASSWORD, "readers")
        with connect(cluster.nodes[0], auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as session:
            create_keyspace(session)
            session.execute("CREATE TABLE shop.staff (salary int PRIMARY KEY)")
            session.execute("CREATE ROLE reader")
            for role, superuser in (("admin", True), ("ann", False)):
                session.execute(
                    f"CREATE ROLE {role} WITH LOGIN = true AND SUPERUSER = {superuser} AND PASSWORD = '{PASSWORD}'"
                )
        yield cluster.nodes[0]


def open_schema(console, node):
    console.open(node)
    expect(console.panel("Health")).to_contain_text("The cluster is healthy")
    console.follow("Tables")
    console.follow("shop.staff")
    expect(console.panel("Schema")).to_contain_text(LOCKED)
    return console.panel("Schema")


@pytest.mark.parametrize("path", [*(f"cluster/{report}" for report in PROTECTED), "events", "keyspaces", "schema/shop/staff"])
def test_the_node_itself_withholds_protected_data(node, path):
    with pytest.raises(HTTPError, match="401"):
        rest(node, "GET", f"/messina/{path}")


def test_wrong_credentials_are_refused_and_the_token_logs_in(node, console):
    console.expected_errors += ["status of 401", "status of 403"]
    schema = open_schema(console, node)
    for role, secret in (("admin", "wrong"), ("reader", PASSWORD), ("", "wrong")):
        console.log_in(role, secret)
        expect(console.page.get_by_role("dialog").get_by_role("alert")).not_to_be_empty()
        console.page.get_by_role("button", name="Cancel").click()
        expect(schema).to_contain_text(LOCKED)
    console.log_in("", (node.workdir / "data/rest.token").read_text().strip())
    expect(schema).to_contain_text("salary")
    console.page.get_by_role("button", name="Log out").click()
    expect(schema).to_contain_text(LOCKED)
    assert "salary" not in console.page.content()


def test_a_superuser_logs_in_through_ldap_or_with_an_oidc_token(node, issuer, console):
    console.expected_errors += ["status of 401", "status of 403"]
    schema = open_schema(console, node)
    for name, secret, message in (
        ("dba", "wrong", "incorrect"),
        ("", issuer.token(groups="admins", exp=1), "has expired"),
    ):
        console.log_in(name, secret)
        expect(console.page.get_by_role("dialog").get_by_role("alert")).to_contain_text(message)
        console.page.get_by_role("button", name="Cancel").click()
    for name, secret in (("ann", PASSWORD), ("analyst", PASSWORD), ("", issuer.token(groups="readers"))):
        console.log_in(name, secret)
        expect(schema.get_by_role("button", name="Log in as another role")).to_be_visible()
        console.follow("Query")
        console.page.get_by_role("textbox", name="Statement").fill("SELECT key FROM system.local")
        console.page.get_by_role("button", name="Run").click()
        expect(console.rows("Rows")).to_have_text(["local"])
        console.page.go_back()
        console.page.get_by_role("button", name="Log out").click()
    token = issuer.token(groups="admins", padding="a" * 20_000)
    for name, secret in (("dba", PASSWORD), ("", token), ("token", token)):
        expect(schema).to_contain_text(LOCKED)
        console.log_in(name, secret)
        expect(schema).to_contain_text("salary")
        console.page.get_by_role("button", name="Log out").click()


def test_a_password_is_neither_stored_nor_sent_with_polls(node, console):
    schema = open_schema(console, node)
    console.log_in("admin", PASSWORD)
    expect(schema).to_contain_text("salary")
    with console.page.expect_response("**/schema/shop/staff") as refresh:
        schema.get_by_role("button", name="Refresh").click()
    assert refresh.value.ok

    before = len(console.requests)
    console.await_polls("tables")
    assert [request.url for request in console.requests[before:] if "authorization" in request.headers] == []
    assert console.page.evaluate("() => [localStorage.length, sessionStorage.length, document.cookie]") == [0, 0, ""]
    expect(console.page.get_by_label("Password or token")).to_have_value("")
    console.page.reload()
    expect(schema).to_contain_text(LOCKED)


def test_a_node_that_requires_logins_shows_nothing_without_one(console):
    console.expected_errors += ["status of 401"]
    with start(1, authenticator="PasswordAuthenticator", api_require_login=True) as cluster:
        console.open(cluster.nodes[0])
        locked = console.page.get_by_role("heading", name="Login required")
        expect(locked).to_be_visible()
        console.log_in("cassandra", "cassandra")
        expect(console.panel("Health")).to_contain_text("The cluster is healthy")
        console.page.get_by_role("button", name="Log out").click()
        expect(locked).to_be_visible()
        expect(console.panel("Health")).to_have_count(0)
