#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Downloads and builds what the end-to-end tests need, because they run without network access: Go programs, the qemu
driver's guest, and the image of the machines in tests/host."""
import argparse
import os
import sys
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, folder) for folder in ("support", "e2e/interop", "host")]
import build  # noqa: E402
import driver_guest  # noqa: E402
import guest  # noqa: E402
from host_image import BASE, FULL, NFS  # noqa: E402
from require import BUILD  # noqa: E402

GO_PROGRAMS = {  # Maps each program's file name in BUILD/go to its package directory under tests/.
    "check-history": "e2e/cluster/history",
    "consul-client": "e2e/discovery/client",
    "csi-dirs": "e2e/csi/plugin",
    "etcd-raft": "sim/raft/etcd",
    "random-templates": "e2e/interop/template",
}


def build_go_programs() -> None:
    go = build.go()
    if not go:
        sys.exit("prepare: Go is not installed (run tools/setup tests)")
    os.environ["CGO_ENABLED"] = "0"  # csi-dirs also runs in a container without a libc
    for name, package in GO_PROGRAMS.items():
        print(f"    tests/{package}", flush=True)
        build.run(go, "build", "-mod=readonly", "-buildvcs=false", "-o", os.path.join(BUILD, "go", name), ".",
                  cwd=os.path.join(HERE, package))
    print("    tests/e2e/interop", flush=True)
    build.build()


def build_driver_guest() -> None:
    print("    guest kernel", flush=True)
    try:
        driver_guest.make(os.path.join(BUILD, "driver-guest"))
    except guest.Missing as missing:
        sys.exit(f"prepare: the qemu driver's guest needs {missing}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("image", nargs="?", choices=(BASE.name, FULL.name), default=BASE.name,
                        help=f"{FULL.name} also builds the larger images that the host-long tests need")
    images = [BASE, FULL, NFS] if parser.parse_args().image == FULL.name else [BASE]
    with ThreadPoolExecutor() as pool:  # an image build uses only one core
        builds = [pool.submit(image.build) for image in images]
        build_go_programs()
        build_driver_guest()
        for pending in builds:
            pending.result()


if __name__ == "__main__":
    main()
