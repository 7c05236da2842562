# SPDX-License-Identifier: Apache-2.0
"""Tests which translation units clang-tidy and the sanitizers check after a change."""
import json
import tempfile
import unittest
from pathlib import Path

from translation_units import affected, read_units

FILES = {
    "lib/base/inner.h": "",
    "lib/base/text.h": '#include "inner.h"\n',
    "lib/base/text.cpp": '#include "base/text.h"\n',
    "lib/base/text_test.cpp": "",
    "lib/base/time.cpp": '#include "proto/model.pb.h"\n',
    "proto/model.proto": 'import public "proto/job.proto";\n',
    "proto/job.proto": "",
    "plugin-sdk/include/drover/driver.h": "",
    "agent/task.h": '#include "base/text.h"\n',
    "agent/task.cpp": '#include "agent/task.h"\n#include <drover/driver.h>\n',
}
UNITS = {"base.o": "build/Unity/base.cxx", "base_test.o": "lib/base/text_test.cpp", "agent.o": "agent/task.cpp"}


class ChangedCode(unittest.TestCase):
    def selected(self, *changed: str) -> set[str]:
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        generated = {
            UNITS["base.o"]: f'#include "{root}/lib/base/text.cpp"\n#include "{root}/lib/base/time.cpp"\n',
            "build/compile_commands.json": json.dumps(
                [{"file": f"{root}/{file}", "command": f"c++ -o {out} -c {file}"} for out, file in UNITS.items()])}
        for name, text in (FILES | generated).items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        return {unit.output for unit in affected(root, read_units(root, root / "build"), changed)}

    def test_a_source_selects_its_unity_group_and_its_test(self) -> None:
        self.assertEqual(self.selected("lib/base/time.cpp"), {"base.o"})
        self.assertEqual(self.selected("lib/base/text.cpp"), {"base.o", "base_test.o"})

    def test_a_header_selects_the_sources_that_include_it_directly(self) -> None:
        self.assertEqual(self.selected("lib/base/text.h"), {"base.o", "base_test.o"})
        self.assertEqual(self.selected("plugin-sdk/include/drover/driver.h"), {"agent.o"})

    def test_a_header_that_only_headers_include_is_still_checked(self) -> None:
        self.assertEqual(self.selected("lib/base/inner.h"), {"base.o"})

    def test_a_proto_file_selects_the_users_of_its_generated_header(self) -> None:
        self.assertEqual(self.selected("proto/job.proto"), {"base.o"})

    def test_documents_and_deleted_files_select_nothing(self) -> None:
        self.assertEqual(self.selected("README.md", "agent/deleted.h"), set())


if __name__ == "__main__":
    unittest.main()
