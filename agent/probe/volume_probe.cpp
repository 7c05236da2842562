// SPDX-License-Identifier: Apache-2.0
#include "agent/probe/volume_probe.h"

#include <filesystem>
#include <future>

#include <fmt/ranges.h>

#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {

void probe_volume(Prober& prober, const std::string& path, VolumeProbed done,
                  const std::vector<std::string>& automounts) {
    Prober::Arguments arguments{"volume", path};
    arguments.insert(arguments.end(), automounts.begin(), automounts.end());
    prober.run(arguments, [path, done = std::move(done)](const Result<std::string>& output) {
        if (!output) return done(Error(output.error()).context(path));
        const auto found = try_parse_json(*output);
        if (text_at(found, "file_system").empty())
            return done(Error::from_errno(path, static_cast<int>(int_at(found, "errno"))));
        done(ProbedVolume{text_at(found, "real_path"), text_at(found, "file_system"),
                          bool_at(found, "is_directory"), bool_at(found, "has_automounts"),
                          bool_at(found, "allows_suid_or_devices"), bool_at(found, "has_network_mounts"),
                          strings_at(found, "automounted"), bool_at(found, "automounts_fail")});
    });
}

void probe_directories(Prober& prober, const StartDirectories& directories, DirectoriesProbed done) {
    Prober::Arguments arguments{"directories", fmt::format("{}", fmt::join(directories.ids, ",")),
                                directories.root};
    std::vector<std::string> shown;
    shown.reserve(directories.paths.size());
    for (const auto& path : directories.paths) {
        arguments.push_back(path);
        shown.push_back(join_path(directories.root, path));
    }
    prober.run(arguments,
               [all = join(shown, " or "), done = std::move(done)](const Result<std::string>& output) {
                   if (!output) return done(DirectoryFault{Error(output.error()).context(all).message()});
                   const auto found = try_parse_json(*output);
                   const std::string path = text_at(found, "path");
                   if (path.empty()) return done(std::nullopt);
                   if (const auto error = static_cast<int>(int_at(found, "errno")))
                       return done(DirectoryFault{Error::from_errno(path, error).message()});
                   const bool responds = bool_at(found, "map_responds");
                   done(DirectoryFault{
                       fmt::format("autofs cannot mount {}{}", path,
                                   responds ? ", although its other mounts respond. Check the name" : ""),
                       responds});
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
