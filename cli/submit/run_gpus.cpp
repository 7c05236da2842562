// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_gpus.h"

#include <re2/re2.h>

#include "base/strings.h"
#include "cli/framework/support.h"

namespace drover::cli {

// Whole words, so that A10 does not match A100.
std::string gpu_model_pattern(const RunSpec& spec) {
    return fmt::format(R"((?i)\b\Q{}\E\b)", spec.gpu_model);
}

// A GPU reports less than its nominal size, of which ECC can take a sixteenth.
int64_t least_gpu_memory_mb(const RunSpec& spec) {
    return spec.gpu_memory_mb - spec.gpu_memory_mb / 14;
}

bool has_whole_gpus(api::Client& client, const RunSpec& spec, const model::Namespace& ns) {
    const auto reply = client.get("/v1/nodes", {{"resources", "true"}});
    if (!reply) return false;
    const auto nodes = read_list<model::NodeListStub>(reply->body);
    const RE2 pattern(gpu_model_pattern(spec));
    const auto suits = [&](const model::NodeDeviceResource& group) {
        const auto& attributes = group.attributes();
        const auto memory = attributes.find("memory");
        return group.type() == "gpu" && !attributes.contains("kind") &&
               RE2::PartialMatch(group.name(), pattern) &&
               (memory == attributes.end() ? 0 : memory->second.int_()) >= least_gpu_memory_mb(spec) &&
               group.name() != "unknown";
    };
    const auto& pool = ns.node_pool_configuration().default_();
    return nodes && std::ranges::any_of(*nodes, [&](const model::NodeListStub& node) {
               return node.status() == "ready" &&
                      (pool == "all" || node.node_pool() == (pool.empty() ? "default" : pool)) &&
                      std::ranges::any_of(node.node_resources().devices(), suits);
           });
}

std::string describe_given_gpus(const model::Allocation& alloc) {
    std::vector<std::string> parts;
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& given : task.devices())
            if (given.type() == "gpu")
                parts.push_back(fmt::format("{} x {}", given.device_ids_size(), given.name()));
    return join(parts, ", ");
}

}  // namespace drover::cli
