# SPDX-License-Identifier: Apache-2.0
"""Generates API objects in which every writable field of docs/reference/openapi.json has a non-zero value."""
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DOCUMENT = json.loads((Path(__file__).resolve().parents[2] / "docs/reference/openapi.json").read_text())
SECOND = 10**9
OMIT = object()  # as a field's value: leaves the field out

# By schema and field name, the values to use where validation would reject a generated one.
Overrides = dict[str, dict[str, Any]]


def omit(*fields: str) -> dict[str, Any]:
    return dict.fromkeys(fields, OMIT)


def sample(name: str, overrides: Overrides, **fields: Any) -> dict[str, Any]:
    """Returns an object of the named schema. `fields` overrides its own fields, but not those of nested objects."""
    properties = DOCUMENT["components"]["schemas"][name]["properties"]
    generated = {key: _value(key, schema, overrides) for key, schema in properties.items()
                 if not schema.get("readOnly") and key not in overrides.get(name, {}) | fields}
    return {key: value for key, value in (generated | overrides.get(name, {}) | fields).items() if value is not OMIT}


def _value(field: str, schema: Any, overrides: Overrides) -> Any:
    if alternatives := schema.get("allOf") or schema.get("anyOf"):
        return _value(field, alternatives[0], overrides)
    if "$ref" in schema:
        return sample(schema["$ref"].rpartition("/")[2], overrides)
    if "items" in schema:
        return [_value(field, schema["items"], overrides)]
    if "additionalProperties" in schema:
        return {"key": _value(field, schema["additionalProperties"], overrides)}
    if "x-unit" in schema:
        return 7 * SECOND
    return schema.get("example") or {"boolean": True, "integer": 7}.get(schema.get("type"), field.lower())


def differences(written: Any, read: Any, path: str = "") -> Iterator[str]:
    """Describes each written value that was not read back. Servers may add fields, and append to lists of objects."""
    if isinstance(written, dict) and isinstance(read, dict):
        for key, value in written.items():
            yield from differences(value, read.get(key), f"{path}.{key}")
    elif isinstance(read, list) and len(read) >= len(written) > 0 and isinstance(written[0], dict):
        for index, value in enumerate(written):
            yield from differences(value, read[index], f"{path}[{index}]")
    elif written != read:
        yield f"{path}: wrote {written!r}, read {read!r}"
