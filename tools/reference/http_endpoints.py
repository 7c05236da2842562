# SPDX-License-Identifier: Apache-2.0
"""Joins the descriptions in endpoints/*.toml with the route tables in app/api/routes and the RPCs' policies."""
import re
import tomllib
from dataclasses import dataclass, field
from typing import Any

from page_format import code_list, sentence
from proto_schema import HERE, ROOT, Schema, SourceError

COMMON_PARAMETERS = tomllib.loads((HERE / "common_parameters.toml").read_text())
ROUTE_ROW = re.compile(r'\{\s*"([A-Z]+|\*)",\s*"(/[^"]*)",\s*((?:[^,}(]|\([^)]*\))+)(?:,\s*"([^"]+)")?')
STUB_HANDLER = re.compile(r"void (\w+)\([^)]*\) \{\s*\w+->fail\(\s*501")
PARAMETER_USE = re.compile(r'(?:\.param(?:s|_or)?\(|read_(?:flag|int)\(\w+, )"([\w-]+)"')
SPECIAL_CALLERS = {"open": "none", "management": "a management token", "workload": "a workload identity"}


@dataclass
class Routes:
    # The required ACL capability by "METHOD /pattern"; empty if the route leaves authorization to the servers.
    capabilities: dict[str, str]
    unsupported: list[str]  # the patterns that respond with 501
    parameters: set[str]  # the query parameters that handlers read


@dataclass
class Endpoint:
    """One documented HTTP endpoint. README.md explains the fields that come from the TOML files."""
    section: str
    method: str
    path: str
    summary: str = ""
    route: str = ""
    rpc: str = ""
    acl: str = ""
    acl_also: str = ""
    request: str = ""
    response: str = ""
    status: int = 200
    other: dict[str, Any] = field(default_factory=dict)
    query: dict[str, Any] = field(default_factory=dict)
    header: dict[str, Any] = field(default_factory=dict)
    # ACL capabilities, any one of which grants access; empty if the endpoint's rule is more complex.
    capabilities: list[str] = field(default_factory=list)
    common: list[str] = field(default_factory=list)  # the groups in COMMON_PARAMETERS that the endpoint accepts


def read_routes() -> Routes:
    source = "".join(path.read_text() for path in sorted(ROOT.glob("app/api/routes/*.cpp")) if "_test" not in path.name)
    stubs = {"not_supported", *STUB_HANDLER.findall(source)}
    routes = Routes({}, [], set(PARAMETER_USE.findall(source)))
    for method, pattern, handler, capability in ROUTE_ROW.findall(source):
        pattern = pattern.replace("**", "*")
        if handler in stubs:
            routes.unsupported.append(pattern)
        else:
            routes.capabilities[f"{method} {pattern}"] = capability
    return routes


def describe_acl(endpoint: Endpoint, required: str) -> None:
    if required in ("", "each"):
        raise SourceError(f"{endpoint.method} {endpoint.path} needs `acl`, since no capability is declared for it")
    names = [name for name in required.split("|") if name != "client"]
    endpoint.acl = " or ".join(SPECIAL_CALLERS.get(name, f"`{name}`") for name in names)
    if endpoint.acl_also:
        endpoint.acl += f"; also {endpoint.acl_also}"
    else:
        endpoint.capabilities = [name for name in names if name not in SPECIAL_CALLERS]


def complete(endpoint: Endpoint, schema: Schema, routes: Routes) -> None:
    """Checks an endpoint's descriptions and adds the facts that the code declares."""
    name = f"{endpoint.method} {endpoint.path}"
    sentence(endpoint.summary, name)
    for parameter, spec in (endpoint.query | endpoint.header).items():
        sentence(spec.get("description", ""), f"the parameter {parameter} of {name}")
    endpoint.route = endpoint.route or re.sub(r"\{\w+\}", "*", name)
    if endpoint.route not in routes.capabilities:
        raise SourceError(f"{name} is described, but app/api/routes has no such route")
    required = routes.capabilities[endpoint.route]
    if endpoint.rpc or endpoint.path.startswith(("/v1/client/", "/v1/job")):
        endpoint.common.append("scope")
    if endpoint.rpc:
        rpc = schema.rpc(endpoint.rpc)
        required = required or schema.option(rpc, "cluster.policy").right
        if "query" in rpc.input_type.fields_by_name:
            endpoint.common += ["read", "list"] if endpoint.response.startswith("[") else ["read"]
    if not endpoint.acl:
        describe_acl(endpoint, required)


def read_endpoints(schema: Schema, routes: Routes) -> list[Endpoint]:
    endpoints = []
    for file in sorted(HERE.glob("endpoints/*.toml")):
        entries = tomllib.loads(file.read_text())
        title = entries.pop("title")
        for name, entry in entries.items():
            method, path = name.split()
            endpoints.append(Endpoint(title, method, path, **entry))
            complete(endpoints[-1], schema, routes)
    missing = routes.capabilities.keys() - {endpoint.route for endpoint in endpoints}
    missing |= routes.parameters.difference(*COMMON_PARAMETERS.values(), *(endpoint.query for endpoint in endpoints))
    if missing:
        raise SourceError(f"tools/reference/endpoints does not describe {code_list(sorted(missing))}")
    return endpoints
