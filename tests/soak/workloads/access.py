"""Roles that lose a right while they have a session and a waiting poll of the feed."""

import itertools
import re
from contextlib import closing
from random import Random

from soak import checkers
from soak.checkers import Right
from soak.client import Client
from soak.connection import Connection
from soak.journal import Journal, NotYet
from soak.nodes import SUPERUSER, Member, Nodes
from soak.workloads.base import Workload

MASKED_VALUE = "behind-the-mask"
KINDS = ("permissions", "masks", "recreated role")


class Access(Workload):
    """Each step has a new role, so that a change with an unknown outcome cannot disturb a later step."""

    pause = 5.0

    def __init__(self, journal: Journal, client: Client, nodes: Nodes) -> None:
        super().__init__(journal, client, "guarded", True)
        self._nodes = nodes
        self._numbers = itertools.count(1)
        self._roles: list[str] = []

    def create(self) -> None:
        columns = "k int PRIMARY KEY, v int, secret text MASKED WITH DEFAULT"
        self.create_table(columns, "cdc = {'enabled': true, 'ttl': 900}")
        self.client.insist(self._insert(0))

    def step(self, rng: Random, thread: int) -> None:
        self._take_right(rng.choice(KINDS), *rng.choices(list(self._nodes.members.values()), k=2))

    def audit(self) -> None:
        members = list(self._nodes.members.values())
        for kind, coordinator, member in zip(KINDS, members, members[1:]):
            self._take_right(kind, coordinator, member)

    def _take_right(self, kind: str, coordinator: Member, member: Member) -> None:
        """Changes a role through `coordinator`, and reads as that role through `member`."""
        number = next(self._numbers)
        role = f"reader{number}"
        create = [
            f"CREATE ROLE {role} WITH PASSWORD = '{self._nodes.password}' AND LOGIN = true",
            f"GRANT SELECT ON {self.table} TO {role}",
            f"GRANT UNMASK ON {self.table} TO {role}",
        ]
        change, right = {
            "permissions": ([f"REVOKE SELECT ON {self.table} FROM {role}"], Right.NONE),
            "masks": ([f"REVOKE UNMASK ON {self.table} FROM {role}"], Right.MASKED),
            "recreated role": ([f"DROP ROLE {role}", *create], Right.NONE),
        }[kind]
        where = f"{role} on {member}"
        with self._log_in(coordinator, SUPERUSER) as admin:
            while self._roles:
                admin.execute(f"DROP ROLE IF EXISTS {self._roles[-1]}")
                self._roles.pop()
            self._roles.append(role)
            self._change(admin, coordinator, member, create)
            with self._log_in(member, role) as reader:
                self._check_read("permissions", where, reader, Right.CLEAR, number, 0)
                feed = f"FROM CHANGES({self.table}) WHERE position >"
                position = reader.execute(f"SELECT position {feed} now()").rows[-1][0]
                wait = reader.send(f"SELECT v, secret {feed} 0x{position.hex()} USING TIMEOUT 5m")
                self.journal.sleep(0.2)
                self._change(admin, coordinator, member, change)
                admin.execute(self._insert(number))
                polled = wait()
                # An earlier change of the table may have been read before the right was lost.
                late = [row for row in polled.rows if row[0] == number]
                has_waited = bool(late) or polled.error.startswith(("Unauthorized", "Overloaded"))
                self.journal.check("waiting poll", where, checkers.poll(right, late, polled.error, MASKED_VALUE), has_waited)
                if kind == "recreated role":
                    with self._log_in(member, role) as successor:
                        self._check_read("permissions", where, successor, Right.CLEAR, number, 0)
                self._check_read(kind, where, reader, right, number, 1)

    def _change(self, admin: Connection, coordinator: Member, member: Member, statements: list[str]) -> None:
        """Returns once `member` has to go by the changes, which it applies in their order."""
        for statement in statements[:-1]:
            admin.execute(statement)
        was_live = member.address in self._nodes.live(coordinator)
        warnings = admin.execute(statements[-1]).warnings
        is_named = member.address in re.findall(r"\d+\.\d+\.\d+\.\d+", " ".join(warnings))
        # The warning names only nodes that the coordinator sees up. The manual has this command for all that lag.
        if is_named or not was_live or member.address not in self._nodes.live(coordinator):
            self._nodes.command(member, "nodetool", "invalidatepermissionscache")

    def _check_read(self, kind: str, where: str, reader: Connection, right: Right, number: int, count: int) -> None:
        select = f"secret FROM {self.table} WHERE k = 0"
        forms = (f"SELECT {select}", f"SELECT JSON {select}", f"BEGIN TRANSACTION SELECT {select}; COMMIT TRANSACTION")
        response = reader.send(forms[number % len(forms)])()
        # A node closes the session of a dropped role.
        denials = ("Unauthorized", "ConnectionShutdown") if kind == "recreated role" else ("Unauthorized",)
        if response.error and not response.error.startswith(denials) and MASKED_VALUE not in response.error:
            raise NotYet(f"{where}: {response.error}")
        self.journal.check(kind, where, checkers.access(right, response.rows, response.error, MASKED_VALUE), count)

    def _insert(self, number: int) -> str:
        return f"INSERT INTO {self.table} (k, v, secret) VALUES (0, {number}, '{MASKED_VALUE}')"

    def _log_in(self, member: Member, role: str) -> closing[Connection]:
        port = self._nodes.ports["native_transport_port"]
        return closing(Connection(self.journal, member.address, port, role, self._nodes.password, self.client.timeout))
