# SPDX-License-Identifier: Apache-2.0
"""Generates agent-configuration.md from proto/agent/config.proto and the agent's default configuration."""
from collections.abc import Iterator
from typing import Any

from hcl_keys import KEY_COLUMNS, Key, keys_of
from page_format import code_list, page, table
from product_facts import facts
from proto_schema import Schema, SourceError, is_repeated


def sections(schema: Schema, path: str, parent: Key | None, defaults: Any, dev: Any) -> Iterator[str]:
    keys = keys_of(schema, defaults.DESCRIPTOR)
    unsupported = set(schema.option(parent.field, "agentconfig.unsupported_key") if parent else ())
    if unknown := unsupported - {key.name for key in keys}:
        raise SourceError(f"{path} marks unknown keys as unsupported: {sorted(unknown)}")
    unsupported |= {key.name for key in keys if schema.option(key.field, "agentconfig.unsupported")}
    supported = {f"{path}.{key.name}".lstrip("."): key for key in keys if key.name not in unsupported}

    yield f"{'###' if '.' in path else '##'} `{path}`\n\n{parent.description()}" if parent else "## Top level"
    yield table(KEY_COLUMNS, (key.row(name, defaults, {"`-dev`": dev}) for name, key in supported.items()))
    if unsupported:
        yield f"Unsupported: {code_list(sorted(unsupported))}."
    for name, key in supported.items():
        if key.block:
            nested = (schema.parse(key.block.full_name) if is_repeated(key.field) else getattr(config, key.field.name)
                      for config in (defaults, dev))
            yield from sections(schema, name, key, *nested)


def agent_config_page(schema: Schema) -> str:
    configs = (schema.parse("drover.agentconfig.AgentConfig", facts(name)) for name in ("default-config", "dev-config"))
    return page("agent-configuration.md", sections(schema, "", None, *configs))
