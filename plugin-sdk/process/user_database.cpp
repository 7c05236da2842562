// SPDX-License-Identifier: Apache-2.0
// The only lookup of tasks' users in NSS.
#include "plugin-sdk/process/user_database.h"

#include <grp.h>
#include <pwd.h>

#include <cerrno>

#include "base/files.h"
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
        errno = 0;  // glibc returns it if a module fails without setting it
        while ((error_ = function(key, &entry_, buffer_.data(), buffer_.size(), &found)) == ERANGE &&
               buffer_.size() < kBytesMax)
            buffer_.resize(4 * buffer_.size());
        return found != nullptr;
    }
    // Fails if the last find() could not tell whether the entry exists. The excepted errors mean "not found".
    // Modules also return them on healthy hosts that do not run the module's daemon.
    Status status(std::string_view what) const {
        if (error_ == 0 || error_ == ENOENT || error_ == ESRCH || error_ == EBADF || error_ == EPERM)
            return {};
        return Error::from_errno(fmt::format("cannot look up {}", what), error_);
    }
    const Entry* operator->() const { return &entry_; }

 private:
    Entry entry_{};
    int error_ = 0;
    std::vector<char> buffer_ = std::vector<char>(16 << 10);
};

std::optional<uint32_t> parse_unix_id(std::string_view text) {
    const auto id = parse_uint(text);
    if (!id || *id >= UINT32_MAX) return std::nullopt;  // the kernel takes -1 for "unchanged"
    return static_cast<uint32_t>(*id);
}

UserLookup find_passwd_entry(const std::string& name) {
    constexpr std::string_view kDynamicPrefix = "nomad-";
    const bool is_dynamic = name.starts_with(kDynamicPrefix);
    const auto id = parse_unix_id(name.substr(is_dynamic ? kDynamicPrefix.size() : 0));
    DatabaseEntry<passwd> entry;
    if (!entry.find(::getpwnam_r, name.c_str())) {
        const std::string what = fmt::format("user {:?}", name);
        if (!id || (is_dynamic && *id == 0))
            return {make_error(Code::NotFound, "{} does not exist on this machine", what),
                    entry.status(what)};
        if (!entry.find(::getpwuid_r, *id)) return {UserAccount{*id, *id}, entry.status(what)};
    }
    return {UserAccount{entry->pw_uid, entry->pw_gid, entry->pw_name, entry->pw_dir ? entry->pw_dir : ""},
            Status()};
}

std::vector<gid_t> group_ids_of(const UserAccount& account) {
    int count = 65'536;  // the kernel's limit
    std::vector<gid_t> ids(static_cast<size_t>(count));
    if (::getgrouplist(account.name.c_str(), account.gid, ids.data(), &count) >= 0)
        ids.resize(static_cast<size_t>(count));
    return ids;
}

}  // namespace

UserLookup look_up_user(const std::string& user) {
    const size_t colon = user.find(':');
    UserLookup lookup = find_passwd_entry(user.substr(0, colon));
    if (!lookup.account) return lookup;
    UserAccount& account = *lookup.account;
    if (colon != std::string::npos) {
        const std::string name = user.substr(colon + 1);
        const auto id = parse_unix_id(name);
        DatabaseEntry<group> entry;
        if (!id && !entry.find(::getgrnam_r, name.c_str()))
            return {make_error(Code::InvalidArgument, "user {:?}: the group does not exist on this machine",
                               user),
                    entry.status(fmt::format("group {:?}", name))};
        account.gid = id ? *id : entry->gr_gid;
    }
    if (account.name.empty()) return lookup;
    for (const gid_t id : group_ids_of(account)) account.groups.push_back({id, ""});
    return lookup;
}

// getgrouplist() skips a module that fails, and reports nothing. The lookup of an unused ID reaches the same
// modules, and does report an error. Local accounts are exempt, because they must work without the directory.
Status check_group_lookups(const UserAccount& account) {
    constexpr gid_t kUnusedGroupId = 2'147'483'646;
    if (account.name.empty()) return {};
    const std::string local = "\n" + read_file("/etc/passwd").value_or("");
    if (local.find(fmt::format("\n{}:", account.name)) != std::string::npos) return {};
    DatabaseEntry<group> entry;
    entry.find(::getgrgid_r, kUnusedGroupId);
    return entry.status(fmt::format("the groups of user {:?}", account.name));
}

std::string find_group_name(uint32_t gid) {
    DatabaseEntry<group> entry;
    return entry.find(::getgrgid_r, gid) ? entry->gr_name : "";
}

Result<UserAccount> find_account(const std::string& user) {
    Result<UserAccount> account = look_up_user(user).account;
    if (account)
        for (auto& member_of : account->groups) member_of.name = find_group_name(member_of.gid);
    return account;
}

}  // namespace drover::sdk
