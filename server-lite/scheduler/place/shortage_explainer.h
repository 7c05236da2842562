// SPDX-License-Identifier: Apache-2.0
// Explains one failed placement by what the nodes lack, in numbers. It exists only after a failure, so
// successful placements cost nothing extra. It changes no decision. Pure.
#pragma once
#include <string_view>
#include <unordered_map>

#include "server-lite/scheduler/place/evictor.h"
#include "server-lite/scheduler/place/node_fit.h"
#include "server-lite/scheduler/place/shortage.h"

namespace drover::server {

class ShortageExplainer {
 public:
    ShortageExplainer(const State& state, const model::Job& job, const GroupView& group,
                      const CandidateNodes& nodes, const Evictor& evictor)
        : state_(state), job_(job), group_(group), nodes_(nodes), evictor_(evictor) {}

    // Adds what the node lacks. `misfit` must outlive the last call.
    void examine(const CandidateNode& node, const Misfit& misfit);
    // Writes the shortages, each with the amount that preemption could free. Call it once, at the end.
    void put(model::AllocationMetric& metric);

 private:
    void explain_infeasible(const CandidateNode& node, const std::string& label);
    bool is_only_reserved(const CandidateNode& node) const;
    void explain_capacity(const CandidateNode& node);
    void explain_ports(const CandidateNode& node);
    void explain_absence();
    void explain_preemption(model::Shortage& shortage) const;

    const State& state_;
    const model::Job& job_;
    const GroupView& group_;
    const CandidateNodes& nodes_;
    const Evictor& evictor_;
    Shortages lacking_;
    std::unordered_map<std::string_view, int> examined_;  // nodes, by label
    int ports_examined_ = 0;
};

}  // namespace drover::server
