# SPDX-License-Identifier: Apache-2.0
"""Runs a third-party HTTP server (Vault, Consul, Traefik) on the loopback interface for the duration of one test."""
import json
import os
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any, Callable

from drover import ApiError, Failure, wait_for
from ports import free_ports
from require import require_program


class ExternalServer:
    """A server process that keeps its port and directory across restarts. The test's cleanup stops the process and
    removes the directory."""

    def __init__(self, test: unittest.TestCase, program: str, headers: dict[str, str] | None = None) -> None:
        self.program = require_program(program)
        self.headers = headers or {}
        self.port, = free_ports(1)
        self.address = f"http://127.0.0.1:{self.port}"
        self.dir = Path(test.enterContext(tempfile.TemporaryDirectory(prefix=f"drover-{program}-")))
        self._process: subprocess.Popen[bytes] | None = None
        test.addCleanup(self.stop)

    def spawn(self, args: list[str], ready: Callable[[], object]) -> None:
        """Starts the program and waits until `ready` holds. It inherits no addresses or tokens from the environment."""
        assert self._process is None, "already running"
        env = {"PATH": os.defpath, "HOME": str(self.dir), "TMPDIR": str(self.dir), "CHECKPOINT_DISABLE": "1",
               "DBUS_SESSION_BUS_ADDRESS": "disabled:"}  # Vault would otherwise try to start a D-Bus daemon
        with open(self.dir / "log", "ab") as log:
            self._process = process = subprocess.Popen([self.program, *args], cwd=self.dir, env=env,
                                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log)

        def started() -> object:
            if process.poll() is not None:
                raise Failure(f"{self.program} exited with {process.returncode}")
            return ready()
        try:
            wait_for(f"{self.program} is ready", started, every=0.05)
        except Failure as failure:
            raise Failure(f"{failure}\n{self.log()[-3000:]}") from None

    def stop(self) -> None:
        """Kills the program, as a crash would."""
        if self._process:
            self._process.kill()
            self._process.wait()
            self._process = None

    def log(self) -> str:
        return (self.dir / "log").read_text(errors="replace")

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Sends bytes as they are and anything else as JSON. Returns the decoded JSON response, or raises ApiError."""
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(self.address + path, data, self.headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise ApiError(error.code, error.read().decode(errors="replace")) from None

    def get(self, path: str) -> Any:
        return self.request("GET", path)

    def put(self, path: str, body: object = None) -> Any:
        return self.request("PUT", path, body)
