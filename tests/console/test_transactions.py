"""Contended keys and blocked partitions, in the console and in nodetool."""

import os
import subprocess
from typing import Any

from nodes import connect, create_keyspace, load, rest, start
from playwright.sync_api import expect

TRANSFER = """BEGIN TRANSACTION
    UPDATE shop.accounts SET balance -= 1 WHERE name = ?;
    UPDATE shop.accounts SET balance += 1 WHERE name = ?;
COMMIT TRANSACTION"""
NAMES = ["<b>ann</b>", "zoe"]
RESOLVE = "/v2/error_injection/injection/transaction_before_resolve"


def nodetool(node: Any, *words: str) -> str:
    command = [os.environ["NODE_BINARY"], "nodetool", "--host", node.address, "--port", str(node.api_port), *words]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout


def test_contended_and_blocked_partitions_are_named(console: Any) -> None:
    with start(1) as cluster, connect(node := cluster.nodes[0]) as session:
        create_keyspace(session)
        session.execute(
            "CREATE TABLE shop.accounts (name text PRIMARY KEY, balance int) WITH transactional_mode = 'full'"
        )
        for name in NAMES:
            session.execute("INSERT INTO shop.accounts (name, balance) VALUES (%s, 0)", [name])
        console.open(node)
        console.follow("Tables")
        with load(session, TRANSFER, NAMES):
            expect(console.rows("Contended keys", "shop.accounts").first).to_be_visible()
        assert "in part" not in nodetool(node, "cluster", "snapshot", "-t", "whole")

        rest(node, "POST", f"{RESOLVE}?action=fail")
        session.execute(session.prepare(TRANSFER), NAMES)
        for name in NAMES:
            expect(console.rows("Blocked partitions", name)).to_have_count(1)
            assert name in nodetool(node, "transactions")
        health = nodetool(node, "health")
        assert "2 partitions are blocked" in health
        assert "zoe" not in health
        assert "in part" in nodetool(node, "cluster", "snapshot", "-t", "blocked")

        rest(node, "DELETE", RESOLVE)
        expect(console.panel("Blocked partitions")).to_contain_text("No partition is blocked.")
        assert "committed" in nodetool(node, "transactions")
