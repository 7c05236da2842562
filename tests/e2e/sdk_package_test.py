# SPDX-License-Identifier: Apache-2.0
"""The SDK's Debian package and archive, made without compression, and what find_package() does with them."""
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from require import BUILD, SOURCE

VERSION = re.findall(r"project\(drover VERSION (\S+)", Path(SOURCE, "CMakeLists.txt").read_text())[0]
DOCS = "share/doc/libdrover-plugin-sdk-dev"
CONFIG = "lib/cmake/DroverPluginSDK"
FILES = {"include/drover/version.h", "include/drover/testing.h", "lib/libdrover_plugin_sdk.a",
         "lib/libdrover_sdk_testing.a", "lib/pkgconfig/drover-plugin-sdk.pc", f"{CONFIG}/DroverPluginSDKConfig.cmake",
         f"{DOCS}/copyright", f"{DOCS}/notices/fmtlib.txt", f"{DOCS}/docs/reference/sdk/README.md",
         *(f"share/drover-plugin-sdk/{path.relative_to(SOURCE)}" for path in Path(SOURCE).glob("proto/plugin/*"))}


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, umask=0o022)


class SdkPackage(unittest.TestCase):
    work: Path
    sdk: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        output("cmake", f"-DBUILD={BUILD}", f"-DOUTPUT={cls.work}/sdk.tar", "-P",
               f"{SOURCE}/cmake/write_sdk_archive.cmake")
        cls.sdk = cls.work / "moved"
        cls.sdk.mkdir()
        output("tar", "-C", cls.sdk, "--strip-components=1", "-xf", cls.work / "sdk.tar")

    def configure(self, text: str, *options: str) -> tuple[int, str]:
        """Configures a project that uses the unpacked archive. Returns the exit code, and stderr on one line."""
        (self.work / "CMakeLists.txt").write_text(f"cmake_minimum_required(VERSION 3.25)\nproject(p CXX)\n{text}\n")
        done = subprocess.run(["cmake", "-S", self.work, "-B", self.work / "out", "-UDroverPluginSDK_DIR",
                               f"-DCMAKE_PREFIX_PATH={self.sdk}", *options], capture_output=True, text=True)
        return done.returncode, " ".join(done.stderr.split())

    def check_listing(self, listing: str, top: str) -> None:
        rows = [line.split(maxsplit=5) for line in listing.splitlines()]
        self.assertEqual(FILES - {row[5].removeprefix(top) for row in rows}, set())
        self.assertEqual([row for row in rows if row[1] != "root/root" or not re.search("r-x$|^-.*r--$", row[0])], [])

    def test_the_archive_has_every_part(self) -> None:
        self.check_listing(output("tar", "-tvf", self.work / "sdk.tar"), "sdk/")

    def test_the_package_has_every_part(self) -> None:
        output("cpack", "--config", f"{BUILD}/CPackSdk.cmake", "-B", self.work / "deb", "-D",
               "CPACK_DEBIAN_COMPRESSION_TYPE=none")
        package, = self.work.glob(f"deb/libdrover-plugin-sdk-dev_{VERSION}_*.deb")
        self.check_listing(output("dpkg-deb", "--contents", package), "./usr/")

    def test_a_project_links_the_test_host_and_imports_the_protocol(self) -> None:
        major, minor, patch = map(int, VERSION.split("."))
        (self.work / "main.cpp").write_text(f"""
            #include "drover/testing.h"
            #include "drover/version.h"
            static_assert(std::string_view(DROVER_SDK_VERSION) == "{VERSION}");
            #if !DROVER_SDK_VERSION_AT_LEAST({major}, {minor}, {patch}) || !DROVER_SDK_VERSION_AT_LEAST(0, 1, 99) || \\
                DROVER_SDK_VERSION_AT_LEAST({major}, {minor}, {patch + 1})
            #error the version macros differ from the project
            #endif
            int main(int, char** argv) {{
                const auto host = drover::sdk::testing::TestHost::launch(argv[1]);
                return host && (*host)->fingerprint() ? 0 : 1;
            }}""")
        self.assertEqual(self.configure("""
            find_package(DroverPluginSDK REQUIRED)
            add_executable(main main.cpp)
            target_link_libraries(main PRIVATE Drover::PluginTesting)
            file(GLOB protos ${DroverPluginSDK_PROTO_PATH}/proto/plugin/*.proto)
            execute_process(COMMAND protoc -I ${DroverPluginSDK_PROTO_PATH} -o /dev/null ${protos}
              COMMAND_ERROR_IS_FATAL ANY)"""), (0, ""))
        output("cmake", "--build", self.work / "out")
        output(self.work / "out/main", f"{BUILD}/lib/drover/plugins/drover-driver-raw_exec")

    def test_versions_are_compatible_within_a_major_version(self) -> None:
        self.assertEqual(self.configure("find_package(DroverPluginSDK 0.1 REQUIRED)"), (0, ""))
        self.assertIn("compatible with requested", self.configure("find_package(DroverPluginSDK 0.99 REQUIRED)")[1])
        later = shutil.copytree(self.sdk / CONFIG, self.work / "later" / CONFIG) / "DroverPluginSDKConfigVersion.cmake"
        later.write_text(later.read_text().replace(VERSION, "1.0.0"))
        _, errors = self.configure("find_package(DroverPluginSDK 0.1 REQUIRED)",
                                   f"-DCMAKE_PREFIX_PATH={self.work}/later")
        self.assertIn("version: 1.0.0", errors)

    def test_components(self) -> None:
        (self.sdk / CONFIG / "DroverPluginSDK-Extra.cmake").write_text("add_library(Drover::Extra INTERFACE IMPORTED)")
        self.assertEqual(self.configure("""
            find_package(DroverPluginSDK REQUIRED COMPONENTS Extra OPTIONAL_COMPONENTS Absent)
            if(NOT TARGET Drover::Extra OR NOT DroverPluginSDK_Extra_FOUND OR DroverPluginSDK_Absent_FOUND)
              message(FATAL_ERROR "wrong components")
            endif()"""), (0, ""))
        code, errors = self.configure("find_package(DroverPluginSDK REQUIRED COMPONENTS Absent)")
        self.assertEqual(code, 1)
        self.assertRegex(errors, r"has no component Absent; it has \[.*Extra.*\]")


if __name__ == "__main__":
    unittest.main(verbosity=2)
