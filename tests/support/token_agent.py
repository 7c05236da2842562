# SPDX-License-Identifier: Apache-2.0
"""An Agent whose HTTP requests and CLI commands carry an ACL token."""
import json
import ssl
import urllib.error
import urllib.request
from typing import Any, Optional

from drover import DEADLINE, Agent, ApiError


class TokenAgent(Agent):  # type: ignore[misc]
    token = ""  # the default ACL token; if it is empty, requests are anonymous
    tls_context: Optional[ssl.SSLContext] = None

    def request(self, method: str, path: str, body: Any = None, timeout: float = DEADLINE,
                token: Optional[str] = None) -> Any:
        payload = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        request = urllib.request.Request(self.address + path, payload, method=method)
        if secret := self.token if token is None else token:
            request.add_header("X-Nomad-Token", secret)
        try:
            with urllib.request.urlopen(request, timeout=timeout, context=self.tls_context) as response:
                data = response.read()
                return json.loads(data) if data and "json" in response.headers.get("Content-Type", "") else data
        except urllib.error.HTTPError as error:
            raise ApiError(error.code, error.read().decode(errors="replace")) from None

    def status(self, method: str, path: str, body: Any = None, token: Optional[str] = None) -> int:
        """Sends a request, and returns 200 if it succeeds or else its HTTP status."""
        try:
            self.request(method, path, body, token=token)
        except ApiError as error:
            return int(error.code)
        return 200

    def cli(self, *args: str, token: Optional[str] = None, **options: Any) -> Any:
        env = {"NOMAD_TOKEN": self.token if token is None else token}
        return super().cli(*args, env=env, timeout=DEADLINE, **options)
