// SPDX-License-Identifier: Apache-2.0
// From a task's config to qemu's command line. Looks at files (images), makes and starts nothing.
#pragma once
#include <string>
#include <vector>

#include "drivers/common/alloc_files.h"
#include "drivers/qemu/qemu_config.h"
#include "drover/types.h"

namespace drover::drivers {

constexpr int64_t kQemuMemoryMinMb = 128;  // as in Nomad: less boots nothing that one would want
// What qemu itself may use beside the guest's memory: the emulator, its devices, under tcg translated code, which is
// bounded below, and page tables: 2 MB and more for each GB, charged to the same cgroup.
constexpr int64_t qemu_overhead_mb(int64_t memory_mb) { return 256 + memory_mb / 256; }
constexpr int64_t kTranslatedCodeMb = 64;

constexpr char kQmpSocket[] = "qmp";
constexpr char kGuestAgentSocket[] = "agent";

// Everything but argv[0]. `socket_dir` is where the sockets will be: no commas, and short (108 bytes with the
// name). Errors name the field of the job that is wrong. `pins`, if set, receives the files in the
// allocation.
Result<std::vector<std::string>> qemu_arguments(const sdk::TaskConfig& task, const QemuTaskConfig& config,
                                                const QemuPluginConfig& plugin, const std::string& socket_dir,
                                                PinnedFiles* pins = nullptr);

// The emulator's environment, as "K=V". With an args_allowlist it has none of the job's own variables,
// since LD_PRELOAD and others would run the job's code on the host.
std::vector<std::string> qemu_environment(const sdk::TaskConfig& task, const QemuPluginConfig& plugin);

// Whether qemu takes the next argument as the value of `flag`, whatever it looks like.
bool qemu_flag_takes_value(const std::string& flag);

// The emulator's absolute path. PermissionDenied: not one that the operator allows; NotFound: not installed.
// `given`: an architecture ("x86_64"), a program's name or a path.
Result<std::string> find_emulator(const std::string& given, const QemuPluginConfig& plugin,
                                  const std::string& search_path);

}  // namespace drover::drivers
