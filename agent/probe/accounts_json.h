// SPDX-License-Identifier: Apache-2.0
// Users' records as JSON, for drover-probe's output and for a task's stored state.
#pragma once
#include <map>
#include <string>

#include "base/json.h"
#include "drover/types.h"

namespace drover::agent {

using Accounts = std::map<std::string, sdk::UserAccount>;  // by the text that was looked up

inline nlohmann::json accounts_to_json(const Accounts& accounts) {
    auto out = nlohmann::json::object();
    for (const auto& [user, account] : accounts) {
        auto& entry = out[user];
        entry = {{"uid", account.uid}, {"gid", account.gid}, {"name", account.name}, {"home", account.home}};
        for (const auto& group : account.groups)
            entry["groups"].push_back({{"gid", group.gid}, {"name", group.name}});
    }
    return out;
}

inline Accounts accounts_from_json(const nlohmann::json& in) {
    const auto id_at = [](const nlohmann::json& entry, const char* key) {
        return static_cast<uint32_t>(int_at(entry, key));
    };
    Accounts out;
    if (!in.is_object()) return out;
    for (const auto& [user, entry] : in.items()) {
        if (!member_at(entry, "uid") || !member_at(entry, "gid")) continue;  // they would read as root
        auto& account = out[user];
        account = {id_at(entry, "uid"), id_at(entry, "gid"), text_at(entry, "name"), text_at(entry, "home")};
        if (const auto* groups = member_at(entry, "groups"))
            for (const auto& group : *groups)
                account.groups.push_back({id_at(group, "gid"), text_at(group, "name")});
    }
    return out;
}

}  // namespace drover::agent
