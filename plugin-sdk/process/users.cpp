// SPDX-License-Identifier: Apache-2.0
#include "drover/users.h"

#include <algorithm>

#include "base/isolation_rules.h"
#include "base/strings.h"
#include "base/volume_access.h"

namespace drover::sdk {
namespace {

ProcessUser ids_of(const UserAccount& account) {
    ProcessUser user{account.uid, account.gid, {}};
    for (const auto& group : account.groups) user.groups.push_back(group.gid);
    return user;
}

// A directory server may return text that an account file cannot hold.
std::string account_field(const std::string& text, const std::string& fallback) {
    return text.empty() || text.find_first_of(":\n") != std::string::npos ? fallback : text;
}

std::string login_name(const UserAccount& account) {
    return account_field(account.name, fmt::format("user{}", account.uid));
}

void append_account(std::string& file, const std::string& name, uint32_t id, const std::string& rest) {
    for (const auto& line : split(file, '\n'))
        if (const auto fields = split(line, ':');
            fields.size() > 2 && parse_uint(fields[2]) == id && !line.starts_with('#'))
            return;
    if (!file.empty() && !file.ends_with('\n')) file += '\n';
    file += fmt::format("{}:x:{}:{}\n", name, id, rest);
}

}  // namespace

Result<ProcessUser> find_user(const std::string& user) {
    DROVER_TRY(const auto account, find_account(user));
    return ids_of(account);
}

Result<ProcessUser> task_user(const TaskConfig& task) {
    DROVER_TRY(const auto account,
               task.account ? Result<UserAccount>(*task.account) : find_account(task.user));
    ProcessUser user = ids_of(account);
    if (task.isolation == Isolation::Privileged) return user;
    if (std::min(user.uid, user.gid) < (account.mapped ? 1 : kFirstRegularId))
        return Error(
            Code::PermissionDenied,
            isolation_refusal(fmt::format("user = {:?} ({}:{} on this node)", task.user, user.uid, user.gid),
                              task.isolation, fmt::format("remove it, or use IDs from {}", kFirstRegularId)));
    std::erase_if(user.groups, [&](gid_t group) { return group < kFirstRegularId && group != user.gid; });
    return user;
}

std::string with_passwd_entry(std::string passwd, const UserAccount& account) {
    append_account(passwd, login_name(account), account.uid,
                   fmt::format("{}::{}:/bin/sh", account.gid, account_field(account.home, "/")));
    return passwd;
}

std::string with_group_entries(std::string group, const UserAccount& account) {
    auto groups = account.groups;
    groups.push_back({account.gid, ""});
    for (const auto& [gid, name] : groups)
        append_account(group, account_field(name, fmt::format("group{}", gid)), gid, login_name(account));
    return group;
}

Status grant_volume_access(const TaskConfig& task, const ProcessUser& user) {
    for (const Mount& mount : task.mounts) {
        if (!mount.grant_access || user.uid == 0) continue;
        DROVER_TRY(const auto volume, Directory::open(mount.host_path));
        DROVER_CHECK(drover::grant_volume_access(volume, {user.uid, user.gid}));
    }
    return {};
}

}  // namespace drover::sdk
