# SPDX-License-Identifier: Apache-2.0
"""Clients that continuously write and read variables, and record each operation with its start and end time.

history/main.go defines the record format and checks the history for linearizability.
"""
import http.client
import json
import random
import threading
import time
from typing import Any, Optional

# Request timeouts. Writes get longer, since a write with an unknown outcome makes the history expensive to check.
WRITE_SECONDS, READ_SECONDS = 5.0, 1.0
READS = {"consistent": "get", "default": "old", "stale": "old"}


class History:
    """Records client operations in a file, and tracks which variable the clients use. Its path is `name`/`number`."""

    def __init__(self, path: str, name: str) -> None:
        self.path, self.name = path, name
        self.lock = threading.Lock()
        self.file = open(path, "w", encoding="utf-8", buffering=1)
        self.number = 0
        self.acknowledged = 0  # number of acknowledged writes
        self.values = 0

    def keys(self) -> list[str]:
        return [f"{self.name}/{number}" for number in range(self.number + 1)]

    @property
    def key(self) -> str:
        return self.keys()[-1]

    def new_value(self) -> str:
        with self.lock:
            self.values += 1
            return f"v{self.values}"

    def add(self, **operation: Any) -> None:
        """Records an operation. After a write of unknown outcome, clients move on to a new variable, because each such
        write doubles the orderings that the checker must try."""
        with self.lock:
            self.file.write(json.dumps(operation) + "\n")
            if operation["Kind"] not in ("put", "cas"):
                return
            if "End" in operation:
                self.acknowledged += 1
            elif operation["Key"] == self.key:
                self.number += 1


class Client:
    """Sends one HTTP request at a time. After an error it reconnects to a random address."""

    def __init__(self, history: History, addresses: list[tuple[str, int]], seed: float, writes: float) -> None:
        self.history, self.addresses, self.rng = history, addresses, random.Random(seed)
        self.writes = writes  # fraction of operations that are writes
        self.tried = 0
        self.connection: Optional[http.client.HTTPConnection] = None
        self.seen: dict[str, tuple[str, int]] = {}  # the last value of a key and its index

    def request(self, method: str, path: str, body: Optional[object] = None) -> Optional[tuple[int, Any]]:
        """Returns status and body, or None if the outcome is unknown. Raises ConnectionRefusedError if not sent."""
        if not self.connection:
            self.connection = http.client.HTTPConnection(*self.rng.choice(self.addresses), timeout=READ_SECONDS)
            try:
                self.connection.connect()
            except OSError as error:
                self.connection = None
                raise ConnectionRefusedError(str(error)) from error
        self.connection.sock.settimeout(READ_SECONDS if method == "GET" else WRITE_SECONDS)
        try:
            self.connection.request(method, path, json.dumps(body) if body else None)
            response = self.connection.getresponse()
            text = response.read()
            if response.status in (200, 404, 409):
                return response.status, json.loads(text) if response.status != 404 else None
        except (OSError, http.client.HTTPException):
            pass
        self.connection.close()
        self.connection = None
        return None

    def read(self, key: str, how: str) -> bool:
        begin = time.monotonic_ns()
        answer = self.request("GET", f"/v1/var/{key}?{how}")
        if not answer:
            return False
        value, index = self.value_of(answer[1])
        self.seen[key] = value, index
        self.history.add(Key=key, Kind=READS[how], Begin=begin, End=time.monotonic_ns(), Seen=value, Index=index)
        return True

    def write(self, key: str, compare: bool) -> None:
        value = self.history.new_value()
        expect, at = self.seen.get(key, ("", 0))
        kind, how = ("cas", f"?cas={at}") if compare else ("put", "")
        operation = dict(Key=key, Kind=kind, Value=value, Expect=expect, Begin=time.monotonic_ns())
        answer = self.request("PUT", f"/v1/var/{key}{how}", {"Path": key, "Items": {"v": value}})
        if answer:
            now, index = self.seen[key] = self.value_of(answer[1])
            operation.update(End=time.monotonic_ns(), Done=answer[0] == 200, Seen=now, Index=index)
        self.history.add(**operation)

    @staticmethod
    def value_of(variable: Any) -> tuple[str, int]:
        return (variable["Items"]["v"], variable["ModifyIndex"]) if variable and variable["ModifyIndex"] else ("", 0)

    def run_operation(self) -> None:
        self.tried += 1
        key = self.history.key
        try:
            if self.rng.random() < self.writes:
                self.write(key, compare=self.rng.random() < 0.6)
            else:
                self.read(key, self.rng.choice(list(READS)))
        except ConnectionRefusedError:
            pass


class Load:
    """A context manager that runs each client in its own thread."""

    def __init__(self, clients: list[Client]) -> None:
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(client,)) for client in clients]

    def run(self, client: Client) -> None:
        while not self.over.is_set():
            client.run_operation()
            if not client.connection:
                self.over.wait(0.05)  # back off after an error

    def __enter__(self) -> "Load":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()
