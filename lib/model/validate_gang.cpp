// SPDX-License-Identifier: Apache-2.0
// Validates a job's gangs and their `gang` blocks.
#include <map>

#include "base/clock.h"
#include "model/gang_lifecycle.h"
#include "model/gangs.h"
#include "model/status.h"
#include "model/validate_parts.h"
#include "proto/model/job.pb.h"

namespace drover::model {
namespace {

constexpr int64_t kGangMax = 10'000;  // allocations: they travel in one entry of the log
constexpr int kTopologyLevelsMax = 8;

void check_topology(const std::string& gang, std::string_view key, std::string_view value,
                    Findings& findings) {
    constexpr size_t kPrefix = std::string_view("${meta.").size();
    const bool custom = (value.starts_with("${meta.") || value.starts_with("${attr.")) &&
                        value.size() > kPrefix + 1 && value.find('}') == value.size() - 1;
    if (!custom && !one_of(value, {"${node.datacenter}", "${node.class}", "${node.pool}", "${node.unique.id}",
                                   "${node.unique.name}"}))
        findings.add("gang {:?}: {} has {:?}, expected a node attribute such as \"${{meta.rack}}\"", gang,
                     key, value);
}

void check_gang_policy(const Job& job, const GangPolicy& policy, const std::vector<const TaskGroup*>& groups,
                       Findings& findings) {
    const auto& name = policy.name();
    if (!one_of(policy.completion(), {"", kCompletionAll, kCompletionLeader}))
        findings.add("gang {:?}: completion is {:?}, expected \"all\" or \"leader\"", name,
                     policy.completion());
    if (!policy.completion().empty() && job.type() != kJobTypeBatch)
        findings.add("gang {:?}: completion is for batch jobs, this is a {} job", name, job.type());
    if (!one_of(policy.recovery(), {"", kRecoveryTogether, kRecoveryIndividual}))
        findings.add("gang {:?}: recovery is {:?}, expected \"together\" or \"individual\"", name,
                     policy.recovery());
    if (policy.has_recovery_timeout() &&
        (policy.recovery_timeout() < kSecond || policy.recovery_timeout() > kHour))
        findings.add("gang {:?}: recovery_timeout is {}, expected 1s to 1h", name,
                     format_duration(policy.recovery_timeout()));
    if (!policy.required_topology().empty())
        check_topology(name, "required_topology", policy.required_topology(), findings);
    for (const auto& level : policy.preferred_topology())
        check_topology(name, "preferred_topology", level, findings);
    if (policy.preferred_topology_size() > kTopologyLevelsMax)
        findings.add("gang {:?}: preferred_topology has {} levels, at most {} are allowed", name,
                     policy.preferred_topology_size(), kTopologyLevelsMax);

    const bool together = policy.recovery() == kRecoveryTogether;
    const bool confined = !policy.required_topology().empty() || !policy.preferred_topology().empty();
    for (const auto* group : groups) {
        if (group->update().canary() > 0 && (together || confined))
            findings.add("gang {:?}: group {:?} has canaries, which cannot be combined with {}", name,
                         group->name(), together ? "recovery = \"together\"" : "a topology");
        if (together && group->disconnect().has_replace() && !group->disconnect().replace())
            findings.add(
                "gang {:?}: group {:?} has disconnect.replace = false, which needs recovery = \"individual\"",
                name, group->name());
    }
}

}  // namespace

Findings check_gangs(const Job& job) {
    Findings findings;
    std::map<std::string, std::vector<const TaskGroup*>> gangs;
    for (const auto& group : job.task_groups())
        if (!group.gang().empty()) gangs[group.gang()].push_back(&group);
    for (const auto& [name, groups] : gangs) {
        int64_t size = 0;
        for (const auto* group : groups) size += std::clamp<int64_t>(group->count(), 0, INT32_MAX);
        if (runs_on_every_node(job.type()))
            findings.add("gang \"{}\": gangs are for service and batch jobs, this is a {} job", name,
                         job.type());
        if (size > kGangMax)
            findings.add("gang \"{}\" has {} allocations, at most {} are allowed", name, size, kGangMax);
    }
    std::set<std::string> seen;
    for (const auto& policy : job.gangs()) {
        if (!seen.insert(policy.name()).second)
            findings.add("gang {:?} has more than one gang block", policy.name());
        else if (!gangs.contains(policy.name()))
            findings.add("gang {0:?} has no members: set gang = {0:?} in a group", policy.name());
        else
            check_gang_policy(job, policy, gangs.at(policy.name()), findings);
    }
    return findings;
}

}  // namespace drover::model
