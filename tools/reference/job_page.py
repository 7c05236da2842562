# SPDX-License-Identifier: Apache-2.0
"""Generates job-specification.md from the job schema, with the defaults that canonicalization fills in."""
from collections.abc import Iterator
from typing import Any

from hcl_keys import KEY_COLUMNS, Key, keys_of
from page_format import link, page, table
from product_facts import facts
from proto_schema import Schema, is_repeated, map_value

BlockPath = tuple[Key, ...]  # the nested blocks that lead from the job to a block

# lib/jobspec/job_blocks.cpp decodes these blocks without the schema, so they are documented by hand in the page's
# template.
HAND_DECODED = ("Constraint", "Affinity")


def block_paths(schema: Schema, message: Any, path: BlockPath = ()) -> Iterator[BlockPath]:
    for key in keys_of(schema, message):
        if key.block and key.block != message:
            yield (*path, key)
            yield from block_paths(schema, key.block, (*path, key))


def canonical_block(schema: Schema, path: BlockPath, job_type: str) -> Any:
    """Canonicalizes a job with an empty block at `path`. Returns that block, or None if it was merged into another."""
    job = block = schema.parse("drover.model.Job")
    if job_type:
        job.type = job_type
    for key in path:
        value = getattr(block, key.field.name)
        block = value[""] if map_value(key.field) else value.add() if is_repeated(key.field) else value
        block.SetInParent()
    block = schema.parse("drover.model.Job", facts("canonicalize", job.SerializeToString()))
    for key in path:
        if not is_repeated(key.field) and not block.HasField(key.field.name):
            return None
        value = getattr(block, key.field.name)
        block = value[""] if map_value(key.field) else value[0] if is_repeated(key.field) else value
    return block


class JobPage:
    def __init__(self, schema: Schema) -> None:
        self.schema = schema
        self.job = schema.api_message("Job")
        self.paths: dict[Any, list[BlockPath]] = {}  # the paths at which each message type occurs in a job
        # List the paths through a `group` block first. Canonicalization merges some job-level blocks into the groups,
        # so their defaults appear only there.
        for path in sorted(block_paths(schema, self.job), key=lambda path: (path[0].name != "group", len(path))):
            self.paths.setdefault(path[-1].block, []).append(path)

    def title(self, message: Any) -> str:
        """Returns a block's name, qualified by its parent if a less deeply nested block has the same name."""
        if message == self.job:
            return "job"
        path = self.paths[message][0]
        ambiguous = any(other != message and paths[0][-1].name == path[-1].name and len(paths[0]) <= len(path)
                        for other, paths in self.paths.items())
        return ".".join(key.name for key in path[-2 if ambiguous else -1:])

    def links(self, messages: set[Any]) -> str:
        return ", ".join(link(title, f"`{title}`") for title in sorted(map(self.title, messages)))

    def key_table(self, message: Any, path: BlockPath) -> str:
        defaults = canonical_block(self.schema, path, "")
        other_types = ("batch", "system", "sysbatch") if path else ()
        variants = {name: canonical_block(self.schema, path, name) for name in other_types}
        rows = [key.row(self.title(key.block) if key.block else "", defaults, variants)
                for key in keys_of(self.schema, message)]
        return table(KEY_COLUMNS, rows) if rows else "This block has no keys."

    def sections(self) -> Iterator[str]:
        yield f"Blocks: {self.links({self.job, *self.paths})}."
        yield "## `job`"
        yield self.key_table(self.job, ())
        for message in sorted(self.paths, key=lambda m: (self.title(m) not in ("group", "task"), self.title(m))):
            if message.name in HAND_DECODED:
                continue
            paths = self.paths[message]
            kept = next(path for path in paths if canonical_block(self.schema, path, "") is not None)
            names = sorted({path[-1].name for path in paths} - {kept[-1].name})
            parents = self.links({path[-1].field.containing_type for path in paths})
            yield f"## `{self.title(message)}`"
            yield " ".join([kept[-1].description(), f"Allowed in {parents}.",
                            *(f"`{name}` has the same keys." for name in names)])
            yield self.key_table(message, kept)


def job_page(schema: Schema) -> str:
    return page("job-specification.md", JobPage(schema).sections())
