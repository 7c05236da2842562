// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/user_hook.h"

#include <set>

#include "agent/probe/accounts_json.h"
#include "agent/task/hooks/waiting_hook.h"
#include "agent/task/user_lookup_monitor.h"
#include "base/isolation_rules.h"
#include "drover/users.h"

namespace drover::agent {
namespace {

constexpr const char* kAccountsStateKey = "accounts";
constexpr size_t kUserBytesMax = 512;
// How long a task waits for a user who has disappeared, before it takes the user for deleted.
constexpr int64_t kVanishedUserWaitNs = kHour;

bool has_mapped_user(const TaskContext& context) {
    return std::ranges::count(context.alloc->mapped_users(), context.task->user()) > 0;
}

// Returns the users of the group's tasks, which share files, and the denied ones. Needs the environment.
std::set<std::string> users_to_resolve(const TaskContext& context) {
    std::set<std::string> users;
    for (const auto& task : context.group->tasks()) users.insert(interpolate(task.user(), context.env));
    for (auto& denied : denied_users(context)) users.insert(std::move(denied));
    users.insert(context.config.user.substr(0, context.config.user.find(':')));
    std::erase_if(users, [](const std::string& user) { return user.empty() || user.size() > kUserBytesMax; });
    return users;
}

// A number resolves without an entry in the database, but then has no name.
bool has_vanished(const std::string& user, const Accounts& before, const Accounts& now) {
    const auto earlier = before.find(user), current = now.find(user);
    if (earlier == before.end()) return false;
    return current == now.end() || (current->second.name.empty() && !earlier->second.name.empty());
}

class UserHook final : public WaitingHook {
 public:
    UserHook(TaskControl& control, Prober* prober, UserLookupMonitor* monitor)
        : WaitingHook(control), prober_(prober), monitor_(monitor) {}

 private:
    void attempt() override {
        auto& context = *control().context();
        if (!prober_) return finish(resolve_users(context));
        if (auto built = env_hook(context); !built) return finish(std::move(built));
        UserProbe probe{{"users"}, ""};
        for (const auto& user : users_to_resolve(context)) probe.arguments.push_back(user);
        if (probe.arguments.size() == 1) return finish({});
        if (!context.task->user().empty() && (!context.has_image_users() || has_mapped_user(context)))
            probe.user = context.config.user;
        prober_->run(probe.arguments, on_strand([this, probe](const Result<std::string>& output) {
                         resolved(probe, output);
                     }));
    }

    void resolved(const UserProbe& probe, const Result<std::string>& output) {
        auto& context = *control().context();
        if (!output && context.has_image_users() && !has_mapped_user(context) &&
            denied_users(context).empty())
            return finish({});
        const std::string failure = probe.failure(output);
        if (monitor_ && !probe.user.empty() && context.task->user().size() <= kUserBytesMax)
            monitor_->record(context.task->user(), probe, failure);
        if (!output || !failure.empty()) return wait_for_database(failure);

        const std::string stored = control().hook_state(kAccountsStateKey);
        Accounts accounts = accounts_from_json(try_parse_json(*output));
        // SSSD can answer "not found" while it is down.
        if (has_vanished(probe.user, accounts_from_json(try_parse_json(stored)), accounts)) {
            if (vanished_at_ns_ == 0) vanished_at_ns_ = mono_now();
            if (mono_now() - vanished_at_ns_ < kVanishedUserWaitNs)
                return wait_for_database(fmt::format(
                    "user {:?} existed at the task's last start, and is not found now", probe.user));
        }
        vanished_at_ns_ = 0;
        context.accounts = std::move(accounts);
        if (stored != *output) control().set_hook_state(kAccountsStateKey, *output);
        finish({});
    }

    void wait_for_database(const std::string& reason) {
        retry("Waiting for the node's user database: " + reason);
    }

    Prober* const prober_;
    UserLookupMonitor* const monitor_;
    int64_t vanished_at_ns_ = 0;
};

}  // namespace

bool TaskContext::has_image_users() const {
    return capabilities.fs_isolation == sdk::FsIsolation::Image && !capabilities.host_users &&
           !is_host_container(*task);
}

std::optional<Owner> TaskContext::host_ids(const std::string& user) const {
    const auto found = accounts.find(user);
    if (found == accounts.end()) return std::nullopt;
    return Owner{found->second.uid, found->second.gid};
}

std::optional<sdk::UserAccount> task_account(const TaskContext& context) {
    if (context.dynamic_user != 0) return sdk::UserAccount{context.dynamic_user, context.dynamic_user};
    const auto& user = context.config.user;
    const auto found = context.accounts.find(user);
    if (found == context.accounts.end()) return std::nullopt;
    sdk::UserAccount account = found->second;
    account.mapped = has_mapped_user(context);
    // In an image, any other form can mean other IDs.
    if (context.has_image_users() &&
        (!account.mapped || user != fmt::format("{}:{}", account.uid, account.gid)))
        return std::nullopt;
    if (context.config.isolation != Isolation::Privileged)
        std::erase_if(account.groups, [&](const auto& group) {
            return group.gid < kFirstRegularId && group.gid != account.gid;
        });
    return account;
}

Status resolve_users(TaskContext& context) {
    DROVER_CHECK(env_hook(context));
    for (const auto& user : users_to_resolve(context))
        if (auto account = sdk::find_account(user)) context.accounts[user] = std::move(*account);
    return env_hook(context);
}

void restore_users(const TaskControl& control, TaskContext& context) {
    if (const auto stored = control.hook_state(kAccountsStateKey); !stored.empty())
        context.accounts = accounts_from_json(try_parse_json(stored));
}

std::shared_ptr<LifecycleHook> make_user_hook(TaskControl& control, Prober* prober,
                                              const std::shared_ptr<UserLookupMonitor>& monitor) {
    const auto names_user = [](const model::Task& task) { return !task.user().empty(); };
    if (std::ranges::none_of(control.context()->group->tasks(), names_user)) return nullptr;
    return std::make_shared<UserHook>(control, prober, monitor.get());
}

}  // namespace drover::agent
