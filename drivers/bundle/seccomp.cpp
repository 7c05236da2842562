// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/seccomp.h"

#include <sched.h>
#include <sys/socket.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <algorithm>
#include <array>
#include <cerrno>

#include "base/files.h"
#include "base/json.h"

namespace drover::drivers::oci {
namespace {

using nlohmann::json;

struct DeniedGroup {
    std::vector<const char*> unless;  // each of these capabilities allows the calls
    int error_number;
    std::vector<const char*> calls;
};

// ENOSYS where programs have another way and take it on that answer.
const std::vector<DeniedGroup>& denied_groups() {
    static const std::vector<DeniedGroup> groups = {
        // Keyrings belong to users, not to namespaces.
        {{}, EPERM, {"add_key", "keyctl", "request_key"}},
        {{}, EPERM, {"kexec_file_load", "kexec_load", "userfaultfd"}},
        // Left from other times.
        {{},
         ENOSYS,
         {"_sysctl", "create_module", "get_kernel_syms", "nfsservctl", "query_module", "sysfs", "uselib",
          "ustat", "vm86", "vm86old"}},
        {{}, ENOSYS, {"io_uring_enter", "io_uring_register", "io_uring_setup"}},
        {{"CAP_BPF", "CAP_SYS_ADMIN"}, EPERM, {"bpf"}},
        {{"CAP_DAC_READ_SEARCH"}, EPERM, {"open_by_handle_at"}},
        {{"CAP_PERFMON", "CAP_SYS_ADMIN"}, EPERM, {"perf_event_open"}},
        {{"CAP_SYS_ADMIN"},
         EPERM,
         {"fanotify_init", "fsconfig", "fsmount", "fsopen", "fspick", "lookup_dcookie", "mount",
          "mount_setattr", "move_mount", "open_tree", "pivot_root", "quotactl", "quotactl_fd", "setns",
          "swapoff", "swapon", "umount", "umount2"}},
        {{"CAP_SYS_BOOT"}, EPERM, {"reboot"}},
        {{"CAP_SYS_MODULE"}, EPERM, {"delete_module", "finit_module", "init_module"}},
        {{"CAP_SYS_PACCT"}, EPERM, {"acct"}},
        // process_vm_readv and process_vm_writev are allowed: the kernel checks them like ptrace.
        {{"CAP_SYS_PTRACE"}, EPERM, {"kcmp"}},
        {{"CAP_SYS_RAWIO"}, EPERM, {"ioperm", "iopl"}},
        {{"CAP_SYS_TIME"}, EPERM, {"clock_settime", "clock_settime64", "settimeofday", "stime"}},
        {{"CAP_SYSLOG", "CAP_SYS_ADMIN"}, EPERM, {"syslog"}},
    };
    return groups;
}

json rule(std::vector<const char*> names, int error_number) {
    return {{"names", std::move(names)}, {"action", "SCMP_ACT_ERRNO"}, {"errnoRet", error_number}};
}

// When the bits of `mask` in an argument are `bits`.
json argument(int index, uint32_t mask, uint32_t bits) {
    return {{"index", index}, {"value", mask}, {"valueTwo", bits}, {"op", "SCMP_CMP_MASKED_EQ"}};
}

json rule_for_arguments(const char* name, json arguments) {
    json out = rule({name}, EPERM);
    out["args"] = std::move(arguments);
    return out;
}

json architectures() {
#if defined(__x86_64__)
    return {"SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"};
#elif defined(__aarch64__)
    return {"SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"};
#else
#error "the seccomp names of this architecture"
#endif
}

}  // namespace

std::string default_seccomp_profile(const std::vector<std::string>& capabilities) {
    auto has = [&](std::string_view name) {
        return std::find(capabilities.begin(), capabilities.end(), name) != capabilities.end();
    };
    json rules = json::array();
    for (const DeniedGroup& group : denied_groups())
        if (std::ranges::none_of(group.unless, has)) rules.push_back(rule(group.calls, group.error_number));
    if (!has("CAP_SYS_ADMIN")) {
        // A user namespace of its own would give a task every capability over what is in it, and so most of the
        // kernel's attack surface back. clone3's flags are in memory, where no filter sees them: libcs fall back.
        for (const char* name : {"clone", "unshare"})
            rules.push_back(rule_for_arguments(name, json::array({argument(0, CLONE_NEWUSER, CLONE_NEWUSER)})));
        rules.push_back(rule({"clone3"}, ENOSYS));
    }
    // Sockets to the hypervisor and into the kernel's crypto. The kernel looks at 32 bits of the family. That the type,
    // whose high bits are never set, is looked at too keeps libseccomp from denying 32-bit programs every socket: they
    // make theirs by socketcall, whose arguments are in memory.
    for (uint32_t family : {AF_VSOCK, AF_ALG})
        rules.push_back(rule_for_arguments(
            "socket", json::array({argument(0, 0xffffffff, family), argument(1, 0xfff00000, 0)})));
    return dump_json_or_throw(json{{"defaultAction", "SCMP_ACT_ALLOW"},
                                   {"architectures", architectures()},
                                   {"syscalls", std::move(rules)}});
}

std::string with_user_namespaces(const std::string& profile) {
    constexpr auto kAllowed = std::to_array<std::string_view>(
        {"clone", "fsconfig", "fsmount", "fsopen", "fspick", "mount", "mount_setattr", "move_mount",
         "open_tree", "pivot_root", "setns", "umount", "umount2", "unshare"});
    auto parsed = try_parse_json(profile);
    json rules = json::array();
    for (auto& one : parsed["syscalls"]) {
        auto names = one["names"].get<std::vector<std::string>>();
        std::erase_if(names, [&](const std::string& name) { return std::ranges::contains(kAllowed, name); });
        one["names"] = names;
        if (!names.empty()) rules.push_back(one);
    }
    parsed["syscalls"] = std::move(rules);
    return dump_json_or_throw(parsed);
}

std::string without_setuid_files(const std::string& profile) {
    json out = parse_json_or_throw(profile);
    json& rules = out["syscalls"];
    for (const auto& [name, mode] :
         {std::pair("chmod", 1), {"fchmod", 1}, {"fchmodat", 2}, {"creat", 1}, {"mknod", 1}, {"mknodat", 2}})
        rules.push_back(rule_for_arguments(name, json::array({argument(mode, S_ISUID, S_ISUID)})));
    // Without one of these flags, the mode is undefined.
    for (const auto& [name, flags] : {std::pair("open", 1), {"openat", 2}})
        for (const uint32_t creates : {O_CREAT, O_TMPFILE & ~O_DIRECTORY})
            rules.push_back(rule_for_arguments(name, json::array({argument(flags, creates, creates),
                                                                  argument(flags + 1, S_ISUID, S_ISUID)})));
    return dump_json_or_throw(out);
}

Result<std::string> load_seccomp_profile(const std::string& path) {
    constexpr uint64_t kBytesMax = 4u << 20;
    DROVER_TRY(std::string text, read_file(path, kBytesMax));
    json profile = try_parse_json(text);
    if (!profile.is_object() || !profile.contains("defaultAction"))
        return make_error(Code::InvalidArgument, "seccomp_profile: {}: expected OCI's format, with a defaultAction",
                          path);
    return dump_json_or_throw(profile);
}

}  // namespace drover::drivers::oci
