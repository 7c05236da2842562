# SPDX-License-Identifier: Apache-2.0
"""Generates openapi.json. The schemas follow the encoding rules of lib/model/json."""
import json
import re
from typing import Any

from hcl_keys import Key
from http_endpoints import COMMON_PARAMETERS, Endpoint
from proto_schema import Schema, SourceError, enum_name, is_repeated, map_value

Json = dict[str, Any]

INLINE_WIDTH = 160
REASON_HEADER: Json = {
    "description": "Identifies an error that a client may want to handle; other errors have no such header. "
                   "http-api.md lists the values. Ignore a value that you do not know.",
    "schema": {"type": "string", "example": "no-leader"},
}
NANOSECONDS: Json = {"type": "integer", "format": "int64", "x-unit": "nanoseconds"}
TIME_SCHEMAS: dict[str, Json] = {
    "DURATION": NANOSECONDS,
    "DURATION_BOTH": {"anyOf": [NANOSECONDS, {"type": "string"}]},
    "DURATION_TEXT": {"type": "string", "example": "1h30m0s"},
    "TIME": {"type": "string", "format": "date-time", "nullable": True},
}


def reference(kind: str, name: str) -> Json:
    return {"$ref": f"#/components/{kind}/{name}"}


def extend(schema: Json, **keywords: Any) -> Json:
    """Adds keywords to a schema. OpenAPI 3.0 ignores the siblings of $ref, so a reference is wrapped first."""
    return ({"type": "object", "allOf": [schema]} if "$ref" in schema else schema) | keywords


class Builder:
    def __init__(self, schema: Schema) -> None:
        self.schema = schema
        self.components: Json = {}
        self.messages: dict[str, Any] = {}  # by component name

    def message(self, message: Any) -> Json:
        if message.full_name == "drover.model.Value":
            return {"nullable": True}
        if self.schema.option(message, "model.json_inline"):
            return self.field(message.fields[0])
        name = message.full_name.removeprefix(message.file.package).replace(".", "")
        if name not in self.messages:
            self.messages[name] = message
            self.components[name] = {"type": "object", "properties": self.properties(message)}
        if self.messages[name] != message:
            raise SourceError(f"two messages of the HTTP API are named {name}")
        if self.schema.option(message, "model.json_null_when_empty"):
            return extend(reference("schemas", name), nullable=True)
        return reference("schemas", name)

    def field(self, field: Any) -> Json:
        if value := map_value(field):
            return {"type": "object", "additionalProperties": self.field(value)}
        scalars: dict[int, Json] = {
            field.TYPE_BOOL: {"type": "boolean"},
            field.TYPE_STRING: {"type": "string"},
            field.TYPE_BYTES: {"type": "string", "format": "byte", "nullable": True},
            field.TYPE_DOUBLE: {"type": "number", "format": "double"},
        }
        kind = enum_name(self.schema.option(field, "model.as_json"), "kind")
        if field.message_type:
            item = self.message(field.message_type)
        else:
            item = TIME_SCHEMAS.get(kind, scalars.get(field.type, {"type": "integer", "format": "int64"}))
        return {"type": "array", "items": item} if is_repeated(field) else item

    def properties(self, message: Any) -> Json:
        result: Json = {}
        for field in message.fields:
            options = self.schema.option(field, "model.as_json")
            if enum_name(options, "only") == "VIEW_NOWHERE":
                continue
            if options.embedded:
                result |= self.properties(field.message_type)
                continue
            value = self.field(field)
            can_be_unset = is_repeated(field) or field.message_type or field.containing_oneof
            if can_be_unset and enum_name(options, "empty") not in ("OMIT", "EMPTY_LIST"):
                value = extend(value, nullable=True)
            if self.schema.option(field, "model.server_set"):
                value = extend(value, readOnly=True)
            key = Key(self.schema, field)
            if key.kind != "HCL_NONE" and self.schema.comments.get(field.full_name):
                value = extend(value, description=re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", key.description()))
            result[field.json_name] = value
        return result

    def named_type(self, name: str) -> Json:
        if name.endswith("?"):
            return extend(self.named_type(name[:-1]), nullable=True)
        if name.startswith("["):
            return {"type": "array", "items": self.named_type(name[1:-1])}
        if name in ("boolean", "integer", "string"):
            return {"type": name}
        return self.message(self.schema.api_message(name))

    def content(self, body: str) -> Json:
        names = body.removeprefix("stream ").split(" | ")
        result: Json = {}
        if schemas := [self.named_type(name) for name in names if "/" not in name]:
            result["application/json"] = {"schema": schemas[0] if len(schemas) == 1 else {"anyOf": schemas}}
        return result | {name: {"schema": {"type": "string", "format": "binary"}} for name in names if "/" in name}

    def response(self, body: str, description: str) -> Json:
        if body.startswith("stream "):
            return {"description": "A stream of values.", "x-stream": True, "content": self.content(body)}
        return {"description": description, **({"content": self.content(body)} if body else {})}

    def parameter(self, name: str, location: str, spec: Json) -> Json:
        schema = self.named_type(spec["type"]) | {key: spec[key] for key in ("default",) if key in spec}
        return {"name": name, "in": location, "schema": schema,
                **{key: spec[key] for key in ("required", "description") if key in spec}}

    def operation(self, endpoint: Endpoint) -> Json:
        path = {name: {"type": "string", "required": True} for name in re.findall(r"\{(\w+)\}", endpoint.path)}
        parameters = [self.parameter(name, location, spec) for location, specs in
                      (("path", path), ("query", endpoint.query), ("header", endpoint.header))
                      for name, spec in specs.items()]
        parameters += [reference("parameters", name) for group in endpoint.common for name in COMMON_PARAMETERS[group]]
        if endpoint.response == "websocket":
            responses = {"101": self.response("", "The connection is upgraded to a WebSocket.")}
        else:
            responses = {str(endpoint.status): self.response(endpoint.response, "Success.")}
        for status, other in endpoint.other.items():
            responses[status] = self.response(other["response"], other["description"])
        words = re.findall(r"[a-z]+", endpoint.path.removeprefix("/v1").replace("{", "by-"))
        result: Json = {
            "operationId": endpoint.method.lower() + "".join(map(str.title, words)),
            "tags": [endpoint.section],
            "summary": endpoint.summary,
            "description": f"ACL: {endpoint.acl}.",
            "parameters": parameters,
            "responses": responses | {"default": reference("responses", "Error")},
        }
        if endpoint.capabilities:
            result["x-capabilities"] = endpoint.capabilities
        if request := endpoint.request:
            result["requestBody"] = {"required": request[-1] != "?", "content": self.content(request.rstrip("?"))}
        return result


def dump(value: Any, indent: str = "") -> str:
    """Formats JSON with each short value on one line, which keeps diffs readable."""
    text = json.dumps(value)
    if len(text) <= INLINE_WIDTH or isinstance(value, str):
        return text
    inner = indent + "  "
    if isinstance(value, dict):
        lines = [f"{inner}{json.dumps(key)}: {dump(item, inner)}" for key, item in value.items()]
    else:
        lines = [inner + dump(item, inner) for item in value]
    return text[0] + "\n" + ",\n".join(lines) + "\n" + indent + text[-1]


def openapi_document(schema: Schema, endpoints: list[Endpoint]) -> str:
    builder = Builder(schema)
    paths: Json = {}
    for endpoint in endpoints:
        paths.setdefault(endpoint.path, {})[endpoint.method.lower()] = builder.operation(endpoint)
    return dump({
        "openapi": "3.0.0",
        "info": {"title": "drover HTTP API", "version": "1", "license": {"name": "Apache-2.0"},
                 "description": "Generated by tools/reference. http-api.md explains the conventions."},
        "servers": [{"url": "http://127.0.0.1:4646"}],
        "security": [{"token": []}, {"bearer": []}, {}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "apiKey", "in": "header", "name": "X-Nomad-Token"},
                                "bearer": {"type": "http", "scheme": "bearer"}},
            "parameters": {name: builder.parameter(name, "query", spec)
                           for group in COMMON_PARAMETERS.values() for name, spec in group.items()},
            "responses": {"Error": {"description": "An error message.",
                                    "headers": {"X-Drover-Error-Reason": REASON_HEADER},
                                    "content": {"text/plain": {"schema": {"type": "string"}}}}},
            "schemas": dict(sorted(builder.components.items())),
        },
    }) + "\n"
