"""The overview leads to a failing statement and to a full scan, and the Statements page narrows its lists."""

from unittest import mock

import pytest
from cassandra import InvalidRequest
from cassandra.protocol import StartupMessage
from nodes import connect, rest
from playwright.sync_api import expect


def test_statement_that_keeps_failing(cluster, session, console):
    session.execute("CREATE TABLE shop.carts (id int PRIMARY KEY)")
    for _ in range(3):
        with pytest.raises(InvalidRequest):
            session.execute('SELECT "<b>nope" FROM shop.carts')
    console.open(cluster.nodes[0])
    console.problem("Failing statement", "shop.carts").get_by_role("link").click()
    expect(console.page.get_by_role("region").first).to_contain_text("Failed statements")
    cells = ["Undefined column name", "Invalid", "3", "127."]
    expect(console.rows("Failed statements", '"<b>nope"').get_by_role("cell")).to_contain_text(cells)


def test_statement_that_fails_once_on_each_node(cluster, session, console):
    session.execute("CREATE TABLE shop.coupons (id int PRIMARY KEY)")
    for node in cluster.nodes:
        rest(node, "POST", "/raft/read_barrier")
        with connect(node) as other, pytest.raises(InvalidRequest):
            other.execute("SELECT nope FROM shop.coupons")
    console.open(cluster.nodes[0])
    problem = console.problem("Failing statement", "shop.coupons")
    expect(problem).to_contain_text("3 recent requests to 3 nodes")
    problem.get_by_role("link").click()
    console.follow("[errors#unknown-column]")
    expect(console.page.get_by_role("heading", name="unknown-column")).to_be_in_viewport()


def test_full_scan_and_search(cluster, session, console):
    session.execute("CREATE TABLE shop.bills (id int PRIMARY KEY, total int)")
    for number in range(100):
        session.execute(f"INSERT INTO shop.bills (id, total) VALUES ({number}, 0)")
    session.execute("SELECT id FROM shop.bills WHERE total > 5 ALLOW FILTERING")
    session.execute("SELECT tokens FROM system.peers")
    console.open(cluster.nodes[0])
    console.problem("Full scan", "shop.bills").get_by_role("link").click()
    scan = console.rows("Costliest statements").first
    scan.get_by_text("Full scan", exact=True).click()
    expect(scan.get_by_text("filter: total")).to_be_visible()
    expect(scan.get_by_role("cell").nth(7)).to_have_text("100")

    console.follow("All tables")
    expect(console.page.get_by_role("heading", level=1)).to_have_text("Statements")
    console.page.get_by_label("Search").fill("into shop.BILLS")
    expect(console.rows("Costliest statements")).to_have_count(1)
    console.page.get_by_label("Search").fill("tokens FROM system.peers")
    expect(console.panel("Costliest statements")).to_contain_text("No statement matches")
    console.page.get_by_label("System tables").check()
    expect(console.rows("Costliest statements").first).to_contain_text("system.peers")


def test_application_name(cluster, console):
    # Unlike the other drivers, this one leaves its application's name out of STARTUP.
    def startup(cqlversion, options):
        return StartupMessage(cqlversion, options | {"APPLICATION_NAME": "checkout", "APPLICATION_VERSION": "2.1"})

    with mock.patch("cassandra.connection.StartupMessage", startup), connect(cluster.nodes[2]):
        console.open(cluster.nodes[0])
        console.follow("Clients")
        expect(console.rows("Connections", "checkout 2.1").first).to_be_visible()
