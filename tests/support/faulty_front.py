# SPDX-License-Identifier: Apache-2.0
"""An HTTP server that gives the first request for each resource a fault, and a proxy that leads to it."""
import contextlib
import dataclasses
import enum
import http.server
import io
import select
import socket
import ssl
import threading
from collections.abc import Callable
from typing import Any

MOVED = "/moved"  # the prefix of a redirect's path


class Fault(enum.Enum):
    NONE = enum.auto()
    THROTTLED = enum.auto()
    UNAVAILABLE = enum.auto()
    CUT = enum.auto()  # halfway through the response; a POST is cut before it takes effect
    REDIRECT = enum.auto()
    FOREIGN_REDIRECT = enum.auto()  # to another origin


@dataclasses.dataclass
class Received:
    path: str
    text: str  # the headers and the body


class Handler(http.server.BaseHTTPRequestHandler):
    server: "FaultyFront"
    body = ""

    def reply(self, status: int, body: str | bytes = b"", headers: dict[str, str] | None = None) -> None:
        content = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {**(headers or {}), "Content-Length": str(len(content))}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def do_GET(self) -> None:  # noqa: N802
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.path = self.path.removeprefix(MOVED)
        fault = self.server.receive(self)
        if fault in (Fault.THROTTLED, Fault.UNAVAILABLE):
            self.reply(429 if fault == Fault.THROTTLED else 503, headers={"Retry-After": "0"})
        elif fault in (Fault.REDIRECT, Fault.FOREIGN_REDIRECT):
            origin = self.server.foreign_url if fault == Fault.FOREIGN_REDIRECT else ""
            self.reply(307, headers={"Location": origin + MOVED + self.path})
        elif fault == Fault.NONE:
            self.server.service(self)
        elif self.command != "POST":
            self.cut_response()

    do_HEAD = do_POST = do_PUT = do_GET  # noqa: N815

    def cut_response(self) -> None:
        connection, captured = self.wfile, io.BytesIO()
        self.wfile = captured
        self.server.service(self)
        self.wfile = connection
        head, separator, body = captured.getvalue().partition(b"\r\n\r\n")
        connection.write(head + separator + body[:len(body) // 2] if body else head[:len(head) // 2])

    def do_CONNECT(self) -> None:  # noqa: N802
        """Acts as a proxy for which every name is 127.0.0.1."""
        port = int(self.path.rpartition(":")[2])
        with socket.create_connection(("127.0.0.1", port)) as upstream, contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {self.connection: upstream, upstream: self.connection}
            while data := (source := select.select(list(peers), [], [])[0][0]).recv(65536):
                peers[source].sendall(data)

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class FaultyFront(http.server.ThreadingHTTPServer):
    """A context manager. `service` answers the requests that get no fault."""

    request_queue_size = 64

    def __init__(self, service: Callable[[Handler], None], fault: Fault, address: str = "127.0.0.1",
                 tls: tuple[str, str] | None = None) -> None:
        super().__init__((address, 0), Handler)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.service, self.fault = service, fault
        self.url = f"{'https' if tls else 'http'}://{address}:{self.server_port}"
        self.foreign_url = ""
        self.received: list[Received] = []
        self._seen: set[tuple[str, str]] = set()
        self._lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()

    def receive(self, request: Handler) -> Fault:
        """Records a request and returns its fault."""
        resource = (request.command, request.path)
        with self._lock:
            self.received.append(Received(request.path, f"{request.headers}{request.body}"))
            first = resource not in self._seen
            self._seen.add(resource)
        return self.fault if first else Fault.NONE
