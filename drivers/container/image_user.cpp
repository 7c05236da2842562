// SPDX-License-Identifier: Apache-2.0
#include "drivers/container/image_user.h"

#include <algorithm>

#include "base/strings.h"
#include "drivers/common/command_path.h"

namespace drover::drivers::oci {
namespace {

// A line of /etc/passwd or /etc/group.
struct Account {
    std::string name;
    uint32_t id = 0;
    std::string related;  // a user's primary group, or a group's members
    std::string home;
};

std::optional<uint32_t> account_id(std::string_view text) {
    const auto id = parse_uint(text);
    if (!id || *id > INT32_MAX) return std::nullopt;  // the runtime's limit
    return static_cast<uint32_t>(*id);
}

std::vector<Account> parse_accounts(const std::string& text) {
    std::vector<Account> accounts;
    for (const std::string& line : split(text, '\n')) {
        auto fields = split(trim(line), ':');
        fields.resize(6);
        if (const auto id = account_id(fields[2]); id && !fields[0].starts_with('#'))
            accounts.push_back({fields[0], *id, fields[3], fields[5]});
    }
    return accounts;
}

Result<Account> find_account(const std::vector<Account>& accounts, const std::string& name,
                             const char* file) {
    const auto id = account_id(name);
    const auto found = id ? std::ranges::find(accounts, *id, &Account::id)
                          : std::ranges::find(accounts, name, &Account::name);
    if (found != accounts.end()) return *found;
    if (id) return Account{"", *id, "", ""};
    return make_error(Code::NotFound,
                      "{:?} is not in the image's {}; use a name from that file, or a numeric ID", name,
                      file);
}

}  // namespace

Result<ImageUser> find_image_user(const AccountFiles& files, const std::string& user,
                                  const std::vector<std::string>& group_add) {
    const auto users = parse_accounts(files.passwd), groups = parse_accounts(files.group);
    const std::string name = user.substr(0, user.find(':'));
    const std::string group = user.substr(std::min(user.size(), name.size() + 1));
    DROVER_TRY(const Account account,
               find_account(users, name.empty() ? "0" : name, "/etc/passwd").context("user"));
    ImageUser found;
    sdk::ProcessUser& ids = found.ids;
    ids.uid = account.id;
    ids.gid = account_id(account.related).value_or(0);
    if (!account.home.empty()) found.home = account.home;
    if (!group.empty()) {
        DROVER_TRY(const Account primary, find_account(groups, group, "/etc/group").context("user"));
        ids.gid = primary.id;
    } else if (!account.name.empty()) {
        for (const Account& other : groups)
            if (std::ranges::count(split(other.related, ','), account.name) > 0)
                ids.groups.push_back(other.id);
    }
    for (const std::string& extra : group_add) {
        DROVER_TRY(const Account added, find_account(groups, extra, "/etc/group").context("group_add"));
        ids.groups.push_back(added.id);
    }
    // Otherwise a setgid program could drop the primary group, and open files that deny that group access.
    ids.groups.push_back(ids.gid);
    std::ranges::sort(ids.groups);
    ids.groups.erase(std::unique(ids.groups.begin(), ids.groups.end()), ids.groups.end());
    return found;
}

}  // namespace drover::drivers::oci
