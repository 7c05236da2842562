// SPDX-License-Identifier: Apache-2.0
// The files that the plugin and a relay exchange in the VM's directory.
#pragma once
#include "drover/config.h"
#include "drover/types.h"

namespace drover::microvm {

inline constexpr char kFirecracker[] = "firecracker", kQemu[] = "qemu";

// The plugin's executable runs as a relay if it gets this argument and the path of a Launch.
inline constexpr char kRelayCommand[] = "relay";
inline constexpr char kControlSocket[] = "control";
inline constexpr char kResultFile[] = "result";

struct Machine {
    std::string backend, program;
    std::string jailer;  // Firecracker's
    bool emulated = false;
    int64_t vcpus = 1, memory_mb = 0, boot_timeout_ns = 0;
    std::string kernel, initrd;
    std::string root_disk, scratch_disk;  // empty for a test guest
};

struct BindMount {
    std::string source, target;  // both in the guest
    bool read_only = false;
};

struct Workload {
    std::vector<std::string> command, env;
    std::string user, work_dir, hostname;
    sdk::StringMap files;  // by their path in the guest
    std::vector<BindMount> mounts;
    std::string alloc_dir, task_name;
    sdk::StringMap accounts;  // lines to add, by the path of their file
    int64_t disk_bytes = 0;
};

// A relay's instructions. They contain the task's environment, and the relay deletes them.
struct Launch {
    std::string dir;  // the VM's directory
    std::optional<Machine> machine;
    std::optional<Workload> workload;  // absent: exit as soon as the guest has booted
    std::string tap, tc;               // the tap device to create, if any, and the path of tc(8)
};
const sdk::Schema<Launch>& launch_schema();

// For kResultFile, which has what the relay's own exit code cannot express.
const sdk::Schema<sdk::ExitResult>& result_schema();

}  // namespace drover::microvm
