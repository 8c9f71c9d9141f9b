"""One Messina process."""

import json
import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from importlib import metadata
from pathlib import Path

# Longer than the 20 s after which a stopping node ends itself.
STOP_TIMEOUT = 30.0
NODETOOL_TIMEOUT = 30.0
LOG_TAIL_LINES = 20
POLL_INTERVAL = 0.02


class NodeError(RuntimeError):
    """A node did not start or stop, or rejected a nodetool command."""


def installed_binary() -> Path:
    """The `messina` program of this wheel, which need not be on PATH."""
    for file in metadata.files("messina") or []:
        if file.name == "messina":
            return Path(file.locate()).resolve()
    raise NodeError("the messina package lacks its program; reinstall the wheel")


def environment() -> dict[str, str]:
    """Variables that the application under test uses must not configure the node."""
    prefixes = ("MESSINA_", "CASSANDRA_", "NODETOOL_", "NOTIFY_SOCKET")
    return {name: value for name, value in os.environ.items() if not name.startswith(prefixes)}


def flag(name: str, value: object) -> str:
    text = os.fspath(value) if isinstance(value, str | os.PathLike) else json.dumps(value)
    return f"--{name.replace('_', '-')}={text}"


def tls_flags(encryption: object) -> list[str]:
    """The flags of nodetool for a node with these `api_encryption_options`.

    The node is our own process on a loopback address that its certificate cannot name, so nothing is verified.
    Where a client certificate is required, the node's own is shown.
    """
    flags = ["--ssl-verify=none"]
    if isinstance(encryption, Mapping) and encryption.get("require_client_auth") in (True, "true", "required"):
        keystore = encryption.get("keystore")
        flags.append(flag("ssl_cert", encryption.get("certificate", keystore)))
        flags.append(flag("ssl_key", encryption.get("keyfile", keystore)))
    return flags


class Node:
    """A node at `address`, with CQL on `port`, REST on `api_port` and metrics on `prometheus_port`.

    Its log is in `directory`, and so is its data unless `options` has a `workdir`. Ports that `ports` lacks keep
    the server's defaults. `wrapper` is a command, such as `taskset`, that replaces itself with the node.
    """

    def __init__(
        self,
        binary: Path,
        directory: Path,
        address: str,
        ports: Mapping[str, int],
        options: Mapping[str, object],
        *,
        wrapper: Sequence[str] = (),
    ) -> None:
        self.address = address
        self.port = ports.get("native_transport_port", 9042)
        self.api_port = ports.get("api_port", 10000)
        self.prometheus_port = ports.get("prometheus_port", 9180)
        self.workdir = Path(str(options.get("workdir", directory / address)))
        self.log_file = directory / f"{address}.log"
        self._binary = binary
        self._wrapper = wrapper
        self._options = {**options, **ports, "workdir": self.workdir, "listen_address": address, "rpc_address": address}
        self._tls_flags: list[str] = []
        self._process: subprocess.Popen[bytes] | None = None

    def spawn(self) -> subprocess.Popen[bytes]:
        """Starts the process unless it runs, and returns it without waiting."""
        if self._process is None:
            flags = (flag(name, value) for name, value in self._options.items())
            command = [*self._wrapper, str(self._binary), *flags]
            with self.log_file.open("ab") as log:
                self._process = subprocess.Popen(
                    command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment()
                )
        return self._process

    def stop(self) -> None:
        """Shuts the node down cleanly. Its data stays."""
        if self._process is None:
            return
        self._process.terminate()
        try:
            code = self._process.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            raise self.error(f"did not stop within {STOP_TIMEOUT:g} s") from None
        finally:
            self.kill()
        if code != 0:
            raise self.error(f"exited with code {code}")

    def kill(self) -> None:
        """Ends the node as a crash would. Its data stays."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def nodetool(self, *arguments: str) -> str:
        """The output of `messina nodetool` for this node."""
        command = [str(self._binary), "nodetool", "--host", self.address, "--port", str(self.api_port)]
        command += [*self._tls_flags, *arguments]
        done = subprocess.run(
            command, capture_output=True, text=True, env=environment(), timeout=NODETOOL_TIMEOUT, check=False
        )
        # The options can also come from a file, so only the node knows whether it requires TLS.
        if not self._tls_flags and "takes only TLS connections" in done.stderr:
            self._tls_flags = tls_flags(self._options.get("api_encryption_options"))
            return self.nodetool(*arguments)
        # With `api_require_login`, even the status needs credentials.
        if "this endpoint needs a login" in done.stderr and "--token-file" not in arguments:
            return self.nodetool("--token-file", str(self.workdir / "data" / "rest.token"), *arguments)
        if done.returncode != 0:
            raise NodeError(f"nodetool failed on node {self.address}: {done.stderr.strip()}")
        return done.stdout

    def is_ready(self, live_nodes: int) -> bool:
        """Whether it serves clients and sees this many nodes up. Raises `NodeError` if it has exited."""
        if self._process is not None and (code := self._process.poll()) is not None:
            self._process = None
            raise self.error(f"exited with code {code}")
        try:
            self.nodetool("ready")
            status = self.nodetool("status")
        except NodeError:
            return False
        return sum(line.startswith("UN") for line in status.splitlines()) >= live_nodes

    def log(self) -> str:
        """Everything that the node has logged."""
        return self.log_file.read_text(errors="replace") if self.log_file.exists() else ""

    def error(self, what: str) -> NodeError:
        """An error about this node, with the end of its log."""
        tail = "\n".join(self.log().splitlines()[-LOG_TAIL_LINES:])
        return NodeError(f"node {self.address} {what}; its log ends:\n{tail}")


def start_all(nodes: Sequence[Node], timeout: float) -> None:
    """Starts the nodes that do not run, and waits until each serves clients and sees all others."""
    for node in nodes:
        node.spawn()
    deadline = time.monotonic() + timeout
    while waiting := [node for node in nodes if not node.is_ready(len(nodes))]:
        if time.monotonic() > deadline:
            raise waiting[0].error(f"was not ready within {timeout:g} s")
        time.sleep(POLL_INTERVAL)
