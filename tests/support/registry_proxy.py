# SPDX-License-Identifier: Apache-2.0
"""A public front for an ImageRegistry, which records requests and injects faults."""
import contextlib
import enum
import gzip
import http.client
import http.server
import json
import ssl
import threading
import time
import urllib.parse
import uuid
from typing import Any, Iterator, NamedTuple

from image_registry import BASIC, ImageRegistry

Response = tuple[int, dict[str, str], bytes]
SLOW_START_SECONDS = 5
RELAYED = ("Content-Type", "Content-Length", "Content-Range", "Accept-Ranges", "Docker-Content-Digest",
           "Docker-Distribution-Api-Version", "WWW-Authenticate")


class Misbehaviour(enum.Enum):
    CUT = enum.auto()  # closes the connection halfway
    CUT_UNLESS_RANGE = enum.auto()
    IGNORE_RANGE = enum.auto()
    EARLIER_RANGE = enum.auto()
    CHANGE_BYTES = enum.auto()
    GZIP = enum.auto()  # encodes the body, although the request does not accept that
    GZIP_LABEL = enum.auto()  # only claims to
    SLOW_GZIP = enum.auto()  # encodes it, and pauses halfway
    EXPIRE_TOKENS = enum.auto()
    SLOW_START = enum.auto()  # waits for SLOW_START_SECONDS before it responds


# An HTTP status, another body, a host to redirect to, or an event for which the response waits halfway.
Fault = int | bytes | str | threading.Event | Misbehaviour


class Seen(NamedTuple):
    method: str
    path: str
    range: str | None
    authorization: str | None


class RegistryProxy(http.server.ThreadingHTTPServer):
    """A context manager. Like Docker Hub, it requires a bearer token, and gives one to anybody.

    A registry with `bearer` checks the tokens itself. Without `tokens`, the proxy needs none, like a storage service.
    """

    def __init__(self, registry: ImageRegistry, tokens: bool = True) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(registry.cert, registry.key)
        self.socket = self.context.wrap_socket(self.socket, server_side=True)
        self.registry = registry
        self.host = f"127.0.0.1:{self.server_port}"
        self.faults: dict[str, Fault | list[Fault]] = {}  # by a part of the path; a list has one for each request
        self.retry_after = 0
        self.needs_tokens = tokens
        self.tokens: set[str] = set()
        self.login: str | None = None  # if set, a token needs this Authorization header or refresh token
        self.paths: list[str] = []
        self.seen: list[Seen] = []
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *exception: object) -> None:
        self.shutdown()
        self.server_close()

    def requests(self, part: str) -> int:
        return sum(part in path for path in self.paths)

    def ranges(self, part: str) -> list[str | None]:
        return [request.range for request in self.seen if part in request.path]

    @contextlib.contextmanager
    def stalling(self, part: str) -> Iterator[None]:
        resume = self.faults[part] = threading.Event()
        try:
            yield
        finally:
            resume.set()

    def take_fault(self, path: str) -> Fault | None:
        fault = next((fault for part, fault in list(self.faults.items()) if part in path and fault != []), None)
        return fault.pop(0) if isinstance(fault, list) else fault


class _Handler(http.server.BaseHTTPRequestHandler):
    server: RegistryProxy

    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        self.server.seen.append(Seen(self.command, self.path, self.headers["Range"], self.headers["Authorization"]))
        fault = self.server.take_fault(self.path)
        status, headers, body = self.respond(fault)
        cut = fault is Misbehaviour.CUT or (fault is Misbehaviour.CUT_UNLESS_RANGE and not self.headers["Range"])
        with contextlib.suppress(OSError):  # the client may have been killed
            self.send_response(status)
            defaults = {"Content-Length": str(len(body)), "Retry-After": str(self.server.retry_after)}
            for name, value in (defaults | headers).items():
                self.send_header(name, value)
            self.end_headers()
            if self.command == "HEAD":
                return
            self.wfile.write(body[:len(body) // 2])
            if isinstance(fault, threading.Event):
                fault.wait()
            if fault is Misbehaviour.SLOW_GZIP:
                time.sleep(1)
            if not cut:
                self.wfile.write(body[len(body) // 2:])

    do_HEAD = do_POST = do_GET

    def respond(self, fault: Fault | None) -> Response:
        if isinstance(fault, int):
            return fault, {}, b""
        if isinstance(fault, str):
            return 307, {"Location": f"https://{fault}{self.path}"}, b""
        if fault is Misbehaviour.EXPIRE_TOKENS:
            self.server.tokens.clear()
        if fault is Misbehaviour.IGNORE_RANGE:
            del self.headers["Range"]
        if fault is Misbehaviour.EARLIER_RANGE and self.headers["Range"]:
            self.headers.replace_header("Range", "bytes=10-")
        if fault is Misbehaviour.SLOW_START:
            time.sleep(SLOW_START_SECONDS)
        status, headers, body = self.issue_token() if self.path.startswith("/token") else self.fetch()
        if fault is Misbehaviour.CHANGE_BYTES:
            body = body[:100] + bytes(byte ^ 1 for byte in body[100:104]) + body[104:]
        if fault in (Misbehaviour.GZIP, Misbehaviour.SLOW_GZIP, Misbehaviour.GZIP_LABEL):
            body = body if fault is Misbehaviour.GZIP_LABEL else gzip.compress(body)
            headers |= {"Content-Encoding": "gzip", "Content-Length": str(len(body))}
        if self.path == "/v2/" and "WWW-Authenticate" in headers:
            headers["WWW-Authenticate"] += ',scope="repository:placeholder:pull"'
        if isinstance(fault, bytes):
            return status, {"Content-Type": headers.get("Content-Type", "text/plain")}, fault
        return status, headers, body

    def issue_token(self) -> Response:
        form = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        fields = urllib.parse.parse_qs(form or urllib.parse.urlsplit(self.path).query)
        if self.server.login not in (None, self.headers["Authorization"], *fields.get("refresh_token", [])):
            return 401, {}, b'{"errors": [{"code": "UNAUTHORIZED", "message": "wrong login"}]}'
        registry = self.server.registry
        token = registry.token(fields.get("scope", [])) if registry.bearer else str(uuid.uuid4())
        self.server.tokens.add(token)
        return 200, {}, json.dumps({"access_token" if form else "token": token}).encode()

    def fetch(self) -> Response:
        registry, realm = self.server.registry, f"https://{self.server.host}/token"
        headers = {"Accept": ", ".join(self.headers.get_all("Accept", []))}
        if self.headers["Range"]:
            headers["Range"] = self.headers["Range"]
        if not self.server.needs_tokens:
            headers["Authorization"] = registry.authorization(self.path)
        elif self.headers.get("Authorization", "").removeprefix("Bearer ") in self.server.tokens:
            headers["Authorization"] = self.headers["Authorization"] if registry.bearer else f"Basic {BASIC}"
        elif not registry.bearer:
            return 401, {"WWW-Authenticate": f'Bearer realm="{realm}"'}, b""
        with contextlib.closing(http.client.HTTPSConnection(registry.host, context=registry.context)) as connection:
            connection.request(self.command, self.path, headers=headers)
            response = connection.getresponse()
            return response.status, {name: response.headers[name].replace(registry.realm, realm)
                                     for name in RELAYED if name in response.headers}, response.read()

    def log_message(self, format: str, *args: Any) -> None:
        pass
