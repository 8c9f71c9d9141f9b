"""The reminders of a held upgrade: the console, the checklist and the gauge."""

import time
from contextlib import suppress
from urllib.error import HTTPError

import pytest
from nodes import TIMEOUT, rest, start
from playwright.sync_api import expect

AS_PREVIOUS_RELEASE = "[{name: suppress_features, value: data_format_6}]"
HELD = {"previous_release": "0.5", "is_held": True, "can_go_back": True}
WAY_BACK = "Every node can go back to release 0.5."


def first_result(ask):
    """Repeats a question, because a node that is slow to respond is left out of a report, and confirms nothing."""
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        with suppress(HTTPError):
            if result := ask():
                return result
        time.sleep(0.5)
    return ask()


def reminders(node):
    """The severities of the node's findings of a hold, and its gauge."""

    def checklist():
        nodes = rest(node, "GET", "/messina/cluster/checklist")["nodes"]
        return next(one["report"] for one in nodes if one["address"] == node.address)

    findings = first_result(checklist)["findings"]
    severities = [finding["severity"] for finding in findings if finding["check"] == "upgrade-held"]
    return severities, rest(node, "GET", "/messina/status")["metrics"]["messina_upgrade_held"]


def notice(console):
    return console.panel("Health").get_by_role("paragraph").filter(has_text="The upgrade is held")


def test_a_held_upgrade_is_shown_until_it_is_finalized(console):
    with start(2, error_injections_at_startup=AS_PREVIOUS_RELEASE) as cluster:
        serving, holder = cluster.nodes
        for node in cluster.nodes:
            node.stop()
            del node._options["error_injections_at_startup"]
        holder._options["hold_upgrade"] = True
        cluster.start()

        console.open(serving)
        expect(notice(console)).to_contain_text(f"held by 1 node. {WAY_BACK}")
        expect(notice(console).get_by_role("code")).to_have_text(["messina nodetool upgrade finalize"])
        assert (reminders(serving), reminders(holder)) == (([], 0), (["warning"], 1))

        assert first_result(lambda: rest(holder, "POST", "/messina/upgrade/finalize"))["is_finalized"]
        expect(console.rows("Recent events", "The upgrade from release 0.5 is finalized").first).to_be_visible()
        expect(notice(console)).to_be_hidden()
        assert reminders(holder) == ([], 0)
        # The page would keep asking a node that has stopped, which logs an error.
        console.page.close()


@pytest.mark.parametrize(
    ("of_leader", "expected"),
    [
        pytest.param({}, WAY_BACK, id="release 0.5 lacks the field"),
        pytest.param({"upgrade": HELD | {"is_held": False, "can_go_back": False}}, "upgrade status", id="finalized"),
        pytest.param(None, "upgrade status", id="no report"),
    ],
)
def test_the_way_back_is_promised_only_if_it_is_known(cluster, console, of_leader, expected):
    def complete_overview():
        overview = rest(cluster.nodes[0], "GET", "/messina/cluster/overview")
        return all(node["report"] for node in overview["nodes"]) and overview

    overview = first_result(complete_overview)
    leader, *others = overview["nodes"]
    overview["leader"] = leader["host_id"]
    for node in others:
        node["report"]["upgrade"] = HELD
    del leader["report"]["upgrade"]
    leader["report"] = None if of_leader is None else leader["report"] | of_leader
    console.page.route("**/cluster/overview", lambda route: route.fulfill(json=overview))
    console.open(cluster.nodes[0])
    expect(notice(console)).to_contain_text("held by 2 nodes")
    expect(notice(console)).to_contain_text(expected)
