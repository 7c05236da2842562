# SPDX-License-Identifier: Apache-2.0
"""Calls an agent's HTTP API and validates each request and response against docs/reference/openapi.json."""
import contextlib
import http.client
import json
import urllib.parse
from collections.abc import Callable
from typing import Any

import jsonschema  # type: ignore[import-untyped]

from api_samples import DOCUMENT
from drover import DEADLINE

OPERATIONS = {f"{method.upper()} {path}": operation
              for path, methods in DOCUMENT["paths"].items() for method, operation in methods.items()}
WEBSOCKET_HEADERS = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
                     "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA=="}
# The prefixes of the paths at which PUT and DELETE write nothing to the log.
NO_WRITE = ("/v1/runs/node-sizes",
            "/v1/acl/identity/", "/v1/acl/oidc/auth-url", "/v1/agent/", "/v1/client/",
            "/v1/operator/snapshot/preview",
            "/v1/jobs/parse", "/v1/operator/raft/transfer-leadership", "/v1/system/reconcile/", "/v1/validate/")
# The suffixes of the paths that return an index although they may change nothing.
MAY_NOT_WRITE = ("/migration/release", "/plan", "/search", "/search/fuzzy", "/statuses", "/system/gc",
                 "/namespaces/check", "/snapshot/finish", "/volumes/snapshot")


def strict(schema: Any) -> Any:
    """Converts an OpenAPI schema to a JSON Schema that also rejects undocumented properties."""
    if isinstance(schema, list):
        return [strict(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    result = {key: strict(value) for key, value in schema.items()}
    if "properties" in result:
        result["additionalProperties"] = False
    return {"if": {"type": "null"}, "else": result} if result.get("nullable") else result


COMPONENTS = strict(DOCUMENT["components"])


def schema_errors(value: Any, schema: Any) -> list[str]:
    validator = jsonschema.Draft7Validator({"allOf": [strict(schema)], "components": COMPONENTS})
    return [f"{error.json_path}: {error.message}" for error in validator.iter_errors(value)]


def resolve(item: Any) -> Any:
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].split("/")[-2:]
    return DOCUMENT["components"][kind][name]


def first_value(stream: Any, on_heartbeat: Callable[[], object]) -> Any:
    """Returns the first value of a JSON stream that is not a heartbeat."""
    data = b""
    while byte := stream.read(1):
        data += byte
        if byte == b"}":
            with contextlib.suppress(json.JSONDecodeError):
                if value := json.loads(data):
                    return value
                data = b""
                on_heartbeat()
    raise AssertionError(f"the stream ended without a value: {data!r}")


def policy_granting(capability: str) -> str:
    rule, _, name = capability.rpartition(":")
    grant = f'capabilities = ["{name}"]'
    if rule == "variables":
        return f'namespace "*" {{ variables {{ path "*" {{ {grant} }} }} }}'
    if not rule:
        return f'namespace "*" {{ {grant} }}'
    return f"{rule} {{ {grant} }}" if rule in ("operator", "sentinel") else f'{rule} {{ policy = "{name}" }}'


class OpenApiClient:
    def __init__(self, agent: Any) -> None:
        self.agent = agent
        self.ids: dict[str, str] = {}  # the values to substitute for {placeholders} in request paths
        self.succeeded: set[str] = set()  # the operations that have returned success, as keys of OPERATIONS
        self.tokens: dict[str, str] = {}  # cached ACL tokens, by the capability that each grants
        self.last_write = 1  # the index of the latest write
        # Called at each heartbeat of a streaming response. A test can use it to make an idle stream send data.
        self.on_heartbeat: Callable[[], object] = lambda: None

    def token_for(self, operation: Any) -> str:
        """Returns a token that has only the capability documented for the operation. If no capability is listed,
        returns the management token, or "" if the operation needs no token."""
        if "x-capabilities" not in operation:
            return "" if operation["description"] == "ACL: none." else str(self.agent.token)
        capability = operation["x-capabilities"][-1]
        if capability not in self.tokens:
            name = capability.replace(":", "-")
            self.agent.put(f"/v1/acl/policy/{name}", {"Name": name, "Rules": policy_granting(capability)})
            token = self.agent.put("/v1/acl/token", {"Type": "client", "Policies": [name]})
            self.tokens[capability] = token["SecretID"]
        return self.tokens[capability]

    def call(self, request: str, body: Any = None, status: int = 200, headers: dict[str, str] | None = None) -> Any:
        """Sends a request such as "GET /v1/job/{job_id}?stale=true", and returns the validated response body."""
        name, _, query = request.partition("?")
        operation = OPERATIONS[name]
        parameters = {item["name"]: item for item in map(resolve, operation["parameters"]) if item["in"] == "query"}
        required = {key for key, item in parameters.items() if item.get("required")}
        assert required <= set(urllib.parse.parse_qs(query)) <= set(parameters), f"{request}: wrong parameters"
        if body is None:
            assert not operation.get("requestBody", {}).get("required"), f"{request}: the body is not optional"
        elif not isinstance(body, bytes):
            errors = schema_errors(body, operation["requestBody"]["content"]["application/json"]["schema"])
            assert not errors, f"{request}: invalid request: {errors}"
            body = json.dumps(body).encode()

        method, target = request.format(**self.ids).split()
        headers = {"X-Nomad-Token": self.token_for(operation), **(headers or {})}
        with contextlib.closing(http.client.HTTPConnection(self.agent.ip, self.agent.http, DEADLINE)) as connection:
            connection.request(method, target, body, {**headers, **(WEBSOCKET_HEADERS if status == 101 else {})})
            response = connection.getresponse()
            assert response.status == status, f"{request}: status {response.status}: {response.read()!r}"
            responses = operation["responses"]
            if status < 400:
                self.succeeded.add(name)
                self._check_index(name, response)
            key = str(status) if status < 400 or str(status) in responses else "default"
            return self._read_body(request, response, resolve(responses[key]))

    def _check_index(self, name: str, response: http.client.HTTPResponse) -> None:
        method, path = name.split()
        if method == "GET" or path.startswith(NO_WRITE):
            return
        indexes = [int(value) for value in response.headers.get_all("X-Nomad-Index", [])]
        assert len(indexes) == 1, f"{name}: expected one X-Nomad-Index, found {indexes}"
        if not path.endswith(MAY_NOT_WRITE):
            assert indexes[0] > self.last_write, f"{name}: index {indexes[0]} follows {self.last_write}"
            self.last_write = indexes[0]

    def _read_body(self, request: str, response: http.client.HTTPResponse, documented: Any) -> Any:
        if "content" not in documented:
            assert not response.read(), f"{request}: the response has an undocumented body"
            return None
        media_type = response.headers.get_content_type()
        assert media_type in documented["content"], f"{request}: undocumented media type {media_type}"
        if media_type != "application/json":
            return response.read()
        value = first_value(response, self.on_heartbeat) if documented.get("x-stream") else json.load(response)
        errors = schema_errors(value, documented["content"][media_type]["schema"])
        assert not errors, f"{request}: invalid response: {errors}"
        assert value != [], f"{request}: an empty list does not exercise the schema"
        return value
