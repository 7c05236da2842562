// SPDX-License-Identifier: Apache-2.0
// The Firecracker backend. The jailer changes the root and the user, and Firecracker applies its own seccomp
// filters. A configuration file replaces the API, and the channel is a vsock connection from the guest.
#include "drivers/microvm/backend.h"
#include "drivers/microvm/channel.h"
#include "drivers/microvm/system.h"

namespace drover::microvm {
namespace {

constexpr char kVmId[] = "vm";  // each VM has a base directory of its own

Status find_firecracker(Machine& machine) {
    constexpr char kPackage[] = "Firecracker's release, which has both firecracker and jailer";
    DROVER_TRY(const std::string program, find_tool("firecracker", kPackage));
    // The jailer resolves symlinks, and names the jail after the result.
    DROVER_TRY(machine.program, resolve_path(program));
    DROVER_TRY(machine.jailer, find_tool("jailer", kPackage));
    return {};
}

// No value here needs escaping. Paths are relative to the jail's root.
std::string firecracker_config(const Jail& jail) {
    // No drive is the root device, since the initrd mounts them.
    const char* drives =
        jail.machine.root_disk.empty()
            ? ""
            : R"({"drive_id": "root", "path_on_host": "/root.img", "is_root_device": false, "is_read_only": true},
                 {"drive_id": "scratch", "path_on_host": "/scratch.img", "is_root_device": false,
                  "is_read_only": false})";
    const std::string interfaces =
        jail.tap.empty() ? ""
                         : fmt::format(R"({{"iface_id": "eth0", "host_dev_name": "{}", "guest_mac": "{}"}})",
                                       jail.tap, jail.mac);
    // Firecracker exits when the guest resets the keyboard controller, which has no other use.
    return fmt::format(
        R"({{"boot-source": {{"kernel_image_path": "/kernel", "initrd_path": "/initrd",
               "boot_args": "{} reboot=k i8042.noaux i8042.nomux i8042.dumbkbd drover_vsock=1"}},
             "machine-config": {{"vcpu_count": {}, "mem_size_mib": {}}},
             "drives": [{}],
             "network-interfaces": [{}],
             "vsock": {{"guest_cid": 3, "uds_path": "/vsock"}}}})",
        kKernelParameters, jail.machine.vcpus, jail.machine.memory_mb, drives, interfaces);
}

Status prepare_firecracker(const Jail& jail) {
    const std::string& program = jail.machine.program;
    const std::string root = fmt::format("{}{}/{}/root", jail.dir, program.substr(program.rfind('/')), kVmId);
    // Firecracker forwards the guest's connections to port N to the socket <uds_path>_N.
    DROVER_CHECK(jail.populate(root, fmt::format("vsock_{}", kVsockPort)));
    return save_file(root + "/config.json", firecracker_config(jail), 0644);
}

Error exec_firecracker(const Jail& jail) {
    DROVER_CHECK(prepare_firecracker(jail));
    const std::string id = std::to_string(jail.uid);
    // Without cgroup or namespace options, the jailer leaves the process in those that it has.
    // At the level Warn, Firecracker fills the console with the kernel's probes for absent devices.
    return exec_program({jail.machine.jailer, "--id", kVmId, "--exec-file", jail.machine.program, "--uid", id,
                         "--gid", id, "--chroot-base-dir", jail.dir, "--", "--no-api", "--config-file",
                         "/config.json", "--level", "Error"});
}

}  // namespace

const Backend& firecracker_backend() {
    static constexpr Backend kBackend{.find_programs = find_firecracker,
                                      .exec = exec_firecracker,
                                      .channel_module = "vmw_vsock_virtio_transport",
                                      .needs_elf_kernel = true};
    return kBackend;
}

}  // namespace drover::microvm
