"""The faults and procedures, and the plan that pairs them. Each one undoes its harm before it returns."""

import math
import re
import secrets
import shutil
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from random import Random

from messina import NodeError

from soak.journal import NotYet, Violation
from soak.nodes import SIZE, SMALL_DISK_BYTES, SMALL_DISKS
from soak.restores import backup, restore_to_time, undo
from soak.turn import Turn
from soak.workloads.base import KEYSPACE, REPLICATION, SKEW, STRONG
from soak.workloads.registers import GROUPS, Indexed, Registers, Users

ALL_SLOTS = range(SIZE)
# The process in slot 0 runs from start to end, so that its leaks add up.
MORTAL = range(1, SIZE)


def kill(turn: Turn) -> None:
    turn.member.kill()
    turn.linger()
    turn.nodes.start(turn.member)


def restart(turn: Turn) -> None:
    assert turn.member.node
    turn.member.process = None
    try:
        turn.member.node.stop()
    except NodeError as error:
        # A slow machine can make a node miss its own deadline, which is then one more crash.
        turn.journal.event(f"the stop was not clean: {str(error).partition(';')[0]}")
    turn.nodes.start(turn.member)


def pause(turn: Turn) -> None:
    assert turn.member.process
    turn.member.process.send_signal(signal.SIGSTOP)
    turn.linger()
    turn.member.process.send_signal(signal.SIGCONT)


def clock_skew(turn: Turn) -> None:
    turn.member.set_clock(turn.rng.choice([-SKEW, SKEW]))
    turn.linger()
    turn.linger()
    turn.member.set_clock(0)


def clock_jump(turn: Turn) -> None:
    """The node must ignore the jump, and its warning proves that the fault has reached it."""
    before = len(turn.member.log())
    turn.member.set_clock(turn.rng.choice([-1, 1]) * turn.rng.choice([60, 3600, 400 * 86400]))

    def has_noticed() -> None:
        if not re.search("WARN.*clock", turn.member.log()[before:]):
            raise NotYet("its log has no warning")

    turn.journal.until(f"{turn.member} to notice its clock", has_noticed)
    turn.linger()
    turn.member.set_clock(0)


def full_disk(turn: Turn) -> None:
    def fill() -> None:
        if not turn.member.resize_disk(shutil.disk_usage(turn.member.workdir).used):
            raise NotYet("the files have grown meanwhile")

    turn.journal.until(f"the disk of {turn.member} to shrink", fill)
    turn.linger()
    turn.linger()
    turn.journal.event(f"{turn.member} reports {turn.nodes.problems(turn.member)}")
    if not turn.member.resize_disk(SMALL_DISK_BYTES):
        raise OSError(f"cannot enlarge the disk of {turn.member}")


@contextmanager
def losing_data(turn: Turn) -> Iterator[None]:
    turn.journal.last_loss = math.inf
    yield
    turn.journal.last_loss = time.time()


def destroy(turn: Turn) -> str:
    """Kills and wipes a node, and returns its host ID once the others see it down."""
    member, bystander = turn.member, turn.nodes.members[turn.bystander]
    host_id = turn.journal.until("a host ID", lambda: turn.nodes.rest(member, "GET", "/storage_service/hostid/local"))
    member.discard()

    def is_down() -> None:
        if member.address in turn.nodes.live(bystander):
            raise NotYet("it counts as up")

    turn.journal.until(f"{member} to be down", is_down)
    return str(host_id)


def join(turn: Turn, address: str = "", **options: object) -> None:
    """Starts an empty node, and does so again if the other fault of the round gets it refused."""
    member = turn.nodes.create(turn.slot, address, **options)
    turn.journal.event(f"{member} joins")

    def attempt() -> None:
        turn.nodes.spawn(member)
        process, member.process = member.process, None
        assert process

        def has_exited() -> bool:
            if process.poll() is None:
                turn.nodes.rest(member, "GET", "/ready")
            return process.poll() is not None

        if turn.journal.until(f"{member} to be ready", has_exited):
            if process.returncode != 1:
                raise Violation("no crash", f"{member} exited with code {process.returncode}")
            raise NotYet(member.log().splitlines()[-1])
        member.process = process

    turn.journal.until(f"{member} to be admitted", attempt, 5)
    turn.nodetool("rebuild")


def replace(turn: Turn) -> None:
    with losing_data(turn):
        join(turn, turn.rng.choice(["", turn.member.address]), replace_node_first_boot=destroy(turn))


def removenode(turn: Turn) -> None:
    with losing_data(turn):
        turn.nodes.insist(turn.bystander, "nodetool", "removenode", destroy(turn))
    join(turn)


def decommission(turn: Turn) -> None:
    process, turn.member.process = turn.member.process, None
    assert process

    def leave() -> None:
        if process.poll() is None:
            turn.nodes.command(turn.member, "nodetool", "decommission")
            raise NotYet("it still runs")

    turn.journal.until(f"{turn.member} to leave", leave)
    if process.returncode != 0:
        raise Violation("no crash", f"{turn.member} exited with code {process.returncode}")
    turn.member.discard()
    join(turn)


def bit_flip(turn: Turn) -> None:
    """Damages a data file, and then does what the node's health asks for."""

    def flip() -> None:
        try:
            path = turn.rng.choice(sorted(turn.member.workdir.glob("data/engine/*.sst")))
            with path.open("r+b") as file:
                offset = turn.rng.randrange(path.stat().st_size)
                file.seek(offset)
                flipped = file.read(1)[0] ^ 1 << turn.rng.randrange(8)
                file.seek(offset)
                file.write(bytes([flipped]))
        except (FileNotFoundError, ValueError) as error:
            raise NotYet(f"a compaction has the file: {error}") from None
        turn.journal.event(f"flipped a bit of {path.name} at {offset} on {turn.member}")

    def needs_replacement() -> bool:
        turn.member.delete_damaged_files()
        health = " ".join(turn.nodes.problems(turn.member))
        if re.search("replace (this|the) node", health, re.IGNORECASE):
            return True
        if "run `messina nodetool compact`" in health:
            turn.nodes.command(turn.member, "nodetool", "compact")
        turn.nodes.command(turn.member, "nodetool", "verify")
        if re.search("damaged|corrupt|incomplete", health):
            raise NotYet(health)
        return False

    turn.nodetool("flush")
    with losing_data(turn):
        turn.journal.until("a data file", flip)
        turn.linger()
        if turn.journal.until(f"{turn.member} to heal", needs_replacement, 3):
            replace(turn)


def repair(turn: Turn) -> None:
    turn.nodetool("repair", *turn.rng.choice([[], ["--full"]]), KEYSPACE)


def compaction(turn: Turn) -> None:
    for command in ("flush", "compact", "verify"):
        turn.nodetool(command)
        turn.journal.sleep(2)


def tablets(turn: Turn) -> None:
    """Splits the tablets of a table, and lets them merge again."""
    table = turn.rng.choice(sorted({one.table for one in turn.workloads if one.has_table}))
    for count in (16, 2):
        turn.client.insist(f"ALTER TABLE {table} WITH tablets = {{'min_tablet_count': {count}}}")
        turn.linger()


def schema_change(turn: Turn) -> None:
    table = turn.rng.choice([one.table for one in turn.workloads if isinstance(one, Registers)])
    scratch = f"scratch{turn.number}"
    for statement in (
        f"ALTER TABLE {table} ADD IF NOT EXISTS extra int",
        f"CREATE KEYSPACE IF NOT EXISTS {scratch} WITH {REPLICATION}",
        f"CREATE TABLE IF NOT EXISTS {scratch}.t (k int PRIMARY KEY) {turn.rng.choice(['', f'WITH {STRONG}'])}",
        f"INSERT INTO {scratch}.t (k) VALUES (1)",
        f"TRUNCATE {scratch}.t",
        f"DROP KEYSPACE IF EXISTS {scratch}",
        f"ALTER TABLE {table} DROP IF EXISTS extra",
    ):
        turn.client.insist(statement)
        turn.journal.sleep(1)


def view_build(turn: Turn) -> None:
    base = turn.rng.choice([one for one in turn.workloads if isinstance(one, Indexed | Users)])
    view = base.create_view(f"built{turn.number}", "h")
    turn.nodes.insist(turn.bystander, "nodetool", "viewbuildstatus", KEYSPACE, view.table)
    turn.journal.until("reads of the new view", lambda: [base.look_up(view, group) for group in range(GROUPS)])
    turn.client.insist(f"DROP MATERIALIZED VIEW IF EXISTS {KEYSPACE}.{view.table}")


def key_rotation(turn: Turn) -> None:
    key = secrets.token_hex(32)
    turn.nodes.set_keys([key, *turn.nodes.key_file.read_text().split()])
    for slot in ALL_SLOTS:
        turn.nodes.insist(slot, "nodetool", "rotatemasterkey")
    turn.nodes.set_keys([key])


@dataclass(frozen=True)
class Fault:
    run: Callable[[Turn], None]
    slots: Sequence[int] = ALL_SLOTS
    # Two faults of the same group never overlap.
    group: str = ""

    @property
    def name(self) -> str:
        return self.run.__name__.replace("_", "-")


FAULTS = [
    Fault(kill, MORTAL),
    Fault(restart, MORTAL),
    Fault(pause),
    Fault(full_disk, SMALL_DISKS),
    # Most clocks are right.
    Fault(clock_skew, group="clock"),
    Fault(clock_jump, group="clock"),
    # With three replicas, a write at QUORUM survives the loss of one.
    Fault(replace, MORTAL, "replicas"),
    Fault(removenode, MORTAL, "replicas"),
    Fault(decommission, MORTAL, "replicas"),
    Fault(bit_flip, MORTAL, "replicas"),
    Fault(repair),
    Fault(compaction),
    Fault(tablets),
    Fault(schema_change),
    Fault(view_build),
    Fault(key_rotation, group="keys"),
    Fault(backup),
    Fault(restore_to_time),
    Fault(undo),
]


def plan(seed: int, faults: Sequence[Fault]) -> Iterator[list[tuple[Fault, int]]]:
    """The faults of each round, with their slots. Each fault leads a round before any leads its second one."""
    rng = Random(seed)
    # Outages are what makes the procedures hard.
    partners = [*faults, *(fault for fault in faults if fault.run in (kill, pause) for _ in range(3))]
    while True:
        for first in rng.sample(faults, len(faults)):
            slot = rng.choice(first.slots)
            pair = [(first, slot)]
            with suppress(IndexError):
                second = rng.choice([one for one in partners if may_overlap(first, one)])
                pair.append((second, rng.choice([other for other in second.slots if other != slot])))
            yield pair


def may_overlap(first: Fault, second: Fault) -> bool:
    return not first.group or first.group != second.group
