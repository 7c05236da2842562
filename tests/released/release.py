# SPDX-License-Identifier: Apache-2.0
"""Reads a release's fixtures, and compares its recorded API responses with current ones."""
import json
import tarfile
from pathlib import Path
from typing import Any, Iterator, NamedTuple

ROOT = Path(__file__).resolve().parent
PLACE = "/tmp/drover-released"  # fixtures must be extracted here, because their data contains this path
ABSENT = "<absent>"


class Difference(NamedTuple):
    # Where the values differ: the response's name, followed by object keys and list indexes. Objects in a top-level
    # list are identified by ID instead of by index.
    path: str
    recorded: Any
    current: Any


def _compare(path: str, recorded: Any, current: Any) -> Iterator[Difference]:
    if isinstance(recorded, dict) and isinstance(current, dict):
        for key, value in recorded.items():
            yield from _compare(f"{path}.{key}", value, current.get(key, ABSENT))
    elif isinstance(recorded, list) and isinstance(current, list):
        yield from _compare_items(path, dict(enumerate(recorded)), dict(enumerate(current)))
    elif recorded != current:
        yield Difference(path, recorded, current)


def _compare_items(path: str, recorded: dict[Any, Any], current: dict[Any, Any]) -> Iterator[Difference]:
    for key in recorded | current:
        yield from _compare(f"{path}.{key}", recorded.get(key, ABSENT), current.get(key, ABSENT))


def _by_id(objects: list[Any]) -> dict[Any, Any]:
    indexed = {one.get("ID", position): one for position, one in enumerate(objects)}
    assert len(indexed) == len(objects), f"duplicate IDs in {objects}"
    return indexed


class Release:
    def __init__(self, commit: str) -> None:
        self.directory = ROOT / commit

    def load(self, file: str) -> Any:
        return json.loads((self.directory / file).read_bytes())

    def response(self, name: str) -> Any:
        return self.load(f"answers/{name}.json")

    def extract(self, destination: str, prefix: str = "") -> None:
        """Unpacks the files of state.tar.gz whose names start with the prefix."""
        with tarfile.open(self.directory / "state.tar.gz") as archive:
            archive.extractall(destination, [one for one in archive if one.name.startswith(prefix)], numeric_owner=True,
                               filter="fully_trusted")  # the data includes owners, FIFOs and absolute links

    def compare(self, name: str, current: Any) -> Iterator[Difference]:
        """Compares `current` with the recorded response `name`. Yields changed and missing fields, and added and
        missing list items. Added fields are ignored."""
        recorded = self.response(name)
        if isinstance(recorded, list) and isinstance(current, list):
            return _compare_items(name, _by_id(recorded), _by_id(current))
        return _compare(name, recorded, current)
