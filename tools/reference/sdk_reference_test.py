# SPDX-License-Identifier: Apache-2.0
"""Compares docs/reference/sdk with the headers that the SDK installs, which Clang parses."""
import json
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any, Iterator

from require import BUILD, SOURCE, require

PAGES = Path(SOURCE, "docs/reference/sdk")
TYPES = {"CXXRecordDecl", "ClassTemplateSpecializationDecl", "EnumDecl"}
FUNCTIONS = {"FunctionDecl", "CXXMethodDecl"}
TEMPLATES = {"ClassTemplateDecl", "FunctionTemplateDecl"}
# A file name with a directory, or a path below one of the repository's top-level folders.
MENTIONED_FILE = re.compile(r"(?<![\w/.<>-])(?:[\w-]+(?:/[\w-]+)+\.(?:h|cpp|md|proto)\b|"
                            r"(?:agent|drivers|examples|plugin-sdk|tests)(?:/[\w-]+)+(?:\.\w+)?)")


class Declarations:
    """Collects the public names from Clang's syntax tree."""

    def __init__(self, dump: str) -> None:
        self.names: set[tuple[str, str]] = set()  # (scope, name) of everything, including fields and enumerators
        self.required: dict[Path, set[str]] = {}  # the types and functions of each header
        self.bases: set[tuple[str, str]] = set()  # (class, base class)
        self.file = Path()
        # Objects are completed in the order of the text, and Clang names a file only where it changes.
        decoder, at = json.JSONDecoder(object_hook=self.track_file), 0
        while (at := dump.find("{", at)) >= 0:
            node, at = decoder.raw_decode(dump, at)
            self.visit(node, "")

    def track_file(self, node: dict[str, Any]) -> dict[str, Any]:
        if "offset" in node:
            self.file = node["file"] = Path(node.get("file", self.file))
        return node

    def visit(self, node: dict[str, Any], scope: str) -> None:
        kind, name, children = node["kind"], node.get("name", ""), node.get("inner", [])
        internal = kind == "NamespaceDecl" and name.endswith("detail")
        if node.get("isImplicit") or internal or not kind.endswith("Decl"):
            return
        if kind in TEMPLATES:
            self.visit(next(child for child in children if child["kind"] in TYPES | FUNCTIONS
                            or child["kind"] == "CXXConstructorDecl"), scope)
            return
        self.names.add((scope, name))
        inherited = any(child.get("kind") == "OverrideAttr" for child in children)
        defined = kind != "CXXRecordDecl" or node.get("completeDefinition")
        if kind in TYPES | FUNCTIONS and name and defined and not inherited and not re.match(r"operator\b", name):
            self.required.setdefault(node["loc"].get("expansionLoc", node["loc"])["file"], set()).add(name)
        self.bases |= {(name, base["type"]["qualType"].split("::")[-1]) for base in node.get("bases", [])}
        public = node.get("tagUsed") != "class"
        for child in children if kind in TYPES or kind == "NamespaceDecl" else []:
            if child["kind"] == "AccessSpecDecl":
                public = child["access"] != "private"
            elif public:
                self.visit(child, name)

    def declares(self, qualified: str) -> bool:
        *outer, name = qualified.split("::")
        scopes = {scope for scope, found in self.names if found == name}
        return bool(scopes) and (not outer or outer[-1] in scopes or any((outer[-1], s) in self.bases for s in scopes))


def code_spans(text: str) -> list[str]:
    return re.findall(r"`([^`\n]+)`", re.sub(r"(?ms)^```.*?^```", "", text))


def documented_names(text: str) -> Iterator[str]:
    """Yields the names that a page presents as the SDK's: calls, qualified names, headings and the subjects of rows."""
    subjects = "\n".join(re.findall(r"(?m)^(?:#+ .*|\|[^|]*)", text))
    for span in code_spans(text):
        match = re.fullmatch(r"([A-Za-z_]\w*(?:::\w+)*)(?:<.*>)?(\(.*\))?", span)
        if match and (match[2] or "::" in span or f"`{span}`" in subjects):
            if not match[1].startswith(("std::", "tl::", "Drover::", "find_package")) and match[1] != "main":
                yield match[1]


class SdkReference(unittest.TestCase):
    maxDiff = None
    prefix: Path
    headers: list[Path]
    declarations: Declarations

    @classmethod
    def setUpClass(cls) -> None:
        clang = shutil.which("clang++-22") or shutil.which("clang++")
        require(clang, "clang is not installed (run tools/setup)")
        cls.prefix = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run(["cmake", "--install", BUILD, "--prefix", cls.prefix, "--component", "plugin-sdk"], check=True,
                       stdout=subprocess.DEVNULL)
        cls.headers = sorted(cls.prefix.glob("include/**/*.h"))
        cls.declarations = Declarations(subprocess.check_output(
            [str(clang), "-std=c++20", "-fsyntax-only", f"-I{cls.prefix}/include", "-Xclang", "-ast-dump=json",
             "-Xclang", "-ast-dump-filter=drover", "-x", "c++", "-"],
            input="".join(f'#include "{header}"\n' for header in cls.headers), text=True))
        for header in cls.headers:
            macros = set(re.findall(r"(?m)^#define (\w*[A-Z0-9])\b", header.read_text())) - {"DROVER_CONCAT"}
            cls.declarations.required.setdefault(header, set()).update(macros)
            cls.declarations.names |= {("", macro) for macro in macros}
        components = cls.prefix.glob("lib/cmake/DroverPluginSDK/DroverPluginSDK-*.cmake")
        cls.declarations.names |= {("", file.stem.partition("-")[2]) for file in components}

    def page_of_each_header(self) -> dict[Path, Path]:
        rows = re.findall(r"(?m)^\| \[.*?\]\((.*?)\) \|(.*)", (PAGES / "README.md").read_text())
        return {self.prefix / "include" / header: PAGES / page for page, cell in rows for header in code_spans(cell)}

    def test_the_index_lists_every_header(self) -> None:
        self.assertEqual(set(self.page_of_each_header()), set(self.headers))

    def test_every_public_name_is_on_its_page(self) -> None:
        self.assertLessEqual({"Driver", "start_task", "context"},
                             self.declarations.required[self.prefix / "include/drover/driver.h"])
        missing = []
        for header, page in self.page_of_each_header().items():
            spans = code_spans(page.read_text()) if page.exists() else []
            words = set(re.findall(r"\w+", re.sub(r"\(.*?\)", " ", "\n".join(spans))))  # without parameters
            missing += [f"{page.name} lacks `{name}` of {header.name}"
                        for name in sorted(self.declarations.required.get(header, set()) - words)]
        self.assertEqual(missing, [])

    def test_every_documented_name_exists(self) -> None:
        gone = [f"{page.name}: no header declares `{name}`" for page in sorted(PAGES.glob("*.md"))
                for name in sorted(set(documented_names(page.read_text()))) if not self.declarations.declares(name)]
        self.assertEqual(gone, [])

    def test_installed_files_mention_only_installed_files(self) -> None:
        roots = ("include", "include/drover", "share/drover-plugin-sdk", "share/doc/libdrover-plugin-sdk-dev")
        missing = [f"{file.relative_to(self.prefix)} mentions {name}"
                   for file in (*self.headers, *self.prefix.glob("share/**/*.proto"))
                   for name in MENTIONED_FILE.findall(re.sub(r'#include <.*>|import "google/.*', "", file.read_text()))
                   if not any((self.prefix / root / name).exists() for root in roots)]
        self.assertEqual(missing, [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
