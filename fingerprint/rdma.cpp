// SPDX-License-Identifier: Apache-2.0
#include "fingerprint/rdma.h"

#include <filesystem>

#include "base/files.h"
#include "base/strings.h"
#include "model/node_faults.h"

namespace drover::fingerprint {
namespace {

struct RdmaAdapter {
    std::string name, address, file;
    bool active = false;
};

std::vector<std::string> entries_of(const std::string& dir) {
    return list_dir(dir).value_or(std::vector<std::string>());
}

bool is_excluded_adapter(const agentconfig::Client& client, const std::string& name) {
    const auto option = client.options().find("rdma.exclude");
    return option != client.options().end() &&
           std::ranges::any_of(split(option->second, ','), [&](const std::string& item) {
               return trim(item) == name || trim(item) == "*";
           });
}

std::vector<RdmaAdapter> list_adapters(const agentconfig::Client& client, const std::string& root) {
    const auto all = root + "/sys/class/infiniband/";
    std::vector<RdmaAdapter> adapters;
    for (const auto& name : entries_of(all)) {
        const auto dir = all + name;
        const auto verbs = entries_of(dir + "/device/infiniband_verbs");
        if (verbs.size() != 1 || is_excluded_adapter(client, name)) continue;
        const auto is_active = [&](const std::string& port) {
            return read_file(fmt::format("{}/ports/{}/state", dir, port)).value_or("").starts_with("4:");
        };
        std::error_code unknown;
        adapters.push_back(
            {valid_utf8(name), std::filesystem::read_symlink(dir + "/device", unknown).filename(),
             "/dev/infiniband/" + verbs[0], std::ranges::any_of(entries_of(dir + "/ports"), is_active)});
    }
    return adapters;
}

bool is_scheduled(const RdmaAdapter& adapter, const model::Node& node) {
    for (const auto& group : node.node_resources().devices())
        for (const auto& device : group.instances())
            if (device.id() == adapter.file || device.locality().pci_bus_id() == adapter.address) return true;
    return false;
}

std::string pci_switch_of(const std::string& address, const model::Node& node) {
    for (const auto& device : node.node_resources().processors().topology().pci())
        if (device.bus_id() == address) return device.pci_switch();
    return "";
}

}  // namespace

Status detect_rdma(const Input& input, model::Node& node) {
    const std::string prefix(model::kRdmaAdapterPrefix);
    auto& attributes = *node.mutable_attributes();
    for (auto& [key, state] : attributes)
        if (key.starts_with(prefix) && state == "active") state = "down";
    for (const auto& adapter : list_adapters(input.config.client(), input.root))
        if (auto& state = attributes[prefix + adapter.name]; adapter.active || state.empty())
            state = adapter.active ? "active" : "inactive";
    return {};
}

std::vector<std::string> rdma_files_for(const std::vector<std::string>& cards, const model::Node& node,
                                        const agentconfig::Client& client, const std::string& root) {
    auto adapters = list_adapters(client, root);
    std::erase_if(adapters, [&](const RdmaAdapter& one) {
        return !one.active || is_scheduled(one, node) || !path_exists(root + one.file);
    });
    std::set<std::string> files;
    for (const auto& card : cards) {
        const auto own = pci_switch_of(card, node);
        const auto is_near = [&](const RdmaAdapter& one) {
            return !own.empty() && pci_switch_of(one.address, node) == own;
        };
        const bool has_near = std::ranges::any_of(adapters, is_near);
        for (const auto& adapter : adapters)
            if (!has_near || is_near(adapter)) files.insert(adapter.file);
    }
    if (const std::string manager = "/dev/infiniband/rdma_cm"; !files.empty() && path_exists(root + manager))
        files.insert(manager);
    return {files.begin(), files.end()};
}

}  // namespace drover::fingerprint
