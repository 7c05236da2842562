// SPDX-License-Identifier: Apache-2.0
// Finds an allocation's network in its tasks' handles and in the result cache of Nomad's CNI library.
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "migrate/node/convert.h"
#include "net/netns.h"

namespace drover::migrate {
namespace {

constexpr uint64_t kCniResultBytesMax = 1 << 20;

Status read_cni_result(agent::AdoptedNetwork& network) {
    DROVER_TRY(const auto text, read_file(network.result_file, kCniResultBytesMax));
    const auto shallow = [](int depth, Record::parse_event_t, Record&) { return depth < 32; };
    const auto cached = try_parse_json(text, shallow);
    const auto config = base64_decode(string_member(cached, "config"));
    network.result = member(cached, "result");
    if (!config || !network.result.is_object())
        return make_error(Code::DataLoss, "{}: expected JSON with a config and a result",
                          network.result_file);
    DROVER_TRY(network.config, agent::cni::Config::parse(*config).context(network.result_file));
    for (const auto& pair : member(cached, "cniArgs"))
        if (pair.is_array() && pair.size() == 2 && pair[0].is_string() && pair[1].is_string())
            network.args[pair[0].get<std::string>()] = pair[1].get<std::string>();
    return {};
}

}  // namespace

Status convert_network(const NomadAlloc& from, ConvertedAlloc& out) {
    const auto mode = agent::isolated_mode(from.group());
    if (mode.empty()) return {};
    auto& network = out.network.emplace();
    auto& isolation = network.isolation;
    for (const auto& [name, task] : from.tasks) {
        const auto& spec = member(task.config(), "NetworkIsolation");
        if (spec.is_null()) continue;
        isolation.path = valid_utf8(string_member(spec, "Path"));
        for (const auto& [key, value] : string_map(member(spec, "Labels")))
            isolation.labels[valid_utf8(key)] = valid_utf8(value);
        if (task.running()) break;  // other tasks may remember an earlier namespace
    }
    if (!net::is_netns(isolation.path))
        return make_error(Code::FailedPrecondition, "its network namespace {:?} is gone", isolation.path);
    if (isolation.labels.contains("docker_sandbox_container_id")) {
        network.driver = "docker";
    } else if (isolation.path != "/var/run/netns/" + from.alloc.id()) {
        network.driver = from.group().tasks(0).driver();
        for (const auto& task : from.group().tasks())
            if (task.driver() != network.driver)
                return Error(Code::Unimplemented, "cannot determine which of its drivers owns its network");
    }
    if (mode == "none") return {};
    network.result_file = fmt::format("/var/lib/cni/results/{}-{}-eth0",
                                      mode == "bridge" ? "nomad" : mode.substr(4), from.alloc.id());
    return read_cni_result(network).context("its network's CNI result");
}

}  // namespace drover::migrate
