# SPDX-License-Identifier: Apache-2.0
"""Loads the protobuf schema with its comments and custom options."""
import contextlib
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory  # type: ignore[import-untyped]

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
API_PACKAGES = ("drover.model", "drover.cluster", "drover.reference")


class SourceError(Exception):
    """An input of the reference generator, such as a description, is incomplete or contradicts the code."""


def is_repeated(field: Any) -> bool:
    return bool(field.label == field.LABEL_REPEATED)


def map_value(field: Any) -> Any:
    """Returns the value field of a map, or None if the field is not a map."""
    entry = field.message_type
    return entry.fields_by_name["value"] if entry and entry.GetOptions().map_entry else None


def enum_name(message: Any, field: str) -> str:
    return str(message.DESCRIPTOR.fields_by_name[field].enum_type.values_by_number[getattr(message, field)].name)


class Schema:
    def __init__(self) -> None:
        sources = [*ROOT.glob("proto/model/*.proto"), *ROOT.glob("proto/cluster/*.proto"),
                   ROOT / "proto/agent/config.proto", HERE / "http_bodies.proto"]
        with tempfile.NamedTemporaryFile() as output:
            protoc = subprocess.run(["protoc", "-I", ROOT, "--include_imports", "--include_source_info",
                                     "-o", output.name, *sources], stderr=subprocess.PIPE, text=True)
            if protoc.returncode != 0:
                raise SourceError(protoc.stderr)
            files = descriptor_pb2.FileDescriptorSet.FromString(output.read()).file
        self.pool = descriptor_pool.DescriptorPool()
        self.factory = message_factory.MessageFactory(self.pool)
        self.comments: dict[str, str] = {}  # the leading comment of each field, by full name
        for file in files:
            self.pool.Add(file)
            self._read_comments(file)

    def _read_comments(self, file: Any) -> None:
        for location in file.source_code_info.location:
            match list(location.path):
                case [file.MESSAGE_TYPE_FIELD_NUMBER, index, descriptor_pb2.DescriptorProto.FIELD_FIELD_NUMBER, field]:
                    message = file.message_type[index]
                    name = f"{file.package}.{message.name}.{message.field[field].name}"
                    self.comments[name] = " ".join(location.leading_comments.split())

    def parse(self, full_name: str, data: bytes = b"") -> Any:
        return self.factory.GetPrototype(self.pool.FindMessageTypeByName(full_name)).FromString(data)

    def option(self, descriptor: Any, name: str) -> Any:
        """Returns a custom option, such as "model.hcl", of a field, message or method."""
        extension = self.pool.FindExtensionByName("drover." + name)
        if extension.message_type:
            self.factory.GetPrototype(extension.message_type)  # the value's class must exist before it is read
        options = self.parse(extension.containing_type.full_name, descriptor.GetOptions().SerializeToString())
        return options.Extensions[extension]

    def api_message(self, name: str) -> Any:
        found = []
        for package in API_PACKAGES:
            with contextlib.suppress(KeyError):
                found.append(self.pool.FindMessageTypeByName(f"{package}.{name}"))
        if len(found) != 1:
            raise SourceError(f"expected one message named {name}, found {[message.full_name for message in found]}")
        return found[0]

    def rpc(self, name: str) -> Any:
        return self.pool.FindMethodByName("drover.cluster." + name)
