// SPDX-License-Identifier: Apache-2.0
// The table of schedulers. A job selects one with `scheduler = "NAME"`, or gets the default for its type.
#include "base/strings.h"
#include "model/status.h"
#include "server-lite/scheduler/scheduler.h"

namespace drover::server {
namespace {

void schedule_best_fit(detail::Work& work) {
    detail::schedule_generic(work);
}

// [first_fit]
// Fills the nodes in the order of their names, so that the last ones stay empty and can be switched off.
void schedule_first_fit(detail::Work& work) {
    auto nodes = work.placer->nodes();
    std::ranges::sort(nodes, {}, [](const NodePtr& node) { return std::tie(node->name(), node->id()); });
    detail::schedule_generic(work, [&](Placer& placer, PlaceRequest& request) {
        const auto first =
            std::ranges::find_if(nodes, [&](const NodePtr& node) { return placer.fits(request, *node); });
        if (request.preferred_node.empty() && first != nodes.end()) request.preferred_node = (*first)->id();
    });
}
// [/first_fit]

// [table]
constexpr Scheduler kSchedulers[] = {
    {"service", false, schedule_best_fit},     {"batch", false, schedule_best_fit},
    {"system", true, detail::schedule_system}, {"sysbatch", true, detail::schedule_system},
    {"first-fit", false, schedule_first_fit},
};
// [/table]

}  // namespace

std::span<const Scheduler> all_schedulers() {
    return kSchedulers;
}

Result<const Scheduler*> scheduler_of(const model::Job& job, std::span<const Scheduler> table) {
    const auto& name = job.scheduler().empty() ? job.type() : job.scheduler();
    std::vector<std::string> names;
    for (const auto& one : table) {
        if (one.every_node != model::runs_on_every_node(job.type())) continue;
        if (one.name == name) return &one;
        names.emplace_back(one.name);
    }
    return make_error(Code::InvalidArgument, "unknown scheduler {:?} for {} jobs: expected one of {}", name,
                      job.type(), join(names, ", "));
}

}  // namespace drover::server
