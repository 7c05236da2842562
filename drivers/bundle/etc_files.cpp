// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/etc_files.h"

#include <algorithm>

#include "base/files.h"
#include "drivers/bundle/account_files.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/bundle/task_files.h"
#include "drivers/common/command_path.h"
#include "drover/resolv_conf.h"

namespace drover::drivers::oci {
namespace {

// An image or a template may supply a file of its own.
bool sees_hosts_resolv_conf(const HostView& root) {
    constexpr char kFile[] = "/etc/resolv.conf";
    const auto hosts_file = real_path(kFile);
    return hosts_file && host_path(kFile, view_of(root)) == *hosts_file;
}

Status write_readable(const std::string& path, const std::string& text) {
    const ExactModes exact;
    return write_file(path, text, 0644);  // trusted path: driver state
}

}  // namespace

EtcFiles generate_etc_files(const sdk::TaskConfig& task, HostView& root) {
    EtcFiles files;
    if (task.account && (task.account->mapped || !task.account->name.empty()))
        if (auto accounts = AccountFiles::read(view_of(root));
            accounts && !accounts->passwd.empty() && !accounts->group.empty())
            files = accounts->add_account(task);
    const auto& network = task.network_isolation;
    if (network && network->hosts && !network->hosts->address.empty())
        files["hosts"] = fmt::format("127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n{} {}\n",
                                     network->hosts->address, host_names(network->hosts->hostname));
    const bool own_network = network && network->mode == sdk::NetworkMode::Group;
    // Even if the host's file suits the network now, it may name a loopback resolver later.
    if (task.dns || (own_network && sees_hosts_resolv_conf(root))) {
        files["resolv.conf"] = sdk::resolv_conf(task.dns.value_or(sdk::DnsConfig()),
                                                own_network ? sdk::Loopback::Own : sdk::Loopback::Machines)
                                   .value_or("");
        std::erase_if(root.entries, [](const auto& entry) { return entry.source == "/run/systemd/resolve"; });
    }
    return files;
}

Status add_to_view(const EtcFiles& files, const std::string& dir, const std::vector<std::string>& hidden,
                   HostView& root) {
    for (const auto& [name, text] : files) {
        DROVER_CHECK(make_dirs(dir, 0700));  // trusted path: driver state
        DROVER_CHECK(write_readable(join_path(dir, name), text));
        DROVER_CHECK(replace_root_file(join_path(dir, name), "/etc/" + name, hidden, root));
    }
    return {};
}

Status add_to_bundle(const EtcFiles& files, const std::string& dir, Bundle& bundle) {
    const auto overlay = std::ranges::find(bundle.overlays, "/etc", &Overlay::destination);
    for (const auto& [name, text] : files) {
        if (overlay == bundle.overlays.end()) {
            DROVER_CHECK(add_etc_file(dir, name, text, bundle));
            continue;
        }
        // If the host has a mount at this name, the overlay repeats it.
        const auto path = "/etc/" + name;
        std::erase_if(bundle.mounts,
                      [&](const auto& mount) { return mount.source == path && mount.destination == path; });
        // After a repeated start, the task may have changed the layer.
        DROVER_TRY(const auto upper, Directory::open(overlay->layer + "/upper"));
        if (upper.exists(name)) continue;
        DROVER_TRY(const auto file, upper.create(name, {.mode = 0644}));
        DROVER_CHECK(write_all(file.get(), text));
    }
    return {};
}

}  // namespace drover::drivers::oci
