# SPDX-License-Identifier: Apache-2.0
"""Describes a schema field as a key of an HCL file: its name, type, default and description."""
import json
from typing import Any

from page_format import link, sentence
from proto_schema import Schema, SourceError, enum_name, is_repeated, map_value

KEY_COLUMNS = ("Key", "Type", "Default", "Description")
DURATION_UNITS = (("h", 3600 * 10**9), ("m", 60 * 10**9), ("s", 10**9), ("ms", 10**6), ("ns", 1))


def format_duration(ns: int) -> str:
    return next(f"{ns // size}{unit}" for unit, size in DURATION_UNITS if ns % size == 0) if ns else "0s"


def value_type(field: Any) -> str:
    if value := map_value(field):
        return f"map({value_type(value)})"
    if field.message_type:  # such a message only wraps a list, so report the list's type
        return value_type(field.message_type.fields[0])
    scalar = {field.TYPE_STRING: "string", field.TYPE_BOOL: "bool"}.get(field.type, "number")
    return f"list({scalar})" if is_repeated(field) else scalar


class Key:
    def __init__(self, schema: Schema, field: Any) -> None:
        hcl = schema.option(field, "model.hcl")
        self.field = field
        self.name: str = hcl.name or field.name
        self.kind = enum_name(hcl, "kind")
        self.block = (map_value(field) or field).message_type if self.kind == "HCL_BLOCK" else None
        self.is_duration = enum_name(schema.option(field, "model.as_json"), "kind").startswith("DURATION")
        comment = schema.comments.get(field.full_name, "")
        self.required = comment.endswith(" Required.")
        self._text, _, default = comment.removesuffix(" Required.").partition(" Default: ")
        self._stated_default = default.removesuffix(".")

    def description(self) -> str:
        return sentence(self._text, self.field.full_name)

    def type(self) -> str:
        if self.block:
            return "block, repeatable" if is_repeated(self.field) else "block"
        if self.is_duration:
            return "duration"
        return {"HCL_LABEL": "label", "HCL_ANY": "free-form block"}.get(self.kind) or value_type(self.field)

    def default(self, defaults: Any) -> str:
        """Returns the default stated in the field's .proto comment, or else its value in the message `defaults`."""
        if self.required:
            return "required"
        if self.kind != "HCL_ATTRIBUTE":
            return {"HCL_LABEL": "required", "HCL_MAP": "none"}.get(self.kind, "")
        value = getattr(defaults, self.field.name)
        literal = self._literal(value)
        stated = self._stated_default
        is_literal = stated.startswith("`") and stated.endswith("`") and "<" not in stated
        if value and is_literal and stated != literal:
            raise SourceError(f"{self.field.full_name} states the default {stated}, but the code sets {literal}")
        return stated or literal

    def _literal(self, value: Any) -> str:
        if is_repeated(self.field):
            value = list(value)
        elif self.is_duration:
            value = format_duration(value)
        return "none" if value in ("", []) else f"`{json.dumps(value).removesuffix('.0')}`"

    def row(self, section: str, defaults: Any, variants: dict[str, Any]) -> tuple[str, ...]:
        """Returns this key's table row. If the key is a block, its name links to `section`. `variants` maps the names
        of other modes to their defaults, which are listed where they differ from `defaults`."""
        usual = self.default(defaults)
        others: dict[str, list[str]] = {}
        for mode, message in variants.items():
            if (value := self.default(message)) != usual:
                others.setdefault(value, []).append(mode)
        default = "; ".join([usual, *(f"{', '.join(modes)}: {value}" for value, modes in others.items())])
        name = f"`{self.name}`"
        return link(section, name) if self.block else name, self.type(), default, self.description()


def keys_of(schema: Schema, message: Any) -> list[Key]:
    """Returns the label, attributes and blocks of a message, in that order."""
    keys = [key for field in message.fields if (key := Key(schema, field)).kind != "HCL_NONE"]
    return sorted(keys, key=lambda key: (key.kind != "HCL_LABEL", bool(key.block)))
