// SPDX-License-Identifier: Apache-2.0
// The only lookup of tasks' users in NSS.
#include <grp.h>
#include <pwd.h>

#include <cerrno>

#include "base/strings.h"
#include "drover/users.h"

namespace drover::sdk {
namespace {

// The result of a function such as getpwnam_r(), with the memory that it points to.
template <class Entry>
class DatabaseEntry {
 public:
    template <class Function, class Key>
    bool find(Function function, Key key) {
        constexpr size_t kBytesMax = 16 << 20;  // a group's entry lists all of its members
        Entry* found = nullptr;
        while (function(key, &entry_, buffer_.data(), buffer_.size(), &found) == ERANGE &&
               buffer_.size() < kBytesMax)
            buffer_.resize(4 * buffer_.size());
        return found != nullptr;
    }
    const Entry* operator->() const { return &entry_; }

 private:
    Entry entry_{};
    std::vector<char> buffer_ = std::vector<char>(16 << 10);
};

std::optional<uint32_t> parse_unix_id(std::string_view text) {
    const auto id = parse_uint(text);
    if (!id || *id >= UINT32_MAX) return std::nullopt;  // the kernel takes -1 for "unchanged"
    return static_cast<uint32_t>(*id);
}

Result<UserAccount> find_passwd_entry(const std::string& name) {
    constexpr std::string_view kDynamicPrefix = "nomad-";
    const bool is_dynamic = name.starts_with(kDynamicPrefix);
    const auto id = parse_unix_id(name.substr(is_dynamic ? kDynamicPrefix.size() : 0));
    DatabaseEntry<passwd> entry;
    if (!entry.find(::getpwnam_r, name.c_str())) {
        if (!id || (is_dynamic && *id == 0))
            return make_error(Code::NotFound, "user {:?} does not exist on this machine", name);
        if (!entry.find(::getpwuid_r, *id)) return UserAccount{*id, *id};
    }
    return UserAccount{entry->pw_uid, entry->pw_gid, entry->pw_name, entry->pw_dir ? entry->pw_dir : ""};
}

std::vector<gid_t> group_ids_of(const UserAccount& account) {
    int count = 65'536;  // the kernel's limit
    std::vector<gid_t> ids(static_cast<size_t>(count));
    if (::getgrouplist(account.name.c_str(), account.gid, ids.data(), &count) >= 0)
        ids.resize(static_cast<size_t>(count));
    return ids;
}

}  // namespace

Result<UserAccount> find_account(const std::string& user) {
    const size_t colon = user.find(':');
    DROVER_TRY(UserAccount account, find_passwd_entry(user.substr(0, colon)));
    DatabaseEntry<group> entry;
    if (colon != std::string::npos) {
        const std::string name = user.substr(colon + 1);
        const auto id = parse_unix_id(name);
        if (!id && !entry.find(::getgrnam_r, name.c_str()))
            return make_error(Code::InvalidArgument, "user {:?}: the group does not exist on this machine",
                              user);
        account.gid = id ? *id : entry->gr_gid;
    }
    if (account.name.empty()) return account;
    for (const gid_t id : group_ids_of(account))
        account.groups.push_back({id, entry.find(::getgrgid_r, id) ? entry->gr_name : ""});
    return account;
}

}  // namespace drover::sdk
