// SPDX-License-Identifier: Apache-2.0
// Applies changes to namespaces and quotas.
#include "base/strings.h"
#include "model/status.h"
#include "server-lite/fsm/apply_parts.h"

namespace drover::server {

Status namespace_change(StateWriter& w, const cmd::NamespaceChange& change) {
    const auto& state = w.state();
    std::set<std::string> new_quotas = {""};
    for (const auto& quota : change.quotas()) new_quotas.insert(quota.name());
    for (const auto& one : change.namespaces())
        if (!new_quotas.contains(one.quota()) && !state.quotas.get(one.quota()))
            return make_error(Code::InvalidArgument, "namespace \"{}\": quota \"{}\" does not exist",
                              one.name(), one.quota());
    for (const auto& name : change.removed_namespaces()) {
        if (name == model::kNamespaceDefault)
            return make_error(Code::InvalidArgument, "can not delete default namespace");
        if (!state.namespaces.get(name)) return make_error(Code::InvalidArgument, "namespace not found");
        if (const auto left = namespace_contents(state, name); !left.empty())
            return make_error(Code::FailedPrecondition, "namespace \"{}\" has {}", name, join(left, ", "));
    }
    for (const auto& name : change.removed_quotas()) {
        if (!state.quotas.get(name)) return make_error(Code::NotFound, "Quota not found");
        std::vector<std::string> users;
        for (const auto& one : state.namespaces.in(Namespaces::ByQuota, name)) users.push_back(one->name());
        if (!users.empty())
            return make_error(Code::FailedPrecondition, "quota \"{}\" is used by namespaces: {}", name,
                              join(users, ", "));
    }
    for (const auto& quota : change.quotas()) put_row<Quotas>(w, quota);
    for (const auto& one : change.namespaces()) put_row<Namespaces>(w, one);
    for (const auto& name : change.removed_namespaces()) {
        w.remove<Namespaces>(name);
        remove_run_records(w, name);
    }
    for (const auto& name : change.removed_quotas()) w.remove<Quotas>(name);
    if (!change.removed_namespaces().empty()) prune_accounts(w);
    return {};
}

}  // namespace drover::server
