"""One login on one node. Unlike a session of the driver, it never moves to another node or logs in again."""

import queue
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from cassandra import AuthenticationFailed, ConsistencyLevel
from cassandra.auth import PlainTextAuthenticator
from cassandra.cluster import Cluster
from cassandra.connection import DefaultEndPoint
from cassandra.protocol import QueryMessage, ResultMessage

from soak.client import ERRORS, Failed, Row
from soak.journal import Journal, NotYet


@dataclass(frozen=True)
class Response:
    rows: list[Row] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    # It begins with the name of the driver's class for it.
    error: str = ""


class Connection:
    def __init__(self, journal: Journal, address: str, port: int, role: str, password: str, timeout: float) -> None:
        self._journal, self._name, self._timeout = journal, f"{role} on {address}", timeout
        try:
            self._connection = Cluster.connection_class.factory(
                DefaultEndPoint(address, port),
                timeout,
                authenticator=PlainTextAuthenticator(role, password),
                protocol_version=5,
            )
        except (*ERRORS, AuthenticationFailed, OSError) as error:
            journal.record(f"login of {self._name} -> {error}")
            raise Failed(error) from None

    def send(self, text: str) -> Callable[[], Response]:
        """Sends a statement at QUORUM, and returns a function that waits for the response."""
        start, thread = time.time(), threading.current_thread().name
        responses: queue.SimpleQueue[Response] = queue.SimpleQueue()

        def receive(message: Any) -> None:
            if isinstance(message, ResultMessage):
                response = Response(message.parsed_rows or [], message.warnings or [])
            else:
                response = Response(error=f"{type(message).__name__}: {message}")
            line = f"{thread} from {start:.6f} {text} as {self._name} -> {response}"
            self._journal.request(response.error.partition(":")[0] or "ok", line)
            responses.put(response)

        def wait() -> Response:
            try:
                return responses.get(timeout=self._timeout)
            except queue.Empty:
                raise NotYet(f"{text} as {self._name} got no response") from None

        try:
            with self._connection.lock:
                stream = self._connection.get_request_id()
            self._connection.send_msg(QueryMessage(text, ConsistencyLevel.QUORUM), stream, receive)
        except ERRORS as error:
            receive(error)
        return wait

    def execute(self, text: str) -> Response:
        """Runs a statement that has to succeed."""
        response = self.send(text)()
        if response.error:
            raise NotYet(f"{text} as {self._name}: {response.error}")
        return response

    def close(self) -> None:
        self._connection.close()
