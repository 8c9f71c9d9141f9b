"""What the console, `/health` and nodetool show of a standby."""

import time
import uuid

from nodes import connect, create_keyspace, rest, start
from playwright.sync_api import expect
from test_transactions import nodetool

MARKUP = "<img src=x> is missing"


def test_the_delay_and_the_problem_of_a_standby_are_shown(console):
    with start(1) as cluster, connect(node := cluster.nodes[0]) as session:
        create_keyspace(session)
        session.execute("CREATE TABLE shop.copied (id int PRIMARY KEY)")
        assert "standby" not in rest(node, "GET", "/health")
        option = {"state": "following", "follower": uuid.uuid4(), "source": "east", "source_table": uuid.uuid4()}
        session.execute("ALTER TABLE shop.copied WITH standby = %s", [{key: str(one) for key, one in option.items()}])
        table = session.execute("SELECT table_id FROM system.messina_standby_tables").one()[0]
        update = "UPDATE shop.messina_standby SET current_at = %s, problem = %s WHERE table_id = %s"
        micros = time.time_ns() // 1000 - 900_000_000
        session.execute(update, [micros, None, table])

        console.open(node)
        notice = console.page.locator(".notice", has_text="The standby has 1 table")
        expect(notice).to_contain_text("It is consistent")
        expect(notice).to_contain_text("s (shop.copied)")
        standby = rest(node, "GET", "/health")["standby"]
        assert standby["whole_until"] == micros // 1000
        assert standby["delay_seconds"] >= 900
        assert "The delay is" in nodetool(node, "health")

        session.execute(update, [micros, MARKUP, table])
        expect(console.page.locator(".problems li", has_text="Standby not consistent")).to_contain_text(MARKUP)
        assert rest(node, "GET", "/ready")["status"] == "degraded"
        # The page would keep asking a node that has stopped, which logs an error.
        console.page.close()
