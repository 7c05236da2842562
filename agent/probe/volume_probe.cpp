// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/volume_probe.h"

#include <filesystem>
#include <future>

#include "base/json.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

void probe_volume(Prober& prober, const std::string& path, VolumeProbed done) {
    prober.run({"volume", path}, [path, done = std::move(done)](const Result<std::string>& output) {
        if (!output) return done(Error(output.error()).context(path));
        const auto found = try_parse_json(*output);
        if (text_at(found, "file_system").empty())
            return done(Error::from_errno(path, static_cast<int>(int_at(found, "errno"))));
        done(ProbedVolume{text_at(found, "real_path"), text_at(found, "file_system"),
                          bool_at(found, "is_directory"), bool_at(found, "has_automounts"),
                          bool_at(found, "allows_suid_or_devices")});
    });
}

std::optional<std::string> resolve_if_responsive(const std::string& path) {
    agentconfig::Client client;
    client.add_host_volume()->set_path(path);
    const auto probed = probe_static_volumes(client, kQuickProbeNs).at(path);
    if (probed) return probed->real_path;
    if (probed.error().code() != Code::NotFound) return std::nullopt;
    std::error_code error;
    const std::string resolved = std::filesystem::weakly_canonical(path, error);
    return error ? path : resolved;
}

std::map<std::string, Result<ProbedVolume>> probe_static_volumes(const agentconfig::Client& client,
                                                                 int64_t timeout_ns) {
    std::map<std::string, std::promise<Result<ProbedVolume>>> pending;
    for (const auto& volume : client.host_volume()) pending[volume.path()];
    Prober prober(timeout_ns);
    for (auto& entry : pending)
        probe_volume(prober, entry.first, [&entry](const auto& result) { entry.second.set_value(result); });
    std::map<std::string, Result<ProbedVolume>> results;
    for (auto& [path, promise] : pending) results.emplace(path, promise.get_future().get());
    return results;
}

}  // namespace drover::agent
