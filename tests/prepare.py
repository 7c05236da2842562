#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Downloads and builds what the end-to-end tests need, because they run without network access: Go programs and a
kernel for virtual machines."""
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "support"), os.path.join(HERE, "interop")]
import build  # noqa: E402
import driver_guest  # noqa: E402
import guest  # noqa: E402
from require import BUILD  # noqa: E402

GO_PROGRAMS = {  # Maps each program's file name in BUILD/go to its package directory under tests/.
    "check-history": "cluster/history",
    "consul-client": "discovery/client",
    "csi-dirs": "csi/plugin",
    "etcd-raft": "sim/raft/etcd",
    "random-templates": "interop/template",
}


def main() -> None:
    go = build.go()
    if not go:
        sys.exit("prepare: Go is not installed (run tools/setup tests)")
    os.environ["CGO_ENABLED"] = "0"  # csi-dirs also runs in a container without a libc
    for name, package in GO_PROGRAMS.items():
        print(f"    tests/{package}", flush=True)
        build.run(go, "build", "-mod=readonly", "-buildvcs=false", "-o", os.path.join(BUILD, "go", name), ".",
                  cwd=os.path.join(HERE, package))
    print("    tests/interop", flush=True)
    build.build()
    print("    guest kernel", flush=True)
    try:
        driver_guest.make(os.path.join(BUILD, "driver-guest"))
    except guest.Missing as missing:
        sys.exit(f"prepare: the guests need {missing}")


if __name__ == "__main__":
    main()
