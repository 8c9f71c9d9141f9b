"""Graphs, lists, traces and users' text."""

import re
from unittest import mock

from nodes import connect, load, rest
from playwright.sync_api import expect

MARKUP = "<img src=x><b>&amp;</b>"


def test_graphs_show_the_requests_of_other_nodes_in_both_themes(cluster, session, console):
    session.execute("CREATE TABLE shop.visits (id int PRIMARY KEY)")
    with load(session, "INSERT INTO shop.visits (id) VALUES (?)", [1]):
        console.open(cluster.nodes[0])
        expect(console.rows("Requests", "Writes")).to_have_text(re.compile(r"Writes[1-9]"))
        expect(console.rows("Requests", "Write p99")).to_have_text(re.compile(r"\d [µm]?s"))
    console.page.get_by_role("button", name="Dark theme").click()
    console.page.reload()
    expect(console.page.locator("html")).to_have_css("color-scheme", "dark")


def test_each_node_shows_its_version_and_commit(cluster, console):
    console.open(cluster.nodes[0])
    for node in cluster.nodes:
        version = re.search(r"Messina (\S+ \(\S+\))", node.log())[1]
        expect(console.rows("Nodes", node.address)).to_contain_text(version)


def test_tables_are_filtered_sorted_and_opened_by_keyboard(cluster, session, console):
    for name in ("sales_a", "sales_b", "returns"):
        session.execute(f"CREATE TABLE shop.{name} (id int PRIMARY KEY)")
    session.execute("INSERT INTO shop.sales_b (id) VALUES (1)")
    console.open(cluster.nodes[0])
    console.page.get_by_role("link", name="Tables").press("Enter")
    tables = console.panel("User tables")
    tables.get_by_label("Filter by name").fill("sales")
    tables.get_by_role("button", name="Writes").press("Enter")
    expect(tables.get_by_role("link")).to_have_text(["shop.sales_b", "shop.sales_a"])
    # The header keeps the focus when new data arrives.
    console.await_polls("tables")
    console.page.keyboard.press("Enter")
    expect(tables.get_by_role("link")).to_have_text(["shop.sales_a", "shop.sales_b"])
    tables.get_by_role("link", name="shop.sales_a").press("Enter")
    expect(console.panel("Schema")).to_contain_text("CREATE TABLE shop.sales_a")
    expect(console.rows("Size and requests")).to_have_count(3)


def test_a_trace_stays_open_while_slow_queries_arrive(cluster, session, console):
    coordinator = cluster.nodes[1]
    session.execute("CREATE TABLE shop.orders (id int PRIMARY KEY)")
    settings = "/storage_service/slow_query"
    threshold = rest(coordinator, "GET", settings)["threshold"]
    rest(coordinator, "POST", f"{settings}?enable=true&threshold=1")
    try:
        session.execute("SELECT id FROM shop.orders")
        console.open(cluster.nodes[0])
        for link in ("Tables", "shop.orders", "Its statements"):
            console.follow(link)
        query = console.rows("Slow queries", "SELECT id FROM shop.orders").first
        query.get_by_text("Trace of").click()
        session.execute("SELECT * FROM shop.orders")
        expect(console.rows("Slow queries", "SELECT * FROM shop.orders").first).to_be_visible()
        expect(query.get_by_role("group").get_by_text(coordinator.address).first).to_be_visible()
    finally:
        rest(coordinator, "POST", f"{settings}?enable=false&threshold={threshold}")


def test_markup_stays_text(cluster, session, console):
    def expect_text(panel):
        expect(console.panel(panel)).to_contain_text(MARKUP)
        expect(console.page.locator("img, b")).to_have_count(0)

    session.execute(f'CREATE TABLE shop.notes ("{MARKUP}" text PRIMARY KEY)')
    with load(session, f'SELECT * FROM shop.notes WHERE "{MARKUP}" = ?', [MARKUP]):
        console.open(cluster.nodes[0])
        console.follow("Tables")
        console.follow("shop.notes")
        expect_text("Schema")
        expect_text("Hot keys")
    console.follow("Its statements")
    expect_text("Costliest statements")
    with mock.patch("cassandra.connection.DRIVER_NAME", MARKUP), connect(cluster.nodes[2]):
        console.follow("Clients")
        expect_text("Connections")
