// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/helper/users.h"

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <set>
#include <thread>

#include "agent/probe/accounts_json.h"
#include "plugin-sdk/process/user_database.h"

namespace drover::agent {
namespace {

// Counts from the request, and is half of the time that the agent waits for it.
constexpr std::chrono::seconds kGroupNamesTimeout(5);

// A directory sends each group with all of its members, which can be slow. A task needs only the IDs.
void add_group_names(Accounts& accounts, std::chrono::steady_clock::time_point deadline) {
    struct Fetched {
        std::mutex mutex;
        std::condition_variable changed;
        std::map<uint32_t, std::string> names;
    };
    std::set<uint32_t> ids;
    for (const auto& [user, account] : accounts)
        for (const auto& group : account.groups) ids.insert(group.gid);
    if (ids.empty()) return;
    const auto fetched = std::make_shared<Fetched>();
    std::thread([fetched, ids] {
        for (const uint32_t id : ids) {
            std::string name = sdk::find_group_name(id);
            const std::lock_guard lock(fetched->mutex);
            fetched->names[id] = std::move(name);
            fetched->changed.notify_one();
        }
    }).detach();
    std::unique_lock lock(fetched->mutex);
    fetched->changed.wait_until(lock, deadline, [&] { return fetched->names.size() == ids.size(); });
    for (auto& [user, account] : accounts)
        for (auto& group : account.groups) group.name = fetched->names[group.gid];
}

}  // namespace

nlohmann::json inspect_users(std::span<char*> users) {
    const auto deadline = std::chrono::steady_clock::now() + kGroupNamesTimeout;
    Accounts accounts;
    std::map<std::string, std::string> errors;
    for (const char* user : users) {
        auto [account, status] = sdk::look_up_user(user);
        if (account && status) status = sdk::check_group_lookups(*account);
        if (!status) errors[user] = status.error().message();
        if (account) accounts[user] = std::move(*account);
    }
    add_group_names(accounts, deadline);
    auto result = accounts_to_json(accounts);
    for (const auto& [user, error] : errors) result[user]["error"] = error;
    return result;
}

}  // namespace drover::agent
