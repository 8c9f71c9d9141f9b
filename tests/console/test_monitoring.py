"""The Grafana dashboard and the Prometheus alert rules."""

import json
import re
import socket
import subprocess
import time
from collections import defaultdict
from pathlib import Path
from urllib.request import urlopen

import pytest
import yaml
from cassandra import InvalidRequest
from nodes import TIMEOUT, connect, create_keyspace, start

HERE = Path(__file__).parent
MONITORING = HERE.parents[1] / "node/server/packaging/monitoring"
RULES = MONITORING / "alerts.yml"
DASHBOARD = json.loads((MONITORING / "dashboard.json").read_text())
QUERIES = [target["expr"] for panel in DASHBOARD["panels"] for target in panel.get("targets", [])]
VARIABLES = [variable["query"] for variable in DASHBOARD["templating"]["list"] if variable["type"] == "query"]
ALERTS = [rule["expr"] for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]


def promtool(*arguments):
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def scrape(node):
    """The label names of each metric, with those that Prometheus adds."""
    labels = defaultdict(lambda: {"job", "instance"})
    with urlopen(f"http://{node.address}:{node.prometheus_port}/metrics", timeout=TIMEOUT) as response:
        for name, rest in re.findall(r"^(\w+)(.*)", response.read().decode(), re.MULTILINE):
            labels[name].update(re.findall(r'(\w+)="', rest))
    return dict(labels)


def missing_from(scraped):
    """The metrics that are not exported, or lack a label by which an expression selects or groups."""
    missing = set()
    for expression in QUERIES + VARIABLES + ALERTS:
        selectors = re.findall(r"\b((?:messina|scylla|process)_\w+)(\{.*?\})?", expression)
        assert selectors or expression.startswith("up{"), expression
        grouped = {label for group in re.findall(r"\bby \((.*?)\)", expression) for label in group.split(", ")}
        for name, matchers in selectors:
            if name not in scraped or not scraped[name] >= grouped.union(re.findall(r"(\w+)=", matchers)):
                missing.add(name)
    return missing


@pytest.fixture
def unrepaired():
    """A node and its session. Its tables are soon overdue for repair, and only then have all their metrics."""
    intervals = {"auto_repair_interval_in_seconds": 1, "verify_interval_in_seconds": 1}
    with (
        start(2, auto_repair_enabled=False, **intervals) as cluster,
        connect(cluster.nodes[1]) as session,
    ):
        create_keyspace(session, factor=2)
        yield cluster.nodes[1], session


@pytest.fixture
def provider_metrics():
    """The metrics that exist only with LDAP or OIDC. The node's providers never respond."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        options = {
            "authenticator": "PasswordAuthenticator",
            "ldap_urls": f"ldaps://{address}",
            "ldap_user_base_dn": "dc=example",
            "ldap_role_mapping": {"cn=staff": "staff"},
            "oidc_issuers": [{"issuer": f"https://{address}", "audience": "messina", "user_roles": {"ann": "staff"}}],
        }
        with start(1, **options) as cluster:
            return {name: labels for name, labels in scrape(cluster.nodes[0]).items() if re.search("ldap|oidc", name)}


def test_every_metric_and_label_is_in_a_scrape(provider_metrics, unrepaired):
    node, session = unrepaired
    session.execute("CREATE TABLE shop.prices (id int PRIMARY KEY)")
    # Only a table whose tablets lack something has the metrics that say what.
    session.execute("CREATE KEYSPACE wide WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
    session.execute("CREATE TABLE wide.t (id int PRIMARY KEY)")
    session.execute("INSERT INTO shop.prices (id) VALUES (1)")
    session.execute("SELECT * FROM shop.prices WHERE id = 1")
    with pytest.raises(InvalidRequest):
        session.execute("SELECT absent FROM shop.prices")
    # A scrape omits the values that a busy node does not get in time.
    deadline = time.monotonic() + TIMEOUT
    while (missing := missing_from(scrape(node) | provider_metrics)) and time.monotonic() < deadline:
        time.sleep(1)
    assert not missing


def test_the_rules_are_valid():
    assert f"SUCCESS: {len(ALERTS)} rules" in promtool("check", "rules", RULES)


def test_alerts_fire_when_they_should():
    assert "SUCCESS" in promtool("test", "rules", HERE / "alerts_test.yml")


def test_the_queries_of_the_dashboard_parse(tmp_path):
    rules = [
        {"record": f"query_{at}", "expr": query.replace("$__rate_interval", "1m")} for at, query in enumerate(QUERIES)
    ]
    file = tmp_path / "queries.yml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))
    assert f"SUCCESS: {len(QUERIES)} rules" in promtool("check", "rules", file)
