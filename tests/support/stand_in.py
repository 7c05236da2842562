# SPDX-License-Identifier: Apache-2.0
"""What the stand-ins for Consul and Vault share: an HTTP server that may be away and come back on the same port."""
import base64
import contextlib
import json
import sys
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple


class Asked(NamedTuple):
    method: str
    path: str  # behind /v1/
    query: dict[str, str]
    headers: Any
    body: bytes


class Said(NamedTuple):
    status: int
    body: bytes = b""
    headers: dict[str, str] = {}


def claims_of(identity: str) -> dict[str, Any]:
    """What the servers have signed in a token (JWT)."""
    part = identity.split(".")[1]
    claims: dict[str, Any] = json.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))
    return claims


class StandIn:
    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.port = 0
        self.server: ThreadingHTTPServer | None = None
        self.start()

    def respond(self, asked: Asked) -> Said:
        raise NotImplementedError

    def start(self) -> None:
        stand_in = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def answer(self) -> None:
                stand_in.answer(self)

            do_GET = do_PUT = do_POST = answer

            def log_message(self, *_: Any) -> None:
                pass

        class Server(ThreadingHTTPServer):
            daemon_threads = True
            allow_reuse_address = True

            def handle_error(self, request: Any, client_address: Any) -> None:
                # Tests kill agents all the time: a trace for each would bury the line that says what failed.
                if not isinstance(sys.exc_info()[1], ConnectionError):
                    super().handle_error(request, client_address)

        self.server = Server(("127.0.0.1", self.port), Handler)
        self.port = self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self) -> None:
        """Nobody answers any more, on old connections neither."""
        server, self.server = self.server, None
        if server:
            server.shutdown()
            server.server_close()
        with self.changed:
            self.changed.notify_all()

    def close(self) -> None:
        self.stop()

    def answer(self, http: BaseHTTPRequestHandler) -> None:
        body = http.rfile.read(int(http.headers.get("Content-Length") or 0))
        if not self.server:
            http.close_connection = True
            return
        url = urllib.parse.urlsplit(http.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        path = urllib.parse.unquote(url.path).removeprefix("/v1/")
        said = self.respond(Asked(http.command, path, query, http.headers, body))
        if not self.server:
            http.close_connection = True
            return
        with contextlib.suppress(BrokenPipeError):  # whoever asked may be gone
            self.write(http, said)

    @staticmethod
    def write(http: BaseHTTPRequestHandler, said: Said) -> None:
        http.send_response(said.status)
        if said.status != 204:
            http.send_header("Content-Length", str(len(said.body)))
        for name, value in said.headers.items():
            http.send_header(name, value)
        http.end_headers()
        http.wfile.write(said.body)
