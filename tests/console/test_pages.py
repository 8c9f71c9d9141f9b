"""Graphs, lists, traces and users' text."""

import re
from unittest import mock

from cassandra.cluster import Session
from console import Console
from messina import Cluster
from nodes import connect, create_keyspace, load, rest, start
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


def test_the_page_of_a_table_shows_what_was_chosen_and_no_empty_panel(
    cluster: Cluster, session: Session, console: Console
) -> None:
    session.execute(
        "CREATE TABLE shop.users (id int PRIMARY KEY, email text) WITH transactional_mode = 'full' AND comment = 'Buyers'"
    )
    session.execute("CREATE UNIQUE INDEX by_email ON shop.users (email)")
    console.open(cluster.nodes[0])
    console.follow("Tables")
    console.follow("shop.users")
    schema = console.panel("Schema")
    expect(schema).to_contain_text(re.compile(r"\) WITH comment = 'Buyers'.*CREATE UNIQUE INDEX by_email", re.DOTALL))
    expect(schema).not_to_contain_text("gc_grace_seconds")
    expect(console.page.get_by_role("main").get_by_role("heading", level=2)).to_have_text(["Size and requests", "Schema"])
    schema.get_by_label("Default options").check()
    expect(schema).to_contain_text("gc_grace_seconds")


def test_a_small_table_has_the_size_of_its_rows(cluster: Cluster, session: Session) -> None:
    for name in ("small_a", "small_b", "small_c"):
        session.execute(f"CREATE TABLE shop.{name} (id int PRIMARY KEY, v text)")
        session.execute(f"INSERT INTO shop.{name} (id, v) VALUES (1, '{'a' * 55}')")
    for node in cluster.nodes:
        rest(node, "POST", "/storage_service/flush")
    nodes = rest(cluster.nodes[0], "GET", "/messina/cluster/tables?keyspace=shop&filter=small_")["nodes"]
    sizes = [table["disk_bytes"] for node in nodes if node["report"] for table in node["report"]["tables"]]
    assert [size for size in sizes if size and size < 55] == []


def test_nodes_on_one_machine_count_it_once(cluster: Cluster, console: Console) -> None:
    console.open(cluster.nodes[0])
    limits = console.panel("Health").locator("dd small")
    expect(limits).to_have_count(3)
    cores_and_memory = limits.all_text_contents()[:2]
    console.follow(cluster.nodes[0].address)
    expect(console.page.get_by_role("heading", level=1)).to_contain_text("Node")
    expect(limits).to_contain_text(cores_and_memory)


def test_a_partition_of_one_row_gets_no_advice_on_buckets(console: Console) -> None:
    with start(1, compaction_large_partition_warning_threshold_mb=1) as cluster, connect(cluster.nodes[0]) as session:
        create_keyspace(session)
        session.execute("CREATE TABLE shop.files (id int PRIMARY KEY, content text)")
        session.execute(session.prepare("INSERT INTO shop.files (id, content) VALUES (1, ?)"), ["a" * 1_500_000])
        rest(cluster.nodes[0], "POST", "/storage_service/flush")
        console.open(cluster.nodes[0])
        expect(console.problem("Large partition", "has 1 row and")).to_contain_text("Split large values")
        console.page.close()
