// SPDX-License-Identifier: Apache-2.0
#include "simulator/replay/trace_files.h"

#include <algorithm>

#include "base/strings.h"
#include "base/unicode.h"
#include "simulator/replay/csv.h"
#include "simulator/replay/limits.h"

namespace drover::server::replay {
namespace {

// Excludes the characters that have a meaning in device names and constraints.
bool is_model(std::string_view text) {
    return is_trace_name(text) && text.find_first_of("/,|$") == std::string_view::npos;
}

}  // namespace

bool is_trace_name(std::string_view text) {
    return !text.empty() && text.size() <= kNameBytesMax && is_valid_utf8(text) &&
           std::ranges::none_of(text, [](unsigned char c) { return c < ' '; });
}

Result<std::vector<NodeSpec>> parse_nodes(std::string_view csv) {
    std::vector<NodeSpec> nodes;
    const auto add = [&](const CsvRow& row) -> Status {
        if (std::ssize(nodes) == kNodesMax)
            return make_error(Code::InvalidArgument, "found more than {} nodes", kNodesMax);
        auto& node = nodes.emplace_back();
        DROVER_TRY(node.cpu_milli, row.integer("cpu_milli", 1, kAmountMax));
        DROVER_TRY(node.memory_mb, row.integer("memory_mib", 1, kAmountMax));
        DROVER_TRY(node.gpus, row.integer("gpu", 0, kNodeGpusMax));
        if (node.gpus > 0 && !row.text("model").empty()) node.model = row.text("model");
        if (!is_model(node.model)) return row.invalid("model", "a GPU model in UTF-8, such as V100");
        return {};
    };
    DROVER_CHECK(read_csv(csv, {{"cpu_milli", "memory_mib", "gpu", "model"}, {}}, add));
    return nodes;
}

Result<std::vector<TaskSpec>> parse_tasks(std::string_view csv) {
    std::vector<TaskSpec> tasks;
    const auto add = [&](const CsvRow& row) -> Status {
        auto& task = tasks.emplace_back();
        DROVER_TRY(task.cpu_milli, row.integer("cpu_milli", 0, kAmountMax));
        DROVER_TRY(task.memory_mb, row.integer("memory_mib", 0, kAmountMax));
        DROVER_TRY(task.gpus, row.integer("num_gpu", 0, kNodeGpusMax));
        if (task.gpus == 0 && row.text("gpu_milli").empty()) return {};
        DROVER_TRY(task.gpu_milli, row.integer("gpu_milli", task.gpus > 0 ? 1 : 0, kWholeGpu));
        if (row.text("gpu_spec").empty()) return {};
        for (const auto& name : split(row.text("gpu_spec"), '|'))
            if (!is_model(task.models.emplace_back(trim(name))))
                return row.invalid("gpu_spec", "GPU models in UTF-8, such as T4|V100");
        return {};
    };
    DROVER_CHECK(read_csv(csv, {{"cpu_milli", "memory_mib", "num_gpu", "gpu_milli"}, {"gpu_spec"}}, add));
    return tasks;
}

}  // namespace drover::server::replay
