# SPDX-License-Identifier: Apache-2.0
"""raw_exec and exec on a machine that has cgroup v2 only, and two NUMA nodes: a qemu guest boots in seconds, and the
drivers' conformance suite runs inside it, with the tests of lib/cgroup and of the groups that the agent makes. Passes
when each of them passes there and none is skipped."""
import os
import re
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "support"))
import guest  # noqa: E402

RUN_TESTS = """
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root DROVER_BUILD_DIR=/drover GTEST_COLOR=no
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm /dev/mqueue
mount -t devpts -o mode=620,ptmxmode=666 devpts /dev/pts
mount -t tmpfs -o mode=1777 shm /dev/shm
mount -t mqueue mqueue /dev/mqueue
mount -t tmpfs -o mode=1777 tmp /tmp
failed=0
for test in $(cat /tests); do
    echo "test: $test"
    /drover/$test $(cat /filter-$test 2>/dev/null) || failed=1
done
[ "$(ls -d /sys/fs/cgroup/drover-test-* 2>/dev/null)" = "" ] || { echo "left: cgroups"; failed=1; }
[ "$(ls -A /tmp)" = "" ] || { echo "left: $(ls -A /tmp)"; failed=1; }
exit $failed
"""
TWO_NODES = [word for node in (0, 1) for word in ("-object", f"memory-backend-ram,id=ram{node},size=1024M",
                                                  "-numa", f"node,nodeid={node},cpus={node},memdev=ram{node}")]


def image(kernel, tests):
    files = guest.Initramfs(kernel)
    files.add_modules("overlay")  # for roots that can be written to
    files.add_program("/bin/sh", "/bin/dash")  # busybox's shell adds to its environment
    for plugin in ("plugins/drover-driver-raw_exec", "plugins/drover-driver-exec"):
        files.add_program(f"/drover/lib/drover/{plugin}", os.path.join(guest.BUILD, "lib/drover", plugin), strip=True)
    for path, arguments in tests.items():
        name = os.path.basename(path)
        files.add_program(f"/drover/{name}", os.path.join(guest.BUILD, path), strip=True)
        files.add(f"/filter-{name}", arguments.encode())
    files.add("/tests", "\n".join(os.path.basename(path) for path in tests).encode())
    files.add_program("/usr/sbin/runc", "/usr/sbin/runc")
    files.add_program("/usr/bin/perl", "/usr/bin/perl")  # for system calls that no library makes
    files.add("/run-tests", RUN_TESTS.encode())
    return files


def main():
    tests = {
        # What takes an emulated processor minutes and has nothing to do with cgroups is left out: much output, the protocol,
        # terminals, a shim's death before its task is there or when that is gone.
        "tests/conformance/driver_conformance_test":
            "--gtest_filter=*/raw_exec:*/exec:-*OneLongLine*:*MovesMuch*:*ProtocolTest*:*HasATerminal*:*OneShotTells*:"
            "*WhileItTellsTheEnd*:*BeforeItToldOfItsStart*",
        "lib/cgroup/cgroup_test": "",
        "lib/cgroup/cgroup_services_test": "",
        "agent/task/agent_env_test": "--gtest_filter=TaskScope.*",
    }
    ran, skipped, failed, bound = [], [], [], []

    def on_line(line):
        print(line, flush=True)
        if "memory of node 1 of 0-1" in line:
            bound.append(line)
        if found := re.search(r"\[ +(OK|SKIPPED|FAILED) +\] ([\w/.]+\.\S+?)(?:,| \(|$)", line):
            {"OK": ran, "SKIPPED": skipped, "FAILED": failed}[found.group(1)].append(found.group(2))

    try:
        kernel = guest.Kernel()
        with tempfile.TemporaryDirectory(prefix="drover-guest-") as folder:
            path = os.path.join(folder, "initramfs")
            image(kernel, tests).write(path, guest.ON_A_MOUNTED_ROOT + "/bin/sh /run-tests")
            boot = guest.boot(kernel, path, on_line=on_line, memory_mb=2048, args=TWO_NODES, timeout=1740)
    except guest.Missing as missing:
        print(f"needs {missing}")
        return 77
    print(f"{len(ran)} passed, {len(skipped)} skipped, {len(failed)} failed, in {boot.seconds:.0f} s of guest")
    if boot.status != 0:
        print("the guest's tests failed" if boot.status else "the guest did not come to its end")
        return 1
    if len(bound) != 2:
        print(f"expected two drivers to keep a task on the second of two NUMA nodes, found {len(bound)}")
        return 1
    # v1's own tests have nothing to test there; all else must have run.
    unexpected = [name for name in skipped if "V1" not in name]
    if unexpected or len(ran) < 40:
        print(f"not run: {unexpected}; {len(ran)} tests ran")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
