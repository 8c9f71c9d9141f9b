"""Graphs, events, keyspaces, sizes and the reference pages."""

import re
from contextlib import suppress

import pytest
from cassandra import InvalidRequest
from nodes import connect, create_keyspace, load, start
from playwright.sync_api import expect


def graph(console, title):
    return console.page.get_by_role("figure", name=title, exact=True)


def test_graphs_show_resources_against_their_limits(cluster, console):
    console.open(cluster.nodes[0])
    for title in ("CPU", "Memory", "Disk"):
        expect(graph(console, title)).to_have_text(re.compile(r"Highest node[\d.]+%All nodes[\d.]+%Limit100%"))
    expect(console.panel("Health")).to_have_text(re.compile(r"Memory[\d.]+ \wiB of [\d.]+ \wiB"))
    console.follow(cluster.nodes[2].address)
    expect(graph(console, "Memory")).to_have_text(re.compile(r"Used[\d.]+ \wiBLimit[\d.]+ \wiB"))
    expect(graph(console, "Compaction")).to_have_text(re.compile(r"Runs\d+.*Limit\d+"))
    expect(graph(console, "Hint window")).to_contain_text("Window3 h")


def test_the_error_graph_names_the_kind_and_leads_to_the_statements(cluster, session, console):
    with suppress(InvalidRequest):
        session.execute("SELECT nope FROM system.local")
    console.open(cluster.nodes[0])
    errors = graph(console, "Errors")
    expect(errors.get_by_text("Invalid")).to_be_visible()
    expect(errors.get_by_text("Unauthorized")).to_be_hidden()
    errors.get_by_role("link").click()
    expect(console.page.get_by_role("heading", level=1)).to_have_text("Statements")


def test_a_dead_node_keeps_its_graphs_and_events(console):
    with start(3) as cluster:
        serving, _, dead = cluster.nodes
        with connect(dead) as session:
            create_keyspace(session)
            with suppress(InvalidRequest):
                session.execute("SELECT nope FROM system.local")
        console.open(serving)
        expect(graph(console, "Errors").get_by_text("Invalid")).to_be_visible()
        dead.kill()
        expect(console.rows("Recent events", f"{dead.address} is down").first).to_be_visible()
        console.page.reload()
        expect(graph(console, "Errors").get_by_text("Invalid")).to_be_visible()
        console.follow(dead.address)
        expect(console.panel("Requests")).to_contain_text("keep its past")
        expect(graph(console, "Errors").get_by_text("Invalid")).to_be_visible()
        console.follow("Events")
        console.page.get_by_label("Filter by kind or text").fill("schema")
        expect(console.rows("Cluster events")).to_have_text([re.compile("CREATE KEYSPACE shop")])
        # The page would keep asking a node that has stopped, which logs an error.
        console.page.close()


def test_a_keyspace_shows_its_replication_and_its_unflushed_tables(cluster, session, console):
    session.execute("CREATE KEYSPACE zoo WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 3}")
    session.execute("""CREATE TABLE zoo.pets (id int PRIMARY KEY) WITH comment = '<img src=x>'""")
    for number in range(7):
        session.execute("INSERT INTO zoo.pets (id) VALUES (%s)", [number])
    console.open(cluster.nodes[0])
    console.follow("Events")
    expect(console.rows("Cluster events", "zoo.pets")).to_contain_text("<img src=x>")
    console.follow("Keyspaces")
    expect(console.rows("User keyspaces", "zoo")).to_contain_text("datacenter1: 3 1Network")
    expect(console.rows("User keyspaces", "shop")).to_contain_text("one copy")
    console.follow("zoo")
    expect(console.rows("User tables").get_by_role("cell")).to_contain_text(["zoo.pets", re.compile(r"\d KiB"), "21"])
    expect(console.rows("User tables")).to_have_count(1)


def test_a_node_lists_only_its_own_hot_keys(cluster, session, console):
    session.execute("CREATE TABLE shop.fruit (name text PRIMARY KEY)")
    select, last = "SELECT * FROM shop.fruit WHERE name = ?", cluster.nodes[2]
    with connect(last) as other, load(session, select, ["quince"]), load(other, select, ["melon"]):
        console.open(cluster.nodes[0])
        console.follow("Tables")
        for key in ("quince", "melon"):
            expect(console.rows("Hot keys", key)).to_have_count(1)
        console.follow("Overview")
        console.follow(last.address)
        expect(console.problem("Hot key", "shop.fruit")).to_contain_text(f"{last.address}:")
        expect(console.rows("Hot keys", "shop.fruit")).to_have_text([re.compile("melon")])


@pytest.mark.parametrize(
    ("link", "panel", "row"),
    [
        ("All counters", "Counters and gauges", r"messina_nodes_upNodes that this node sees as up.*\d"),
        ("Limits", "Limits", r"^Key65,535 bytes$"),
        ("REST API", "Endpoints", r"GET/messina/events Protected.*filter: a part"),
    ],
)
def test_reference_pages_are_inside_the_console(cluster, console, link, panel, row):
    console.open(cluster.nodes[0])
    console.follow(link)
    expect(console.page.get_by_role("heading", level=1)).to_have_text(link)
    expect(console.rows(panel, re.compile(row))).to_have_count(1)


@pytest.mark.parametrize("link", ["Limits", "Error codes"])
def test_no_markdown_is_left_in_the_manual(cluster, console, link):
    console.open(cluster.nodes[0])
    console.follow(link)
    page = console.panel(link)
    page.get_by_role("link", name="unsupported").first.click()
    expect(page.get_by_role("heading", name="unsupported")).to_be_in_viewport()
    expect(page).not_to_have_text(re.compile(r"\]\([\w.#/-]+\)|\|---|## |\*\*\w"))
