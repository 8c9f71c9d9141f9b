"""One browser, and one cluster for the tests that leave it intact."""

import shutil

import pytest
from console import Console
from nodes import TIMEOUT, connect, create_keyspace, rest, start
from playwright.sync_api import expect, sync_playwright

expect.set_options(timeout=TIMEOUT * 1000)


@pytest.fixture(scope="session")
def browser():
    with sync_playwright() as playwright:
        arguments = ["--disable-gpu", "--disable-quic"]
        with playwright.chromium.launch(executable_path=shutil.which("chromium"), args=arguments) as browser:
            yield browser


@pytest.fixture
def console(browser):
    """Fails any test in which the page logs an error or sends a request to another host."""
    with browser.new_context() as context:
        context.set_default_timeout(TIMEOUT * 1000)
        console = Console(context.new_page())
        yield console
    assert [error for error in console.errors if not any(part in error for part in console.expected_errors)] == []
    assert [request.url for request in console.requests if not request.url.startswith(console.origin)] == []


@pytest.fixture(scope="session")
def cluster():
    with start(3) as cluster:
        rest(cluster.nodes[0], "POST", "/storage_service/tablets/balancing?enabled=false")
        yield cluster


@pytest.fixture(scope="session")
def session(cluster):
    """On the second node. Tests open the console on the first, so what they see has crossed the network."""
    with connect(cluster.nodes[1]) as session:
        create_keyspace(session)
        yield session
