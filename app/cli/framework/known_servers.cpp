// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/known_servers.h"

#include <unistd.h>

#include <algorithm>

#include "base/files.h"
#include "base/hash.h"
#include "base/strings.h"
#include "cli/framework/profile.h"

namespace drover::cli {
namespace {

std::vector<std::string> read_server_list(const std::string& path) {
    constexpr uint64_t kListBytesMax = 64u << 10;
    auto lines = split(read_file(path, kListBytesMax).value_or(""), '\n');
    std::erase(lines, "");
    return lines;
}

}  // namespace

KnownServers::KnownServers(const std::string& key) {
    const auto name = fmt::format("servers-{:016x}.txt", fnv64(key.data(), key.size()));
    const auto shared = profile_directory();
    const auto own = ::access(shared.c_str(), W_OK) == 0 ? shared : cache_directory();
    if (!own.empty()) own_path_ = join_path(own, name);
    if (!shared.empty() && shared != own) shared_path_ = join_path(shared, name);
}

std::vector<std::string> KnownServers::load() const {
    auto origins = read_server_list(own_path_);
    for (auto& origin : read_server_list(shared_path_))
        if (std::ranges::count(origins, origin) == 0) origins.push_back(std::move(origin));
    return origins;
}

void KnownServers::save(const std::vector<std::string>& origins) const {
    if (own_path_.empty() || read_server_list(own_path_) == origins) return;
    if (make_dirs(own_path_.substr(0, own_path_.rfind('/'))))
        (void)write_file_durable(own_path_, join(origins, "\n") + "\n", 0644);
}

std::shared_ptr<api::ServerPool> KnownServers::open_pool(std::vector<std::string> configured,
                                                         bool learns) const {
    return std::make_shared<api::ServerPool>(api::ServerPool::Options{
        .configured = std::move(configured),
        .remembered = load(),
        .learns = learns,
        .on_change = [file = *this](const std::vector<std::string>& origins) { file.save(origins); }});
}

}  // namespace drover::cli
