# SPDX-License-Identifier: Apache-2.0
"""A recording proxy in front of the real Consul that fakes what Consul 1.7.3 lacks: JWT login, ingress gateways,
transparent proxy mode and the list of supported Envoy versions. Stopping it makes a running Consul unreachable.
"""
import base64
import contextlib
import http.client
import json
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple

from consul import READ_POLICY, Consul
from ports import free_ports

ENVOY_VERSION = "1.31.2"
REGISTER = "/v1/agent/service/register"


class Request(NamedTuple):
    method: str
    path: str  # with the query
    token: str
    body: bytes


class Response(NamedTuple):
    status: int
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()


class FakeConsulProxy:
    def __init__(self, test: unittest.TestCase, consul: Consul) -> None:
        self.consul = consul
        self.port, = free_ports(1)
        self.requests: list[Request] = []
        self.logins: dict[str, dict[str, Any]] = {}  # JWT claims by Consul token, until logout
        self._accessors: dict[str, str] = {}
        self._server: ThreadingHTTPServer | None = None
        test.addCleanup(self.stop)
        self.start()

    def start(self) -> None:
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            def handle(self) -> None:
                # Tests kill the agent or Consul in mid-request. The survivor just sees a closed connection.
                with contextlib.suppress(OSError, http.client.HTTPException):
                    super().handle()

            def relay(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                response = proxy.respond(Request(self.command, self.path, self.headers.get("X-Consul-Token", ""), body))
                if self.server is not proxy._server:
                    return
                self.send_response_only(response.status)
                for name, value in (*response.headers, ("Content-Length", str(len(response.body)))):
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(response.body)

            do_GET = do_PUT = do_POST = do_DELETE = relay

        self._server = ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        self._server.socket.listen(128)
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self) -> None:
        server, self._server = self._server, None
        if server:
            server.shutdown()
            server.server_close()

    def tokens_used(self, path: str) -> set[str]:
        return {request.token for request in self.requests if request.path.partition("?")[0] == path}

    def bodies(self, path: str) -> list[Any]:
        """Returns the JSON that clients sent to this path, oldest first."""
        return [json.loads(request.body) for request in self.requests if request.path == path]

    def respond(self, request: Request) -> Response:
        """Records and handles one request. Subclasses override this to inject errors."""
        self.requests.append(request)
        if request.path == "/v1/acl/login":
            return self._login(json.loads(request.body))
        if request.path == "/v1/acl/logout":
            return self._logout(request.token)
        if request.path == "/v1/config" and json.loads(request.body)["Kind"] == "ingress-gateway":
            return Response(200, b"true")
        if request.path == REGISTER:
            request = request._replace(body=_without_newer_features(request.body))
        response = self._forward(request)
        if request.path == "/v1/agent/self" and response.status == 200:
            agent = dict(json.loads(response.body), xDS={"SupportedProxies": {"envoy": [ENVOY_VERSION]}})
            return response._replace(body=json.dumps(agent).encode())
        return response

    def _forward(self, request: Request) -> Response:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.consul.port)) as connection:
            connection.request(request.method, request.path, request.body, {"X-Consul-Token": request.token})
            response = connection.getresponse()
            headers = tuple(pair for pair in response.getheaders() if pair[0].startswith(("X-Consul-", "Content-Type")))
            return Response(response.status, response.read(), headers)

    def _login(self, login: dict[str, Any]) -> Response:
        """Creates a real token: a service identity for a service, read access for a task. Checks no signature."""
        if login["AuthMethod"] != "nomad-workloads":
            return Response(403, b"unknown auth method")
        claims = json.loads(base64.urlsafe_b64decode(login["BearerToken"].split(".")[1] + "=="))
        service = claims.get("nomad_service")
        grant = {"ServiceIdentities": [{"ServiceName": service}]} if service else {"Policies": [{"Name": READ_POLICY}]}
        response = self._forward(Request("PUT", "/v1/acl/token", self.consul.token, json.dumps(grant).encode()))
        if response.status == 200:
            token = json.loads(response.body)
            self._accessors[token["SecretID"]] = token["AccessorID"]
            self.logins[token["SecretID"]] = claims
        return response

    def _logout(self, token: str) -> Response:
        if token not in self.logins:
            return Response(403, b"ACL not found")
        response = self._forward(Request("DELETE", f"/v1/acl/token/{self._accessors[token]}", self.consul.token, b""))
        if response.status == 200:
            self.logins.pop(token, None)
        return response


def _without_newer_features(registration: bytes) -> bytes:
    """Turns an ingress gateway into a plain service, and a transparent proxy into a plain sidecar."""
    service = json.loads(registration)
    if service.get("Kind") == "ingress-gateway":
        del service["Kind"], service["Proxy"]
    elif service.get("Proxy", {}).get("Mode") == "transparent":
        del service["Proxy"]["Mode"], service["Proxy"]["TransparentProxy"]
    return json.dumps(service).encode()
