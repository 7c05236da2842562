# SPDX-License-Identifier: Apache-2.0
"""Generates acl-capabilities.md from the tables of lib/acl and the descriptions in capabilities.toml."""
import tomllib
from collections.abc import Iterator

from hcl_keys import keys_of
from page_format import code_list, page, sentence, table
from product_facts import facts
from proto_schema import HERE, Schema, SourceError


def section(rule: str, descriptions: dict[str, str], lines: list[list[str]]) -> Iterator[str]:
    levels = {name: grants for kind, name, *grants in lines if kind == "level"}
    capabilities = {name: grants for kind, name, *grants in lines if kind == "capability"}
    if unknown := descriptions.keys() - capabilities.keys() - {"about"}:
        raise SourceError(f"capabilities.toml describes unknown {rule} capabilities: {sorted(unknown)}")
    rows = []
    for name, grants in capabilities.items():
        granting = [level for level in levels if name in levels[level]]
        if levels and not granting and name in ("list", "write"):
            # ACL rules that have no `capabilities` list share one set of capability names. Skip the names that none of
            # this rule's policy levels grants.
            continue
        text = sentence(descriptions.get(name, ""), f"the {rule} capability {name}")
        if implied := [other for other in grants if other != name]:
            text += f" Implies {code_list(implied)}."
        rows.append((f"`{name}`", code_list(granting) or "none", text))
    yield f"## `{rule}`"
    yield sentence(descriptions.get("about", ""), f"the {rule} rule")
    yield table(("Capability", "Granted by `policy`", "Description"), rows)


def acl_page(schema: Schema) -> str:
    descriptions = tomllib.loads((HERE / "capabilities.toml").read_text())
    rules: dict[str, list[list[str]]] = {}
    for rule, *rest in map(str.split, facts("capabilities").decode().splitlines()):
        rules.setdefault(rule, []).append(rest)
    if missing := {key.name for key in keys_of(schema, schema.api_message("PolicyRules"))} - rules.keys():
        raise SourceError(f"reference_facts.cpp lacks the rules {sorted(missing)}")
    return page("acl-capabilities.md",
                (text for rule, lines in rules.items() for text in section(rule, descriptions.get(rule, {}), lines)))
