// SPDX-License-Identifier: Apache-2.0
// Measures how much of a cluster's GPU capacity the scheduler can allocate.
#include "model/status.h"
#include "simulator/replay/cluster.h"
#include "simulator/replay/limits.h"

namespace drover::server::replay {
namespace {

int64_t milli_gpus(const TaskSpec& task) {
    return task.gpus * task.gpu_milli;
}

Result<std::vector<const TaskSpec*>> draw_tasks(const std::vector<TaskSpec>& tasks, int64_t demand,
                                                Seeded seeded) {
    if (std::ranges::none_of(tasks, [](const TaskSpec& task) { return milli_gpus(task) > 0; }))
        return Error(Code::InvalidArgument, "no task requests a GPU: expected a row with num_gpu above 0");
    std::vector<const TaskSpec*> shuffled, drawn;
    for (const auto& task : tasks) shuffled.push_back(&task);
    // std::shuffle differs between standard libraries.
    for (size_t i = shuffled.size(); i > 1; --i) std::swap(shuffled[i - 1], shuffled[seeded.below(i)]);
    do {
        if (drawn.size() == kFillTasksMax)
            return make_error(Code::InvalidArgument,
                              "filling the cluster takes more than {} tasks: use fewer nodes", kFillTasksMax);
        drawn.push_back(shuffled[drawn.size() < tasks.size() ? drawn.size() : seeded.below(tasks.size())]);
        demand -= milli_gpus(*drawn.back());
    } while (demand > 0);
    return drawn;
}

}  // namespace

Result<FillResult> fill_cluster(const Setup& setup, const std::vector<TaskSpec>& tasks, int64_t percent) {
    Cluster cluster(setup);
    DROVER_CHECK(cluster.start());
    const int64_t capacity = setup.gpus() * kWholeGpu;
    const auto as_percent = [&](int64_t amount) {
        return 100 * static_cast<double>(amount) / static_cast<double>(capacity);
    };
    DROVER_TRY(const auto drawn, draw_tasks(tasks, capacity * percent / 100, Seeded(setup.seed)));
    FillResult result;
    int64_t requested = 0, allocated = 0;
    for (const auto* task : drawn) {
        const JobId id(model::kNamespaceDefault, std::to_string(result.steps.size()));
        DROVER_CHECK(cluster.submit(make_job(id, *task)));
        requested += milli_gpus(*task);
        if (cluster.take_started().empty()) {
            DROVER_CHECK(cluster.finish({id}));
        } else {
            allocated += milli_gpus(*task);
            ++result.placed;
        }
        result.steps.push_back({as_percent(requested), as_percent(allocated)});
        setup.progress(result.steps.size(), drawn.size());
    }
    return result;
}

}  // namespace drover::server::replay
