"""From the overview alone, an operator finds the node, table, query or key that causes each kind of trouble."""

import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from nodes import connect, create_keyspace, load, rest, start
from playwright.sync_api import expect


@pytest.fixture
def mortal_cluster():
    with start(3) as cluster:
        yield cluster


@pytest.fixture
def small_disks(tmp_path):
    mount = ["unshare", "--map-root-user", "--mount", "mount", "-t", "tmpfs", "tmpfs", tmp_path]
    if subprocess.run(mount, check=False).returncode != 0:
        pytest.skip("full disk: this system does not let a user namespace mount a tmpfs")
    with start(2, Path(__file__).with_name("small-disk")) as cluster:
        yield cluster


def test_dead_node(mortal_cluster, console):
    serving, _, dead = mortal_cluster.nodes
    console.open(serving)
    expect(console.panel("Health")).to_contain_text("The cluster is healthy")
    dead.kill()
    problem = console.problem("Node down", dead.address)
    expect(problem).to_contain_text("removenode")
    expect(console.panel("Health")).to_contain_text("2 of 3 nodes up")
    expect(console.panel("Health").get_by_text(f"{dead.address} is down")).to_have_count(1)
    expect(console.rows("Nodes", dead.address)).to_contain_text("Down")
    problem.get_by_role("link").click()
    expect(console.page.get_by_role("heading", level=1)).to_have_text(f"Node {dead.address}")
    expect(console.panel("Recent warnings")).to_contain_text(f"No data from {dead.address}")
    expect(console.panel("Recent warnings")).not_to_contain_text("No warnings")

    console.follow("Warnings")
    expect(console.panel("Recent warnings")).to_contain_text(f"No data from {dead.address}")
    expect(console.rows("Recent warnings", f"{dead.address} is down").first).to_be_visible()


def test_a_lost_rack_does_not_bury_other_problems(cluster, console):
    overview = rest(cluster.nodes[0], "GET", "/messina/cluster/overview")
    down = overview["nodes"][0] | {"up": False, "report": None, "error": "the node is down"}
    overview["nodes"] += [down | {"host_id": str(number), "address": f"rack.{number}"} for number in range(60)]
    console.page.route("**/cluster/overview", lambda route: route.fulfill(json=overview))
    console.open(cluster.nodes[0])
    links = console.panel("Health").get_by_role("listitem").filter(has_text="Node down").get_by_role("link")
    expect(links).to_have_count(3)
    console.panel("Health").get_by_text("and 57 more").click()
    expect(links).to_have_count(60)


def test_unfinished_restore(console):
    # Without the feature, a comment is enough for a restore that never ends.
    marker = "[restoring c0ffee, 0 ranges done]"
    with start(1, error_injections_at_startup="[{name: suppress_features, value: restore_records}]") as cluster:
        with connect(cluster.nodes[0]) as session:
            create_keyspace(session)
            session.execute(f"CREATE TABLE shop.archive (id int PRIMARY KEY) WITH comment = '{marker}'")
        console.open(cluster.nodes[0])
        console.panel("Health").get_by_role("link", name="Show the tasks").click()
        expect(console.rows("tasks", "shop.archive")).to_contain_text("Restore")
        console.follow("shop.archive")
        expect(console.panel("Availability")).to_contain_text("reads may miss rows")
        # The page must not poll a node that has stopped.
        console.page.close()


def test_unavailable_table(mortal_cluster, console):
    serving, _, dead = mortal_cluster.nodes
    with connect(serving) as session:
        create_keyspace(session)
        session.execute("CREATE TABLE shop.orders (id int PRIMARY KEY)")
    rest(serving, "POST", "/storage_service/snapshots?tag=medusa-b")
    console.open(serving)
    expect(console.problem("Empty backup", "medusa-b")).to_contain_text("messina backup")
    dead.kill()
    expect(console.panel("Health")).to_contain_text("Some data is unavailable")
    problem = console.problem("Unavailable", "shop.orders")
    expect(problem).to_contain_text(f"{dead.address} is down")
    expect(console.panel("Health").get_by_text("shop.orders")).to_have_count(1)
    expect(console.problem("Node down", dead.address)).to_contain_text("silent for")
    problem.get_by_role("link").click()
    expect(console.rows("Availability", "shop.orders")).to_contain_text("Every replica")
    expect(console.rows("User tables", "shop.orders")).to_contain_text("Unavailable")


def test_node_that_holds_repair_back(mortal_cluster, console):
    serving, _, dead = mortal_cluster.nodes
    with connect(serving) as session:
        create_keyspace(session, factor=3)
        session.execute("CREATE TABLE shop.orders (id int PRIMARY KEY)")
    dead.kill()
    rest(serving, "POST", "/v2/config/auto_repair_interval_in_seconds?value=1")
    console.open(serving)
    expect(console.problem("Overdue repair", "shop.orders")).to_contain_text(f"held back by {dead.address}")


def test_death_and_return_of_the_serving_node(mortal_cluster, console):
    console.expected_errors += ["net::ERR_", "status of 503"]
    serving = mortal_cluster.nodes[0]
    console.open(serving)
    header, alert = console.page.get_by_role("banner"), console.page.get_by_role("alert")
    expect(header).to_contain_text("Healthy")
    serving.kill()
    expect(alert).to_contain_text(f"{serving.address}:{serving.api_port}, does not respond")
    expect(header).to_contain_text("Unknown")
    expect(console.rows("Nodes")).to_have_count(3)
    mortal_cluster.start()
    expect(header).to_contain_text("Healthy")
    expect(alert).to_be_empty()


def test_full_disk(small_disks, console):
    serving, full = small_disks.nodes
    console.open(serving)
    ballast = Path(f"{full.workdir}.disk/ballast")
    with pytest.raises(OSError, match="No space left"):
        ballast.write_bytes(bytes(64 << 20))
    problem = console.problem("Disk full", full.address)
    expect(problem).to_contain_text("Free space")
    expect(console.panel("Health")).to_contain_text("The cluster is unhealthy")
    problem.get_by_role("link").click()
    expect(console.page.get_by_role("heading", level=1)).to_have_text(f"Node {full.address}")
    expect(problem).to_contain_text("is full")
    ballast.unlink()
    expect(console.page.get_by_role("banner")).to_contain_text("Healthy")


def test_hot_key(cluster, session, console):
    session.execute("CREATE TABLE shop.items (name text PRIMARY KEY)")
    with load(session, "SELECT * FROM shop.items WHERE name = ?", ["lemon"]):
        console.open(cluster.nodes[0])
        problem = console.problem("Hot key", "shop.items")
        # The overview needs no login, so it names no key.
        expect(problem).not_to_contain_text("lemon")
        problem.get_by_role("link").click()
        expect(console.rows("Hot keys").first).to_contain_text("lemon")


def test_partition_of_200_mb(cluster, session, console):
    session.execute("CREATE TABLE shop.photos (album text, id int, image blob, PRIMARY KEY (album, id))")
    insert = session.prepare("INSERT INTO shop.photos (album, id, image) VALUES (?, ?, ?)")
    image = os.urandom(500_000)
    session.execute(insert, ["passport", 0, image])
    for number in range(400):
        session.execute(insert, ["holidays", number, image])
    for node in cluster.nodes:
        rest(node, "POST", "/storage_service/keyspace_flush/shop")
    console.open(cluster.nodes[0])
    console.problem("Large partition", "shop.photos").get_by_role("link").click()
    expect(console.rows("Large partitions")).to_have_text([re.compile(r"holidays.*19\d MiB")])
    expect(console.page.get_by_role("region").first).to_contain_text("holidays")


def test_query_that_reads_50000_tombstones(cluster, session, console):
    session.execute("CREATE TABLE shop.queue (name text, id int, PRIMARY KEY (name, id))")
    delete = session.prepare("DELETE FROM shop.queue WHERE name = 'mail' AND id IN ?")
    for first in range(0, 50_000, 5000):
        session.execute(delete, [list(range(first, first + 5000))])
    console.open(cluster.nodes[0])
    assert list(session.execute("SELECT id FROM shop.queue WHERE name = 'mail'")) == []
    console.problem("Tombstones", "shop.queue").get_by_role("link").click()
    cells = ["SELECT id FROM shop.queue", "50,000"]
    expect(console.rows("Costliest statements").first.get_by_role("cell")).to_contain_text(cells)
    expect(console.rows("Slow queries", "SELECT id FROM shop.queue").first).to_contain_text("50,000")


def test_stalled_move(cluster, session, console):
    serving = cluster.nodes[0]
    session.execute("CREATE TABLE shop.stock (id int PRIMARY KEY)")
    session.execute("INSERT INTO shop.stock (id) VALUES (0)")
    [token] = session.execute("SELECT token(id) FROM shop.stock WHERE id = 0").one()
    rest(serving, "POST", "/raft/read_barrier")
    [source] = rest(serving, "GET", "/storage_service/natural_endpoints/shop?cf=stock&key=0")
    target = next(node for node in cluster.nodes[1:] if node.address != source)
    ids = {node.address: rest(node, "GET", "/storage_service/hostid/local") for node in cluster.nodes}
    ends = f"src_host={ids[source]}&src_shard=0&dst_host={ids[target.address]}&dst_shard=0"
    point = "/v2/error_injection/injection/stream_before_import"

    rest(target, "POST", f"{point}?action=await_message")
    with ThreadPoolExecutor() as pool:
        move = pool.submit(
            rest, serving, "POST", f"/storage_service/tablets/move?ks=shop&table=stock&token={token}&{ends}"
        )
        try:
            console.open(serving)
            console.problem("Stalled move", "shop.stock").get_by_role("link").click()
            cells = ["shop.stock", "Stalled", "streaming", f"{source} shard 0", f"{target.address} shard 0"]
            expect(console.rows("Moves").get_by_role("cell")).to_contain_text(cells)
            expect(console.panel("Replicas by shard")).to_contain_text("1 arriving")
            console.follow("Tasks")
            expect(console.rows("tasks", "shop.stock").first).to_contain_text("Running")
        finally:
            rest(target, "POST", f"{point}/message")
        move.result()
    console.follow("Tablets")
    expect(console.panel("Moves")).to_contain_text("No tablet is moving")
