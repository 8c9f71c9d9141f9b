"""Sends requests through the Python driver, records them, and says what their errors mean."""

import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

from cassandra import (
    ConsistencyLevel,
    DriverException,
    InvalidRequest,
    Unavailable,
    WriteFailure,
)
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import (
    EXEC_PROFILE_DEFAULT,
    Cluster,
    ExecutionProfile,
    NoHostAvailable,
)
from cassandra.connection import ConnectionBusy, ConnectionException
from cassandra.policies import (
    ConstantReconnectionPolicy,
    FallthroughRetryPolicy,
    RoundRobinPolicy,
)
from cassandra.protocol import (
    ErrorMessage,
    OverloadedErrorMessage,
    ProtocolException,
    ServerError,
    SyntaxException,
)
from cassandra.query import SimpleStatement, tuple_factory

from soak.checkers import Outcome
from soak.journal import Journal, NotYet, Violation

Row = tuple[Any, ...]
Values = Sequence[object] | Mapping[str, object]

# Seconds. The load gives up early, so that it goes on beside a paused node, whose requests then arrive late.
LOAD_TIMEOUT = 4
PATIENT_TIMEOUT = 90
ERRORS = (DriverException, ErrorMessage, NoHostAvailable, ConnectionException, ConnectionBusy)
NOT_APPLIED = (Unavailable, OverloadedErrorMessage, InvalidRequest, WriteFailure)


class Failed(NotYet):
    """A request has failed."""

    def __init__(self, cause: Exception) -> None:
        super().__init__(f"{type(cause).__name__}: {cause}")
        self.is_duplicate = isinstance(cause, InvalidRequest) and "Duplicate value" in str(cause)
        self.violates_constraint = isinstance(cause, InvalidRequest) and "does not satisfy its constraint" in str(cause)
        self._cause = cause

    def outcome(self, is_strong: bool) -> Outcome:
        """Only strongly consistent tables promise that some errors leave no trace."""
        return Outcome.REFUSED if is_strong and isinstance(self._cause, NOT_APPLIED) else Outcome.UNKNOWN


class Client:
    def __init__(self, journal: Journal, addresses: Sequence[str], port: int, role: str, password: str) -> None:
        self.timeout = PATIENT_TIMEOUT
        self._journal = journal
        self._prepared: dict[str, Any] = {}
        profile = ExecutionProfile(
            load_balancing_policy=RoundRobinPolicy(), retry_policy=FallthroughRetryPolicy(), row_factory=tuple_factory
        )
        self._cluster = Cluster(
            addresses,
            port=port,
            protocol_version=5,
            auth_provider=PlainTextAuthProvider(role, password),
            execution_profiles={EXEC_PROFILE_DEFAULT: profile},
            reconnection_policy=ConstantReconnectionPolicy(1, max_attempts=None),
            schema_metadata_enabled=False,
            token_metadata_enabled=False,
            prepare_on_all_hosts=False,
            reprepare_on_up=False,
            connect_timeout=30,
            control_connection_timeout=30,
            executor_threads=8,
        )
        self._session = self._cluster.connect()

    def execute(self, text: str, values: Values = (), level: str = "QUORUM", timeout: int = 0) -> list[Row]:
        """Runs a valid statement once, and prepares it if it has values."""
        start = time.time()
        try:
            if values and text not in self._prepared:
                self._prepared[text] = self._session.prepare(text)
            statement = self._prepared[text].bind(values) if values else SimpleStatement(text)
            statement.consistency_level = ConsistencyLevel.name_to_value[level]
            result = self._session.execute(statement, timeout=timeout or self.timeout)
            rows: list[Row] = list(result)
        except ERRORS as error:
            failure = Failed(error)
            self._record(type(error).__name__, start, f"{level} {text} {short(values)} -> {failure}")
            is_rejected = isinstance(error, InvalidRequest | SyntaxException | ServerError | ProtocolException)
            if is_rejected and not failure.is_duplicate and not failure.violates_constraint and values:
                raise Violation("no crash", f"{text} {short(values)}: {failure}") from None
            raise failure from None
        node = result.response_future.coordinator_host
        self._record("ok", start, f"{level} {text} {short(values)} on {node} -> {[short(row) for row in rows]}")
        return rows

    def insist(self, text: str, values: Values = (), level: str = "QUORUM") -> list[Row]:
        """Repeats a statement until it succeeds."""
        return self._journal.until(text, lambda: self.execute(text, values, level, PATIENT_TIMEOUT))

    def close(self) -> None:
        self._cluster.shutdown()

    def _record(self, result: str, start: float, line: str) -> None:
        self._journal.request(result, f"{threading.current_thread().name} from {start:.6f} {line}")


def short(values: Values) -> object:
    if isinstance(values, Mapping):
        return values
    return [value[:24] if isinstance(value, bytes) and len(value) > 256 else value for value in values]
