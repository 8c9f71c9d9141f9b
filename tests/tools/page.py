"""Pastes the examples of a page into a shell, `messina cql` and Python, in order. `test_guide.py` starts it.

Every block in one of `LANGUAGES` must succeed. A `text` block directly after one is what it must print, and a Python
block must print nothing else. A block that begins with `$ ` is a session in a terminal, which is typed and compared.
With UPDATE_GOLDENFILES=1, an output that differs is written into the page instead.

A comment before a block changes what happens to it:

    <!-- test: skip REASON -->          It is not run.
    <!-- test: node -->                 It starts the node. A page without such a block gets a node at its beginning.
    <!-- test: demo -->                 It starts `messina demo` in place of that node. Its shell runs the CQL blocks.
    <!-- test: shell -->                It starts the shell that runs the CQL blocks, in place of a plain `messina cql`.
    <!-- test: file PATH -->            It is saved as that file.
    <!-- test: output of COMMAND -->    It is what that shell command prints.

`<!-- test: setup COMMANDS -->` stands alone, and does in the shell what the prose tells the reader to do.
"""

import contextlib
import difflib
import fcntl
import functools
import io
import os
import re
import shlex
import socket
import struct
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import pexpect
from markdown_it import MarkdownIt
from markdown_it.token import Token
from pexpect.popen_spawn import PopenSpawn

# Seconds. Nothing measures time, so this only has to outlast an overloaded machine.
TIMEOUT = 180
LANGUAGES = {"sh": "sh", "bash": "sh", "shell": "sh", "console": "sh", "sql": "cql", "cql": "cql", "python": "python"}
MARKER = re.compile(r"<!-- test: (?:(node|demo|shell)|(skip|file|output of|setup)\s+(\S.*?))\s*-->\s*", re.DOTALL)
PROMPT = r"(?m)^(?:\$|cql(?::\w+)?>| *\.\.\.) "


class ExampleError(Exception):
    """An example or its marker is wrong."""


@dataclass
class Step:
    """A method of `Reader` to call, and the block that shows what it prints."""

    line: int
    action: str
    code: str
    argument: str | None = None
    output: Token | None = None


def parse(page):
    """The steps of a page, in order."""
    steps, action, argument, end = [], None, None, None
    tokens = MarkdownIt().parse(page.read_text())
    for index, token in enumerate(tokens):
        line = token.map[0] + 1 if token.map else 0
        if token.type in ("html_block", "inline") and re.search(r"<!--\s*test\b", token.content):
            if not (marker := MARKER.fullmatch(token.content.lstrip())):
                raise ExampleError(f"{page}:{line}: this is no valid marker; see {__file__}")
            if marker[2] == "setup":
                steps.append(Step(line, "setup", marker[3]))
            elif index + 1 < len(tokens) and tokens[index + 1].type == "fence":
                action, argument = marker[1] or marker[2], marker[3]
            else:
                raise ExampleError(f"{page}:{line}: this marker must stand directly before a block")
        elif token.type == "fence":
            language = token.info.partition(" ")[0]
            if action == "output of":
                steps.append(Step(line, "sh", argument, output=token))
            elif action:
                steps.append(Step(line, action, token.content, argument))
            elif token.content.startswith("$ "):
                steps.append(Step(line, "session", token.content, output=token))
            elif language in LANGUAGES:
                steps.append(Step(line, LANGUAGES[language], token.content))
                end = index
            elif language == "text" and end == index - 1:
                steps[-1].output = token
            action = argument = None
    return steps


def read_until(process, pattern):
    """What the process prints before the pattern."""
    outcome = process.expect([pattern, pexpect.EOF, pexpect.TIMEOUT], timeout=TIMEOUT)
    if outcome > 0:
        raise ExampleError(f"{'failed' if outcome == 1 else 'did not end'}, and printed:\n{process.before}")
    return process.before


class Reader:
    """The programs that a reader has open. Each keeps its state from block to block, and ends at its first error."""

    def __init__(self, page):
        self.page = page
        self.names = {}

    @functools.cached_property
    def node_terminal(self):
        return PopenSpawn(["bash"], encoding="utf-8")

    @functools.cached_property
    def bash(self):
        return PopenSpawn(["bash", "-euo", "pipefail"], encoding="utf-8")

    @functools.cached_property
    def cql_shell(self):
        return PopenSpawn(["messina", "cql", f"--request-timeout={TIMEOUT}"], encoding="utf-8")

    def node(self, step):
        self.node_terminal.sendline(step.code)
        read_until(self.node_terminal, "Startup complete")

    def demo(self, step: Step) -> None:
        self.cql_shell = PopenSpawn(["bash", "-c", step.code], encoding="utf-8")
        self.cql(Step(step.line, "cql", ""))

    shell = demo

    def file(self, step):
        path = Path(step.argument)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(step.code)

    def sh(self, step):
        # Without input of its own, a command would read the lines that follow it.
        self.bash.sendline(f"eval {shlex.quote(step.code)} </dev/null; echo END-OF-BLOCK")
        return read_until(self.bash, "END-OF-BLOCK\n")

    setup = sh

    def cql(self, step):
        # The answer to this command shows that the block has ended.
        self.cql_shell.sendline(step.code + "SHOW HOST;")
        return read_until(self.cql_shell, r"Connected to [^\n]*\n")

    def session(self, step):
        variables = os.environ | {"TERM": "dumb", "NO_COLOR": "1", "PS1": "$ "}
        terminal = pexpect.spawn("bash", ["--norc", "--noediting"], env=variables, encoding="utf-8", dimensions=(50, 120))
        screen = read_until(terminal, PROMPT)
        for typed in re.findall(PROMPT + "(.*)", step.code):
            screen += terminal.after
            terminal.sendline(typed)
            screen += read_until(terminal, PROMPT)
        terminal.close(force=True)
        return screen.replace("\r", "")

    def python(self, step):
        driver = patient_driver()
        code = compile("\n" * step.line + step.code, self.page, "exec")
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                with contextlib.redirect_stdout(io.StringIO()) as printed:
                    exec(code, self.names)  # noqa: S102
                return printed.getvalue()
            except driver.NoHostAvailable:
                # After a restart, the reader is told to try again until the driver has reconnected.
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.1)


@functools.cache
def patient_driver():
    """The Python driver, with default timeouts that an overloaded machine does not reach."""
    from cassandra import cluster

    cluster.Cluster.__init__ = functools.partialmethod(
        cluster.Cluster.__init__, connect_timeout=TIMEOUT, control_connection_timeout=TIMEOUT
    )
    cluster.Session._default_timeout = TIMEOUT
    return cluster


def visible(text):
    """The lines of a text, without the blanks that a reader cannot see."""
    return [line.rstrip() for line in text.strip("\n").splitlines()]


def run(page):
    steps = parse(page)
    examples = [step for step in steps if step.action != "skip"]
    if examples and not any(step.action in ("node", "demo") for step in steps):
        examples.insert(0, Step(1, "node", "exec messina"))
    reader, updates = Reader(page), []
    for step in examples:
        try:
            printed = getattr(reader, step.action)(step)
        except ExampleError as error:
            raise ExampleError(f"{page}:{step.line}: {error}") from None
        if step.output is None and step.action != "python":
            continue
        shown = step.output.content if step.output else ""
        if visible(printed) == visible(shown):
            continue
        if not (step.output and os.environ.get("UPDATE_GOLDENFILES") == "1"):
            difference = difflib.unified_diff(visible(shown), visible(printed), "shown", "printed", lineterm="")
            raise ExampleError(f"{page}:{step.line}: the output differs:\n" + "\n".join(difference))
        updates.append((step.output.map, visible(printed)))
    if updates:
        lines = page.read_text().splitlines()
        for (first, end), printed in reversed(updates):
            lines[first + 1 : end - 1] = printed
        page.write_text("\n".join(lines) + "\n")


def enable_loopback():
    """Does what `ip link set lo up` does, since not every system has that program."""
    siocsifflags, iff_up = 0x8914, 1
    with socket.socket() as handle:
        fcntl.ioctl(handle, siocsifflags, struct.pack("16sH22x", b"lo", iff_up))


if __name__ == "__main__":
    # Outside its namespaces, the examples would change whichever node has the default ports.
    if os.getpid() != 1:
        sys.exit("Run `tests/tools/run --binary FILE test_guide.py` instead.")
    enable_loopback()
    try:
        run(Path(sys.argv[1]))
    except ExampleError as error:
        sys.exit(str(error))
