// SPDX-License-Identifier: Apache-2.0
// Formats scheduler decisions and placement failures for golden_test.cpp.
#pragma once
#include <map>
#include <string>

#include "base/clock.h"
#include "base/strings.h"
#include "model/sorted_map.h"
#include "server-lite/scheduler/scheduler.h"
#include "server-lite/state/scores.h"

namespace drover::server {

inline std::string placement_failure_text(const std::string& group, const model::AllocationMetric& metric) {
    std::string line = fmt::format("no room for {}: {} evaluated", group, metric.nodes_evaluated());
    const auto add = [&](std::string_view what, const auto& counts) {
        for (const auto& [why, count] : std::map<std::string, int64_t>(counts.begin(), counts.end()))
            line += fmt::format(", {} {} ({})", what, count, why);
    };
    add("filtered", metric.constraint_filtered());
    add("exhausted", metric.dimension_exhausted());
    for (const auto& limit : metric.quota_exhausted()) line += ", " + limit;
    return line + fmt::format(", {} more", metric.coalesced_failures());
}

// Formats the resource shortages that prevented a placement, one per line.
inline std::string shortages_text(const model::AllocationMetric& metric) {
    std::string out;
    for (const auto& s : metric.shortages()) {
        auto amounts = fmt::format("{} {} asked, {} free", s.asked(), s.unit(), s.free());
        if (s.preemptible() > 0) amounts += fmt::format(", {} more by preemption", s.preemptible());
        for (const auto& example : s.found()) amounts += "; " + example;
        out += fmt::format("{} on {}, first {}: {}\n", s.what(), s.nodes(), s.node_id(),
                           s.asked() == 0 ? join({s.found().begin(), s.found().end()}, " | ") : amounts);
    }
    return out;
}

inline std::string deadline_text(const model::Allocation& alloc, int64_t now) {
    const int64_t deadline = alloc.gang().deadline();
    return deadline == 0 ? "" : ", deadline in " + format_duration(deadline - now);
}

inline std::string describe(const State& state, const Decision& decision, int64_t now) {
    const auto where = [&](const std::string& id) {
        return fmt::format("{} on {}", state.alloc(id)->alloc->name(), state.alloc(id)->alloc->node_id());
    };
    std::vector<std::string> lines;
    for (const auto& a : decision.plan.placements()) {
        std::string line = fmt::format("place {} on {}", a.name(), a.node_id());
        auto metric = a.metrics();
        unpack_scores(metric);
        for (const auto& score : metric.score_meta_data())
            if (score.node_id() == a.node_id()) {
                line += fmt::format(" score {:.3f}", score.norm_score());
                if (score.scores().contains("devices"))
                    line += fmt::format(" (devices {:.3f})", score.scores().at("devices"));
            }
        if (a.deployment_status().canary()) line += " as a canary";
        if (!a.previous_allocation().empty()) line += " instead of the one before";
        if (std::count(decision.plan.as_before().begin(), decision.plan.as_before().end(), a.id()) > 0)
            line += ", in its version";
        if (const auto& earlier = decision.plan.earlier_versions(); earlier.contains(a.id())) {
            const auto versions = state.job_versions(a.namespace_(), a.job_id());
            const auto found = std::ranges::find(versions, earlier.at(a.id()), &model::Job::job_modify_index);
            line += found == versions.end() ? ", in a dropped version"
                                            : fmt::format(", in version {}", (*found)->version());
        }
        for (const auto& port : a.allocated_resources().shared().ports())
            line += port.label() == "s" ? fmt::format(" {}={}:{}", port.label(), port.host_ip(), port.value())
                                        : fmt::format(" {} in range, to it: {}", port.label(),
                                                      port.to() == port.value() && port.value() >= 20000 &&
                                                          port.value() <= 32000);
        for (const auto& [task, given] : a.allocated_resources().tasks())
            for (auto core : given.cpu().reserved_cores()) line += fmt::format(" core {}", core);
        for (const auto& [task, given] : a.allocated_resources().tasks())
            for (const auto& device : given.devices())
                for (const auto& id : device.device_ids()) line += " " + id;
        if (a.has_gang()) line += fmt::format(" rank {} of {}", a.gang().rank(), a.gang().size());
        line += deadline_text(a, now);
        for (const auto& [block, volume] : a.volumes()) line += " with " + volume.id();
        for (const auto& id : a.preempted_allocations())
            line += ", preempts " + state.alloc(id)->alloc->name();
        lines.push_back(line);
    }
    for (const auto& p : decision.plan.prefetches())
        lines.push_back(
            fmt::format("prefetch for {} on {}", p.replacement().name(), p.replacement().node_id()));
    for (const auto& id : decision.plan.prefetches_removed())
        lines.push_back("drop the prefetch of " + where(id));
    for (const auto& id : decision.plan.disconnected()) lines.push_back("unknown " + where(id));
    for (const auto& id : decision.plan.reconnected()) lines.push_back("keep " + where(id));
    for (const auto& s : decision.plan.stops())
        if (s.preempted_by().empty())
            lines.push_back(fmt::format("stop {} {}({})", state.alloc(s.alloc_id())->alloc->name(),
                                        s.client_status().empty() ? "" : s.client_status() + " ",
                                        s.description()));
    for (const auto& a : decision.plan.updates())
        lines.push_back(fmt::format("in place {}{}", a.name(), deadline_text(a, now)));
    std::sort(lines.begin(), lines.end());
    for (const auto& e : decision.plan.evals())
        lines.push_back(e.wait_until() == 0 ? fmt::format("next: {} of {}", e.triggered_by(), e.job_id())
                                            : fmt::format("later: {} in {}", e.triggered_by(),
                                                          format_duration(e.wait_until() - now)));
    for (const auto& [name, m] : model::sorted(decision.eval.failed_tg_allocs()))
        lines.push_back(placement_failure_text(name, m));
    for (const auto& note : decision.eval.plan_annotations().notes()) lines.push_back(note);
    if (decision.plan.has_deployment())
        for (const auto& [name, group] : model::sorted(decision.plan.deployment().task_groups()))
            lines.push_back(fmt::format("deployment of version {}: {} of {}{}",
                                        decision.plan.deployment().job_version(), name, group.desired_total(),
                                        group.desired_canaries() > 0
                                            ? fmt::format(" after {} canaries", group.desired_canaries())
                                            : ""));
    for (const auto& update : decision.plan.deployment_updates())
        lines.push_back(fmt::format("deployment {}: {}", update.status(), update.description()));
    lines.push_back(
        fmt::format("eval {}{}", decision.eval.status(), decision.blocked ? ", a blocked one waits" : ""));
    if (decision.eval.status() == "failed") lines.back() += ": " + decision.eval.status_description();
    return join(lines, "\n") + "\n";
}

}  // namespace drover::server
