"""`messina demo`: its shell, its directories, and that no node outlives it. `test_guide.py` runs its pages."""

import fcntl
import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pexpect
import pytest
from background import TIMEOUT

TRANSFER = """BEGIN TRANSACTION
    UPDATE accounts SET balance -= 1 WHERE name = 'ann';
    UPDATE accounts SET balance += 1 WHERE name = 'bob';
COMMIT TRANSACTION;
"""
BALANCE = "SELECT balance FROM accounts WHERE name = 'bob';\n"
PROMPT = "cql:shop> "


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def is_unlocked(path: Path) -> bool:
    with path.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return False
    return True


@dataclass
class Demos:
    """Starts demos whose directories are all below one, which so tells their nodes from any others."""

    binary: Path
    root: Path

    def variables(self) -> dict[str, str]:
        return os.environ | {"TMPDIR": str(self.root), "HOME": str(self.root.parent), "NO_COLOR": "1"}

    def run(self, script: str, *flags: str, status: int = 0, variables: dict[str, str] | None = None) -> str:
        done = subprocess.run(
            [str(self.binary), "demo", *flags],
            input=script,
            env=self.variables() | (variables or {}),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        assert done.returncode == status, done.stdout
        return done.stdout

    @contextmanager
    def start(self, *flags: str) -> Iterator[subprocess.Popen[bytes]]:
        command = [str(self.binary), "demo", *flags]
        with subprocess.Popen(command, env=self.variables(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            try:
                yield process
            finally:
                process.kill()

    def cql(self, demo: dict[str, Any], host: str, statement: str) -> str:
        """The last line of the result, which is empty if the statement fails."""
        command = [str(self.binary), "cql", f"{host}:{demo['cql_port']}", "--format=csv", "-e", statement]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        return done.stdout.strip().rpartition("\n")[2]

    def nodes(self) -> list[int]:
        """The process IDs of the nodes that are running."""
        found = []
        for path in Path("/proc").glob("[0-9]*"):
            try:
                if f"--workdir\0{self.root}/".encode() in (path / "cmdline").read_bytes():
                    found.append(int(path.name))
            except OSError:
                continue
        return found

    def assert_clean(self) -> None:
        assert (self.nodes(), list(self.root.iterdir())) == ([], [])


def ready(process: subprocess.Popen[bytes]) -> dict[str, Any]:
    assert process.stdout
    demo: dict[str, Any] = json.loads(process.stdout.readline())
    return demo


@pytest.fixture
def demos(binary: Path, tmp_path: Path) -> Demos:
    (tmp_path / "demos").mkdir()
    return Demos(binary, tmp_path / "demos")


def test_transactions_survive_the_loss_of_each_node(demos: Demos) -> None:
    script = "".join(f"NODE KILL {node}\n{TRANSFER}NODE RESTART {node}\n" for node in (1, 2, 3))
    printed = demos.run(script + BALANCE)
    assert re.search(r"\b103\n", printed), printed
    assert "majority" not in printed
    demos.assert_clean()


def test_following_the_orders_shows_no_failed_statement_in_the_console(demos: Demos) -> None:
    with demos.start("--no-shell", "--nodes=1") as process:
        demo = ready(process)
        command = [str(demos.binary), "changes", f"--port={demo['cql_port']}", "shop.orders", "--until-caught-up"]
        subprocess.run(command, capture_output=True, timeout=TIMEOUT, check=True)
        with urlopen(demo["console"] + "messina/cluster/errors", timeout=TIMEOUT) as response:
            assert b"USING TIMESTAMP" not in response.read()


def test_the_shell_returns_after_all_nodes_were_down(demos: Demos) -> None:
    printed = demos.run("NODE KILL 1\nNODE KILL 2\nNODE KILL 3\nNODE RESTART 3\nNODE RESTART 2\n" + BALANCE)
    assert "Killed node 2. Nodes up: 1 of 3.\nThat is no majority" in printed
    assert re.search(r"\b100\n", printed), printed


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("NODE KILL 2", "there is no node 2"),
        ("NODE KILL", "write NODE ["),
        ("NODE KILL 1\nNODE KILL 1", "down already"),
        ("NODE KILL 1\nNODE ADD", "only while a majority is up"),
    ],
)
def test_a_wrong_command_fails_the_script(demos: Demos, script: str, message: str) -> None:
    assert message in demos.run(script + "\n", "--nodes=1", "--empty", status=2)
    demos.assert_clean()


def test_the_variables_of_real_nodes_and_clients_are_ignored(demos: Demos) -> None:
    variables = {"MESSINA_SMP": "none", "CASSANDRA_DC": "real", "CQL_USERNAME": "nobody", "SSL_CERTFILE": "missing"}
    printed = demos.run("SELECT data_center FROM system.local;\n", "--nodes=1", "--empty", variables=variables)
    assert re.search(r"(?m)^ datacenter1", printed), printed


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
@pytest.mark.parametrize("has_shell", [True, False])
def test_a_signal_leaves_nothing(demos: Demos, number: signal.Signals, has_shell: bool) -> None:
    with demos.start("--empty", *([] if has_shell else ["--no-shell"])) as process:
        # With a shell, the signal comes as soon as the first node exists.
        until(demos.nodes if has_shell else lambda: ready(process))
        process.send_signal(number)
        assert process.wait(TIMEOUT) == (128 + number if has_shell else 0)
    demos.assert_clean()


def test_the_nodes_of_a_killed_demo_end_and_the_next_demo_removes_its_directory(demos: Demos) -> None:
    with demos.start("--no-shell", "--empty") as process:
        demo = ready(process)
        assert sorted(demos.nodes()) == sorted(node["pid"] for node in demo["nodes"])
    until(lambda: not demos.nodes())
    # A process loses its command line before its last thread has ended and closed the lock.
    until(lambda: is_unlocked(Path(demo["directory"]) / "demo.lock"))
    demos.run("", "--nodes=1", "--empty")
    demos.assert_clean()


def test_without_a_shell_it_ends_with_its_parent(demos: Demos) -> None:
    command = ["sh", "-c", '"$0" demo --no-shell --empty --nodes=1 & read -r line', str(demos.binary)]
    with subprocess.Popen(command, env=demos.variables(), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as parent:
        ready(parent)
    until(lambda: not any(demos.root.iterdir()))
    demos.assert_clean()


def test_demos_that_start_together_stay_apart(demos: Demos) -> None:
    flags = ("--no-shell", "--empty", "--nodes=2")
    with demos.start(*flags) as one, demos.start(*flags) as other:
        both = [ready(one), ready(other)]
        assert both[0]["cluster_name"] != both[1]["cluster_name"]
        for demo in both:
            assert demos.cql(demo, "127.0.0.2", "SELECT cluster_name FROM system.local") == demo["cluster_name"]
            assert Path(demo["directory"]).exists()


def test_the_load_outlasts_a_node_and_leaves_ann_alone(demos: Demos) -> None:
    with demos.start("--no-shell") as process:
        demo = ready(process)
        os.kill(demo["nodes"][0]["pid"], signal.SIGKILL)
        counts: set[str] = set()

        def has_grown() -> bool:
            counts.add(demos.cql(demo, "127.0.0.2", "SELECT count(*) FROM shop.orders"))
            return len(counts - {""}) > 3

        until(has_grown)
        assert demos.cql(demo, "127.0.0.2", "SELECT balance FROM shop.accounts WHERE name = 'ann'") == "100"


def test_a_kept_directory_resumes(demos: Demos) -> None:
    kept = f"--dir={demos.root / 'kept'}"
    before = demos.run(f"NODE ADD\n{TRANSFER}NODE\n", kept, "--nodes=1")
    assert not demos.nodes()
    after = demos.run(f"NODE\n{BALANCE}", kept)
    assert re.search(r"\b101\n", after), after
    listed = re.findall(r"Node \d  up .*", after)
    assert len(listed) == 2
    assert listed == re.findall(r"Node \d  up .*", before)
    assert "has --nodes 2" in demos.run("", kept, "--nodes=3", status=1)
    assert "has the shop" in demos.run("", kept, "--empty", status=1)
    with demos.start(kept, "--no-shell") as process:
        ready(process)
        assert "another demo is running" in demos.run("", kept, status=1)


def test_a_kept_directory_resumes_without_a_node_that_has_left(demos: Demos) -> None:
    kept = f"--dir={demos.root / 'kept'}"
    demos.run(f"NODE ADD\n{TRANSFER}", kept, "--nodes=1")
    with demos.start(kept, "--no-shell") as process:
        command = [str(demos.binary), "nodetool", f"--port={ready(process)['rest_port']}", "decommission"]
        subprocess.run(command, capture_output=True, timeout=TIMEOUT, check=True)
        until(lambda: len(demos.nodes()) == 1)
    printed = demos.run(BALANCE, kept)
    assert re.search(r"warning: node 1 has ended.*decommissioned", printed), printed
    assert "messina nodetool --host 127.0.0.2 --port" in printed
    assert re.search(r"\b101\n", printed), printed


def test_a_directory_with_other_files_is_left_alone(demos: Demos) -> None:
    (demos.root / "notes.txt").write_text("mine")
    assert "notes.txt" in demos.run("", f"--dir={demos.root}", status=1)
    assert [path.name for path in demos.root.iterdir()] == ["notes.txt"]


def test_the_prompt_helps_completes_and_outlasts_ctrl_c(demos: Demos) -> None:
    variables = demos.variables() | {"TERM": "xterm", "CQL_HISTORY": "/dev/null"}
    with pexpect.spawn(str(demos.binary), ["demo"], env=variables, encoding="utf-8", timeout=TIMEOUT) as terminal:

        def enter(keys: str, answer: str) -> None:
            terminal.expect_exact(PROMPT)
            terminal.send(keys + "\r")
            terminal.expect_exact(answer)

        enter("HELP", "List the demo's nodes")
        enter("HELP NODE", "RESTART number")
        enter("TRUNCATE products;", "\n  messina restore --port ")
        terminal.expect(r"\d+ shop\.products")
        enter("NOD\tKI\t3", "Killed node 3.")
        # The command waits for the stopped node, so Ctrl-C comes while the terminal turns it into a signal.
        terminal.expect_exact(PROMPT)
        stopped = demos.nodes()[0]
        os.kill(stopped, signal.SIGSTOP)
        try:
            terminal.send("NODE RESTART 3\r")
            until(lambda: len(demos.nodes()) == 3)
            terminal.sendintr()
            terminal.expect_exact("Cancelled.")
        finally:
            os.kill(stopped, signal.SIGCONT)
        enter("NODE RESTART 3", "Nodes up: 3 of 3.")
        terminal.expect_exact(PROMPT)
        terminal.sendeof()
        terminal.expect(pexpect.EOF)
    assert terminal.exitstatus == 0
    demos.assert_clean()
