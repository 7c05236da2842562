// SPDX-License-Identifier: Apache-2.0
// Any input is either rejected or yields rows within the limits.
#include "simulator/replay/limits.h"
#include "simulator/replay/trace_files.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::server::replay;
    const std::string_view csv(reinterpret_cast<const char*>(data), size);
    if (const auto nodes = parse_nodes(csv))
        for (const auto& node : *nodes) DROVER_ASSERT(node.cpu_milli > 0 && node.gpus <= kNodeGpusMax);
    if (const auto tasks = parse_tasks(csv))
        for (const auto& task : *tasks) DROVER_ASSERT(task.gpus == 0 || task.gpu_milli > 0);
    if (const auto jobs = parse_jobs(csv))
        for (const auto& job : jobs->jobs)
            DROVER_ASSERT(job.submitted_ns >= 0 && job.duration_ns >= 0 && job.limit_ns >= 0);
    return 0;
}
