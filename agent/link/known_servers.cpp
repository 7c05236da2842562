// SPDX-License-Identifier: Apache-2.0
#include "agent/link/known_servers.h"

#include "agent/link/remote_cluster.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/lineage.h"

namespace drover::agent {
namespace {
constexpr uint64_t kFileBytesMax = 64 << 10;
constexpr uint64_t kLineageBytesMax = 1024;
}  // namespace

Result<std::vector<std::string>> load_servers(const std::string& client_dir) {
    auto text = read_file(client_dir + "/servers", kFileBytesMax);
    if (!text && text.error().code() == Code::NotFound) return std::vector<std::string>();
    DROVER_TRY(const std::string lines, std::move(text));
    auto servers = split(lines, '\n');
    std::erase(servers, "");
    return servers;
}

Status save_servers(const std::string& client_dir, const std::vector<std::string>& servers) {
    return write_file_durable(client_dir + "/servers", join(servers, "\n") + "\n", 0600);
}

std::string load_lineage(const std::string& client_dir) {
    std::string lineage =
        read_file(join_path(client_dir, model::kLineageFile), kLineageBytesMax).value_or("");
    // gRPC accepts only printable metadata.
    std::erase_if(lineage, [](char c) { return c <= ' ' || c > '~'; });
    return lineage;
}

std::function<void(std::vector<std::string>)> track_servers(const std::string& client_dir,
                                                            RemoteCluster& remote) {
    if (auto known = load_servers(client_dir))
        remote.set_servers(std::move(*known));
    else
        log::warn("client", "cannot load the saved server addresses", {{"error", known.error().message()}});
    const std::string path = join_path(client_dir, model::kLineageFile);
    remote.track_lineage(load_lineage(client_dir), [path](const std::string& latest) {
        return write_file_durable(path, latest + "\n", 0600);
    });
    return [client_dir, &remote](std::vector<std::string> servers) {
        if (auto saved = save_servers(client_dir, servers); !saved)
            log::warn("client", "cannot save the server addresses", {{"error", saved.error().message()}});
        remote.set_servers(std::move(servers));
    };
}

}  // namespace drover::agent
