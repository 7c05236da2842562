// SPDX-License-Identifier: Apache-2.0
#include "cli/submit/run_gpus.h"

#include <re2/re2.h>

#include "base/strings.h"
#include "model/device_model.h"

namespace drover::cli {
namespace {

bool is_whole_match(const RunSpec::Device& wanted, const model::NodeDeviceResource& group) {
    const bool is_named = wanted.name == group.type() || wanted.name == group.vendor() + "/" + group.type();
    return is_named && !group.attributes().contains("kind") && group.name() != "unknown" &&
           RE2::PartialMatch(group.name(), model_pattern(wanted.model));
}

}  // namespace

RunSpec::Device gpu_request(const RunSpec& spec) {
    return {std::string(model::kGpuType), spec.gpu_model, spec.gpus, spec.whole_gpus};
}

// Whole words, so that A10 does not match A100.
std::string model_pattern(const std::string& words) {
    const auto pattern = fmt::format(R"((?i)\b\Q{}\E\b)", words);
    // Slurm's types have no spaces, as in rtx_4090.
    return replace_all(pattern, "_", R"(\E[ _-]\Q)");
}

// A GPU reports less than its nominal size, of which ECC can take a sixteenth.
int64_t least_gpu_memory_mb(const RunSpec& spec) {
    return spec.gpu_memory_mb - spec.gpu_memory_mb / 14;
}

std::string gpu_indexes(int64_t count) {
    std::string list = "0";
    for (int64_t index = 1; index < count; ++index) list += "," + std::to_string(index);
    return list;
}

void require_compute_cards(const NodeOffer& offer, RunSpec& spec) {
    constexpr int64_t kDisplayCardMbMax = 2048;
    bool has_small = false, has_large = false;
    for (const auto& group : offer.devices()) {
        const auto& attributes = group.attributes();
        const int64_t memory_mb = attributes.contains("memory") ? attributes.at("memory").int_() : 0;
        for (auto& device : spec.devices) device.whole = device.whole || is_whole_match(device, group);
        if (spec.gpus == 0 || !is_whole_match(gpu_request(spec), group) ||
            memory_mb < least_gpu_memory_mb(spec))
            continue;
        spec.whole_gpus = true;
        if (memory_mb > 0) (memory_mb <= kDisplayCardMbMax ? has_small : has_large) = true;
    }
    if (has_small && has_large && spec.gpu_memory_mb == 0) spec.gpu_memory_mb = kDisplayCardMbMax + 256;
}

std::string describe_given_gpus(const model::Allocation& alloc) {
    std::vector<std::string> parts;
    for (const auto& [name, task] : alloc.allocated_resources().tasks())
        for (const auto& given : task.devices())
            if (model::is_accelerator(given))
                parts.push_back(fmt::format("{} x {}", given.device_ids_size(), given.name()));
    return join(parts, ", ");
}

}  // namespace drover::cli
