# SPDX-License-Identifier: Apache-2.0
"""A fake OIDC provider with discovery, PKCE login, tokens and userinfo. Tests can rotate its key and stop it."""
import base64
import hashlib
import json
import secrets
import subprocess
import tempfile
import threading
import time
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def decoded(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


class SigningKey:
    """An RS256 key that signs with the openssl command."""

    def __init__(self) -> None:
        self.id = secrets.token_hex(4)
        self.pem = self.openssl("genrsa", "2048")
        self.modulus = self.openssl("rsa", "-noout", "-modulus", stdin=self.pem).split(b"=")[1].strip()

    @staticmethod
    def openssl(*args: str, stdin: bytes = b"") -> bytes:
        return subprocess.run(["openssl", *args], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                              check=True).stdout

    def public_pem(self) -> str:
        return self.openssl("rsa", "-pubout", stdin=self.pem).decode()

    def public(self) -> dict[str, str]:
        return {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": self.id, "e": "AQAB",
                "n": encoded(bytes.fromhex(self.modulus.decode()))}

    def sign(self, claims: dict[str, Any]) -> str:
        head = {"alg": "RS256", "typ": "JWT", "kid": self.id}
        text = ".".join(encoded(json.dumps(part).encode()) for part in (head, claims))
        return text + "." + encoded(self.use("dgst", "-sha256", "-sign", stdin=text.encode()))

    def certificate(self) -> str:
        return self.use("req", "-x509", "-subj", "/CN=test", "-key").decode()

    def use(self, *args: str, stdin: bytes = b"") -> bytes:
        """Runs openssl with a file that holds the key as its last argument."""
        with tempfile.NamedTemporaryFile() as file:
            file.write(self.pem)
            file.flush()
            return self.openssl(*args, file.name, stdin=stdin)


class EdwardsKey(SigningKey):
    """An Ed25519 key."""

    def __init__(self) -> None:
        self.id = secrets.token_hex(4)
        self.pem = self.openssl("genpkey", "-algorithm", "ed25519")

    def public(self) -> dict[str, str]:
        der = self.openssl("pkey", "-pubout", "-outform", "DER", stdin=self.pem)
        return {"kty": "OKP", "crv": "Ed25519", "use": "sig", "kid": self.id, "x": encoded(der[-32:])}

    def sign(self, claims: dict[str, Any]) -> str:
        text = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "EdDSA", "kid": self.id}, claims))
        with tempfile.NamedTemporaryFile(buffering=0) as file:  # openssl cannot sign a pipe with Ed25519
            file.write(text.encode())
            return text + "." + encoded(self.use("pkeyutl", "-sign", "-rawin", "-in", file.name, "-inkey"))


class Provider:
    CLIENT, SECRET = "drover-cluster", "the client's secret"

    def __init__(self) -> None:
        self.key = SigningKey()
        self.people: dict[str, Any] = {}  # claims of the user who logs in
        self.user_info: dict[str, Any] | None = None  # by default, `people` with two groups
        self.signs_user_info = False
        self.secret_in_body = False  # the client is registered for client_secret_post, not client_secret_basic
        self.callback: dict[str, str] = {}  # overrides parameters of the redirect to the client
        self.failures: dict[str, list[int]] = {}  # statuses for the next requests, by path
        self.codes: dict[str, dict[str, str]] = {}  # parameters of pending logins, by authorization code
        self.asked: list[str] = []
        self.assertions: list[str] = []  # the client assertions received, for the test to verify
        self.server: ThreadingHTTPServer | None = None
        self.port = 0
        self.start()
        self.issuer = self.url  # the base of all announced URLs

    def start(self) -> None:
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                provider.answer(self, "")

            def do_POST(self) -> None:
                provider.answer(self, self.rfile.read(int(self.headers["Content-Length"])).decode())

            def log_message(self, *_: Any) -> None:
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        self.port = self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self) -> None:
        if self.server:
            self.server.shutdown()
            self.server.server_close()
        self.server = None

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def token(self, **claims: Any) -> str:
        """Returns a signed JWT that is valid for ten minutes."""
        now = int(time.time())
        return self.key.sign({"iss": self.issuer, "aud": self.CLIENT, "iat": now, "exp": now + 600, **claims})

    def answer(self, request: BaseHTTPRequestHandler, body: str) -> None:
        url = urllib.parse.urlparse(request.path)
        path = url.path.removeprefix(urllib.parse.urlparse(self.issuer).path)
        self.asked.append(path)
        fields = dict(urllib.parse.parse_qsl(body or url.query))
        status, where = 200, ""
        data: dict[str, Any] = {}
        if path == "/.well-known/openid-configuration":
            data = {"issuer": self.issuer, "jwks_uri": self.issuer + "/keys",
                    "authorization_endpoint": self.issuer + "/login", "token_endpoint": self.issuer + "/token",
                    "userinfo_endpoint": self.issuer + "/userinfo",
                    "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
                    "authorization_response_iss_parameter_supported": True}
        elif path == "/keys":
            data = {"keys": [self.key.public()]}
        elif path == "/login":  # always succeeds
            code = secrets.token_hex(8)
            self.codes[code] = fields
            status = 302
            where = fields["redirect_uri"] + "?" + urllib.parse.urlencode(
                {"code": code, "state": fields["state"], "iss": self.issuer, **self.callback})
        elif path == "/token":
            status, data = self.exchange(fields, request.headers.get("Authorization", ""))
        elif path == "/userinfo":
            data = self.user_info or {**self.people, "groups": ["staff", "builders"]}
        else:
            status = 404
        if self.failures.get(path):  # the request has taken effect, but its response is lost
            status, data = self.failures[path].pop(0), {}
        signed = path == "/userinfo" and self.signs_user_info
        text = (self.key.sign(data) if signed else json.dumps(data)).encode()
        request.send_response(status)
        if where:
            request.send_header("Location", where)
        request.send_header("Content-Type", "application/jwt" if signed else "application/json")
        request.send_header("Content-Length", str(len(text)))
        request.end_headers()
        request.wfile.write(text)

    def exchange(self, fields: dict[str, str], authorization: str) -> tuple[int, dict[str, Any]]:
        verifier = encoded(hashlib.sha256(fields.get("code_verifier", "").encode()).digest())
        basic = base64.b64decode(authorization.removeprefix("Basic ")).decode()
        client = [urllib.parse.unquote_plus(part) for part in basic.split(":")]
        if self.secret_in_body:
            client = [fields.get("client_id", ""), fields.get("client_secret", "")]
        if fields.get("client_assertion_type") == "urn:ietf:params:oauth:client-assertion-type:jwt-bearer":
            if authorization or "client_secret" in fields:
                return 400, {"error": "invalid_request", "error_description": "two authentication methods"}
            self.assertions.append(fields["client_assertion"])
        elif client != [self.CLIENT, self.SECRET]:
            return 401, {"error": "invalid_client"}
        begun = self.codes.pop(fields.get("code", ""), None)
        if (not begun or begun["code_challenge"] != verifier
                or begun["redirect_uri"] != fields["redirect_uri"]):
            return 400, {"error": "invalid_grant", "error_description": "no such code"}
        return 200, {"access_token": "x", "token_type": "Bearer",
                     "id_token": self.token(nonce=begun["nonce"], **self.people)}
