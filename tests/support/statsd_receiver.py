# SPDX-License-Identifier: Apache-2.0
"""Receives statsd lines over UDP, TCP or a Unix socket."""
import contextlib
import re
import socket
import socketserver
import threading
import unittest
from typing import Any

from drover import wait_for


class StatsdReceiver:
    def __init__(self, test: unittest.TestCase, *, tcp: bool = False, port: int = 0, path: str = "") -> None:
        self.lines: list[str] = []
        lines = self.lines

        class Handler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(ConnectionError):
                    for line in self.request.makefile("rb") if tcp else self.request[0].splitlines():
                        lines.append(line.decode().strip())
        server: Any
        if path:
            server = socketserver.UnixDatagramServer(path, Handler)
        else:
            server = (socketserver.ThreadingTCPServer if tcp else socketserver.UDPServer)(("127.0.0.1", port), Handler)
        server.daemon_threads = True
        server.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        self.address = f"unix://{path}" if path else f"127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)

    def matching(self, pattern: str) -> list[str]:
        return list(filter(re.compile(pattern).fullmatch, self.lines[:]))

    def expect(self, *patterns: str) -> None:
        for pattern in patterns:
            wait_for(pattern, lambda: self.matching(pattern), every=0.05)
