# SPDX-License-Identifier: Apache-2.0
"""Generates http-api.md."""
import json
from collections.abc import Iterator
from typing import Any

from http_endpoints import COMMON_PARAMETERS, Endpoint, Routes
from page_format import code_list, link, page, table


def parameter_table(parameters: dict[str, Any]) -> str:
    def default(spec: dict[str, Any]) -> str:
        if "default" in spec:
            return f"`{json.dumps(spec['default'])}`"
        return "required" if spec.get("required") else "none"

    return table(("Parameter", "Type", "Default", "Description"),
                 ((f"`{name}`", spec["type"].replace("[string]", "string, repeatable"), default(spec),
                   spec["description"]) for name, spec in parameters.items()))


def body_text(body: str) -> str:
    if " | " in body:
        return " or ".join(map(body_text, body.split(" | ")))
    if body.endswith("?"):
        return f"{body_text(body[:-1])} or null"
    if body.startswith("["):
        return f"array of `{body[1:-1]}`"
    if body.startswith("stream "):
        return f"stream of `{body.removeprefix('stream ')}`"
    return {"": "empty", "websocket": "a WebSocket connection"}.get(body, f"`{body}`")


def entry(endpoint: Endpoint) -> Iterator[str]:
    items = [f"ACL: {endpoint.acl}"]
    if request := endpoint.request:
        items.append(f"Request: {body_text(request.rstrip('?'))}{' (optional)' if request.endswith('?') else ''}")
    items.append(f"Response{'' if endpoint.status == 200 else f' {endpoint.status}'}: {body_text(endpoint.response)}")
    items += [f"Response {status}: {body_text(other['response'])}. {other['description']}"
              for status, other in endpoint.other.items()]
    items += [f"Header `{name}`: {spec['description']}" for name, spec in endpoint.header.items()]
    yield f"### `{endpoint.method} {endpoint.path}`"
    yield endpoint.summary
    yield "\n".join(f"- {item}" for item in items)
    if endpoint.query:
        yield parameter_table(endpoint.query)


def http_page(endpoints: list[Endpoint], routes: Routes) -> str:
    titles = dict.fromkeys(endpoint.section for endpoint in endpoints)
    parts = [parameter_table({name: spec for group in COMMON_PARAMETERS.values() for name, spec in group.items()}),
             "## Endpoints", "\n".join(f"- {link(title)}" for title in titles),
             f"Other requests to these Nomad paths receive status 501: {code_list(sorted(routes.unsupported))}."]
    for title in titles:
        parts += [f"## {title}", *(text for one in endpoints if one.section == title for text in entry(one))]
    return page("http-api.md", parts)
