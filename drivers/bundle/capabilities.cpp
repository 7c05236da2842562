// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/capabilities.h"

#include <sys/prctl.h>

#include <algorithm>
#include <set>

#include "base/strings.h"

namespace drover::drivers::oci {
namespace {

// Indexed by the kernel's number.
constexpr const char* kCapabilityNames[] = {"chown",
                                            "dac_override",
                                            "dac_read_search",
                                            "fowner",
                                            "fsetid",
                                            "kill",
                                            "setgid",
                                            "setuid",
                                            "setpcap",
                                            "linux_immutable",
                                            "net_bind_service",
                                            "net_broadcast",
                                            "net_admin",
                                            "net_raw",
                                            "ipc_lock",
                                            "ipc_owner",
                                            "sys_module",
                                            "sys_rawio",
                                            "sys_chroot",
                                            "sys_ptrace",
                                            "sys_pacct",
                                            "sys_admin",
                                            "sys_boot",
                                            "sys_nice",
                                            "sys_resource",
                                            "sys_time",
                                            "sys_tty_config",
                                            "mknod",
                                            "lease",
                                            "audit_write",
                                            "audit_control",
                                            "setfcap",
                                            "mac_override",
                                            "mac_admin",
                                            "syslog",
                                            "wake_alarm",
                                            "block_suspend",
                                            "audit_read",
                                            "perfmon",
                                            "bpf",
                                            "checkpoint_restore"};

const std::set<std::string>& known_capabilities() {
    static const std::set<std::string> names(std::begin(kCapabilityNames), std::end(kCapabilityNames));
    return names;
}

// The names in a list; "all" stands for everything.
Result<std::set<std::string>> parse(const std::vector<std::string>& list, std::string_view where) {
    std::set<std::string> out;
    for (const std::string& text : list) {
        std::string name = to_lower(trim(text));
        if (starts_with(name, "cap_")) name.erase(0, 4);
        if (name == "all") {
            out.insert(known_capabilities().begin(), known_capabilities().end());
        } else if (known_capabilities().count(name)) {
            out.insert(name);
        } else {
            return make_error(Code::InvalidArgument, "{}: \"{}\" is not a Linux capability", where, text);
        }
    }
    return out;
}

}  // namespace

const std::vector<std::string>& default_capabilities() {
    static const std::vector<std::string> names = {
        "audit_write",      "chown",   "dac_override", "fowner",  "fsetid", "kill",      "mknod",
        "net_bind_service", "setfcap", "setgid",       "setpcap", "setuid", "sys_chroot"};
    return names;
}

Result<std::vector<std::string>> task_capabilities(const std::vector<std::string>& allowed,
                                                   const std::vector<std::string>& add,
                                                   const std::vector<std::string>& drop) {
    DROVER_TRY(auto permitted, parse(allowed, "allow_caps"));
    DROVER_TRY(auto added, parse(add, "cap_add"));
    DROVER_TRY(auto dropped, parse(drop, "cap_drop"));
    std::vector<std::string> refused;
    for (const std::string& name : added)
        if (!permitted.count(name)) refused.push_back(name);
    if (!refused.empty()) {
        return make_error(Code::PermissionDenied,
                          "cap_add: the agent's plugin config (allow_caps) does not allow {}",
                          join(refused, ", "));
    }
    std::set<std::string> result(default_capabilities().begin(), default_capabilities().end());
    std::erase_if(result,
                  [&](const std::string& name) { return !permitted.count(name) || dropped.count(name); });
    // A drop of "all" with adds leaves the adds.
    result.insert(added.begin(), added.end());
    std::vector<std::string> out;
    for (const std::string& name : result) out.push_back("CAP_" + to_upper(name));
    return out;
}

std::vector<std::string> available_capabilities() {
    std::vector<std::string> names;
    for (size_t number = 0; number < std::size(kCapabilityNames); ++number)
        if (::prctl(PR_CAPBSET_READ, number, 0, 0, 0) == 1)
            names.push_back("CAP_" + to_upper(kCapabilityNames[number]));
    return names;
}

Result<std::vector<std::string>> non_root_capabilities(std::vector<std::string> capabilities,
                                                       const std::vector<std::string>& add) {
    DROVER_TRY(auto kept, parse(add, "cap_add"));
    kept.insert("net_bind_service");
    std::erase_if(capabilities,
                  [&](const std::string& name) { return !kept.contains(to_lower(name.substr(4))); });
    return capabilities;
}

}  // namespace drover::drivers::oci
