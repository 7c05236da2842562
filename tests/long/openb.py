# SPDX-License-Identifier: Apache-2.0
"""Reads the CSV files of Alibaba's 2023 GPU cluster trace (openb). Unknown columns are ignored."""
import csv
import io
import re
from pathlib import Path
from typing import NamedTuple

WHOLE_GPU = 1000  # the trace measures GPU shares in thousandths (gpu_milli)
MAX_GPUS = 64


class TraceError(Exception):
    pass


class Node(NamedTuple):
    cpu_milli: int
    memory_mib: int
    gpus: int
    model: str


class Task(NamedTuple):
    cpu_milli: int
    memory_mib: int
    gpus: int
    gpu_milli: int  # the share requested of each GPU, in thousandths
    models: tuple[str, ...]  # the acceptable GPU models; empty accepts any


class Row(NamedTuple):
    location: str
    cells: dict[str, str]

    def number(self, column: str, minimum: int = 0, maximum: int = 999_999_999) -> int:
        text = self.cells[column]
        if not re.fullmatch(r"[0-9]{1,9}", text) or not minimum <= int(text) <= maximum:
            raise TraceError(f"{self.location}: {column}: found {text!r}, "
                             f"expected an integer from {minimum} to {maximum}")
        return int(text)

    def model(self, text: str) -> str:
        if not re.fullmatch(r"[\w .-]+", text, re.ASCII):
            raise TraceError(f"{self.location}: found {text!r}, expected a GPU model such as V100M16")
        return text


def _read_rows(path: Path, columns: tuple[str, ...]) -> list[Row]:
    try:
        reader = csv.reader(io.StringIO(path.read_text(encoding="utf-8-sig")), strict=True)
        lines = [(reader.line_num, [cell.strip() for cell in cells]) for cells in reader if "".join(cells).strip()]
    except OSError as error:
        raise TraceError(f"{path}: {error.strerror}") from None
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise TraceError(f"{path}:{line}: found byte {error.object[error.start]:#x}, expected UTF-8") from None
    except csv.Error as error:
        raise TraceError(f"{path}:{reader.line_num}: found invalid CSV: {error}") from None
    if len(lines) < 2:
        raise TraceError(f"{path}:1: found no data, expected a header and at least one row")
    line, header = lines.pop(0)
    if any(header.count(column) != 1 for column in columns):
        raise TraceError(f"{path}:{line}: found columns {header}, expected one each of {','.join(columns)}")
    for line, cells in lines:
        if len(cells) != len(header):
            raise TraceError(f"{path}:{line}: found {len(cells)} fields, expected {len(header)}")
    return [Row(f"{path}:{line}", dict(zip(header, cells))) for line, cells in lines]


def read_nodes(path: Path) -> list[Node]:
    return [Node(row.number("cpu_milli", 1), row.number("memory_mib", 1), row.number("gpu", 1, MAX_GPUS),
                 row.model(row.cells["model"]))
            for row in _read_rows(path, ("cpu_milli", "memory_mib", "gpu", "model"))]


def read_tasks(path: Path) -> list[Task]:
    tasks = []
    for row in _read_rows(path, ("cpu_milli", "memory_mib", "num_gpu", "gpu_milli", "gpu_spec")):
        gpus = row.number("num_gpu", 0, MAX_GPUS)
        models = tuple(row.model(name.strip()) for name in row.cells["gpu_spec"].split("|") if name)
        tasks.append(Task(row.number("cpu_milli"), row.number("memory_mib"), gpus,
                          row.number("gpu_milli", 1 if gpus else 0, WHOLE_GPU), models))
    if not any(task.gpus for task in tasks):
        raise TraceError(f"{path}: found no task with a GPU, expected at least one")
    return tasks
