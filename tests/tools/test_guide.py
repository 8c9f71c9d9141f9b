"""The examples of the README, the guide and the CQL reference, as a reader would paste them. `page.py` has the rules."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from page import TIMEOUT

ROOT = Path(__file__).parents[2]
REFERENCE = ["statements", "types", "functions", "table-options", "schema-language"]
PAGES = [
    ROOT / "README.md",
    *sorted(ROOT.glob("docs/guide/*.md")),
    *(ROOT / f"docs/reference/{name}.md" for name in REFERENCE),
]
# In a network of its own, a default address reaches only the page's node. All processes of a page end with the first.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"]
OPTIONS = {
    "smp": 1,
    "memory": "512MB",
    "commitlog_segment_size_in_mb": 4,
    **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("read", "write", "range", "counter_write")},
}


@pytest.fixture
def paste(binary, schema_dsl, tmp_path):
    """`paste(page)` runs a page in an empty home directory, and returns what is wrong with it, or None."""
    if subprocess.run([*ISOLATED, "true"], check=False).returncode != 0:
        pytest.skip("the examples of the guide: this system does not let a user create a network namespace")
    home, programs = tmp_path / "home", tmp_path / "bin"
    home.mkdir()
    programs.mkdir()
    (programs / "messina").symlink_to(binary)
    (programs / "schema-dsl").symlink_to(schema_dsl)
    # Otherwise curl takes an HTTP error for a success.
    (home / ".curlrc").write_text("fail\nsilent\nshow-error\n")
    variables = {
        "HOME": str(home),
        "PATH": f"{programs}:{home}/.local/bin:{os.environ['PATH']}",
        "LC_ALL": "C.UTF-8",
        "TMPDIR": str(tmp_path),
        # For the setup of a page that tells the reader to install the driver.
        "PYTHON_WITH_DRIVER": sys.executable,
        **{f"MESSINA_{name.upper()}": str(value) for name, value in OPTIONS.items()},
    }

    def paste(page, update=""):
        done = subprocess.run(
            [*ISOLATED, sys.executable, Path(__file__).with_name("page.py"), page],
            cwd=home,
            env=variables | {"UPDATE_GOLDENFILES": update},
            capture_output=True,
            text=True,
            timeout=10 * TIMEOUT,
            check=False,
        )
        return f"{done.stdout}{done.stderr}status {done.returncode}" if done.returncode else None

    return paste


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_the_examples_work(paste, page):
    if problem := paste(page, os.environ.get("UPDATE_GOLDENFILES", "")):
        pytest.fail(problem, pytrace=False)


BROKEN = {
    "statement": ("```sql\nSELECT * FROM system.missing;\nUSE system;\n```", "page.md:1: failed"),
    "semicolon": ("```cql\nUSE system;\nSELECT * FROM local\n```", "page.md:1: failed"),
    "command": ("```sh\nfalse | cat\ntrue\n```", "page.md:1: failed"),
    "http": ("- item\n\n  ```sh\n  curl http://127.0.0.1:10000/missing\n  ```", "404"),
    "output": ("```sh\necho new\n```\n\n```text\nold\n```", "-old\n+new"),
    "session": ("```text\n$ echo new\nold\n```", "-old\n+new"),
    "demo": ("<!-- test: demo -->\n```sh\nmessina demo --nodes 1\n```\n```sql\nNODE KILL 2\n```", "page.md:5: failed"),
    "no reason": ("<!-- test: skip -->\n```sh\ntrue\n```", "no valid marker"),
    "stray marker": ("<!-- test: skip builds -->\nProse.\n\n```sh\ntrue\n```", "directly before a block"),
    "after a skip": ("<!-- test: skip builds -->\n```sh\nfalse\n```\n```sh\nfalse\n```", "page.md:5: failed"),
}


@pytest.mark.parametrize(("text", "problem"), BROKEN.values(), ids=BROKEN)
def test_a_broken_example_fails(paste, tmp_path, text, problem):
    page = tmp_path / "page.md"
    page.write_text(text + "\n")
    assert problem in (paste(page) or "passed")


def test_an_update_rewrites_only_the_output(paste, tmp_path):
    page = tmp_path / "page.md"
    text = "```sh\nseq 2\n```\n\n```text\n{}```\n\nProse.\n"
    page.write_text(text.format("old\n"))
    assert paste(page, update="1") is None
    assert page.read_text() == text.format("1\n2\n")
