# SPDX-License-Identifier: Apache-2.0
"""A public front for an ImageRegistry, which records requests and injects faults."""
import contextlib
import http.client
import http.server
import ssl
import threading
from typing import Any

from image_registry import BASIC, ImageRegistry

# An HTTP status, another body, or an event for which the response waits halfway.
Fault = int | bytes | threading.Event


class RegistryProxy(http.server.ThreadingHTTPServer):
    """A context manager. Like Docker Hub, it requires a bearer token, and gives one to anybody."""

    def __init__(self, registry: ImageRegistry) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(registry.cert, registry.key)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.registry = registry
        self.host = f"127.0.0.1:{self.server_port}"
        self.faults: dict[str, Fault] = {}  # by a part of the path
        self.paths: list[str] = []
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()

    def requests(self, part: str) -> int:
        return sum(part in path for path in self.paths)


class _Handler(http.server.BaseHTTPRequestHandler):
    server: RegistryProxy

    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        fault = next((fault for part, fault in list(self.server.faults.items()) if part in self.path), None)
        status, headers, body = (fault, {}, b"") if isinstance(fault, int) else self.fetch()
        body = fault if isinstance(fault, bytes) else body
        with contextlib.suppress(OSError):  # the client may have been killed
            self.send_response(status)
            for name, value in {**headers, "Content-Length": str(len(body)), "Retry-After": "0"}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body[:len(body) // 2])
            if isinstance(fault, threading.Event):
                fault.wait()
            self.wfile.write(body[len(body) // 2:])

    def fetch(self) -> tuple[int, dict[str, str], bytes]:
        if self.path.startswith("/token"):
            return 200, {}, b'{"token": "public"}'
        if self.headers["Authorization"] != "Bearer public":
            return 401, {"WWW-Authenticate": f'Bearer realm="https://{self.server.host}/token"'}, b""
        registry = self.server.registry
        with contextlib.closing(http.client.HTTPSConnection(registry.host, context=registry.context)) as connection:
            accept = ", ".join(self.headers.get_all("Accept", []))
            connection.request("GET", self.path, headers={"Authorization": f"Basic {BASIC}", "Accept": accept})
            response = connection.getresponse()
            return response.status, {"Content-Type": response.headers["Content-Type"]}, response.read()

    def log_message(self, format: str, *args: Any) -> None:
        pass
