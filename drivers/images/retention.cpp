// SPDX-License-Identifier: Apache-2.0
#include "drivers/images/retention.h"

#include <algorithm>

#include "base/files.h"
#include "base/strings.h"

namespace drover::drivers::images {
namespace {

std::optional<int64_t> user_delay_ns(const Catalog& catalog, const std::string& user, const Retention& own) {
    if (user == own.user) return own.delay_ns;
    return parse_int(read_file(catalog.delay_path(user)).value_or(""));
}

}  // namespace

void publish_retention(const Catalog& catalog, const Retention& own) {
    const std::string path = catalog.delay_path(own.user);
    const std::string text = own.delay_ns ? std::to_string(*own.delay_ns) : "never";
    if (read_file(path).value_or("") == text) return;
    // If the disk is full, an earlier, shorter delay must not stay in force.
    if (!make_dirs(catalog.delay_path()) || !write_file_durable(path, text)) ::unlink(path.c_str());
}

Status add_record_user(const Catalog& catalog, const std::string& key, const Record& record,
                       const std::string& user) {
    if (user == record.pulled_by) return {};
    // The record loses its `pulled_by` if this user refreshes it.
    for (const std::string& name : {record.pulled_by, user}) {
        const std::string path = join_path(catalog.users_path(key), name);
        if (path_exists(path)) continue;
        DROVER_CHECK(make_dirs(catalog.users_path(key)));
        DROVER_CHECK(write_file(path, ""));
        for (const std::string& dir : {catalog.users_path(key), catalog.users_path(), catalog.dir()})
            DROVER_CHECK(fsync_dir(dir));
    }
    return {};
}

std::optional<int64_t> record_delay_ns(const Catalog& catalog, const std::string& key, const Record& record,
                                       const Retention& own) {
    auto listed = list_dir(catalog.users_path(key));
    if (!listed && listed.error().code() != Code::NotFound) return std::nullopt;
    auto users = std::move(listed).value_or(std::vector<std::string>());
    users.push_back(record.pulled_by);
    int64_t longest = 0;
    for (const std::string& user : users) {
        const auto delay = user_delay_ns(catalog, user, own);
        if (!delay) return std::nullopt;
        longest = std::max(longest, *delay);
    }
    return longest;
}

bool retains_nothing(const Catalog& catalog, const Retention& own) {
    const auto users = list_dir(catalog.delay_path()).value_or(std::vector<std::string>());
    return own.delay_ns == 0 && std::ranges::all_of(users, [&](const auto& user) {
               return user_delay_ns(catalog, user, own) == 0;
           });
}

}  // namespace drover::drivers::images
