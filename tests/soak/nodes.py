"""The processes of the cluster, with their disks, clocks and keys, and the commands of an operator."""

import http.client
import itertools
import json
import secrets
import shutil
import struct
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from messina import Node
from messina.loopback import NODES_MAX, find_free
from messina.node import environment
from run_nodes import DIE_WITH_PARENT

from soak.journal import HANG_TIMEOUT, Journal, NotYet, Violation

SIZE = 5
# The nodes in these slots have a tmpfs, which can be made full. The others have the real file system.
SMALL_DISKS = (0, 2)
SMALL_DISK_BYTES = 1 << 30
MEMORY_MEGABYTES = 64
AUTO_SNAPSHOT_TTL = 120
SUPERUSER = "operator"
OPTIONS = {
    # The guarantees ask for these, and for `cluster_id`.
    "authenticator": "PasswordAuthenticator",
    "authorizer": "CassandraAuthorizer",
    "auth_superuser_name": SUPERUSER,
    "api_require_login": True,
    "require_lease_to_answer_alone": True,
    # Each token cuts every table, and each tablet costs CPU time.
    "num_tokens": 1,
    "memory": f"{MEMORY_MEGABYTES}MB",
    "commitlog_segment_size_in_mb": 4,
    # What takes days by default happens within a run.
    "auto_snapshot_ttl": AUTO_SNAPSHOT_TTL,
    "auto_repair_interval_in_seconds": 300,
    "tablet_load_stats_refresh_interval_in_seconds": 20,
}


def write_secret(path: Path, text: str) -> None:
    new = path.with_suffix(".new")
    new.touch(0o600)
    new.write_text(text)
    new.replace(path)


class Member:
    """A node from its first start until its directory is deleted."""

    def __init__(self, directory: Path, address: str, options: Mapping[str, object], has_small_disk: bool) -> None:
        self.directory, self.address, self.options = directory, address, options
        self.has_small_disk = has_small_disk
        self.workdir, self.clock = directory / "workdir", directory / "clock"
        self.node: Node | None = None
        # It is `None` while the node need not run.
        self.process: subprocess.Popen[bytes] | None = None
        self.workdir.mkdir(parents=True)
        self.clock.write_bytes(bytes(8))
        if has_small_disk:
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={SMALL_DISK_BYTES}", "soak", self.workdir], check=True)

    def __str__(self) -> str:
        return self.directory.name

    def log(self) -> str:
        return self.node.log() if self.node else ""

    def delete_damaged_files(self) -> None:
        """The node leaves these files to its operator, and its health asks for that."""
        for damaged in self.workdir.glob("data/engine/*.damaged"):
            damaged.unlink()

    def set_clock(self, seconds_ahead: float) -> None:
        with self.clock.open("r+b") as file:
            file.write(struct.pack("q", int(seconds_ahead * 1e9)))

    def resize_disk(self, size: int) -> bool:
        """It fails if the files take more than that."""
        command = ["mount", "--options-mode=ignore", "-o", f"remount,size={size}", str(self.workdir)]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    def kill(self) -> None:
        self.process = None
        if self.node:
            self.node.kill()

    def discard(self, keep_files: bool = False) -> None:
        self.kill()
        if keep_files and self.has_small_disk:
            shutil.copytree(self.workdir, self.directory / "workdir-copy")
        if self.has_small_disk:
            subprocess.run(["umount", "--lazy", self.workdir], check=True)
            self.has_small_disk = False
        if not keep_files:
            shutil.rmtree(self.workdir)


class Nodes:
    """Each slot has one member at a time. A node dies with the thread that has started it."""

    def __init__(self, journal: Journal, binary: Path, directory: Path, has_small_disks: bool) -> None:
        self.journal, self.directory, self.has_small_disks = journal, directory, has_small_disks
        self.location, self.key_file = directory / "backups", directory / "master.keys"
        self.members: dict[int, Member] = {}
        # A build may replace the program during the run.
        self._binary = Path(shutil.copy(binary, directory / "messina"))
        addresses, self.ports = find_free(NODES_MAX)
        self._addresses, self._numbers = itertools.cycle(addresses), itertools.count(1)
        self._clock_library = directory / "clock.so"
        source = Path(__file__).with_name("clock.c")
        subprocess.run(["cc", "-std=c23", "-shared", "-fPIC", "-O2", "-o", self._clock_library, source, "-ldl"], check=True)
        self.location.mkdir()
        self.set_keys([secrets.token_hex(32)])
        self.password, self._token = secrets.token_hex(16), secrets.token_hex(32)
        password_file, self._token_file = directory / "password", directory / "rest.token"
        write_secret(password_file, self.password)
        write_secret(self._token_file, self._token)
        self._options = {**OPTIONS, "auth_superuser_password_file": password_file, "api_token_file": self._token_file}

    def set_keys(self, keys: Sequence[str]) -> None:
        write_secret(self.key_file, "".join(f"{key}\n" for key in keys))

    def create_cluster(self) -> None:
        first = self.create(0)
        self.start(first)
        # Only a cluster that exists has an ID, and the option takes effect at a start.
        cluster_id = self.journal.until("the cluster ID", lambda: self.rest(first, "GET", "/storage_service/cluster_id"))
        self._options["cluster_id"] = cluster_id
        first.kill()
        self.start(first)
        for slot in range(1, SIZE):
            self.start(self.create(slot))
        self.settle()

    def create(self, slot: int, address: str = "", **options: object) -> Member:
        taken = {member.address for member in self.members.values()}
        address = address or next(one for one in self._addresses if one not in taken)
        directory = self.directory / f"node{next(self._numbers)}-{address}"
        # With two shards, requests also cross shards.
        options |= {"smp": 2 if slot == 1 else 1}
        self.members[slot] = Member(directory, address, options, self.has_small_disks and slot in SMALL_DISKS)
        return self.members[slot]

    def spawn(self, member: Member) -> None:
        options = {
            **self._options,
            **member.options,
            "workdir": member.workdir,
            "cluster_name": self.directory.name,
            "seeds": ",".join(one.address for one in self.members.values()),
            "api_address": member.address,
            "encryption_key_file": self.key_file,
            "backup_allowed_locations": self.location,
        }
        wrapper = [*DIE_WITH_PARENT, "env", f"LD_PRELOAD={self._clock_library}", f"SOAK_CLOCK={member.clock}"]
        member.node = Node(self._binary, member.directory, member.address, self.ports, options, wrapper=wrapper)
        member.process = member.node.spawn()

    def start(self, member: Member) -> None:
        self.spawn(member)
        self.journal.until(f"{member} to be ready", lambda: self.rest(member, "GET", "/ready"))

    def check_running(self) -> None:
        for member in list(self.members.values()):
            process, node = member.process, member.node
            if process and node and process.poll() is not None and member.process is process:
                raise Violation("no crash", str(node.error(f"exited with code {process.returncode}")))

    def rest(self, member: Member, method: str, path: str, statuses: Sequence[int] = (200,)) -> Any:
        connection = http.client.HTTPConnection(member.address, self.ports["api_port"], timeout=60)
        try:
            connection.request(method, path, headers={"Authorization": f"Bearer {self._token}"})
            response = connection.getresponse()
            body = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise NotYet(f"{path} on {member}: {error}") from None
        finally:
            connection.close()
        if response.status not in statuses:
            raise NotYet(f"{path} on {member}: {response.status} {body}")
        return json.loads(body) if body else None

    def live(self, member: Member) -> set[str]:
        """The addresses of the nodes that it sees up."""
        return set(self.rest(member, "GET", "/gossiper/endpoint/live"))

    def problems(self, member: Member) -> list[str]:
        return list(self.rest(member, "GET", "/health", (200, 503))["problems"])

    def command(self, member: Member, *words: str, codes: Sequence[int] = (0,)) -> tuple[int, str]:
        """Runs a subcommand of `messina` against a node, and returns its exit code and all that it has printed."""
        line = [*DIE_WITH_PARENT, str(self._binary), *words, "--host", member.address]
        line += ["--port", str(self.ports["api_port"]), "--token-file", str(self._token_file)]
        deadline, output = time.monotonic() + HANG_TIMEOUT, None
        with subprocess.Popen(
            line, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment()
        ) as process:
            while output is None:
                try:
                    output = process.communicate(timeout=1)[0]
                except subprocess.TimeoutExpired:
                    if self.journal.stopped.is_set() or time.monotonic() > deadline:
                        process.kill()
        self.journal.record(f"messina {' '.join(words)} on {member} -> {process.returncode} {output}")
        if process.returncode not in codes:
            raise NotYet(f"exit code {process.returncode}: {output[-2000:]}")
        return process.returncode, output

    def insist(self, slot: int, *words: str, codes: Sequence[int] = (0,)) -> tuple[int, str]:
        """Repeats a command until it succeeds on the member that the slot has by then."""
        return self.journal.until(" ".join(words), lambda: self.command(self.members[slot], *words, codes=codes), 3)

    def settle(self) -> None:
        """Waits until all members see each other, and every tablet has all its replicas."""

        def attempt() -> None:
            for member in self.members.values():
                self.rest(member, "GET", "/ready")
                if (live := self.live(member)) != {one.address for one in self.members.values()}:
                    raise NotYet(f"{member} sees {live}")
            self.rest(self.members[0], "POST", "/storage_service/quiesce_topology")

        self.journal.until("the cluster to settle", attempt)
