# SPDX-License-Identifier: Apache-2.0
"""Fakes the instance metadata services and instance lists of AWS, Google Cloud and Azure."""
import http.server
import json
import os
import threading
import urllib.parse
from typing import Any, Iterable

QUERIES = {
    "aws": "provider=aws tag_key=role tag_value=server",
    "gce": "provider=gce tag_value=server",
    "azure": "provider=azure tag_name=role tag_value=server",
}
ENDPOINTS = ("AWS_ENDPOINT_URL", "AWS_EC2_METADATA_SERVICE_ENDPOINT", "CLOUDSDK_AUTH_TOKEN_HOST",
             "CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE", "STORAGE_EMULATOR_HOST", "ARM_ENDPOINT", "AZURE_AUTHORITY_HOST",
             "AZURE_POD_IDENTITY_AUTHORITY_HOST")
ROLE_KEY, ROLE_SECRET, TOKEN = "role-key", "role-secret", "instance-token"
METADATA: dict[str, object] = {
    "/latest/api/token": "session",
    "/latest/meta-data/placement/region": "eu-west-1",
    "/latest/meta-data/iam/security-credentials/": "role",
    "/latest/meta-data/iam/security-credentials/role": {
        "Code": "Success", "AccessKeyId": ROLE_KEY, "SecretAccessKey": ROLE_SECRET,
        "Expiration": "2200-01-01T00:00:00Z"},
    "/computeMetadata/v1/project/project-id": "project",
    "/computeMetadata/v1/instance/service-accounts/default/token": {"access_token": TOKEN, "expires_in": 3600},
    "/metadata/instance/compute/subscriptionId": "subscription",
    "/metadata/identity/oauth2/token": {"access_token": TOKEN, "expires_in": "3600"},
}


class FakeCloud(http.server.ThreadingHTTPServer):
    """Lists `addresses` for each of QUERIES. An agent with `environment` uses no other cloud or credentials."""

    def __init__(self, addresses: Iterable[str] = ()) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.addresses = list(addresses)
        host = f"127.0.0.1:{self.server_port}"
        inherited = (name for name in os.environ if name.startswith(("AWS_", "GOOGLE_", "ARM_", "AZURE_")))
        self.environment = {**dict.fromkeys(inherited, ""), **dict.fromkeys(ENDPOINTS, f"http://{host}"),
                            "GCE_METADATA_HOST": host, "HOME": "/nonexistent"}
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def respond(self, path: str, authorization: str) -> tuple[int, object]:
        if path in METADATA:
            return 200, METADATA[path]
        if path == "/" and f"Credential={ROLE_KEY}/" in authorization:
            items = "".join(f"<item><privateIpAddress>{ip}</privateIpAddress></item>" for ip in self.addresses)
            return 200, (f"<DescribeInstancesResponse><reservationSet><item><instancesSet>{items}"
                         "</instancesSet></item></reservationSet></DescribeInstancesResponse>")
        if authorization != f"Bearer {TOKEN}":
            return 401, ""
        if path == "/projects/project/aggregated/instances":
            return 200, {"items": {"zones/a": {"instances": [
                {"status": "RUNNING", "tags": {"items": ["server"]}, "networkInterfaces": [{"networkIP": ip}]}
                for ip in self.addresses]}}}
        if path == "/subscriptions/subscription/providers/Microsoft.Network/networkInterfaces":
            return 200, {"value": [{"tags": {"role": "server"},
                                    "properties": {"ipConfigurations": [{"properties": {"privateIPAddress": ip}}]}}
                                   for ip in self.addresses]}
        return 404, ""


class _Handler(http.server.BaseHTTPRequestHandler):
    server: FakeCloud

    def do_GET(self) -> None:  # noqa: N802
        status, body = self.server.respond(urllib.parse.urlsplit(self.path).path, self.headers.get("Authorization", ""))
        content = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_PUT = do_GET  # noqa: N815

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass
