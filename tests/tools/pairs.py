"""A source with its standby, for the tests of `messina copy --follow`. `conftest` loads the fixtures."""

import time
from contextlib import ExitStack

import pytest
from background import TIMEOUT
from cassandra import InvalidRequest, OperationTimedOut, RequestExecutionException
from cassandra.cluster import NoHostAvailable
from cassandra.connection import ConnectionException
from cassandra.policies import ConstantReconnectionPolicy
from messina.node import start_all

EVENTUAL = "cdc = {'enabled': true} AND tablets = {'min_tablet_count': 1}"
STRONG = f"{EVENTUAL} AND transactional_mode = 'full'"
BOTH_KINDS = pytest.mark.parametrize("options", [STRONG, EVENTUAL], ids=["strong", "eventual"])
INVALID = 0x2200


def wait(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def as_release(bodies):
    """As the `error` of `faulty`, it makes a node look like one of release 0.5, which can neither be a standby nor rename."""
    probes = b"system\0\x0fmessina_cluster", b"EXPLAIN BEGIN SCHEMA BATCH"
    return INVALID if any(probe in bodies for probe in probes) else None


class Side:
    """One keyspace on a cluster of one node. In statements, `$` stands for its name and a dot."""

    def __init__(self, node, session, keyspace):
        self.node, self.session, self.keyspace = node, session, keyspace
        self.address = f"{node.address}:{node.port}"
        self.rest = "--host", node.address, "--port", str(node.api_port)

    def create_keyspace(self, options=""):
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        self.cql(f"CREATE KEYSPACE {self.keyspace} WITH replication = {replication} {options}")

    def cql(self, *statements):
        """The rows of the last statement."""
        return [list(self.session.execute(one.replace("$", f"{self.keyspace}."))) for one in statements][-1]

    def attempt(self, statement):
        """The rows, or `None` if the node is down or recovers."""
        try:
            return list(self.session.execute(statement.replace("$", f"{self.keyspace}."), timeout=10))
        except (NoHostAvailable, ConnectionException, OperationTimedOut, RequestExecutionException):
            return None

    def prepare(self, text):
        return self.session.prepare(text.replace("$", f"{self.keyspace}."))

    def refusal(self, statement):
        with pytest.raises(InvalidRequest) as refusal:
            self.cql(statement)
        return str(refusal.value)

    def rows(self, table, selectors="*"):
        return [tuple(row) for row in self.cql(f"SELECT {selectors} FROM ${table}")]

    def described(self, table):
        return "\n".join(row.create_statement for row in self.cql(f"DESCRIBE TABLE ${table}"))

    def standby_tables(self, column="state"):
        """For each table that is or has been followed, a column of its standby state."""
        rows = self.cql(f"SELECT keyspace_name, table_name, {column} FROM system.messina_standby_tables")
        return {table: value for keyspace, table, value in rows if keyspace == self.keyspace}

    def restart(self):
        """Kills the node unless it is down, and waits until it serves the session again."""
        self.node.kill()
        start_all([self.node], TIMEOUT)
        wait(lambda: self.attempt("SELECT key FROM system.local"))


class Pair:
    def __init__(self, spawn, source, standby, followers):
        self.spawn, self.source, self.standby, self._followers = spawn, source, standby, followers

    def reversed(self):
        return Pair(self.spawn, self.standby, self.source, self._followers)

    def onward(self, third):
        """The standby as the source of a third cluster."""
        return Pair(self.spawn, self.standby, third, self._followers)

    def follow(self, *flags, to=None, state=None):
        """Starts a follower. It knows no earlier state file, as on another machine."""
        ends = "--from", self.source.address, "--to", to or self.standby.address
        state = "--state", state or f"follower-{len(self._followers)}.json"
        self._followers.append(self.spawn("copy", "--follow", *ends, *state, "--jobs", "2", self.source.keyspace, *flags))
        return self._followers[-1]

    def following(self, *flags):
        """Starts a follower, and waits until it follows all tables."""
        earlier, run = set(self.standby.standby_tables("follower").values()), self.follow(*flags)
        tables = self.source.cql(f"SELECT table_name FROM system_schema.tables WHERE keyspace_name = '{self.source.keyspace}'")
        names = {name for (name,) in tables if name != "messina_standby" and not name.endswith("_cdc_log")}

        def follows_all():
            followers, states = self.standby.standby_tables("follower"), self.standby.standby_tables()
            return all(name in followers and followers[name] not in earlier and states[name] == "following" for name in names)

        run.until(follows_all)
        return run

    def catch_up(self, *flags, status=0, **more):
        """The output of a follower that exits once it has caught up and compared the clusters."""
        return self.follow("--until-caught-up", *flags, **more).end(status).text()

    def promote(self, *flags, status=0):
        return self.spawn("promote", "--host", self.standby.address, self.standby.keyspace, *flags).end(status).text()

    def is_equal(self, *tables):
        try:
            return all(self.standby.rows(table, "JSON *") == self.source.rows(table, "JSON *") for table in tables)
        except InvalidRequest:
            # The follower has not created or renamed the table yet.
            return False


@pytest.fixture
def pair(spawn, node, session, target_node, target, keyspace):
    """An empty keyspace of the shared node, and the second cluster, which lacks it."""
    followers = []
    yield Pair(spawn, Side(node, session, keyspace), Side(target_node, target[1], keyspace), followers)
    for run in followers:
        run.kill()
    target[1].execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


@pytest.fixture
def own_side(start, connect):
    """`own_side(keyspace, **options)` starts a cluster that the test may kill without losing a write."""
    with ExitStack() as stack:

        def own_side(keyspace, **options):
            (node,) = stack.enter_context(start(commitlog_sync="batch", **options)).nodes
            reconnection = ConstantReconnectionPolicy(0.1, max_attempts=None)
            session = stack.enter_context(connect(f"{node.address}:{node.port}", reconnection_policy=reconnection))
            return Side(node, session, keyspace)

        yield own_side


@pytest.fixture
def own_pair(own_side, spawn):
    """`own_pair(**options)` is like `pair`, but on two such clusters."""

    def own_pair(**options):
        source, standby = own_side("k", **options), own_side("k", **options)
        source.create_keyspace()
        return Pair(spawn, source, standby, [])

    return own_pair
