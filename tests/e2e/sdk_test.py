# SPDX-License-Identifier: Apache-2.0
"""The plugin SDK as an author has it: installed somewhere, found by find_package, the example plugins built outside of
the tree with it by both compilers, run under a host that is not drover, and then by a real agent."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
from drover import BUILD, Agent, job, task, wait_for  # noqa: E402
from go_host import run_go_host  # noqa: E402
from linkage import libraries_beyond_glibc  # noqa: E402
from toolchain import cmake_cache, compiler_options  # noqa: E402

SOURCE = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", ".."))
BUILD_DIR = os.path.abspath(BUILD)
with open(os.path.join(SOURCE, "docs", "extending", "task-driver.md"), encoding="utf-8") as page:
    DOCS = page.read()


class InstalledSdk(unittest.TestCase):
    """Tests of the SDK with one compiler."""
    compiler = cmake_cache("CMAKE_CXX_COMPILER")
    flags = cmake_cache("CMAKE_CXX_FLAGS").split()

    @classmethod
    def setUpClass(cls):
        cls.dir = tempfile.mkdtemp(prefix="drover-sdk-")
        cls.prefix = os.path.join(cls.dir, "prefix")
        cls.out = os.path.join(cls.dir, "out")
        cls.run_ok(cls, "cmake", "--install", BUILD_DIR, "--prefix", cls.prefix, "--component", "plugin-sdk")

    @classmethod
    def tearDownClass(cls):
        shutil.rmtree(cls.dir)

    def run_ok(self, *args, env=None):
        done = subprocess.run(args, capture_output=True, text=True, env=dict(os.environ, **(env or {})))
        if done.returncode != 0:
            raise AssertionError(f"{' '.join(args)} exited {done.returncode}\n{done.stdout[-4000:]}{done.stderr[-6000:]}")
        return done.stdout

    def headers(self):
        for folder, _, names in os.walk(os.path.join(self.prefix, "include")):
            for name in names:
                yield os.path.relpath(os.path.join(folder, name), os.path.join(self.prefix, "include"))

    def test_1_headers(self):
        names = sorted(self.headers())
        self.assertIn("drover/driver.h", names)
        self.assertIn("drover/device.h", names)
        self.assertEqual([n for n in names if not n.startswith("drover/")], [])
        for name in names:
            with open(os.path.join(self.prefix, "include", name)) as f:
                text = f.read()
            for include in re.findall(r'^#include ["<]([^">]+)', text, re.M):
                self.assertNotRegex(include, r"pb\.h|grpc|google/|spdlog|asio|boost", name)
            for include in re.findall(r'^#include "([^"]+)"', text, re.M):
                self.assertIn(include, names, f"{name} includes what is not installed")
        # Each by itself, and none that needs another before it.
        each = os.path.join(self.dir, "each.cpp")
        for name in names:
            with open(each, "w") as f:
                f.write(f'#include "{name}"\n#include "{name}"\n')
            self.run_ok(self.compiler, *self.flags, "-std=c++20", "-fsyntax-only", "-Wall", "-Wextra", "-Wconversion",
                        "-Wno-sign-conversion", "-Wshadow", "-Werror", "-I", os.path.join(self.prefix, "include"), each)

    def build_examples(self, copy, out):
        self.run_ok("cmake", "-S", copy, "-B", out, f"-DCMAKE_PREFIX_PATH={self.prefix}",
                    f"-DCMAKE_CXX_COMPILER={self.compiler}", "-DCMAKE_BUILD_TYPE=Debug",
                    f"-DCMAKE_CXX_FLAGS={' '.join(self.flags)} -Wall -Wextra -Werror")
        self.run_ok("cmake", "--build", out, "-j2")
        self.assertEqual(libraries_beyond_glibc(os.path.join(out, "drover-driver-script")), set())

    def run_examples(self, out):
        self.run_ok(os.path.join(BUILD_DIR, "tests", "conformance", "example_plugins_test"),
                    env={"DROVER_EXAMPLES": out})


class Toolchains(InstalledSdk):
    """The SDK with GCC, and built from source by another project."""
    compiler = "g++"
    flags = []

    def test_examples(self):
        copy = shutil.copytree(os.path.join(SOURCE, "examples", "plugins"), os.path.join(self.dir, "project"))
        self.build_examples(copy, self.out)
        self.run_examples(self.out)

    def test_5_fetched_by_another_project(self):
        """FetchContent gives the SDK's target; of drover only what that needs is made, and no test of it appears."""
        project = os.path.join(self.dir, "fetching")
        os.mkdir(project)
        shutil.copy(os.path.join(SOURCE, "examples", "plugins", "slots_device.cpp"), project)
        with open(os.path.join(project, "CMakeLists.txt"), "w") as f:
            f.write("""
cmake_minimum_required(VERSION 3.25)
project(fetching LANGUAGES C CXX)
enable_testing()
include(FetchContent)
FetchContent_Declare(drover SOURCE_DIR "${DROVER}")
FetchContent_MakeAvailable(drover)
add_executable(drover-device-slots slots_device.cpp)
target_link_libraries(drover-device-slots PRIVATE Drover::PluginSDK)
add_executable(shared $<TARGET_OBJECTS:drover-device-slots>)
target_link_libraries(shared PRIVATE Drover::PluginSDK)
set_target_properties(shared PROPERTIES DROVER_SHARED_RUNTIME ON LINKER_LANGUAGE CXX)
""")
        out = os.path.join(self.dir, "fetching-out")
        self.run_ok("cmake", "-G", "Ninja", "-S", project, "-B", out, f"-DDROVER={SOURCE}", "-DCMAKE_BUILD_TYPE=Dev",
                    "-DCMAKE_UNITY_BUILD=ON", f"-DCMAKE_C_COMPILER={cmake_cache('CMAKE_C_COMPILER')}",
                    *compiler_options())
        steps = self.run_ok("ninja", "-C", out, "-n")
        self.assertIn("drover_plugin-sdk", steps)
        self.assertNotRegex(steps, r"server-lite|agent/|proto/model|_test")
        self.run_ok("ninja", "-C", out, "drover-device-slots", "shared")
        self.assertEqual(libraries_beyond_glibc(os.path.join(out, "drover-device-slots")), set())
        self.assertLessEqual({"libssl", "libstdc++"}, libraries_beyond_glibc(os.path.join(out, "shared")))
        self.assertIn("No tests were found", subprocess.run(
            ["ctest", "--test-dir", out], capture_output=True, text=True, check=False).stderr)


class Sdk(InstalledSdk):
    def test_1_the_documented_target_makes_it_alone(self):
        target, = re.findall(r"--target (\w+)\n +cmake --install .* --component plugin-sdk", DOCS)
        made = self.run_ok("ninja", "-C", BUILD_DIR, "-t", "inputs", target)
        self.assertIn("plugin-sdk/", made)
        self.assertNotRegex(made, r"server-lite|agent/|proto/model|_test\b")

    def compile_errors(self, source):
        done = subprocess.run([self.compiler, *self.flags, "-std=c++20", "-fsyntax-only", "-Wall", "-Werror",
                               f"-I{self.prefix}/include", "-x", "c++", "-"],
                              input=source, capture_output=True, text=True, check=False)
        return re.findall(r"(?m)^.*error: .*", done.stderr)

    def test_1_the_manuals_samples_compile(self):
        """A sample is a complete file, or a quotation from an example that another test builds."""
        samples = [(page.name, sample) for page in pathlib.Path(SOURCE, "docs").rglob("*.md")
                   for before, sample in re.findall(r"(?ms)^([^\n]*)\n```cpp\n(.*?)^```", page.read_text())
                   if not before.startswith("<!-- quote:")]
        self.assertTrue(samples)
        for page, sample in samples:
            with self.subTest(page):
                self.assertEqual(self.compile_errors(sample), [])

    def test_1_a_wrong_schema_type_is_one_error(self):
        errors = self.compile_errors("""#include <set>
            #include "drover/config.h"
            struct Inner { int number; };
            struct Config { Inner inner; std::set<int> set; std::vector<float> floats; };
            auto schema = drover::sdk::Schema<Config>().optional("a", &Config::inner).required("b", &Config::set)
                                                       .optional("c", &Config::floats);""")
        self.assertEqual(["For a struct, use block()" in error for error in errors], [True] * 3, errors)

    def test_2_examples_build_outside(self):
        copy = os.path.join(self.dir, "project")  # nothing of the tree is near
        shutil.copytree(os.path.join(SOURCE, "examples", "plugins"), copy)
        self.build_examples(copy, self.out)
        for name, most in (("script_driver.cpp", 150), ("slots_device.cpp", 160), ("ring_device.cpp", 200),
                           ("queue_driver.cpp", 150)):
            with open(os.path.join(copy, name)) as f:
                self.assertLess(f.read().count("\n"), most, name)

    def test_3_under_another_host(self):
        self.run_examples(self.out)

    def test_4_under_an_agent(self):
        plugins = os.path.join(self.dir, "plugins")
        os.mkdir(plugins)
        for name in ("drover-driver-script", "drover-device-slots"):
            shutil.copy(os.path.join(self.out, name), plugins)
        extra = f'''
plugin_dir = "{plugins}"
plugin "drover-driver-script" {{ config {{ shells = ["/bin/sh"] }} }}
'''
        with Agent(extra) as agent:
            wait_for("the driver", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "script"))
            agent.run_job(job("s", [task("t", driver="script", Config={
                "script": "trap 'echo over; exit 0' TERM; echo I am $$; while :; do sleep 0.05; done"},
                KillSignal="SIGTERM")]))
            alloc = agent.wait_running("s", 1)[0]
            text = wait_for("a line", lambda: self.log_of(agent, alloc["ID"]))
            pid = int(re.search(r"I am (\d+)", text).group(1))
            # The plugin dies, then the agent: the task does not notice.
            os.kill(agent.find_processes("drover-driver-script")[0], signal.SIGKILL)
            wait_for("the plugin again", lambda: agent.find_processes("drover-driver-script"))
            wait_for("the driver", lambda: agent.driver_healthy(agent.get("/v1/nodes")[0], "script"))
            agent.kill9()
            agent.start()
            alloc = agent.wait_running("s", 1)[0]
            os.kill(pid, 0)
            states = agent.get(f"/v1/allocation/{alloc['ID']}")["TaskStates"]["t"]
            self.assertEqual(states["Restarts"], 0)
            agent.delete("/v1/job/s")
            agent.wait_status("s", "complete")
            self.assertIn("over", wait_for("the last line", lambda: self.log_of(agent, alloc["ID"])))
            wait_for("no process", lambda: not os.path.exists(f"/proc/{pid}"))

    def test_4_tasks_of_a_queue(self):
        """A driver whose tasks another program runs, by the rules of the protocol, recovery after kill -9 included."""
        queue = {"TS_SOCKET": os.path.join(self.dir, "queue"), "TS_SLOTS": "4"}
        self.run_ok("tsp", env=queue)  # begins to serve
        try:
            with socket.socket(socket.AF_UNIX) as client:
                client.connect(queue["TS_SOCKET"])
                server = struct.unpack("3i", client.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]
            config = os.path.join(self.dir, "queue.hcl")
            with open(config, "w") as f:
                f.write(f'''
plugin {{ socket = "{queue['TS_SOCKET']}" }}
outside {{
  disconnect = "mv $TS_SOCKET $TS_SOCKET.away"
  reconnect  = "mv $TS_SOCKET.away $TS_SOCKET"
  pause      = "kill -STOP {server}"
  resume     = "kill -CONT {server}"
  count      = "tsp | grep -v ' finished ' | grep -c -F $DROVER_TASK_ID"
}}
task "running" {{
  config {{
    command = "/bin/sleep"
    args    = ["1000"]
  }}
}}
task "ending" {{
  config {{
    command = "/bin/sh"
    args    = ["-c", "echo one; exit 3"]
  }}
  exit_code = 3
  stdout    = "one"
}}
''')
            for checks, skips in (("driver/", 0), ("recover/", 0), ("safety/", 0), ("outside/", 1)):
                said = self.run_ok(os.path.join(BUILD_DIR, "bin", "drover"), "plugin", "check", "-run", checks,
                                   "-config", config, os.path.join(self.out, "drover-driver-queue"), env=queue)
                self.assertIn(f" 0 failed, {skips} skipped", said)
            said = self.run_ok(os.path.join(BUILD_DIR, "bin", "drover"), "plugin", "check", "-run", "runtime/",
                               "-config", config, os.path.join(self.out, "drover-driver-queue"))
            self.assertRegex(said, r"(?m)^pass  runtime/environment ")
        finally:
            self.run_ok("tsp", "-K", env=queue)

    def test_5_without_cmake(self):
        flags = self.run_ok("pkg-config", "--cflags", "--libs", "drover-plugin-sdk",
                            env={"PKG_CONFIG_PATH": os.path.join(self.prefix, "lib", "pkgconfig")}).split()
        self.assertEqual([flag for flag in flags if "/gcc/" in flag], [], "the user's compiler may be elsewhere")
        plugin = os.path.join(self.dir, "by-hand")
        source = os.path.join(SOURCE, "examples", "plugins", "slots_device.cpp")
        self.run_ok("g++", "-std=c++20", source, "-o", plugin, *flags)
        self.assertEqual(libraries_beyond_glibc(plugin), set())

    def test_5_missing_packages_are_named(self):
        done = subprocess.run(
            ["cmake", "-S", os.path.join(SOURCE, "examples", "plugins"), "-B", os.path.join(self.dir, "bare"),
             f"-DCMAKE_PREFIX_PATH={self.prefix}", "-DCMAKE_FIND_ROOT_PATH=/nowhere",
             "-DCMAKE_FIND_ROOT_PATH_MODE_INCLUDE=ONLY"], capture_output=True, text=True, check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("libexpected-dev", done.stderr)

    def test_5_an_old_cxx_library_is_named(self):
        old = pathlib.Path(self.dir, "old")
        old.mkdir()
        (old / "version").write_text("#define _GLIBCXX_RELEASE 12\n")
        done = subprocess.run(
            ["cmake", "-S", os.path.join(SOURCE, "examples", "plugins"), "-B", old / "out",
             f"-DCMAKE_PREFIX_PATH={self.prefix}", f"-DCMAKE_CXX_FLAGS=-I{old}"],
            capture_output=True, text=True, check=False)
        self.assertIn("does not use the C++ library of GCC 16", " ".join(done.stderr.split()))

    def test_6_under_go_plugin(self):
        """A host in Go that plays Nomad: tests/e2e/interop/host."""
        device = json.dumps({"kind": [{"type": "null", "paths": ["/dev/null"], "attributes": {"depth": "endless"}}]})
        done = run_go_host({
            "DROVER_INTEROP_DRIVER": os.path.join(self.out, "drover-driver-script"), "DROVER_INTEROP_TASK": "script",
            "DROVER_INTEROP_DEVICE": os.path.join(self.out, "drover-device-slots"),
            "DROVER_INTEROP_DEVICE_CONFIG": device})
        for name in ("DriverFromStartToDestroy", "DriverRecoversAndStops", "HostReattaches", "Device"):
            self.assertIn(f"--- PASS: Test{name}", done)

    @staticmethod
    def log_of(agent, alloc_id):
        text = ""
        for path in agent.log_files(alloc_id, "t"):
            with open(path) as f:
                text += f.read()
        return text


if __name__ == "__main__":
    if os.geteuid() != 0:
        print("needs root")
        sys.exit(77)
    unittest.main(verbosity=2)
